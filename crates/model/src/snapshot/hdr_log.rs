//! HdrHistogram's interval logs, as jHiccup, wrk2 and similar tools write them.

use super::{HistogramSnapshot, hdr_v2};
use crate::{Error, Unit};
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{
    IntervalLogIterator, IntervalLogWriterBuilder, IntervalLogWriterError, LogEntry,
    LogIteratorError, Tag,
};
use std::io;
use std::time::{Duration, UNIX_EPOCH};

/// As in HdrHistogram's own reader, a timestamp more than this far before the log's start time is
/// relative to the start time.
const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// One interval of an HdrHistogram log.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{HdrInterval, HistogramSnapshot, Precision, Unit};
/// let histogram = HistogramSnapshot::empty(Precision::Two, Unit::Nanoseconds);
/// let interval = HdrInterval::new(Duration::from_secs(1_800_000_000), Duration::from_secs(1), histogram);
/// let mut log = Vec::new();
/// HdrInterval::write_log(&[interval.clone()], &mut log)?;
/// assert_eq!(HdrInterval::read_log(&log, Unit::Nanoseconds)?, [interval]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct HdrInterval {
    /// A tag that distinguishes the series of one log. It must not contain commas, spaces or line
    /// breaks.
    pub tag: Option<String>,
    /// The start of the interval. It is relative to the Unix epoch if the log has a start or base
    /// time, and otherwise as logged.
    pub start: Duration,
    /// The length of the interval.
    pub duration: Duration,
    /// The values of this interval alone; see [`HistogramSnapshot::since`].
    pub histogram: HistogramSnapshot,
}

impl HdrInterval {
    /// Creates an interval without a tag.
    pub fn new(start: Duration, duration: Duration, histogram: HistogramSnapshot) -> HdrInterval {
        HdrInterval { tag: None, start, duration, histogram }
    }

    /// Reads all intervals of a log whose values are in `unit`.
    ///
    /// # Errors
    /// Returns an error if a line is malformed, or [`HistogramSnapshot::from_hdr_v2`] refuses its histogram.
    pub fn read_log(log: &[u8], unit: Unit) -> Result<Vec<HdrInterval>, Error> {
        let unreadable = |at, reason| Error::Unreadable { what: "HdrHistogram log", at, reason };
        let (mut started, mut base, mut intervals) = (Duration::ZERO, None, Vec::new());
        for entry in IntervalLogIterator::new(log) {
            let entry = entry.map_err(|LogIteratorError::ParseError { offset }| {
                let line = 1 + log.iter().take(offset).filter(|byte| **byte == b'\n').count();
                unreadable(
                    format!("line {line}"),
                    "the line is not a complete interval or a comment".to_owned(),
                )
            })?;
            match entry {
                LogEntry::StartTime(time) => started = time,
                LogEntry::BaseTime(time) => base = Some(time),
                LogEntry::Interval(logged) => {
                    let histogram = hdr_v2::from_base64(logged.encoded_histogram())
                        .and_then(|bytes| hdr_v2::decode(&bytes, unit))
                        .map_err(|why| {
                            unreadable(format!("interval {}", intervals.len() + 1), why)
                        })?;
                    let timestamp = logged.start_timestamp();
                    let is_relative = started.saturating_sub(timestamp) > YEAR;
                    let base = base.or(is_relative.then_some(started)).unwrap_or_default();
                    intervals.push(HdrInterval {
                        tag: logged.tag().map(|tag| tag.as_str().to_owned()),
                        start: base.saturating_add(timestamp),
                        duration: logged.duration(),
                        histogram,
                    });
                }
            }
        }
        Ok(intervals)
    }

    /// Writes a log. The format keeps all bucket counts, and times to the millisecond, but not
    /// exact sums or extremes.
    ///
    /// # Errors
    /// Returns an error if writing fails, a tag is invalid, or a count or time is too large for the format.
    pub fn write_log(intervals: &[HdrInterval], mut writer: impl io::Write) -> io::Result<()> {
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidInput, reason);
        let first = intervals.iter().map(|interval| interval.start.as_secs()).min();
        let base = Duration::from_secs(first.unwrap_or_default());
        let time = UNIX_EPOCH.checked_add(base);
        let time = time.ok_or_else(|| invalid(format!("the start {base:?} is out of range")))?;
        let mut serializer = V2DeflateSerializer::new();
        let mut log = IntervalLogWriterBuilder::new()
            .with_start_time(time)
            .with_base_time(time)
            .begin_log_with(&mut writer, &mut serializer)?;
        for HdrInterval { tag, start, duration, histogram } in intervals {
            let tag = tag.as_deref().map(|tag| {
                Tag::new(tag)
                    .ok_or_else(|| invalid(format!("the tag {tag:?} contains a separator")))
            });
            // Readers with signed integers refuse the 64-bit range of `to_hdr`.
            let (highest, figures) =
                (histogram.max().unwrap_or(0).max(2), histogram.precision().figures());
            let mut hdr = hdrhistogram::Histogram::<u64>::new_with_bounds(1, highest, figures)
                .map_err(|error| invalid(error.to_string()))?;
            histogram.buckets().for_each(|(low, _, count)| hdr.saturating_record_n(low, count));
            log.write_histogram(&hdr, *start - base, *duration, tag.transpose()?).map_err(
                |error| match error {
                    IntervalLogWriterError::IoError(error) => error,
                    IntervalLogWriterError::SerializeError(error) => invalid(error.to_string()),
                },
            )?;
        }
        Ok(())
    }
}
