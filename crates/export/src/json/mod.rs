//! Lossless JSON encoding and parsing of snapshots.

pub mod node;
mod read;

pub use read::{JsonFamily, JsonSeries, JsonSnapshot, JsonValue, decoded_bytes, read_snapshot};

use super::escape::{comma_separated, json as write_string};
use super::template::Template;
use super::{Encoder, KIND_NAMES, Sink, name_of, number};
use std::io::{self, Write as _};
use tachometer_engine::columns::hdr_v2::HdrV2;
use tachometer_engine::columns::{
    FamilyLayout, HistogramExt as _, Piece, SnapshotExt as _, is_histogram,
};
use tachometer_engine::{Buckets, HistogramSnapshot, Kind, Snapshot, Unit};

/// Encodes snapshots as lossless JSON. Requires the `json` feature.
///
/// Another process can read the output with [`JsonSnapshot::parse`] and merge the results. Reuse
/// the encoder, because it caches what it has rendered.
///
/// ```json
/// {"format":"tachometer","version":1,"generation":7,"unix_time_ns":"1700000000000000000","complete":true,"moving_shards":0,
/// "families":[
/// {"name":"wait_seconds","type":"histogram","unit":"nanoseconds","help":"Waited.","series":[
/// {"labels":{"path":"/a"},"created_ns":"1700000000000000000",
///  "value":{"count":2,"sum":"30","min":10,"max":20,"octave_sums":["30"],"hdr":"HISTFAAA…"}}]}],
/// "rejected":[]}
/// ```
///
/// Values are in the *recorded* unit, which `unit` names: `nanoseconds`, `seconds`, `bytes`,
/// `ratio`, `billionths` or `none`. The `type` is `counter`, `up_down_counter`, `gauge`, `info`,
/// `state_set`, `histogram`, `float_counter`, `float_histogram` or `summary`. The last three need
/// version 2 of the format, which is written only for a snapshot that has one of them.
///
/// Integers beyond ±2⁵³ are written as strings of digits, because not every JSON parser represents
/// them exactly. Timestamps and sums are always strings. A float that is not finite is `"NaN"`,
/// `"+Inf"` or `"-Inf"`.
///
/// - `hdr` contains all buckets in HdrHistogram's compressed V2 format (see
///   [`HistogramSnapshot::to_hdr_v2`]), encoded as Base64.
/// - `octave_sums` contains the exact sum of each non-empty power-of-two bucket range, in ascending
///   order. Readers that do not subtract snapshots can ignore it.
/// - `above` makes the counts at the bounds exact. It has pairs of a bound, in the recorded unit, and
///   the number of values in the bound's bucket of `hdr` that exceed it but no later bound. The field
///   is omitted if there are none.
/// - A histogram family without the [default bounds](Buckets::Auto) lists them in `bounds`, in the
///   exported unit. The field is optional.
/// - `min` and `max` are `null` for an empty histogram.
/// - The value of a `float_histogram` has its `count`, its `sum` in the exported unit, and the
///   `cumulative` count at each of the family's `bounds`. Its `detail` is a histogram of the values
///   that are known individually, rather than only by their bucket.
/// - The series of a `summary` are its quantiles. Its sum and count are separate families.
/// - `rejected` lists the `static` handles that could not be registered, with the number of updates
///   made through each.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, JsonEncoder, JsonSnapshot, JsonValue, ManualClock, Registry};
/// let registry = Registry::new();
/// registry.histogram("size", "Sizes.")?.record(12);
/// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
/// let now = engine.refresh();
/// let body = JsonEncoder::new().to_vec(&now);
/// let again = JsonSnapshot::parse(&body)?;
/// let JsonValue::Histogram(sizes) = &again.families[0].series[0].value else { unreachable!() };
/// assert_eq!(sizes, &*now.histogram("size")?);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct JsonEncoder {
    /// The constant text, with a placeholder for each value. A placeholder holds the value's kind
    /// and its index among the snapshot's histograms or scalars.
    template: Template<(Kind, usize)>,
    /// Compresses the buckets of histograms, reusing its buffers. `None` if there are no histograms.
    hdr: Option<HdrV2>,
}

