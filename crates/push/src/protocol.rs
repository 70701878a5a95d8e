//! The [`Protocol`] trait, which turns snapshots into payloads and interprets responses.

use super::datagrams::whole_lines_len;
use crate::limits::MAX_PUSH_LINES_BYTES;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_export::Encoder;

/// A single message to a target: a request body or a batch of lines.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Payload {
    /// The bytes to send.
    pub body: Vec<u8>,
    /// HTTP headers that describe the body, such as `Content-Type` and `Content-Encoding`.
    ///
    /// They may be written to a [spool file](super::Target::spool_file) with the body, so they must
    /// not contain secrets. Set secret headers on the [`Target`](super::Target) instead.
    pub headers: Vec<(String, String)>,
    /// Parameters to append to the query string of an HTTP target's URL, such as
    /// `timestamp=1700000000000`. Empty if there are none.
    pub query: String,
}

/// Identifies a payload by its snapshot and its position among that snapshot's payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The generation (sequence number) of the snapshot.
    pub generation: u64,
    /// The zero-based index of the payload among those of the snapshot.
    pub index: usize,
}

/// A target's response to a payload.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Answer<'a> {
    /// The HTTP status code. A target that has no status codes reports 200 when it accepts the
    /// whole payload.
    pub status: u16,
    /// The response headers as name-value pairs. Headers that are not text are omitted.
    pub headers: &'a [(String, String)],
    /// The response body, which may be incomplete.
    pub body: &'a [u8],
}

impl<'a> Answer<'a> {
    /// Returns `true` if the status is 2xx, meaning that the target accepted the payload.
    pub fn is_success(&self) -> bool {
        matches!(self.status, 200..=299)
    }

    /// Returns `true` if the server rejected the whole request because it has native or exponential
    /// histograms. Prometheus 2.40 to 3.7 does so unless it was started with
    /// `--enable-feature=native-histograms`.
    pub(super) fn rejects_native_histograms(&self) -> bool {
        String::from_utf8_lossy(self.body).contains("native histograms are disabled")
    }

    /// Returns `true` if the status is Mimir's 429 for series over its limit. It has written the other
    /// series, and would answer every retry alike.
    pub(super) fn exceeds_series_limit(&self) -> bool {
        self.status == 429
            && String::from_utf8_lossy(self.body).contains("err-mimir-max-active-series")
    }

    /// Returns the value of a header. The name is case-insensitive.
    pub fn header(&self, name: &str) -> Option<&'a str> {
        let (_, value) = self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value)
    }
}

/// A protocol's interpretation of an [`Answer`]. See [`Protocol::answered`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The target accepted the payload.
    Taken,
    /// The target accepted the payload but permanently rejected some of its points. They are
    /// counted in `tachometer_push_rejected_points_total`.
    Partly {
        /// The number of rejected points. Zero if the target only returned a warning.
        rejected: u64,
        /// The target's explanation.
        message: String,
    },
    /// Send this payload in place of the original. Use this to fall back when the server supports
    /// only an older version of the format.
    ///
    /// A payload can be replaced once, or twice if the second response has a 5xx status.
    Instead(Payload),
    /// The target permanently rejected the payload.
    Refused,
}

