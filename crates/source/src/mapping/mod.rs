//! Maps the fields of an arbitrary JSON document to metrics.

mod path;
mod value;

use super::format::{allowance, exceeded_error};
use super::{PollLimits, Sample, SampleFamily, SampleKind, Samples, SourceError};
use crate::limits::MAX_MAPPING_METRICS;
use path::{Match, Path, Step, look_up, walk};
use tachometer_engine::Error;
use tachometer_engine::limits::MAX_LABELS;
use tachometer_support::input::Allowance;
use tachometer_support::input::json::{Document, Json, Value};
use tachometer_support::input::text::utf8;

/// A mapping from the fields of a JSON document to metrics.
///
/// Each metric has a path that starts at the document's root. `.name` or `["odd.name"]` selects an
/// object member, `[2]` selects an array element, and `[*]` or `.*` selects every member or
/// element. The metric has one series for each number that its path matches.
///
/// ```
/// use tachometer::source::{Mapping, MetricMapping, Sample, SampleKind};
/// // The status response of a mixnet's API.
/// let mapping = Mapping::new([
///     MetricMapping::new("betanet_packets_processed_total", SampleKind::Counter, "stats.packets.processed"),
///     MetricMapping::new("betanet_packets_dropped_total", SampleKind::Counter, "stats.packets.dropped"),
///     MetricMapping::new("betanet_latency_seconds", SampleKind::Histogram, "stats.latency_ms").scale(1e-3),
///     MetricMapping::new("betanet_connections", SampleKind::Gauge, "peers[*].connections")
///         .label_path("peer", "peers[*].id")
///         .help("Open connections."),
/// ])?;
/// let json = br#"{
///     "stats": {
///         "packets": {"processed": 1200, "dropped": 3},
///         "latency_ms": {"count": 4, "sum": 70, "buckets": {"10": 1, "50": 4, "+Inf": 4}}
///     },
///     "peers": [{"id": "a", "connections": 2}, {"id": "b", "connections": 5}]
/// }"#;
/// let samples = mapping.read(json)?;
/// let b = samples.get("betanet_connections", &[("peer", "b")]).and_then(Sample::as_number);
/// assert_eq!(b, Some(5.0));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// A number can also be written as a string. `true` and `false` are read as 1 and 0, and `null` is
/// treated as missing. A path with `[*]` may match nothing. Any other path must match a value,
/// unless the metric is [optional](MetricMapping::optional).
///
/// A histogram is an object with `count`, `sum` and cumulative `buckets`, written as
/// `{"0.1": 3, "+Inf": 4}`, `[[0.1, 3], …]` or `[{"le": 0.1, "count": 3}, …]`. A summary is an
/// object with `count`, `sum` and `quantiles`, written as `{"0.99": 0.2}`, `[[0.99, 0.2], …]` or
/// `[{"quantile": 0.99, "value": 0.2}, …]`. In both, `count` and `sum` are optional.
#[derive(Clone, Debug, PartialEq)]
pub struct Mapping {
    metrics: Vec<CompiledMetric>,
}

/// One metric of a [`Mapping`].
#[derive(Clone, Debug, PartialEq)]
#[must_use = "the metric has no effect until it is passed to `Mapping::new`"]
pub struct MetricMapping {
    /// The metric's metadata. It has no series.
    family: SampleFamily,
    path: String,
    /// The name and value of each constant label.
    labels: Vec<(String, String)>,
    /// The name and path of each label whose value is read from the document.
    label_paths: Vec<(String, String)>,
    scale: f64,
    optional: bool,
}

/// A validated metric with parsed paths.
#[derive(Clone, Debug, PartialEq)]
struct CompiledMetric {
    metric: MetricMapping,
    path: Path,
    /// The parsed form of `metric.label_paths`.
    labels: Vec<(String, Path)>,
}

impl MetricMapping {
    /// Maps the values at `path` to the metric `name`.
    pub fn new(name: impl Into<String>, kind: SampleKind, path: impl Into<String>) -> Self {
        MetricMapping {
            family: SampleFamily { name: name.into(), kind, ..SampleFamily::default() },
            path: path.into(),
            labels: Vec::new(),
            label_paths: Vec::new(),
            scale: 1.0,
            optional: false,
        }
    }

