//! Prometheus remote write 1.0 and 2.0: encodes request bodies and classifies responses. This
//! module does no I/O.
//!
//! A `SeriesPlan` holds a snapshot's series with their labels already encoded. A `Request` is
//! filled from the plan and the snapshot's values, and is compressed when it is full. A cursor
//! compares each snapshot with the previous one to find the series that have ended. Each such
//! series is sent once more with a staleness marker, which is a special NaN.

mod classic;
pub mod downgrade;
mod exemplars;
mod plan;
mod request;
mod resend;
mod staleness;
mod symbols;
mod version;

pub use classic::fall_back_to_classic;
pub use resend::SentOnce;
pub use version::{RemoteWriteAnswer, RemoteWriteVersion};

use exemplars::ExemplarTracker;
use plan::{SeriesFormat, SeriesPlan};
use request::{Context, Request};
use staleness::EndedSeries;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Cursor, Layout, SnapshotExt as _, Tracked};

use crate::limits::{
    DEFAULT_REMOTE_WRITE_BUCKETS, DEFAULT_REMOTE_WRITE_BYTES, DEFAULT_REMOTE_WRITE_SERIES,
    MAX_REMOTE_WRITE_BYTES,
};

/// How often 1.0 repeats the metadata of families. In 2.0, every series carries its metadata.
const METADATA_INTERVAL: Duration = Duration::from_secs(60);

/// If the clock steps back by less than this many milliseconds, timestamps keep increasing: each is
/// set to 1 ms after the previous one.
const MAX_CLOCK_STEP_MS: u64 = 1_000;

/// Moves the timestamp `time_ms` past `previous` if necessary, because a receiver accepts only one
/// value per timestamp. A timestamp that is behind by `MAX_CLOCK_STEP_MS` or more is left
/// unchanged. Both arguments are in Unix milliseconds.
fn later_than(previous: Option<u64>, time_ms: u64) -> u64 {
    let Some(previous) = previous else { return time_ms };
    let is_slightly_behind = time_ms <= previous && previous - time_ms < MAX_CLOCK_STEP_MS;
    if is_slightly_behind { previous + 1 } else { time_ms }
}

/// Encodes snapshots as Snappy-compressed bodies of Prometheus remote write requests.
///
/// Keep one encoder for each receiver and reuse it, because it tracks what the previous request
/// contained.
///
/// - In 1.0, histograms are [classic](RemoteWriteEncoder::classic_histograms) by default, because a
///   receiver may discard native ones silently. In 2.0, whose responses say how many were written,
///   they are native by default. Float histograms are always classic.
/// - A series that disappears is ended with one staleness marker. [`end`](RemoteWriteEncoder::end)
///   ends all series.
/// - Each exemplar is sent once, with `trace_id` and `span_id`, and with the timestamp of the first
///   snapshot that contained it. Several exemplars of one series are spaced a few milliseconds
///   apart, because a receiver accepts only one per timestamp. Exemplars are sent again after a
///   call to [`lost`](RemoteWriteEncoder::lost).
/// - A snapshot with too many series for one request is split into several requests.
/// - A label with an empty value is treated as absent, as in Prometheus. If this makes two series
///   identical, only the first is sent.
/// - Encoding the same snapshot twice produces the same requests, including staleness markers.
///
/// The application sends the requests. POST each body with
/// [the headers](RemoteWriteVersion::headers) for the encoder's version, and interpret the response
/// with [`RemoteWriteVersion::answer`].
///
/// # Performance
///
/// Encoding takes about 30 ns per counter and 1 to 2 µs per histogram with a few hundred buckets,
/// or much less if the histogram has not changed since the previous call. Compression roughly
/// doubles the time.
///
/// The encoder needs memory for one request, for the compressed bodies of one snapshot, and at most
/// [`MAX_KEPT_BYTES`](crate::limits::MAX_KEPT_BYTES) to cache unchanged histograms. It
/// allocates when series are added or removed.
///
/// # Examples
///
/// ```
/// use tachometer::{Engine, Registry, RemoteWriteEncoder, RemoteWriteVersion};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = Engine::builder().registry(&registry).start()?;
/// let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V2);
/// let headers = encoder.version().headers();
/// for body in encoder.encode(&engine.refresh()) {
///     assert!(!body.is_empty()); // POST it, with `headers`
/// }
/// # Ok::<(), tachometer::Error>(())
/// ```
pub struct RemoteWriteEncoder {
    messages: MessageEncoder,
    /// Whether the form of histograms was chosen, so that it no longer follows the version.
    has_chosen_histograms: bool,
    snappy: snap::raw::Encoder,
    bodies: Bodies,
}

