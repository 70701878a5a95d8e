//! StatsD (<https://github.com/statsd/statsd/blob/master/docs/metric_types.md>) and its dialect DogStatsD
//! (<https://docs.datadoghq.com/developers/dogstatsd/datagram_shell/>).
//!
//! A StatsD server adds up what it receives, so counters and histograms are sent as differences to the last snapshot that was
//! delivered. The sender tells which one that was: see [`StatsdEncoder::acknowledge`].

mod bins;
mod datagrams;

pub use datagrams::{Datagrams, end_of_lines};

use super::cells::Difference;
use super::matches::Matches;
use super::rows::{Named, Row, Rows, rejected};
use super::{Encoder, Sink, number};
use crate::limits::{MAX_STATSD_LINES, MIN_STATSD_DATAGRAM_BYTES, STATSD_DATAGRAM_BYTES};
use std::io;
use std::sync::Arc;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Error, HistogramSnapshot, Kind, Snapshot, Unit};

/// Encodes the changes since the last acknowledged snapshot as StatsD lines.
///
/// Keep one encoder for each receiver and reuse it: it caches what it has rendered, and does not
/// allocate once the cache is warm (tested in `tests/it/encoding_allocations.rs`).
///
/// | Metric | Lines |
/// |---|---|
/// | Counter | `name:3\|c` with the increase, or no line if there was none. For Telegraf, see [`StatsdEncoder::whole_counters`] |
/// | Up-down counter, gauge | `name:-17\|g`, or no line if the value is not finite. StatsD, Telegraf and statsd_exporter treat a signed value as a relative change, so a negative value is preceded by `name:0\|g` in the same datagram |
/// | Histogram | `name:0.0125\|h\|@0.01` for each bucket whose count increased. The value is the bucket's midpoint in the exported unit, and the sample rate is the reciprocal of the increase. Plain StatsD uses `\|ms`, and milliseconds if the histogram records nanoseconds |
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
/// let page = encoder.to_vec(&now);
/// assert_eq!(page, b"requests_total:3|c|#path:/a\n");
/// for datagram in encoder.datagrams(&page) {
///     // socket.send(datagram)?;
/// }
/// encoder.acknowledge(&now); // marks the data as sent
/// requests.add(2);
/// assert_eq!(encoder.to_vec(&engine.refresh()), b"requests_total:2|c|#path:/a\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct StatsdEncoder {
    plain: bool,
    whole_counters: bool,
    /// The type of histograms.
    histogram: &'static str,
    datagram_bytes: usize,
    rows: Rows,
    sent: Option<Arc<Snapshot>>,
    /// Where each series was in that.
    matches: Matches,
    difference: Difference,
}

impl Default for StatsdEncoder {
    fn default() -> Self {
        StatsdEncoder::new()
    }
}

impl StatsdEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; charset=utf-8";

    /// Creates an encoder for DogStatsD. Its first delta includes everything since each series
    /// started.
    pub fn new() -> Self {
        StatsdEncoder {
            plain: false,
            whole_counters: false,
            histogram: "h",
            datagram_bytes: STATSD_DATAGRAM_BYTES,
            rows: Rows::default(),
            sent: None,
            matches: Matches::default(),
            difference: Difference::default(),
        }
    }

    /// Creates an encoder for plain StatsD, which has no tags.
    pub fn plain() -> Self {
        StatsdEncoder { plain: true, histogram: "ms", ..StatsdEncoder::new() }
    }

    /// Sends histograms as DogStatsD distributions (`|d`), which are aggregated across hosts. This
    /// has no effect on plain StatsD.
    pub fn distributions(mut self) -> Self {
        if !self.plain {
            self.histogram = "d";
        }
        self
    }

    /// Sends counters as whole numbers in their exported unit, and carries the remainder over to a
    /// later delta.
    ///
    /// Use this with Telegraf, which truncates the value of each line and would otherwise lose
    /// increments of less than one second, for example.
    pub fn whole_counters(mut self) -> Self {
        self.whole_counters = true;
        self
    }

    /// Sets the maximum datagram size in bytes. The default is [`STATSD_DATAGRAM_BYTES`].
    ///
    /// # Errors
    ///
    /// Returns an error if `bytes` is less than [`MIN_STATSD_DATAGRAM_BYTES`].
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
    pub fn acknowledge(&mut self, snapshot: &Arc<Snapshot>) {
        self.sent = Some(Arc::clone(snapshot));
    }

    /// Splits this encoder's output into datagrams, without splitting any line.
    pub fn datagrams<'a>(&self, page: &'a [u8]) -> Datagrams<'a> {
        Datagrams::new(page, self.datagram_bytes)
    }

    fn fit(&mut self, snapshot: &Snapshot) {
        // Room for value, type and sample rate beside the name and tags.
        const ROOM: usize = 96;
        let identity = if self.plain { dotted } else { tagged };
        self.rows.fit(&snapshot.columns().layout, self.datagram_bytes - ROOM, identity);
        if let Some(sent) = &self.sent {
            self.matches.compare(&sent.columns().layout, &snapshot.columns().layout);
        }
    }

    fn series(
        &self,
        snapshot: &Snapshot,
        row: &Row,
        difference: &mut Difference,
        line: &mut Line<'_>,
    ) {
        let sent = self.sent.as_ref();
        match row.kind {
            Kind::Histogram => {
                let now = &snapshot.columns().histograms[row.at];
                let then = self.matches.histogram(row.at, |at| sent?.columns().histograms.get(at));
                if then.is_some_and(|then| Arc::ptr_eq(now, then)) {
                    return;
                }
                // Its first duration may have changed its unit in between.
                let rescaled = then.and_then(|then| then.to_billionths(now.unit()));
                let then = rescaled.as_ref().or(then.map(Arc::as_ref));
                // A histogram whose counts fell was reset: it counts as a whole.
                if !then.is_some_and(|then| difference.fill(now, then)) {
                    difference.fill_whole(now);
                }
                self.histogram(now, difference.octaves(), line);
            }
            Kind::Counter => {
                let now = snapshot.columns().scalars[row.at];
                let then =
                    sent.and_then(|sent| self.matches.scalar(row.at, &sent.columns().scalars));
                let then = then.unwrap_or(0);
                let (part, divisor) = match self.whole_counters {
                    true => (row.unit.divisor(), 1),
                    false => (1, row.unit.divisor()),
                };
                // A counter that fell was reset.
                let rose = now / part - if now < then { 0 } else { then / part };
                if rose > 0 {
                    line.write("c", |out| number::decimal(out, rose.into(), divisor));
                }
            }
            _ => self.gauge(snapshot.columns().scalars[row.at], row, line),
        }
    }

    fn gauge(&self, bits: u64, row: &Row, line: &mut Line<'_>) {
        let from = line.out.len();
        line.begin();
        let value = line.out.len();
        if !number::finite(line.out, bits, row.kind, row.unit) {
            line.out.truncate(from);
            return;
        }
        if line.out[value..].starts_with(b"-") {
            line.out.truncate(from);
            line.write("g", |out| out.push(b'0'));
            line.begin();
            number::finite(line.out, bits, row.kind, row.unit);
        }
        line.end("g", 1);
    }

    /// Writes the lines of a difference, `octaves`, up to `now`.
    fn histogram<'a>(
        &self,
        now: &HistogramSnapshot,
        octaves: impl Iterator<Item = (usize, &'a [u64])> + Clone,
        line: &mut Line<'_>,
    ) {
        let Some(extremes) = now.min().zip(now.max()) else { return };
        // Plain timers are in milliseconds.
        let divisor = match now.unit() {
            Unit::Nanoseconds if self.plain => 1_000_000,
            unit => unit.divisor(),
        };
        let (mut lines, mut len) = ([(0, 0); MAX_STATSD_LINES], 0);
        let keep = |value: u64, count| {
            lines[len] = (value, count);
            len += 1;
        };
        match self.plain {
            true => bins::even(now.precision(), octaves, extremes, keep),
            false => bins::each(now.precision(), octaves, extremes, keep),
        }
        for (value, count) in bins::scattered(&lines).filter(|(_, count)| *count > 0) {
            line.begin();
            number::decimal(line.out, value.into(), divisor);
            line.end(self.histogram, count);
        }
    }
}

