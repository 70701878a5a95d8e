//! The Prometheus text format, version 0.0.4
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/#text-based-format>).

use super::escape::prometheus_help;
use super::lines::{Lines, LinesBuilder, Pattern, Value, write_rejected};
use super::meter::Meter;
use super::rejected::{HELP as REJECTED_HELP, NAME as REJECTED};
use super::scrape::{Output, Resumable};
use super::summaries::find_sum_and_count;
use super::{ClientLibrary, Encoder, Sink};
use std::io;
use std::sync::Arc;
use tachometer_engine::columns::{
    FamilyLayout, Layout, SnapshotExt as _, is_counter, is_histogram, is_summary,
};
use tachometer_engine::{Definition, Snapshot};

/// Encodes snapshots in the Prometheus text format.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm.
///
/// A histogram `x_count`, `x_sum` or `x_bucket` beside a histogram `x` has no `# HELP` and `# TYPE`
/// lines.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, ManualClock, Registry, TextEncoder};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let clock = ManualClock::at(Duration::ZERO);
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let mut body = Vec::new();
/// TextEncoder::new().encode(&engine.refresh(), &mut body);
/// assert_eq!(body, b"# HELP requests_total Requests.\n# TYPE requests_total counter\nrequests_total 3\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct TextEncoder {
    lines: Arc<Lines>,
    library: Option<ClientLibrary>,
}

impl TextEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Creates an encoder.
    pub fn new() -> Self {
        TextEncoder::default()
    }

    /// Writes the bounds of buckets as `library` does.
    pub fn resemble(self, library: ClientLibrary) -> Self {
        TextEncoder { lines: Arc::default(), library: Some(library) }
    }

    /// Encodes `snapshot` and appends the result to `out`.
    ///
    /// This takes about 12 ns per counter and per histogram line. It does not allocate if `out`
    /// has enough capacity and the set of series is the same as in the previous call.
    pub fn encode(&mut self, snapshot: &Snapshot, out: &mut Vec<u8>) {
        Encoder::encode(self, snapshot, out);
    }

    /// Renders the template for `layout`, unless it is current.
    fn update(&mut self, layout: &Layout, meter: &mut Meter<'_>) -> io::Result<()> {
        if self.lines.layout_id != layout.id {
            let mut builder = LinesBuilder::new(layout, std::mem::take(&mut self.lines), meter);
            builder.library = self.library;
            render_all(&mut builder, layout)?;
            self.lines = builder.finish();
        }
        meter.keep(self.lines.heap_bytes)
    }
}

impl Encoder for TextEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        self.update(&snapshot.columns().layout, &mut sink.meter)?;
        self.lines.write_all(snapshot, sink)?;
        write_tail(sink.buffer, snapshot);
        Ok(())
    }
}

impl Resumable for TextEncoder {
    fn begin(
        &mut self,
        snapshot: Arc<Snapshot>,
        keep: &mut dyn FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Output> {
        self.update(&snapshot.columns().layout, &mut Meter(Some(keep)))?;
        let mut tail = Vec::new();
        write_tail(&mut tail, &snapshot);
        Ok(Output::new(self.lines.clone(), snapshot, tail))
    }

    fn shrink(&mut self) -> bool {
        Lines::shrink(&mut self.lines)
    }
}

/// Writes what follows the families of the layout.
fn write_tail(out: &mut Vec<u8>, snapshot: &Snapshot) {
    if snapshot.columns().layout.family(REJECTED).is_some() {
        // A second header for the name would be invalid.
        write_rejected(out, snapshot, format_args!(""));
    } else {
        write_rejected(
            out,
            snapshot,
            format_args!("# HELP {REJECTED} {REJECTED_HELP}\n# TYPE {REJECTED} counter"),
        );
    }
}

/// Renders the families in order, except that the sum and the count of a summary follow its
/// quantiles.
fn render_all(builder: &mut LinesBuilder<'_, '_>, layout: &Layout) -> io::Result<()> {
    let families = &layout.families;
    let sum_and_count_of = |family| find_sum_and_count(families, family).into_iter().flatten();
    let mut is_sum_or_count = vec![false; families.len()];
    for family in families {
        for index in sum_and_count_of(family) {
            is_sum_or_count[index] = true;
        }
    }
    for (index, family) in families.iter().enumerate() {
        if is_sum_or_count[index] {
            continue;
        }
        let has_header = !is_sample_of_another(&family.definition.name, layout);
        let header = if has_header { header(&family.definition) } else { Vec::new() };
        render_family(builder, header, family)?;
        for sum_or_count in sum_and_count_of(family) {
            render_family(builder, Vec::new(), &families[sum_or_count])?;
        }
    }
    Ok(())
}

/// Whether `name` is that of a sample of a histogram or summary. Strict parsers take a header with
/// such a name for a second header of that metric, and reject the whole response.
fn is_sample_of_another(name: &str, layout: &Layout) -> bool {
    ["_bucket", "_sum", "_count"].into_iter().any(|suffix| {
        let owner = name.strip_suffix(suffix).and_then(|stem| layout.family(stem));
        owner.is_some_and(|FamilyLayout { definition, .. }| {
            is_histogram(definition.kind) || is_summary(definition) && suffix != "_bucket"
        })
    })
}

fn header(definition: &Definition) -> Vec<u8> {
    let kind = match definition.kind {
        _ if is_summary(definition) => "summary",
        kind if is_counter(kind) => "counter",
        kind if is_histogram(kind) => "histogram",
        _ => "gauge",
    };
    let mut header = format!("# HELP {} ", definition.name).into_bytes();
    prometheus_help(&mut header, &definition.help);
    header.extend_from_slice(format!("\n# TYPE {} {kind}\n", definition.name).as_bytes());
    header
}

fn render_family(
    builder: &mut LinesBuilder<'_, '_>,
    header: Vec<u8>,
    family: &FamilyLayout,
) -> io::Result<()> {
    let definition = &family.definition;
    let mut pattern = Pattern::new(header);
    if is_histogram(definition.kind) {
        for suffix in ["_bucket", "_sum", "_count"] {
            pattern.push_histogram_lines(definition, suffix, builder.library);
        }
    } else {
        pattern.push_line(&definition.name, "", Value::Scalar(definition.kind, definition.unit));
    }
    builder.push_family(pattern, family)
}