/// Encodes requests, before compression.
#[derive(Debug)]
struct MessageEncoder {
    format: SeriesFormat,
    limits: Limits,
    plan: SeriesPlan,
    exemplars: ExemplarTracker,
    /// Remembers the series of the last snapshot.
    cursor: Cursor,
    /// The series that get a staleness marker in the requests for the last snapshot. They either
    /// ended in that snapshot, or ended earlier and had their marker lost.
    ended_series: Vec<EndedSeries>,
    /// The layout (set of series) of the last snapshot.
    layout: Arc<Layout>,
    last_requests: Option<LastRequests>,
    /// When metadata was last sent, since the Unix epoch.
    metadata_sent_at: Option<Duration>,
    /// Series whose staleness markers must be resent.
    pending_markers: Vec<EndedSeries>,
    request: Request,
}

/// Describes the requests of the most recently encoded snapshot.
#[derive(Clone, Copy, Debug)]
struct LastRequests {
    layout_id: u64,
    /// The sequence number of the snapshot.
    generation: u64,
    /// The timestamp of the requests, in Unix milliseconds.
    time_ms: u64,
    /// Whether the requests include the metadata of all families. This matters only in 1.0, which
    /// sends metadata separately from the series.
    has_metadata: bool,
}

/// The limits of one request.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// The maximum number of series.
    series: usize,
    /// The maximum size before compression.
    bytes: usize,
    /// The maximum number of buckets in a native histogram.
    buckets: usize,
}

/// Concatenated compressed bodies.
#[derive(Debug, Default)]
struct Bodies {
    bytes: Vec<u8>,
    /// The end offset of each body in `bytes`.
    ends: Vec<usize>,
}

impl RemoteWriteEncoder {
    /// Creates an encoder for the given protocol version.
    pub fn new(version: RemoteWriteVersion) -> Self {
        let limits = Limits {
            series: DEFAULT_REMOTE_WRITE_SERIES,
            bytes: DEFAULT_REMOTE_WRITE_BYTES,
            buckets: DEFAULT_REMOTE_WRITE_BUCKETS,
        };
        let classic_histograms = version == RemoteWriteVersion::V1;
        RemoteWriteEncoder {
            has_chosen_histograms: false,
            messages: MessageEncoder {
                format: SeriesFormat { version, classic_histograms },
                limits,
                plan: SeriesPlan::default(),
                exemplars: ExemplarTracker::default(),
                cursor: Cursor::new(Tracked::Series),
                ended_series: Vec::new(),
                layout: Arc::default(),
                last_requests: None,
                metadata_sent_at: None,
                pending_markers: Vec::new(),
                request: Request::default(),
            },
            snappy: snap::raw::Encoder::new(),
            bodies: Bodies::default(),
        }
    }

    /// Sets whether histograms are sent as classic histograms: `_bucket` series with an `le` label,
    /// `_sum` and `_count`.
    ///
    /// The default is `true` in 1.0 and `false` in 2.0. Pass `false` only if the receiver stores
    /// native histograms: some, such as VictoriaMetrics 1.79, accept and discard them.
    pub fn classic_histograms(mut self, classic: bool) -> Self {
        self.messages.format.classic_histograms = classic;
        self.has_chosen_histograms = true;
        self
    }

    /// Sets the maximum number of series per request. The default is
    /// [`DEFAULT_REMOTE_WRITE_SERIES`].
    ///
    /// A classic histogram is never split across requests, regardless of its number of buckets.
    pub fn max_series(mut self, series: usize) -> Self {
        self.messages.limits.series = series.max(1);
        self
    }

