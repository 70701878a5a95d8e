//! Prometheus remote write, 1.0 and 2.0: the bodies of requests, and what answers to them mean. No network.
//!
//! A [`plan`] has the series of a layout with everything that is rendered once. A [`request`] is filled from the plan and a
//! snapshot, and handed on when it is full; the encoder compresses it. Comparing with the last plan tells which series are gone; a
//! [`ledger`] remembers which exemplars were sent.

mod classic;
mod ledger;
pub mod older;
mod plan;
mod request;
mod symbols;
mod version;

pub use version::{RemoteWriteAnswer, RemoteWriteVersion};

use ledger::Ledger;
use plan::{Ended, Form, SeriesPlan};
use request::{Frame, Request};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Snapshot;
use tachometer_engine::inside::Layout;
use tachometer_limits::{
    DEFAULT_REMOTE_WRITE_BUCKETS, DEFAULT_REMOTE_WRITE_BYTES, DEFAULT_REMOTE_WRITE_SERIES,
    MAX_REMOTE_WRITE_BYTES,
};

/// How often 1.0 repeats the metadata of families; 2.0 has it with each series.
const METADATA_INTERVAL: Duration = Duration::from_secs(60);

/// A snapshot whose time is behind the last request's by less than this is moved after it: clocks are adjusted in small steps.
const SMALL_STEP_MS: u64 = 1_000;

/// Encodes snapshots as bodies of remote write requests, compressed with snappy. Keep one for each receiver: it remembers
/// what the last request had.
///
/// - Histograms are sent as native ones; [classic](RemoteWriteEncoder::classic_histograms) series for receivers without them.
/// - A series that is gone is ended by one staleness marker; [`end`](RemoteWriteEncoder::end) ends all of them.
/// - An exemplar is sent once, with `trace_id` and `span_id`, at the time of the snapshot that had it first; of several of one
///   series each some milliseconds later than the one before, since a receiver takes one for each time. After
///   [`lost`](RemoteWriteEncoder::lost) it is sent again.
/// - A snapshot whose series are too many for a request is split into several.
/// - A label with an empty value is none, as Prometheus has it; of two series that this makes the same the first is sent.
/// - Encoding one snapshot twice gives the same requests twice, markers included.
///
/// Sending is the host's: POST each body with [the headers](RemoteWriteVersion::headers) of the encoder's version, and look
/// up the answer in [`RemoteWriteVersion::answer`].
///
/// Cost: about 30 ns a counter and 1 to 2 µs for a histogram of some hundred buckets, much less for one that did not change
/// since the last time, and as much again for compression; memory for a request, for the compressed bodies of one snapshot, and
/// [`MAX_KEPT_BYTES`](tachometer_limits::MAX_KEPT_BYTES) at most for histograms that do not change. Allocates when series come or
/// go.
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
    messages: Messages,
    snappy: snap::raw::Encoder,
    bodies: Bodies,
}

/// Encodes requests, before compression.
#[derive(Debug)]
struct Messages {
    form: Form,
    limits: Limits,
    plan: SeriesPlan,
    ledger: Ledger,
    /// That of the last snapshot.
    layout: Arc<Layout>,
    last: Option<Sent>,
    /// When families were last described.
    described: Option<Duration>,
    /// Series whose ends have to be sent again.
    owed: Vec<Ended>,
    request: Request,
}

/// What is sent only once. See [`RemoteWriteEncoder::said_once`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaidOnce {
    ended: Vec<Ended>,
    described: bool,
}

impl SaidOnce {
    pub fn is_empty(&self) -> bool {
        self.ended.is_empty() && !self.described
    }
}

/// The last requests: layout and generation of their snapshot, its time, and whether they had metadata.
#[derive(Clone, Copy, Debug)]
struct Sent {
    snapshot: (u64, u64),
    time: u64,
    described: bool,
}

