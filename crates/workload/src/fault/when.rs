//! The moments for which a fault can wait. The harness sees each of them from outside, in any program.

/// Condition, besides its time, for a fault to begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum When {
    /// None.
    #[default]
    Due,
    /// A write is in progress at its target; waits at most [`WRITE_WITHIN`](super::roles::WRITE_WITHIN).
    Writing,
    /// Its target has just acknowledged a write.
    Acknowledged,
    /// A write has passed exactly one link.
    Carried,
    /// A node stands for election.
    Electing,
    /// A node has just begun to lead.
    Elected,
}

impl When {
    /// The values of `when` in a workload.
    pub const WORDS: &[&str] = &["writing", "acknowledged", "carried", "electing", "elected"];
    /// In the order of [`When::WORDS`].
    const NAMED: [When; 5] =
        [When::Writing, When::Acknowledged, When::Carried, When::Electing, When::Elected];

    pub fn from_word(word: &str) -> Option<When> {
        Self::WORDS.iter().position(|known| *known == word).map(|at| Self::NAMED[at])
    }

    /// `None` for [`When::Due`], which a workload does not spell.
    pub fn word(self) -> Option<&'static str> {
        Self::NAMED.iter().position(|named| *named == self).map(|at| Self::WORDS[at])
    }

    /// Whether it is seen by asking the nodes for their roles.
    pub fn needs_status(self) -> bool {
        matches!(self, When::Electing | When::Elected)
    }

    /// The end of the label of a fault that waits for it.
    pub(super) fn phrase(self) -> &'static str {
        match self {
            When::Due => "",
            When::Writing => " while it writes",
            When::Acknowledged => " after an acknowledgement",
            When::Carried => " when one link has carried a write",
            When::Electing => " during an election",
            When::Elected => " after an election",
        }
    }
}
