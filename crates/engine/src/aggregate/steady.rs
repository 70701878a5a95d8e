//! The engine's time: the wall's clock, but without its jumps.
//!
//! People, NTP and the hosts of virtual machines set the wall's clock, sometimes for seconds only. So time goes on with the
//! clock that counts since the machine began, while it sleeps too, and that nobody sets. Where the wall's clock shows another
//! time:
//!
//! | the wall's clock | the engine's time |
//! |---|---|
//! | is off by more than [`CLOCK_TOLERANCE`] | goes on; the jump is counted |
//! | has been so for [`CLOCK_PATIENCE`], or was 30 years behind, as clocks are that were never set | follows |
//! | is ahead, where it is followed | goes there at once |
//! | is behind | runs 0.1 % slower until they agree; steps back if that is more than [`CLOCK_SLEW`] |

use crate::limits::{CLOCK_PATIENCE, CLOCK_SLEW, CLOCK_TOLERANCE};
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

const TOLERANCE: u64 = CLOCK_TOLERANCE.as_nanos() as u64;
const PATIENCE: u64 = CLOCK_PATIENCE.as_nanos() as u64;
const SLEW: u64 = CLOCK_SLEW.as_nanos() as u64;
/// While it catches up, the engine's clock runs slow by one part in this many. Rates are too high
/// by the same fraction.
const SLEW_DIVISOR: u64 = 1_000;
/// A clock that shows an earlier time was never set: September 2001.
const EVER_SET: u64 = 1_000_000_000_000_000_000;

/// Both clocks at one moment, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    /// Since 1970-01-01 UTC.
    pub(super) wall: u64,
    /// Since the machine began.
    pub(super) up: u64,
}

/// See the module. Whoever asks for the time moves it on.
#[derive(Debug)]
pub(crate) struct Steady {
    /// What the time is more than the uptime.
    ahead: AtomicU64,
    /// What the wall's clock shows more than the time.
    off: AtomicI64,
    jumps: AtomicU64,
    last: Mutex<Last>,
}

#[derive(Debug)]
struct Last {
    reading: Reading,
    time: u64,
    /// What the wall's clock showed more, and since when (on the clock of the uptime) about so much.
    off: i64,
    since: u64,
}

impl Steady {
    pub(super) fn new(reading: Reading) -> Steady {
        let Reading { wall, up } = reading;
        Steady {
            ahead: AtomicU64::new(wall.wrapping_sub(up)),
            off: AtomicI64::new(0),
            jumps: AtomicU64::new(0),
            last: Mutex::new(Last { reading, time: wall, off: 0, since: up }),
        }
    }

    /// The time now, in nanoseconds since 1970-01-01 UTC.
    pub(super) fn time(&self, read: impl Fn() -> Reading) -> u64 {
        // Relaxed: each word says all by itself. Who finds the lock taken, also by a thread that a fork left behind, goes by
        // what was found last.
        let Ok(mut last) = self.last.try_lock() else {
            return read().up.wrapping_add(self.ahead.load(Ordering::Relaxed));
        };
        let reading = read();
        self.jumps.fetch_add(last.advance(reading).into(), Ordering::Relaxed);
        self.ahead.store(last.time.wrapping_sub(reading.up), Ordering::Relaxed);
        self.off.store(last.off, Ordering::Relaxed);
        last.time
    }

    /// How often the wall's clock was set to another time, and how many nanoseconds it shows more than the time.
    pub(super) fn jumps(&self) -> (u64, i64) {
        (self.jumps.load(Ordering::Relaxed), self.off.load(Ordering::Relaxed))
    }
}

impl Last {
    /// Moves the time on to a reading; whether the wall's clock jumped.
    fn advance(&mut self, now: Reading) -> bool {
        let up = now.up.saturating_sub(self.reading.up);
        // After a long silence the process may be on another machine, which has been up for longer.
        let passed = match now.wall.checked_sub(self.reading.wall) {
            Some(by_wall) if up > PATIENCE => up.min(by_wall),
            _ => up,
        };
        self.time = self.time.saturating_add(passed);
        let off = now.wall.wrapping_sub(self.time) as i64;
        let jumped = off.abs_diff(self.off) > TOLERANCE;
        self.since = if jumped { now.up } else { self.since.min(now.up) };
        let lasts = now.up - self.since >= PATIENCE;
        if off.unsigned_abs() <= TOLERANCE || lasts || self.time < EVER_SET && EVER_SET <= now.wall
        {
            self.time = match off.unsigned_abs() {
                behind @ ..=SLEW if off < 0 => self.time - behind.min(passed / SLEW_DIVISOR),
                _ => now.wall,
            };
        }
        self.off = now.wall.wrapping_sub(self.time) as i64;
        self.reading = now;
        jumped
    }
}
