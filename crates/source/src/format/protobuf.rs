//! Parses Prometheus's protobuf format: length-delimited `io.prometheus.client.MetricFamily`
//! messages. The field numbers are those of `metrics.proto` in Prometheus's `client_model`.

use super::allowance::exceeded_error;
use super::families::complete_histogram;
use super::line::check_unique_names;
use crate::{
    ClassicHistogram, NativeHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples,
    SourceError, SummaryValue,
};
use tachometer_export::fields::{Fields, Value, delimited};
use tachometer_support::input::Allowance;

/// The maximum number of bytes of memory used per input byte while parsing a histogram or summary.
/// In the worst case, each byte encodes the difference between two bucket counts. That difference
/// takes 8 bytes as an `i64`, and the bucket that is built from it takes 16 more.
const BUCKET_EXPANSION: usize = 24;

pub(super) fn parse(mut input: &[u8], allowance: &Allowance) -> Result<Samples, SourceError> {
    let mut samples = Samples::new();
    while !input.is_empty() {
        let number = samples.families.len() + 1;
        let malformed_error =
            |reason: String| SourceError::malformed(format!("metric family {number}: {reason}"));
        let family = parse_family(delimited(&mut input).map_err(malformed_error)?, allowance);
        // An error from `parse_family` normally skips only that family. If the memory allowance was
        // exceeded, however, this `charge` fails too, which stops the parsing.
        allowance
            .charge(size_of::<SampleFamily>() + size_of::<Sample>())
            .map_err(exceeded_error)?;
        let family =
            family.unwrap_or_else(|reason| SampleFamily::malformed("", malformed_error(reason)));
        samples.families.push(family);
    }
    Ok(samples)
}

/// Matches the fields of a message by number, in input order, with `$field` bound to the value of
/// each. Unknown fields are skipped.
macro_rules! read_fields {
    ($message:expr, $field:ident { $($number:pat $(if $guard:expr)? => $read:expr,)* }) => {
        let mut fields = Fields::new($message);
        for entry in fields.by_ref() {
            let $field = entry.value;
            match entry.number {
                $($number $(if $guard)? => $read,)*
                _ => {}
            }
        }
        fields.end()?;
    };
}

fn parse_family(bytes: &[u8], allowance: &Allowance) -> Result<SampleFamily, String> {
    let mut family = SampleFamily::default();
    // A missing enum field has the value 0.
    let mut kind = 0;
    let mut metrics = Vec::new();
    read_fields!(bytes, field {
        1 => family.name = field.text()?,
        2 => family.help = field.text()?,
        3 => kind = field.uint()?,
        4 => {
            allowance.charge(size_of::<Sample>())?;
            metrics.push(field.bytes()?);
        },
        5 => family.unit = field.text()?,
    });
    if family.name.is_empty() {
        return Err("it has no name".to_owned());
    }
    family.kind = match kind {
        0 => SampleKind::Counter,
        1 => SampleKind::Gauge,
        2 => SampleKind::Summary,
        3 => SampleKind::Unknown,
        4 => SampleKind::Histogram,
        5 => SampleKind::GaugeHistogram,
        other => return Err(format!("{}: unknown metric type {other}", family.name)),
    };
    family.series.reserve_exact(metrics.len());
    for metric in metrics {
        let sample = parse_metric(metric, family.kind, allowance);
        family.series.push(sample.map_err(|reason| format!("{}: {reason}", family.name))?);
    }
    Ok(family)
}

