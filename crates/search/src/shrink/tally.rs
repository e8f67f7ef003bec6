//! Decides from the runs of a plan whether it fails often enough.

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// With the violation.
    Failed,
    /// With it, but the replicas were given too little time to agree. That is enough to guide the search, and proves nothing.
    Suspected,
    /// Without it, although it could have been found.
    Passed,
    /// It was broken or undecided. That speaks against the plan as a test, but does not show that the violation is gone.
    Unclear,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub failed: u32,
    /// How many of those are only suspected.
    pub suspected: u32,
    pub passed: u32,
    pub unclear: u32,
}

impl Tally {
    pub fn add(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Failed => self.failed += 1,
            Outcome::Suspected => (self.failed, self.suspected) = (self.failed + 1, self.suspected + 1),
            Outcome::Passed => self.passed += 1,
            Outcome::Unclear => self.unclear += 1,
        }
    }

    /// With the suspected failures as unclear.
    pub fn proved(self) -> Self {
        let Tally { failed, suspected, passed, unclear } = self;
        Tally { failed: failed - suspected, suspected: 0, passed, unclear: unclear + suspected }
    }

    pub fn missed(self) -> u32 {
        self.passed + self.unclear
    }

    pub fn runs(self) -> u32 {
        self.failed + self.missed()
    }

    /// The share of runs that fail, estimated with caution.
    pub fn rate(self) -> f64 {
        f64::from(self.failed) / f64::from(self.runs() + 1)
    }
}

/// The failures after which the search goes on from a plan.
pub const TRUSTED: u32 = 3;

/// How often a plan must fail.
#[derive(Clone, Copy, Debug)]
pub struct Bar {
    /// The runs without a failure after which a plan is given up.
    pub tries: u32,
    /// The runs without a failure that each failure makes up for.
    misses: f64,
    /// The failures after which a plan is unlikely to be below the bar. The result needs twice as many, as it was picked among many.
    pub confirmed: u32,
    /// The runs without a fault that must pass before the fault is called needed.
    pub controls: u32,
}

/// Nearly always, often, in half of the runs, and in one of six. A lower one applies only while no plan reaches those above.
pub const BARS: [Bar; 4] = [
    Bar { tries: 1, misses: 0.072, confirmed: 9, controls: 5 },
    OFTEN,
    Bar { tries: 3, misses: 1.0, confirmed: 4, controls: 10 },
    Bar { tries: 10, misses: 5.0, confirmed: 2, controls: 25 },
];

/// In four of five runs. A small plan that fails less often is made stronger, even if that makes it larger.
pub const OFTEN: Bar = Bar { tries: 2, misses: 0.25, confirmed: 8, controls: 10 };

impl Bar {
    fn excess(&self, tally: Tally) -> f64 {
        f64::from(tally.missed()) - self.misses * f64::from(tally.failed)
    }

    pub fn trusts(&self, tally: Tally) -> bool {
        tally.failed >= TRUSTED && self.excess(tally) <= 0.0
    }

    /// A plan that stays near the bar is given up too.
    pub fn rejects(&self, tally: Tally) -> bool {
        self.excess(tally) >= f64::from(self.tries)
            || tally.runs() >= 16 + 4 * self.tries && !self.trusts(tally)
    }
}
