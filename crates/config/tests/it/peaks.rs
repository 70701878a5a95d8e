//! The `[peaks]` section.

use std::path::PathBuf;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::{Engine, ManualClock, Peaks, Registry};
use test_support::run_isolated;

#[test]
fn the_section_applies_to_engines_that_start_later() {
    run_isolated(|| {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("peaks.toml");
        std::fs::write(&path, "[peaks]\nwindow = '10m'\nhistograms = ['batch*']\n").unwrap();
        Config::load(Some(&path)).unwrap().apply_process_wide().unwrap();
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = Engine::builder().registry(&registry).manual(&clock);
        let engine = engine.peaks(Peaks::new().histograms(["size"])).start().unwrap();
        for name in ["batch", "size"] {
            registry.histogram(name, "Help.").unwrap().record(7);
        }
        engine.refresh();
        // One second before the configured window of 10 minutes ends, both peaks are exported.
        clock.advance(Duration::from_secs(599));
        let snapshot = engine.refresh();
        assert_eq!([snapshot.gauge("batch_max"), snapshot.gauge("size_max")], [Ok(7.0), Ok(7.0)]);

        for (key, value) in [("window", "'0s'"), ("histograms", "['*_seconds']")] {
            std::fs::write(&path, format!("[peaks]\n{key} = {value}\n")).unwrap();
            let error = Config::check_file(&path).unwrap_err().to_string();
            assert!(error.contains(&format!("peaks.{key}")), "{error}");
        }
    });
}

#[test]
fn a_configured_window_replaces_the_one_in_code_even_if_it_is_the_default() {
    run_isolated(|| {
        for (text, expected) in [("", 7.0), ("peaks.window = '1m'", 0.0)] {
            Config::parse(text).unwrap().apply_process_wide().unwrap();
            let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
            let peaks = Peaks::new().window(Duration::from_secs(600)).histograms(["size"]);
            let engine = Engine::builder().registry(&registry).manual(&clock).peaks(peaks);
            let engine = engine.start().unwrap();
            registry.histogram("size", "Help.").unwrap().record(7);
            engine.refresh();
            assert_eq!(engine.refresh().gauge("size_max"), Ok(7.0));
            // The peak now falls within the code's 10m window, but outside the configured 1m.
            clock.advance(Duration::from_secs(120));
            assert_eq!(engine.refresh().gauge("size_max"), Ok(expected), "{text}");
        }
    });
}
