//! How far a node's clocks are from the real ones at any moment. All times are in nanoseconds.

use crate::settings::Skew;

pub(super) const SECOND: i64 = 1_000_000_000;
/// With this, the real time, a jump and a strobe add up without overflow.
const MAX_JUMP: i64 = 3_000_000_000 * SECOND;
/// Rates have so many binary places.
pub(super) const RATE_PLACES: u32 = 32;

/// The ids of clocks, as bits.
pub const WALL_CLOCKS: u32 = 1 << libc::CLOCK_REALTIME
    | 1 << libc::CLOCK_REALTIME_COARSE
    | 1 << libc::CLOCK_REALTIME_ALARM
    | 1 << libc::CLOCK_TAI;
pub const MONOTONIC_CLOCKS: u32 = 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME
    | 1 << libc::CLOCK_BOOTTIME_ALARM;

/// The real time of a clock.
pub(super) fn real(clock: libc::clockid_t) -> Option<i64> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` outlives the call.
    (unsafe { libc::clock_gettime(clock, &raw mut time) } == 0).then(|| time.tv_sec * SECOND + time.tv_nsec)
}

/// The time of which shifts are a function.
pub(super) fn now() -> i64 {
    real(libc::CLOCK_MONOTONIC).unwrap_or(0)
}

/// The shift of one kind of clock. The stub reads these fields and computes the same as [`Shift::at`].
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(super) struct Shift {
    pub(super) since: i64,
    pub(super) offset: i64,
    /// What is gained in a nanosecond.
    pub(super) rate: i64,
    pub(super) strobe: i64,
    /// 0 without a strobe.
    pub(super) half_period: i64,
}

impl Shift {
    pub(super) fn at(&self, now: i64) -> i64 {
        self.offset + self.gain(now) + if self.is_strobed(now) { self.strobe } else { 0 }
    }

    pub(super) fn is_none(&self) -> bool {
        (self.offset, self.rate, self.strobe) == (0, 0, 0)
    }

    fn gain(&self, now: i64) -> i64 {
        ((i128::from(now - self.since) * i128::from(self.rate)) >> RATE_PLACES) as i64
    }

    fn is_strobed(&self, now: i64) -> bool {
        self.half_period > 0 && (now - self.since) / self.half_period % 2 == 1
    }

    /// How long to wait from `now` for a deadline that is `left` ahead of the node's clock.
    pub(super) fn wait(&self, now: i64, left: i64) -> i64 {
        let stretch = |span: i64| {
            let speed = (1 << RATE_PLACES) + self.rate.min(0);
            ((i128::from(span) << RATE_PLACES) / i128::from(speed)).clamp(0, MAX_JUMP.into()) as i64
        };
        let is_behind = |time: i64| self.half_period > 0 && self.is_strobed(time) == (self.strobe < 0);
        if !is_behind(now) || left < self.strobe.abs() / 2 {
            return stretch(left);
        }
        // The deadline may stem from a moment ago, when the strobe was ahead, and may even have passed by that clock. The wait
        // must not be longer by the whole strobe, so it ends when the clock first shows the deadline, as on a real machine.
        let ahead = now + stretch(left - self.strobe.abs());
        let next_flip = ahead + (self.half_period - (ahead - self.since) % self.half_period);
        stretch(left).min(if is_behind(ahead) { next_flip } else { ahead } - now)
    }

    fn words(&self) -> [i64; 5] {
        [self.since, self.offset, self.rate, self.strobe, self.half_period]
    }
}

/// The shifts of all clocks of a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shifts {
    wall: Shift,
    monotonic: Shift,
    /// The part of the wall clock's offset that stems from drift.
    drifted: i64,
}

impl Shifts {
    /// `None` for clocks that stay real.
    pub(super) fn of(&self, clock: libc::clockid_t) -> Option<&Shift> {
        let bit = 1_u32.checked_shl(clock as u32)?;
        (bit & WALL_CLOCKS != 0)
            .then_some(&self.wall)
            .or((bit & MONOTONIC_CLOCKS != 0).then_some(&self.monotonic))
    }

    pub(super) fn change(&mut self, skew: Skew, now: i64) {
        let rate = (skew.drift.clamp(-0.99, 100.0) * (1_u64 << RATE_PLACES) as f64) as i64;
        self.drifted = if rate == 0 { 0 } else { self.drifted + self.wall.gain(now) };
        let (strobe, half_period) = match skew.strobe {
            Some((strobe, half)) if !half.is_zero() => {
                (strobe.clamp(-MAX_JUMP, MAX_JUMP), half.as_nanos().min(MAX_JUMP as u128) as i64)
            }
            _ => (0, 0),
        };
        let offset = skew.jump_ns.clamp(-MAX_JUMP, MAX_JUMP) + self.drifted;
        self.wall = Shift { since: now, offset, rate, strobe, half_period };
        self.monotonic =
            Shift { since: now, offset: self.monotonic.at(now), rate: rate.max(0), ..Shift::default() };
    }

    /// As the stub reads them: the wall clocks' first.
    pub(super) fn bytes(&self) -> Vec<u8> {
        [self.wall, self.monotonic].iter().flat_map(Shift::words).flat_map(i64::to_ne_bytes).collect()
    }
}
