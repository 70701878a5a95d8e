//! Output templates, rendered once per [layout](tachometer_engine::columns) (set of series) and
//! cached.
//!
//! Names, escaped labels and bounds do not change between snapshots. Encoders keep them in one
//! buffer, with a placeholder wherever a value belongs. Encoding a snapshot then only copies
//! bytes and formats numbers.

use super::escape::{prometheus_labels, prometheus_value};
use super::{Sink, number, rejected};
use std::io::{self, Write as _};
use tachometer_engine::columns::{Layout, SeriesLayout, SnapshotExt as _};
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

/// Constant bytes, with a placeholder of type `P` wherever a value belongs.
#[derive(Debug)]
pub(crate) struct Template<P> {
    /// The ID of the layout that this was rendered for, or zero before the first rendering.
    layout_id: u64,
    pub(crate) bytes: Vec<u8>,
    /// Each placeholder, with its offset in `bytes`.
    placeholders: Vec<(usize, P)>,
}

impl<P> Default for Template<P> {
    fn default() -> Self {
        Template { layout_id: 0, bytes: Vec::new(), placeholders: Vec::new() }
    }
}

impl<P: Copy> Template<P> {
    /// Empties the template unless it was rendered for `layout`. Returns `true` if it was emptied,
    /// in which case the caller must render it.
    pub(crate) fn clear_if_stale(&mut self, layout: &Layout) -> bool {
        let is_stale = self.layout_id != layout.id;
        if is_stale {
            self.layout_id = layout.id;
            self.bytes.clear();
            self.placeholders.clear();
        }
        is_stale
    }

    /// Makes the next [`Template::clear_if_stale`] empty the template, even for the same layout.
    pub(crate) fn invalidate(&mut self) {
        // No layout has this ID.
        self.layout_id = u64::MAX;
    }

    /// Adds a placeholder at the end of the template.
    pub(crate) fn push_placeholder(&mut self, placeholder: P) {
        self.placeholders.push((self.bytes.len(), placeholder));
    }

    /// Returns each placeholder with the bytes that precede it.
    #[inline]
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&[u8], P)> {
        let mut start = 0;
        self.placeholders.iter().map(move |&(end, placeholder)| {
            let bytes = &self.bytes[start..end];
            start = end;
            (bytes, placeholder)
        })
    }

    /// Returns the bytes after the last placeholder.
    pub(crate) fn tail(&self) -> &[u8] {
        &self.bytes[self.placeholders.last().map_or(0, |(offset, _)| *offset)..]
    }
}

/// A number in Prometheus text or OpenMetrics output. The first field of each variant is an index
/// among the snapshot's histograms or scalars.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Number {
    Scalar(usize, Kind, Unit),
    /// The index of a histogram and of a bound. The number is the cumulative count at that bound,
    /// or the total count if the second index is past the last bound.
    Bucket(usize, usize),
    Count(usize),
    Sum(usize),
}

impl Number {
    #[inline]
    pub(crate) fn write(self, out: &mut Vec<u8>, snapshot: &Snapshot) {
        let count = |index: usize| snapshot.columns().histograms[index].count();
        match self {
            Number::Scalar(index, kind, unit) => {
                number::write_prometheus(out, snapshot.columns().scalars[index], kind, unit);
            }
            Number::Bucket(index, bound) => {
                let cumulative_count = snapshot.columns().cumulative(index).get(bound).copied();
                number::write_integer(out, cumulative_count.unwrap_or_else(|| count(index)));
            }
            Number::Count(index) => number::write_integer(out, count(index)),
            Number::Sum(index) => {
                let histogram = &snapshot.columns().histograms[index];
                match histogram.explicit() {
                    Some(explicit) => number::write_without_exponent(out, explicit.sum()),
                    None => number::write_decimal(out, histogram.sum(), histogram.unit().divisor()),
                }
            }
        }
    }
}

impl Template<Number> {
    /// Adds the line `name{labels,le="…"} number`. `suffix` is appended to the name.
    pub(crate) fn push_line(
        &mut self,
        name: &str,
        suffix: &str,
        series: &SeriesLayout,
        le: Option<&str>,
        number: Number,
    ) {
        self.push_series(name, suffix, series, le);
        self.push_placeholder(number);
        self.bytes.push(b'\n');
    }

    /// Adds the lines of a histogram whose names end in `suffix`: `_bucket`, `_count` or `_sum`.
    pub(crate) fn push_histogram_lines(
        &mut self,
        definition: &Definition,
        series: &SeriesLayout,
        suffix: &str,
    ) {
        let name = &definition.name;
        let index = series.value_index;
        match suffix {
            "_count" => self.push_line(name, suffix, series, None, Number::Count(index)),
            "_sum" => self.push_line(name, suffix, series, None, Number::Sum(index)),
            _ => {
                let bounds = definition.buckets.bounds(definition.unit).iter().copied();
                for (bucket, bound) in bounds.chain([f64::INFINITY]).enumerate() {
                    let le = number::canonical_bound(bound);
                    self.push_line(name, suffix, series, Some(&le), Number::Bucket(index, bucket));
                }
            }
        }
    }

    /// Adds the part of a line that precedes its number, such as `wait_bucket{le="1.0"} `.
    pub(crate) fn push_series(
        &mut self,
        name: &str,
        suffix: &str,
        series: &SeriesLayout,
        le: Option<&str>,
    ) {
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.extend_from_slice(suffix.as_bytes());
        let labels = series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let mut labels = labels.chain(le.map(|bound| ("le", bound))).peekable();
        if labels.peek().is_some() {
            self.bytes.push(b'{');
            prometheus_labels(&mut self.bytes, labels);
            self.bytes.push(b'}');
        }
        self.bytes.push(b' ');
    }

    /// Writes the output for `snapshot`, calling `after_number` after each number.
    #[inline]
    pub(crate) fn write(
        &self,
        snapshot: &Snapshot,
        sink: &mut Sink<'_>,
        after_number: impl Fn(&mut Vec<u8>, Number),
    ) -> io::Result<()> {
        for (bytes, number) in self.parts() {
            sink.buffer.extend_from_slice(bytes);
            number.write(sink.buffer, snapshot);
            after_number(sink.buffer, number);
            sink.pause()?;
        }
        sink.buffer.extend_from_slice(self.tail());
        Ok(())
    }
}

/// Writes `header`, and then a sample with the number of updates of each `static` handle that could
/// not be registered. Writes nothing if there is no such handle.
pub(crate) fn write_rejected(
    out: &mut Vec<u8>,
    snapshot: &Snapshot,
    header: std::fmt::Arguments<'_>,
) {
    if snapshot.rejected_records().is_empty() {
        return;
    }
    // Writing to a `Vec` cannot fail.
    let _ = writeln!(out, "{header}");
    for (index, (name, count)) in snapshot.rejected_records().iter().enumerate() {
        let _ = write!(out, "{}{{index=\"{index}\",metric=\"", rejected::NAME);
        prometheus_value(out, name);
        let _ = writeln!(out, "\"}} {count}");
    }
}
