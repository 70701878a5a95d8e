//! The status of a source.

use super::SourceError;
use std::time::Duration;

/// The status of a source.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct SourceStatus {
    /// The source's name.
    pub name: String,
    /// Whether the last poll succeeded. This is `false` before the first poll, and while a poll
    /// hangs past its timeout.
    pub up: bool,
    /// Whether the source's series have ended because a poll failed, or because
    /// [`stale_after`](crate::PollSettings::stale_after) has passed. This is also `true` before the
    /// first successful poll.
    pub stale: bool,
    /// The time elapsed since the last successful poll, or `None` if there has been none.
    pub age: Option<Duration>,
    /// The time of the last successful poll, as a duration since the Unix epoch.
    pub last_good: Option<Duration>,
    /// How long the last poll took.
    pub took: Duration,
    /// How late the last poll started, or how late the next one already is if that is more. Time in
    /// which the source itself blocked does not count, so a delay shows that this process is overloaded.
    pub delay: Duration,
    /// The error from the last poll, if it failed.
    pub error: Option<SourceError>,
    /// A description of the current problem: why the last poll failed, or which part of its
    /// response could not be parsed.
    pub problem: Option<String>,
    /// The series that were skipped in the last successful poll, grouped by reason. Each entry
    /// holds the number of series and the error message for the first of them.
    pub left_out: Vec<(u64, String)>,
    /// The total number of polls.
    pub polls: u64,
    /// The number of failed polls.
    pub failures: u64,
    /// The number of series that the source currently has in the engine.
    pub series: usize,
}
