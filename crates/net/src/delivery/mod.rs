//! The retry loop of push targets and notification handlers.
//!
//! Each endpoint has a thread that calls [`run`]. The loop decides when to send: one attempt at a
//! time, with a backoff after each failure. The endpoint's [`Queue`] decides what to send and what
//! to drop. [`Content`] turns an HTTP status into an [`Outcome`], [`Patience`] keeps one batch from
//! holding back the others, and a [`Reporter`] turns each outcome into status, metrics and log
//! messages.
//!
//! At shutdown, a final flush keeps sending until the queue is empty or a deadline passes.

mod backoff;
mod label;
mod outcome;
mod patience;
mod reporter;
mod response;

pub use backoff::{Backoff, parse_retry_after, with_jitter};
pub use outcome::{Outcome, Reason};
pub use patience::Patience;
pub use reporter::{LogPhrases, Metrics, Reporter, Status};
pub use response::Content;

use crate::client::Deadline;
use std::time::{Duration, Instant};
use tachometer_support::worker::Mailbox;

/// The number of refused connections after which a flush stops waiting for an endpoint. The second
/// attempt resolves the hostname again, so it finds a server that has moved.
pub const MAX_FLUSH_REFUSALS: u8 = 2;

/// The items that wait for delivery to one endpoint.
pub trait Queue {
    /// What one attempt sends.
    type Batch;

    /// Returns `true` if there is nothing to send.
    fn is_empty(&self) -> bool;

    /// Returns the next items to send, if any. They stay queued until the outcome is known.
    fn next_batch(&mut self) -> Option<Self::Batch>;
}

/// The state of an endpoint's loop. Change it through [`Mailbox::update`], which wakes the loop.
#[derive(Debug)]
pub struct Delivery<Q: Queue> {
    /// The endpoint's queue.
    pub queue: Q,
    backoff: Backoff,
    /// Whether an attempt has started and not finished.
    is_attempting: bool,
    /// The batch of the attempt in progress, until [`run`] takes it to send it.
    batch: Option<Q::Batch>,
    /// The deadline of the final flush. `None` until the flush begins.
    flush_deadline: Option<Instant>,
    /// Whether the attempt in progress started before the final flush. If such an attempt fails, it
    /// is retried without a backoff, so that the flush makes at least one attempt of its own.
    attempt_predates_flush: bool,
}

impl<Q: Queue> Delivery<Q> {
    /// Creates the state of a loop that has made no attempt.
    pub fn new(queue: Q, backoff: Backoff) -> Self {
        Delivery {
            queue,
            backoff,
            is_attempting: false,
            batch: None,
            flush_deadline: None,
            attempt_predates_flush: false,
        }
    }

    /// Returns `true` from the start of an attempt until [`finish_attempt`](Self::finish_attempt).
    pub fn is_attempting(&self) -> bool {
        self.is_attempting
    }

    /// Starts an attempt if one is due. [`run`] calls this method itself. Another thread needs to
    /// call it only if the attempt must have started before that thread releases the lock.
    pub fn start_attempt_if_due(&mut self, now: Instant) {
        if self.is_attempting || self.backoff.retry_at().is_some_and(|at| now < at) {
            return;
        }
        self.backoff.clear_delays();
        self.batch = self.queue.next_batch();
        self.is_attempting = self.batch.is_some();
    }

    /// Ends the attempt in progress, and schedules the next one according to `outcome`.
    pub fn finish_attempt(&mut self, outcome: &Outcome) {
        self.is_attempting = false;
        match outcome {
            Outcome::Failed { retry_after, .. } => {
                self.backoff.record_failure(*retry_after, Instant::now());
            }
            // The next batch gets its turn at once, but the endpoint has not recovered.
            Outcome::Overtaken { .. } => {}
            // The endpoint has responded, so there is no need to back off.
            _ => self.backoff.reset(),
        }
        if std::mem::take(&mut self.attempt_predates_flush) {
            self.backoff.reset();
        }
    }

