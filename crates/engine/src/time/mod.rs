//! The two sources of time: one for the timestamps of snapshots, and one for durations.
//!
//! | Module | Purpose |
//! |---|---|
//! | `engine_clock` | Gives an engine the system's time, or that of a manual clock. |
//! | `steady` | Removes the jumps of the wall clock from that time. |
//! | `clock` | Measures durations for timers, with the CPU's time-stamp counter if possible. |
//! | `timer_clock` | Replaces the clock of timers in tests and simulations. |

#[allow(unsafe_code)]
pub(crate) mod clock;
pub(crate) mod engine_clock;
mod steady;
pub(crate) mod timer_clock;
