//! OpenTelemetry metrics, as protobuf and as JSON
//! (`opentelemetry.proto.collector.metrics.v1.ExportMetricsServiceRequest`,
//! <https://opentelemetry.io/docs/specs/otlp/>,
//! <https://opentelemetry.io/docs/specs/otel/metrics/data-model/>).
//!
//! [`writer`] computes the data points of a snapshot, and [`protobuf`] and [`json`] write them. The
//! bytes that are the same in every snapshot ([`plan`]) are rendered whenever the set of series
//! changes. A [`Cursor`] remembers the last acknowledged snapshot, and [`buckets`] converts
//! histogram observations to exponential buckets.
//!
//! A protobuf message is length-prefixed, so it can be flushed only once it is complete. A request
//! therefore consists of several `ResourceMetrics` messages with the same resource and scope, each
//! of at most about [`Sink::FULL`] bytes plus one metric. The series of a large family may be
//! spread over several of these messages, which is safe because receivers identify a series by
//! resource, scope, name and attributes, not by position.

mod buckets;
mod extra;
mod json;
mod messages;
mod plan;
mod protobuf;
mod requests;
mod resend;
mod writer;

pub use requests::OtlpRequests;

use super::{Encoder, Sink};
use crate::limits::{DEFAULT_OTLP_BUCKETS, MAX_OTLP_ATTRIBUTES, MIN_OTLP_BUCKETS};
use extra::EndMarkers;
use json::Json;
use plan::RequestPlan;
use protobuf::Protobuf;
use std::io;
use std::sync::Arc;
use tachometer_engine::columns::{Cursor, SnapshotExt as _, Tracked};
use tachometer_engine::limits::{MAX_LABEL_VALUE_BYTES, MAX_NAME_BYTES};
use tachometer_engine::{Error, Kind, Snapshot};
use tachometer_support::input::text::truncate;
use writer::{RequestWriter, Scratch};

/// The aggregation temporality of OTLP counters and histograms: the time span that each value
/// covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Temporality {
    /// Values cover the time since the series started, so the next request makes up for a lost one.
    /// This is the default.
    #[default]
    Cumulative,
    /// Values cover the time since the last [acknowledged](OtlpEncoder::commit) snapshot. Up-down
    /// counters remain cumulative.
    Delta,
}

/// Encodes snapshots as OTLP metrics export requests.
///
/// Keep one encoder for each receiver and reuse it. It caches what it has rendered and, with
/// [`Temporality::Delta`], tracks what the receiver has acknowledged.
///
/// Counters become monotonic sums, up-down counters become non-monotonic sums, and gauges remain
/// gauges. Histograms become exponential histograms with an exact count, sum, minimum and maximum.
/// A histogram's data point includes the histogram's [exemplars](tachometer_engine::Exemplar). With
/// delta temporality, it includes only the exemplars from the time span that the point covers.
///
/// A float counter is a monotonic sum of doubles. A float histogram becomes a histogram with its
/// explicit buckets, and has a minimum and maximum only if all of its values are known
/// individually. A summary becomes a summary, which is always cumulative.
///
/// Negative sums and quantiles are sent as they are. The specification rules them out, but omitting
/// them would lose data.
///
/// Metric names are the same as in the other formats, including suffixes. Values are in the
/// exported unit, which each metric declares in UCUM notation (`s`, `By` or `1`). An integer is
/// encoded as an integer if it fits in OTLP's signed 64 bits and needs no unit conversion, and as a
/// double otherwise.
///
/// When a series disappears, for example because it expired, the next request includes a final
/// point for it with no value and the flag `DATA_POINT_FLAGS_NO_RECORDED_VALUE`. This marker stops
/// the receiver from showing the series' last value. A series that is sent as deltas gets no
/// marker, because it ends when its points stop.
///
/// With cumulative temporality, a request is assumed to be delivered unless you call
/// [`OtlpEncoder::rollback`]. With delta temporality, it is assumed to be lost until you call
/// [`OtlpEncoder::commit`].
///
/// To send a request over gRPC, prefix the output with gRPC's five-byte message header.
///
/// # Performance
///
/// Protobuf encoding takes about 11 ns per counter and 1 µs per histogram that spans 13 powers of
/// two, or 3 µs if the delta since the previous request has to be computed. A histogram that has
/// not changed since then is copied from a cache. The encoder does not allocate once it is warm
/// (tested in `tests/it/otlp_allocations.rs`). JSON encoding takes about 50 ns per counter and 3 µs
/// per histogram.
///
/// # Examples
///
/// ```
/// use tachometer::{Encoder, Engine, OtlpEncoder, Registry};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
///
/// let mut encoder = OtlpEncoder::json().resource("service.name", "orders")?;
/// assert_eq!(encoder.content_type(), "application/json");
/// let body = String::from_utf8(encoder.to_vec(&engine.refresh()))?;
/// assert!(body.contains(r#""name":"requests_total","description":"Requests.""#));
/// assert!(body.contains(r#""asInt":"3""#));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct OtlpEncoder {
    settings: Settings,
    encoding: Encoding,
    /// The ID of the layout (a snapshot's list of series) that `plan` was built for, or zero if the
    /// plan must be rebuilt.
    layout_id: u64,
    plan: RequestPlan,
    /// Remembers the last delivered snapshot, to compute deltas and to find series that have ended.
    cursor: Cursor,
    scratch: Scratch,
}

