//! The Prometheus protobuf exposition format: length-prefixed `io.prometheus.client.MetricFamily`
//! messages
//! (<https://github.com/prometheus/client_model/blob/master/io/prometheus/client/metrics.proto>).
//!
//! Each HDR histogram is encoded both with its `le` buckets and as a native histogram, whose
//! buckets are about as fine as the HDR buckets. The value of a scalar (a counter or gauge)
//! always takes eight bytes, so a scalar family has a fixed length and can be streamed series by
//! series. A histogram or summary family is buffered whole, because its length must be written
//! first and is not known in advance.

mod histogram;

use super::cache::HistogramCache;
use super::openmetrics::unit_at_end;
use super::summaries::{Role, Summaries, SummaryPoint};
use super::template::Template;
use super::wire::Wire;
use super::{Encoder, Sink, number, rejected};
use histogram::Writer;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_engine::columns::{FamilyLayout, SnapshotExt as _, is_counter, is_histogram};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

/// Encodes snapshots in the Prometheus protobuf format, with both native and classic histograms.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm.
///
/// A native histogram's schema depends on its [precision](tachometer_engine::Precision). One, two
/// or three significant figures give schema 3, 6 or 8, whose buckets are 9%, 1.1% or 0.27% wide.
/// The count and sum are exact. The zero bucket contains only zeros, because values are recorded as
/// integers: no duration lies between zero and 1 ns, for example. The classic `+Inf` bucket equals
/// the count, so it is omitted unless it has an exemplar.
///
/// A float histogram has only its classic buckets, unless the encoder
/// [adds native ones](ProtobufEncoder::native_beside_buckets).
///
/// Each classic bucket includes the latest [exemplar](tachometer_engine::Exemplar) within its
/// bounds, and a native histogram includes all of its exemplars. Exemplars have `trace_id` and
/// `span_id` labels.
///
/// # Performance
///
/// Encoding takes about 10 ns per counter and 1 to 2 µs per histogram with a few hundred buckets. A
/// histogram that has not changed since the previous call is copied from a cache. The encoder needs
/// memory for the largest family, plus at most
/// [`MAX_KEPT_BYTES`](crate::limits::MAX_KEPT_BYTES) for that cache.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, Encoder, ManualClock, ProtobufEncoder, Registry};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let clock = ManualClock::at(Duration::ZERO);
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let body = ProtobufEncoder::new().to_vec(&engine.refresh());
/// assert_eq!(usize::from(body[0]), body.len() - 1, "the first byte is the family's length");
/// assert_eq!(&body[1..17], b"\x0a\x0erequests_total");
/// assert_eq!(body[body.len() - 8..], 3f64.to_le_bytes());
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct ProtobufEncoder {
    template: Template<Placeholder>,
    summaries: Summaries,
    /// The length of each histogram or summary family in the previous output. It is used to
    /// estimate how many bytes to reserve for the family's next length prefix.
    family_lengths: Vec<usize>,
    cache: HistogramCache,
    writer: Writer,
}

/// The data to insert at a position in the template, which holds the bytes that are the same for
/// every snapshot.
#[derive(Clone, Copy, Debug)]
enum Placeholder {
    /// The eight-byte value of the scalar with this index.
    Scalar(usize, Kind, Unit),
    /// The series of the histogram family with this index. The preceding bytes are its header.
    Histograms(usize),
    /// Inserts no data. Marks the end of a histogram series' labels or of its creation time, so
    /// that the template returns the two as separate slices.
    Separator,
    /// The points of the summary with this index. The preceding bytes are its header.
    Summary(usize),
}

/// Fields of `MetricFamily`.
mod family {
    pub const NAME: u32 = 1;
    pub const HELP: u32 = 2;
    pub const TYPE: u32 = 3;
    pub const METRIC: u32 = 4;
    pub const UNIT: u32 = 5;
}

/// Fields of `Metric`.
mod metric {
    pub const LABEL: u32 = 1;
    pub const GAUGE: u32 = 2;
    pub const COUNTER: u32 = 3;
    pub const SUMMARY: u32 = 4;
    pub const HISTOGRAM: u32 = 7;
}

/// Values of `MetricType`.
mod metric_type {
    pub const COUNTER: u64 = 0;
    pub const GAUGE: u64 = 1;
    pub const SUMMARY: u64 = 2;
    pub const HISTOGRAM: u64 = 4;
}

impl ProtobufEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

    /// Creates an encoder.
    #[inline]
    pub fn new() -> Self {
        let (template, summaries, family_lengths, cache, writer) = Default::default();
        ProtobufEncoder { template, summaries, family_lengths, cache, writer }
            .native_beside_buckets(NATIVE_BESIDE_BUCKETS.load(Ordering::Relaxed))
    }

    /// Sets whether a float histogram has a native histogram beside its classic buckets. The default
    /// is the key `native_beside_buckets` under `[formats]`, or else `false`.
    ///
    /// A value that the HDR buckets [omit](tachometer_engine::HistogramSnapshot), such as a negative
    /// one, counts at the upper bound of its classic bucket. A metric with a negative bound has only
    /// classic buckets, and so has a series that was imported as classic buckets.
    #[inline]
    #[must_use]
    pub fn native_beside_buckets(mut self, enabled: bool) -> Self {
        self.writer.native_beside_buckets = enabled;
        self.cache = HistogramCache::default();
        self
    }
}

