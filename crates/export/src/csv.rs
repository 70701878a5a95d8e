//! Comma-separated values (RFC 4180): one row for each statistic of each series.

use super::escape::prometheus_labels;
use super::quantiles::{Quantiles, Statistic, with_quantiles};
use super::rows::{Rows, SeriesName, bound_texts, for_each_rejected};
use super::{Encoder, KIND_NAMES, Sink, name_of, number};
use std::io;
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::{Kind, Snapshot, Unit};

/// Encodes snapshots as comma-separated values.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm
/// (tested in `tests/it/encoding_allocations.rs`).
///
/// The first row is the header. Every other row holds one statistic of one series. Rows end in
/// CRLF. A field that contains a comma, a quote or a line break is quoted, and its quotes are
/// doubled.
///
/// | Column | Content |
/// |---|---|
/// | `unix_time_ns` | The snapshot's timestamp, in nanoseconds since the Unix epoch |
/// | `name` | The metric name |
/// | `type` | `counter`, `up_down_counter`, `gauge`, `info`, `state_set`, `histogram` or `summary` |
/// | `unit` | The value's unit: `seconds`, `bytes`, `ratio`, or empty |
/// | `labels` | For example `path="/a",peer="n1"`, with backslashes, quotes and newlines escaped as in Prometheus text |
/// | `statistic` | `value`, or for a histogram `count`, `sum`, `min`, `max`, `p50`, `p90`, `p99`, `p999` or `hdr`; for a float histogram also a cumulative count for each bound, such as `le_0.5` |
/// | `value` | A decimal number, exact for all counted values; `NaN`, `+Inf` or `-Inf` for a float that is not finite |
///
/// A float histogram has no `min`, `max`, quantile or `hdr` rows if some of its values are known
/// only by their bucket. An empty histogram has only `count` and `sum`. The `hdr` row contains all
/// buckets, and is written only if enabled with
#[cfg_attr(feature = "json", doc = "[`CsvEncoder::with_hdr`].")]
#[cfg_attr(not(feature = "json"), doc = "`CsvEncoder::with_hdr` (feature `json`).")]
///
/// ```
/// use std::time::Duration;
/// use tachometer::{CsvEncoder, Encoder, Engine, ManualClock, Registry};
/// let registry = Registry::new();
/// registry.metric("requests_total", "Requests.").label("path", "/a").counter()?.add(3);
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let body = CsvEncoder::new().to_vec(&engine.refresh());
/// let rows: Vec<_> = std::str::from_utf8(&body).unwrap().lines().collect();
/// assert_eq!(rows[0], "unix_time_ns,name,type,unit,labels,statistic,value");
/// assert_eq!(rows[1], r#"1700000000000000000,requests_total,counter,,"path=""/a""",value,3"#);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct CsvEncoder {
    /// The columns that identify each series, rendered once for each set of series.
    rows: Rows,
    quantiles: Quantiles,
    /// For each family of float histograms, the `statistic` column of each bucket, such as
    /// `le_0.5`.
    bucket_names: Vec<Vec<String>>,
    /// The snapshot's encoded timestamp and a comma, which start every row.
    row_start: Vec<u8>,
    /// Writes the `hdr` rows, if they are enabled.
    #[cfg(feature = "json")]
    hdr: Option<tachometer_engine::columns::hdr_v2::HdrV2>,
}

impl CsvEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/csv; charset=utf-8; header=present";

    /// Sets whether each histogram has an `hdr` row, which holds its buckets in HdrHistogram's
    /// compressed V2 format, encoded as Base64.
    ///
    /// These buckets are in the *recorded* unit, for example nanoseconds when the `unit` column is
    /// `seconds`.
    #[cfg(feature = "json")]
    #[inline]
    pub fn with_hdr(mut self, hdr: bool) -> Self {
        self.hdr = hdr.then(Default::default);
        self
    }
}

with_quantiles!(CsvEncoder, "p999");

impl Encoder for CsvEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        snapshot.columns().request_hdr_buckets();
        let layout = &snapshot.columns().layout;
        self.rows.reserve(layout, 32, &mut sink.meter)?;
        if self.rows.render_layout(layout, usize::MAX, write_series_name) {
            let name = |bound| format!("le_{bound}");
            self.bucket_names = bound_texts(layout, |kind| kind == Kind::FloatHistogram, name);
        }
        sink.meter.keep(self.rows.heap_bytes())?;

        self.row_start.clear();
        number::write_decimal(&mut self.row_start, snapshot.unix_time().as_nanos(), 1);
        self.row_start.push(b',');
        sink.buffer.extend_from_slice(b"unix_time_ns,name,type,unit,labels,statistic,value\r\n");
        for (series_name, row) in self.rows.parts() {
            let out = &mut *sink.buffer;
            let begin_row = |out: &mut Vec<u8>, statistic: &str| {
                for part in [&self.row_start[..], series_name, statistic.as_bytes(), b","] {
                    out.extend_from_slice(part);
                }
            };
            if is_histogram(row.kind) {
                let histogram = &*snapshot.columns().histograms[row.value_index];
                let mut write = |name: &str, value: Statistic| {
                    begin_row(out, name);
                    value.write(out);
                    out.extend_from_slice(b"\r\n");
                };
                write("count", Statistic::count(histogram.count()));
                self.quantiles.write_statistics(histogram, None, &mut write);
                let counts = snapshot.columns().cumulative(row.value_index);
                for (name, &count) in self.bucket_names[row.family].iter().zip(counts) {
                    write(name, Statistic::count(count));
                }
                #[cfg(feature = "json")]
                if let Some(hdr) = &mut self.hdr
                    && tachometer_engine::columns::HistogramExt::is_hdr_complete(histogram)
                {
                    begin_row(out, "hdr");
                    hdr.write_base64(histogram, out);
                    out.extend_from_slice(b"\r\n");
                }
            } else {
                let bits = snapshot.columns().scalars[row.value_index];
                begin_row(out, "value");
                if !number::write_if_finite(out, bits, row.kind, row.unit) {
                    out.extend_from_slice(number::non_finite_text(f64::from_bits(bits)).as_bytes());
                }
                out.extend_from_slice(b"\r\n");
            }
            sink.pause()?;
        }

        for_each_rejected(snapshot, |series, _, count| {
            sink.buffer.extend_from_slice(&self.row_start);
            write_series_name(sink.buffer, series);
            sink.buffer.extend_from_slice(b"value,");
            number::write_integer(sink.buffer, count);
            sink.buffer.extend_from_slice(b"\r\n");
        });
        Ok(())
    }
}

/// Writes the columns that identify a series: `name,type,unit,labels,`.
#[inline]
fn write_series_name(out: &mut Vec<u8>, series: SeriesName<'_>) {
    let unit = Unit::suffix(series.unit).unwrap_or("");
    // CSV writes integers and floats alike, so `float_counter` becomes `counter`, and
    // `float_histogram` becomes `histogram`.
    let kind = name_of(&KIND_NAMES, series.kind).trim_start_matches("float_");
    for text in [series.name, kind, unit] {
        out.extend_from_slice(text.as_bytes());
        out.push(b',');
    }

    let mut labels = Vec::new();
    prometheus_labels(&mut labels, series.labels());
    if !labels.is_empty() {
        out.push(b'"');
        for byte in labels {
            out.push(byte);
            // A quote within a quoted field is doubled.
            if byte == b'"' {
                out.push(byte);
            }
        }
        out.push(b'"');
    }
    out.push(b',');
}