#[derive(Clone, Copy, Debug)]
struct Limits {
    series: usize,
    bytes: usize,
    /// Of a native histogram.
    buckets: usize,
}

/// Compressed bodies, one after the other.
#[derive(Debug, Default)]
struct Bodies {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl RemoteWriteEncoder {
    /// An encoder that has sent nothing yet.
    pub fn new(version: RemoteWriteVersion) -> Self {
        let limits = Limits {
            series: DEFAULT_REMOTE_WRITE_SERIES,
            bytes: DEFAULT_REMOTE_WRITE_BYTES,
            buckets: DEFAULT_REMOTE_WRITE_BUCKETS,
        };
        RemoteWriteEncoder {
            messages: Messages {
                form: Form { version, classic: false },
                limits,
                plan: SeriesPlan::default(),
                ledger: Ledger::default(),
                layout: Arc::default(),
                last: None,
                described: None,
                owed: Vec::new(),
                request: Request::default(),
            },
            snappy: snap::raw::Encoder::new(),
            bodies: Bodies::default(),
        }
    }

    /// Sends histograms as classic ones, or not: `_bucket` series by `le`, `_sum` and `_count`. For receivers that know no
    /// native histograms, as VictoriaMetrics, which drops them without a word.
    pub fn classic_histograms(mut self, classic: bool) -> Self {
        self.messages.form.classic = classic;
        self
    }

    /// The most series in a request, in place of [`DEFAULT_REMOTE_WRITE_SERIES`]. A classic histogram stays in one request,
    /// whatever its buckets.
    pub fn max_series(mut self, series: usize) -> Self {
        self.messages.limits.series = series.max(1);
        self
    }

    /// The most bytes in a request before compression, in place of [`DEFAULT_REMOTE_WRITE_BYTES`]; at most
    /// [`MAX_REMOTE_WRITE_BYTES`]. A series that alone has more is sent alone.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.messages.limits.bytes = bytes.min(MAX_REMOTE_WRITE_BYTES);
        self
    }

    /// The most buckets of a native histogram, in place of [`DEFAULT_REMOTE_WRITE_BUCKETS`]: one with more gets buckets twice as
    /// wide, and so on, until they are few enough. Set before the first snapshot.
    pub fn max_buckets(mut self, buckets: usize) -> Self {
        self.messages.limits.buckets = buckets;
        self
    }

    /// The version that it encodes.
    pub fn version(&self) -> RemoteWriteVersion {
        self.messages.form.version
    }

    /// Goes on in another version, after [`RemoteWriteAnswer::FallBack`]. It still knows what the last request had.
    pub fn set_version(&mut self, version: RemoteWriteVersion) {
        self.messages.form.version = version;
    }

    #[doc(hidden)]
    /// Sends classic histograms from now on, and translates a compressed body that waits, of 2.0 if it is `newer`, into one of 1.0
    /// with classic histograms; `None` if it has no native ones, or is no request.
    pub fn fall_back_to_classic(&mut self, body: &[u8], newer: bool) -> Option<Vec<u8>> {
        self.messages.form.classic = true;
        classic::body(body, newer, &self.messages.layout)
    }

    /// To be called when a request for the snapshot of `generation` was given up: what it may have said of exemplars is said
    /// again with the next snapshot. A receiver drops those that it has.
    pub fn lost(&mut self, generation: u64) {
        self.messages.ledger.lose(generation);
    }

