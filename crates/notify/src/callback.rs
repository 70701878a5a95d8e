//! The handler that calls an application's function.

use super::delivery::DeliverySettings;
use super::notice::Notice;
use super::queue::Notification;
use super::worker::{Deliver, Outcome};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;
use tachometer_engine::diagnostics::{Condition, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_support::limits::DEFAULT_NOTIFY_TIME_LIMIT;

/// A handler that calls a function for each alert that fires or resolves.
///
/// The function runs on its own thread, so it can block without delaying anything else. If it
/// panics, the panic is caught and counted, that notice is dropped, and delivery continues with the
/// next one.
///
/// A call cannot be interrupted. [`Notifier::shutdown`](super::Notifier::shutdown) stops waiting
/// for it when the timeout expires. A call that lasts longer than
/// [`DEFAULT_NOTIFY_TIME_LIMIT`](tachometer_support::limits::DEFAULT_NOTIFY_TIME_LIMIT) degrades monitoring,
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
    pub(super) delivery: DeliverySettings,
    /// The condition to raise if a call does not return, and its message.
    watchdog: Option<(Condition, String)>,
}

tachometer_engine::debug! { Callback { delivery } }

impl Callback {
    /// Creates a handler that calls `function`.
    pub fn new(function: impl Fn(&Notice) + Send + 'static) -> Callback {
        Callback {
            function: Box::new(function),
            delivery: DeliverySettings::default(),
            watchdog: None,
        }
    }

    /// Makes the handler report to `engine` when a call takes too long. Does nothing if the engine
    /// has a manual clock, which cannot measure how long a call takes.
    pub(super) fn with_watchdog(mut self, name: &str, engine: &EngineHandle) -> Callback {
        self.watchdog = (!engine.is_manual()).then(|| {
            let recovery = format!("handler {name:?}: the callback is no longer blocked");
            let message = format!(
                "handler {name:?} does not receive alerts: its callback has not returned for \
                 {DEFAULT_NOTIFY_TIME_LIMIT:?}"
            );
            (engine.condition(Part::Notify, recovery), message)
        });
        self
    }
}

impl Deliver for Callback {
    fn deliver(&mut self, entries: &[Notification], _: Duration) -> Outcome {
        if let Some(Notification::Notice(notice)) = entries.first() {
            if let Some((condition, message)) = &self.watchdog {
                condition.raise_after(DEFAULT_NOTIFY_TIME_LIMIT, message);
            }
            // A panic is caught only to clear the condition. The worker then catches and counts it.
            let result = catch_unwind(AssertUnwindSafe(|| (self.function)(notice)));
            if let Some((condition, _)) = &self.watchdog {
                condition.clear();
            }
            result.unwrap_or_else(|panic| resume_unwind(panic));
        }
        Outcome::Delivered
    }
}
