//! Handles the result of an attempt to send the first payload in a target's spool. The payload is
//! counted as delivered, kept for a retry, replaced or dropped.

use super::{PROTOCOL_PANICKED, TargetState};
use crate::gzip;
use crate::limits::MAX_PUSH_MESSAGE_BYTES;
use crate::metrics::{DropReason, FailureReason};
use crate::protocol::{Payload, Verdict};
use crate::sender::Attempt;
use crate::transport::Response;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_net::delivery::{Content, Outcome, Reason};
use tachometer_support::input::text::truncate;

/// The most payloads that a trial passes over. A store that has accepted a payload refuses all
/// earlier ones as out of order, so this is also the most that the end of an outage can cost.
const MAX_OVERTAKEN: usize = 8;

impl TargetState {
    /// Updates the spool and the status after an attempt has ended, and returns its outcome.
    pub(crate) fn finish_attempt(&mut self, attempt: Attempt) -> Outcome {
        if let Some(metrics) = &self.metrics {
            metrics.duration.record_duration(attempt.duration);
        }
        self.spool.is_sending = false;
        let outcome = match attempt.result {
            Ok(response) => self.apply_response(&response),
            Err(outcome) => {
                // Datagrams that the operating system accepted must not be sent twice.
                self.spool.trim_first(attempt.datagram_bytes_sent);
                self.apply_outcome(outcome)
            }
        };
        let overtaken_count = self.spool.restore_order();
        match outcome {
            Outcome::Overtaken { count, .. } => self.spool.overtake(count),
            Outcome::Delivered if overtaken_count > 0 => {
                self.reporter.report_overtaken();
                (0..overtaken_count).for_each(|_| self.drop_first(Reason::ServerError));
            }
            Outcome::Failed { reason: Reason::ServerError, .. }
                if self.patience.has_tried_all(self.rival_count()) =>
            {
                self.detach_deltas();
            }
            _ => {}
        }
        self.prepare_deferred();
        outcome
    }

    /// The number of queued payloads that could be sent instead of the first.
    fn rival_count(&self) -> usize {
        // A delta that gives way is part of the next one, unless it is detached. A target that keeps
        // only the latest payload replaces the one that fails.
        let is_in_line = match self.target.protocol.waits() {
            true => self.spool.first().is_some_and(|entry| self.is_inherited(entry)),
            false => !self.target.settings.keeps_only_latest,
        };
        if is_in_line { self.spool.len().saturating_sub(1) } else { 0 }
    }

    /// Reports `outcome`, and removes the first payload if it was delivered or dropped.
    fn apply_outcome(&mut self, outcome: Outcome) -> Outcome {
        let outcome = self.patience.review(outcome, self.rival_count().min(MAX_OVERTAKEN));
        self.reporter.report(&outcome, 1);
        match outcome {
            Outcome::Delivered => {
                let part = self.spool.pop().and_then(|entry| entry.part);
                self.final_values.record_delivery();
                // The target has now received this payload's removed series, so the next payload
                // need not repeat them.
                if part.is_some() && self.target.settings.keeps_only_latest {
                    self.queued_removals.pop_front();
                }
            }
            Outcome::Dropped { reason, .. } => self.drop_first(reason),
            Outcome::Failed { reason: Reason::ServerError, .. } | Outcome::Overtaken { .. } => {
                self.final_values.record_server_error();
            }
            Outcome::Failed { .. } | Outcome::Resend { .. } => {}
        }
        outcome
    }

    /// Removes the first payload, which the target has refused for `reason`.
    fn drop_first(&mut self, reason: Reason) {
        let Some(entry) = self.spool.pop() else { return };
        let is_invalid = reason == Reason::Invalid;
        if self.is_inherited(&entry) {
            return self.set_aside(&entry, is_invalid || reason == Reason::ServerError);
        }
        // The next delta would include this one. If its content is what the target refuses, every
        // later delta would be refused too.
        if let Some(part) = entry.part.filter(|_| is_invalid && self.target.protocol.waits())
            && !self.second_chance.grant(part.generation)
        {
            self.count_drop(DropReason::Refused);
            return self.tell_protocol(|protocol| protocol.acknowledged(part, &[]));
        }
        self.handle_lost_payload(entry.part, DropReason::Refused);
    }