/// Converts snapshots into payloads and interprets the target's responses.
///
/// Implement this trait to push a custom format. To push the output of an [`Encoder`], wrap it in a
/// [`Page`].
///
/// All methods are called on the pusher's thread, so a method that blocks delays all targets. A
/// panic is caught and counted in `tachometer_push_failures_total{reason="panic"}`, and the
/// payloads that were being prepared are lost.
///
/// ```
/// use std::sync::Arc;
/// use tachometer::push::{Part, Payload, Protocol};
///
/// /// Sends the increase since the last delivered payload.
/// #[derive(Debug, Default)]
/// struct Deltas {
///     delivered: u64,
///     prepared: u64,
/// }
///
/// impl Protocol for Deltas {
///     fn prepare(&mut self, snapshot: &Arc<tachometer::Snapshot>, payloads: &mut Vec<Payload>) {
///         self.prepared = snapshot.counter("requests_total").unwrap_or(0);
///         let line = format!("requests:{}|c\n", self.prepared - self.delivered);
///         payloads.push(Payload::new(line.into_bytes(), "text/plain"));
///     }
///
///     fn waits(&self) -> bool {
///         true
///     }
///
///     fn acknowledged(&mut self, _part: Part, _answer: &[u8]) {
///         self.delivered = self.prepared;
///     }
/// }
/// # tachometer::Target::datagrams_with("127.0.0.1:8125", Deltas::default());
/// ```
pub trait Protocol: Send + fmt::Debug {
    /// Appends the payloads for `snapshot` to `payloads`.
    ///
    /// The snapshot is normally newer than that of the previous call. It can have the same
    /// generation if a series was removed and created again: the first call then has the removed
    /// series' final value, and the second has the new series.
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>);

    /// Returns whether the pusher should delay [`prepare`](Protocol::prepare) until every payload
    /// from the previous call was acknowledged or lost.
    ///
    /// Return `true` for formats that send deltas. The next payload can then include whatever a
    /// lost payload contained, so no data is lost however long the target is down. With the
    /// default, `false`, payloads are prepared at every interval, each with its own timestamp. They
    /// wait in the target's queue, the [spool](super::Target::spool), until they can be sent.
    ///
    /// If an earlier pusher sent deltas to the same destination, a protocol that returns `true`
    /// first prepares that pusher's last snapshot. The payloads are not sent, but
    /// [acknowledged](Protocol::acknowledged) at once, so the next ones have only what is new.
    fn waits(&self) -> bool {
        false
    }

    /// Called when the target has accepted `part`. `answer` is the HTTP response body, or empty if
    /// there is none.
    ///
    /// Also called, with an empty `answer`, to give up a delta that the target has rejected as
    /// invalid or too large for the second time, so that it does not spoil the next one.
    fn acknowledged(&mut self, _part: Part, _answer: &[u8]) {}

    /// Called when an HTTP target has rejected `part` with `status`.
    ///
    /// If this method returns a payload, it is sent in place of the rejected one, and is not
    /// replaced a second time. Use this to fall back when the server supports only an older version
    /// of the format.
    fn refused(&mut self, _part: Part, _status: u16) -> Option<Payload> {
        None
    }

    /// Interprets a response to `payload` whose status is 2xx, 3xx, or 4xx other than 429.
    ///
    /// `part` is `None` if an earlier process prepared the payload and left it in the spool file.
    ///
    /// The default implementation decides by status alone, and calls
    /// [`acknowledged`](Protocol::acknowledged) or [`refused`](Protocol::refused). Override it for
    /// formats whose responses carry more information.
    fn answered(&mut self, part: Option<Part>, _payload: &Payload, answer: &Answer<'_>) -> Verdict {
        if !answer.is_success() {
            let replacement = part.and_then(|part| self.refused(part, answer.status));
            return replacement.map_or(Verdict::Refused, Verdict::Instead);
        }
        if let Some(part) = part {
            self.acknowledged(part, answer.body);
        }
        Verdict::Taken
    }

    /// Interprets a response whose status is 429 or 5xx.
    ///
    /// The default implementation returns `None`, which retries the same payload after a backoff,
    /// until it has [held back later ones](super::Target) for too long.
    /// Override it if the format treats some of these statuses as permanent, or if the response
    /// indicates what the server would accept instead.
    fn unavailable(
        &mut self,
        _part: Option<Part>,
        _payload: &Payload,
        _answer: &Answer<'_>,
    ) -> Option<Verdict> {
        None
    }

    /// Appends payloads to send after those of the `last` snapshot when the pusher stops, such as
    /// markers that end all series.
    ///
    /// Called once, after the final call to [`prepare`](Protocol::prepare).
    fn finish(&mut self, _last: &Arc<Snapshot>, _payloads: &mut Vec<Payload>) {}

    /// Called when `part` has been dropped and will not be sent again. Some or all of it may still
    /// have reached the target without being acknowledged.
    fn lost(&mut self, _part: Part) {}

    /// Called instead of [`lost`](Protocol::lost) when the target has refused all or some of
    /// `part`, unless the protocol [waits](Protocol::waits). `resends_markers` is `false` if the
    /// part's end markers may have been refused before.
    #[doc(hidden)]
    fn rejected(&mut self, part: Part, _resends_markers: bool) {
        self.lost(part);
    }

    /// Returns whether the next call of [`prepare`](Protocol::prepare) would resend end markers.
    #[doc(hidden)]
    fn has_lost_markers(&self) -> bool {
        false
    }
}

