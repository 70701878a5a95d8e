//! The `[scrape]` section.

use std::path::PathBuf;
use tachometer::Registry;
use tachometer::config::Config;
use tachometer::serve::Responder;
use test_support::{manual_engine, run_isolated};

#[test]
fn configured_sums_apply_to_later_listeners() {
    run_isolated(|| {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("scrape.toml");
        std::fs::write(&path, "[scrape.sum_over]\ngroup = [\"raft_*\"]\n").unwrap();
        Config::load(Some(&path)).unwrap().apply_process_wide().unwrap();
        let registry = Registry::new();
        for group in ["a", "b"] {
            let scope = registry.scope([("group", group)]).unwrap();
            scope.counter("raft_commits_total", "Commits.").unwrap().add(2);
        }
        let engine = manual_engine(&registry);
        let response = Responder::new(&engine).unwrap().respond("GET", "/metrics", []);
        assert!(response.body().ends_with(b"\nraft_commits_total 4\n"));
        let (_, description) = Config::check_file(&path).unwrap();
        assert!(description.contains("scrape: raft_* summed over group"), "{description}");

        std::fs::write(&path, "[scrape.sum_over]\ngroup = [\"*_total\"]\n").unwrap();
        let error = Config::check_file(&path).unwrap_err().to_string();
        assert!(error.contains("sum_over") && error.contains("neither a metric name"), "{error}");
    });
}
