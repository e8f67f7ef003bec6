//! Notices when the harness has stood still, so that neither faults nor nodes are judged by that time.
//!
//! No process is told of SIGSTOP, a frozen control group or a sleeping machine. So a thread sleeps again and again, and looks
//! how late it wakes up. On a busy machine it is late too, but the kernel counts that as a wait for a CPU.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};

use histories::history::recorder::Recorder;
use histories::history::suspended::Suspension;

const NAP: Duration = Duration::from_millis(100);
/// A virtual machine, or a control group that has used up its share of the CPUs, stands still for less.
const SHORTEST: Duration = Duration::from_secs(1);

/// A clock that goes on while the machine sleeps.
const REAL: ClockId = ClockId::CLOCK_BOOTTIME;

/// Records suspensions until it is dropped, also one that has ended just then.
pub struct SuspensionWatch(Option<(Sender<()>, JoinHandle<()>)>);

impl SuspensionWatch {
    pub(crate) fn start(recorder: Arc<Recorder>) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        // A new thread has not waited yet.
        let mut before = Clocks { waited: Duration::ZERO, ..Clocks::read() };
        let watch = move || {
            loop {
                let goes_on = stopped.recv_timeout(NAP) == Err(RecvTimeoutError::Timeout);
                let now = Clocks::read();
                if let Some(suspension) = now.suspension_since(&before) {
                    recorder.suspended(&suspension);
                }
                before = now;
                if !goes_on {
                    return;
                }
            }
        };
        let thread = std::thread::Builder::new().name("suspensions".into()).spawn(watch)?;
        Ok(Self(Some((stop, thread))))
    }
}

impl Drop for SuspensionWatch {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

#[derive(Clone, Copy)]
struct Clocks {
    real: Duration,
    /// The time of the history.
    awake: Instant,
    /// How long this thread has waited for a CPU; zero where the system does not tell.
    waited: Duration,
}

impl Clocks {
    fn read() -> Self {
        loop {
            let waited = waited();
            let (real, awake) = (clock_gettime(REAL).map(Duration::from).unwrap_or_default(), Instant::now());
            // Otherwise it is not known whether the clocks were read before or after the last wait.
            if waited == self::waited() {
                return Self { real, awake, waited };
            }
        }
    }

    fn suspension_since(&self, before: &Self) -> Option<Suspension> {
        let explained = NAP + self.waited.saturating_sub(before.waited);
        let still = self.real.saturating_sub(before.real).saturating_sub(explained);
        let watched = self.awake.saturating_duration_since(before.awake);
        (still >= SHORTEST).then(|| Suspension::new(still.as_millis() as u64, watched.as_millis() as u64))
    }
}

/// `run_delay` in Documentation/scheduler/sched-stats.
fn waited() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    Duration::from_nanos(text.split_ascii_whitespace().nth(1).and_then(|ns| ns.parse().ok()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_and_a_sleeping_machine_are_suspensions_and_a_wait_for_a_cpu_is_none() {
        let before = Clocks::read();
        let after = |[real, awake, waited]: [u64; 3]| {
            let ms = Duration::from_millis;
            let (real, awake, waited) =
                (before.real + ms(real), before.awake + ms(awake), before.waited + ms(waited));
            Clocks { real, awake, waited }.suspension_since(&before)
        };
        assert_eq!(after([5100, 5100, 0]), Some(Suspension::new(5000, 5100)));
        assert_eq!(after([5100, 100, 0]), Some(Suspension::new(5000, 100)));
        assert_eq!([after([5100, 5100, 4900]), after([300, 300, 0])], [None, None]);
    }
}