/// The encoder's configuration.
#[derive(Debug)]
struct Settings {
    temporality: Temporality,
    /// The key and value of each attribute of the resource.
    resource: Vec<(String, String)>,
    /// The key and value of each attribute of the instrumentation scope.
    scope: Vec<(String, String)>,
    max_buckets: usize,
}

impl Settings {
    /// Returns the temporality used for metrics of `kind`.
    #[inline]
    fn temporality_of(&self, kind: Kind) -> Temporality {
        match kind {
            Kind::UpDownCounter => Temporality::Cumulative,
            _ => self.temporality,
        }
    }
}

#[derive(Debug)]
enum Encoding {
    Protobuf(Protobuf),
    Json(Json),
}

const SERVICE_NAME: &str = "service.name";
/// The instrumentation scope of all metrics.
const SCOPE_NAME: &str = "tachometer";

impl OtlpEncoder {
    /// The `Content-Type` of protobuf over HTTP.
    pub const PROTOBUF: &'static str = "application/x-protobuf";
    /// The `Content-Type` of JSON over HTTP.
    pub const JSON: &'static str = "application/json";

    /// Creates an encoder of protobuf bodies, for OTLP over HTTP or gRPC.
    ///
    /// By default, the temporality is cumulative, and the service name is `unknown_service:`
    /// followed by the executable's name.
    #[inline]
    pub fn protobuf() -> Self {
        OtlpEncoder::new(Encoding::Protobuf(Protobuf::default()))
    }

    /// Creates an encoder of JSON bodies, for OTLP over HTTP. The defaults are the same as for
    /// [`OtlpEncoder::protobuf`].
    #[inline]
    pub fn json() -> Self {
        OtlpEncoder::new(Encoding::Json(Json::default()))
    }

    #[inline]
    fn new(encoding: Encoding) -> Self {
        let settings = Settings {
            temporality: Temporality::Cumulative,
            resource: vec![(SERVICE_NAME.to_owned(), unknown_service())],
            scope: Vec::new(),
            max_buckets: DEFAULT_OTLP_BUCKETS,
        };
        OtlpEncoder {
            settings,
            encoding,
            layout_id: 0,
            plan: RequestPlan::default(),
            cursor: Cursor::new(Tracked::Series),
            scratch: Scratch::default(),
        }
    }

    /// Sets whether counters and histograms are cumulative or deltas.
    #[must_use]
    #[inline]
    pub fn temporality(mut self, temporality: Temporality) -> Self {
        self.settings.temporality = temporality;
        // Changing the temporality starts new streams, so nothing has been acknowledged.
        self.cursor = Cursor::new(match temporality {
            Temporality::Cumulative => Tracked::Series,
            Temporality::Delta => Tracked::Values,
        });
        self.invalidate_plan();
        self
    }

