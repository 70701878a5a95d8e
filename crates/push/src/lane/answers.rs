//! What an answer means for a payload, as its protocol says: delivered, to be sent as something else, or given up.

use super::{Lane, unix_now};
use crate::gzip;
use crate::outcome::Response;
use crate::own::{Failure, Loss};
use crate::protocol::Verdict;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tachometer_engine::diagnostics::{Level, tell};
use tachometer_limits::MAX_PUSH_MESSAGE_BYTES;

impl Lane {
    /// The target says what becomes of the payload: it has it, or will never take it. Returns `false` if the payload is to be
    /// sent again as it is, later.
    pub(super) fn answered(&mut self, response: &Response) -> bool {
        let Some(entry) = self.spool.first() else { return true };
        let (answer, replaced) = (response.answer(), entry.replaced);
        let (protocol, part, payload) = (&mut self.plan.protocol, entry.part, &entry.payload);
        let ask = AssertUnwindSafe(|| match response.status {
            429 | 500.. => protocol.unavailable(part, payload, &answer),
            _ => Some(protocol.answered(part, payload, &answer)),
        });
        let verdict = match catch_unwind(ask) {
            Ok(Some(verdict)) => Ok(verdict),
            Ok(None) => {
                self.will_retry(Failure::Status, self.refusal(response, ""));
                return false;
            }
            Err(panic) => Err(panic),
        };
        // One of an older version may be replaced once more, if there is something in it that the target does not take.
        let replacements = if response.status < 500 { 1 } else { 2 };
        // It is there, and answers.
        self.backoff.reset();
        if !answer.is_success() || matches!(verdict, Ok(Verdict::Refused | Verdict::Instead(_))) {
            match verdict {
                Ok(Verdict::Instead(_)) if replaced < replacements || answer.is_success() => {
                    self.falls_back(response);
                }
                _ => self.refused(self.refusal(response, advice(response.status))),
            }
        }
        match verdict {
            Ok(Verdict::Instead(mut payload)) if replaced < replacements => {
                if self.plan.settings.gzip {
                    gzip::pack(&mut payload);
                }
                self.spool.replace(payload);
            }
            Ok(Verdict::Refused) => self.pop_lost(Loss::Refused),
            Ok(Verdict::Taken) => self.delivered(),
            Ok(Verdict::Partly { rejected, message }) => {
                self.delivered();
                self.status.rejected = self.status.rejected.saturating_add(rejected);
                self.own.iter().for_each(|own| own.rejected_points.add(rejected));
                let message = shown(&response.redactor.redact(&message));
                if rejected > 0 {
                    self.conditions.lost(format_args!("it rejected {rejected} points: {message}"));
                }
                self.status.last_rejection = Some(message);
            }
            Ok(Verdict::Instead(_)) | Err(_) => {
                match answer.is_success() {
                    true => self.delivered(),
                    false => self.pop_lost(Loss::Refused),
                }
                if verdict.is_err() {
                    self.failed(Failure::Panic, "its protocol panicked".to_owned());
                }
            }
        }
        true
    }

    /// The target needs the payload in another form. Nothing is lost, so this is only logged, once.
    fn falls_back(&mut self, response: &Response) {
        let why =
            self.refusal(response, "the payload is sent again in a format that the server accepts");
        if !std::mem::replace(&mut self.logged_fallback, true) {
            tell(Level::Warn, format_args!("push target {:?}: {why}", self.plan.name));
        }
        self.failed(Failure::Refused, why);
    }

    /// What to tell about a status: the server's own words, and what to do.
    fn refusal(&self, response: &Response, advice: &str) -> String {
        let words = shown(&response.redactor.redact(&String::from_utf8_lossy(&response.body)));
        let parts = [format!("the server answered {}", response.status), words];
        let said = parts.join(": ").trim_end_matches(": ").to_owned();
        if advice.is_empty() { said } else { format!("{said}; {advice}") }
    }

    fn delivered(&mut self) {
        self.conditions.delivered();
        self.status.sent += 1;
        let now = unix_now();
        self.status.last_success = Some(now);
        self.status.last_error = None;
        if let Some(own) = &self.own {
            own.sent.inc();
            own.last_success.set(now.as_secs_f64());
        }
        let is_own = self.spool.pop().is_some_and(|entry| entry.part.is_some());
        if is_own && self.plan.settings.replaces {
            self.said.pop_front();
        }
    }
}

/// What to do about a status that ends a payload.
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

/// A server's words, fit for a line of a log.
fn shown(message: &str) -> String {
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    let mut message: String = message.trim().chars().map(plain).collect();
    message.truncate(tachometer_input::text::truncate(&message, MAX_PUSH_MESSAGE_BYTES).len());
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_servers_words_fit_a_line() {
        assert_eq!(shown(" too old\r\n\x1b[31mred\t\n"), "too old   [31mred");
        let long = shown(&"\u{e9}x".repeat(MAX_PUSH_MESSAGE_BYTES));
        assert!((MAX_PUSH_MESSAGE_BYTES - 1..=MAX_PUSH_MESSAGE_BYTES).contains(&long.len()));
    }
}
