//! StatsD (<https://github.com/statsd/statsd/blob/master/docs/metric_types.md>) and its dialect
//! DogStatsD (<https://docs.datadoghq.com/developers/dogstatsd/datagram_shell/>).
//!
//! A StatsD server sums the values it receives, so counters and histograms are sent as deltas from
//! the last delivered snapshot. The sender identifies that snapshot with
//! [`StatsdEncoder::acknowledge`].

mod bins;
mod datagrams;
mod explicit;

pub use datagrams::{Datagrams, end_of_lines};

use super::rows::{Row, Rows, SeriesName, for_each_rejected};
use super::{Encoder, Sink, number};
use crate::limits::{MAX_STATSD_LINES, MIN_STATSD_DATAGRAM_BYTES, STATSD_DATAGRAM_BYTES};
use std::io;
use std::sync::Arc;
use tachometer_engine::columns::{
    Cursor, Diff, HistogramExt as _, HistogramIncrease, SnapshotExt as _, Tracked, is_histogram,
};
use tachometer_engine::{Error, HistogramSnapshot, Kind, Snapshot, Unit};

/// Encodes the changes since the last acknowledged snapshot as StatsD lines.
///
/// Keep one encoder for each receiver and reuse it: it caches what it has rendered, and does not
/// allocate once the cache is warm (tested in `tests/it/encoding_allocations.rs`).
///
/// | Metric | Lines |
/// |---|---|
/// | Counter | `name:3\|c` with the increase, or no line if there was none. For Telegraf, see [`StatsdEncoder::whole_counters`] |
/// | Up-down counter, gauge | `name:-17\|g`, or no line if the value is not finite. StatsD, Telegraf and statsd_exporter treat a signed value as a relative change, so a negative value is preceded by `name:0\|g`, in the same datagram if both lines fit |
/// | Histogram | `name:0.0125\|h\|@0.01` for each bucket whose count increased. The value is the bucket's midpoint in the exported unit, and the sample rate is the reciprocal of the increase. Plain StatsD uses `\|ms`, and milliseconds if the histogram records nanoseconds |
/// | Float histogram | The counters `name_bucket` with an `le` label, `name_sum` and `name_count`, which are exact. If all new values are known individually, also the lines of a histogram |
/// | Summary | Its quantiles and `name_sum` as gauges, and `name_count` as a counter |
///
/// # Histogram accuracy
///
/// DogStatsD receives exact counts, and each value is accurate to within its bucket (0.8% at two
/// significant figures). If a delta has more than
/// [`MAX_STATSD_LINES`](crate::limits::MAX_STATSD_LINES) buckets, they are merged into coarser
/// ones, and each is sent with the mean of the merged values. For values that span three orders of
/// magnitude, the error stays below 5%.
///
/// StatsD computes a timer's mean and percentiles from the lines, and ignores their sample rates.
/// For plain StatsD, the encoder therefore makes each line represent the same number of
/// observations, give or take one, and writes no more lines than the delta has observations. The
/// timer's `sum` and `std` describe the lines rather than the observations, which the protocol
/// cannot avoid. The resolution of tail quantiles is limited by the maximum of 128 lines.
///
/// Telegraf computes percentiles from roughly the last `percentile_limit` values, so the encoder
/// does not send neighboring buckets consecutively. Raise that limit if you record far more values
/// per interval.
///
/// # Labels
///
/// Labels become tags, such as `|#path:/a,peer:n1`. Characters that would end a tag (commas, `|`
/// and control characters) are replaced by `_`, and a `:` in a metric name by `.`.
///
/// Plain StatsD has no tags, so labels are appended to the name, as in `name.path._a.peer.n1`.
/// Every character other than ASCII letters, digits, `-` and `_` is replaced by `_`.
///
/// Labels with empty values are omitted. If these rules make two series identical, a `collision`
/// tag keeps them distinct. A series that is too long for a datagram has that tag in place of its
/// labels.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, ManualClock, Registry, StatsdEncoder};
/// let registry = Registry::new();
/// let requests = registry.metric("requests_total", "Requests.").label("path", "/a").counter()?;
/// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
/// let mut encoder = StatsdEncoder::new();
/// requests.add(3);
/// let now = engine.refresh();
/// let body = encoder.to_vec(&now);
/// assert_eq!(body, b"requests_total:3|c|#path:/a\n");
/// for datagram in encoder.datagrams(&body) {
///     // socket.send(datagram)?;
/// }
/// encoder.acknowledge(&now); // marks the data as sent
/// requests.add(2);
/// assert_eq!(encoder.to_vec(&engine.refresh()), b"requests_total:2|c|#path:/a\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct StatsdEncoder {
    dialect: Dialect,
    datagram_bytes: usize,
    /// The name and labels of each series, rendered once for each set of series.
    rows: Rows,
    /// The `le` labels of each family. See [`Dialect::bucket_labels`].
    bucket_labels: Vec<Vec<String>>,
    /// Remembers the last acknowledged snapshot, from which deltas are computed.
    cursor: Cursor,
    /// The name and update count of each `static` handle that could not be registered, as of the
    /// last acknowledged snapshot.
    sent_rejected: Vec<(String, u64)>,
    /// A reusable buffer for the delta of one histogram.
    increase: HistogramIncrease,
}

