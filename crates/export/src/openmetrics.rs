//! The OpenMetrics 1.0 text format (<https://prometheus.io/docs/specs/om/open_metrics_spec/>).
//!
//! It extends the Prometheus text format ([`super::text`]) with units, start times and exemplars.
//! Values are formatted identically.

mod names;
mod validity;

use super::escape::{hex, prometheus_value};
use super::exemplars::latest_in_bucket;
use super::number::{write_decimal, write_seconds};
use super::summaries::{Role, Scalar, Summaries, Summary, with_canonical_quantile};
use super::template::{Number, Template, write_rejected};
use super::{Encoder, Sink, rejected};
use names::{HISTOGRAM_SUFFIXES, Header, Headers, UNKNOWN, totals_beside};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_engine::columns::{
    FamilyLayout, Layout, SeriesLayout, SnapshotExt as _, is_histogram,
};
use tachometer_engine::{Definition, Exemplar, Kind, Snapshot, Unit};
use tachometer_support::sort;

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
/// - Counters, histograms and summaries have a `_created` line with their start time,
///   [`SeriesView::created`](tachometer_engine::SeriesView::created), unless they may have begun
///   with an earlier total, as a polled series does. See [`OpenMetricsEncoder::created`].
/// - Each bucket includes the latest [exemplar](tachometer_engine::Exemplar) within its bounds,
///   with `trace_id` and `span_id`.
/// - A type reserves further names: a counter `x_total` reserves `x` and `x_created`, for example.
///   If another metric has such a name, both metrics keep their sample names. The counter,
///   histogram or summary is then written with the type `unknown` and without `_created` lines.
/// - A metric also gets the type `unknown` if it has values that OpenMetrics does not allow for its
///   type, such as a histogram with a negative bound or sum.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Encoder, Engine, ManualClock, OpenMetricsEncoder, Registry};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let body = OpenMetricsEncoder::new().to_vec(&engine.refresh());
/// assert_eq!(
///     String::from_utf8_lossy(&body),
///     "# TYPE requests counter\n# HELP requests Requests.\nrequests_total 3\n\
///      requests_created 1700000000\n# EOF\n"
/// );
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct OpenMetricsEncoder {
    /// Whether to write `_created` lines.
    writes_created: bool,
    /// The constant text of the output, with a placeholder for each number.
    template: Template<Number>,
    /// The family index of each histogram, for looking up the bucket bounds of its exemplars.
    /// `None` if the histogram is written without exemplars.
    histogram_families: Vec<Option<usize>>,
    /// The ID of the layout (set of series) that `summaries` was computed from.
    layout_id: u64,
    summaries: Summaries,
    /// The indexes of the families that the template renders as `unknown` because of their values.
    invalid_families: Vec<usize>,
    /// The header of the counter of rejected updates. An update is rejected if its `static` handle
    /// could not be registered.
    rejected_header: Option<Header>,
}

/// Whether new encoders write `_created` lines. Accesses are `Relaxed` because the flag publishes
/// no other data.
static CREATED_BY_DEFAULT: AtomicBool = AtomicBool::new(true);

/// Sets whether the OpenMetrics encoders that this process creates afterwards write `_created`
/// lines.
pub fn set_created_by_default(enabled: bool) {
    CREATED_BY_DEFAULT.store(enabled, Ordering::Relaxed);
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
        OpenMetricsEncoder {
            writes_created: CREATED_BY_DEFAULT.load(Ordering::Relaxed),
            template: Template::default(),
            histogram_families: Vec::new(),
            layout_id: 0,
            summaries: Summaries::default(),
            invalid_families: Vec::new(),
            rejected_header: None,
        }
    }

    /// Sets whether counters, histograms and summaries have a `_created` line. They do by default.
    ///
    /// Prometheus uses these lines as start times if it runs with
    /// `--enable-feature=created-timestamp-zero-ingestion`. Otherwise, it stores each one as a
    /// separate series.
    pub fn created(mut self, enabled: bool) -> Self {
        self.writes_created = enabled;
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
        let layout = &snapshot.columns().layout;
        if std::mem::replace(&mut self.layout_id, layout.id) != layout.id {
            self.summaries = Summaries::from_layout(layout);
        }
        // A family's type depends on its values, so render the template again if the set of
        // families with invalid values has changed.
        let find_invalid = || validity::invalid_families(snapshot, &self.summaries);
        if !find_invalid().eq(self.invalid_families.iter().copied()) {
            self.invalid_families = find_invalid().collect();
            self.template.invalidate();
        }
        if self.template.clear_if_stale(layout) {
            self.render(layout);
        }

        self.template.write(snapshot, sink, |out, number| {
            if let Number::Bucket(index, bucket) = number
                && let Some(exemplars) = &snapshot.columns().exemplars[index]
                && let Some(family) = self.histogram_families[index]
                && let Some(exemplar) =
                    latest_in_bucket(exemplars, &layout.families[family], bucket)
            {
                write_exemplar(out, &exemplar, snapshot.columns().histograms[index].unit());
            }
        })?;
        if let Some(Header { name, kind }) = &self.rejected_header {
            write_rejected(
                sink.buffer,
                snapshot,
                format_args!("# TYPE {name} {kind}\n# HELP {name} {}", rejected::HELP),
            );
        }
        sink.buffer.extend_from_slice(b"# EOF\n");
        Ok(())
    }
}

