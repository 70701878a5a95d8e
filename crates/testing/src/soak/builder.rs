//! The settings of a soak test.

use super::Soak;
use super::limits::{Growth, Limits};
use super::selector::Selector;
use crate::{Labels, invalid};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{Error, Snapshot};

/// A builder for a [`Soak`]. By default, the only limit is that operations keep succeeding.
#[derive(Clone, Debug)]
#[must_use = "the test does not start until `start` is called"]
pub struct SoakBuilder {
    pub(super) latency: Selector,
    pub(super) errors: Option<Selector>,
    pub(super) limits: Limits,
}

impl SoakBuilder {
    /// Sets the counter of failed operations.
    ///
    /// `labels` must select a series at some time in the run. Otherwise the error rate is
    /// [unchecked](crate::SoakReport::unchecked), because a wrong label value would look like a run
    /// without errors. If only an error would create the series, add zero to it beforehand.
    pub fn errors(mut self, counter: &str, labels: Labels<'_>) -> Self {
        self.errors = Some(Selector::new(counter, labels));
        self
    }

    tachometer_engine::setters! {
        /// Sets the length of a window. The default is 10 seconds.
        window(length: Duration) => limits.window;
        /// Sets how long memory may grow freely at the start. The default is one minute.
        warm_up(length: Duration) => limits.warm_up;
        /// Limits the 99th percentile of latency in each window. This requires a histogram whose
        /// [`Unit`](tachometer_engine::Unit) or name states a unit of time.
        max_p99(latency: Duration) => limits.p99;
        /// Limits the share of operations that fail in each window, from 0 to 1. This requires
        /// [`SoakBuilder::errors`].
        max_error_rate(share: f64) => limits.error_rate;
    }

    /// Limits the growth of memory to a share of its size after the warm-up: 0.2 allows 20%. This
    /// replaces a limit in bytes.
    ///
    /// The growth is estimated at the end of the run, by robust regression over the time after the
    /// warm-up. It needs 16 readings in that time. These patterns are not growth, although two of
    /// them together may be:
    ///
    /// - peaks and dips, or a sawtooth with more than two teeth
    /// - a single step that takes up to a tenth of that time
    /// - a rise that ends in the first half of that time
    ///
    /// A leak that starts in the last quarter is underestimated or missed. Repeated restarts make a
    /// leak look like a sawtooth.
    pub fn max_memory_growth(mut self, share: f64) -> Self {
        self.limits.memory_growth = Some(Growth::Share(share));
        self
    }

    /// Limits the growth of memory after the warm-up, in bytes. This replaces a limit that is a
    /// share.
    pub fn max_memory_growth_bytes(mut self, bytes: u64) -> Self {
        self.limits.memory_growth = Some(Growth::Bytes(bytes));
        self
    }

    /// Starts the test at the time of `snapshot`. Earlier operations do not count.
    ///
    /// # Errors
    /// Returns an error if the window is zero, a share is out of range, or the error rate is
    /// limited without a counter of errors.
    pub fn start(self, snapshot: &Arc<Snapshot>) -> Result<Soak, Error> {
        if self.limits.window.is_zero() {
            return invalid("window", "it must be longer than zero".to_owned());
        }
        if let Some(share) = self.limits.error_rate {
            if !(0.0..=1.0).contains(&share) {
                return invalid("max_error_rate", format!("{share} is not between 0 and 1"));
            }
            if self.errors.is_none() {
                let reason = "name the counter of failed operations with `errors`";
                return invalid("max_error_rate", reason.to_owned());
            }
        }
        if let Some(Growth::Share(share)) = self.limits.memory_growth
            && !(0.0..f64::INFINITY).contains(&share)
        {
            let reason = format!("{share} is not a finite number of 0 or more");
            return invalid("max_memory_growth", reason);
        }
        Ok(Soak::new(self, snapshot))
    }
}