/// The settings that determine how values are written.
#[derive(Clone, Copy, Debug)]
struct Dialect {
    /// Whether this is plain StatsD rather than DogStatsD.
    is_plain: bool,
    /// See [`StatsdEncoder::whole_counters`].
    whole_counters: bool,
    /// The StatsD type of histogram lines: `h`, `d` or `ms`.
    histogram_type: &'static str,
}

impl Default for StatsdEncoder {
    #[inline]
    fn default() -> Self {
        StatsdEncoder::new()
    }
}

impl StatsdEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; charset=utf-8";

    /// Creates an encoder for DogStatsD. Its first delta includes everything since each series
    /// started, but not a total with which a series began.
    #[inline]
    pub fn new() -> Self {
        StatsdEncoder {
            dialect: Dialect { is_plain: false, whole_counters: false, histogram_type: "h" },
            datagram_bytes: STATSD_DATAGRAM_BYTES,
            rows: Rows::default(),
            bucket_labels: Vec::new(),
            cursor: Cursor::new(Tracked::Values),
            sent_rejected: Vec::new(),
            increase: HistogramIncrease::default(),
        }
    }

    /// Creates an encoder for plain StatsD, which has no tags.
    #[inline]
    pub fn plain() -> Self {
        let dialect = Dialect { is_plain: true, whole_counters: false, histogram_type: "ms" };
        StatsdEncoder { dialect, ..StatsdEncoder::new() }
    }

    /// Sends histograms as DogStatsD distributions (`|d`), which are aggregated across hosts. This
    /// has no effect on plain StatsD.
    #[inline]
    pub fn distributions(mut self) -> Self {
        if !self.dialect.is_plain {
            self.dialect.histogram_type = "d";
        }
        self
    }

    /// Sends counters as whole numbers in their exported unit, and carries the remainder over to a
    /// later delta.
    ///
    /// Use this with Telegraf, which truncates the value of each line and would otherwise lose
    /// increments of less than one second, for example.
    #[inline]
    pub fn whole_counters(mut self) -> Self {
        self.dialect.whole_counters = true;
        self
    }

    /// Sets the maximum datagram size in bytes. The default is [`STATSD_DATAGRAM_BYTES`].
    ///
    /// # Errors
    ///
    /// Returns an error if `bytes` is less than [`MIN_STATSD_DATAGRAM_BYTES`].
    #[inline]
    pub fn datagram_bytes(mut self, bytes: usize) -> Result<Self, Error> {
        if bytes < MIN_STATSD_DATAGRAM_BYTES {
            return Err(Error::InvalidSetting {
                setting: "datagram_bytes",
                reason: format!("{bytes} is below the minimum of {MIN_STATSD_DATAGRAM_BYTES}"),
            });
        }
        self.datagram_bytes = bytes;
        self.rows = Rows::default();
        Ok(self)
    }

    /// Marks `snapshot` as sent, so that the next delta starts from it.
    ///
    /// Without this call, the next delta includes the same changes again, so a failed send loses no
    /// data.
    #[inline]
    pub fn acknowledge(&mut self, snapshot: &Arc<Snapshot>) {
        self.cursor.advance(snapshot);
        snapshot.rejected_records().clone_into(&mut self.sent_rejected);
    }

    /// Splits this encoder's output into datagrams, without splitting any line.
    #[inline]
    pub fn datagrams<'a>(&self, lines: &'a [u8]) -> Datagrams<'a> {
        Datagrams::new(lines, self.datagram_bytes)
    }

    #[inline]
    fn render_layout_if_changed(&mut self, snapshot: &Snapshot) {
        // The space that a line needs in addition to the name and labels: for the value, type and
        // sample rate, or for the suffix and `le` label of a float histogram.
        const RESERVED_BYTES: usize = 96;
        let layout = &snapshot.columns().layout;
        let dialect = self.dialect;
        let max_bytes = self.datagram_bytes - RESERVED_BYTES;
        if self.rows.render_layout(layout, max_bytes, |out, series| dialect.write_key(out, series))
        {
            let families = layout.families.iter();
            self.bucket_labels =
                families.map(|family| dialect.bucket_labels(&family.definition)).collect();
        }
    }
}