    /// Sets an attribute of the resource, which describes the monitored process. Examples are
    /// `service.name`, `service.instance.id` and `host.name`. An existing value is replaced.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is empty or too long, the value is too long, or there would be
    /// more than [`MAX_OTLP_ATTRIBUTES`] attributes.
    #[inline]
    pub fn resource(mut self, key: &str, value: &str) -> Result<Self, Error> {
        set_attribute(&mut self.settings.resource, "resource", key, value)?;
        self.invalidate_plan();
        Ok(self)
    }

    /// Sets an attribute of the instrumentation scope. The scope is named `tachometer` and has the
    /// library's version.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`OtlpEncoder::resource`].
    #[inline]
    pub fn scope(mut self, key: &str, value: &str) -> Result<Self, Error> {
        set_attribute(&mut self.settings.scope, "scope", key, value)?;
        self.invalidate_plan();
        Ok(self)
    }

    /// Sets the maximum number of buckets in a histogram point, including empty buckets between
    /// occupied ones. The default is 160.
    ///
    /// If a histogram needs more, its bucket width is doubled until it fits. With 160 buckets, each
    /// is 4.4% wide for values from 1 to 900, and 41% wide for the full 64-bit range. A higher
    /// limit preserves more precision and produces larger requests.
    ///
    /// # Errors
    ///
    /// Returns an error if `buckets` is less than [two](MIN_OTLP_BUCKETS).
    #[inline]
    pub fn max_buckets(mut self, buckets: usize) -> Result<Self, Error> {
        if buckets < MIN_OTLP_BUCKETS {
            let reason = format!(
                "{buckets} is below the minimum of {MIN_OTLP_BUCKETS}; the default is {DEFAULT_OTLP_BUCKETS}"
            );
            return Err(Error::InvalidSetting { setting: "max_buckets", reason });
        }
        self.settings.max_buckets = buckets;
        self.invalidate_plan();
        Ok(self)
    }

    #[inline]
    fn invalidate_plan(&mut self) {
        self.layout_id = 0;
        self.plan = RequestPlan::default();
    }

    /// Marks the most recently encoded request as delivered, or as safely stored for later
    /// delivery.
    ///
    /// With [`Temporality::Delta`], the next request then starts where the delivered request ended.
    /// Without this call, the next request covers the same time span again, so a failed request
    /// loses no data. With [`Temporality::Cumulative`], the call is optional.
    ///
    /// When to commit depends on how the sender handles a failed request:
    ///
    /// - If it resends the same bytes, commit as soon as the bytes are stored. Always resend the
    ///   same bytes if the receiver may already have accepted them.
    /// - If it discards the request and encodes a new one later, commit when the receiver
    ///   acknowledges a request.
    ///
    /// If a series expires before the next request is encoded, its updates since the last commit
    /// are lost.
    ///
    /// ```
    /// use tachometer::{Encoder, Engine, OtlpEncoder, Registry, Temporality};
    /// let registry = Registry::new();
    /// let requests = registry.counter("requests_total", "Requests.")?;
    /// let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    /// let mut encoder = OtlpEncoder::json().temporality(Temporality::Delta);
    /// let mut send = |is_delivered: bool| {
    ///     let body = String::from_utf8(encoder.to_vec(&engine.refresh())).expect("JSON is text");
    ///     if is_delivered {
    ///         encoder.commit();
    ///     }
    ///     body
    /// };
    ///
    /// requests.add(3);
    /// assert!(send(true).contains(r#""asInt":"3""#));
    /// requests.add(4);
    /// assert!(send(false).contains(r#""asInt":"4""#)); // this request is lost
    /// requests.add(5);
    /// assert!(send(true).contains(r#""asInt":"9""#)); // includes both updates
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    #[inline]
    pub fn commit(&mut self) {
        self.cursor.commit();
    }

    /// Marks the most recently encoded request as permanently lost, so that a later
    /// [`OtlpEncoder::commit`] does not apply to it.
    ///
    /// The next request covers the lost request's time span again, and repeats its markers for
    /// series that ended. With delta temporality, the same happens if you call neither `commit` nor
    /// `rollback`.
    #[inline]
    pub fn rollback(&mut self) {
        self.cursor.rollback();
    }