/// The memory of the compressor of histograms.
const COMPRESSOR_BYTES: usize = 416 << 10;

/// An `f64` represents every integer up to this one exactly.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

impl JsonEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "application/json";

    /// Creates an encoder.
    pub fn new() -> Self {
        JsonEncoder::default()
    }
}

impl Encoder for JsonEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        snapshot.columns().request_hdr_buckets();
        self.template.reserve(&snapshot.columns().layout, 64, &mut sink.meter)?;
        if self.template.clear_if_stale(&snapshot.columns().layout) {
            for (index, family) in snapshot.columns().layout.families.iter().enumerate() {
                self.template.bytes.extend_from_slice(if index == 0 { b"\n" } else { b",\n" });
                render_family(&mut self.template, family);
            }
        }
        let mut kept_bytes = self.template.heap_bytes();
        if snapshot.columns().histograms.is_empty() {
            self.hdr = None;
        } else {
            kept_bytes += COMPRESSOR_BYTES;
        }
        sink.meter.keep(kept_bytes)?;

        write!(
            sink.buffer,
            "{{\"format\":\"tachometer\",\"version\":{},\"generation\":{},\"unix_time_ns\":\"{}\",\
             \"complete\":{},\"moving_shards\":{},\n\"families\":[",
            version_of(snapshot),
            snapshot.generation(),
            snapshot.unix_time().as_nanos(),
            snapshot.is_complete(),
            snapshot.moving_shards(),
        )?;
        for (bytes, (kind, index)) in self.template.parts() {
            let out = &mut *sink.buffer;
            out.extend_from_slice(bytes);
            match kind {
                Kind::Counter => write_integer(out, snapshot.columns().scalars[index]),
                Kind::UpDownCounter => write_integer(out, snapshot.columns().scalars[index] as i64),
                kind if is_histogram(kind) => {
                    let hdr = self.hdr.get_or_insert_default();
                    write_histogram(out, &snapshot.columns().histograms[index], hdr);
                }
                _ => write_float(out, f64::from_bits(snapshot.columns().scalars[index])),
            }
            sink.pause()?;
        }
        sink.buffer.extend_from_slice(self.template.tail());
        sink.buffer.extend_from_slice(b"],\n\"rejected\":[");
        comma_separated(sink.buffer, snapshot.rejected_records(), |out, (metric, count)| {
            out.extend_from_slice(b"{\"metric\":");
            write_string(out, metric);
            out.extend_from_slice(b",\"records\":");
            write_integer(out, *count);
            out.push(b'}');
        });
        sink.buffer.extend_from_slice(b"]}\n");
        Ok(())
    }
}

/// The latest version of the format.
pub const LATEST_VERSION: u64 = 2;

/// Returns the version in which `snapshot` is written: the oldest that supports all of its metric
/// types.
pub fn version_of(snapshot: &Snapshot) -> u64 {
    let mut kinds = snapshot.columns().layout.families.iter().map(|family| family.definition.kind);
    let needs_version_2 =
        |kind| matches!(kind, Kind::FloatCounter | Kind::FloatHistogram | Kind::Summary);
    if kinds.any(needs_version_2) { 2 } else { 1 }
}

/// Appends the constant text of a metric to `template`, with a placeholder for each value.
fn render_family(template: &mut Template<(Kind, usize)>, family: &FamilyLayout) {
    let FamilyLayout { definition, series, .. } = family;
    let fields = [
        ("{\"name\":", definition.name.as_str()),
        (",\"type\":", name_of(&KIND_NAMES, definition.kind)),
        (",\"unit\":", name_of(&UNIT_NAMES, definition.unit)),
        (",\"help\":", definition.help.as_str()),
    ];
    for (key, value) in fields {
        template.bytes.extend_from_slice(key.as_bytes());
        write_string(&mut template.bytes, value);
    }
    if let (Kind::Histogram, Buckets::Fixed(_) | Buckets::Compact) | (Kind::FloatHistogram, _) =
        (definition.kind, definition.buckets)
    {
        let bounds = definition.buckets.bounds(definition.unit);
        template.bytes.extend_from_slice(b",\"bounds\":[");
        comma_separated(&mut template.bytes, bounds.iter().copied(), number::write_float);
        template.bytes.push(b']');
    }

    template.bytes.extend_from_slice(b",\"series\":[");
    for (index, entry) in series.iter().enumerate() {
        let bytes = &mut template.bytes;
        bytes.extend_from_slice(if index == 0 { b"\n" } else { b",\n" });
        bytes.extend_from_slice(b"{\"labels\":{");
        comma_separated(bytes, entry.labels.iter(), |out, (name, value)| {
            write_string(out, name);
            out.push(b':');
            write_string(out, value);
        });
        // Writing to a `Vec` cannot fail.
        let _ = write!(bytes, "}},\"created_ns\":\"{}\",\"value\":", entry.created().as_nanos());
        template.push_placeholder((definition.kind, entry.value_index));
        template.bytes.push(b'}');
    }
    template.bytes.extend_from_slice(b"]}");
}