impl Dialect {
    /// Writes the name and labels of a series.
    #[inline]
    fn write_key(self, out: &mut Vec<u8>, series: SeriesName<'_>) {
        if self.is_plain { write_dotted_name(out, series) } else { write_tagged_name(out, series) }
    }

    /// Returns a writer for the lines of one series. `key` is the rendered name and labels,
    /// and `name_len` is the length of the name.
    #[inline]
    fn writer<'a>(self, out: &'a mut Vec<u8>, key: &'a [u8], name_len: usize) -> LineWriter<'a> {
        let (name, labels) = key.split_at(name_len);
        let (path, tags) = if self.is_plain { (labels, &[][..]) } else { (&[][..], labels) };
        LineWriter { out, name, path, tags, is_plain: self.is_plain }
    }

    /// Writes the lines of a series that is not a histogram.
    #[inline]
    fn write_scalar(
        &self,
        snapshot: &Snapshot,
        diff: Diff<'_>,
        row: &Row,
        writer: &mut LineWriter<'_>,
    ) {
        match row.kind {
            Kind::Counter => {
                let increase = diff.counter(row.value_index);
                // For whole counters, round both totals down to the exported unit before
                // subtracting, which carries the remainder over. Otherwise, scale the difference.
                let (step, divisor) = if self.whole_counters {
                    (row.unit.divisor(), 1)
                } else {
                    (1, row.unit.divisor())
                };
                let delta = increase.to / step - increase.from / step;
                if delta > 0 {
                    writer.write("c", 1, |out| number::write_decimal(out, delta.into(), divisor));
                }
            }
            Kind::FloatCounter => {
                let family = &snapshot.columns().layout.families[row.family];
                let increase = if family.series[0].is_summary_sum() {
                    diff.signed_sum(row.value_index)
                } else {
                    diff.float_counter(row.value_index)
                };
                let delta = self.float_amount(increase.amount(), increase.from, increase.to);
                if let Some(delta) = delta {
                    writer.write("c", 1, |out| number::write_float(out, delta));
                }
            }
            _ => self.write_gauge(snapshot.columns().scalars[row.value_index], row, writer),
        }
    }

    /// Returns the increment to send for a float total, or `None` if the increment is zero or not
    /// finite. `from` is the earlier total, `to` the current total, and `amount` the increase.
    #[inline]
    fn float_amount(&self, amount: f64, from: f64, to: f64) -> Option<f64> {
        let amount = if self.whole_counters { to.trunc() - from.trunc() } else { amount };
        (amount.is_finite() && amount != 0.0).then_some(amount)
    }

    #[inline]
    fn write_gauge(&self, bits: u64, row: &Row, writer: &mut LineWriter<'_>) {
        let value = number::exported_value(bits, row.kind, row.unit);
        if !value.is_finite() {
            return;
        }
        // A receiver treats a signed value as a relative change, so set the gauge to zero first.
        if value.is_sign_negative() {
            writer.write("g", 1, |out| out.push(b'0'));
        }
        writer.write("g", 1, |out| _ = number::write_if_finite(out, bits, row.kind, row.unit));
    }

    /// Writes the lines for a histogram's increase. `octaves` yields the added counts of each
    /// power-of-two bucket range, and `current` is the cumulative histogram.
    #[inline]
    fn write_histogram<'a>(
        &self,
        current: &HistogramSnapshot,
        octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
        writer: &mut LineWriter<'_>,
    ) {
        let hdr = current.hdr_only();
        let Some(extremes) = hdr.min().zip(hdr.max()) else { return };
        // The timers of plain StatsD are in milliseconds.
        let divisor = match current.unit() {
            Unit::Nanoseconds if self.is_plain => 1_000_000,
            unit => unit.divisor(),
        };

        // The value and count of each line. Unused entries keep a count of zero.
        let mut lines = [(0, 0); MAX_STATSD_LINES];
        let mut len = 0;
        let push_line = |value: u64, count| {
            lines[len] = (value, count);
            len += 1;
        };
        if self.is_plain {
            bins::by_rank(current.precision(), octaves, extremes, push_line);
        } else {
            bins::by_bucket(current.precision(), octaves, extremes, push_line);
        }

        // Telegraf computes percentiles from the latest values, so avoid sending them in order.
        for (value, count) in bins::bit_reversed(&lines).filter(|(_, count)| *count > 0) {
            let kind = self.histogram_type;
            writer.write(kind, count, |out| number::write_decimal(out, value.into(), divisor));
        }
    }
}

