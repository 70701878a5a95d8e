//! The standard library's clocks, with a substitute for targets that have none.
//!
//! On `wasm32-unknown-unknown`, reading a clock panics. The substitute never advances: every
//! duration is zero, and the wall clock shows the Unix epoch.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[cfg(all(target_family = "wasm", target_os = "unknown"))]
pub use frozen::Instant;
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub use std::time::Instant;

/// Whether time passes on this target. If it does not, nothing may sleep or wait for a timeout.
pub const HAS_CLOCK: bool = !cfg!(all(target_family = "wasm", target_os = "unknown"));

/// Returns the wall clock's time since the Unix epoch. A clock set before 1970 reads as 1970.
pub fn wall_clock() -> Duration {
    let now = if HAS_CLOCK { SystemTime::now() } else { UNIX_EPOCH };
    now.duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(all(target_family = "wasm", target_os = "unknown"))]
mod frozen {
    use std::time::Duration;

    /// A substitute for [`std::time::Instant`] whose current time never changes.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub struct Instant(Duration);

    impl Instant {
        /// Returns the same instant on every call.
        pub fn now() -> Instant {
            Instant(Duration::ZERO)
        }

        /// Returns zero.
        pub fn elapsed(&self) -> Duration {
            Duration::ZERO
        }

        /// Returns the time from `earlier` to this instant, or zero if `earlier` is later.
        pub fn saturating_duration_since(&self, earlier: Instant) -> Duration {
            self.0.saturating_sub(earlier.0)
        }

        /// Returns the instant that is `duration` later, if it can be represented.
        pub fn checked_add(&self, duration: Duration) -> Option<Instant> {
            self.0.checked_add(duration).map(Instant)
        }
    }
}
