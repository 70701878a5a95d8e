//! Keeps one batch from holding back the later ones.
//!
//! A 500 may be about the receiver, and then nothing should be dropped. It may also be about the
//! batch, and then no retry will succeed. It is retried until the receiver has declined
//! [`MAX_DECLINED_ATTEMPTS`] attempts. From then on, each failed retry is followed by a trial of a
//! later batch, without a backoff. Only if that is accepted are the ones before it dropped, so an
//! outage loses nothing unless it ends between those two attempts. Each trial reaches one batch
//! further, and after the last one the trials begin anew.
//!
//! The count belongs to the endpoint. If it began anew with each batch, a fault in every snapshot
//! would let the queue fall behind for good.

use super::{Outcome, Reason};

/// The number of declined attempts after which a batch gives way. With the default backoff, they
/// take one to two minutes, which is less than the five for which a store shows a series.
const MAX_DECLINED_ATTEMPTS: u32 = 10;
/// The number of batches in a row that must be accepted before declined attempts are forgotten. It
/// is more than the requests of one snapshot, of which the same one may be declined each time.
const ACCEPTED_TO_FORGET: u32 = 100;

/// Decides when the first batch of one queue gives way.
#[derive(Debug, Default)]
pub struct Patience {
    /// The number of attempts that were declined since a retry last succeeded.
    declined: u32,
    /// The number of batches that were accepted since an attempt was last declined.
    accepted: u32,
    /// The number of batches that the latest trial passed over, while every attempt gets a 500.
    overtaken: usize,
    next: Attempt,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Attempt {
    #[default]
    First,
    Retry,
    /// The attempt that follows [`Outcome::Overtaken`].
    Trial,
}

impl Patience {
    /// Returns the outcome to apply after an attempt that ended with `outcome`. `waiting` is the
    /// number of later batches that could be sent instead.
    pub fn review(&mut self, outcome: Outcome, waiting: usize) -> Outcome {
        let attempt = std::mem::take(&mut self.next);
        if !matches!(outcome, Outcome::Failed { reason: Reason::ServerError, .. }) {
            self.restart_trials();
        }
        match &outcome {
            Outcome::Delivered => {
                self.accepted = self.accepted.saturating_add(1);
                if attempt == Attempt::Retry || self.accepted >= ACCEPTED_TO_FORGET {
                    self.declined = 0;
                }
            }
            Outcome::Failed { reason, message, .. } => {
                if *reason == Reason::ServerError {
                    self.accepted = 0;
                    self.declined = self.declined.saturating_add(1);
                    let is_exhausted = self.declined >= MAX_DECLINED_ATTEMPTS;
                    if is_exhausted && waiting > 0 && attempt != Attempt::Trial {
                        return self.give_way(message, waiting);
                    }
                }
                self.next = Attempt::Retry;
            }
            Outcome::Overtaken { .. } | Outcome::Resend { .. } | Outcome::Dropped { .. } => {}
        }
        outcome
    }

    /// Makes the next declined batch give way, because no time is left for further attempts.
    pub fn exhaust(&mut self) {
        self.declined = MAX_DECLINED_ATTEMPTS;
    }

    /// Whether the first batch is due to give way, and each of the `waiting` ones has had its trial.
    pub fn has_tried_all(&self, waiting: usize) -> bool {
        self.declined >= MAX_DECLINED_ATTEMPTS && self.overtaken >= waiting
    }

    /// Makes the next trial pass over only the first batch.
    pub fn restart_trials(&mut self) {
        self.overtaken = 0;
    }

    fn give_way(&mut self, message: &str, waiting: usize) -> Outcome {
        self.next = Attempt::Trial;
        self.overtaken = if self.overtaken < waiting { self.overtaken + 1 } else { 1 };
        Outcome::Overtaken { message: message.to_owned(), count: self.overtaken }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of attempts that fail for `reason` until a batch gives way, up to 100.
    fn attempts(patience: &mut Patience, reason: Reason) -> Option<u32> {
        (1..=100).find(|_| {
            !matches!(patience.review(Outcome::failed(reason, ""), 1), Outcome::Failed { .. })
        })
    }

    #[test]
    fn only_a_status_that_may_be_about_the_batch_makes_it_give_way() {
        let reasons = [Reason::ServerError, Reason::RetryableStatus, Reason::Timeout];
        let counts = reasons.map(|reason| attempts(&mut Patience::default(), reason));
        assert_eq!(counts, [Some(10), None, None]);
    }

    #[test]
    fn trials_reach_one_batch_further_each_time_up_to_the_last() {
        for (waiting, expected) in
            [(2, [1, 2, 1, 2, 1, 2, 1, 2, 1]), (99, [1, 2, 3, 4, 5, 6, 7, 8, 9])]
        {
            let mut patience = Patience::default();
            let counts = (0..100).filter_map(|_| {
                match patience.review(Outcome::failed(Reason::ServerError, ""), waiting) {
                    Outcome::Overtaken { count, .. } => Some(count),
                    _ => None,
                }
            });
            assert_eq!(Vec::from_iter(counts.take(9)), expected);
        }
    }

    #[test]
    fn patience_returns_when_a_retry_succeeds_or_many_batches_are_accepted() {
        let mut patience = Patience::default();
        assert_eq!(attempts(&mut patience, Reason::ServerError), Some(10));
        for (accepted, expected) in [(1, 1), (99, 1), (100, 10)] {
            for _ in 0..accepted {
                patience.review(Outcome::Delivered, 1);
            }
            assert_eq!(attempts(&mut patience, Reason::ServerError), Some(expected), "{accepted}");
        }
        let alone = patience.review(Outcome::failed(Reason::ServerError, ""), 0);
        assert!(matches!(alone, Outcome::Failed { .. }));
        patience.review(Outcome::Delivered, 1);
        assert_eq!(attempts(&mut patience, Reason::ServerError), Some(10));
    }
}
