//! Delivery settings that handlers share: queue capacity, timeout and retry backoff.

use super::{Alertmanager, Callback, Log, Webhook};
use crate::notify::limits::{
    DEFAULT_NOTIFY_QUEUE, DEFAULT_NOTIFY_RETRY_FIRST, DEFAULT_NOTIFY_RETRY_LONGEST,
    DEFAULT_NOTIFY_TIME_LIMIT, MAX_NOTIFY_QUEUE, MIN_NOTIFY_TIME,
};
use std::time::Duration;
use tachometer_engine::Error;

#[derive(Clone, Debug)]
pub(super) struct DeliverySettings {
    /// The queue's capacity, in alerts.
    pub(super) queue_capacity: usize,
    /// The timeout for one attempt.
    pub(super) timeout: Duration,
    pub(super) min_backoff: Duration,
    pub(super) max_backoff: Duration,
    /// Whether to send pending alerts, if the handler supports them.
    pub(super) sends_pending: bool,
}

impl Default for DeliverySettings {
    fn default() -> DeliverySettings {
        DeliverySettings {
            queue_capacity: DEFAULT_NOTIFY_QUEUE,
            timeout: DEFAULT_NOTIFY_TIME_LIMIT,
            min_backoff: DEFAULT_NOTIFY_RETRY_FIRST,
            max_backoff: DEFAULT_NOTIFY_RETRY_LONGEST,
            sends_pending: false,
        }
    }
}

impl DeliverySettings {
    pub(super) fn check(&self) -> Result<(), Error> {
        let invalid = |setting, reason| Err(Error::InvalidSetting { setting, reason });
        if !(1..=MAX_NOTIFY_QUEUE).contains(&self.queue_capacity) {
            let reason =
                format!("{} is outside the range 1 to {MAX_NOTIFY_QUEUE}", self.queue_capacity);
            return invalid("queue", reason);
        }
        check_duration("time_limit", self.timeout)?;
        check_duration("retry", self.min_backoff)?;
        if self.max_backoff < self.min_backoff {
            let reason = format!(
                "the longest delay, {:?}, is shorter than the first, {:?}",
                self.max_backoff, self.min_backoff
            );
            return invalid("retry", reason);
        }
        Ok(())
    }
}

/// Returns an error if `duration` is so short that it must be a mistake.
pub(super) fn check_duration(setting: &'static str, duration: Duration) -> Result<(), Error> {
    if duration < MIN_NOTIFY_TIME {
        let reason = format!("{duration:?} is shorter than {MIN_NOTIFY_TIME:?}");
        return Err(Error::InvalidSetting { setting, reason });
    }
    Ok(())
}

/// Defines the setters that every handler has.
macro_rules! queue_setters {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets the queue's capacity in alerts. The default is
            /// [`DEFAULT_NOTIFY_QUEUE`](crate::notify::limits::DEFAULT_NOTIFY_QUEUE).
            ///
            /// When the queue is full, the oldest notifications that report only resolved alerts
            /// are dropped first, then the oldest of the rest. Dropped notifications are counted.
            #[must_use]
            pub fn queue(mut self, alerts: usize) -> Self {
                self.delivery.queue_capacity = alerts;
                self
            }

            /// Sets the initial and maximum retry backoff. The delay doubles after each failed
            /// attempt, and is shortened by random jitter.
            #[must_use]
            pub fn retry(mut self, first: Duration, longest: Duration) -> Self {
                self.delivery.min_backoff = first;
                self.delivery.max_backoff = longest;
                self
            }
        }
    )*};
}

/// Defines the setter for handlers that wait for a response.
macro_rules! timeout_setter {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets the timeout for one attempt, from hostname resolution to the response. The
            /// default is 10 s.
            #[must_use]
            pub fn time_limit(mut self, timeout: Duration) -> Self {
                self.delivery.timeout = timeout;
                self
            }
        }
    )*};
}

/// Defines the setter for handlers that receive each state change.
macro_rules! pending_setter {
    ($($handler:ident),*) => {$(
        impl $handler {
            /// Sets whether the handler is also notified when an alert becomes pending, and when a
            /// pending alert ends without firing. The default is `false`.
            #[must_use]
            pub fn pending(mut self, enabled: bool) -> Self {
                self.delivery.sends_pending = enabled;
                self
            }
        }
    )*};
}

queue_setters!(Alertmanager, Callback, Log, Webhook);
timeout_setter!(Alertmanager, Webhook);
pending_setter!(Callback, Log);