    /// Sets the maximum size of a request before compression, in bytes. The default is
    /// [`DEFAULT_REMOTE_WRITE_BYTES`], and the value is capped at [`MAX_REMOTE_WRITE_BYTES`].
    ///
    /// A single series that exceeds the limit is sent in its own request.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.messages.limits.bytes = bytes.min(MAX_REMOTE_WRITE_BYTES);
        self
    }

    /// Sets the maximum number of buckets in a native histogram. The default is
    /// [`DEFAULT_REMOTE_WRITE_BUCKETS`].
    ///
    /// If a histogram needs more, its bucket width is doubled until it fits. Set this before
    /// encoding the first snapshot.
    pub fn max_buckets(mut self, buckets: usize) -> Self {
        self.messages.limits.buckets = buckets;
        self
    }

    /// Returns the protocol version in use.
    pub fn version(&self) -> RemoteWriteVersion {
        self.messages.format.version
    }

    /// Switches to another protocol version, for example after [`RemoteWriteAnswer::FallBack`]. The
    /// encoder keeps its record of the previous request. Histograms take the version's default
    /// form, unless [one was chosen](RemoteWriteEncoder::classic_histograms).
    pub fn set_version(&mut self, version: RemoteWriteVersion) {
        self.messages.format.version = version;
        if !self.has_chosen_histograms {
            self.messages.format.classic_histograms = version == RemoteWriteVersion::V1;
        }
    }

    /// Reports that a request for the snapshot with this `generation` was dropped unanswered.
    ///
    /// Any exemplars that the request may have contained are sent again with the next snapshot.
    /// Do not call this after a refusal: a receiver may refuse an exemplar that it already has.
    pub fn lost(&mut self, generation: u64) {
        self.messages.exemplars.mark_lost(generation);
    }

    /// Encodes `snapshot` and returns the compressed request bodies.
    pub fn encode(&mut self, snapshot: &Snapshot) -> RemoteWriteRequests<'_> {
        self.messages.prepare(snapshot);
        self.write_bodies(snapshot)
    }

    /// Like [`encode`](RemoteWriteEncoder::encode), but passes each message to `send` uncompressed
    /// and does not retain it.
    pub fn encode_messages(&mut self, snapshot: &Snapshot, mut send: impl FnMut(&[u8])) {
        self.messages.prepare(snapshot);
        self.messages.write(snapshot, &mut send);
    }

    /// Returns request bodies that mark every series sent so far as stale at `unix_time`, measured
    /// since the Unix epoch.
    ///
    /// Send these as the final requests when the process stops. The encoder is reset afterward.
    pub fn end(&mut self, unix_time: Duration) -> RemoteWriteRequests<'_> {
        // The markers carry no values, so an empty snapshot suffices.
        let empty =
            Snapshot::none(tachometer_engine::Moment { unix: unix_time, elapsed: Duration::ZERO });
        self.messages.prepare_end(&empty);
        self.write_bodies(&empty);
        self.messages.plan = SeriesPlan::default();
        self.bodies.iter()
    }

    /// Encodes the prepared requests for `snapshot`, and returns their compressed bodies.
    fn write_bodies(&mut self, snapshot: &Snapshot) -> RemoteWriteRequests<'_> {
        let RemoteWriteEncoder { messages, snappy, bodies, .. } = self;
        bodies.bytes.clear();
        bodies.ends.clear();
        messages.write(snapshot, &mut |message| bodies.push(snappy, message));
        self.bodies.iter()
    }
}

impl MessageEncoder {
    /// Updates the plan, the timestamp and the staleness markers for `snapshot`. If it is the same
    /// snapshot as last time, the timestamp and the markers stay the same.
    fn prepare(&mut self, snapshot: &Snapshot) {
        let layout = &snapshot.columns().layout;
        let generation = snapshot.generation();
        let is_new_layout = self.last_requests.is_none_or(|last| last.layout_id != layout.id);
        if is_new_layout || self.last_requests.is_some_and(|last| last.generation != generation) {
            self.advance(snapshot);
            if is_new_layout {
                self.request.cache.reset(layout.histograms);
            }

            let now = snapshot.unix_time();
            let is_metadata_due =
                self.metadata_sent_at.is_none_or(|sent_at| sent_at + METADATA_INTERVAL <= now);
            let has_metadata = is_metadata_due || !self.plan.has_families_of(layout);
            if has_metadata {
                self.metadata_sent_at = Some(now);
            }
            let time_ms = self.timestamp_ms(now);
            self.last_requests =
                Some(LastRequests { layout_id: layout.id, generation, time_ms, has_metadata });
            self.layout.clone_from(layout);
        }
        if !self.plan.matches(layout, self.format) {
            self.plan = SeriesPlan::new(layout, self.format, &self.ended_series);
        }
    }

