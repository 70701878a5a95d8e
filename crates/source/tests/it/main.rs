//! Integration tests of sources: polling, published series, formats, and real and misbehaving
//! servers.

mod changed_forms;
mod command;
mod config;
mod empty_labels;
mod expansion;
mod filtered_targets;
mod formats;
mod host;
mod hostile;
mod http;
mod include;
mod interrupted;
mod mapping;
mod mixed_formats;
#[cfg(target_os = "linux")]
mod processes;
mod real;
mod scraped;
mod set;
mod summed;
mod threads;

use std::time::Duration;
use tachometer::source::{PollSettings, Receiver, Sample, SampleKind, Samples, Source, Sources};
use tachometer::{Engine, ManualClock, Registry};

/// An engine with a manual clock and a set of sources.
struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    sources: Sources,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with_receiver(|_: &tachometer::source::Polled<'_>| {})
    }

    /// Like [`Fixture::new`], but the engine records self-monitoring metrics.
    fn with_own_metrics() -> Fixture {
        let own_metrics = true;
        Fixture::start(own_metrics, |_: &tachometer::source::Polled<'_>| {})
    }

    fn with_receiver(receiver: impl Receiver + 'static) -> Fixture {
        let own_metrics = false;
        Fixture::start(own_metrics, receiver)
    }

    fn start(own_metrics: bool, receiver: impl Receiver + 'static) -> Fixture {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let builder = Engine::builder().registry(&registry).manual(&clock);
        let engine = builder.own_metrics(own_metrics).start().unwrap();
        let sources = Sources::builder().receiver(receiver).start(&engine).unwrap();
        Fixture { registry, clock, engine, sources }
    }

    /// Adds a source with the default settings, so it is polled every 15 seconds.
    fn add(&self, source: impl Source + 'static) {
        self.sources.add(source, PollSettings::new()).unwrap();
    }

    /// Advances the clock and polls the sources that are due.
    fn advance(&self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
        self.sources.poll_due();
    }

    /// Returns a fresh snapshot in the Prometheus text format.
    fn exposition(&self) -> String {
        test_support::render_text(&self.engine)
    }
}

/// Returns samples with one gauge, `level`.
fn level(value: f64) -> Samples {
    let mut samples = Samples::new();
    samples.family("level", SampleKind::Gauge, "A level.").series.push(Sample::number([], value));
    samples
}