fn parse_metric(bytes: &[u8], kind: SampleKind, allowance: &Allowance) -> Result<Sample, String> {
    let mut labels = Vec::new();
    let (mut value, mut time_ms, mut created) = (None, None, None);
    let is_histogram = matches!(kind, SampleKind::Histogram | SampleKind::GaugeHistogram);
    if is_histogram || kind == SampleKind::Summary {
        // Check that the temporary memory for the buckets fits. The memory that remains in use is
        // charged below.
        allowance.check_fits(BUCKET_EXPANSION * bytes.len())?;
    }
    read_fields!(bytes, field {
        1 => {
            let (name, value) = parse_label(field.bytes()?)?;
            allowance.charge_label(&name, &value)?;
            labels.push((name, value));
        },
        2 if kind == SampleKind::Gauge => value = Some(parse_scalar(field.bytes()?, &mut created)?),
        3 if kind == SampleKind::Counter => value = Some(parse_scalar(field.bytes()?, &mut created)?),
        4 if kind == SampleKind::Summary => value = Some(parse_summary(field.bytes()?, &mut created)?),
        5 if kind == SampleKind::Unknown => value = Some(parse_scalar(field.bytes()?, &mut created)?),
        6 => time_ms = Some(field.uint()? as i64),
        7 if is_histogram => value = Some(parse_histogram(field.bytes()?, &mut created)?),
    });
    let value = value.ok_or_else(|| format!("a series has no {} value", kind.name()))?;
    allowance.charge(value.heap_bytes())?;
    let sample = Sample { time_ms, created, ..Sample::new(labels, value) };
    check_unique_names(&sample.labels)?;
    Ok(sample)
}

fn parse_label(bytes: &[u8]) -> Result<(String, String), String> {
    let (mut name, mut value) = (String::new(), String::new());
    read_fields!(bytes, field {
        1 => name = field.text()?,
        2 => value = field.text()?,
    });
    if name.is_empty() {
        return Err("a label name is empty".to_owned());
    }
    Ok((name, value))
}

/// Parses the value of a counter, gauge or untyped metric. If the message has a creation time, it
/// is stored in `created`. [`parse_summary`] and [`parse_histogram`] do the same.
fn parse_scalar(bytes: &[u8], created: &mut Option<f64>) -> Result<SampleValue, String> {
    let mut value = 0.0;
    read_fields!(bytes, field {
        1 => value = field.double()?,
        3 => *created = Some(parse_timestamp(field.bytes()?)?),
    });
    Ok(SampleValue::Number(value))
}

/// Parses a `google.protobuf.Timestamp` into seconds since the Unix epoch.
fn parse_timestamp(bytes: &[u8]) -> Result<f64, String> {
    let (mut seconds, mut nanos) = (0.0, 0.0);
    read_fields!(bytes, field {
        1 => seconds = field.uint()? as i64 as f64,
        2 => nanos = field.uint()? as i64 as f64,
    });
    Ok(seconds + nanos / 1e9)
}

fn parse_summary(bytes: &[u8], created: &mut Option<f64>) -> Result<SampleValue, String> {
    let mut summary = SummaryValue { count: Some(0.0), sum: Some(0.0), quantiles: Vec::new() };
    read_fields!(bytes, field {
        1 => summary.count = Some(field.uint()? as f64),
        2 => summary.sum = Some(field.double()?),
        3 => summary.quantiles.push(parse_quantile(field.bytes()?)?),
        4 => *created = Some(parse_timestamp(field.bytes()?)?),
    });
    summary.quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
    Ok(SampleValue::Summary(summary))
}

/// Parses a quantile and its value.
fn parse_quantile(bytes: &[u8]) -> Result<(f64, f64), String> {
    let (mut quantile, mut value) = (0.0, 0.0);
    read_fields!(bytes, field {
        1 => quantile = field.double()?,
        2 => value = field.double()?,
    });
    Ok((quantile, value))
}

/// Parses a bucket into its upper bound and cumulative count.
fn parse_bucket(bytes: &[u8]) -> Result<(f64, f64), String> {
    let (mut bound, mut count) = (0.0, 0.0);
    read_fields!(bytes, field {
        1 => count = field.uint()? as f64,
        2 => bound = field.double()?,
        4 => count = field.double()?,
    });
    if f64::is_nan(bound) {
        return Err("a bucket's bound is NaN".to_owned());
    }
    Ok((bound, count))
}

/// The buckets of a native histogram as they are encoded: spans of adjacent buckets, with either
/// float counts or integer deltas. A delta is the difference from the previous bucket's count.
#[derive(Debug, Default)]
struct EncodedBuckets {
    /// The offset and length of each span. The first offset is a bucket index, and each later one
    /// is the gap after the previous span.
    spans: Vec<(i64, u64)>,
    deltas: Vec<i64>,
    counts: Vec<f64>,
}

