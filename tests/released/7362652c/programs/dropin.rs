//! What the `prometheus` packages add to the original crate: their series appear in an engine's
//! snapshots. `compat/prometheus/comparison` checks the rest of their API against the original.

use std::error::Error;
use std::time::Duration;
use tachometer::{Encoder as _, Engine, ManualClock, Registry, TextEncoder};

type Result = std::result::Result<(), Box<dyn Error>>;

fn assert_samples(page: &str, samples: &[(&str, f64)]) {
    for (name, expected) in samples {
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        assert_eq!(page.lines().find_map(value), Some(*expected), "{name} in:\n{page}");
    }
}

fn export(engine: &Engine) -> String {
    String::from_utf8(TextEncoder::new().to_vec(&engine.refresh())).unwrap()
}

macro_rules! program {
    ($name:ident, $prometheus:ident) => {
        fn $name(global: &Engine) -> Result {
            use $prometheus::{
                Counter, Gauge, HistogramVec, IntCounterVec, PullingGauge, histogram_opts, opts,
                register_int_counter,
            };
            let jobs = IntCounterVec::new(opts!("jobs_total", "Jobs."), &["queue"])?;
            let spent = Counter::new("spent_total", "Money.")?;
            let level = Gauge::new("level", "Level.")?;
            let waits = histogram_opts!("wait_seconds", "Waits.", vec![0.25, 1.5]);
            let waits = HistogramVec::new(waits, &["queue"])?;
            let registry = $prometheus::Registry::new();
            registry.register(Box::new(jobs.clone()))?;
            registry.register(Box::new(spent.clone()))?;
            registry.register(Box::new(level.clone()))?;
            registry.register(Box::new(waits.clone()))?;
            registry.register(Box::new(PullingGauge::new(
                "pulled",
                "Pulled.",
                Box::new(|| 7.0),
            )?))?;

            let target = Registry::new();
            registry.include_in(&target);
            let clock = ManualClock::at(Duration::ZERO);
            let engine = Engine::builder().registry(&target).manual(&clock).start()?;
            jobs.with_label_values(&["mail"]).inc_by(2);
            let local = jobs.with_label_values(&["mail"]).local();
            local.inc();
            local.flush();
            spent.inc_by(2.5);
            level.set(-1.5);
            let wait = waits.with_label_values(&["mail"]);
            [0.25, 0.5, 2.0].into_iter().for_each(|value| wait.observe(value));
            assert_eq!(
                (spent.get(), wait.get_sample_count(), wait.get_sample_sum()),
                (2.5, 3, 2.75)
            );

            let samples = [
                ("jobs_total{queue=\"mail\"}", 3.0),
                ("spent_total", 2.5),
                ("level", -1.5),
                ("pulled", 7.0),
                ("wait_seconds_bucket{queue=\"mail\",le=\"0.25\"}", 1.0),
                ("wait_seconds_bucket{queue=\"mail\",le=\"1.5\"}", 2.0),
                ("wait_seconds_sum{queue=\"mail\"}", 2.75),
                ("wait_seconds_count{queue=\"mail\"}", 3.0),
            ];
            let gathered = $prometheus::TextEncoder::new().encode_to_string(&registry.gather())?;
            assert_samples(&gathered, &samples);
            assert_samples(&export(&engine), &samples);
            let now = engine.refresh();
            assert_eq!(now.counter_with("jobs_total", &[("queue", "mail")])?, 3);
            assert_eq!(now.gauge("level")?, -1.5);

            // One more snapshot may have the final values.
            jobs.remove_label_values(&["mail"])?;
            registry.unregister(Box::new(spent))?;
            engine.refresh();
            let page = export(&engine);
            assert!(!page.contains("jobs_total{") && !page.contains("spent_total"), "{page}");

            // The default registry needs no `include_in`.
            let name = concat!(stringify!($name), "_total");
            register_int_counter!(name, "In the default registry.")?.inc_by(4);
            assert_samples(&export(global), &[(name, 4.0)]);
            Ok(())
        }
    };
}

program!(version_13, ours13);
program!(version_14, ours14);

fn main() -> Result {
    let global = Engine::builder().manual(&ManualClock::at(Duration::ZERO)).start()?;
    version_13(&global)?;
    version_14(&global)
}
