//! Makes sure that a failure is not due to how the harness builds a state, which gives files new inode numbers, for example.
//!
//! Either the same state passes when it loses nothing, or the program fails too when it is really killed at that point and starts
//! again on its own files.

use std::sync::Arc;

use tracer::record::{Kills, Moment, Pattern, Point};

use super::life::{Life, Origin, State};
use super::places::Home;
use super::state::{Manner, Verdict};
use super::tester::Tester;
use crate::run::rig::Watch;

/// Threads can take another course each time, so that a kill at the same call finds other files.
const KILLS: usize = 3;

impl Tester<'_> {
    /// Whether the program is to blame for the failure of `state`.
    pub fn is_to_blame(&mut self, state: &State, manner: Manner<'_>) -> Result<bool, String> {
        let manner = Manner { is_patient: true, ..manner };
        let mut passes =
            || self.recover(&state.whole(), manner).map(|it| matches!(it.verdict, Verdict::Passed(_)));
        // A file may get its old number by luck, but not twice in a row.
        if !state.lost.is_empty() && passes()? && passes()? {
            return Ok(true);
        }
        for _ in 0..KILLS {
            let life = Arc::new(self.live_again(state, manner)?);
            let real = State::new(&life, life.last_point(), Pattern::All);
            // A record that is full is behind the files.
            if life.recording.limit.is_none()
                && !(manner.stop)()
                && matches!(
                    self.recover(&real, Manner { is_in_place: true, ..manner })?.verdict,
                    Verdict::Failed(_)
                )
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The life of `state` once more, with a real kill at its point.
    fn live_again(&mut self, state: &State, manner: Manner<'_>) -> Result<Life, String> {
        let watch = Watch { kills: kills_at(state, self.home()), ..Watch::default() };
        let Origin::Recovery(earlier) = &state.life.origin else {
            return Ok(self.record(state.life.origin.clone(), watch, manner.stop)?.0);
        };
        let lived = self.restart(earlier, watch, manner)?;
        let judged = self.judge(earlier.clone(), &lived)?;
        let file_system = self.common.subject.workload.cluster.file_system;
        Ok(Life::new(
            (Origin::Recovery(judged.state), lived),
            judged.transcript,
            &judged.history,
            file_system,
        ))
    }
}

/// The point is known by its call, its kind of file, and its number among these. The end of a life needs no kill of its own.
fn kills_at(state: &State, home: Home) -> Kills {
    let sort = move |point: &Point| (point.moment, point.call, home.kind_of_file(&point.path));
    let wanted = sort(state.crash().point());
    let mut left =
        state.life.recording.points[..=state.point].iter().filter(|point| sort(point) == wanted).count();
    Box::new(move |point| {
        let counts = point.moment != Moment::End && left > 0 && sort(point) == wanted;
        left -= usize::from(counts);
        counts && left == 0
    })
}