fn parse_histogram(bytes: &[u8], created: &mut Option<f64>) -> Result<SampleValue, String> {
    let mut native = NativeHistogram::default();
    let (mut positive, mut negative) = (EncodedBuckets::default(), EncodedBuckets::default());
    let (mut integer_count, mut float_count) = (0.0, None);
    let (mut integer_zero_count, mut float_zero_count) = (0.0, None);
    read_fields!(bytes, field {
        1 => integer_count = field.uint()? as f64,
        2 => native.sum = field.double()?,
        3 => native.classic.push(parse_bucket(field.bytes()?)?),
        4 => float_count = Some(field.double()?),
        5 => native.schema = field.sint()?.clamp(i32::MIN.into(), i32::MAX.into()) as i32,
        6 => native.zero_threshold = field.double()?,
        7 => integer_zero_count = field.uint()? as f64,
        8 => float_zero_count = Some(field.double()?),
        9 => negative.spans.push(parse_span(field)?),
        10 => field.sints(&mut negative.deltas)?,
        11 => field.doubles(&mut negative.counts)?,
        12 => positive.spans.push(parse_span(field)?),
        13 => field.sints(&mut positive.deltas)?,
        14 => field.doubles(&mut positive.counts)?,
        15 => *created = Some(parse_timestamp(field.bytes()?)?),
    });
    // A histogram uses float counts if its float count is positive, and integer counts otherwise.
    native.count = float_count.filter(|float| *float > 0.0).unwrap_or(integer_count);
    native.zero_count = float_zero_count.filter(|float| *float > 0.0).unwrap_or(integer_zero_count);
    let mut classic = ClassicHistogram {
        count: native.count,
        sum: Some(native.sum),
        buckets: std::mem::take(&mut native.classic),
    };
    complete_histogram(&mut classic);
    // Prometheus uses the same condition to detect a native histogram.
    let is_native = !positive.spans.is_empty()
        || !negative.spans.is_empty()
        || native.zero_threshold > 0.0
        || native.zero_count > 0.0;
    if !is_native {
        if classic.buckets.is_empty() {
            // Every classic histogram has an implicit `+Inf` bucket.
            classic.buckets.push((f64::INFINITY, classic.count));
        }
        return Ok(SampleValue::Classic(classic));
    }
    if !(-4..=8).contains(&native.schema) {
        return Err(format!("a native histogram has schema {}, not -4 to 8", native.schema));
    }
    native.classic = classic.buckets;
    native.positive = positive.decode()?;
    native.negative = negative.decode()?;
    Ok(SampleValue::Native(native))
}

/// Parses a span of native buckets into its offset and length.
fn parse_span(field: Value<'_>) -> Result<(i64, u64), String> {
    let (mut offset, mut len) = (0, 0);
    read_fields!(field.bytes()?, field {
        1 => offset = field.sint()?,
        2 => len = field.uint()?,
    });
    Ok((offset, len))
}

impl EncodedBuckets {
    /// Returns the index and count of each bucket that is not empty.
    fn decode(self) -> Result<Vec<(i32, f64)>, String> {
        let EncodedBuckets { spans, deltas, counts } = self;
        let encoded_len = deltas.len().max(counts.len());
        let mut out = Vec::with_capacity(encoded_len);
        let (mut index, mut count, mut decoded_len) = (0i64, 0i64, 0);
        for (span_index, (offset, len)) in spans.into_iter().enumerate() {
            if span_index > 0 && offset < 0 {
                return Err("bucket spans overlap".to_owned());
            }
            index = index.saturating_add(offset);
            for _ in 0..len {
                if decoded_len == encoded_len {
                    return Err("there are fewer buckets than their spans declare".to_owned());
                }
                let value = match deltas.get(decoded_len) {
                    Some(delta) => {
                        count = count.saturating_add(*delta);
                        count as f64
                    }
                    None => counts[decoded_len],
                };
                decoded_len += 1;
                if value < 0.0 {
                    return Err(format!("bucket {index} has the negative count {value}"));
                }
                let bucket = i32::try_from(index).map_err(|_| format!("bucket {index}"))?;
                if value != 0.0 {
                    out.push((bucket, value));
                }
                index = index.saturating_add(1);
            }
        }
        if decoded_len != encoded_len {
            return Err("there are more buckets than their spans declare".to_owned());
        }
        Ok(out)
    }
}