    /// The bodies of the requests that say what `snapshot` has.
    pub fn encode(&mut self, snapshot: &Snapshot) -> RemoteWriteRequests<'_> {
        self.messages.prepare(snapshot);
        self.compressed(snapshot)
    }

    /// As [`encode`](RemoteWriteEncoder::encode), without compression: hands each message to `send`, and keeps none of them.
    pub fn encode_messages(&mut self, snapshot: &Snapshot, mut send: impl FnMut(&[u8])) {
        self.messages.prepare(snapshot);
        self.messages.write(snapshot, &mut send);
    }

    /// The bodies of the requests that end all series that were sent, at `unix_time` (since 1970-01-01 UTC): the last of a
    /// process that stops. The encoder then begins anew.
    pub fn end(&mut self, unix_time: Duration) -> RemoteWriteRequests<'_> {
        self.messages.prepare_end(unix_time);
        // Nothing of it is looked at: no series has a value.
        let none =
            Snapshot::none(tachometer_engine::Moment { unix: unix_time, elapsed: Duration::ZERO });
        self.compressed(&none);
        self.messages.plan = SeriesPlan::default();
        self.messages.ledger = Ledger::default();
        self.bodies.iter()
    }

    #[doc(hidden)]
    /// What the requests for the last snapshot say and later ones do not: the ends of series, and with 1.0 what families
    /// are.
    pub fn said_once(&self) -> SaidOnce {
        let described = self.messages.last.is_some_and(|last| last.described);
        let described = described && self.version() == RemoteWriteVersion::V1;
        SaidOnce { ended: self.messages.plan.ended(), described }
    }

    #[doc(hidden)]
    /// Says again, with the next snapshot, what was in requests that were given up. Of more series than
    /// [`MAX_REMOTE_WRITE_MARKERS`](tachometer_limits::MAX_REMOTE_WRITE_MARKERS) the ends of the first are left unsaid.
    pub fn say_again(&mut self, said: SaidOnce) {
        if said.described {
            self.messages.described = None;
        }
        let owed = &mut self.messages.owed;
        owed.extend(said.ended);
        owed.drain(..owed.len().saturating_sub(tachometer_limits::MAX_REMOTE_WRITE_MARKERS));
    }

    fn compressed(&mut self, snapshot: &Snapshot) -> RemoteWriteRequests<'_> {
        let RemoteWriteEncoder { messages, snappy, bodies } = self;
        bodies.bytes.clear();
        bodies.ends.clear();
        messages.write(snapshot, &mut |message| bodies.push(snappy, message));
        self.bodies.iter()
    }
}

impl Messages {
    fn prepare(&mut self, snapshot: &Snapshot) {
        let this = (snapshot.columns().layout.id, snapshot.generation());
        if self.last.is_none_or(|last| last.snapshot != this) {
            self.plan.proceed();
            self.plan.owe(&std::mem::take(&mut self.owed));
            if self.last.is_none_or(|last| last.snapshot.0 != this.0) {
                self.request.begin_layout(&snapshot.columns().layout);
            }
            self.ledger.proceed(snapshot);
            let now = snapshot.unix_time();
            let due = self.described.is_none_or(|at| at + METADATA_INTERVAL <= now);
            let described = due || !self.plan.has_families_of(&snapshot.columns().layout);
            if described {
                self.described = Some(now);
            }
            self.last = Some(Sent { snapshot: this, time: self.time(now), described });
            self.layout.clone_from(&snapshot.columns().layout);
        }
        if !self.plan.fits(&snapshot.columns().layout, self.form) {
            self.plan = SeriesPlan::of(&snapshot.columns().layout, self.form, &self.plan);
        }
    }

    /// Sets a plan that ends all series.
    fn prepare_end(&mut self, unix_time: Duration) {
        self.plan.proceed();
        self.plan.owe(&std::mem::take(&mut self.owed));
        self.plan = SeriesPlan::of(&Arc::default(), self.form, &self.plan);
        self.described = None;
        // No snapshot of an engine is of this layout.
        let time = self.time(unix_time);
        self.last = Some(Sent { snapshot: (0, 0), time, described: false });
    }

    /// The time in ms, moved after that of the last request if needed: a receiver takes one value for each time.
    fn time(&self, unix_time: Duration) -> u64 {
        let time = unix_time.as_millis() as u64;
        match self.last {
            Some(last) if time <= last.time && last.time - time < SMALL_STEP_MS => last.time + 1,
            _ => time,
        }
    }

