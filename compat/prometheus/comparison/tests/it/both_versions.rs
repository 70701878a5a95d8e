//! Tests that the additions to the original crate work alike in both versions of the replacement.

use crate::{manual_engine, scrape};
use tachometer_engine::Registry;

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

fn assert_samples(page: &str, samples: &[(&str, f64)]) {
    for (name, expected) in samples {
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        assert_eq!(page.lines().find_map(value), Some(*expected), "{name} in:\n{page}");
    }
}

macro_rules! program {
    ($name:ident, $prometheus:ident) => {
        #[test]
        fn $name() -> Result {
            use $prometheus::{
                Counter, Gauge, HistogramVec, IntCounterVec, PullingGauge, histogram_opts, opts,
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
            let engine = manual_engine(&target);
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
            assert_samples(&scrape(&engine), &samples);
            let now = engine.refresh();
            assert_eq!(now.counter_with("jobs_total", &[("queue", "mail")])?, 3);
            assert_eq!(now.gauge("level")?, -1.5);

            // One more snapshot may have the final values.
            jobs.remove_label_values(&["mail"])?;
            registry.unregister(Box::new(spent))?;
            engine.refresh();
            let page = scrape(&engine);
            assert!(!page.contains("jobs_total{") && !page.contains("spent_total"), "{page}");

            registry.exclude_from_snapshots("hidden_total");
            let hidden = $prometheus::IntCounter::new("hidden_total", "Only gathered.")?;
            registry.register(Box::new(hidden.clone()))?;
            hidden.inc_by(3);
            let gathered = $prometheus::TextEncoder::new().encode_to_string(&registry.gather())?;
            assert_samples(&gathered, &[("hidden_total", 3.0)]);
            assert!(!scrape(&engine).contains("hidden_total"));
            Ok(())
        }
    };
}

program!(version_13_is_gathered_and_exported_alike, ours13);
program!(version_14_is_gathered_and_exported_alike, ours14);
