//! Encodes tachometer's snapshots in the formats that other programs read, from Prometheus text to
//! OTLP.
//!
//! Applications use the encoders through the `tachometer` crate. An encoder does no I/O: it turns a
//! snapshot into bytes. The parts that stay the same between snapshots (names, escaped labels and
//! bucket bounds) are rendered once per [layout](tachometer_engine::columns), that is, whenever the
//! set of series changes. Implement [`Encoder`] to add a custom format.
//!
//! The `tachometer` crate re-exports only the encoders and their types. The crates that send and
//! parse these formats also use this crate's public modules, as well as [`OtlpRequests`] and
//! [`end_of_lines`]. The code that applies the configuration uses [`set_created_by_default`] and
//! [`set_native_beside_buckets_by_default`].

// Most programs use one or two formats. Outside the text format and the formats that have a feature,
// functions are therefore `#[inline]`, which compiles them only in a crate that uses them. One function
// without the attribute would be compiled here, together with everything that it calls.

#![warn(missing_docs)]

mod cache;
mod client_library;
mod csv;
pub mod escape;
mod exemplars;
mod exponential;
pub mod fields;
mod graphite;
mod influx;
#[cfg(feature = "json")]
pub mod json;
pub mod limits;
mod lines;
mod meter;
mod native;
mod number;
mod openmetrics;
mod otlp;
mod protobuf;
mod quantiles;
mod rejected;
#[cfg(feature = "remote-write")]
pub mod remote_write;
mod rows;
pub mod scrape;
mod statsd;
mod summaries;
mod template;
mod text;
pub mod wire;

pub use client_library::ClientLibrary;
pub use csv::CsvEncoder;
pub use graphite::GraphiteEncoder;
pub use influx::InfluxEncoder;
#[cfg(feature = "json")]
pub use json::{JsonEncoder, JsonFamily, JsonSeries, JsonSnapshot, JsonValue};
pub use openmetrics::{OpenMetricsEncoder, set_created_by_default};
pub use otlp::{OtlpEncoder, OtlpRequests, Temporality};
pub use protobuf::{ProtobufEncoder, set_native_beside_buckets_by_default};
#[cfg(feature = "remote-write")]
pub use remote_write::{
    RemoteWriteAnswer, RemoteWriteEncoder, RemoteWriteRequests, RemoteWriteVersion,
};
pub use statsd::{Datagrams, StatsdEncoder, end_of_lines};
pub use text::TextEncoder;

use meter::Meter;
use std::fmt;
use std::io;
use std::sync::Arc;
use tachometer_engine::{Kind, Snapshot};

/// The names of metric types in CSV and JSON.
const KIND_NAMES: [(&str, Kind); 9] = [
    ("counter", Kind::Counter),
    ("up_down_counter", Kind::UpDownCounter),
    ("gauge", Kind::Gauge),
    ("info", Kind::Info),
    ("state_set", Kind::StateSet),
    ("histogram", Kind::Histogram),
    ("float_counter", Kind::FloatCounter),
    ("float_histogram", Kind::FloatHistogram),
    ("summary", Kind::Summary),
];

