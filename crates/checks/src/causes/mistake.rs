//! The mistakes in a program that a cause can show. One kind of violation has many: replicas diverge if a write is never sent,
//! and also if a tie is broken wrongly. So a workload's `[hints]` may have advice for each.

/// What a node does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// It acknowledges a write that its reads do not show yet, or never.
    NotStored,
    /// It gives several writes one timestamp.
    ClockStuck,
    /// Its clock is below a timestamp that it knows.
    ClockBehind,
    /// Its clock goes back when it is restarted.
    ClockLost,
    /// It passes a write on, or stores it, under another version.
    VersionChanged,
    /// It keeps the older of two writes.
    OlderWins,
    /// It keeps the wrong one of two writes with equal timestamps.
    TieBreak,
}

impl Mistake {
    pub const ALL: [Mistake; 7] = [
        Self::NotStored,
        Self::ClockStuck,
        Self::ClockBehind,
        Self::ClockLost,
        Self::VersionChanged,
        Self::OlderWins,
        Self::TieBreak,
    ];

    /// Its key in `[hints]`, which no kind of violation has.
    pub fn name(self) -> &'static str {
        match self {
            Self::NotStored => "not-stored",
            Self::ClockStuck => "clock-stuck",
            Self::ClockBehind => "clock-behind",
            Self::ClockLost => "clock-lost",
            Self::VersionChanged => "version-changed",
            Self::OlderWins => "older-wins",
            Self::TieBreak => "tie-break",
        }
    }
}