impl Encoder for StatsdEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    #[inline]
    fn is_delta(&self) -> bool {
        true
    }

    #[inline]
    fn acknowledge(&mut self, snapshot: &Arc<Snapshot>) {
        StatsdEncoder::acknowledge(self, snapshot);
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        snapshot.columns().request_hdr_buckets();
        self.render_layout_if_changed(snapshot);
        let dialect = self.dialect;
        let columns = snapshot.columns();
        let diff = self.cursor.diff(snapshot);
        let increase = &mut self.increase;
        for (key, row) in self.rows.parts() {
            let name_len = columns.layout.families[row.family].definition.name.len();
            let writer = &mut dialect.writer(sink.buffer, key, name_len);
            if is_histogram(row.kind) {
                let current = &columns.histograms[row.value_index];
                diff.histogram(row.value_index, increase);
                if increase.count() > 0 && increase.is_hdr_complete() {
                    dialect.write_histogram(current, increase.octaves(), writer);
                }
                if let Some(explicit) = current.explicit() {
                    let labels = &self.bucket_labels[row.family];
                    dialect.write_explicit(increase, explicit.sum(), labels, writer);
                }
            } else {
                dialect.write_scalar(snapshot, diff, &row, writer);
            }
            sink.pause()?;
        }

        for_each_rejected(snapshot, |series, index, count| {
            let (name, _) = &snapshot.rejected_records()[index];
            let sent = self.sent_rejected.get(index).filter(|(sent_name, _)| sent_name == name);
            let delta = count.saturating_sub(sent.map_or(0, |(_, sent_count)| *sent_count));
            if delta > 0 {
                let mut key = Vec::new();
                dialect.write_key(&mut key, series);
                let mut writer = dialect.writer(sink.buffer, &key, series.name.len());
                writer.write("c", 1, |out| number::write_integer(out, delta));
            }
        });
        Ok(())
    }
}

/// Writes the lines of one series.
struct LineWriter<'a> {
    out: &'a mut Vec<u8>,
    name: &'a [u8],
    /// The labels as a suffix of the name, for plain StatsD.
    path: &'a [u8],
    /// The labels as tags, for DogStatsD.
    tags: &'a [u8],
    is_plain: bool,
}

impl LineWriter<'_> {
    /// Writes one line for a value that occurred `count` times. `kind` is the StatsD type, such as
    /// `c` or `g`.
    #[inline]
    fn write(&mut self, kind: &str, count: u64, write_value: impl FnOnce(&mut Vec<u8>)) {
        self.out.extend_from_slice(self.name);
        self.out.extend_from_slice(self.path);
        self.out.push(b':');
        write_value(self.out);
        self.out.push(b'|');
        self.out.extend_from_slice(kind.as_bytes());
        if count > 1 {
            self.out.extend_from_slice(b"|@");
            bins::write_rate(self.out, count);
        }
        self.out.extend_from_slice(self.tags);
        self.out.push(b'\n');
    }
}

/// Writes `name|#label:value,label:value`.
#[inline]
fn write_tagged_name(out: &mut Vec<u8>, series: SeriesName<'_>) {
    out.extend(series.name.bytes().map(|byte| if byte == b':' { b'.' } else { byte }));
    let mut separator = &b"|#"[..];
    for (name, value) in series.non_empty_labels() {
        out.extend_from_slice(separator);
        out.extend_from_slice(name.as_bytes());
        out.push(b':');
        for c in value.chars() {
            match c {
                ',' | '|' => out.push(b'_'),
                c if c.is_control() => out.push(b'_'),
                c => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        separator = b",";
    }
}

/// Writes `name.label.value.label.value`.
#[inline]
fn write_dotted_name(out: &mut Vec<u8>, series: SeriesName<'_>) {
    let sanitize =
        |byte: u8| if byte.is_ascii_alphanumeric() || byte == b'-' { byte } else { b'_' };
    out.extend(series.name.bytes().map(sanitize));
    for text in series.non_empty_labels().flat_map(|(name, value)| [name, value]) {
        out.push(b'.');
        // Emit one replacement per character, not per byte.
        let is_char_start = |byte: &u8| byte & 0xC0 != 0x80;
        out.extend(text.bytes().filter(is_char_start).map(sanitize));
    }
}
