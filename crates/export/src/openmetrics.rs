//! The OpenMetrics 1.0 text format (<https://prometheus.io/docs/specs/om/open_metrics_spec/>).
//!
//! It extends the Prometheus text format ([`super::text`]) with units, start times and exemplars.
//! Values are formatted identically.

mod names;
mod validity;

use super::escape::prometheus_value;
use super::lines::{Lines, LinesBuilder, Pattern, Sample, Value, write_rejected};
use super::meter::Meter;
use super::scrape::{Output, Resumable};
use super::summaries::{Role, Summaries, Summary};
use super::{ClientLibrary, Encoder, Sink, rejected};
use names::{HISTOGRAM_SUFFIXES, Header, Headers, UNKNOWN, totals_beside};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_engine::columns::{
    FamilyLayout, Layout, SeriesLayout, SnapshotExt as _, is_histogram,
};
use tachometer_engine::{Definition, Snapshot, Unit};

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
/// - Start times are omitted, unless [`OpenMetricsEncoder::created`] asks for them.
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
///     "# TYPE requests counter\n# HELP requests Requests.\nrequests_total 3\n# EOF\n"
/// );
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct OpenMetricsEncoder {
    /// Whether to write `_created` lines.
    writes_created: bool,
    library: Option<ClientLibrary>,
    lines: Arc<Lines>,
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
static CREATED_BY_DEFAULT: AtomicBool = AtomicBool::new(false);

/// Sets whether the OpenMetrics encoders that this process creates afterwards write `_created`
/// lines.
#[inline]
pub fn set_created_by_default(enabled: bool) {
    CREATED_BY_DEFAULT.store(enabled, Ordering::Relaxed);
}

impl Default for OpenMetricsEncoder {
    #[inline]
    fn default() -> Self {
        Self::new()
    }
}

impl OpenMetricsEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str =
        "application/openmetrics-text; version=1.0.0; charset=utf-8";

    /// Creates an encoder.
    #[inline]
    pub fn new() -> Self {
        OpenMetricsEncoder {
            writes_created: CREATED_BY_DEFAULT.load(Ordering::Relaxed),
            library: None,
            lines: Arc::default(),
            layout_id: 0,
            summaries: Summaries::default(),
            invalid_families: Vec::new(),
            rejected_header: None,
        }
    }

    /// Sets whether counters, histograms and summaries have a `_created` line with their start time,
    /// [`SeriesView::created`](tachometer_engine::SeriesView::created). By default they do not. A
    /// series that may have begun with an earlier total, such as a polled one, never has the line.
    ///
    /// Prometheus uses these lines as start times if it runs with
    /// `--enable-feature=created-timestamp-zero-ingestion`. Otherwise, it stores each one as a
    /// separate series.
    #[inline]
    pub fn created(mut self, enabled: bool) -> Self {
        self.writes_created = enabled;
        self.lines = Arc::default();
        self
    }

    /// Writes bounds and quantiles as `library` does, and no `_created` lines.
    ///
    /// Like `prometheus-client` and vise, an encoder that resembles them keeps the type of a counter
    /// without `_total`, of a metric with negative bounds or values, and of a metric `x` beside a
    /// metric `x_created`. Prometheus accepts such output, but a strict parser does not.
    #[inline]
    pub fn resemble(mut self, library: ClientLibrary) -> Self {
        self.library = Some(library);
        self.created(false)
    }
}

impl Encoder for OpenMetricsEncoder {
    #[inline]
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    /// Takes about 12 ns per counter and per histogram line, and about 60 ns per exemplar.
    #[inline]
    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        self.update(snapshot, &mut sink.meter)?;
        self.lines.write_all(snapshot, sink)?;
        self.write_tail(sink.buffer, snapshot);
        Ok(())
    }
}

impl Resumable for OpenMetricsEncoder {
    #[inline]
    fn begin(
        &mut self,
        snapshot: Arc<Snapshot>,
        keep: &mut dyn FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Output> {
        self.update(&snapshot, &mut Meter(Some(keep)))?;
        let mut tail = Vec::new();
        self.write_tail(&mut tail, &snapshot);
        Ok(Output::new(self.lines.clone(), snapshot, tail))
    }

    #[inline]
    fn shrink(&mut self) -> bool {
        Lines::shrink(&mut self.lines)
    }
}

impl OpenMetricsEncoder {
    /// Whether a metric loses its type if OpenMetrics forbids its name or its values.
    #[inline]
    fn is_strict(&self) -> bool {
        self.writes_created || !self.library.is_some_and(ClientLibrary::has_lenient_openmetrics)
    }

