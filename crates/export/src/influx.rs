//! The InfluxDB line protocol
//! (<https://docs.influxdata.com/influxdb/v1/write_protocols/line_protocol_reference/>), which
//! InfluxDB 1.x accepts at `/write`, 2.x at `/api/v2/write`, and VictoriaMetrics at both.

use super::quantiles::{Quantiles, Statistic, with_quantiles};
use super::rows::{Row, Rows, SeriesName, bound_texts, for_each_rejected};
use super::{Encoder, Sink, number};
use crate::limits::MAX_INFLUX_KEY_BYTES;
use std::io::{self, Write as _};
use tachometer_engine::columns::{Cursor, SnapshotExt as _, Tracked, is_histogram};
use tachometer_engine::{Kind, Snapshot};

/// Encodes snapshots in the InfluxDB line protocol.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm
/// (tested in `tests/it/encoding_allocations.rs`).
///
/// Each series becomes one line. The metric name is the measurement, and labels are tags. The
/// timestamp is the snapshot's, in nanoseconds (precision `ns`, the default for `/write` and
/// `/api/v2/write`).
///
/// | Metric | Fields |
/// |---|---|
/// | Counter, up-down counter | `value`, an integer; a float in seconds if the metric counts nanoseconds |
/// | Gauge, float counter | `value`, a float |
/// | Histogram | `count`, an integer; `sum`, `min`, `max`, `p50`, `p90`, `p99` and `p999`, floats in the exported unit; with [`InfluxEncoder::with_buckets`], also a cumulative integer count for each bound, such as `le_0.005` |
/// | Float histogram | The same, always with the counts at its bounds. The minimum, maximum and quantiles are omitted if, for some of the values, only the bucket is known |
///
/// In a push target, a histogram's minimum, maximum and quantiles cover the values since the
/// previous push, and are omitted if there are no such values. The count and sum are always totals.
///
/// The protocol cannot represent everything, so the encoder makes these adjustments:
///
/// - A field whose value is not finite is omitted. For a gauge, the whole line is omitted.
/// - An empty histogram has only `count` and `sum`.
/// - A counter above `i64::MAX` is written as a float, because InfluxDB does not support unsigned
///   integers by default. InfluxDB rejects that line if the field was previously an integer.
/// - A label with an empty value is omitted.
/// - A control character is replaced by its escape sequence. For example, a newline becomes the two
///   characters `\n`.
/// - An underscore is inserted after a backslash that precedes a comma, a space, an equals sign or
///   the end of the value. Parsers disagree on what such a backslash escapes, and VictoriaMetrics
///   reads two consecutive backslashes as one.
/// - An underscore is appended to the label names that InfluxDB reserves: `time`, `_field` and
///   `_measurement`.
///
/// If these adjustments make two series identical, a `collision` tag keeps them distinct. A series
/// whose labels exceed [`MAX_INFLUX_KEY_BYTES`] has that tag in place of its labels.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, InfluxEncoder, ManualClock, Registry};
/// let registry = Registry::new();
/// registry.metric("requests_total", "Requests.").label("path", "/a b").counter()?.add(3);
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let body = InfluxEncoder::new().to_vec(&engine.refresh());
/// assert_eq!(body, b"requests_total,path=/a\\ b value=3i 1700000000000000000\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct InfluxEncoder {
    /// The measurement and tags of each series, rendered once for each set of series.
    rows: Rows,
    quantiles: Quantiles,
    /// The previously pushed histograms, which are subtracted from the current ones. `None` unless
    /// the encoder is used for pushing.
    previous_push: Option<Cursor>,
    /// See [`InfluxEncoder::with_buckets`].
    writes_buckets: bool,
    /// For each family, the field keys of its buckets, such as `,le_0.005=`. The list is empty if
    /// the family's buckets are not written.
    bucket_keys: Vec<Vec<String>>,
    /// The suffix of every line: a space, the snapshot's timestamp and a newline.
    line_end: Vec<u8>,
}

/// The tag names that InfluxDB reserves.
const RESERVED_TAGS: [&str; 3] = ["time", "_field", "_measurement"];
/// The latest timestamp that InfluxDB can store, in nanoseconds since the Unix epoch.
const MAX_TIMESTAMP_NS: u128 = i64::MAX as u128 - 1;

impl InfluxEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; charset=utf-8";

    /// Sets whether histograms include a cumulative count field for each bound of their
    /// [`Buckets`](tachometer_engine::Buckets).
    #[inline]
    pub fn with_buckets(mut self, buckets: bool) -> Self {
        self.writes_buckets = buckets;
        self.rows.invalidate();
        self
    }
}

with_quantiles!(InfluxEncoder, "p999");