impl Default for ProtobufEncoder {
    #[inline]
    fn default() -> Self {
        Self::new()
    }
}

/// The default of [`ProtobufEncoder::native_beside_buckets`]. Relaxed: it publishes no other data.
static NATIVE_BESIDE_BUCKETS: AtomicBool = AtomicBool::new(false);

/// Sets [`ProtobufEncoder::native_beside_buckets`] for the encoders that this process creates
/// afterwards.
#[inline]
pub fn set_native_beside_buckets_by_default(enabled: bool) {
    NATIVE_BESIDE_BUCKETS.store(enabled, Ordering::Relaxed);
}

impl Encoder for ProtobufEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        let layout = &snapshot.columns().layout;
        let ProtobufEncoder { template, summaries, family_lengths, cache, writer } = self;
        template.reserve(layout, 32, &mut sink.meter)?;
        if template.clear_if_stale(layout) {
            *summaries = Summaries::from_layout(layout);
            for (index, family) in layout.families.iter().enumerate() {
                match summaries.role(index) {
                    Role::Quantiles(summary) => {
                        let header = family_header(&family.definition, metric_type::SUMMARY);
                        template.bytes.extend(header);
                        template.push_placeholder(Placeholder::Summary(summary));
                    }
                    Role::SumOrCount(_) => {}
                    Role::Independent if is_histogram(family.definition.kind) => {
                        render_histogram_family(template, index, family);
                    }
                    Role::Independent => render_scalar_family(template, family),
                }
            }
            cache.reset(layout.histograms);
            family_lengths.clear();
            family_lengths.resize(layout.families.len(), 0);
        }

        let template_bytes = template.heap_bytes() + summaries.heap_bytes();
        let mut metered_bytes = 0;
        let mut parts = template.parts();
        while let Some((bytes, placeholder)) = parts.next() {
            match placeholder {
                Placeholder::Scalar(index, kind, unit) => {
                    sink.buffer.extend_from_slice(bytes);
                    let value =
                        number::exported_value(snapshot.columns().scalars[index], kind, unit);
                    sink.buffer.extend_from_slice(&value.to_le_bytes());
                }
                Placeholder::Histograms(index) => {
                    let family = &layout.families[index];
                    let length = &mut family_lengths[index];
                    let (capacity, mut metered) = (sink.buffer.capacity(), Ok(()));
                    *length = sink.buffer.delimited_with_hint(*length, |out| {
                        out.extend_from_slice(bytes);
                        for series in &family.series {
                            let (labels, _) = parts.next().expect("a series has labels");
                            let (created, _) = parts.next().expect("a series has a creation time");
                            cache.append(snapshot, series.value_index, out, |out| {
                                writer.write(out, labels, created, family, series, snapshot);
                            });
                            let growth = next_capacity(out) - capacity;
                            let bytes = template_bytes + cache.heap_bytes() + growth;
                            if bytes != metered_bytes {
                                metered_bytes = bytes;
                                metered = sink.meter.keep(bytes);
                                if metered.is_err() {
                                    return;
                                }
                            }
                        }
                    });
                    metered?;
                }
                Placeholder::Summary(summary) => {
                    let summary = &summaries.all[summary];
                    let length = &mut family_lengths[summary.family];
                    *length = sink.buffer.delimited_with_hint(*length, |out| {
                        out.extend_from_slice(bytes);
                        for point in &summary.points {
                            write_summary(out, point, snapshot);
                        }
                    });
                }
                Placeholder::Separator => unreachable!("separators are consumed with their family"),
            }
            sink.pause()?;
        }
        write_rejected(sink.buffer, snapshot);
        sink.meter.keep(template_bytes + cache.heap_bytes())
    }
}

/// Returns the capacity that the buffer of a histogram family may have after one more series.
#[inline]
fn next_capacity(out: &Vec<u8>) -> usize {
    const SERIES_BYTES: usize = 4096;
    if out.capacity() - out.len() < SERIES_BYTES { 2 * out.capacity() } else { out.capacity() }
}

