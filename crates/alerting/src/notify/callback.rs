//! The handler that calls an application's function.

use super::endpoint::Deliver;
use super::notification::{Notice, Notification};
use super::settings::DeliverySettings;
use crate::notify::limits::DEFAULT_NOTIFY_TIME_LIMIT;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use tachometer_engine::diagnostics::Part;
use tachometer_engine::runtime::EngineHandle;
use tachometer_net::delivery::Outcome;

/// A handler that calls a function for each alert that fires or resolves.
///
/// The function runs on its own thread, so it can block without delaying anything else. If it
/// panics, the panic is caught and counted, that notice is dropped, and delivery continues with the
/// next one.
///
/// A call cannot be interrupted. [`Notifier::shutdown`](super::Notifier::shutdown) stops waiting
/// for it when the timeout expires. A call that lasts longer than
/// [`DEFAULT_NOTIFY_TIME_LIMIT`](crate::notify::limits::DEFAULT_NOTIFY_TIME_LIMIT) is logged
/// and marks monitoring as degraded, because later alerts wait for the call to return.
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
}

tachometer_engine::debug! { Callback { delivery } }

impl Callback {
    /// Creates a handler that calls `function`.
    pub fn new(function: impl Fn(&Notice) + Send + 'static) -> Callback {
        Callback { function: Box::new(function), delivery: DeliverySettings::default() }
    }

    /// Returns a function that passes each notice to the callback. If a call takes too long, the
    /// function reports the handler `name` to `engine` as blocked.
    pub(super) fn into_deliver(self, name: &str, engine: &EngineHandle) -> Deliver {
        let recovery = format!("handler {name:?}: the callback is no longer blocked");
        let blocked_condition = engine.condition(Part::Notify, recovery);
        let message = format!(
            "handler {name:?} does not receive alerts: its callback has not returned for \
             {DEFAULT_NOTIFY_TIME_LIMIT:?}"
        );
        // A manual clock cannot measure how long a call takes.
        let is_timed = !engine.is_manual();
        Box::new(move |entries, _| {
            let [Notification::Notice(notice)] = entries else { return Outcome::Delivered };
            if is_timed {
                blocked_condition.raise_after(DEFAULT_NOTIFY_TIME_LIMIT, &message);
            }
            // Clear the condition even after a panic. The panic then resumes, so that it is
            // counted.
            let result = catch_unwind(AssertUnwindSafe(|| (self.function)(notice)));
            blocked_condition.clear();
            result.unwrap_or_else(|panic| resume_unwind(panic));
            Outcome::Delivered
        })
    }
}
