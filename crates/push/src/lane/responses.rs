//! Applies a protocol's verdict on a response: the payload is delivered, replaced or dropped.

use super::{Lane, unix_now};
use crate::gzip;
use crate::metrics::{DropReason, Failure};
use crate::outcome::Response;
use crate::protocol::Verdict;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_support::limits::MAX_PUSH_MESSAGE_BYTES;

impl Lane {
    /// Marks the first payload as delivered, replaces it or drops it, according to `response`.
    /// Returns `false` if it must be retried unchanged instead.
    pub(super) fn handle_response(&mut self, response: &Response) -> bool {
        let Some(entry) = self.spool.first() else { return true };
        let (answer, replacements) = (response.answer(), entry.replacements);
        let (protocol, part, payload) = (&mut self.target.protocol, entry.part, &entry.payload);
        let interpret = AssertUnwindSafe(|| match response.status {
            429 | 500.. => protocol.unavailable(part, payload, &answer),
            _ => Some(protocol.answered(part, payload, &answer)),
        });
        let verdict = match catch_unwind(interpret) {
            Ok(Some(verdict)) => Ok(verdict),
            Ok(None) => {
                self.record_retry(Failure::Status, self.describe_response(response, ""));
                return false;
            }
            Err(panic) => Err(panic),
        };
        // A payload is normally replaced only once. A 5xx response allows a second replacement,
        // because a server may first reject the remote write version, and then reject the
        // replacement's native histograms with a 5xx status.
        let max_replacements = if response.status < 500 { 1 } else { 2 };
        // The server responded, so there is no need to back off.
        self.backoff.reset();
        if !answer.is_success() || matches!(verdict, Ok(Verdict::Refused | Verdict::Instead(_))) {
            match verdict {
                Ok(Verdict::Instead(_))
                    if replacements < max_replacements || answer.is_success() =>
                {
                    self.log_fallback(response);
                }
                _ => self.record_refusal(self.describe_response(response, advice(response.status))),
            }
        }
        match verdict {
            Ok(Verdict::Instead(mut payload)) if replacements < max_replacements => {
                if self.target.settings.gzip {
                    gzip::compress(&mut payload);
                }
                self.spool.replace(payload);
            }
            Ok(Verdict::Refused) => self.discard_first(DropReason::Refused),
            Ok(Verdict::Taken) => self.record_delivery(),
            Ok(Verdict::Partly { rejected, message }) => {
                self.record_delivery();
                self.status.rejected = self.status.rejected.saturating_add(rejected);
                if let Some(metrics) = &self.metrics {
                    metrics.rejected_points.add(rejected);
                }
                let message = sanitize(&response.redactor.redact(&message));
                if rejected > 0 {
                    self.conditions.lost(format_args!("it rejected {rejected} points: {message}"));
                }
                self.status.last_rejection = Some(message);
            }
            Ok(Verdict::Instead(_)) | Err(_) => {
                if answer.is_success() {
                    self.record_delivery();
                } else {
                    self.discard_first(DropReason::Refused);
                }
                if verdict.is_err() {
                    self.record_failure(Failure::Panic, "its protocol panicked".to_owned());
                }
            }
        }
        true
    }

    /// Records that the target needs another format. No data is lost, so this is logged only once.
    fn log_fallback(&mut self, response: &Response) {
        let reason = self.describe_response(
            response,
            "the payload is sent again in a format that the server accepts",
        );
        if !std::mem::replace(&mut self.logged_fallback, true) {
            log_message(Level::Warn, format_args!("push target {:?}: {reason}", self.target.name));
        }
        self.record_failure(Failure::Refused, reason);
    }

    /// Formats the status, the server's message and `advice` as an error message.
    fn describe_response(&self, response: &Response, advice: &str) -> String {
        let body = sanitize(&response.redactor.redact(&String::from_utf8_lossy(&response.body)));
        let parts = [format!("the server answered {}", response.status), body];
        let message = parts.join(": ").trim_end_matches(": ").to_owned();
        if advice.is_empty() { message } else { format!("{message}; {advice}") }
    }

    fn record_delivery(&mut self) {
        self.conditions.delivered();
        self.status.sent += 1;
        let now = unix_now();
        self.status.last_success = Some(now);
        self.status.last_error = None;
        if let Some(metrics) = &self.metrics {
            metrics.sent.inc();
            metrics.last_success.set(now.as_secs_f64());
        }
        let is_from_this_process = self.spool.pop().is_some_and(|entry| entry.part.is_some());
        if is_from_this_process && self.target.settings.supersedes {
            self.ended_in_flight.pop_front();
        }
    }
}

/// Returns advice for a status that causes a payload to be dropped.
fn advice(status: u16) -> &'static str {
    match status {
        200..=299 => "the response does not match the protocol version",
        300..=399 => "redirects are not followed; configure the final URL",
        401 | 403 => "check the target's credentials",
        404 | 405 => "check the path of the target's URL, and its method",
        413 => "the payload is too large for the server",
        _ => "it rejected the payload as invalid",
    }
}

/// Makes a server's message fit for a log line by replacing control characters and truncating it.
fn sanitize(message: &str) -> String {
    let replace_control = |c: char| if c.is_control() { ' ' } else { c };
    let mut message: String = message.trim().chars().map(replace_control).collect();
    message.truncate(
        tachometer_support::input::text::truncate(&message, MAX_PUSH_MESSAGE_BYTES).len(),
    );
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitized_message_fits_one_line() {
        assert_eq!(sanitize(" too old\r\n\x1b[31mred\t\n"), "too old   [31mred");
        let long = sanitize(&"\u{e9}x".repeat(MAX_PUSH_MESSAGE_BYTES));
        assert!((MAX_PUSH_MESSAGE_BYTES - 1..=MAX_PUSH_MESSAGE_BYTES).contains(&long.len()));
    }
}