    /// Renders the template for `snapshot`, unless it is current.
    #[inline]
    fn update(&mut self, snapshot: &Snapshot, meter: &mut Meter<'_>) -> io::Result<()> {
        let layout = &snapshot.columns().layout;
        if std::mem::replace(&mut self.layout_id, layout.id) != layout.id {
            self.summaries = Summaries::from_layout(layout);
        }
        // A family's type depends on its values, so render the template again if the set of
        // families with invalid values has changed.
        let is_strict = self.is_strict();
        let find_invalid =
            || validity::invalid_families(snapshot, &self.summaries).filter(move |_| is_strict);
        let has_same_types = find_invalid().eq(self.invalid_families.iter().copied());
        if !has_same_types || self.lines.layout_id != layout.id {
            self.invalid_families = find_invalid().collect();
            self.render(layout, meter)?;
        }
        if meter.is_limited() {
            meter.keep(self.lines.heap_bytes + self.summaries.heap_bytes())?;
        }
        Ok(())
    }

    #[inline]
    fn render(&mut self, layout: &Layout, meter: &mut Meter<'_>) -> io::Result<()> {
        let headers =
            Headers::choose(layout, &self.summaries, &self.invalid_families, self.is_strict());
        self.rejected_header = headers.rejected;
        let mut builder = LinesBuilder::new(layout, std::mem::take(&mut self.lines), meter);
        builder.has_canonical_quantiles = self.library != Some(ClientLibrary::Prometheus);
        builder.library = self.library;
        let mut renderer = Renderer { builder, writes_created: self.writes_created };
        for (index, (family, header)) in layout.families.iter().zip(headers.families).enumerate() {
            let Some(header) = header else { continue };
            if is_histogram(family.definition.kind) && header.kind == UNKNOWN {
                renderer.render_histograms_as_unknown(layout, family)?;
                continue;
            }
            let pattern = Pattern::new(header_text(&family.definition, &header));
            match (header.kind, self.summaries.role(index)) {
                ("summary", Role::Quantiles(summary)) => {
                    let summary = &self.summaries.all[summary];
                    renderer.render_summary(pattern, &family.definition, summary)?;
                }
                ("histogram", _) => renderer.render_histograms(pattern, family, index)?,
                _ => renderer.render_scalars(pattern, family, &header)?,
            }
        }
        self.lines = renderer.builder.finish();
        Ok(())
    }

    /// Writes what follows the families of the layout.
    #[inline]
    fn write_tail(&self, out: &mut Vec<u8>, snapshot: &Snapshot) {
        if let Some(Header { name, kind }) = &self.rejected_header {
            write_rejected(
                out,
                snapshot,
                format_args!("# TYPE {name} {kind}\n# HELP {name} {}", rejected::HELP),
            );
        }
        out.extend_from_slice(b"# EOF\n");
    }
}

/// Renders families into a template. Where a method takes a `pattern`, that has the header.
struct Renderer<'a, 'meter> {
    builder: LinesBuilder<'a, 'meter>,
    writes_created: bool,
}

impl Renderer<'_, '_> {
    #[inline]
    fn render_scalars(
        &mut self,
        mut pattern: Pattern,
        family: &FamilyLayout,
        header: &Header,
    ) -> io::Result<()> {
        let Definition { kind, unit, .. } = *family.definition;
        let suffix = match header.kind {
            "counter" if header.name != family.definition.name => "_total",
            "info" => "_info",
            _ => "",
        };
        pattern.push_line(&header.name, suffix, Value::Scalar(kind, unit));
        if header.kind == "counter" {
            self.push_created_line(&mut pattern, &header.name);
        }
        if header.kind != "stateset" {
            return self.builder.push_family(pattern, family);
        }
        let states = states_in_output_order(family).into_iter();
        let samples: Vec<Sample<'_>> = states.map(|series| (series, pattern.lines())).collect();
        self.builder.push(pattern, samples.into_iter())
    }

