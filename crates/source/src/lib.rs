//! Polls other programs and the local machine for metrics.
//!
//! Applications use `tachometer::source`, which has the overview. That module does not re-export
//! these items:
//!
//! - [`check_settings`], [`run_command`] and [`KillSwitch`], which are for `tachometer-config`;
//! - [`unreported_sources`], which is for `tacho fleet`;
//! - [`self_monitoring_declarations`], which is for the metrics reference.

#![deny(unsafe_code)]
#![warn(missing_docs)]

mod combinations;
mod command;
mod empty_labels;
mod error;
mod flat;
mod format;
mod host;
mod http;
mod include;
mod json;
pub mod limits;
mod mapping;
mod metrics;
mod polled;
mod samples;
mod scrape;
mod series;
mod set;
mod settings;
mod status;
#[doc(hidden)]
pub mod steps;

pub use command::{CommandSource, KillSwitch, run_command};
pub use error::SourceError;
pub use format::PageFormat;
pub use host::HostSource;
pub use include::include;
pub use json::{JsonSource, JsonSourceBuilder};
pub use mapping::{Mapping, MetricMapping};
pub use metrics::self_monitoring_declarations;
pub use samples::{
    ClassicHistogram, NativeHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples,
    SummaryValue,
};
pub use scrape::{PageSource, PageSourceBuilder};
pub use set::{Sources, SourcesBuilder, unreported_sources};
pub use settings::{PollLimits, PollSettings, check_settings};
pub use status::SourceStatus;

use std::fmt;
use std::time::Duration;
use tachometer_engine::Moment;

/// A source of samples that can be polled.
///
/// Each source has its own thread, so [`poll`](Source::poll) may block. Calls never overlap. A call
/// should return within [`PollLimits::time`], and counts as failed if it takes longer. A source may
/// keep state between polls, such as a connection or the previous reading.
pub trait Source: Send {
    /// Returns the name that identifies this source in its status, series and errors.
    fn name(&self) -> &str;

    /// Reads the current samples.
    ///
    /// # Errors
    ///
    /// Returns an error that explains why no samples could be read.
    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError>;

    /// Returns whether the series already have labels that identify their origin, such as a node
    /// ID.
    ///
    /// If so, the engine omits the `source` label unless it is
    /// [explicitly enabled](PollSettings::source_label).
    fn is_distinct(&self) -> bool {
        false
    }
}

impl<S: Source + ?Sized> Source for Box<S> {
    fn name(&self) -> &str {
        (**self).name()
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        (**self).poll(limits)
    }

    fn is_distinct(&self) -> bool {
        (**self).is_distinct()
    }
}

/// Creates a source that calls `poll`. See the documentation of `tachometer::source` for an
/// example.
pub fn from_fn<F>(name: impl Into<String>, poll: F) -> FnSource<F>
where
    F: FnMut(&PollLimits) -> Result<Samples, SourceError> + Send,
{
    FnSource { name: name.into(), poll }
}

/// A source backed by a closure. Created by [`from_fn`].
pub struct FnSource<F> {
    name: String,
    poll: F,
}

impl<F> Source for FnSource<F>
where
    F: FnMut(&PollLimits) -> Result<Samples, SourceError> + Send,
{
    fn name(&self) -> &str {
        &self.name
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        (self.poll)(limits)
    }
}

impl<F> fmt::Debug for FnSource<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FnSource").field("name", &self.name).finish_non_exhaustive()
    }
}

/// The result of one poll.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Polled<'a> {
    /// The name of the source.
    pub source: &'a str,
    /// When the poll started, on the engine's clocks. This is the timestamp of every sample that
    /// has none of its own.
    pub time: Moment,
    /// How long the poll took.
    pub took: Duration,
    /// The samples, or the error if the poll failed. The samples do not have the labels that the
    /// [settings](PollSettings::label) add.
    pub outcome: Result<&'a Samples, &'a SourceError>,
}

/// Receives poll results in addition to the engine, for example to store them elsewhere or to check
/// them in a test.
///
/// A receiver is called on the source's thread after each poll, by one thread at a time for any
/// given source. If a poll hangs, the receiver is called from another thread when the timeout
/// expires. A panic in a receiver is caught and counted as a failure with the reason `receiver`.
///
/// ```
/// use std::sync::mpsc;
/// use tachometer::source::Polled;
/// let (sender, polls) = mpsc::channel();
/// // A closure is a receiver.
/// let receiver = move |polled: &Polled<'_>| {
///     let _ = sender.send((polled.source.to_owned(), polled.time.unix, polled.outcome.map(|samples| samples.len()).ok()));
/// };
/// # let _ = (polls, tachometer::source::Sources::builder().receiver(receiver));
/// ```
pub trait Receiver: Send + Sync {
    /// Called when a poll completes or fails.
    fn polled(&self, polled: &Polled<'_>);

    /// Called when a source's series end, because the source is stale or was removed.
    fn ended(&self, _source: &str, _time: Moment) {}
}

impl<F: Fn(&Polled<'_>) + Send + Sync> Receiver for F {
    fn polled(&self, polled: &Polled<'_>) {
        self(polled);
    }
}
