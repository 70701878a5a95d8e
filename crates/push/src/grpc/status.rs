//! Maps a gRPC status to an outcome, as the OTLP specification requires
//! (<https://opentelemetry.io/docs/specs/otlp/#failures>).

use super::{CallContext, details};
use crate::transport::{Response, SendResult};
use http::HeaderMap;
use tachometer_net::delivery::{Outcome, Reason};

/// The maximum number of characters of a server's message to include in an error.
const MAX_STATUS_MESSAGE_CHARS: usize = 200;

/// The status names, in the order of their codes, starting at zero.
const STATUS_NAMES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND \
    ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE \
    UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";

/// Returns the result of a call whose response has `headers` and `message`, or `None` if the
/// headers have no `grpc-status`. `headers` may also be the response's trailers.
pub(super) fn call_result(
    headers: &HeaderMap,
    message: &[u8],
    context: &CallContext,
) -> Option<SendResult> {
    let status = headers.get("grpc-status")?.as_bytes();
    let code = std::str::from_utf8(status).ok().and_then(|text| text.parse::<usize>().ok());
    let Some(code) = code else {
        let message = "the response's grpc-status is not a number";
        return Some(Err(Outcome::failed(Reason::Malformed, message)));
    };
    if code != 0 {
        return Some(Err(failure(code, headers, context)));
    }
    // The status `OK` means that the request was accepted, so treat an invalid message as empty.
    let body = details::message(message).unwrap_or_default().to_vec();
    Some(Ok(Response { body, redactor: context.redactor.clone(), ..Response::ok() }))
}

/// Returns the outcome of a call whose status `code` is not `OK`.
fn failure(code: usize, headers: &HeaderMap, context: &CallContext) -> Outcome {
    let mut message = match STATUS_NAMES.split(' ').nth(code) {
        Some(name) => format!("the server answered {name}"),
        None => format!("the server responded with the unknown gRPC status {code}"),
    };
    if let Some(text) = headers.get("grpc-message").filter(|text| !text.is_empty()) {
        let text = details::decode_status_message(
            text.as_bytes(),
            &context.redactor,
            MAX_STATUS_MESSAGE_CHARS,
        );
        message = format!("{message}: {text}");
    }

    let delay = headers.get("grpc-status-details-bin");
    let delay = delay.and_then(|details| details::retry_delay(details.as_bytes()));
    let is_retryable = match code {
        // CANCELLED, DEADLINE_EXCEEDED, ABORTED, OUT_OF_RANGE, UNAVAILABLE and DATA_LOSS.
        1 | 4 | 10 | 11 | 14 | 15 => true,
        // PERMISSION_DENIED and UNAUTHENTICATED. Credentials from a file may be replaced soon.
        7 | 16 => context.credentials_can_change,
        // RESOURCE_EXHAUSTED is temporary only if the server specifies a delay.
        8 => delay.is_some(),
        _ => false,
    };
    if is_retryable {
        return Outcome::Failed { reason: Reason::RetryableStatus, message, retry_after: delay };
    }

    let advice = match code {
        // PERMISSION_DENIED and UNAUTHENTICATED.
        7 | 16 => "check the target's credentials",
        // UNIMPLEMENTED.
        12 => "check the target's port: the server does not accept OTLP metrics there",
        // RESOURCE_EXHAUSTED.
        8 => "it specified no retry delay, so the error is permanent",
        _ => "it rejected the payload as invalid",
    };
    // INVALID_ARGUMENT blames the payload's content, and RESOURCE_EXHAUSTED its size.
    let reason = if matches!(code, 3 | 8) { Reason::Invalid } else { Reason::Refused };
    Outcome::Dropped { reason, message: format!("{message}; {advice}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn a_secret_is_redacted_before_the_message_is_escaped() {
        let mut context =
            CallContext { redactor: Default::default(), credentials_can_change: false };
        context.redactor.add(r#"hun"ter\2"#);
        let mut headers = HeaderMap::new();
        headers.insert("grpc-status", HeaderValue::from_static("14"));
        headers.insert("grpc-message", HeaderValue::from_static("bad%0Ahun%22ter%5C2"));
        let Some(Err(Outcome::Failed { message, .. })) = call_result(&headers, &[], &context)
        else {
            panic!("UNAVAILABLE must be retried");
        };
        assert_eq!(message, r"the server answered UNAVAILABLE: bad\n[redacted]");
    }
}
