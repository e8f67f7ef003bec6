//! Ctrl-C, SIGTERM and SIGHUP: the first ends the run early and cleans up, the second kills it.
//!
//! Checks and reports do not look for signals, so they get a few seconds before the process ends without them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use reports::verdict::EXIT_INTERRUPTED;

/// How long a run that a signal has ended may be judged.
const GRACE: Duration = Duration::from_secs(10);
/// How long judging may go on after a signal that came meanwhile.
const SHORT_GRACE: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

/// Whether one of these signals has arrived.
#[derive(Clone, Debug, Default)]
pub struct Interrupt(Arc<State>);

#[derive(Debug, Default)]
struct State {
    signals: AtomicU8,
    is_judging: AtomicBool,
}

impl Interrupt {
    /// Installs the handlers, on a separate thread. The second signal ends the process at once with exit code 130;
    /// the warden then cleans up.
    pub fn install() -> io::Result<Self> {
        let interrupt = Self::default();
        let state = Arc::clone(&interrupt.0);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let (mut int, mut term, mut hup) = {
            let _context = runtime.enter();
            (
                signal(SignalKind::interrupt())?,
                signal(SignalKind::terminate())?,
                signal(SignalKind::hangup())?,
            )
        };
        let listen = move || {
            runtime.block_on(async {
                loop {
                    tokio::select! { _ = int.recv() => {}, _ = term.recv() => {}, _ = hup.recv() => {} }
                    let grace = if state.is_judging.load(Ordering::SeqCst) { SHORT_GRACE } else { GRACE };
                    if state.signals.fetch_add(1, Ordering::SeqCst) >= 1 {
                        std::process::exit(EXIT_INTERRUPTED.into());
                    }
                    let state = Arc::clone(&state);
                    // If there is no thread for it, the second signal still works.
                    let _ = std::thread::Builder::new().spawn(move || end_judging(&state, grace));
                }
            });
        };
        std::thread::Builder::new().name("signals".into()).spawn(listen)?;
        Ok(interrupt)
    }

    /// Takes the end of standard input for a signal. A parent that holds its other end then leaves nothing behind, however it dies.
    pub fn follow_input(&self) -> io::Result<()> {
        let interrupt = self.clone();
        let follow = move || {
            // An error ends the input too.
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            if !interrupt.asked() {
                let _ = nix::sys::signal::raise(nix::sys::signal::SIGTERM);
            }
        };
        std::thread::Builder::new().name("input".into()).spawn(follow).map(drop)
    }

    /// Whether the user asked to stop.
    pub fn asked(&self) -> bool {
        self.0.signals.load(Ordering::SeqCst) > 0
    }

    /// Says whether all processes of the run have ended, so that nothing is left to clean up.
    pub fn set_judging(&self, is_judging: bool) {
        self.0.is_judging.store(is_judging, Ordering::SeqCst);
    }
}

/// Ends the process once it has judged and reported for `grace`.
fn end_judging(state: &State, mut grace: Duration) {
    while !grace.is_zero() {
        std::thread::sleep(POLL);
        if state.is_judging.load(Ordering::SeqCst) {
            grace = grace.saturating_sub(POLL);
        }
    }
    reports::eprintln!(
        "interrupted before the report was done; `harness report` judges the run's folder later"
    );
    std::process::exit(EXIT_INTERRUPTED.into());
}