    tachometer_engine::setters! {
        /// Sets the help text.
        help(help: impl Into<String>) => family.help;
        /// Sets the unit of the scaled values, such as `seconds` or `bytes`.
        unit(unit: impl Into<String>) => family.unit;
    }

    /// Adds a label with a constant value.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push((name.into(), value.into()));
        self
    }

    /// Adds a label whose value is read from the field at `path`.
    ///
    /// Up to its last `[*]`, the path must be the same as the metric's path. The label is then read
    /// from the same element as each value: for example, `peers[*].id` labels `peers[*].rtt`. A
    /// path that ends in `[*]` or `.*` yields the member's name or the element's index.
    pub fn label_path(mut self, name: impl Into<String>, path: impl Into<String>) -> Self {
        self.label_paths.push((name.into(), path.into()));
        self
    }

    tachometer_engine::setters! {
        /// Multiplies each value by `factor`, such as `1e-3` to convert milliseconds to seconds.
        /// For a histogram, this scales the bucket bounds and the sum.
        scale(factor: f64) => scale;
        /// Sets whether the field may be missing.
        optional(optional: bool) => optional;
    }

    fn compile(self) -> Result<CompiledMetric, Error> {
        let invalid = |reason: String| Error::InvalidSetting {
            setting: "mapping",
            reason: format!("{}: {reason}", self.family.name),
        };
        tachometer_engine::naming::check_metric_name(&self.family.name)?;
        if self.labels.len() + self.label_paths.len() > MAX_LABELS {
            return Err(invalid(format!("it has more than {MAX_LABELS} labels")));
        }
        if !self.scale.is_finite() || self.scale == 0.0 {
            return Err(invalid(format!(
                "its scale is {}; use a finite number other than 0",
                self.scale
            )));
        }
        let path = Path::parse(&self.path).map_err(invalid)?;
        let names: Vec<&String> =
            self.labels.iter().chain(&self.label_paths).map(|(name, _)| name).collect();
        for (index, name) in names.iter().enumerate() {
            // Apply the rules for histograms to every metric, so that `le` is always reserved.
            tachometer_engine::naming::check_label_name(name, tachometer_engine::Kind::Histogram)?;
            if names[..index].contains(name) {
                return Err(invalid(format!("label {name:?} occurs twice")));
            }
        }
        let mut labels = Vec::new();
        for (name, text) in &self.label_paths {
            let label_path = Path::parse(text).map_err(invalid)?;
            if !path.steps.starts_with(label_path.split_after_last_wildcard().0) {
                return Err(invalid(format!(
                    "label {name:?} is read from {text:?}, which must match the metric's path {:?} up to its last [*]",
                    self.path
                )));
            }
            labels.push((name.clone(), label_path));
        }
        Ok(CompiledMetric { metric: self, path, labels })
    }
}

impl Mapping {
    /// Creates a mapping from the given metrics.
    ///
    /// # Errors
    ///
    /// Returns an error if a name, path, label or scale is invalid, or if there are no metrics or
    /// more than [`MAX_MAPPING_METRICS`].
    pub fn new(metrics: impl IntoIterator<Item = MetricMapping>) -> Result<Mapping, Error> {
        let metrics = metrics.into_iter().map(MetricMapping::compile);
        let metrics = metrics.take(MAX_MAPPING_METRICS + 1).collect::<Result<Vec<_>, _>>()?;
        if metrics.is_empty() || metrics.len() > MAX_MAPPING_METRICS {
            let reason = format!("a mapping must have 1 to {MAX_MAPPING_METRICS} metrics");
            return Err(Error::InvalidSetting { setting: "mapping", reason });
        }
        Ok(Mapping { metrics })
    }

    /// Parses a JSON document and extracts the mapped samples.
    ///
    /// # Errors
    ///
    /// Returns an error with the line and column if the input is not valid JSON. Returns an error
    /// with the path if a required value is missing or a value has the wrong type.
    pub fn read(&self, input: &[u8]) -> Result<Samples, SourceError> {
        self.read_with_limits(input, None)
    }

