//! Settings of all handlers: length of the queue, time limit of an attempt, pauses between attempts.

use super::{Alertmanager, Callback, Log, Webhook};
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_limits::{
    DEFAULT_NOTIFY_QUEUE, DEFAULT_NOTIFY_RETRY_FIRST, DEFAULT_NOTIFY_RETRY_LONGEST,
    DEFAULT_NOTIFY_TIME_LIMIT, MAX_NOTIFY_QUEUE, MIN_NOTIFY_TIME,
};

#[derive(Clone, Debug)]
pub(super) struct Pace {
    pub(super) queue: usize,
    pub(super) limit: Duration,
    pub(super) first: Duration,
    pub(super) longest: Duration,
    /// Whether it is told of pending alerts, if it is one that can be.
    pub(super) pending: bool,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            queue: DEFAULT_NOTIFY_QUEUE,
            limit: DEFAULT_NOTIFY_TIME_LIMIT,
            first: DEFAULT_NOTIFY_RETRY_FIRST,
            longest: DEFAULT_NOTIFY_RETRY_LONGEST,
            pending: false,
        }
    }
}

impl Pace {
    pub(super) fn check(&self) -> Result<(), Error> {
        let invalid = |setting, reason| Err(Error::InvalidSetting { setting, reason });
        if !(1..=MAX_NOTIFY_QUEUE).contains(&self.queue) {
            let reason = format!("{} is outside the range 1 to {MAX_NOTIFY_QUEUE}", self.queue);
            return invalid("queue", reason);
        }
        at_least("time_limit", self.limit)?;
        at_least("retry", self.first)?;
        if self.longest < self.first {
            let reason = format!(
                "the longest delay, {:?}, is shorter than the first, {:?}",
                self.longest, self.first
            );
            return invalid("retry", reason);
        }
        Ok(())
    }
}

/// An error if a time is too short to be meant.
pub(super) fn at_least(setting: &'static str, given: Duration) -> Result<(), Error> {
    match given < MIN_NOTIFY_TIME {
        true => {
            let reason = format!("{given:?} is shorter than {MIN_NOTIFY_TIME:?}");
            Err(Error::InvalidSetting { setting, reason })
        }
        false => Ok(()),
    }
}

/// The settings.
macro_rules! pace_settings {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets the queue's capacity in alerts. The default is
            /// [`DEFAULT_NOTIFY_QUEUE`](tachometer_limits::DEFAULT_NOTIFY_QUEUE).
            ///
            /// When the queue is full, the oldest notifications that report only resolved alerts
            /// are dropped first, then the oldest of the rest. Dropped notifications are counted.
            #[must_use]
            pub fn queue(mut self, alerts: usize) -> Self {
                self.pace.queue = alerts;
                self
            }

            /// Sets the initial and maximum retry backoff. The delay doubles after each failed
            /// attempt, and is shortened by random jitter.
            #[must_use]
            pub fn retry(mut self, first: Duration, longest: Duration) -> Self {
                (self.pace.first, self.pace.longest) = (first, longest);
                self
            }
        }
    )*};
}

/// The settings of a handler that waits for an answer.
macro_rules! limit_settings {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets the timeout for one attempt, from hostname resolution to the response. The
            /// default is 10 s.
            #[must_use]
            pub fn time_limit(mut self, limit: Duration) -> Self {
                self.pace.limit = limit;
                self
            }
        }
    )*};
}

/// The settings of a handler that is told of each change.
macro_rules! pending_settings {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets whether the handler is also notified when an alert becomes pending, and when a
            /// pending alert ends without firing. The default is `false`.
            #[must_use]
            pub fn pending(mut self, wanted: bool) -> Self {
                self.pace.pending = wanted;
                self
            }
        }
    )*};
}

pace_settings!(Alertmanager, Callback, Log, Webhook);
limit_settings!(Alertmanager, Webhook);
pending_settings!(Callback, Log);
