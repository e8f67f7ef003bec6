//! The status of an answer, in HTTP or gRPC.

use std::fmt;

/// The codes of gRPC by number, each with the HTTP status that `google/rpc/code.proto` gives it.
pub(in crate::client) const CODES: [(&str, u16); 17] = [
    ("OK", 200),
    ("CANCELLED", 499),
    ("UNKNOWN", 500),
    ("INVALID_ARGUMENT", 400),
    ("DEADLINE_EXCEEDED", 504),
    ("NOT_FOUND", 404),
    ("ALREADY_EXISTS", 409),
    ("PERMISSION_DENIED", 403),
    ("RESOURCE_EXHAUSTED", 429),
    ("FAILED_PRECONDITION", 400),
    ("ABORTED", 409),
    ("OUT_OF_RANGE", 400),
    ("UNIMPLEMENTED", 501),
    ("INTERNAL", 500),
    ("UNAVAILABLE", 503),
    ("DATA_LOSS", 500),
    ("UNAUTHENTICATED", 401),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Status {
    Http(u16),
    Grpc(u16),
}

impl Status {
    pub const OK: Self = Self::Grpc(0);
    const INVALID_ARGUMENT: Self = Self::Grpc(3);
    pub const NOT_FOUND: Self = Self::Grpc(5);
    const PERMISSION_DENIED: Self = Self::Grpc(7);
    pub const UNIMPLEMENTED: Self = Self::Grpc(12);
    const UNAUTHENTICATED: Self = Self::Grpc(16);

    /// The number that rules compare.
    pub fn number(self) -> u16 {
        let (Self::Http(number) | Self::Grpc(number)) = self;
        number
    }

    /// The nearest HTTP status. It does not tell whether a change was made.
    pub fn as_http(self) -> u16 {
        match self {
            Self::Http(status) => status,
            Self::Grpc(code) => CODES.get(usize::from(code)).map_or(500, |(_, status)| *status),
        }
    }

    /// Whether the request was certainly not performed.
    ///
    /// These codes of gRPC say that the call cannot be performed in any state of the system. All others may follow a
    /// change: a library sends RESOURCE_EXHAUSTED for a response that is too large, and a deposed leader ABORTED or
    /// FAILED_PRECONDITION for an entry that its successor commits.
    pub fn is_rejection(self) -> bool {
        matches!(
            self,
            Self::Http(400..=499)
                | Self::INVALID_ARGUMENT
                | Self::PERMISSION_DENIED
                | Self::UNIMPLEMENTED
                | Self::UNAUTHENTICATED
        )
    }

    /// Whether asking again is unlikely to help.
    pub fn is_lasting(self) -> bool {
        self.is_rejection() || matches!(self, Self::Http(501) | Self::NOT_FOUND)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, CODES.get(usize::from(self.number()))) {
            (Self::Grpc(_), Some((name, _))) => f.write_str(name),
            _ => write!(f, "{}", self.number()),
        }
    }
}
