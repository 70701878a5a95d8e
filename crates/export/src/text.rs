//! The Prometheus text format, version 0.0.4
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/#text-based-format>).

use super::escape::prometheus_help;
use super::rejected::{HELP as REJECTED_HELP, NAME as REJECTED};
use super::summaries::find_sum_and_count;
use super::template::{Number, Template, write_rejected};
use super::{Encoder, Sink};
use std::collections::HashSet;
use std::io;
use tachometer_engine::columns::{
    FamilyLayout, Layout, SnapshotExt as _, is_counter, is_histogram, is_summary,
};
use tachometer_engine::{Definition, Snapshot};

/// Encodes snapshots in the Prometheus text format.
///
/// Reuse the encoder: it caches what it has rendered, and does not allocate once the cache is warm.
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
    /// The constant text of the output, with a placeholder for each number.
    template: Template<Number>,
}

impl TextEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Creates an encoder.
    pub fn new() -> Self {
        TextEncoder::default()
    }

    /// Encodes `snapshot` and appends the result to `out`.
    ///
    /// This takes about 12 ns per counter and per histogram line. It does not allocate if `out`
    /// has enough capacity and the set of series is the same as in the previous call.
    pub fn encode(&mut self, snapshot: &Snapshot, out: &mut Vec<u8>) {
        Encoder::encode(self, snapshot, out);
    }
}

impl Encoder for TextEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        let layout = &snapshot.columns().layout;
        if self.template.clear_if_stale(layout) {
            render_all(&mut self.template, layout);
        }
        self.template.write(snapshot, sink, |_, _| {})?;
        if layout.family(REJECTED).is_some() {
            // A second header for the name would be invalid.
            write_rejected(sink.buffer, snapshot, format_args!(""));
        } else {
            write_rejected(
                sink.buffer,
                snapshot,
                format_args!("# HELP {REJECTED} {REJECTED_HELP}\n# TYPE {REJECTED} counter"),
            );
        }
        Ok(())
    }
}

/// Renders the families in order, except that the sum and the count of a summary follow its
/// quantiles.
fn render_all(template: &mut Template<Number>, layout: &Layout) {
    let families = &layout.families;
    let sum_and_count_of = |family| find_sum_and_count(families, family).into_iter().flatten();
    let sums_and_counts: HashSet<usize> = families.iter().flat_map(sum_and_count_of).collect();
    for (index, family) in families.iter().enumerate() {
        if sums_and_counts.contains(&index) {
            continue;
        }
        if !is_sample_of_another(&family.definition.name, layout) {
            render_header(template, &family.definition);
        }
        render_samples(template, family);
        for sum_or_count in sum_and_count_of(family) {
            render_samples(template, &families[sum_or_count]);
        }
    }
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

fn render_header(template: &mut Template<Number>, definition: &Definition) {
    let kind = match definition.kind {
        _ if is_summary(definition) => "summary",
        kind if is_counter(kind) => "counter",
        kind if is_histogram(kind) => "histogram",
        _ => "gauge",
    };
    let bytes = &mut template.bytes;
    bytes.extend_from_slice(format!("# HELP {} ", definition.name).as_bytes());
    prometheus_help(bytes, &definition.help);
    bytes.extend_from_slice(format!("\n# TYPE {} {kind}\n", definition.name).as_bytes());
}

fn render_samples(template: &mut Template<Number>, family: &FamilyLayout) {
    let definition = &family.definition;
    for series in &family.series {
        if is_histogram(definition.kind) {
            for suffix in ["_bucket", "_sum", "_count"] {
                template.push_histogram_lines(definition, series, suffix);
            }
        } else {
            let value = Number::Scalar(series.value_index, definition.kind, definition.unit);
            template.push_line(&definition.name, "", series, None, value);
        }
    }
}
