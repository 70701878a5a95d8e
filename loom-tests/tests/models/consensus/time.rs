//! Stands in for the consensus crate's module of this name. Times are in seconds.

use std::cell::Cell;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default)]
pub struct Instant(pub u64);
pub struct Span(pub u64);

impl std::ops::Sub for Instant {
    type Output = Span;

    fn sub(self, earlier: Instant) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

impl Span {
    pub fn duration(self) -> Duration {
        Duration::from_secs(self.0)
    }
}

thread_local! {
    pub static NOW: Cell<u64> = const { Cell::new(0) };
}

pub fn now() -> Instant {
    Instant(NOW.get())
}
