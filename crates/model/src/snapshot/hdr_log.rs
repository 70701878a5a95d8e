//! HdrHistogram's interval logs, as jHiccup, wrk2 and similar tools write them.

use super::{HistogramSnapshot, hdr_v2};
use crate::{Error, Unit};
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{
    IntervalLogWriterBuilder, IntervalLogWriterError, Tag,
};
use std::io;
use std::time::{Duration, UNIX_EPOCH};

/// Some logs do not state whether their timestamps count from the Unix epoch or from the log's
/// start time. As in HdrHistogram's own reader, a timestamp is first read as Unix time. If that
/// puts it more than a year before the start time, it is taken to count from the start time.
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
    /// The start of the interval. It is the time since the Unix epoch if the log has a start or
    /// base time, and otherwise the timestamp as it was logged.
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
    /// Times may be whole or fractional seconds. Fields are separated by commas, and blank lines
    /// are ignored. The log is in UTF-8, or in UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// Returns an error if a line is malformed, or [`HistogramSnapshot::from_hdr_v2`] refuses its
    /// histogram.
    pub fn read_log(log: &[u8], unit: Unit) -> Result<Vec<HdrInterval>, Error> {
        let unreadable = |at, reason| Error::Unreadable { what: "HdrHistogram log", at, reason };
        let mut start_time = Duration::ZERO;
        let mut base = None;
        let mut intervals = Vec::new();
        let log = tachometer_support::input::text::utf8(log);
        for (line, number) in String::from_utf8_lossy(&log).lines().zip(1..) {
            let line = Line::parse(line.trim());
            match line.map_err(|reason| unreadable(format!("line {number}"), reason))? {
                Line::Ignored => {}
                Line::StartTime(time) => start_time = time,
                Line::BaseTime(time) => base = Some(time),
                Line::Interval { tag, timestamp, duration, encoded } => {
                    let histogram = hdr_v2::from_base64(encoded)
                        .and_then(|bytes| hdr_v2::decode(&bytes, unit))
                        .map_err(|reason| {
                            let at = format!("line {number} (interval {})", intervals.len() + 1);
                            unreadable(at, reason)
                        })?;
                    let is_relative = start_time.saturating_sub(timestamp) > YEAR;
                    let default_base = if is_relative { start_time } else { Duration::ZERO };
                    let tag = tag.map(str::to_owned);
                    let start = base.unwrap_or(default_base).saturating_add(timestamp);
                    intervals.push(HdrInterval { tag, start, duration, histogram });
                }
            }
        }
        Ok(intervals)
    }

    /// Writes a log. The format keeps all bucket counts, and times to the millisecond, but not
    /// exact sums or extremes.
    ///
    /// # Errors
    /// Returns an error if writing fails, a tag is invalid, or a count or time is too large for the
    /// format.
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
            let histogram = histogram.with_complete_counts();
            // `to_hdr` is not used, because readers with signed integers refuse its 64-bit range.
            // `hdrhistogram` requires a highest value of at least 2.
            let highest = histogram.max().unwrap_or(0).max(2);
            let figures = histogram.precision().figures();
            let mut hdr = hdrhistogram::Histogram::<u64>::new_with_bounds(1, highest, figures)
                .map_err(|error| invalid(error.to_string()))?;
            for (low, _, count) in histogram.buckets() {
                hdr.saturating_record_n(low, count);
            }
            let result = log.write_histogram(&hdr, *start - base, *duration, tag.transpose()?);
            result.map_err(|error| match error {
                IntervalLogWriterError::IoError(error) => error,
                IntervalLogWriterError::SerializeError(error) => invalid(error.to_string()),
            })?;
        }
        Ok(())
    }
}

/// One line of a log. The `hdrhistogram` crate's parser is not used, because it mistakes a start
/// time in whole seconds for a comment.
enum Line<'a> {
    /// A blank line, a comment or the column headings.
    Ignored,
    StartTime(Duration),
    BaseTime(Duration),
    Interval {
        tag: Option<&'a str>,
        timestamp: Duration,
        duration: Duration,
        encoded: &'a str,
    },
}

impl<'a> Line<'a> {
    fn parse(line: &'a str) -> Result<Self, String> {
        if let Some(comment) = line.strip_prefix('#') {
            return Self::parse_comment(comment);
        }
        if line.is_empty() || line.starts_with("\"StartTimestamp\"") {
            return Ok(Line::Ignored);
        }
        let fields = Vec::from_iter(line.split(','));
        let tag = fields[0].strip_prefix("Tag=");
        match fields[usize::from(tag.is_some())..] {
            [start, length, _max, encoded] => {
                let timestamp = parse_seconds(start)?;
                let duration = parse_seconds(length)?;
                Ok(Line::Interval { tag, timestamp, duration, encoded })
            }
            _ => Err(
                "the line is not a complete interval or a comment; expected a start, a length, \
                      a maximum and a histogram, separated by commas, or `#` at the beginning"
                    .to_owned(),
            ),
        }
    }

    /// Parses the text after `#`, which may be a header such as `[BaseTime: 1.5 (seconds)]`. The
    /// key's case is ignored, because HdrHistogram's Go library writes `Basetime`.
    fn parse_comment(text: &str) -> Result<Self, String> {
        let header = text.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(':'));
        let Some((key, rest)) = header else { return Ok(Line::Ignored) };
        let time_text =
            rest.trim_start().split(|c: char| c.is_whitespace() || "(]".contains(c)).next();
        let time = || parse_seconds(time_text.unwrap_or_default().trim_end_matches(','));
        Ok(match &*key.to_ascii_lowercase() {
            "starttime" => Line::StartTime(time()?),
            "basetime" => Line::BaseTime(time()?),
            _ => Line::Ignored,
        })
    }
}

/// Parses seconds with an optional fraction, exactly.
fn parse_seconds(text: &str) -> Result<Duration, String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let whole = match whole.parse() {
        Ok(whole) if fraction.bytes().all(|byte| byte.is_ascii_digit()) => whole,
        _ => {
            let text = tachometer_support::input::text::truncate(text, 40);
            return Err(format!("{text:?} is not a time; expected seconds, such as 1.5"));
        }
    };
    // Pad or truncate the fraction to nine digits, which are the nanoseconds.
    let digits = fraction.bytes().chain(std::iter::repeat(b'0')).take(9);
    Ok(Duration::new(whole, digits.fold(0, |nanos, digit| 10 * nanos + u32::from(digit - b'0'))))
}
