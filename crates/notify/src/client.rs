//! What the answer to a POST of JSON means for a notification: it arrived, is to be sent again, or was refused.

use super::own::Failure;
use super::worker::Outcome;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::runtime::unix_now;
use tachometer_net::client::{Client, Method, Why};
use tachometer_net::retry::retry_after;
use tachometer_net::url::Url;

/// The URL that a handler was given. An error shows nothing of it: its path may be secret.
pub(super) fn parse(url: &str) -> Result<Url, Error> {
    Url::parse(url).map_err(|reason| Error::InvalidSetting { setting: "url", reason })
}

/// Sends `body` and waits for the answer, at most for `limit`.
pub(super) fn post(client: &Client, body: &[u8], limit: Duration) -> Outcome {
    let origin = client.origin();
    let headers = [("content-type", "application/json")];
    let mut answer = match client.send(Method::POST, "", &headers, body, limit) {
        Ok(answer) => answer,
        Err(error) => {
            let said = format!("{origin}: {}", error.said);
            return Outcome::Failed { why: failure(error.why), said, asked: None };
        }
    };
    let status = answer.status();
    if let 200..=299 = status {
        return Outcome::Arrived;
    }
    let asked = answer.header("retry-after").and_then(|value| retry_after(value, unix_now()));
    let message = answer.message();
    let response = match message.is_empty() {
        true => format!("{origin} responded with {status}"),
        false => format!("{origin} responded with {status}: {message}"),
    };
    if matches!(status, 408 | 429 | 500..=599) || answer.awaits_credentials() {
        return Outcome::Failed { why: Failure::Status, said: response, asked };
    }
    let advice = match status {
        300..=399 => "redirects are not followed; configure the final URL",
        401 | 403 => "check the handler's credentials",
        404 | 405 => "check the path of the URL",
        _ => "the receiver rejected the message",
    };
    let said = format!("{response}; {advice}");
    Outcome::Refused { said, apart: matches!(status, 400 | 413 | 422) }
}

fn failure(why: Why) -> Failure {
    match why {
        Why::Resolve => Failure::Resolve,
        Why::Connect => Failure::Connect,
        Why::Tls => Failure::Tls,
        Why::Timeout => Failure::Timeout,
        Why::Closed => Failure::Closed,
        Why::Malformed | Why::TooLarge => Failure::Malformed,
    }
}