impl Payload {
    /// Creates a payload with the given body and `Content-Type` header.
    pub fn new(body: Vec<u8>, content_type: &str) -> Payload {
        let headers = vec![("Content-Type".to_owned(), content_type.to_owned())];
        Payload { body, headers, query: String::new() }
    }
}

/// Omits the body, which can be megabytes long.
impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Payload")
            .field("bytes", &self.body.len())
            .field("headers", &self.headers)
            .field("query", &self.query)
            .finish()
    }
}

/// A protocol that sends the output of an [`Encoder`].
///
/// The output for a snapshot is normally one payload. Output that consists of
/// [independent lines](Encoder::has_independent_lines) is split into payloads of at most
/// [`MAX_PUSH_LINES_BYTES`].
///
/// With a [delta encoder](Encoder::is_delta), each payload holds the changes since the last
/// delivered payload. The changes in a dropped payload are therefore included in the next.
///
/// ```
/// use tachometer::TextEncoder;
/// use tachometer::push::{Page, Protocol};
/// let registry = tachometer::Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = tachometer::Engine::builder().registry(&registry).own_metrics(false).start()?;
///
/// let mut payloads = Vec::new();
/// Page::new(TextEncoder::new()).prepare(&engine.refresh(), &mut payloads);
/// assert!(payloads[0].body.ends_with(b"requests_total 3\n"));
/// assert_eq!(payloads[0].headers[0].1, TextEncoder::CONTENT_TYPE);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct Page<E> {
    encoder: E,
    /// The name of a query parameter that gets the snapshot's time, in milliseconds.
    time_parameter: Option<&'static str>,
    /// The size of the previous output, used to preallocate the next.
    last_len: usize,
    /// Whether large output may be split at line boundaries into several payloads.
    splits_at_lines: bool,
    /// The snapshot whose delta awaits delivery. The wrapper lets `Page` implement `UnwindSafe`.
    unacknowledged: AssertUnwindSafe<Option<Arc<Snapshot>>>,
}

impl<E: Encoder> Page<E> {
    /// Creates a protocol that encodes each snapshot with `encoder`.
    pub fn new(mut encoder: E) -> Page<E> {
        encoder.prepare_for_push();
        Page {
            // A delta must not be split, because it is acknowledged as a whole.
            splits_at_lines: encoder.has_independent_lines() && !encoder.is_delta(),
            encoder,
            time_parameter: None,
            last_len: 0,
            unacknowledged: AssertUnwindSafe(None),
        }
    }

    /// Allows the output to be split into several payloads, for a receiver that parses each line
    /// independently.
    pub(super) fn split_at_lines(self) -> Page<E> {
        Page { splits_at_lines: true, ..self }
    }

    /// Sends the snapshot's timestamp, in Unix milliseconds, in the given query parameter.
    ///
    /// Use this for formats without timestamps, if the server supports such a parameter. A delayed
    /// payload is then stored with the time of its snapshot.
    pub(crate) fn time_in_query(mut self, parameter: &'static str) -> Page<E> {
        self.time_parameter = Some(parameter);
        self
    }
}

impl<E: Encoder> Protocol for Page<E> {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        let mut body = Vec::with_capacity(self.last_len + self.last_len / 8);
        self.encoder.encode(snapshot, &mut body);
        self.last_len = body.len();
        *self.unacknowledged = self.encoder.is_delta().then(|| snapshot.clone());

        let time_ms = snapshot.unix_time().as_millis();
        let query = self.time_parameter.map_or(String::new(), |name| format!("{name}={time_ms}"));
        let template = Payload { query, ..Payload::new(Vec::new(), self.encoder.content_type()) };
        if self.splits_at_lines && body.len() > MAX_PUSH_LINES_BYTES {
            let mut rest = &body[..];
            while !rest.is_empty() {
                let (lines, remaining) = rest.split_at(whole_lines_len(rest, MAX_PUSH_LINES_BYTES));
                payloads.push(Payload { body: lines.to_vec(), ..template.clone() });
                rest = remaining;
            }
        } else if !body.is_empty() {
            payloads.push(Payload { body, ..template });
        }
    }

    fn waits(&self) -> bool {
        self.encoder.is_delta()
    }

    fn acknowledged(&mut self, _part: Part, _answer: &[u8]) {
        if let Some(snapshot) = self.unacknowledged.take() {
            self.encoder.acknowledge(&snapshot);
        }
    }
}
