//! The lines of one family in Prometheus text or OpenMetrics.
//!
//! Most of that text is repeated: every line of a family has its name, and every line of a series
//! has its labels. A section stores each once, and assembles the lines as it writes them.

use super::numbers::Number;
use crate::client_library::{ClientLibrary, format_bound};
use crate::escape::prometheus_labels;
use crate::number;
use crate::summaries::with_canonical_quantile;
use std::io;
use std::ops::Range;
use tachometer_engine::columns::SeriesLayout;
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Unit};

/// The number of bytes that [`append`] copies at once.
const BLOCK_BYTES: usize = 64;

/// A header, and the lines that follow it.
#[derive(Debug)]
pub(super) struct Section {
    /// The text of the pattern, and then the labels and start time of each series.
    text: Vec<u8>,
    pattern: PatternParts,
    series: Vec<Series>,
    /// The length of the output without its numbers and exemplars.
    pub(super) constant_len: usize,
    /// The same for the longest series.
    pub(super) max_series_len: usize,
}

/// The header of a section, and the lines that its series can have.
pub(crate) struct Pattern {
    pub(super) text: Vec<u8>,
    parts: PatternParts,
}

/// The positions in the text of a [`Pattern`].
#[derive(Debug, Default, PartialEq)]
struct PatternParts {
    header_len: usize,
    len: usize,
    /// The name and value of each line.
    lines: Vec<(Range<usize>, Value)>,
    /// What follows the labels in the line of each bucket, such as `,le="0.1"} `.
    bounds: Vec<Range<usize>>,
}

/// What a line reports about its series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Value {
    Scalar(Kind, Unit),
    /// Stands for one line for each bucket of a histogram.
    Buckets,
    Count,
    Sum,
    /// The line is omitted if the series has no start time.
    StartTime,
}

/// A series, and the indexes of its lines in a [`Pattern`].
pub(crate) type Sample<'a> = (&'a SeriesLayout, Range<u8>);

#[derive(Debug)]
struct Series {
    /// Shows whether a later layout has the same labels here, usually by their address alone.
    labels: Labels,
    value_index: u32,
    /// The length of `{name="value"} `, or of the space alone if there are no labels.
    labels_len: u32,
    start_time_len: u8,
    lines: Range<u8>,
}

/// How much of a section has been written.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SectionPosition {
    series: usize,
    /// Where the labels of that series begin in the section's text, unless it is the first.
    offset: usize,
}

impl Pattern {
    pub(crate) fn new(header: Vec<u8>) -> Pattern {
        let len = header.len();
        let parts = PatternParts { header_len: len, len, ..PatternParts::default() };
        Pattern { text: header, parts }
    }

    /// Adds a line whose name is `name` and `suffix`.
    pub(crate) fn push_line(&mut self, name: &str, suffix: &str, value: Value) {
        let name = self.push_text(&[name, suffix]);
        self.parts.lines.push((name, value));
    }

    /// Adds the lines of a histogram whose names end in `suffix`: `_bucket`, `_count` or `_sum`.
    pub(crate) fn push_histogram_lines(
        &mut self,
        definition: &Definition,
        suffix: &str,
        library: Option<ClientLibrary>,
    ) {
        let value = match suffix {
            "_count" => Value::Count,
            "_sum" => Value::Sum,
            _ => Value::Buckets,
        };
        self.push_line(&definition.name, suffix, value);
        if value == Value::Buckets {
            let bounds = definition.buckets.bounds(definition.unit).iter().copied();
            for bound in bounds.chain([f64::INFINITY]) {
                let text = self.push_text(&[",le=\"", &format_bound(bound, library), "\"} "]);
                self.parts.bounds.push(text);
            }
        }
    }

    /// Returns the indexes of all lines so far.
    pub(crate) fn lines(&self) -> Range<u8> {
        0..self.parts.lines.len() as u8
    }

    fn push_text(&mut self, parts: &[&str]) -> Range<usize> {
        let start = self.text.len();
        for part in parts {
            self.text.extend_from_slice(part.as_bytes());
        }
        self.parts.len = self.text.len();
        start..self.text.len()
    }
}

