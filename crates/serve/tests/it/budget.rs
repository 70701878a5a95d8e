//! What the engine may take of its host, while everything runs at once.

use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use tachometer::limits::MIN_BUDGET_PROCESSOR;
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Budget, Counter, Engine, Family, Histogram, History, Listener, Registry};
use test_support::http::client::get;
use test_support::loopback::wait_for;
use test_support::own_process;

/// Enough for what is recorded here, and not for all who ask; and a sixth of it, for which the history has to shrink.
const MEMORY: usize = 6 << 20;
const LITTLE: usize = 1 << 20;

/// A query with 99,000 points, which need more memory than `MEMORY` leaves for HTTP queries. It
/// reads no series, because a history that reaches its limit may drop all of its rows.
const LARGE_QUERY: &str = "/api/v1/query?query=vector(time())[99s:1ms]";

fn stats(of: SocketAddr) -> Value {
    serde_json::from_str(&get(of, "/stats").body).unwrap()
}

/// What `/stats` says once it meets a condition.
fn wait(of: SocketAddr, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, || Some(stats(of)).filter(&condition))
}

/// No part has more than it may, and all together have no more than the budget.
fn assert_within(stats: &Value, budget: usize) {
    let memory = &stats["memory"];
    assert_eq!(memory["limit_bytes"], budget);
    let parts = ["history", "queues", "requests"].map(|part| {
        let of = |key: &str| memory[part][key].as_u64().unwrap();
        assert!(of("bytes") <= of("limit_bytes"), "{part}: {memory}");
        of("bytes")
    });
    assert!(parts.iter().sum::<u64>() <= budget as u64, "{memory}");
}

#[test]
fn the_engine_keeps_within_its_budgets_and_comes_back() {
    own_process(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(50));
        let engine = engine.start().unwrap();
        let history = History::builder().start(&engine).unwrap();
        let events: Family<Counter, 1> =
            registry.metric("events_total", "Events.").family(["key"]).unwrap();
        let sizes: Family<Histogram, 1> =
            registry.metric("sizes", "Sizes.").family(["key"]).unwrap();
        let rules =
            (0..40).map(|at| format!("{{record: r{at}, expr: 'sum(rate(sizes[5s])) + {at}'}}"));
        let rules = rules.collect::<Vec<_>>().join(", ");
        let file = RuleFile::parse("r.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]"));
        let rules = RuleManager::builder().file(file.unwrap()).start(&engine, &history).unwrap();
        let listener = Listener::builder().query(Arc::new(history.clone()), Settings::default());
        let listener = listener.rules(&rules).bind(&engine, "127.0.0.1:0").unwrap();
        let at = listener.local_addr();
        let done = Arc::new(AtomicBool::new(false));
        let host = thread::spawn({
            let done = done.clone();
            move || {
                for turn in 1u64.. {
                    for key in 0..100 {
                        events.at([&*key.to_string()]).inc();
                        let size = sizes.handle([&*key.to_string()]);
                        (1..=5).for_each(|n| size.record(turn * turn * n * (n + key) % 1_000_003));
                    }
                    if done.load(Ordering::Relaxed) {
                        return turn;
                    }
                    thread::sleep(Duration::from_millis(20));
                }
                0
            }
        });

        Budget::new().memory(MEMORY).apply().unwrap();
        let bytes = |stats: &Value| stats["memory"]["history"]["bytes"].as_u64();
        assert_within(
            &wait(at, "a history", |stats| bytes(stats) > Some(LITTLE as u64 / 2)),
            MEMORY,
        );
        for _ in 0..20 {
            let answer = get(at, LARGE_QUERY);
            assert_eq!(answer.status, 503, "{} bytes", answer.body.len());
            assert!(answer.body.contains("memory budget is exhausted"), "{}", answer.body);
            assert_eq!(get(at, "/metrics?refresh=0").status, 200, "a part is left for pages");
            assert_within(&stats(at), MEMORY);
        }

        Budget::new().memory(LITTLE).apply().unwrap();
        let is_less = |stats: &Value| bytes(stats) <= Some(LITTLE as u64 / 2);
        assert!(bytes(&wait(at, "a shorter history", is_less)) > Some(0));

        // Rules are not throttled until their cost is known.
        wait(at, "the cost of rules", |stats| {
            stats["processor"]["rules"]["now"].as_f64() > Some(0.0)
        });
        // Snapshots alone exceed the smallest budget, even on a fast machine.
        Budget::new().processor(MIN_BUDGET_PROCESSOR).apply().unwrap();
        let less = |stats: &Value| stats["processor"]["rows_every_seconds"].as_f64() > Some(1.0);
        let now = wait(at, "fewer rows", less);
        assert_eq!(now["processor"]["rules_every_seconds"], 15.0, "rules give way before: {now}");
        wait_for("a query that waits", || {
            let answer = get(at, &format!("{LARGE_QUERY}&timeout=2s"));
            let waited = answer.status == 503 && answer.body.contains("the budget's processor");
            assert!(waited || answer.status == 200, "{}", answer.body);
            waited.then_some(())
        });
        let before = engine.snapshot().generation();
        assert_eq!(get(at, "/api/v1/alerts").status, 200, "who is on call does not wait");
        wait_for("snapshots", || (engine.snapshot().generation() > before + 5).then_some(()));

        Budget::new().apply().unwrap();
        let is_all = |stats: &Value| {
            ["rules_every_seconds", "rows_every_seconds"]
                .iter()
                .all(|key| stats["processor"][key] == 0.0)
        };
        wait(at, "everything again", is_all);
        assert_eq!(get(at, "/api/v1/query?query=count(rate(sizes[10s]))").status, 200);
        done.store(true, Ordering::Relaxed);
        let recorded = host.join().unwrap();
        let last = engine.stop();
        let counted = last.counter_with("events_total", &[("key", "7")]).unwrap();
        assert_eq!(counted, recorded, "recording is not touched");
        let (_, until) = history.kept().unwrap();
        assert_eq!(until.as_millis(), last.unix_time().as_millis(), "the last snapshot is kept");
        drop(rules);
    });
}