/// The names of units in JSON.
const UNIT_NAMES: [(&str, Unit); 6] = [
    ("none", Unit::None),
    ("nanoseconds", Unit::Nanoseconds),
    ("seconds", Unit::Seconds),
    ("bytes", Unit::Bytes),
    ("ratio", Unit::Ratio),
    ("billionths", Unit::Billionths),
];

/// Writes an integer, in quotes if its magnitude exceeds [`MAX_EXACT_INTEGER`].
fn write_integer(out: &mut Vec<u8>, value: impl itoa::Integer + Into<i128>) {
    if value.into().unsigned_abs() <= u128::from(MAX_EXACT_INTEGER) {
        return number::write_integer(out, value);
    }
    out.push(b'"');
    number::write_integer(out, value);
    out.push(b'"');
}

fn write_float(out: &mut Vec<u8>, value: f64) {
    if value.is_finite() {
        number::write_float(out, value)
    } else {
        write_string(out, number::non_finite_text(value))
    }
}

/// Writes the value of a histogram. For a float histogram, this includes the cumulative count at
/// each bound (its *explicit* buckets).
fn write_histogram(out: &mut Vec<u8>, histogram: &HistogramSnapshot, hdr: &mut HdrV2) {
    let Some(buckets) = histogram.explicit() else {
        return write_hdr_histogram(out, histogram, histogram.counts().pieces(), hdr);
    };
    out.extend_from_slice(b"{\"count\":");
    write_integer(out, buckets.count());
    out.extend_from_slice(b",\"sum\":");
    write_float(out, buckets.sum());
    out.extend_from_slice(b",\"cumulative\":[");
    comma_separated(out, buckets.cumulative(), |out, count| write_integer(out, *count));
    out.extend_from_slice(b"],\"detail\":");
    // The counts above are exact, so a reader needs no pieces.
    write_hdr_histogram(out, &histogram.hdr_only(), &[], hdr);
    out.push(b'}');
}

fn write_hdr_histogram(
    out: &mut Vec<u8>,
    histogram: &HistogramSnapshot,
    pieces: &[Piece],
    hdr: &mut HdrV2,
) {
    let write_optional = |out: &mut Vec<u8>, value: Option<u64>| match value {
        Some(value) => write_integer(out, value),
        None => out.extend_from_slice(b"null"),
    };
    out.extend_from_slice(b"{\"count\":");
    write_integer(out, histogram.count());
    out.extend_from_slice(b",\"sum\":\"");
    number::write_decimal(out, histogram.sum(), 1);
    out.extend_from_slice(b"\",\"min\":");
    write_optional(out, histogram.min());
    out.extend_from_slice(b",\"max\":");
    write_optional(out, histogram.max());
    out.extend_from_slice(b",\"octave_sums\":[");
    comma_separated(out, histogram.bucket_counts().octave_sums(), |out, sum| {
        out.push(b'"');
        number::write_decimal(out, sum, 1);
        out.push(b'"');
    });
    if !pieces.is_empty() {
        out.extend_from_slice(b"],\"above\":[");
        comma_separated(out, pieces, |out, piece| {
            out.push(b'[');
            comma_separated(out, [piece.above.bound, piece.count], write_integer);
            out.push(b']');
        });
    }
    out.extend_from_slice(b"],\"hdr\":\"");
    hdr.write_base64(histogram, out);
    out.extend_from_slice(b"\"}");
}
