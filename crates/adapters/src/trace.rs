//! Gets trace and span IDs from the application, a request's header or a span's fields. The IDs are
//! used in exemplars, which link a histogram bucket to a trace.

use tachometer_engine::Error;
use tachometer_engine::adapter::{TraceIds, set_trace_source};

/// Makes histograms of other libraries' APIs record [exemplars](tachometer_engine::Exemplar), with
/// the trace that `current` returns. A trace that is not sampled gives no exemplar.
///
/// The setting applies to the whole process: to the adapters for `metrics` and OpenTelemetry, and
/// to the packages that replace the `prometheus` crate. It does not affect summaries, the values
/// that a `LocalHistogram` buffers, or tachometer's own handles.
///
/// A timer takes the span that is current when it stops. That includes the timer of
/// `LocalHistogram::start_timer`.
///
/// `current` is called on the recording thread for each value, so it should be fast. After a
/// thread's first value, recording takes no lock and does not allocate unless `current` does.
///
/// If `current` panics, the value is recorded without an exemplar. A thread that ends stops calling
/// `current` before it destroys the thread-locals that the first call used. If that first call
/// comes from a thread-local's destructor, it can still panic, and abort with `panic = "abort"`.
///
/// This example reads OpenTelemetry's current span. It also finds the current span of `tracing`,
/// because `tracing-opentelemetry` activates the context of each span that is entered.
///
/// ```
/// use opentelemetry::{Context, trace::TraceContextExt as _};
/// use tachometer::facade::{TraceContext, exemplars_from};
/// exemplars_from(|| {
///     Context::map_current(|context| {
///         let span = context.span();
///         let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
///         TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())
///     })
/// })?;
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// # Errors
/// Returns an error if it was called before, if one of the two adapters already has a histogram, or
/// if an engine already includes a histogram of the `prometheus` packages. Call it at the start of
/// `main`.
pub fn exemplars_from(
    current: impl Fn() -> Option<TraceContext> + Send + Sync + 'static,
) -> Result<(), Error> {
    set_trace_source(Box::new(move || current()?.exemplar()))
}

/// The trace ID and span ID of an [exemplar](tachometer_engine::Exemplar). A valid ID is not all
/// zeros.
///
/// ```
/// use tachometer::facade::TraceContext;
/// let context = TraceContext::from_traceparent("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01").unwrap();
/// assert_eq!(context.span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
/// assert!(context.sampled);
/// assert!(TraceContext::from_traceparent("no trace").is_none());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TraceContext {
    /// The trace ID.
    pub trace_id: [u8; 16],
    /// The span ID.
    pub span_id: [u8; 8],
    /// Whether the trace is sampled. Exemplars are recorded only for sampled traces.
    pub sampled: bool,
}

impl TraceContext {
    /// Creates a sampled context. Returns `None` if either ID is all zeros, which means "no trace".
    pub fn new(trace_id: [u8; 16], span_id: [u8; 8]) -> Option<TraceContext> {
        let is_valid = trace_id != [0; 16] && span_id != [0; 8];
        is_valid.then_some(TraceContext { trace_id, span_id, sampled: true })
    }

    /// Parses a `traceparent` header as specified in
    /// <https://www.w3.org/TR/trace-context/#traceparent-header>.
    ///
    /// Parsing is strict: digits must be lowercase, whitespace is not allowed, and version 00 must
    /// have no extra fields. A later version may have more fields after a `-`. Returns `None` if
    /// the header is invalid.
    ///
    /// The span ID is that of the sender. This function does not allocate.
    pub fn from_traceparent(header: impl AsRef<[u8]>) -> Option<TraceContext> {
        let mut fields = header.as_ref().split(|&byte| byte == b'-');
        let [version] = parse_lowercase_hex(fields.next()?)?;
        let trace_id = parse_lowercase_hex(fields.next()?)?;
        let span_id = parse_lowercase_hex(fields.next()?)?;
        let [flags] = parse_lowercase_hex(fields.next()?)?;
        // The specification forbids version `ff`.
        let is_valid_version = version != 0xff && (version != 0 || fields.next().is_none());
        let context = TraceContext::new(trace_id, span_id)?;
        is_valid_version.then_some(TraceContext { sampled: flags & 1 == 1, ..context })
    }

    /// Parses a trace ID of 32 hexadecimal digits and a span ID of 16, in upper or lower case, as
    /// found in logs and span fields. Returns `None` if either ID is invalid.
    pub fn from_hex(trace_id: impl AsRef<[u8]>, span_id: impl AsRef<[u8]>) -> Option<TraceContext> {
        TraceContext::new(parse_hex(trace_id.as_ref())?, parse_hex(span_id.as_ref())?)
    }

    /// Returns the trace ID and the span ID for an exemplar, if the trace is sampled.
    pub(crate) fn exemplar(self) -> Option<TraceIds> {
        self.sampled.then_some((self.trace_id, self.span_id))
    }
}

/// Parses `N` bytes from exactly `N` pairs of hexadecimal digits.
pub(crate) fn parse_hex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut bytes = [0; N];
    if text.len() != 2 * N {
        return None;
    }
    for (byte, pair) in bytes.iter_mut().zip(text.as_chunks::<2>().0) {
        *byte = (digit(pair[0])? << 4 | digit(pair[1])?) as u8;
    }
    Some(bytes)
}

/// Like [`parse_hex`], for lower-case digits only.
fn parse_lowercase_hex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    if text.iter().any(u8::is_ascii_uppercase) { None } else { parse_hex(text) }
}
