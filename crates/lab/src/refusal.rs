//! Why the lab refuses a request.

/// Why a request was rejected.
#[derive(Debug)]
pub(super) struct Refusal {
    /// The HTTP status.
    pub(super) status: u16,
    /// A sentence.
    pub(super) detail: String,
}

impl Refusal {
    /// The request is not valid.
    pub(super) fn invalid(detail: impl Into<String>) -> Self {
        Self { status: 400, detail: detail.into() }
    }

    /// Not found.
    pub(super) fn unknown(detail: impl Into<String>) -> Self {
        Self { status: 404, detail: detail.into() }
    }

    /// Not allowed in the current state.
    pub(super) fn conflict(detail: impl Into<String>) -> Self {
        Self { status: 409, detail: detail.into() }
    }

    /// Timed out.
    pub(super) fn late(detail: impl Into<String>) -> Self {
        Self { status: 504, detail: detail.into() }
    }
}