    /// Lets the protocol interpret `response`, and applies its verdict.
    fn apply_response(&mut self, response: &Response) -> Outcome {
        let entry = self.spool.first().expect("a payload in flight stays in the spool");
        let answer = response.as_answer();
        // The protocol may replace a rejected payload with one in another format, normally only
        // once. A 5xx response allows a second replacement, because a server may first reject the
        // remote write version, and then reject the replacement's native histograms with a 5xx.
        let max_replacements = if response.status < 500 { 1 } else { 2 };
        let can_replace = entry.replacements < max_replacements;
        let part = entry.part.filter(|_| !self.is_inherited(entry));

        let protocol = &mut self.target.protocol;
        // If the protocol returns no verdict, the payload is retried.
        let interpret = AssertUnwindSafe(|| {
            // The next delta would repeat the increases that were written, so a delta is retried.
            if answer.exceeds_series_limit() && !protocol.waits() {
                Some(Verdict::Refused)
            } else if Content::Metrics.is_retried(response.status) {
                protocol.unavailable(part, &entry.payload, &answer)
            } else {
                Some(protocol.answered(part, &entry.payload, &answer))
            }
        });
        match catch_unwind(interpret) {
            Ok(None) => self.apply_outcome(retry_outcome(response)),
            Ok(Some(Verdict::Taken)) => self.mark_delivered(response),
            Ok(Some(Verdict::Partly { rejected, message })) => {
                let outcome = self.mark_delivered(response);
                self.record_rejected(rejected, sanitize(&response.redactor.redact(&message)));
                // The response to a partial write does not say whether the markers were written.
                if let Some(part) = part
                    && !answer.is_success()
                    && !self.target.protocol.waits()
                {
                    let resends_markers = self.second_chance.grant(part.generation);
                    self.tell_protocol(|protocol| protocol.rejected(part, resends_markers));
                }
                outcome
            }
            Ok(Some(Verdict::Instead(payload))) if can_replace => {
                self.replace_payload(payload, response)
            }
            Ok(Some(Verdict::Instead(_))) if answer.is_success() => {
                // The payload cannot be replaced again, so trust the success status.
                self.report_fallback(response);
                self.apply_outcome(Outcome::Delivered)
            }
            Ok(Some(Verdict::Instead(_) | Verdict::Refused)) => {
                // A refused delta is part of the next one. If that gets 500 too, only a trial of a
                // later delta can tell an outage from a fault in its content.
                let retry = retry_outcome(response);
                let needs_trial = self.target.protocol.waits()
                    && matches!(retry, Outcome::Failed { reason: Reason::ServerError, .. })
                    && part.is_none_or(|part| !self.second_chance.grant(part.generation));
                self.apply_outcome(if needs_trial { retry } else { refusal_outcome(response) })
            }
            Err(_) => {
                // The protocol panicked, so derive the outcome from the status alone.
                let outcome = if answer.is_success() {
                    Outcome::Delivered
                } else {
                    refusal_outcome(response)
                };
                let outcome = self.apply_outcome(outcome);
                self.reporter.count_failure(FailureReason::Panic, PROTOCOL_PANICKED);
                outcome
            }
        }
    }

    /// Counts the first payload as delivered. A protocol can accept a response that has an error
    /// status, as after a partial write. That error is then reported too.
    fn mark_delivered(&mut self, response: &Response) -> Outcome {
        if !response.as_answer().is_success() {
            self.reporter.report(&refusal_outcome(response), 1);
        }
        self.apply_outcome(Outcome::Delivered)
    }

    /// Records that the target rejected some points of a payload, or returned a warning.
    fn record_rejected(&mut self, rejected: u64, message: String) {
        self.rejected_points = self.rejected_points.saturating_add(rejected);
        if let Some(metrics) = &self.metrics {
            metrics.rejected_points.add(rejected);
        }
        if rejected > 0 {
            self.last_loss = Some(self.due_generation);
            self.reporter.log_rejection(format_args!("it rejected {rejected} points: {message}"));
        }
        self.last_rejection = Some(message);
    }

    /// Replaces the first payload with one in another format.
    fn replace_payload(&mut self, mut payload: Payload, response: &Response) -> Outcome {
        if self.target.settings.gzip {
            gzip::compress(&mut payload);
        }
        self.spool.replace_first(payload);
        self.report_fallback(response)
    }

    /// Reports that the target needs another format. No data is lost, so this is logged only once.
    fn report_fallback(&mut self, response: &Response) -> Outcome {
        let advice = "the payload is sent again in a format that the server accepts";
        let message = format!("{}; {advice}", describe(response));
        if !std::mem::replace(&mut self.has_logged_fallback, true) {
            log_message(Level::Warn, format_args!("push target {:?}: {message}", self.target.name));
        }
        self.apply_outcome(Outcome::Resend { message })
    }
}

/// Returns the outcome of a response after which the payload is sent again unchanged.
fn retry_outcome(response: &Response) -> Outcome {
    let retry_after = response.as_answer().header("retry-after");
    Content::Metrics.outcome(response.status, retry_after, describe(response))
}

/// Formats the status and the server's message.
fn describe(response: &Response) -> String {
    let body = sanitize(&response.redactor.redact(&String::from_utf8_lossy(&response.body)));
    format!("the server answered {}: {body}", response.status).trim_end_matches(": ").to_owned()
}

/// Returns the outcome of a response that causes the payload to be dropped.
fn refusal_outcome(response: &Response) -> Outcome {
    Content::Metrics.refusal(response.status, &describe(response))
}

/// Makes a server's message fit for a log line by replacing control characters and truncating it.
fn sanitize(message: &str) -> String {
    let message = message.trim().replace(char::is_control, " ");
    truncate(&message, MAX_PUSH_MESSAGE_BYTES).to_owned()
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
