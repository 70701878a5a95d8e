//! OpenMetrics 1.0 as text (<https://prometheus.io/docs/specs/om/open_metrics_spec/>).
//!
//! Adds to the Prometheus text ([`super::text`]): units, the time since which a counter or histogram counts, and exemplars.
//! Numbers are the same to the last digit.

mod names;

use super::escape::{hex, prometheus as escape};
use super::exemplars::of_bucket;
use super::number::{canonical, decimal, seconds};
use super::template::{Number, Template, rejected};
use super::{Encoder, REJECTED_FAMILY, REJECTED_HELP, Sink};
use names::{Shown, shown};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::columns::{FamilyLayout, Layout, SeriesLayout};
use tachometer_engine::{Definition, Exemplar, Kind, Snapshot, Unit};

/// Encodes snapshots in the OpenMetrics 1.0 text format.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm.
///
/// - A counter's samples end in `_total`, and its family name omits that suffix. A counter that was
///   registered without the suffix keeps its name and gets the type `unknown`, so that dashboards
///   and rules see the same name in every format.
/// - [Info metrics](tachometer_engine::Registry::info) and
///   [state sets](tachometer_engine::StateSet) use their own OpenMetrics types. Up-down counters
///   are gauges.
/// - Counters and histograms have a `_created` line with their start time,
///   [`SeriesView::created`](tachometer_engine::SeriesView::created). See
///   [`OpenMetricsEncoder::created`].
/// - Each bucket includes the latest [exemplar](tachometer_engine::Exemplar) within its bounds,
///   with `trace_id` and `span_id`.
/// - If two families would have the same name, such as a gauge `x` and a counter `x_total`, the one
///   with lower priority is written under its registered name with the type `unknown`. Histograms
///   have the highest priority and counters the lowest.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, ManualClock, OpenMetricsEncoder, Registry};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let page = OpenMetricsEncoder::new().to_vec(&engine.refresh());
/// assert_eq!(
///     String::from_utf8_lossy(&page),
///     "# TYPE requests counter\n# HELP requests Requests.\nrequests_total 3\n\
///      requests_created 1700000000\n# EOF\n"
/// );
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct OpenMetricsEncoder {
    created: bool,
    template: Template<Number>,
    /// For each histogram the index of its family, which has the bounds.
    families: Vec<usize>,
}

/// Whether encoders write `_created` that are not told. Relaxed: nothing else hangs on it.
static CREATED: AtomicBool = AtomicBool::new(true);

/// Sets whether the OpenMetrics encoders that this process creates afterwards write `_created` lines.
pub fn created_by_default(wanted: bool) {
    CREATED.store(wanted, Ordering::Relaxed);
}

impl Default for OpenMetricsEncoder {
    fn default() -> Self {
        Self::new()
    }
}

impl OpenMetricsEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str =
        "application/openmetrics-text; version=1.0.0; charset=utf-8";

    /// Creates an encoder.
    pub fn new() -> Self {
        let created = CREATED.load(Ordering::Relaxed);
        OpenMetricsEncoder { created, template: Template::default(), families: Vec::new() }
    }

    /// Sets whether counters and histograms have a `_created` line. They do by default.
    ///
    /// Prometheus uses these lines as start times if it runs with
    /// `--enable-feature=created-timestamp-zero-ingestion`. Otherwise, it stores each one as a
    /// separate series.
    pub fn created(mut self, wanted: bool) -> Self {
        self.created = wanted;
        self.template = Template::default();
        self
    }
}

impl Encoder for OpenMetricsEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    /// Takes about 12 ns per counter and per histogram line, and about 60 ns per exemplar.
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        if self.template.begin(&snapshot.columns().layout) {
            self.render(&snapshot.columns().layout);
        }
        self.template.write(snapshot, sink, |page, number| {
            if let Number::Bucket(at, bound) = number
                && let Some(exemplars) = &snapshot.columns().exemplars[at]
            {
                let bounds = &snapshot.columns().layout.families[self.families[at]].bounds;
                if let Some(exemplar) = of_bucket(exemplars, bounds, bound) {
                    write_exemplar(page, exemplar, snapshot.columns().histograms[at].unit());
                }
            }
        })?;
        rejected(
            sink.buffer,
            snapshot,
            format_args!(
                "# TYPE {REJECTED_FAMILY} counter\n# HELP {REJECTED_FAMILY} {REJECTED_HELP}"
            ),
        );
        sink.buffer.extend_from_slice(b"# EOF\n");
        Ok(())
    }
}

