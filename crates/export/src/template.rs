//! Output templates, rendered once per [layout](tachometer_engine::columns) (set of series) and
//! cached.
//!
//! Names, escaped labels and bounds do not change between snapshots. Encoders keep them in one
//! buffer of fixed bytes, with a mark wherever a value belongs. Encoding a snapshot then only
//! copies bytes and formats numbers.

use super::escape::{prometheus_labels, prometheus_value};
use super::{Sink, number, rejected};
use std::io::{self, Write as _};
use tachometer_engine::columns::{Layout, SeriesLayout, SnapshotExt as _};
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

/// Fixed bytes, with a mark of type `M` wherever a value belongs.
#[derive(Debug)]
pub(crate) struct Template<M> {
    /// The ID of the layout that this was rendered for, or zero before the first rendering.
    layout_id: u64,
    pub(crate) fixed: Vec<u8>,
    /// Each mark, with its offset in `fixed`.
    marks: Vec<(usize, M)>,
}

impl<M> Default for Template<M> {
    fn default() -> Self {
        Template { layout_id: 0, fixed: Vec::new(), marks: Vec::new() }
    }
}

impl<M: Copy> Template<M> {
    /// Empties the template unless it was rendered for `layout`. Returns `true` if it was emptied,
    /// in which case the caller must render it.
    pub(crate) fn clear_if_stale(&mut self, layout: &Layout) -> bool {
        let is_stale = self.layout_id != layout.id;
        if is_stale {
            self.layout_id = layout.id;
            self.fixed.clear();
            self.marks.clear();
        }
        is_stale
    }

    /// Makes the next [`Template::clear_if_stale`] empty the template, even for the same layout.
    pub(crate) fn invalidate(&mut self) {
        // No layout has this ID.
        self.layout_id = u64::MAX;
    }

    /// Adds a mark after the current fixed bytes.
    pub(crate) fn push_mark(&mut self, mark: M) {
        self.marks.push((self.fixed.len(), mark));
    }

    /// Returns each mark with the fixed bytes that precede it.
    #[inline]
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&[u8], M)> {
        let mut from = 0;
        self.marks.iter().map(move |&(end, mark)| {
            let fixed = &self.fixed[from..end];
            from = end;
            (fixed, mark)
        })
    }

    /// Returns the fixed bytes after the last mark.
    pub(crate) fn tail(&self) -> &[u8] {
        &self.fixed[self.marks.last().map_or(0, |last| last.0)..]
    }
}

/// A number in Prometheus text or OpenMetrics output. The first field of each variant is an index
/// in the snapshot's list of histograms or of scalars (all other series).
#[derive(Clone, Copy, Debug)]
pub(crate) enum Number {
    Scalar(usize, Kind, Unit),
    /// The index of a histogram and of a bound. The number is the cumulative count at that bound,
    /// or the total count if the index is past the last bound.
    Bucket(usize, usize),
    Count(usize),
    Sum(usize),
}

impl Number {
    #[inline]
    pub(crate) fn write(self, out: &mut Vec<u8>, snapshot: &Snapshot) {
        let count = |at: usize| snapshot.columns().histograms[at].count();
        match self {
            Number::Scalar(at, kind, unit) => {
                number::write_prometheus(out, snapshot.columns().scalars[at], kind, unit);
            }
            Number::Bucket(at, bound) => {
                let cumulative_count = snapshot.columns().cumulative(at).get(bound).copied();
                number::write_integer(out, cumulative_count.unwrap_or_else(|| count(at)));
            }
            Number::Count(at) => number::write_integer(out, count(at)),
            Number::Sum(at) => {
                let histogram = &snapshot.columns().histograms[at];
                match histogram.explicit() {
                    Some(explicit) => number::write_without_exponent(out, explicit.sum()),
                    None => number::write_decimal(out, histogram.sum(), histogram.unit().divisor()),
                }
            }
        }
    }
}

impl Template<Number> {
    /// Adds the line `name{labels,le="…"} number`. `name` is the metric name and a suffix, such as
    /// `("wait", "_sum")`.
    pub(crate) fn push_line(
        &mut self,
        name: (&str, &str),
        series: &SeriesLayout,
        le: Option<&str>,
        number: Number,
    ) {
        self.push_series(name, series, le);
        self.push_mark(number);
        self.fixed.push(b'\n');
    }

    /// Adds the lines of a histogram whose names end in `suffix`: `_bucket`, `_count` or `_sum`.
    pub(crate) fn push_histogram_lines(
        &mut self,
        definition: &Definition,
        series: &SeriesLayout,
        suffix: &str,
    ) {
        let name = (definition.name.as_str(), suffix);
        let at = series.value_index;
        match suffix {
            "_count" => self.push_line(name, series, None, Number::Count(at)),
            "_sum" => self.push_line(name, series, None, Number::Sum(at)),
            _ => {
                let bounds = definition.buckets.bounds(definition.unit).iter().copied();
                for (index, bound) in bounds.chain([f64::INFINITY]).enumerate() {
                    let le = number::canonical_bound(bound);
                    self.push_line(name, series, Some(&le), Number::Bucket(at, index));
                }
            }
        }
    }

    /// Adds the part of a line that precedes its number, such as `wait_bucket{le="1.0"} `.
    pub(crate) fn push_series(
        &mut self,
        (name, suffix): (&str, &str),
        series: &SeriesLayout,
        le: Option<&str>,
    ) {
        self.fixed.extend_from_slice(name.as_bytes());
        self.fixed.extend_from_slice(suffix.as_bytes());
        let labels = series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let mut labels = labels.chain(le.map(|bound| ("le", bound))).peekable();
        if labels.peek().is_some() {
            self.fixed.push(b'{');
            prometheus_labels(&mut self.fixed, labels);
            self.fixed.push(b'}');
        }
        self.fixed.push(b' ');
    }

    /// Writes the output for `snapshot`, calling `after_number` after each number.
    #[inline]
    pub(crate) fn write(
        &self,
        snapshot: &Snapshot,
        sink: &mut Sink<'_>,
        after_number: impl Fn(&mut Vec<u8>, Number),
    ) -> io::Result<()> {
        for (fixed, number) in self.parts() {
            sink.buffer.extend_from_slice(fixed);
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
