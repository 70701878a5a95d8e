//! The worker thread of one endpoint. It delivers queued notifications and backs off after a
//! failure. Each new notification wakes the thread directly, so no timer delays the first attempt.

use super::delivery::DeliverySettings;
use super::metrics::Failure;
use super::queue::{Notification, Queue};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_net::retry::Backoff;
use tachometer_support::limits::MAX_NOTIFY_RETRY_AFTER;

/// Delivers notifications to an endpoint.
pub(super) trait Deliver: fmt::Debug + Send {
    /// Returns the maximum number of notifications per attempt.
    fn max_batch_len(&self) -> usize {
        1
    }

    /// Makes one attempt, which should take no longer than `timeout`.
    fn deliver(&mut self, entries: &[Notification], timeout: Duration) -> Outcome;
}

/// The result of a delivery attempt.
#[derive(Debug)]
pub(super) enum Outcome {
    Delivered,
    /// A retryable failure. `retry_after` is the delay that the endpoint requested.
    Failed {
        reason: Failure,
        message: String,
        retry_after: Option<Duration>,
    },
    /// A permanent failure. With `split`, the entries of a batch are retried one at a time, so that
    /// one invalid entry does not cause the whole batch to be dropped.
    Refused {
        message: String,
        split: bool,
    },
}

/// Delivers notifications until the queue closes or the final flush ends.
pub(super) fn run(queue: &Arc<Queue>, mut deliver: Box<dyn Deliver>, delivery: &DeliverySettings) {
    let mut backoff =
        Backoff::new(delivery.min_backoff, delivery.max_backoff, MAX_NOTIFY_RETRY_AFTER);
    while let Some((entries, timeout)) = queue.next_batch(deliver.max_batch_len(), delivery.timeout)
    {
        let attempt = AssertUnwindSafe(|| deliver.deliver(&entries, timeout));
        match catch_unwind(attempt) {
            Ok(Outcome::Delivered) => {
                queue.record_delivery();
                backoff.reset();
            }
            Ok(Outcome::Failed { reason, message, retry_after }) => {
                queue.record_failure(reason, message);
                backoff.record_failure(retry_after, Instant::now());
                queue.wait_to_retry(&mut backoff);
            }
            Ok(Outcome::Refused { message, split }) => {
                queue.record_refusal(Failure::Refused, message, split);
                backoff.reset();
            }
            // The panic hook has already printed the details.
            Err(_) => queue.record_refusal(Failure::Panic, "it panicked".to_owned(), false),
        }
    }
    queue.close();
}
