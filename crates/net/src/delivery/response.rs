//! Classifies the HTTP statuses that are not a success. The manual has the same table, with its
//! sources, under "What each response does" in `docs/engine/pushing.md`.

use super::{Outcome, Reason, parse_retry_after};
use tachometer_engine::runtime::unix_now;

/// What a request carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// A payload of a push target.
    Metrics,
    /// Alerts for a webhook or Alertmanager.
    Notifications,
}

impl Content {
    /// Returns whether a request is retried after a response with `status`.
    pub fn is_retried(self, status: u16) -> bool {
        !matches!(self.reason(status), Reason::Refused | Reason::Invalid)
    }

    /// Returns the outcome of a response that did not accept the request. `retry_after` is its
    /// `Retry-After` header, and `message` describes it.
    pub fn outcome(self, status: u16, retry_after: Option<&str>, message: String) -> Outcome {
        let reason = self.reason(status);
        if self.is_retried(status) {
            let retry_after = retry_after.and_then(|value| parse_retry_after(value, unix_now()));
            return Outcome::Failed { reason, message, retry_after };
        }
        self.refusal(status, &message)
    }

    /// Returns the outcome of a response after which the request is dropped, whatever its status.
    pub fn refusal(self, status: u16, message: &str) -> Outcome {
        let advice = match (status, self) {
            (200..=299, _) => "the response does not match the protocol version",
            (300..=399, _) => "redirects are not followed; configure the final URL",
            (401 | 403, Content::Metrics) => "check the target's credentials",
            (401 | 403, Content::Notifications) => "check the handler's credentials",
            (404 | 405, Content::Metrics) => "check the path of the target's URL, and its method",
            (404 | 405, Content::Notifications) => "check the path of the URL",
            (413, _) => "the payload is too large for the server",
            (429, Content::Metrics) => "send fewer series, or raise the server's limit",
            (_, Content::Metrics) => "it rejected the payload as invalid",
            (_, Content::Notifications) => "the receiver rejected the message",
        };
        let reason = if self.is_retried(status) { Reason::Refused } else { self.reason(status) };
        Outcome::Dropped { reason, message: format!("{message}; {advice}") }
    }

    fn reason(self, status: u16) -> Reason {
        match (status, self) {
            // Remote write and OTLP forbid retrying a 408.
            (429 | 502..=504, _) | (408, Content::Notifications) => Reason::RetryableStatus,
            (500..=599, _) => Reason::ServerError,
            (400 | 413 | 422, _) => Reason::Invalid,
            _ => Reason::Refused,
        }
    }
}
