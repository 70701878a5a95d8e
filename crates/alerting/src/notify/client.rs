//! Posts JSON and classifies the response as a success, a retryable failure or a rejection.

use serde::Serialize;
use std::time::Duration;
use tachometer_net::client::{Client, Failure, Method};
use tachometer_net::delivery::{Content, Outcome, Reason};

/// Posts `body` and waits up to `timeout` for the response.
pub(super) fn post(client: &Client, body: &impl Serialize, timeout: Duration) -> Outcome {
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
    if response.is_retryable_auth_failure() {
        return Outcome::failed(Reason::RetryableStatus, message);
    }
    match Content::Notifications.outcome(status, response.header("retry-after"), message) {
        Outcome::Dropped { reason, message } => {
            let message = format!("{message}; firing alerts are sent again until it accepts them");
            Outcome::Dropped { reason, message }
        }
        outcome => outcome,
    }
}