impl Encoder for StatsdEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        self.fit(snapshot);
        // Taken out while the rest is borrowed.
        let mut difference = std::mem::take(&mut self.difference);
        for (identity, row) in self.rows.parts() {
            let name = match self.plain {
                true => identity.len(),
                false => snapshot.columns().layout.families[row.family].definition.name.len(),
            };
            let mut line = Line { out: sink.buffer, identity: identity.split_at(name) };
            self.series(snapshot, &row, &mut difference, &mut line);
            sink.pause()?;
        }
        self.difference = difference;
        let sent = self.sent.as_ref().map_or(&[][..], |sent| sent.rejected_records());
        rejected(snapshot.rejected_records(), |named, index, count| {
            let then =
                sent.get(index).filter(|then| then.0 == snapshot.rejected_records()[index].0);
            let rose = count.saturating_sub(then.map_or(0, |then| then.1));
            if rose > 0 {
                let mut identity = Vec::new();
                (if self.plain { dotted } else { tagged })(&mut identity, named);
                let name = if self.plain { identity.len() } else { named.name.len() };
                let mut line = Line { out: sink.buffer, identity: identity.split_at(name) };
                line.write("c", |out| number::integer(out, rose));
            }
        });
        Ok(())
    }
}

struct Line<'a> {
    out: &'a mut Vec<u8>,
    /// Name, and tags.
    identity: (&'a [u8], &'a [u8]),
}

impl Line<'_> {
    fn write(&mut self, kind: &str, value: impl FnOnce(&mut Vec<u8>)) {
        self.begin();
        value(self.out);
        self.end(kind, 1);
    }

    /// Writes what stands before a value.
    fn begin(&mut self) {
        self.out.extend_from_slice(self.identity.0);
        self.out.push(b':');
    }

    /// Writes what follows a value that occurred `count` times.
    fn end(&mut self, kind: &str, count: u64) {
        self.out.push(b'|');
        self.out.extend_from_slice(kind.as_bytes());
        if count > 1 {
            self.out.extend_from_slice(b"|@");
            bins::rate(self.out, count);
        }
        self.out.extend_from_slice(self.identity.1);
        self.out.push(b'\n');
    }
}

/// `name|#label:value,label:value`
fn tagged(out: &mut Vec<u8>, named: Named<'_>) {
    out.extend(named.name.bytes().map(|byte| if byte == b':' { b'.' } else { byte }));
    let mut separator = &b"|#"[..];
    for (name, value) in named.filled() {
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

/// `name.label.value.label.value`
fn dotted(out: &mut Vec<u8>, named: Named<'_>) {
    let plain = |byte: u8| match byte {
        b'-' | b'_' => byte,
        byte if byte.is_ascii_alphanumeric() => byte,
        _ => b'_',
    };
    out.extend(named.name.bytes().map(plain));
    for text in named.filled().flat_map(|(name, value)| [name, value]) {
        out.push(b'.');
        // One replacement for each character, however many bytes it has.
        let starts = |byte: &u8| byte & 0xC0 != 0x80;
        out.extend(text.bytes().filter(starts).map(plain));
    }
}