    fn write(&mut self, snapshot: &Snapshot, send: &mut dyn FnMut(&[u8])) {
        let Some(Sent { time, described, .. }) = self.last else { return };
        let Messages { form, limits, plan, ledger, request, .. } = self;
        let frame = Frame { plan, ledger, form: *form, time, snapshot, limits: *limits };
        request.begin(plan);
        for item in &plan.items {
            request.item(&frame, item, send);
        }
        if described && form.version == RemoteWriteVersion::V1 {
            for &family in &plan.families {
                request.metadata(&frame, family, send);
            }
        }
        request.finish(&frame, send);
    }
}

impl Bodies {
    fn push(&mut self, snappy: &mut snap::raw::Encoder, message: &[u8]) {
        let from = self.bytes.len();
        self.bytes.resize(from + snap::raw::max_compress_len(message.len()), 0);
        let len = snappy
            .compress(message, &mut self.bytes[from..])
            .expect("a request is far shorter than 4 GiB, and has the room that it may need");
        self.bytes.truncate(from + len);
        self.ends.push(from + len);
    }

    fn iter(&self) -> RemoteWriteRequests<'_> {
        RemoteWriteRequests { bytes: &self.bytes, from: 0, ends: self.ends.iter() }
    }
}

impl fmt::Debug for RemoteWriteEncoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteWriteEncoder")
            .field("form", &self.messages.form)
            .field("limits", &self.messages.limits)
            .field("last", &self.messages.last)
            .finish_non_exhaustive()
    }
}

/// The compressed bodies of the requests for one snapshot. See [`RemoteWriteEncoder::encode`].
#[derive(Clone, Debug)]
pub struct RemoteWriteRequests<'a> {
    bytes: &'a [u8],
    from: usize,
    ends: std::slice::Iter<'a, usize>,
}

impl<'a> Iterator for RemoteWriteRequests<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let &end = self.ends.next()?;
        Some(&self.bytes[std::mem::replace(&mut self.from, end)..end])
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ends.size_hint()
    }
}

impl ExactSizeIterator for RemoteWriteRequests<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::Fields;
    use tachometer_limits::MAX_REMOTE_WRITE_MARKERS;

    #[test]
    fn ends_that_are_to_be_said_again_are_bounded_and_said_once() {
        let ended = |at: usize| Ended {
            labels: vec![
                ("__name__".to_owned(), "n".to_owned()),
                ("at".to_owned(), at.to_string()),
            ],
            native: at.is_multiple_of(2),
        };
        let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V1);
        let all: Vec<Ended> = (0..MAX_REMOTE_WRITE_MARKERS + 5).map(ended).collect();
        encoder.say_again(SaidOnce { ended: all[..100].to_vec(), described: false });
        encoder.say_again(SaidOnce { ended: all[100..].to_vec(), described: false });
        assert!(encoder.messages.owed == all[5..], "those that ended first are forgotten");
        // What is there twice is said once.
        encoder.messages.owed.push(all[7].clone());
        let snapshot = Snapshot::none(tachometer_engine::Moment {
            unix: Duration::from_secs(9),
            elapsed: Duration::ZERO,
        });
        let mut series = |snapshot: &Snapshot| {
            let mut series = 0;
            encoder.encode_messages(snapshot, |message| {
                series += Fields::of(message).filter(|field| field.bytes(1).is_some()).count();
            });
            series
        };
        assert_eq!(series(&snapshot), MAX_REMOTE_WRITE_MARKERS);
        assert_eq!(series(&snapshot), MAX_REMOTE_WRITE_MARKERS, "the same snapshot says the same");
        let clock = tachometer_engine::ManualClock::at(Duration::from_secs(9));
        let registry = tachometer_engine::Registry::new();
        let engine = tachometer_engine::Engine::builder().registry(&registry).manual(&clock);
        assert_eq!(series(&engine.start().unwrap().refresh()), 0);
    }
}
