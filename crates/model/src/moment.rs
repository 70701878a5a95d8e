//! The time of a snapshot.

use std::time::Duration;

/// A moment on both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// Since 1970-01-01 UTC. An engine's follows the wall's clock, but not its jumps, and steps back only where that was hours
    /// ahead.
    pub unix: Duration,
    /// On the monotonic clock, since the clock was made.
    pub elapsed: Duration,
}
