//! Makes sure that a failure is not due to how the harness builds a state, which gives files new inode numbers, for example.
//!
//! Either the same state passes when it loses nothing, or the program fails too when it is really killed at that point and starts
//! again on its own files.

use std::sync::Arc;

use tracer::record::{Kills, Moment, Pattern, Point};

use super::life::{Course, Life, Origin, State};
use super::places::{Call, Home};
use super::state::{Manner, Verdict};
use super::tester::Tester;
use run::rig::Watch;

/// Threads can take another course each time, so that a kill at the same call finds other files.
const KILLS: usize = 3;

impl Tester<'_> {
    /// Whether the program is to blame for the failure of `state`.
    pub fn is_to_blame(&mut self, state: &State, manner: Manner<'_>) -> Result<bool, String> {
        let manner = Manner { is_patient: true, ..manner };
        // What only a whole load shows would pass the one write.
        let course = if state.course == Course::Load { Course::Load } else { Course::Write };
        let whole = State { course, ..state.whole() };
        let mut passes = || self.recover(&whole, manner).map(|it| matches!(it.verdict, Verdict::Passed(_)));
        // A file may get its old number by luck, but not twice in a row.
        if !state.lost.is_empty() && passes()? && passes()? {
            return Ok(true);
        }
        for _ in 0..KILLS {
            let life = Arc::new(self.live_again(state, manner)?);
            let real = State { course, ..State::new(&life, life.last_point(), Pattern::All) };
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
        Ok(Life::new(
            (Origin::Recovery(judged.state), lived),
            judged.transcript,
            &judged.history,
            &self.common.subject.workload,
        ))
    }
}

/// The end of a life needs no kill of its own.
fn kills_at(state: &State, home: Home) -> Kills {
    let Point { moment, call, .. } = *state.crash().point();
    let is_like = move |point: &Point| moment != Moment::End && (point.moment, point.call) == (moment, call);
    let points = &state.life.recording.points;
    let files: Vec<String> =
        points.iter().filter(|point| is_like(point)).map(|point| home.kind_of_file(&point.path)).collect();
    let place = points[..state.point].iter().filter(|point| is_like(point)).count();
    let mut is_it = Call::all(&files).into_iter().nth(place).map(Call::seeker);
    Box::new(move |point| {
        is_like(point) && is_it.as_mut().is_some_and(|is_it| is_it(&home.kind_of_file(&point.path)))
    })
}
