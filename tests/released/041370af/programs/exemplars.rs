//! Exemplars of float histograms, and of the histograms of other libraries' APIs.

use opentelemetry::metrics::MeterProvider as _;
use std::error::Error;
use tachometer::facade::{self, TraceContext};
use tachometer::{Encoder as _, Engine, OpenMetricsEncoder, Registry};

fn main() -> Result<(), Box<dyn Error>> {
    facade::exemplars_from(|| TraceContext::new([0xab; 16], [0xcd; 8]))?;
    assert!(facade::exemplars_from(|| None).is_err());
    let registry = Registry::global();
    let engine = Engine::builder().start()?;

    let float = registry.metric("float_seconds", "Help.").float_histogram(&[0.1, 1.0])?;
    float.record_with_exemplar(0.25, [0xab; 16], [0xcd; 8]);
    facade::metrics::Recorder::new(registry)?.install()?;
    metrics::histogram!("metrics_seconds").record(0.25);
    let provider = facade::opentelemetry::MeterProvider::new(registry)?;
    provider.meter("test").f64_histogram("otel").with_unit("s").build().record(0.25, &[]);
    ours13::register_histogram!("ours13_seconds", "Help.")?.observe(0.25);
    ours14::register_histogram!("ours14_seconds", "Help.")?.observe(0.25);

    let page = String::from_utf8(OpenMetricsEncoder::new().to_vec(&engine.refresh()))?;
    let (trace, span) = ("ab".repeat(16), "cd".repeat(8));
    let exemplar = format!(" 1 # {{trace_id=\"{trace}\",span_id=\"{span}\"}} 0.25 ");
    for name in ["float", "metrics", "otel", "ours13", "ours14"] {
        let has_exemplar = |line: &str| line.starts_with(name) && line.contains(&exemplar);
        assert!(page.lines().any(has_exemplar), "{name} in:\n{page}");
    }
    Ok(())
}
