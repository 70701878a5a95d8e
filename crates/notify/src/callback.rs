//! The handler that calls a function of the host.

use super::notice::Notice;
use super::pace::Pace;
use super::queue::Notification;
use super::worker::{Deliver, Outcome};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;
use tachometer_engine::diagnostics::{Condition, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_limits::DEFAULT_NOTIFY_TIME_LIMIT;

/// A handler that calls a function for each alert that fires or resolves.
///
/// The function runs on its own thread, so it can block without delaying anything else. If it
/// panics, the panic is caught and counted, that notice is dropped, and delivery continues with the
/// next one.
///
/// A call cannot be interrupted. [`Notifier::shutdown`](super::Notifier::shutdown) stops waiting
/// for it when the timeout expires. A call that lasts longer than
/// [`DEFAULT_NOTIFY_TIME_LIMIT`](tachometer_limits::DEFAULT_NOTIFY_TIME_LIMIT) degrades monitoring,
/// because later alerts wait for it.
///
/// ```
/// use tachometer::notify::Callback;
/// use tachometer::rules::AlertState;
/// let handler = Callback::new(|notice| {
///     if notice.to == AlertState::Firing && notice.rule == "LostQuorum" {
///         // … step down …
///     }
/// });
/// ```
pub struct Callback {
    function: Box<dyn Fn(&Notice) + Send>,
    pub(super) pace: Pace,
    /// Reports a call that does not return, with this description.
    blocked: Option<(Condition, String)>,
}

tachometer_engine::debug! { Callback { pace } }

impl Callback {
    /// Creates a handler that calls `function`.
    pub fn new(function: impl Fn(&Notice) + Send + 'static) -> Callback {
        Callback { function: Box::new(function), pace: Pace::default(), blocked: None }
    }

    /// Reports blocked calls to `engine`, unless its clock is manual and so says nothing about their duration.
    pub(super) fn watched(mut self, name: &str, engine: &EngineHandle) -> Callback {
        self.blocked = (!engine.is_by_hand()).then(|| {
            let recovery = format!("handler {name:?}: the callback is no longer blocked");
            let what = format!(
                "handler {name:?} does not receive alerts: its callback has not returned for \
                 {DEFAULT_NOTIFY_TIME_LIMIT:?}"
            );
            (engine.condition(Part::Notify, recovery), what)
        });
        self
    }
}

impl Deliver for Callback {
    fn deliver(&mut self, entries: &[Notification], _: Duration) -> Outcome {
        if let Some(Notification::Notice(notice)) = entries.first() {
            if let Some((condition, what)) = &self.blocked {
                condition.raise_after(DEFAULT_NOTIFY_TIME_LIMIT, what);
            }
            let result = catch_unwind(AssertUnwindSafe(|| (self.function)(notice)));
            self.blocked.iter().for_each(|(condition, _)| condition.clear());
            result.unwrap_or_else(|panic| resume_unwind(panic));
        }
        Outcome::Arrived
    }
}
