//! Reports a target's problems to the engine's diagnostics, which log them and show that monitoring
//! is degraded.

use crate::metrics::DropReason;
use std::fmt::Display;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;

pub(super) struct Conditions {
    /// The prefix of each message, which names the target.
    target: String,
    /// Raised while attempts fail.
    delivery: Condition,
    /// Raised when data is dropped.
    loss: Condition,
}

impl Conditions {
    pub(super) fn new(engine: &EngineHandle, name: &str) -> Conditions {
        let target = format!("push target {name:?}");
        Conditions {
            delivery: engine.condition(Part::Push, format!("{target} accepts metrics again")),
            loss: engine.condition(Part::Push, format!("{target}: data is no longer dropped")),
            target,
        }
    }

    /// Reports a failed attempt that will be retried.
    pub(super) fn failed(&self, reason: &str) {
        let message = format!("{}: {reason}; the data stays queued and is retried", self.target);
        self.delivery.raise(Level::Warn, message);
    }

    pub(super) fn delivered(&self) {
        self.delivery.clear();
    }

    pub(super) fn lost(&self, reason: impl Display) {
        self.loss
            .occurred(Level::Error, format_args!("{}: data is dropped: {reason}", self.target));
    }

    pub(super) fn dropped(&self, reason: DropReason) {
        self.lost(match reason {
            // No data is lost when a newer payload replaces an older one. A refusal was already
            // reported when its response was handled.
            DropReason::Superseded | DropReason::Refused => return,
            DropReason::Full => "its spool is full; restore the target or raise the spool's limits",
            DropReason::TooLarge => "a payload is larger than its spool; raise the spool's size",
            DropReason::Shutdown => "the pusher stopped before everything was delivered",
            DropReason::TooManyEnded => "too many series ended between two deliveries",
            DropReason::Damaged => "part of its spool file is damaged",
        });
    }
}
