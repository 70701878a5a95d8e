//! The `[worst]` section.

use std::path::PathBuf;
use tachometer::config::Config;
use tachometer::serve::Responder;
use tachometer::{Engine, Registry, Worst};
use test_support::run_isolated;

fn write_file(name: &str, text: &str) -> PathBuf {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, text).unwrap();
    path
}

#[test]
fn the_section_replaces_the_setting_of_later_engines() {
    run_isolated(|| {
        let text = "[worst]\nlabel = 'queue'\ncount = 1\nby = 'free'\nlowest = true\ncombine.free = 'sum'\n";
        let path = write_file("worst.toml", text);
        Config::load(Some(&path)).unwrap().apply_process_wide().unwrap();
        let registry = Registry::new();
        for (queue, free) in [("a", 5.0), ("b", 1.0), ("c", 7.0)] {
            registry.metric("free", "Free.").label("queue", queue).gauge().unwrap().set(free);
        }
        let engine = Engine::builder().registry(&registry).own_metrics(false);
        let engine = engine.export_worst(Worst::new("queue", 3)).start().unwrap();
        let response = Responder::new(&engine).unwrap().respond("GET", "/metrics", []);
        // Queue `b` has the lowest value. The remainder is the sum of the other two, 5 + 7.
        let expected = "free{queue=\"(other)\",remainder=\"true\"} 12\nfree{queue=\"b\"} 1\n";
        assert!(response.body().ends_with(expected.as_bytes()));
        let (_, description) = Config::check_file(&path).unwrap();
        assert!(description.contains("worst: exports the worst 1 by queue"), "{description}");
    });
}

#[test]
fn an_error_names_the_key() {
    for (keys, expected) in [
        ("count = 5", ["worst.count", "without a label"]),
        ("label = 'a b'", ["worst.label", "\"a b\""]),
        ("label = 'g'\nlowest = true", ["worst.lowest", "needs a metric"]),
        ("label = 'g'\nmetrics = ['*_total']", ["worst.metrics", "neither a metric name"]),
        ("label = 'g'\ncombine.lag = 'mean'", ["worst.combine", "expected \"sum\""]),
    ] {
        let path = write_file("worst-invalid.toml", &format!("[worst]\n{keys}\n"));
        let error = Config::check_file(path).unwrap_err().to_string();
        assert!(expected.iter().all(|text| error.contains(text)), "{error}");
    }
}
