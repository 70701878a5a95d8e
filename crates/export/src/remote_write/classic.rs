//! Converts the native histograms in a queued request to classic ones, for a receiver that turns
//! out not to support native histograms. A native histogram is one series with exponential buckets.
//! A classic histogram has a `_bucket` series for each bound, and a `_sum` and a `_count` series.
//!
//! The count and sum are exact. Each classic bucket includes only the native buckets that lie
//! entirely below its bound. A converted count therefore never exceeds the count that the encoder
//! later sends for the same bucket, so the receiver sees no decrease that it would interpret as a
//! reset.

use super::{RemoteWriteEncoder, RemoteWriteVersion, downgrade, request};
use crate::fields::{Fields, Value};
use crate::number::canonical_bound;
use crate::wire::Wire as _;
use tachometer_engine::columns::Layout;

/// Switches `encoder` to classic histograms, and converts `body`, a compressed request of
/// `version`, to a 1.0 request without native histograms. Returns `None` if `body` has no native
/// histograms or is not a valid request.
pub fn fall_back_to_classic(
    encoder: &mut RemoteWriteEncoder,
    body: &[u8],
    version: RemoteWriteVersion,
) -> Option<Vec<u8>> {
    encoder.messages.format.classic_histograms = true;
    encoder.has_chosen_histograms = true;
    let layout = &encoder.messages.layout;
    let is_v2 = version == RemoteWriteVersion::V2;
    let message = downgrade::decompress(body)?;
    let v1_request = if is_v2 { downgrade::convert_message(&message)? } else { message };

    let mut out = Vec::with_capacity(v1_request.len() * 2);
    let mut has_native = false;
    // Field 1 of a request is a series. In a series, field 2 is a sample, field 3 an exemplar and
    // field 4 a histogram.
    let has_only_exemplars =
        |series: &[u8]| Fields::new(series).all(|field| matches!(field.number, 1 | 3));
    let mut fields = Fields::new(&v1_request).peekable();
    while let Some(field) = fields.next() {
        let series = field.bytes(1).unwrap_or_default();
        let mut histograms = Fields::new(series).filter_map(|field| field.bytes(4)).peekable();
        if histograms.peek().is_none() {
            out.extend_from_slice(field.raw);
            continue;
        }
        has_native = true;
        // The exemplars of a native histogram follow it in a separate series.
        let next = fields.next_if(|next| next.bytes(1).is_some_and(has_only_exemplars));
        let series =
            Series::parse(series, next.and_then(|next| next.bytes(1)).unwrap_or_default())?;
        for histogram in histograms {
            series.write_classic(histogram, layout, &mut out)?;
        }
    }
    if has_native { snap::raw::Encoder::new().compress_vec(&out).ok() } else { None }
}

/// The name, labels and exemplars of a native histogram's series.
struct Series<'a> {
    name: &'a [u8],
    labels_without_name: Vec<(&'a [u8], &'a [u8])>,
    /// The value of each exemplar, and its encoded message.
    exemplars: Vec<(f64, &'a [u8])>,
}

