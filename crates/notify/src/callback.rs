//! The handler that calls a function of the host.

use super::notice::Notice;
use super::pace::Pace;
use super::queue::Notification;
use super::worker::{Deliver, Outcome};
use std::time::Duration;

/// A handler that calls a function for each alert that fires or resolves.
///
/// The function runs on its own thread, so it can block without delaying anything else. If it
/// panics, the panic is caught and counted, that notice is dropped, and delivery continues with the
/// next one.
///
/// A call cannot be interrupted. [`Notifier::shutdown`](super::Notifier::shutdown) stops waiting
/// for it when the timeout expires.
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
}

tachometer_engine::debug! { Callback { pace } }

impl Callback {
    /// Creates a handler that calls `function`.
    pub fn new(function: impl Fn(&Notice) + Send + 'static) -> Callback {
        Callback { function: Box::new(function), pace: Pace::default() }
    }
}

impl Deliver for Callback {
    fn deliver(&mut self, entries: &[Notification], _: Duration) -> Outcome {
        if let Some(Notification::Notice(notice)) = entries.first() {
            (self.function)(notice);
        }
        Outcome::Arrived
    }
}
