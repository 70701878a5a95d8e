//! A strict decoder for Prometheus's protobuf formats, which tests and fuzz targets use to check
//! tachometer's encoders. It is written from the published `.proto` files, from which all field
//! numbers come. It rejects unknown fields, wrong wire types and repeated singular fields.

mod remote_write;
mod scrape;
mod wire;

pub use self::remote_write::{Request, Series, request_v1, request_v2};
pub use self::scrape::{Family, Metric, Summary, families};
use self::wire::{Message, zigzag};

pub type Result<T> = std::result::Result<T, String>;

pub type Labels = Vec<(String, String)>;

/// An exemplar, with its labels in wire order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exemplar {
    pub labels: Labels,
    pub value: f64,
    /// The Unix time: in nanoseconds in a scrape response, and in milliseconds in remote write.
    pub time: u64,
}

/// A histogram with its classic and native buckets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Histogram {
    pub count: u64,
    pub sum: f64,
    /// The bound and cumulative count of each classic bucket, without the optional +Inf.
    pub classic: Vec<(f64, u64)>,
    /// The bound and exemplar of each classic bucket that has an exemplar.
    pub classic_exemplars: Vec<(f64, Exemplar)>,
    pub exemplars: Vec<Exemplar>,
    /// The resolution of the native buckets: each power of two has `2^schema` of them.
    pub schema: i64,
    pub zero_threshold: f64,
    pub zero_count: u64,
    /// The index and count of each non-empty native bucket.
    pub native: Vec<(i64, u64)>,
    /// The counter reset hint of remote write.
    pub reset_hint: u64,
    /// The time of the sample in Unix milliseconds. Only set in remote write.
    pub time: u64,
    /// The start time of the series in Unix milliseconds. Only set in remote write.
    pub created: u64,
}

fn labels(pairs: Vec<Message<'_>>) -> Result<Labels> {
    let pair = |mut pair: Message<'_>| {
        let label = (pair.text(1)?, pair.text(2)?);
        pair.check_all_consumed()?;
        Ok(label)
    };
    pairs.into_iter().map(pair).collect()
}

/// The field numbers of a native histogram, which differ between scrapes and remote write.
struct NativeFields {
    schema: u64,
    zero_threshold: u64,
    zero_count: u64,
    spans: u64,
    deltas: u64,
}

/// Decodes the native buckets of `message` into `histogram`.
fn read_native_buckets(
    message: &mut Message<'_>,
    fields: NativeFields,
    histogram: &mut Histogram,
) -> Result<()> {
    histogram.schema = message.sint(fields.schema)?;
    histogram.zero_threshold = message.double(fields.zero_threshold)?.unwrap_or_default();
    histogram.zero_count = message.uint(fields.zero_count)?.unwrap_or_default();
    // A span is a run of consecutive buckets, at an offset from the previous span. A delta is the
    // difference between a bucket's count and the previous bucket's count.
    let spans = message.messages(fields.spans, "BucketSpan")?;
    let mut deltas = message.packed(fields.deltas)?.into_iter().map(zigzag);
    let (mut index, mut count) = (0i64, 0i64);
    for (span_number, mut span) in spans.into_iter().enumerate() {
        let (offset, len) = (span.sint(1)?, span.uint(2)?.unwrap_or_default());
        span.check_all_consumed()?;
        if span_number > 0 && offset <= 0 || len == 0 {
            return Err(format!("a span of {len} buckets, {offset} after the last"));
        }
        index += offset;
        for _ in 0..len {
            count = count.wrapping_add(deltas.next().ok_or("fewer deltas than buckets")?);
            if count != 0 {
                histogram.native.push((index, count as u64));
            }
            index += 1;
        }
    }
    match deltas.next() {
        Some(_) => Err("more deltas than buckets".to_owned()),
        None => Ok(()),
    }
}

/// Formats a bucket bound for the label `le`, as the encoders do. The format is Go's, but always
/// has a decimal point or an exponent: `1.0`, `1e-05`, `1e+06`.
pub fn format_bound(bound: f64) -> String {
    let text = format!("{bound:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or(("+Inf", "0"));
    match exponent.parse::<i32>() {
        _ if bound.is_infinite() => "+Inf".to_owned(),
        Ok(exponent) if exponent < -4 => format!("{digits}e-{:02}", -exponent),
        Ok(exponent) if exponent > 5 => format!("{digits}e+{exponent:02}"),
        _ => format!("{bound:?}"),
    }
}
