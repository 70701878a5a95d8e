//! What a server's status means for a payload, as OTLP has it
//! (<https://opentelemetry.io/docs/specs/otlp/#failures>).

use super::super::outcome::{Outcome, Response};
use super::super::own::Failure;
use super::{Call, details};
use http::HeaderMap;

/// Characters of a server's words that an error shows.
const SHOWN: usize = 200;

/// By their number, from zero.
const NAMES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS \
    PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED \
    INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";

/// What the status in `headers` makes of a call that was answered with `message`; `None` if there is no status.
pub(super) fn outcome(headers: &HeaderMap, message: &[u8], call: &Call) -> Option<Outcome> {
    let said = headers.get("grpc-status")?.as_bytes();
    let code = std::str::from_utf8(said).ok().and_then(|text| text.parse::<usize>().ok());
    let Some(code) = code else {
        let why = "the response's grpc-status is not a number".to_owned();
        return Some(Outcome::Failed(Failure::Malformed, why));
    };
    if code == 0 {
        // It has taken the payload, whatever it says beside that.
        let body = details::message(message).unwrap_or_default().to_vec();
        return Some(Outcome::Answered(Response {
            status: 200,
            headers: Vec::new(),
            body,
            redactor: call.redactor.clone(),
        }));
    }
    let mut why = match NAMES.split(' ').nth(code) {
        Some(name) => format!("the server answered {name}"),
        None => format!("the server responded with the unknown gRPC status {code}"),
    };
    if let Some(said) = headers.get("grpc-message").filter(|said| !said.is_empty()) {
        let said = call.redactor.redact(&details::text(said.as_bytes(), usize::MAX));
        why = format!("{why}: {}", said.chars().take(SHOWN).collect::<String>());
    }
    let pause = headers.get("grpc-status-details-bin");
    let pause = pause.and_then(|details| details::retry_delay(details.as_bytes()));
    let retryable = match code {
        1 | 4 | 10 | 11 | 14 | 15 => true,
        7 | 16 => call.credentials_can_change,
        8 => pause.is_some(),
        _ => false,
    };
    if retryable {
        return Some(Outcome::Later(why, pause));
    }
    let advice = match code {
        7 | 16 => "check the target's credentials",
        12 => "check the target's port: the server does not accept OTLP metrics there",
        8 => "it specified no retry delay, so the error is permanent",
        _ => "it rejected the payload as invalid",
    };
    Some(Outcome::Refused(format!("{why}; {advice}")))
}