    /// Restarts the backoff from its initial delay, because part of a batch was delivered.
    pub fn record_progress(&mut self) {
        self.backoff.reset();
    }

    /// Begins the final flush, which cancels the backoff but not a delay that the server requested.
    /// If the flush has already begun, only keeps the earlier of the two deadlines.
    pub fn begin_flush(&mut self, Deadline(deadline): Deadline) {
        if let Some(previous) = self.flush_deadline {
            self.flush_deadline = Some(previous.min(deadline));
            return;
        }
        self.flush_deadline = Some(deadline);
        self.attempt_predates_flush = self.is_attempting;
        self.backoff.reset();
    }

    /// Returns `true` if the final flush has emptied the queue or timed out.
    pub fn is_flush_over(&self, now: Instant) -> bool {
        self.flush_deadline.is_some_and(|deadline| deadline <= now || self.queue.is_empty())
    }
}

/// Makes attempts until the final flush is over or `mailbox` is stopped.
///
/// `attempt` is called while `mailbox` is unlocked. Its arguments are a batch and the time until
/// the deadline of the final flush, which is `Duration::MAX` before the flush begins. No further
/// attempt starts until `attempt`, or another thread, has called [`Delivery::finish_attempt`].
pub fn run<Q: Queue>(mailbox: &Mailbox<Delivery<Q>>, mut attempt: impl FnMut(Q::Batch, Duration)) {
    let mut delivery = mailbox.lock();
    loop {
        let now = Instant::now();
        if mailbox.is_stopping() || delivery.is_flush_over(now) {
            return;
        }
        delivery.start_attempt_if_due(now);
        let flush_deadline = delivery.flush_deadline;
        if let Some(batch) = delivery.batch.take() {
            drop(delivery);
            attempt(batch, flush_deadline.map_or(Duration::MAX, |deadline| deadline - now));
            delivery = mailbox.lock();
        } else {
            let wake_at = delivery.backoff.retry_at().into_iter().chain(flush_deadline).min();
            delivery = mailbox.wait(delivery, wake_at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    impl Queue for Vec<u8> {
        type Batch = u8;

        fn is_empty(&self) -> bool {
            self.as_slice().is_empty()
        }

        fn next_batch(&mut self) -> Option<u8> {
            self.first().copied()
        }
    }

    /// Starts an attempt if one is due, and returns its batch.
    fn start(delivery: &mut Delivery<Vec<u8>>) -> Option<u8> {
        delivery.start_attempt_if_due(Instant::now());
        delivery.batch.take()
    }

    #[test]
    fn attempts_do_not_overlap_and_only_a_failure_delays_the_next() {
        let mut delivery = Delivery::new(vec![7], Backoff::new(HOUR, HOUR, HOUR));
        assert_eq!([start(&mut delivery), start(&mut delivery)], [Some(7), None]);
        delivery.finish_attempt(&Outcome::Resend { message: String::new() });
        assert_eq!(start(&mut delivery), Some(7));
        delivery.finish_attempt(&Outcome::failed(Reason::Closed, ""));
        assert_eq!(start(&mut delivery), None);
    }

    #[test]
    fn the_final_flush_cancels_one_backoff() {
        let mut delivery = Delivery::new(vec![7], Backoff::new(HOUR, HOUR, HOUR));
        assert_eq!(start(&mut delivery), Some(7));
        // Only the first failure is retried at once, because its attempt started before the flush.
        for expected in [Some(7), None] {
            delivery.begin_flush(Deadline::after(HOUR));
            delivery.finish_attempt(&Outcome::failed(Reason::Closed, ""));
            assert_eq!(start(&mut delivery), expected);
        }
        assert!(!delivery.is_flush_over(Instant::now()));
        assert!(delivery.is_flush_over(Instant::now() + HOUR));
    }
}