impl Encoder for InfluxEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    #[inline]
    fn prepare_for_push(&mut self) {
        self.previous_push.get_or_insert_with(|| Cursor::new(Tracked::Histograms));
    }

    #[inline]
    fn has_independent_lines(&self) -> bool {
        true
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        snapshot.columns().request_hdr_buckets();
        let layout = &snapshot.columns().layout;
        if self.rows.render_layout(layout, MAX_INFLUX_KEY_BYTES, write_series_key) {
            let has_bucket_fields =
                |kind| kind == Kind::FloatHistogram || (self.writes_buckets && is_histogram(kind));
            self.bucket_keys =
                bound_texts(layout, has_bucket_fields, |bound| format!(",le_{bound}="));
        }

        self.line_end.clear();
        writeln!(self.line_end, " {}", snapshot.unix_time().as_nanos().min(MAX_TIMESTAMP_NS))?;

        let diff = self.previous_push.as_mut().map(|cursor| cursor.diff(snapshot));
        for (series_key, row) in self.rows.parts() {
            let out = &mut *sink.buffer;
            let line_start = out.len();
            out.extend_from_slice(series_key);
            if is_histogram(row.kind) {
                let histogram = &*snapshot.columns().histograms[row.value_index];
                out.extend_from_slice(b"count=");
                write_unsigned(out, histogram.count());
                let earlier = diff.and_then(|diff| diff.earlier_histogram(row.value_index));
                self.quantiles.write_statistics(histogram, earlier, |name, value| {
                    write_statistic(out, name, value);
                });
                let counts = snapshot.columns().cumulative(row.value_index);
                for (key, &count) in self.bucket_keys[row.family].iter().zip(counts) {
                    out.extend_from_slice(key.as_bytes());
                    write_unsigned(out, count);
                }
            } else if !write_scalar(out, snapshot.columns().scalars[row.value_index], &row) {
                out.truncate(line_start);
                continue;
            }
            out.extend_from_slice(&self.line_end);
            sink.pause()?;
        }
        if let Some(cursor) = &mut self.previous_push {
            cursor.advance(snapshot);
        }

        for_each_rejected(snapshot, |series, _, count| {
            write_series_key(sink.buffer, series);
            sink.buffer.extend_from_slice(b"value=");
            write_unsigned(sink.buffer, count);
            sink.buffer.extend_from_slice(&self.line_end);
        });
        Ok(())
    }
}

/// Writes the start of a line: `measurement,tag=value `.
#[inline]
fn write_series_key(out: &mut Vec<u8>, series: SeriesName<'_>) {
    out.extend_from_slice(series.name.as_bytes());
    for (name, value) in series.non_empty_labels() {
        out.push(b',');
        out.extend_from_slice(series.unreserved_name(name, &RESERVED_TAGS).as_bytes());
        out.push(b'=');
        write_tag_value(out, value);
    }
    out.push(b' ');
}

/// Writes a label value with the escapes and adjustments that [`InfluxEncoder`] describes.
#[inline]
fn write_tag_value(out: &mut Vec<u8>, value: &str) {
    let mut follows_backslash = false;
    for c in value.chars() {
        let needs_escape = matches!(c, ',' | ' ' | '=');
        if needs_escape && follows_backslash {
            out.push(b'_');
        }
        follows_backslash = c == '\\';
        match c {
            _ if needs_escape => out.extend_from_slice(&[b'\\', c as u8]),
            _ if c.is_control() => out.extend(c.escape_default().map(|c| c as u8)),
            _ => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    if follows_backslash {
        out.push(b'_');
    }
}

/// Writes `value` as an integer, which has the suffix `i`, if it fits in an `i64`. Otherwise omits
/// the suffix, which makes the value a float.
#[inline]
fn write_unsigned(out: &mut Vec<u8>, value: u64) {
    number::write_integer(out, value);
    if i64::try_from(value).is_ok() {
        out.push(b'i');
    }
}

#[inline]
fn write_statistic(out: &mut Vec<u8>, name: &str, value: Statistic) {
    if value.is_finite() {
        out.push(b',');
        out.extend_from_slice(name.as_bytes());
        out.push(b'=');
        value.write(out);
    }
}

/// Writes the `value` field of a counter, up-down counter or gauge, whose raw value is `bits`.
/// Returns `false` if the value is not finite, in which case the caller must discard the line.
#[inline]
fn write_scalar(out: &mut Vec<u8>, bits: u64, row: &Row) -> bool {
    out.extend_from_slice(b"value=");
    match row.kind {
        Kind::Counter if row.unit.divisor() == 1 => write_unsigned(out, bits),
        Kind::UpDownCounter if row.unit.divisor() == 1 => {
            number::write_integer(out, bits as i64);
            out.push(b'i');
        }
        _ => return number::write_if_finite(out, bits, row.kind, row.unit),
    }
    true
}
