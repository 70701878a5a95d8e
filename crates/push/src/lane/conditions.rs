//! How a target reports that it degrades monitoring.

use crate::own::Loss;
use std::fmt::Display;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;

pub(super) struct Conditions {
    /// The start of each message.
    target: String,
    delivery: Condition,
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

    /// An attempt failed and will be repeated.
    pub(super) fn failed(&self, why: &str) {
        let what = format!("{}: {why}; the data stays queued and is retried", self.target);
        self.delivery.raise(Level::Warn, what);
    }

    pub(super) fn delivered(&self) {
        self.delivery.clear();
    }

    pub(super) fn lost(&self, why: impl Display) {
        self.loss.occurred(Level::Error, format_args!("{}: data is dropped: {why}", self.target));
    }

    pub(super) fn dropped(&self, why: Loss) {
        self.lost(match why {
            // A later payload has the same data, and a refusal is reported with the response.
            Loss::Superseded | Loss::Refused => return,
            Loss::Full => "its spool is full; restore the target or raise the spool's limits",
            Loss::TooLarge => "a payload is larger than its spool; raise the spool's size",
            Loss::Shutdown => "the pusher stopped before everything was delivered",
            Loss::Gone => "too many series ended between two deliveries",
            Loss::Damaged => "part of its spool file is damaged",
        });
    }
}
