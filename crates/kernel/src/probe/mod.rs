//! The primitives through which a consensus loop shows its state to other threads, besides
//! [`ring`](crate::ring), [`running`](crate::running) and [`slowest`](crate::slowest).
//!
//! Neither a writer nor a reader ever waits. Times are arguments, in the unit of the caller's clock.
//! The loom models are in `loom-tests/tests/models/probe.rs`, and the stress tests in `tests.rs`.

mod busy;
mod growing;
mod published;
mod record;
mod silence;
#[cfg(all(test, not(tachometer_loom)))]
mod tests;
mod waiting;

pub use busy::{BusyClock, Loan};
pub use growing::Growing;
pub use published::Published;
pub use record::{Record, RecordSlots};
pub use silence::SilenceClock;
pub use waiting::Waiting;