/// Returns the name that `names` lists for `value`, or an empty string.
fn name_of<T: PartialEq>(names: &[(&'static str, T)], value: T) -> &'static str {
    names.iter().find(|(_, other)| *other == value).map_or("", |(name, _)| name)
}

/// Encodes snapshots in one format.
///
/// An encoder caches what it has rendered. Keep one encoder for each combination of format and
/// consumer, and reuse it.
///
/// An implementation appends to [`Sink::buffer`] and calls [`Sink::pause`] between series. If the
/// sink has a writer, that call flushes a full buffer, so memory use depends on the largest series
/// rather than on the size of the whole output.
///
/// Some encoders promise not to allocate. That promise covers only snapshots from
/// `Engine::refresh`. A periodic snapshot defers some work on changed histograms until the snapshot
/// is first read, and that work allocates.
///
/// ```
/// use std::io::Write as _;
/// use tachometer::{Encoder, Sink, Snapshot};
///
/// // Writes `name value` for each counter.
/// #[derive(Debug)]
/// struct Plain;
///
/// impl Encoder for Plain {
///     fn content_type(&self) -> &str {
///         "text/plain"
///     }
///
///     fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
///         for series in snapshot.series() {
///             if let tachometer::Value::Counter(count) = series.value {
///                 writeln!(sink.buffer, "{} {count}", series.definition.name)?;
///             }
///             sink.pause()?;
///         }
///         Ok(())
///     }
/// }
///
/// let registry = tachometer::Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = tachometer::Engine::builder().registry(&registry).own_metrics(false).start()?;
/// assert_eq!(Plain.to_vec(&engine.refresh()), b"requests_total 3\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
pub trait Encoder: Send + fmt::Debug {
    /// Returns the `Content-Type` of the format.
    fn content_type(&self) -> &str;

    /// Encodes all of `snapshot` into `sink`.
    ///
    /// # Errors
    ///
    /// Returns an error only if the sink does.
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()>;

    /// Encodes `snapshot` and appends the result to `out`.
    #[inline]
    fn encode(&mut self, snapshot: &Snapshot, out: &mut Vec<u8>) {
        let mut sink = Sink::memory(out);
        self.encode_into(snapshot, &mut sink).expect("writing to memory cannot fail");
    }

    /// Encodes `snapshot` and writes it to `writer` in chunks, using `buffer` as scratch space.
    ///
    /// # Errors
    ///
    /// Returns any error from `writer`.
    #[inline]
    fn write(
        &mut self,
        snapshot: &Snapshot,
        buffer: &mut Vec<u8>,
        writer: &mut dyn io::Write,
    ) -> io::Result<()> {
        buffer.clear();
        let mut drain = |buffer: &mut Vec<u8>| {
            writer.write_all(buffer)?;
            buffer.clear();
            Ok(())
        };
        let mut sink = Sink::drained(buffer, &mut drain, Meter::default());
        self.encode_into(snapshot, &mut sink)?;
        sink.flush()
    }

    /// Encodes `snapshot` into a new buffer.
    #[inline]
    fn to_vec(&mut self, snapshot: &Snapshot) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(snapshot, &mut out);
        out
    }

    /// Prepares the encoder for a push target, which encodes one snapshot per interval for one
    /// receiver.
    ///
    /// The Graphite and InfluxDB encoders then compute quantiles and extremes over the values
    /// since the previously encoded snapshot. The default implementation does nothing.
    fn prepare_for_push(&mut self) {}

    /// Returns whether each line of the output is valid on its own, so that a push target may
    /// split the output into several requests. The default is `false`.
    fn has_independent_lines(&self) -> bool {
        false
    }

    /// Returns whether the output holds the changes since the last
    /// [acknowledged](Encoder::acknowledge) snapshot instead of totals. The default is `false`.
    ///
    /// A push target then encodes a snapshot only after the previous output was delivered or
    /// dropped, and never splits the output. An encoder that wraps another one must forward both
    /// this method and `acknowledge`.
    fn is_delta(&self) -> bool {
        false
    }

    /// Marks the most recent output, which was encoded from `snapshot`, as delivered. A push target
    /// calls this if [`is_delta`](Encoder::is_delta) is `true`. The default implementation does
    /// nothing.
    fn acknowledge(&mut self, _snapshot: &Arc<Snapshot>) {}
}

impl Encoder for Box<dyn Encoder> {
    fn content_type(&self) -> &str {
        (**self).content_type()
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        (**self).encode_into(snapshot, sink)
    }

    fn encode(&mut self, snapshot: &Snapshot, out: &mut Vec<u8>) {
        (**self).encode(snapshot, out);
    }

    fn write(
        &mut self,
        snapshot: &Snapshot,
        buffer: &mut Vec<u8>,
        writer: &mut dyn io::Write,
    ) -> io::Result<()> {
        (**self).write(snapshot, buffer, writer)
    }

    fn to_vec(&mut self, snapshot: &Snapshot) -> Vec<u8> {
        (**self).to_vec(snapshot)
    }

    fn prepare_for_push(&mut self) {
        (**self).prepare_for_push();
    }

    fn has_independent_lines(&self) -> bool {
        (**self).has_independent_lines()
    }

    fn is_delta(&self) -> bool {
        (**self).is_delta()
    }

    fn acknowledge(&mut self, snapshot: &Arc<Snapshot>) {
        (**self).acknowledge(snapshot);
    }
}

/// The output of an [`Encoder`]: a buffer, and optionally a writer that the buffer is flushed to.
pub struct Sink<'a> {
    /// The bytes that have not been flushed yet. Encoders append to this buffer.
    pub buffer: &'a mut Vec<u8>,
    drain: Option<&'a mut scrape::Drain<'a>>,
    /// The length of the buffer at which it is next flushed.
    flush_at: usize,
    meter: Meter<'a>,
}

impl<'a> Sink<'a> {
    /// The buffer length, in bytes, at which [`Sink::pause`] flushes.
    pub const FULL: usize = 64 << 10;

    /// Creates a sink that keeps all output in `buffer`.
    pub fn memory(buffer: &'a mut Vec<u8>) -> Self {
        Sink { buffer, drain: None, flush_at: usize::MAX, meter: Meter::default() }
    }

    fn drained(
        buffer: &'a mut Vec<u8>,
        drain: &'a mut scrape::Drain<'a>,
        meter: Meter<'a>,
    ) -> Self {
        Sink { flush_at: buffer.len() + Self::FULL, buffer, drain: Some(drain), meter }
    }

    /// Flushes the buffer if it is full and the sink has a writer. Call this between series.
    ///
    /// # Errors
    ///
    /// Returns any error from the writer.
    #[inline]
    pub fn pause(&mut self) -> io::Result<()> {
        if self.buffer.len() < self.flush_at { Ok(()) } else { self.flush() }
    }

    #[cold]
    fn flush(&mut self) -> io::Result<()> {
        if let Some(drain) = &mut self.drain {
            drain(self.buffer)?;
            self.flush_at = self.buffer.len() + Self::FULL;
        }
        Ok(())
    }
}

impl fmt::Debug for Sink<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sink").field("buffered", &self.buffer.len()).finish_non_exhaustive()
    }
}
