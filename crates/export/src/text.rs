//! The Prometheus text format, version 0.0.4
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/#text-based-format>).

use super::escape::prometheus as escape;
use super::number::canonical;
use super::summaries::is_total;
use super::template::{Number, Template, write_rejected};
use super::{Encoder, REJECTED, REJECTED_HELP, Sink};
use std::collections::HashMap;
use std::io;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::columns::{
    FamilyLayout, SeriesLayout, is_counter, is_histogram, is_summary,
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
/// let mut page = Vec::new();
/// TextEncoder::new().encode(&engine.refresh(), &mut page);
/// assert_eq!(page, b"# HELP requests_total Requests.\n# TYPE requests_total counter\nrequests_total 3\n");
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug, Default)]
pub struct TextEncoder {
    template: Template<Number>,
}

impl TextEncoder {
    /// The `Content-Type` of the format.
    pub const CONTENT_TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Creates an encoder.
    pub fn new() -> Self {
        TextEncoder::default()
    }

    /// Encodes `snapshot` and appends the result to `page`.
    ///
    /// This takes about 12 ns per counter and per histogram line. It does not allocate if `page`
    /// has enough capacity and the set of series is the same as in the previous call.
    pub fn encode(&mut self, snapshot: &Snapshot, page: &mut Vec<u8>) {
        Encoder::encode(self, snapshot, page);
    }
}

impl Encoder for TextEncoder {
    fn content_type(&self) -> &str {
        Self::CONTENT_TYPE
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        let layout = &snapshot.columns().layout;
        if self.template.begin(layout) {
            render_all(&mut self.template, &layout.families);
        }
        self.template.write(snapshot, sink, |_, _| {})?;
        write_rejected(
            sink.buffer,
            snapshot,
            format_args!("# HELP {REJECTED} {REJECTED_HELP}\n# TYPE {REJECTED} counter"),
        );
        Ok(())
    }
}

/// Renders the families in order, except that the sum and the count of a summary follow its
/// quantiles.
fn render_all(template: &mut Template<Number>, families: &[FamilyLayout]) {
    let total_names = |summary: &FamilyLayout| {
        ["_sum", "_count"].map(|suffix| summary.definition.name.clone() + suffix)
    };
    let summaries = families.iter().filter(|family| is_summary(&family.definition));
    let mut totals_by_name: HashMap<_, _> =
        summaries.flat_map(total_names).map(|name| (name, None)).collect();
    let mut others = Vec::new();
    for family in families {
        match totals_by_name.get_mut(&family.definition.name) {
            Some(total) if is_total(family) => *total = Some(family),
            _ => others.push(family),
        }
    }
    for family in others {
        render_header(template, &family.definition);
        render_samples(template, family);
        if is_summary(&family.definition) {
            let totals = total_names(family).into_iter().filter_map(|name| totals_by_name[&name]);
            for total in totals {
                render_samples(template, total);
            }
        }
    }
}

fn render_header(template: &mut Template<Number>, definition: &Definition) {
    let kind = match definition.kind {
        _ if is_summary(definition) => "summary",
        kind if is_counter(kind) => "counter",
        kind if is_histogram(kind) => "histogram",
        _ => "gauge",
    };
    let fixed = &mut template.fixed;
    fixed.extend_from_slice(format!("# HELP {} ", definition.name).as_bytes());
    escape(fixed, &definition.help, false);
    fixed.extend_from_slice(format!("\n# TYPE {} {kind}\n", definition.name).as_bytes());
}

fn render_samples(template: &mut Template<Number>, family: &FamilyLayout) {
    let definition = &family.definition;
    for series in &family.series {
        match definition.kind {
            kind if is_histogram(kind) => render_histogram(template, definition, series),
            kind => {
                let value = Number::Scalar(series.value, kind, definition.unit);
                template.line((&definition.name, ""), series, None, value);
            }
        }
    }
}

fn render_histogram(
    template: &mut Template<Number>,
    definition: &Definition,
    series: &SeriesLayout,
) {
    let (name, at) = (&definition.name, series.value);
    for (index, bound) in definition.buckets.bounds(definition.unit).iter().enumerate() {
        let le = canonical(*bound);
        template.line((name, "_bucket"), series, Some(&le), Number::Bucket(at, index));
    }
    template.line((name, "_bucket"), series, Some("+Inf"), Number::Count(at));
    template.line((name, "_sum"), series, None, Number::Sum(at));
    template.line((name, "_count"), series, None, Number::Count(at));
}