impl PatternParts {
    fn lines(&self, indexes: &Range<u8>) -> &[(Range<usize>, Value)] {
        &self.lines[indexes.start.into()..indexes.end.into()]
    }

    /// Appends the start time of a series and a newline, if it has one and a line for it.
    fn write_start_time(&self, out: &mut Vec<u8>, (series, lines): &Sample<'_>) {
        if self.lines(lines).iter().any(|(_, value)| *value == Value::StartTime)
            && let Some(start) = series.start_time()
        {
            number::write_seconds(out, start);
            out.push(b'\n');
        }
    }

    /// Returns the length of the lines of `series`, without their numbers and exemplars.
    fn constant_len(&self, series: &Series) -> usize {
        let mut len = 0;
        for (name, value) in self.lines(&series.lines) {
            let line_len = name.len() + series.labels_len as usize + "\n".len();
            len += match value {
                Value::Buckets => {
                    // A bound takes the place of the end of the labels.
                    let line_len = line_len - "} ".len().min(series.labels_len as usize);
                    self.bounds.iter().map(|bound| line_len + bound.len()).sum()
                }
                Value::StartTime if series.start_time_len == 0 => 0,
                Value::StartTime => line_len + usize::from(series.start_time_len) - 1,
                _ => line_len,
            };
        }
        len
    }
}

impl Section {
    /// Renders a section. `keep` is called with its size before it grows.
    pub(super) fn render(
        Pattern { mut text, parts: pattern }: Pattern,
        samples: &mut dyn ExactSizeIterator<Item = Sample<'_>>,
        has_canonical_quantiles: bool,
        keep: &mut dyn FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Section> {
        let count = samples.len();
        let series_bytes = count * size_of::<Series>();
        keep(series_bytes + text.capacity())?;
        let mut all_series = Vec::with_capacity(count);
        let (mut constant_len, mut max_series_len) = (pattern.header_len, 0);
        let scratch = &mut Vec::new();
        for sample in samples {
            let (layout, lines) = &sample;
            scratch.clear();
            match pattern.lines(lines).first() {
                Some((_, Value::Scalar(kind, _))) if has_canonical_quantiles => {
                    write_labels(scratch, &with_canonical_quantile(*kind, layout).labels);
                }
                _ => write_labels(scratch, &layout.labels),
            }
            let labels_len = scratch.len();
            pattern.write_start_time(scratch, &sample);

            if text.capacity() - text.len() < scratch.len() {
                // Expect the remaining series to be like this one, but at most double the text, in
                // case it is unusually long.
                let expected = scratch.len().saturating_mul(count - all_series.len());
                let additional = expected.min(text.len().max(4096)).max(scratch.len());
                keep(series_bytes + text.len() + additional)?;
                text.reserve_exact(additional);
            }
            text.extend_from_slice(scratch);

            let series = Series {
                labels: layout.labels.clone(),
                value_index: layout.value_index as u32,
                labels_len: labels_len as u32,
                start_time_len: (scratch.len() - labels_len) as u8,
                lines: lines.clone(),
            };
            let len = pattern.constant_len(&series);
            constant_len += len;
            max_series_len = max_series_len.max(len);
            all_series.push(series);
        }
        // With this padding, `append` can copy a whole block from anywhere in the text.
        text.reserve_exact(BLOCK_BYTES);
        text.extend_from_slice(&[0; BLOCK_BYTES]);
        text.shrink_to_fit();
        Ok(Section { text, pattern, series: all_series, constant_len, max_series_len })
    }

    pub(super) fn pattern_text(&self) -> &[u8] {
        &self.text[..self.pattern.len]
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of::<Section>()
            + self.text.capacity()
            + self.series.capacity() * size_of::<Series>()
            + self.pattern.lines.capacity() * size_of::<(Range<usize>, Value)>()
            + self.pattern.bounds.capacity() * size_of::<Range<usize>>()
    }

    /// Whether rendering `pattern` and `samples` would produce this section again.
    pub(super) fn is_same<'s>(
        &self,
        pattern: &Pattern,
        samples: impl ExactSizeIterator<Item = Sample<'s>>,
    ) -> bool {
        if samples.len() != self.series.len()
            || pattern.parts != self.pattern
            || pattern.text != self.pattern_text()
        {
            return false;
        }
        let scratch = &mut Vec::new();
        let mut offset = self.pattern.len;
        for (old, sample) in self.series.iter().zip(samples) {
            let (new, lines) = &sample;
            scratch.clear();
            self.pattern.write_start_time(scratch, &sample);
            offset += old.labels_len as usize;
            let start_time = &self.text[offset..][..old.start_time_len.into()];
            offset += start_time.len();
            if old.value_index as usize != new.value_index
                || old.lines != *lines
                || old.labels != new.labels
                || !start_time.iter().eq(scratch.iter())
            {
                return false;
            }
        }
        true
    }

