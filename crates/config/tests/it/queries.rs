//! The `[queries]` section.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer::{Engine, Listener, Registry};
use test_support::promql::memory::MemorySource;
use test_support::run_isolated;

#[test]
fn rules_and_listeners_use_the_configured_limits() {
    run_isolated(|| {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("queries.toml");
        let text = "[queries]\nmax_bytes = 1_000_000\nmax_samples = 10_000\ntime_limit = \"7s\"\n";
        std::fs::write(&path, text).unwrap();
        Config::load(Some(&path)).unwrap().queries.apply();
        let settings = Settings::default();
        assert_eq!((settings.max_samples, settings.time_limit), (10_000, Duration::from_secs(7)));
        let error = Config::parse("[queries]\nmax_bites = 1").unwrap_err().to_string();
        assert!(error.contains("line 2") && error.contains("`max_bytes`"), "{error}");

        // Each series needs a few hundred bytes, so reading all 5,000 exceeds `max_bytes`. The rule
        // `all` therefore fails, and the rule `one` succeeds.
        let mut source = MemorySource::default();
        for key in 0..5_000 {
            source = source.with(&[("__name__", "a"), ("key", &key.to_string())], &[(0, 1.0)]);
        }
        let file = "groups: [{name: g, rules: [{record: one, expr: 'count(a{key=\"1\"})'}, {record: all, expr: a * 2}]}]";
        let file = RuleFile::parse("rules.yml", file).unwrap();
        let mut rules = Rules::new([file], RuleSettings::default());
        assert_eq!(rules.evaluate(1_000, &source).failures, 1);
        let (_, _, status) = rules.status().next().unwrap();
        let error = status[1].last_error.as_deref().unwrap();
        assert!(error.contains("the limit is 1000000") && error.contains("[queries]"), "{error}");

        let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
        let builder = Listener::builder().query(Arc::new(source), settings);
        let query_status = |builder: tachometer::ListenerBuilder| {
            let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
            responder.respond("GET", "/api/v1/query?query=count(a)&time=1", []).status()
        };
        assert_eq!(query_status(builder.clone()), 422);
        assert_eq!(
            query_status(builder.query_bytes(64 << 20)),
            200,
            "the application's setting takes precedence"
        );
    });
}

#[test]
fn parse_accepts_the_largest_sample_limit() {
    let text = format!("[queries]\nmax_samples = {}\n", u64::MAX);
    assert_eq!(Config::parse(&text).unwrap().queries.max_samples, u64::MAX);
}
