//! Posts JSON and classifies the response as a success, a retryable failure or a rejection.

use serde::Serialize;
use std::time::Duration;
use tachometer_engine::runtime::unix_now;
use tachometer_net::client::{Client, Failure, Method};
use tachometer_net::delivery::{Outcome, Reason, parse_retry_after};

/// Posts `body` and waits up to `timeout` for the response.
///
/// `is_batch` means that the body has several notifications. If the server rejects such a body, the
/// outcome may be [`Outcome::Resend`], after which the notifications are sent one at a time.
pub(super) fn post(
    client: &Client,
    body: &impl Serialize,
    is_batch: bool,
    timeout: Duration,
) -> Outcome {
    let body = match serde_json::to_vec(body) {
        Ok(body) => body,
        Err(error) => return Outcome::refused(error.to_string()),
    };
    let origin = client.origin();
    let headers = [("content-type", "application/json")];
    let mut response = match client.send(Method::POST, "", &headers, &body, timeout) {
        Ok(response) => response,
        Err(failure) => return Failure::new(failure.kind, format!("{origin}: {failure}")).into(),
    };

    let status = response.status();
    if let 200..=299 = status {
        return Outcome::Delivered;
    }
    let message = match response.body_excerpt().as_str() {
        "" => format!("{origin} responded with {status}"),
        details => format!("{origin} responded with {status}: {details}"),
    };
    if matches!(status, 408 | 429 | 500..=599) || response.is_retryable_auth_failure() {
        let retry_after =
            response.header("retry-after").and_then(|value| parse_retry_after(value, unix_now()));
        return Outcome::Failed { reason: Reason::RetryableStatus, message, retry_after };
    }

    let advice = match status {
        300..=399 => "redirects are not followed; configure the final URL",
        401 | 403 => "check the handler's credentials",
        404 | 405 => "check the path of the URL",
        _ => "the receiver rejected the message",
    };
    let message = format!("{message}; {advice}");
    // These statuses may be caused by a single alert or by the size of the batch, so the alerts may
    // be accepted if they are sent separately.
    if is_batch && matches!(status, 400 | 413 | 422) {
        return Outcome::Resend { message };
    }
    Outcome::refused(message)
}