impl OpenMetricsEncoder {
    fn render(&mut self, layout: &Layout) {
        let headers = Headers::choose(layout, &self.summaries, &self.invalid_families);
        self.histogram_families = vec![None; layout.histograms];
        self.rejected_header = headers.rejected;
        let mut renderer =
            Renderer { template: &mut self.template, writes_created: self.writes_created };
        for (index, (family, header)) in layout.families.iter().zip(headers.families).enumerate() {
            let Some(header) = header else { continue };
            if is_histogram(family.definition.kind) && header.kind == UNKNOWN {
                renderer.render_histograms_as_unknown(layout, family);
                continue;
            }
            write_header(&mut renderer.template.bytes, &family.definition, &header);
            match (header.kind, self.summaries.role(index)) {
                ("summary", Role::Quantiles(summary)) => {
                    renderer.render_summary(&header.name, &self.summaries.all[summary]);
                }
                ("histogram", _) => {
                    for series in &family.series {
                        self.histogram_families[series.value_index] = Some(index);
                        let definition = &family.definition;
                        for suffix in HISTOGRAM_SUFFIXES {
                            renderer.template.push_histogram_lines(definition, series, suffix);
                        }
                        renderer.render_created_line(&header.name, series);
                    }
                }
                _ => {
                    for series in in_output_order(family) {
                        renderer.render_scalar(&family.definition, &header, series);
                    }
                }
            }
        }
    }
}

/// Renders samples into a template.
struct Renderer<'a> {
    template: &'a mut Template<Number>,
    writes_created: bool,
}

impl Renderer<'_> {
    fn render_scalar(&mut self, definition: &Definition, header: &Header, series: &SeriesLayout) {
        let suffix = match header.kind {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        let value = Number::Scalar(series.value_index, definition.kind, definition.unit);
        let labelled = with_canonical_quantile(definition.kind, series);
        self.template.push_line(&header.name, suffix, &labelled, None, value);
        if header.kind == "counter" {
            self.render_created_line(&header.name, series);
        }
    }

    fn render_summary(&mut self, name: &str, summary: &Summary) {
        for point in &summary.points {
            let quantiles = point.quantiles.iter().map(|(_, quantile)| ("", quantile));
            let totals = [("_count", &point.count), ("_sum", &point.sum)];
            for (suffix, sample) in quantiles.chain(totals) {
                let Scalar { series, kind, unit } = sample;
                let value = Number::Scalar(series.value_index, *kind, *unit);
                let labelled = with_canonical_quantile(*kind, series);
                self.template.push_line(name, suffix, &labelled, None, value);
            }
            self.render_created_line(name, &point.count.series);
        }
    }

    /// Renders a histogram family as three families of type `unknown`.
    fn render_histograms_as_unknown(&mut self, layout: &Layout, family: &FamilyLayout) {
        let FamilyLayout { definition, series, .. } = family;
        for suffix in HISTOGRAM_SUFFIXES {
            let header = Header::new(&format!("{}{suffix}", definition.name), UNKNOWN);
            write_header(&mut self.template.bytes, definition, &header);
            for series in series {
                self.template.push_histogram_lines(definition, series, suffix);
            }
            if let Some(totals) = totals_beside(layout, &definition.name, suffix) {
                for series in &totals.series {
                    self.render_scalar(&totals.definition, &header, series);
                }
            }
        }
    }

    /// Renders the `_created` line of a series, if it has a start time and such lines are enabled.
    fn render_created_line(&mut self, name: &str, series: &SeriesLayout) {
        if self.writes_created
            && let Some(start) = series.start_time()
        {
            self.template.push_series(name, "_created", series, None);
            write_seconds(&mut self.template.bytes, start);
            self.template.bytes.push(b'\n');
        }
    }
}

/// Returns the name of `unit` if it is the last word of `name`, and not the only one. Parsers
/// reject a family with any other unit.
pub(crate) fn unit_at_end(name: &str, unit: Unit) -> Option<&'static str> {
    unit.suffix().filter(|unit| name.strip_suffix(unit).is_some_and(|stem| stem.ends_with('_')))
}

fn write_header(out: &mut Vec<u8>, definition: &Definition, Header { name, kind }: &Header) {
    out.extend_from_slice(format!("# TYPE {name} {kind}\n").as_bytes());
    if let Some(unit) = unit_at_end(name, definition.unit) {
        out.extend_from_slice(format!("# UNIT {name} {unit}\n").as_bytes());
    }
    if !definition.help.is_empty() {
        out.extend_from_slice(format!("# HELP {name} ").as_bytes());
        // OpenMetrics escapes help text in the same way as a label value.
        prometheus_value(out, &definition.help);
        out.push(b'\n');
    }
}

/// Returns the series of a family in output order. OpenMetrics requires the states of each state
/// set to be adjacent, so such series are sorted by their labels other than the state.
fn in_output_order(family: &FamilyLayout) -> Vec<&SeriesLayout> {
    let mut series: Vec<&SeriesLayout> = family.series.iter().collect();
    if family.definition.kind == Kind::StateSet {
        let state_label = &family.definition.name;
        let is_other = |(name, _): &&(String, String)| name != state_label;
        sort::sort_by(&mut series, |a, b| {
            a.labels.iter().filter(is_other).cmp(b.labels.iter().filter(is_other))
        });
    }
    series
}

fn write_exemplar(out: &mut Vec<u8>, exemplar: &Exemplar, unit: Unit) {
    // Append the labels in one call, because a scrape can contain thousands of exemplars. The IDs
    // overwrite the dots.
    let mut text =
        *b" # {trace_id=\"................................\",span_id=\"................\"} ";
    hex(&mut text[14..46], &exemplar.trace_id);
    hex(&mut text[57..73], &exemplar.span_id);
    out.extend_from_slice(&text);
    write_decimal(out, exemplar.value.into(), unit.divisor());
    out.push(b' ');
    write_seconds(out, exemplar.unix_time);
}
