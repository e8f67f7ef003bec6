//! `may-lose-tail`: a state passes if the node shows what it had at some moment before the crash.
//!
//! **Definition.** There is a time such that the history is valid without the operations that began later, and with those that
//! were open then as of unknown outcome.
//!
//! **Complexity.** One judgment for each such time that is tried. Any time is no better than the one just before the next
//! completion, so only those are. Where values are unique, the first guess is mostly right.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::life::State;
use super::state::{Judged, Verdict};
use super::tester::{Stop, Tester};
use crate::run::rig::Lived;
use histories::history::{History, Op};

/// A state for which the times cannot all be tried so soon is undecided.
const WITHIN: Duration = Duration::from_secs(30);

impl Tester<'_> {
    /// `whole` has all that was acknowledged. If no prefix fits, the violation is that of the likeliest.
    pub fn find_prefix(&self, whole: Judged, lived: &Lived, stop: Stop<'_>) -> Result<Judged, String> {
        if !matches!(&whole.recovered.verdict, Verdict::Failed(symptom) if !symptom.is_of_process) {
            return Ok(whole);
        }
        let (began, mut likeliest) = (Instant::now(), None);
        for cut_ns in cuts(&whole.history, whole.state.life.main_ns, whole.state.time()) {
            let mut judged = self.judge(State { cut_ns: Some(cut_ns), ..whole.state.clone() }, lived)?;
            if !matches!(judged.recovered.verdict, Verdict::Failed(_)) {
                return Ok(judged);
            }
            if stop() || began.elapsed() >= WITHIN {
                let why = "no prefix of the writes that was tried fits, but there are more; a shorter load has fewer";
                judged.recovered.verdict = Verdict::Undecided(why.to_owned());
                return Ok(judged);
            }
            likeliest.get_or_insert(judged);
        }
        let mut judged = likeliest.unwrap_or(whole);
        if let Verdict::Failed(symptom) = &mut judged.recovered.verdict {
            symptom.story = format!(
                "No prefix of the writes explains what the node shows. With the likeliest: {}",
                symptom.story
            );
        }
        Ok(judged)
    }
}

/// The times to try between the start of the load and the crash, the likeliest first.
fn cuts(history: &History, main_ns: u64, crash_ns: u64) -> Vec<u64> {
    let (before, after): (Vec<&Op>, Vec<&Op>) = history.ops.iter().partition(|op| op.invoked_ns <= crash_ns);
    let words = |text: String| -> Vec<String> {
        text.split(|it: char| !it.is_alphanumeric()).map(str::to_owned).collect()
    };
    let held = after
        .iter()
        .flat_map(|op| op.snapshot.iter().flat_map(|held| held.values().map(|it| it.value.plain())));
    let shown: HashSet<String> =
        after.iter().map(|op| op.output().plain()).chain(held).flat_map(words).collect();
    let is_shown = |op: &&&Op| {
        op.changes() && words(op.input().plain()).iter().any(|it| !it.is_empty() && shown.contains(it))
    };
    let latest_ns = before.iter().rfind(is_shown).map_or(0, |op| op.invoked_ns);
    let ends = before.iter().map(|op| op.end_ns()).filter(|end_ns| (main_ns..=crash_ns).contains(end_ns));
    let mut cuts: Vec<u64> = ends.map(|end_ns| end_ns.saturating_sub(1)).collect();
    cuts.sort_unstable_by_key(|cut_ns| (*cut_ns < latest_ns, cut_ns.abs_diff(latest_ns)));
    cuts.dedup();
    cuts
}
