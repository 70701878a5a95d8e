//! The time of a snapshot.

use std::time::Duration;

/// A point in time on both the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The time since the Unix epoch. An engine's time follows the wall clock, but ignores
    /// short-lived jumps. It moves backwards only if it is more than 30 seconds ahead of the wall
    /// clock.
    pub unix: Duration,
    /// The monotonic time since the clock was created.
    pub elapsed: Duration,
}
