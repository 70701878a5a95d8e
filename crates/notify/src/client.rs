//! Posts JSON and classifies the response as a success, a retryable failure or a rejection.

use super::metrics::Failure;
use super::worker::Outcome;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::runtime::unix_now;
use tachometer_net::client::{Client, FailureKind, Method};
use tachometer_net::retry::retry_after;
use tachometer_net::url::Url;

/// Parses a handler's URL. Errors omit the URL, because its path may be secret.
pub(super) fn parse_url(url: &str) -> Result<Url, Error> {
    Url::parse(url).map_err(|reason| Error::InvalidSetting { setting: "url", reason })
}

/// Posts `body` and waits up to `timeout` for the response.
pub(super) fn post(client: &Client, body: &[u8], timeout: Duration) -> Outcome {
    let origin = client.origin();
    let headers = [("content-type", "application/json")];
    let mut response = match client.send(Method::POST, "", &headers, body, timeout) {
        Ok(response) => response,
        Err(error) => {
            let message = format!("{origin}: {}", error.message);
            return Outcome::Failed {
                reason: failure_reason(error.kind),
                message,
                retry_after: None,
            };
        }
    };
    let status = response.status();
    if let 200..=299 = status {
        return Outcome::Delivered;
    }
    let retry_after =
        response.header("retry-after").and_then(|value| retry_after(value, unix_now()));
    let details = response.message();
    let message = if details.is_empty() {
        format!("{origin} responded with {status}")
    } else {
        format!("{origin} responded with {status}: {details}")
    };
    if matches!(status, 408 | 429 | 500..=599) || response.awaits_credentials() {
        return Outcome::Failed { reason: Failure::Status, message, retry_after };
    }
    let advice = match status {
        300..=399 => "redirects are not followed; configure the final URL",
        401 | 403 => "check the handler's credentials",
        404 | 405 => "check the path of the URL",
        _ => "the receiver rejected the message",
    };
    let message = format!("{message}; {advice}");
    // These statuses may be caused by a single alert, or by the size of the batch.
    Outcome::Refused { message, split: matches!(status, 400 | 413 | 422) }
}

fn failure_reason(kind: FailureKind) -> Failure {
    match kind {
        FailureKind::Resolve => Failure::Resolve,
        FailureKind::Connect => Failure::Connect,
        FailureKind::Tls => Failure::Tls,
        FailureKind::Timeout => Failure::Timeout,
        FailureKind::Closed => Failure::Closed,
        FailureKind::Malformed | FailureKind::TooLarge => Failure::Malformed,
    }
}
