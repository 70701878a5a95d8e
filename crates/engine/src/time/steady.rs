//! The engine's clock: wall time without the jumps.
//!
//! Operators, NTP and hypervisors set the wall clock, sometimes only for a few seconds. The
//! engine's time therefore advances with the uptime clock, which cannot be set and keeps counting
//! during suspend. If the wall clock disagrees:
//!
//! | Wall clock | Engine's time |
//! |---|---|
//! | Differs by more than [`CLOCK_TOLERANCE`] | Continues, and the jump is counted |
//! | Has differed for [`CLOCK_PATIENCE`], or was unset (decades behind) until now | Follows the wall clock, as in the next two rows |
//! | Is being followed, and is ahead | Steps forward immediately |
//! | Is being followed, and is behind | Runs 0.1 % slow until they agree, or steps back if the gap exceeds [`CLOCK_SLEW`] |

use crate::limits::{CLOCK_PATIENCE, CLOCK_SLEW, CLOCK_TOLERANCE};
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

const TOLERANCE_NS: u64 = CLOCK_TOLERANCE.as_nanos() as u64;
/// How long a jump must last before the engine's time follows the wall clock.
const LASTING_JUMP_NS: u64 = CLOCK_PATIENCE.as_nanos() as u64;
/// The largest gap that is closed by running slow (*slewing*) instead of stepping back.
const MAX_SLEW_GAP_NS: u64 = CLOCK_SLEW.as_nanos() as u64;
/// While the engine's clock is ahead of the wall clock, it runs slow by one part in this many.
/// Rates that are computed meanwhile are too high by the same fraction.
const SLEW_DIVISOR: u64 = 1_000;
/// September 2001, in nanoseconds since the Unix epoch. A clock that shows an earlier time is
/// assumed never to have been set.
const MIN_PLAUSIBLE_TIME_NS: u64 = 1_000_000_000_000_000_000;

/// A simultaneous reading of both clocks, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    /// Time since the Unix epoch.
    pub(super) wall_ns: u64,
    /// Time since boot.
    pub(super) uptime_ns: u64,
}

/// A wall clock that ignores short-lived jumps. Reading it also advances it.
#[derive(Debug)]
pub(crate) struct SteadyClock {
    /// The engine's time minus the uptime, in nanoseconds.
    uptime_offset: AtomicU64,
    /// The wall clock minus the engine's time, in nanoseconds.
    wall_offset: AtomicI64,
    jumps: AtomicU64,
    last: Mutex<State>,
}

#[derive(Debug)]
struct State {
    reading: Reading,
    /// The engine's time at `reading`, in nanoseconds since the Unix epoch.
    time: u64,
    /// The wall clock minus the engine's time at `reading`, in nanoseconds.
    wall_offset: i64,
    /// The uptime at the wall clock's last jump, or at the first reading, in nanoseconds.
    stable_since: u64,
}

impl SteadyClock {
    pub(super) fn new(reading: Reading) -> SteadyClock {
        let Reading { wall_ns, uptime_ns } = reading;
        SteadyClock {
            uptime_offset: AtomicU64::new(wall_ns.wrapping_sub(uptime_ns)),
            wall_offset: AtomicI64::new(0),
            jumps: AtomicU64::new(0),
            last: Mutex::new(State {
                reading,
                time: wall_ns,
                wall_offset: 0,
                stable_since: uptime_ns,
            }),
        }
    }

    /// Returns the current time in nanoseconds since the Unix epoch.
    pub(super) fn time(&self, read: impl Fn() -> Reading) -> u64 {
        // Never wait for the lock, because its holder may be a thread that did not survive a fork.
        // Use the last known offset instead. Relaxed: no atomic here publishes other data.
        let Ok(mut last) = self.last.try_lock() else {
            return read().uptime_ns.wrapping_add(self.uptime_offset.load(Ordering::Relaxed));
        };
        let reading = read();
        self.jumps.fetch_add(last.advance(reading).into(), Ordering::Relaxed);
        self.uptime_offset.store(last.time.wrapping_sub(reading.uptime_ns), Ordering::Relaxed);
        self.wall_offset.store(last.wall_offset, Ordering::Relaxed);
        last.time
    }

    /// Returns the number of wall clock jumps, and the wall clock's offset in nanoseconds.
    pub(super) fn jumps(&self) -> (u64, i64) {
        (self.jumps.load(Ordering::Relaxed), self.wall_offset.load(Ordering::Relaxed))
    }
}

impl State {
    /// Advances the time to a new reading. Returns whether the wall clock jumped.
    fn advance(&mut self, now: Reading) -> bool {
        let uptime_elapsed = now.uptime_ns.saturating_sub(self.reading.uptime_ns);
        // A large increase in uptime may mean that the process has migrated to a machine that
        // booted earlier. In that case, advance by no more than the wall clock did.
        let elapsed = match now.wall_ns.checked_sub(self.reading.wall_ns) {
            Some(wall_elapsed) if uptime_elapsed > LASTING_JUMP_NS => {
                uptime_elapsed.min(wall_elapsed)
            }
            _ => uptime_elapsed,
        };
        self.time = self.time.saturating_add(elapsed);

        let wall_offset = now.wall_ns.wrapping_sub(self.time) as i64;
        let has_jumped = wall_offset.abs_diff(self.wall_offset) > TOLERANCE_NS;
        self.stable_since =
            if has_jumped { now.uptime_ns } else { self.stable_since.min(now.uptime_ns) };
        let is_persistent = now.uptime_ns - self.stable_since >= LASTING_JUMP_NS;
        let was_unset = self.time < MIN_PLAUSIBLE_TIME_NS && MIN_PLAUSIBLE_TIME_NS <= now.wall_ns;
        let gap_ns = wall_offset.unsigned_abs();
        if gap_ns <= TOLERANCE_NS || is_persistent || was_unset {
            if wall_offset < 0 && gap_ns <= MAX_SLEW_GAP_NS {
                // The wall clock is slightly behind, so run slow instead of stepping back.
                self.time -= gap_ns.min(elapsed / SLEW_DIVISOR);
            } else {
                self.time = now.wall_ns;
            }
        }
        self.wall_offset = now.wall_ns.wrapping_sub(self.time) as i64;
        self.reading = now;
        has_jumped
    }
}
