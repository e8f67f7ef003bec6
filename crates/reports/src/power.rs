//! The probability that a rare fault would have been detected, shown with the verdict of a valid run.

use super::results::{CheckRow, PowerRow, Results};
use checks::power::{FAULT_SHARE, Power, detection_probability};
use checks::{CheckMode, Run, Verdict, client_ops};

/// The detection probabilities of the required checks of a run.
pub fn row(run: &Run, checks: &[CheckRow]) -> Option<PowerRow> {
    let required = checks.iter().filter(|check| match check.mode {
        CheckMode::Required => true,
        CheckMode::Optional => check.verdict != Verdict::Unknown,
        CheckMode::Reported | CheckMode::ExpectedToFail => false,
    });
    let required: Vec<&str> = required.map(|check| check.name.as_str()).collect();
    let Power { writes, reads, only_replication } = Power::of(run, &required)?;
    let without_reads = !client_ops(run.history).any(|op| op.level().is_some());
    Some(PowerRow { only_replication, without_reads, ..of_counts(writes, reads) })
}

fn of_counts(writes: u64, reads: u64) -> PowerRow {
    let rounded = |count| (detection_probability(count, FAULT_SHARE) * 1e4).round() / 1e4;
    PowerRow {
        writes,
        one_write_in_100: rounded(writes),
        reads,
        one_read_in_100: rounded(reads),
        ..PowerRow::default()
    }
}

impl PowerRow {
    /// What two runs would have detected together.
    pub(crate) fn and(&self, other: &Self) -> Self {
        PowerRow {
            only_replication: self.only_replication || other.only_replication,
            without_reads: self.without_reads && other.without_reads,
            ..of_counts(self.writes + other.writes, self.reads + other.reads)
        }
    }

    /// The kinds of operation of which it speaks, with their counts.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        [("write", self.writes)].into_iter().chain((!self.without_reads).then_some(("read", self.reads)))
    }
}

/// `A fault that hits 1 write in 100 would have been seen with probability 97%, one that hits 1 read in 100 with 95%.`
/// Only for valid runs. It adds what no kill can show, however many operations there were.
pub fn line(results: &Results) -> Option<String> {
    let untested =
        (results.fsync_tested == Some(false)).then_some("Without `power-loss`, fsync was not tested.");
    let sentences: Vec<String> =
        probabilities(results).into_iter().chain(untested.map(str::to_owned)).collect();
    (results.verdict == Verdict::Valid && !sentences.is_empty()).then(|| sentences.join(" "))
}

fn probabilities(results: &Results) -> Option<String> {
    Some(sentence(results.power.as_ref()?, results.checks.iter().any(CheckRow::is_of_messages)))
}

pub(crate) fn sentence(power: &PowerRow, of_messages: bool) -> String {
    let (writes, reads) = (percent(power.one_write_in_100), percent(power.one_read_in_100));
    let fault = match power.only_replication {
        _ if of_messages => "hits 1 message in 100",
        true => "keeps 1 write in 100 from some replicas",
        false => "hits 1 write in 100",
    };
    let of_reads = match of_messages || power.without_reads {
        true => String::new(),
        false => format!(", one that hits 1 read in 100 with {reads}"),
    };
    format!("A fault that {fault} would have been seen with probability {writes}{of_reads}.")
}

/// Rounded down, and at most 99%: nothing is certain.
fn percent(probability: f64) -> String {
    format!("{:.0}%", (probability * 100.0).floor().min(99.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probabilities_are_never_shown_as_100_percent() {
        assert_eq!([0.0, 0.6321, 0.9799, 1.0].map(percent), ["0%", "63%", "97%", "99%"]);
    }
}
