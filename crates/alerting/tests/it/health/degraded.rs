//! Degraded monitoring, such as dropped data or throttled rules, is a warning that never makes the
//! node unready.

use super::fixture::{Fixture, START, issue_texts};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::health::HealthState::{Failing, Healthy, Warning};
use tachometer::limits::MIN_BUDGET_PROCESSOR;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Budget, Engine, Health, History, Listener, Registry};
use tachometer_engine::diagnostics::{Level, Part};
use tachometer_engine::resources::CpuUsage;
use tachometer_engine::runtime::EngineExt as _;
use test_support::http::client::get;
use test_support::loopback::{wait_for, wait_until};
use test_support::run_isolated;

const UP_RULES: &str = "groups: [{name: g, rules: [{alert: A, expr: up == 0}]}]";

#[test]
fn degradation_is_a_warning_and_never_affects_readiness() {
    let mut fixture = Fixture::with_builder(UP_RULES, Health::builder().unready_from(Warning));
    assert_eq!(fixture.step().status, Healthy);
    assert!(!fixture.health.to_json().contains("degraded"));
    // Report a problem as the history would. "written again" is logged when the problem ends.
    let disk = fixture.engine.handle().condition(Part::History, "written again");
    disk.raise(Level::Warn, "/data is full");
    let report = fixture.health.report();
    assert_eq!((report.status, report.ready), (Warning, true));
    assert_eq!(issue_texts(&report, "metrics"), ["/data is full"]);

    let builder = Listener::builder().health(&fixture.health).bearer_token("secret");
    let responder = builder.responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
    let degraded = |path, token: &'static [u8]| {
        let response = responder.respond("GET", path, [("Authorization", token)]);
        assert_eq!(response.status(), 200);
        serde_json::from_slice::<Value>(response.body()).unwrap()["degraded"].take()
    };
    let since = START as f64;
    let full = json!([{"part": "history", "what": "/data is full", "since": since}]);
    assert_eq!(degraded("/health", b"Bearer secret"), full);
    for path in ["/health", "/health/ready"] {
        assert_eq!(degraded(path, b""), json!([{"part": "history", "since": since}]));
    }
    disk.clear();
    assert_eq!(fixture.health.status(), Healthy);
}

#[test]
fn overdue_rules_fail_health_but_not_readiness() {
    let mut fixture = Fixture::new(UP_RULES);
    fixture.step();
    fixture.clock.advance(Duration::from_secs(60));
    fixture.engine.refresh();
    let report = fixture.health.report();
    assert_eq!((report.status, report.ok, report.ready), (Failing, false, true));
}

#[test]
fn a_firing_alert_makes_the_node_unready() {
    let builder = Health::builder().unready_from(Warning);
    let mut fixture = Fixture::with_builder(UP_RULES, builder).series("up", &[0.0]);
    assert!(!fixture.step().ready);
}

#[test]
fn rules_throttled_by_the_cpu_budget_are_a_warning() {
    run_isolated(|| {
        let registry = Registry::new();
        let interval = Duration::from_millis(20);
        let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        let health = Health::builder().start(&engine).unwrap();
        let rules = RuleManager::builder().file(RuleFile::parse("r.yml", UP_RULES).unwrap());
        let _rules = rules.observer(Arc::new(health.clone())).start(&engine, &history).unwrap();
        Budget::new().processor(MIN_BUDGET_PROCESSOR).apply().unwrap();
        wait_until("throttling", || CpuUsage::now().rules_step > 50 * interval);
        // An overloaded machine can make the engine itself late, so wait until it is on time.
        let report = wait_for("rules that are far behind the snapshots", || {
            let report = health.report();
            let is_behind = report.rules.is_some_and(|rules| rules.age > 10 * interval);
            (report.engine == "running" && is_behind && !report.degraded.is_empty())
                .then_some(report)
        });
        assert_eq!((report.status, report.ok, report.ready), (Warning, true, true));
        assert!(
            issue_texts(&report, "metrics").iter().any(|what| what.contains("CPU budget of 0.001"))
        );
    });
}

#[test]
fn blocked_gauge_is_reported_while_routes_and_rules_keep_working() {
    static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    let registry = Registry::new();
    let entries = registry.metric("log_entries", "Entries.");
    entries.gauge_from(|| LOG.lock().unwrap().len() as f64).unwrap();
    let errors = registry.counter("errors_total", "Errors.").unwrap();
    // Only scrapes take snapshots.
    let engine = Engine::builder().registry(&registry).interval(Duration::from_secs(3_600));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let health = Health::builder().start(&engine).unwrap();
    let file = "groups: [{name: g, rules: [{alert: A, expr: errors_total > 0}]}]";
    let rules = RuleManager::builder().file(RuleFile::parse("r.yml", file).unwrap());
    let _rules = rules.observer(Arc::new(health.clone())).start(&engine, &history).unwrap();
    let listener = Listener::builder().health(&health).bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();

    // Block the gauge's callback, as a slow disk would.
    let _log_guard = LOG.lock().unwrap();
    errors.inc();
    let scrape = get(address, "/metrics");
    assert_eq!(
        (scrape.value("log_entries"), scrape.value("errors_total")),
        (Some("NaN"), Some("1"))
    );
    for path in ["/metrics?refresh=0", "/health", "/health/live", "/health/ready", "/stats"] {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
    assert!(
        health
            .report()
            .degraded
            .iter()
            .any(|degradation| degradation.what.ends_with(": log_entries"))
    );
    wait_until("the alert", || health.report().rules.is_some_and(|rules| rules.firing == 1));
    listener.stop();
    assert!(engine.shutdown(Duration::from_secs(60)));
}