    /// Like [`Mapping::read`], but applies the `limits` of a poll.
    pub(super) fn read_with_limits(
        &self,
        input: &[u8],
        limits: Option<&PollLimits>,
    ) -> Result<Samples, SourceError> {
        let document = Document::parse(&utf8(input)).map_err(|error| SourceError::Malformed {
            line: Some(error.line),
            reason: format!("column {}: invalid JSON: {}", error.column, error.reason),
        })?;
        let allowance = allowance(input, limits);
        let families = self.metrics.iter().map(|metric| metric.read(document.root(), &allowance));
        let families = families.collect::<Result<_, _>>();
        // Check the memory allowance before the result, so that exceeding it is not reported as
        // malformed input. Charging 0 bytes fails only if the allowance was already exceeded.
        allowance.charge(0).map_err(exceeded_error)?;
        Ok(Samples { families: families.map_err(SourceError::malformed)? })
    }
}

impl CompiledMetric {
    fn read(&self, root: Json<'_>, allowance: &Allowance) -> Result<SampleFamily, String> {
        let mut family = self.metric.family.clone();
        let mut last_lookups = vec![None; self.labels.len()];
        walk(&self.path.steps, root, &mut Vec::new(), &mut |value, matches| {
            let converted = value::read(value, family.kind, self.metric.scale)
                .map_err(|reason| format!("{}{reason}", self.path.format_with(matches)))?;
            let Some(value) = converted else { return Ok(()) };
            allowance.charge(size_of::<Sample>() + value.heap_bytes())?;
            let mut labels = self.metric.labels.clone();
            for ((name, path), last_lookup) in self.labels.iter().zip(&mut last_lookups) {
                if let Some(text) = label_value(root, path, matches, last_lookup)? {
                    labels.push((name.clone(), text));
                }
            }
            for (name, value) in &labels {
                allowance.charge_label(name, value)?;
            }
            family.series.push(Sample::new(labels, value));
            Ok(())
        })?;
        if family.series.is_empty() && self.path.wildcard_count() == 0 && !self.metric.optional {
            let path = self.path.format_with(&[]);
            return Err(format!("{path}: the value for {} is missing", family.name));
        }
        Ok(family)
    }
}

/// Returns the label value at `path` for one series, or `None` if the value is missing or empty.
/// `matches` holds what each `[*]` of the metric's path matched for that series.
///
/// `last_lookup` caches the JSON value from which the previous lookup started, and the result of
/// that lookup. Lookups take linear time, and adjacent series often share a label.
fn label_value<'a>(
    root: Json<'a>,
    path: &Path,
    matches: &[Match<'a>],
    last_lookup: &mut Option<(Json<'a>, Option<Json<'a>>)>,
) -> Result<Option<String>, String> {
    let (_, rest) = path.split_after_last_wildcard();
    // Start at the match of the last `[*]` in the label's path. That `[*]` is also in the metric's
    // path, so `matches` has an entry for it.
    let wildcard = path.wildcard_count().checked_sub(1).and_then(|index| matches.get(index));
    let start = match wildcard {
        Some(wildcard) if rest.is_empty() => {
            return Ok(match &wildcard.step {
                Step::Key(key) => Some(key.clone()),
                Step::Index(index) => Some(index.to_string()),
                Step::Wildcard => None,
            });
        }
        Some(wildcard) => wildcard.value,
        None => root,
    };
    let label = match *last_lookup {
        Some((last_start, result)) if last_start.is_same(start) => result,
        _ => look_up(start, rest),
    };
    *last_lookup = Some((start, label));
    match label.map(Json::value) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.to_owned()).filter(|text| !text.is_empty())),
        Some(Value::Number(number)) => Ok(Some(number.to_string())),
        Some(Value::Bool(flag)) => Ok(Some(flag.to_string())),
        Some(_) => Err(format!(
            "{}: expected a string, found a list or an object",
            path.format_with(matches)
        )),
    }
}