    #[inline]
    fn render_histograms(
        &mut self,
        mut pattern: Pattern,
        family: &FamilyLayout,
        index: usize,
    ) -> io::Result<()> {
        for suffix in HISTOGRAM_SUFFIXES {
            pattern.push_histogram_lines(&family.definition, suffix, self.builder.library);
        }
        self.push_created_line(&mut pattern, &family.definition.name);
        self.builder.push_family(pattern, family)?;
        self.builder.add_exemplars(index);
        Ok(())
    }

    #[inline]
    fn render_summary(
        &mut self,
        mut pattern: Pattern,
        Definition { name, kind, unit, .. }: &Definition,
        summary: &Summary,
    ) -> io::Result<()> {
        // The indexes of the lines in the pattern.
        const QUANTILE: u8 = 0;
        const COUNT: u8 = 1;
        const SUM: u8 = 2;
        const CREATED: u8 = 3;
        pattern.push_line(name, "", Value::Scalar(*kind, *unit));
        if let Some(first) = summary.points.first() {
            pattern.push_line(name, "_count", Value::Scalar(first.count.kind, first.count.unit));
            pattern.push_line(name, "_sum", Value::Scalar(first.sum.kind, first.sum.unit));
            self.push_created_line(&mut pattern, name);
        }

        let mut samples: Vec<Sample<'_>> = Vec::new();
        for point in &summary.points {
            for (_, quantile) in &point.quantiles {
                samples.push((&quantile.series, QUANTILE..COUNT));
            }
            samples.push((&point.count.series, COUNT..SUM));
            samples.push((&point.sum.series, SUM..CREATED));
            if self.writes_created {
                samples.push((&point.count.series, CREATED..CREATED + 1));
            }
        }
        self.builder.push(pattern, samples.into_iter())
    }

    /// Renders a histogram family as three families of type `unknown`.
    #[inline]
    fn render_histograms_as_unknown(
        &mut self,
        layout: &Layout,
        family: &FamilyLayout,
    ) -> io::Result<()> {
        let definition = &family.definition;
        for suffix in HISTOGRAM_SUFFIXES {
            let header = Header::new(&format!("{}{suffix}", definition.name), UNKNOWN);
            let mut pattern = Pattern::new(header_text(definition, &header));
            pattern.push_histogram_lines(definition, suffix, self.builder.library);
            self.builder.push_family(pattern, family)?;
            if let Some(totals) = totals_beside(layout, &definition.name, suffix) {
                self.render_scalars(Pattern::new(Vec::new()), totals, &header)?;
            }
        }
        Ok(())
    }

    /// Adds the `_created` line, if such lines are enabled.
    #[inline]
    fn push_created_line(&self, pattern: &mut Pattern, name: &str) {
        if self.writes_created {
            pattern.push_line(name, "_created", Value::StartTime);
        }
    }
}

/// Returns the name of `unit` if it is the last word of `name`, and not the only one. Parsers
/// reject a family with any other unit.
#[inline]
pub(crate) fn unit_at_end(name: &str, unit: Unit) -> Option<&'static str> {
    unit.suffix().filter(|unit| name.strip_suffix(unit).is_some_and(|stem| stem.ends_with('_')))
}

#[inline]
fn header_text(definition: &Definition, Header { name, kind }: &Header) -> Vec<u8> {
    let mut out = format!("# TYPE {name} {kind}\n").into_bytes();
    if let Some(unit) = unit_at_end(name, definition.unit) {
        out.extend_from_slice(format!("# UNIT {name} {unit}\n").as_bytes());
    }
    if !definition.help.is_empty() {
        out.extend_from_slice(format!("# HELP {name} ").as_bytes());
        // OpenMetrics escapes help text in the same way as a label value.
        prometheus_value(&mut out, &definition.help);
        out.push(b'\n');
    }
    out
}

/// Returns the series of a state set, sorted by their labels other than the state. OpenMetrics
/// requires the states of each set to be adjacent.
#[inline]
fn states_in_output_order(family: &FamilyLayout) -> Vec<&SeriesLayout> {
    let mut series: Vec<&SeriesLayout> = family.series.iter().collect();
    let state_label = &family.definition.name;
    let is_other = |(name, _): &&(String, String)| name != state_label;
    series.sort_by(|a, b| a.labels.iter().filter(is_other).cmp(b.labels.iter().filter(is_other)));
    series
}
