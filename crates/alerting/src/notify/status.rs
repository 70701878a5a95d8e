//! The delivery status that a notifier reports to the application.

use std::time::Duration;

/// The delivery status of one endpoint of a handler. It contains no headers, URL paths or query
/// strings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HandlerStatus {
    /// The handler's name.
    pub handler: String,
    /// The endpoint: `http://host:port`, `log` or `callback`.
    pub endpoint: String,
    /// The number of queued items: alerts for Alertmanager, messages for a webhook, and notices for
    /// other handlers.
    pub waiting: usize,
    /// The number of items delivered.
    pub sent: u64,
    /// The number of items dropped.
    pub dropped: u64,
    /// The time of the last successful delivery, since the Unix epoch.
    pub last_success: Option<Duration>,
    /// The most recent error, if no delivery has succeeded since.
    pub last_error: Option<String>,
}

/// The result of the final flush, which delivers the queued notifications at shutdown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flush {
    /// The final status of each endpoint. Items that were still queued were dropped.
    pub handlers: Vec<HandlerStatus>,
}

impl Flush {
    /// Returns `true` if no items were left in any queue.
    pub fn is_complete(&self) -> bool {
        self.handlers.iter().all(|handler| handler.waiting == 0)
    }
}