    /// Encodes `snapshot` and `markers`. If `markers` is `None`, writes a marker for each series
    /// that has ended since the last delivered snapshot.
    #[inline]
    fn encode_with_markers(
        &mut self,
        snapshot: &Snapshot,
        markers: Option<&EndMarkers>,
        sink: &mut Sink<'_>,
    ) -> io::Result<()> {
        match self.settings.temporality {
            Temporality::Cumulative => snapshot.columns().request_integer_hdr_buckets(),
            Temporality::Delta => snapshot.columns().request_hdr_buckets(),
        }
        // Decide what became of the previous request. A delta that was not committed is lost. A
        // cumulative request counts as delivered, unless the same snapshot is encoded again.
        if self.settings.temporality == Temporality::Delta || self.cursor.is_staged(snapshot) {
            self.cursor.rollback();
        } else {
            self.cursor.commit();
        }

        let layout = &snapshot.columns().layout;
        if self.layout_id != layout.id {
            self.plan = match &mut self.encoding {
                Encoding::Protobuf(format) => RequestPlan::new(layout, &self.settings, format),
                Encoding::Json(format) => RequestPlan::new(layout, &self.settings, format),
            };
            self.layout_id = layout.id;
        }

        let OtlpEncoder { settings, plan, cursor, scratch, .. } = self;
        let diff = cursor.diff(snapshot);
        let markers = match markers {
            Some(markers) => markers,
            None => &EndMarkers::from_diff(diff, settings),
        };
        match &mut self.encoding {
            Encoding::Protobuf(format) => {
                RequestWriter { format, snapshot, plan, diff, settings, scratch }
                    .write(markers, sink)?;
            }
            Encoding::Json(format) => {
                RequestWriter { format, snapshot, plan, diff, settings, scratch }
                    .write(markers, sink)?;
            }
        }
        self.cursor.stage(snapshot);
        Ok(())
    }
}

impl Encoder for OtlpEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        match self.encoding {
            Encoding::Protobuf(_) => Self::PROTOBUF,
            Encoding::Json(_) => Self::JSON,
        }
    }

    #[inline]
    fn is_delta(&self) -> bool {
        self.settings.temporality == Temporality::Delta
    }

    #[inline]
    fn acknowledge(&mut self, _snapshot: &Arc<Snapshot>) {
        self.commit();
    }

    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        self.encode_with_markers(snapshot, None, sink)
    }
}

/// Adds or replaces an attribute. `owner` is "resource" or "scope", for error messages.
#[inline]
fn set_attribute(
    attributes: &mut Vec<(String, String)>,
    owner: &str,
    key: &str,
    value: &str,
) -> Result<(), Error> {
    if key.is_empty() || key.len() > MAX_NAME_BYTES {
        let reason = format!(
            "it has {} bytes, but a key of the {owner} must have 1 to {MAX_NAME_BYTES}",
            key.len()
        );
        return Err(Error::InvalidName { name: key.to_owned(), reason });
    }
    if value.len() > MAX_LABEL_VALUE_BYTES {
        let len = value.len();
        return Err(Error::TooMany {
            what: format!("bytes in the value of attribute {key:?} of the {owner} ({len})"),
            limit: MAX_LABEL_VALUE_BYTES,
            advice: "shorten the value",
        });
    }
    if let Some((_, old_value)) = attributes.iter_mut().find(|(other, _)| other == key) {
        value.clone_into(old_value);
        return Ok(());
    }
    if attributes.len() == MAX_OTLP_ATTRIBUTES {
        return Err(Error::TooMany {
            what: format!("attributes of the {owner}, when adding {key:?}"),
            limit: MAX_OTLP_ATTRIBUTES,
            advice: "remove attributes that no query uses",
        });
    }
    attributes.push((key.to_owned(), value.to_owned()));
    Ok(())
}

/// Returns the default service name that the specification prescribes.
#[inline]
fn unknown_service() -> String {
    let path = std::env::current_exe().ok();
    match path.as_deref().and_then(std::path::Path::file_name) {
        Some(name) => {
            let name = format!("unknown_service:{}", name.to_string_lossy());
            truncate(&name, MAX_LABEL_VALUE_BYTES).to_owned()
        }
        None => "unknown_service".to_owned(),
    }
}
