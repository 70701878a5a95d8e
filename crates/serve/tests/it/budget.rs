//! The engine's memory and CPU budgets, with all components running at once.

use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use tachometer::limits::MIN_BUDGET_PROCESSOR;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Budget, Counter, Engine, FamilyOf, Histogram, History, Listener, Registry};
use test_support::http::client::get;
use test_support::loopback::wait_for;
use test_support::run_isolated;

/// A memory budget, in bytes, that is enough for the recorded data, but not for a large query.
const MEMORY: usize = 6 << 20;
/// A memory budget that forces the history to shrink.
const SMALL_MEMORY: usize = 1 << 20;

/// A query with 99,000 points, which need more memory than `MEMORY` leaves for HTTP queries. The
/// query reads no series, because a history that reaches its limit may drop all of its rows (stored
/// snapshots).
const LARGE_QUERY: &str = "/api/v1/query?query=vector(time())[99s:1ms]";

fn stats(address: SocketAddr) -> Value {
    serde_json::from_str(&get(address, "/stats").body).unwrap()
}

/// Waits until the response of `/stats` meets `condition`, and returns that response.
fn wait_for_stats(address: SocketAddr, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, || Some(stats(address)).filter(&condition))
}

/// Asserts that the history, the queues and the requests each stay within their memory limit, and
/// that their total is within `budget` bytes.
fn assert_within(stats: &Value, budget: usize) {
    let memory = &stats["memory"];
    assert_eq!(memory["limit_bytes"], budget);
    let parts = ["history", "queues", "requests"].map(|part| {
        let field = |key: &str| memory[part][key].as_u64().unwrap();
        assert!(field("bytes") <= field("limit_bytes"), "{part}: {memory}");
        field("bytes")
    });
    assert!(parts.iter().sum::<u64>() <= budget as u64, "{memory}");
}

#[test]
#[ignore = "slow"]
fn engine_stays_within_its_budgets_and_recovers() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(50));
        let engine = engine.start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        let events: FamilyOf<Counter, [String; 1]> =
            registry.metric("events_total", "Events.").keys(["key"]).family_of().unwrap();
        let sizes: FamilyOf<Histogram, [String; 1]> =
            registry.metric("sizes", "Sizes.").keys(["key"]).family_of().unwrap();
        let rules =
            (0..40).map(|n| format!("{{record: r{n}, expr: 'sum(rate(sizes[5s])) + {n}'}}"));
        let rules = rules.collect::<Vec<_>>().join(", ");
        let file = RuleFile::parse("r.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]"));
        let rules = RuleManager::builder().file(file.unwrap()).start(&engine, &history).unwrap();
        let listener = Listener::builder().query(Arc::new(history.clone()), Settings::default());
        let listener = listener.rules(&rules).bind(&engine, "127.0.0.1:0").unwrap();
        let address = listener.local_addr();
        let done = Arc::new(AtomicBool::new(false));
        let recorder = thread::spawn({
            let done = done.clone();
            move || {
                for round in 1u64.. {
                    for key in 0..100 {
                        events.at([&*key.to_string()]).inc();
                        let size = sizes.handle([&*key.to_string()]);
                        for n in 1..=5 {
                            // Spread the values over many buckets, so that the history grows.
                            size.record(round * round * n * (n + key) % 1_000_003);
                        }
                    }
                    if done.load(Ordering::Relaxed) {
                        return round;
                    }
                    thread::sleep(Duration::from_millis(20));
                }
                0
            }
        });

        Budget::new().memory(MEMORY).apply().unwrap();
        let history_bytes = |stats: &Value| stats["memory"]["history"]["bytes"].as_u64();
        assert_within(
            &wait_for_stats(address, "a history", |stats| {
                history_bytes(stats) > Some(SMALL_MEMORY as u64 / 2)
            }),
            MEMORY,
        );
        for _ in 0..20 {
            let response = get(address, LARGE_QUERY);
            assert_eq!(response.status, 503, "{} bytes", response.body.len());
            assert!(response.body.contains("memory budget is exhausted"), "{}", response.body);
            assert_eq!(
                get(address, "/metrics?refresh=0").status,
                200,
                "memory is reserved for scrapes"
            );
            assert_within(&stats(address), MEMORY);
        }

        Budget::new().memory(SMALL_MEMORY).apply().unwrap();
        let has_shrunk = |stats: &Value| history_bytes(stats) <= Some(SMALL_MEMORY as u64 / 2);
        assert!(history_bytes(&wait_for_stats(address, "a shorter history", has_shrunk)) > Some(0));

        // Rules are not throttled until their cost is known.
        wait_for_stats(address, "the cost of rules", |stats| {
            stats["processor"]["rules"]["now"].as_f64() > Some(0.0)
        });
        // Snapshots alone exceed the smallest budget, even on a fast machine.
        Budget::new().processor(MIN_BUDGET_PROCESSOR).apply().unwrap();
        // A throttled history stores rows less often, and throttled rules run less often.
        let is_throttled =
            |stats: &Value| stats["processor"]["rows_every_seconds"].as_f64() > Some(1.0);
        let throttled = wait_for_stats(address, "fewer rows", is_throttled);
        assert_eq!(
            throttled["processor"]["rules_every_seconds"], 15.0,
            "rules are throttled first: {throttled}"
        );
        wait_for("a query that waits", || {
            let response = get(address, &format!("{LARGE_QUERY}&timeout=2s"));
            let waited = response.status == 503 && response.body.contains("the budget's processor");
            assert!(waited || response.status == 200, "{}", response.body);
            waited.then_some(())
        });
        let before = engine.snapshot().generation();
        assert_eq!(get(address, "/api/v1/alerts").status, 200, "alerts are never throttled");
        wait_for("snapshots", || (engine.snapshot().generation() > before + 5).then_some(()));

        // Remove all limits.
        Budget::new().apply().unwrap();
        let is_unthrottled = |stats: &Value| {
            ["rules_every_seconds", "rows_every_seconds"]
                .iter()
                .all(|key| stats["processor"][key] == 0.0)
        };
        wait_for_stats(address, "throttling ends", is_unthrottled);
        assert_eq!(get(address, "/api/v1/query?query=count(rate(sizes[10s]))").status, 200);
        done.store(true, Ordering::Relaxed);
        let recorded = recorder.join().unwrap();
        let last = engine.stop();
        let counted = last.counter_with("events_total", &[("key", "7")]).unwrap();
        assert_eq!(counted, recorded, "budgets must not affect recording");
        let (_, newest) = history.kept().unwrap();
        assert_eq!(newest.as_millis(), last.unix_time().as_millis(), "the last snapshot is kept");
        drop(rules);
    });
}