impl OpenMetricsEncoder {
    fn render(&mut self, layout: &Layout) {
        self.families = vec![0; layout.histograms];
        for (at, (family, shown)) in layout.families.iter().zip(shown(layout)).enumerate() {
            header(&mut self.template.fixed, &family.definition, &shown);
            for series in in_page_order(family, &shown) {
                match family.definition.kind {
                    Kind::Histogram => {
                        self.families[series.value] = at;
                        self.histogram(family, &shown, series);
                    }
                    _ => self.scalar(&family.definition, &shown, series),
                }
            }
        }
    }

    fn scalar(&mut self, definition: &Definition, shown: &Shown, series: &SeriesLayout) {
        let suffix = match shown.kind {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        let value = Number::Scalar(series.value, definition.kind, definition.unit);
        self.template.line((&shown.name, suffix), series, None, value);
        if shown.kind == "counter" {
            self.begin(shown, series);
        }
    }

    fn histogram(&mut self, family: &FamilyLayout, shown: &Shown, series: &SeriesLayout) {
        let (name, at) = (shown.name.as_str(), series.value);
        let bounds = family.definition.buckets.bounds(family.definition.unit);
        let bounds = bounds.iter().copied().chain([f64::INFINITY]);
        for (index, bound) in bounds.enumerate() {
            let bucket = Number::Bucket(at, index);
            self.template.line((name, "_bucket"), series, Some(&canonical(bound)), bucket);
        }
        self.template.line((name, "_count"), series, None, Number::Count(at));
        self.template.line((name, "_sum"), series, None, Number::Sum(at));
        self.begin(shown, series);
    }

    /// The line `_created`.
    fn begin(&mut self, shown: &Shown, series: &SeriesLayout) {
        if self.created {
            self.template.series((&shown.name, "_created"), series, None);
            seconds(&mut self.template.fixed, series.created());
            self.template.fixed.push(b'\n');
        }
    }
}

fn header(page: &mut Vec<u8>, definition: &Definition, Shown { name, kind }: &Shown) {
    page.extend_from_slice(format!("# TYPE {name} {kind}\n").as_bytes());
    let ends_in = |unit: &&str| name.strip_suffix(unit).is_some_and(|stem| stem.ends_with('_'));
    if let Some(unit) = definition.unit.suffix().filter(ends_in) {
        page.extend_from_slice(format!("# UNIT {name} {unit}\n").as_bytes());
    }
    if !definition.help.is_empty() {
        page.extend_from_slice(format!("# HELP {name} ").as_bytes());
        escape(page, &definition.help, true);
        page.push(b'\n');
    }
}

/// The series of a family. The states of one state set stand together.
fn in_page_order<'a>(family: &'a FamilyLayout, shown: &Shown) -> Vec<&'a SeriesLayout> {
    let mut all: Vec<&SeriesLayout> = family.series.iter().collect();
    if family.definition.kind == Kind::StateSet {
        let others = |series: &SeriesLayout| -> Vec<(String, String)> {
            series.labels.iter().filter(|label| label.0 != shown.name).cloned().collect()
        };
        all.sort_by_cached_key(|series| others(series));
    }
    all
}

fn write_exemplar(page: &mut Vec<u8>, exemplar: &Exemplar, unit: Unit) {
    // In one piece: a page can have thousands.
    let mut text =
        *b" # {trace_id=\"................................\",span_id=\"................\"} ";
    hex(&mut text[14..46], &exemplar.trace_id);
    hex(&mut text[57..73], &exemplar.span_id);
    page.extend_from_slice(&text);
    decimal(page, exemplar.value.into(), unit.divisor());
    page.push(b' ');
    seconds(page, exemplar.unix_time);
}