impl<'a> Series<'a> {
    /// `with_exemplars` is the `TimeSeries` that holds the exemplars of `series`.
    fn parse(series: &'a [u8], with_exemplars: &'a [u8]) -> Option<Series<'a>> {
        // Field 1 of a series is a label, whose fields are a name (1) and a value (2).
        let text =
            |label: &'a [u8], number| Fields::new(label).find_map(|field| field.bytes(number));
        let labels = Fields::new(series).filter_map(|field| field.bytes(1));
        let labels =
            labels.map(|label| Some((text(label, 1)?, text(label, 2).unwrap_or_default())));
        let mut labels_without_name = labels.collect::<Option<Vec<_>>>()?;
        let index = labels_without_name.iter().position(|(name, _)| *name == b"__name__")?;
        let (_, name) = labels_without_name.remove(index);
        // Field 2 of an exemplar is its value, which is omitted if it is zero.
        let value =
            |exemplar| Fields::new(exemplar).find(|field| field.number == 2)?.value.double().ok();
        let exemplars = Fields::new(with_exemplars).filter_map(|field| field.bytes(3));
        let exemplars =
            exemplars.map(|exemplar| (value(exemplar).unwrap_or(0.0), exemplar)).collect();
        Some(Series { name, labels_without_name, exemplars })
    }

    /// Writes a native histogram as classic series, with the bounds that its metric has in
    /// `layout`. Returns `None` if the histogram is malformed.
    fn write_classic(&self, histogram: &[u8], layout: &Layout, out: &mut Vec<u8>) -> Option<()> {
        let (mut count, mut zero_count) = (0, 0);
        let mut sum = 0.0f64;
        let mut schema = 0;
        let mut time_ms = 0;
        let (mut spans, mut deltas) = (Vec::new(), Vec::new());
        // The field numbers are those of `prometheus.Histogram`. Field 11 is a span of buckets,
        // with an offset (1) and a length (2). Field 12 holds each bucket's count as the difference
        // from the previous one.
        for field in Fields::new(histogram) {
            match (field.number, field.value) {
                (1, value) => count = value.uint().ok()?,
                (3, value) => sum = value.double().ok()?,
                (4, value) => schema = value.sint().ok()?,
                (6, value) => zero_count = value.uint().ok()?,
                (11, Value::Bytes(span)) => {
                    let value = |number| Fields::new(span).find(|field| field.number == number);
                    let offset = value(1).map_or(Ok(0), |field| field.value.sint()).ok()?;
                    let length = value(2).map_or(Ok(0), |field| field.value.uint()).ok()?;
                    spans.push((offset, length));
                }
                (12, value) => value.sints(&mut deltas).ok()?,
                (15, value) => time_ms = value.uint().ok()?,
                _ => {}
            }
        }

        // The upper bound and cumulative count of each bucket, starting with the bucket for zeros.
        let mut cumulative = vec![(0.0, zero_count)];
        let mut index = 0i64;
        let mut bucket_count = 0i64;
        let mut total = zero_count;
        let mut deltas = deltas.into_iter();
        for (offset, length) in spans {
            index += offset;
            for delta in deltas.by_ref().take(usize::try_from(length).ok()?) {
                bucket_count = bucket_count.wrapping_add(delta);
                let upper_bound = (index as f64 * (-schema as f64).exp2()).exp2();
                total = total.wrapping_add(bucket_count as u64);
                cumulative.push((upper_bound, total));
                index += 1;
            }
        }

        // When a native histogram's series ends, its sum is a staleness marker (a special NaN).
        // Copy that marker to every classic series, so that they all end too.
        let value = |count: u64| if sum.is_nan() { sum } else { count as f64 };
        let definitions = layout.families.iter().map(|family| &family.definition);
        let mut lower = f64::NEG_INFINITY;
        for definition in definitions.filter(|definition| definition.name.as_bytes() == self.name) {
            for &bound in definition.buckets.bounds(definition.unit) {
                let end = cumulative.partition_point(|(upper, _)| *upper <= bound);
                let count = value(cumulative[..end].last().map_or(0, |(_, total)| *total));
                self.write_sample(out, "_bucket", Some((lower, bound)), count, time_ms);
                lower = bound;
            }
        }
        self.write_sample(out, "_bucket", Some((lower, f64::INFINITY)), value(count), time_ms);
        self.write_sample(out, "_sum", None, sum, time_ms);
        self.write_sample(out, "_count", None, value(count), time_ms);
        Some(())
    }

    /// Writes a 1.0 series with one sample. `suffix` is appended to the name. A `bucket` is
    /// given by its lower and upper bound, and gets the exemplars between them.
    fn write_sample(
        &self,
        out: &mut Vec<u8>,
        suffix: &str,
        bucket: Option<(f64, f64)>,
        value: f64,
        time_ms: u64,
    ) {
        let name = [self.name, suffix.as_bytes()].concat();
        let le = bucket.map(|(_, upper)| canonical_bound(upper));
        let mut labels = self.labels_without_name.clone();
        labels.push((b"__name__", &name));
        labels.extend(le.as_ref().map(|le| (&b"le"[..], le.as_bytes())));
        labels.sort_unstable();
        // Field 1 of a request is a series, and field 1 of a series is a label.
        out.message(1, |out| {
            for (name, value) in labels.iter() {
                out.pair(1, name, value);
            }
            request::write_sample(out, value, time_ms, 0);
            for &(value, exemplar) in &self.exemplars {
                if bucket.is_some_and(|(lower, upper)| lower < value && value <= upper) {
                    out.bytes(3, exemplar);
                }
            }
        });
    }
}