/// Renders a scalar family with its length prefix.
#[inline]
fn render_scalar_family(template: &mut Template<Placeholder>, family: &FamilyLayout) {
    let Definition { kind, unit, .. } = *family.definition;
    let metric_type = if is_counter(kind) { metric_type::COUNTER } else { metric_type::GAUGE };
    let mut encoded = family_header(&family.definition, metric_type);
    let mut ends = Vec::with_capacity(family.series.len());
    for series in &family.series {
        write_scalar(&mut encoded, &series.labels, kind, series.start_time(), 0.0);
        ends.push(encoded.len());
    }
    template.bytes.varint(encoded.len() as u64);
    let mut start = 0;
    for (series, end) in family.series.iter().zip(ends) {
        // Leave out the value, which comes last.
        template.bytes.extend_from_slice(&encoded[start..end - size_of::<f64>()]);
        template.push_placeholder(Placeholder::Scalar(series.value_index, kind, unit));
        start = end;
    }
}

/// Renders the header of a histogram family and the constant fields of each series.
#[inline]
fn render_histogram_family(
    template: &mut Template<Placeholder>,
    index: usize,
    family: &FamilyLayout,
) {
    template.bytes.extend_from_slice(&family_header(&family.definition, metric_type::HISTOGRAM));
    template.push_placeholder(Placeholder::Histograms(index));
    for series in &family.series {
        write_labels(&mut template.bytes, &series.labels);
        template.push_placeholder(Placeholder::Separator);
        write_start_time(&mut template.bytes, histogram::CREATED, series.start_time());
        template.push_placeholder(Placeholder::Separator);
    }
}

/// Encodes the fields of a family other than its series.
#[inline]
fn family_header(definition: &Definition, metric_type: u64) -> Vec<u8> {
    let mut out = Vec::new();
    out.bytes(family::NAME, definition.name.as_bytes());
    out.bytes(family::HELP, definition.help.as_bytes());
    out.uint_always(family::TYPE, metric_type);
    // Prometheus fails the whole scrape unless the name ends in the unit. It lets `_total` follow
    // the unit only in a counter.
    let name = definition.name.as_str();
    let stem = name.strip_suffix("_total").filter(|_| metric_type == metric_type::COUNTER);
    let unit = unit_at_end(stem.unwrap_or(name), definition.unit);
    out.bytes(family::UNIT, unit.unwrap_or_default().as_bytes());
    out
}

#[inline]
fn write_labels(out: &mut Vec<u8>, labels: &Labels) {
    for (name, value) in labels.iter() {
        out.pair(metric::LABEL, name.as_bytes(), value.as_bytes());
    }
}

/// Writes a scalar `Metric`. Its last eight bytes are the value.
#[inline]
fn write_scalar(
    out: &mut Vec<u8>,
    labels: &Labels,
    kind: Kind,
    start: Option<Duration>,
    value: f64,
) {
    // A field of `Counter`. In both `Counter` and `Gauge`, the value is field 1.
    const CREATED: u32 = 3;
    out.message(family::METRIC, |out| {
        write_labels(out, labels);
        if is_counter(kind) {
            out.message(metric::COUNTER, |out| {
                write_start_time(out, CREATED, start);
                out.double(1, value);
            });
        } else {
            out.message(metric::GAUGE, |out| out.double(1, value));
        }
    });
}

/// Writes a `Metric` with a `Summary`.
#[inline]
fn write_summary(out: &mut Vec<u8>, point: &SummaryPoint, snapshot: &Snapshot) {
    const COUNT: u32 = 1;
    const SUM: u32 = 2;
    const QUANTILE: u32 = 3;
    const CREATED: u32 = 4;
    out.message(family::METRIC, |out| {
        write_labels(out, point.labels());
        out.message(metric::SUMMARY, |out| {
            out.uint_always(COUNT, point.count(snapshot));
            out.double(SUM, point.sum.value(snapshot));
            for (quantile, series) in &point.quantiles {
                // The fields of a `Quantile` are the quantile (1) and its value (2).
                out.message(QUANTILE, |out| {
                    out.double(1, *quantile);
                    out.double(2, series.value(snapshot));
                });
            }
            write_start_time(out, CREATED, point.count.series.start_time());
        });
    });
}

/// Writes the start time of a series as the field `number`, if it has one.
#[inline]
fn write_start_time(out: &mut Vec<u8>, number: u32, start: Option<Duration>) {
    if let Some(start) = start {
        out.message(number, |out| write_timestamp(out, start));
    }
}

/// Writes a `google.protobuf.Timestamp`: seconds (field 1) and nanoseconds (field 2).
#[inline]
fn write_timestamp(out: &mut Vec<u8>, time: Duration) {
    out.uint(1, time.as_secs());
    out.uint(2, time.subsec_nanos().into());
}

/// Writes the family that counts updates through `static` handles that could not be registered, if
/// there are any.
#[inline]
fn write_rejected(out: &mut Vec<u8>, snapshot: &Snapshot) {
    let Some(definition) = rejected::definition(snapshot) else { return };
    out.delimited_with_hint(0, |out| {
        out.extend(family_header(&definition, metric_type::COUNTER));
        for (labels, count) in rejected::series(snapshot) {
            write_scalar(out, &labels, Kind::Counter, Some(Duration::ZERO), count as f64);
        }
    });
}
