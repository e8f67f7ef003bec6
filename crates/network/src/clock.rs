//! Timers for tasks. tokio's timers have a resolution of a millisecond and overshoot by about as much, so on
//! Linux a single timerfd serves the earliest deadline.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Deadlines of delayed and throttled data.
pub(super) struct Clock {
    deadlines: Mutex<BinaryHeap<Deadline>>,
    timer: Timer,
}

struct Deadline {
    at: Instant,
    waker: Waker,
}

impl PartialEq for Deadline {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for Deadline {}

impl PartialOrd for Deadline {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Deadline {
    /// Reversed, as `BinaryHeap` is a max-heap: the earliest deadline comes first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.at.cmp(&self.at)
    }
}

impl Clock {
    /// Must be called within a tokio runtime. Errors: no timer could be created.
    pub fn new() -> io::Result<Self> {
        Ok(Self { deadlines: Mutex::default(), timer: Timer::new()? })
    }

    /// Wakes `waker` once, at `at`.
    pub fn wake_at(&self, at: Instant, waker: &Waker) {
        let mut deadlines = self.deadlines.lock();
        let earliest = deadlines.peek().is_none_or(|first| at < first.at);
        deadlines.push(Deadline { at, waker: waker.clone() });
        if earliest {
            self.timer.set(at);
        }
    }

    /// Replaces tokio's timers: enabling them adds a cost to every wait for a socket.
    pub async fn sleep(&self, duration: Duration) {
        let at = Instant::now() + duration;
        let mut asked = false;
        poll_fn(|cx| {
            if Instant::now() >= at {
                return Poll::Ready(());
            }
            if !asked {
                asked = true;
                self.wake_at(at, cx.waker());
            }
            Poll::Pending
        })
        .await;
    }

    /// Serves deadlines forever.
    pub async fn run(self: Arc<Self>) {
        loop {
            self.timer.elapsed().await;
            for waker in self.due() {
                waker.wake();
            }
        }
    }

    fn due(&self) -> Vec<Waker> {
        let mut deadlines = self.deadlines.lock();
        let now = Instant::now();
        let mut due = Vec::new();
        while deadlines.peek().is_some_and(|first| first.at <= now) {
            due.extend(deadlines.pop().map(|deadline| deadline.waker));
        }
        if let Some(first) = deadlines.peek() {
            self.timer.set(first.at);
        }
        due
    }
}

struct Timer(tokio::io::unix::AsyncFd<std::os::fd::OwnedFd>);

impl Timer {
    fn new() -> io::Result<Self> {
        use nix::sys::timerfd::{ClockId, TimerFd, TimerFlags};
        let timer =
            TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC)?;
        let fd = std::os::fd::OwnedFd::from(timer);
        // SAFETY: an OwnedFd is the same open descriptor until it is dropped, and AsyncFd drops it.
        let registered =
            unsafe { tokio::io::unix::AsyncFd::register_with_interest(fd, tokio::io::Interest::READABLE) };
        Ok(Self(registered?))
    }

    fn set(&self, at: Instant) {
        use std::os::fd::AsRawFd;
        // Zero would disarm the timer.
        let wait = at.saturating_duration_since(Instant::now()).max(Duration::from_nanos(1));
        let spec = libc::itimerspec {
            it_interval: libc::timespec { tv_sec: 0, tv_nsec: 0 },
            it_value: libc::timespec {
                tv_sec: libc::time_t::try_from(wait.as_secs()).unwrap_or(libc::time_t::MAX),
                tv_nsec: wait.subsec_nanos().into(),
            },
        };
        // SAFETY: the descriptor is an open timerfd, `spec` outlives the call, and the old value is not
        // requested. Fails only for a bad descriptor or a time out of range, neither of which can occur.
        unsafe { libc::timerfd_settime(self.0.as_raw_fd(), 0, &raw const spec, std::ptr::null_mut()) };
    }

    async fn elapsed(&self) {
        // Each expiry is a new event and setting the timer empties it, so it is never read.
        if let Ok(mut guard) = self.0.readable().await {
            return guard.clear_ready();
        }
        // The runtime is shutting down.
        std::future::pending().await
    }
}