    /// Writes series from `position` on, and calls `write_number` wherever a number belongs. Returns
    /// `true` at the end, or `false` once `out` has at least `max_len` bytes.
    #[inline]
    pub(super) fn write(
        &self,
        position: &mut SectionPosition,
        out: &mut Vec<u8>,
        max_len: usize,
        mut write_number: impl FnMut(&mut Vec<u8>, Number),
    ) -> bool {
        let mut offset = position.offset;
        if position.series == 0 {
            append(out, &self.text, 0..self.pattern.header_len);
            offset = self.pattern.len;
        }
        for (written, series) in self.series[position.series..].iter().enumerate() {
            offset = self.write_series(out, series, offset, &mut write_number);
            if out.len() >= max_len {
                *position = SectionPosition { series: position.series + written + 1, offset };
                return false;
            }
        }
        true
    }

    /// Writes the lines of `series`, whose labels are at `offset`. Returns the next series' offset.
    #[inline(always)]
    fn write_series(
        &self,
        out: &mut Vec<u8>,
        series: &Series,
        offset: usize,
        write_number: &mut impl FnMut(&mut Vec<u8>, Number),
    ) -> usize {
        let (text, index) = (&self.text[..], series.value_index);
        let labels_end = offset + series.labels_len as usize;
        let end = labels_end + usize::from(series.start_time_len);
        for (name, value) in self.pattern.lines(&series.lines) {
            let number = match *value {
                Value::Scalar(kind, unit) => Number::Scalar(index, kind, unit),
                Value::Count => Number::Count(index),
                Value::Sum => Number::Sum(index),
                Value::StartTime => {
                    if end > labels_end {
                        append(out, text, name.clone());
                        append(out, text, offset..end);
                    }
                    continue;
                }
                Value::Buckets => {
                    for (bucket, bound) in (0..).zip(&self.pattern.bounds) {
                        append(out, text, name.clone());
                        if series.labels_len == 1 {
                            // `le` is the first label, so it follows a brace instead of a comma.
                            out.push(b'{');
                            append(out, text, bound.start + 1..bound.end);
                        } else {
                            append(out, text, offset..labels_end - "} ".len());
                            append(out, text, bound.clone());
                        }
                        write_number(out, Number::Bucket(index, bucket));
                        out.push(b'\n');
                    }
                    continue;
                }
            };
            append(out, text, name.clone());
            append(out, text, offset..labels_end);
            write_number(out, number);
            out.push(b'\n');
        }
        end
    }
}

fn write_labels(out: &mut Vec<u8>, labels: &Labels) {
    if !labels.is_empty() {
        out.push(b'{');
        prometheus_labels(out, labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        out.push(b'}');
    }
    out.push(b' ');
}

/// Appends `text[range]`. Most parts of a line are short, and copying a fixed number of bytes and
/// discarding the excess is faster than a call of `memcpy`.
#[inline(always)]
fn append(out: &mut Vec<u8>, text: &[u8], range: Range<usize>) {
    let len = range.end - range.start;
    match text[range.start..].first_chunk::<BLOCK_BYTES>() {
        Some(block) if len <= BLOCK_BYTES && out.capacity() - out.len() >= BLOCK_BYTES => {
            let end = out.len() + len;
            out.extend_from_slice(block);
            out.truncate(end);
        }
        _ => out.extend_from_slice(&text[range]),
    }
}
