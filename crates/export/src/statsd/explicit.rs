//! Writes the increase of a float histogram as the counters `_bucket`, `_sum` and `_count`. These
//! counters can be computed even if only the bucket of each observation is known.

use super::{Dialect, LineWriter};
use crate::number;
use tachometer_engine::columns::HistogramIncrease;
use tachometer_engine::{Definition, Kind};

impl Dialect {
    /// Renders the `le` label of each bucket of a float histogram, without the separator before it.
    /// For example, the bound 0.5 gives `le.0_5` in plain StatsD and `le:0.5` in DogStatsD.
    #[inline]
    pub(super) fn bucket_labels(&self, definition: &Definition) -> Vec<String> {
        if definition.kind != Kind::FloatHistogram {
            return Vec::new();
        }
        let bounds = definition.buckets.bounds(definition.unit).iter().chain([&f64::INFINITY]);
        let label = |bound: String| {
            if self.is_plain {
                format!("le.{}", bound.replace(['.', '+'], "_"))
            } else {
                format!("le:{bound}")
            }
        };
        bounds.map(|bound| label(number::canonical_bound(*bound))).collect()
    }

    /// Writes the `_bucket`, `_sum` and `_count` lines. `sum` is the histogram's current sum, and
    /// `bucket_labels` is the result of [`Dialect::bucket_labels`].
    #[inline]
    pub(super) fn write_explicit(
        &self,
        increase: &HistogramIncrease,
        sum: f64,
        bucket_labels: &[String],
        writer: &mut LineWriter<'_>,
    ) {
        let counts = increase.cumulative().iter().copied().chain([increase.count()]);
        for (label, count) in bucket_labels.iter().zip(counts).filter(|(_, count)| *count > 0) {
            writer.write_counter("_bucket", Some(label), |out| number::write_integer(out, count));
        }
        if let Some(sum) = self.float_amount(increase.sum(), increase.earlier_sum(), sum) {
            writer.write_counter("_sum", None, |out| number::write_float(out, sum));
        }
        if increase.count() > 0 {
            writer
                .write_counter("_count", None, |out| number::write_integer(out, increase.count()));
        }
    }
}

impl LineWriter<'_> {
    /// Writes a counter line with `suffix` appended to the name and an optional extra `label`.
    #[inline]
    fn write_counter(
        &mut self,
        suffix: &str,
        label: Option<&str>,
        write_value: impl FnOnce(&mut Vec<u8>),
    ) {
        let LineWriter { name, path, tags, is_plain, .. } = *self;
        let out = &mut *self.out;
        for text in [name, suffix.as_bytes(), path] {
            out.extend_from_slice(text);
        }
        if is_plain && let Some(label) = label {
            out.push(b'.');
            out.extend_from_slice(label.as_bytes());
        }
        out.push(b':');
        write_value(out);
        out.extend_from_slice(b"|c");
        out.extend_from_slice(tags);
        if !is_plain && let Some(label) = label {
            out.extend_from_slice(if tags.is_empty() { b"|#" } else { b"," });
            out.extend_from_slice(label.as_bytes());
        }
        out.push(b'\n');
    }
}