    /// Moves the cursor to `snapshot`, and finds the series that have ended.
    fn advance(&mut self, snapshot: &Snapshot) {
        let diff = self.cursor.diff(snapshot);
        let sent_format = self.plan.format.unwrap_or(self.format);
        self.ended_series =
            staleness::find_ended(diff, &snapshot.columns().layout, sent_format, self.format);
        self.ended_series.append(&mut self.pending_markers);
        self.exemplars.advance(snapshot, diff);
        self.cursor.advance(snapshot);
        self.plan.clear_markers_and_resets();
        if !self.ended_series.is_empty() {
            // Invalidate the plan, so that it is rebuilt with the markers of the ended series.
            self.plan.format = None;
        }
    }

    /// Installs a plan that ends all series at the time of `empty`, a snapshot without series.
    fn prepare_end(&mut self, empty: &Snapshot) {
        self.advance(empty);
        let ended_series = std::mem::take(&mut self.ended_series);
        self.plan = SeriesPlan::new(&empty.columns().layout, self.format, &ended_series);
        self.metadata_sent_at = None;
        let time_ms = self.timestamp_ms(empty.unix_time());
        // No real snapshot has the layout ID 0, so the next snapshot is always treated as new.
        self.last_requests =
            Some(LastRequests { layout_id: 0, generation: 0, time_ms, has_metadata: false });
    }

    fn timestamp_ms(&self, unix_time: Duration) -> u64 {
        later_than(self.last_requests.map(|last| last.time_ms), unix_time.as_millis() as u64)
    }

    /// Encodes the prepared requests for `snapshot`, and passes each one to `send`.
    fn write(&mut self, snapshot: &Snapshot, send: &mut dyn FnMut(&[u8])) {
        let Some(LastRequests { time_ms, has_metadata, .. }) = self.last_requests else { return };
        let MessageEncoder { format, limits, plan, exemplars, request, .. } = self;
        let context =
            Context { plan, exemplars, format: *format, time_ms, snapshot, limits: *limits };
        request.begin(plan);
        for item in &plan.items {
            request.push_item(&context, item, send);
        }
        if has_metadata && format.version == RemoteWriteVersion::V1 {
            for &family in plan.families.iter().filter(|family| !family.is_summary_sum_or_count) {
                request.push_metadata(&context, family, send);
            }
        }
        request.flush(&context, send);
    }
}

impl Bodies {
    fn push(&mut self, snappy: &mut snap::raw::Encoder, message: &[u8]) {
        let start = self.bytes.len();
        self.bytes.resize(start + snap::raw::max_compress_len(message.len()), 0);
        let len = snappy
            .compress(message, &mut self.bytes[start..])
            .expect("a request is far shorter than 4 GiB, and the buffer fits its worst case");
        self.bytes.truncate(start + len);
        self.ends.push(start + len);
    }

    fn iter(&self) -> RemoteWriteRequests<'_> {
        RemoteWriteRequests { bytes: &self.bytes, start: 0, ends: self.ends.iter() }
    }
}

impl fmt::Debug for RemoteWriteEncoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteWriteEncoder")
            .field("format", &self.messages.format)
            .field("limits", &self.messages.limits)
            .field("last", &self.messages.last_requests)
            .finish_non_exhaustive()
    }
}

/// An iterator over the compressed request bodies for one snapshot. See
/// [`RemoteWriteEncoder::encode`].
#[derive(Clone, Debug)]
pub struct RemoteWriteRequests<'a> {
    /// All bodies, concatenated.
    bytes: &'a [u8],
    /// The offset of the next body in `bytes`.
    start: usize,
    /// The end offsets of the remaining bodies.
    ends: std::slice::Iter<'a, usize>,
}

impl<'a> Iterator for RemoteWriteRequests<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let &end = self.ends.next()?;
        Some(&self.bytes[std::mem::replace(&mut self.start, end)..end])
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ends.size_hint()
    }
}

impl ExactSizeIterator for RemoteWriteRequests<'_> {}
