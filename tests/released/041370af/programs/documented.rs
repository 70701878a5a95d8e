//! The documentation examples that were added or changed after 8fec224c.
//!
//! Each runs in its own process, because some change process-wide settings.

use std::process::Command;

fn main() {
    if let Some(wanted) = std::env::args().nth(1) {
        return EXAMPLES.iter().find(|(place, _)| *place == wanted).unwrap().1();
    }
    for (place, _) in EXAMPLES {
        let output = Command::new(std::env::current_exe().unwrap()).arg(place).output().unwrap();
        assert!(output.status.success(), "{place}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

const EXAMPLES: &[(&str, fn())] = &[
    ("crates/adapters/src/trace.rs:20", example_1),
    ("crates/engine/src/record/float/handles.rs:152", example_2),
    ("crates/push/src/filter.rs:21", example_3),
    ("crates/serve/src/builder/endpoints.rs:257", example_4),
    ("crates/serve/src/builder/filter.rs:19", example_5),
];

/// crates/adapters/src/trace.rs:20
fn example_1() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use opentelemetry::{Context, trace::TraceContextExt as _};
        use tachometer::facade::{TraceContext, exemplars_from};
        exemplars_from(|| {
            Context::map_current(|context| {
                let span = context.span();
                let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
                TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())
            })
        })?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/float/handles.rs:152
fn example_2() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let wait = registry.metric("wait_seconds", "Time in the queue.").float_histogram(&[0.1, 1.0])?;
        wait.record_with_exemplar(0.25, *b"a trace, 16 byte", *b"8 a span");
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/push/src/filter.rs:21
fn example_3() {
    let target = tachometer::Target::statsd("127.0.0.1:8125")
        .keep_series(["raft_*", "http_requests_total"])
        .drop_series(["raft_commit_latency_seconds_bucket"])
        .drop_label("peer", ["*"]);
}

/// crates/serve/src/builder/endpoints.rs:257
fn example_4() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::catalogue::raft::RaftMetrics;
        use tachometer::rules::{RuleFile, RuleManager};
        use tachometer::{Engine, History, Listener, Registry};
        let registry = Registry::new();
        RaftMetrics::register(&registry)?; // the dashboard shows its panels
        let engine = Engine::builder().registry(&registry).start()?;
        let history = History::builder().start(&engine)?;
        let alerts = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()])?;
        let manager = RuleManager::builder().file(alerts).start(&engine, &history)?;
        let listener = Listener::builder()
            .query(manager.source(), Default::default())
            .rules(&manager)
            .bind(&engine, "127.0.0.1:0")?;
        println!("look at http://{}/", listener.local_addr());
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/serve/src/builder/filter.rs:19
fn example_5() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, Listener, Registry};
        let registry = Registry::new();
        for peer in ["a", "b"] {
            let scope = registry.scope([("peer", peer)])?;
            scope.counter("sent_total", "Messages sent.")?.add(2);
            scope.counter("sent_bytes_total", "Bytes sent.")?.add(100);
        }
        let engine = Engine::builder().registry(&registry).start()?;
        let responder = Listener::builder()
            .keep_series(["sent_*"])
            .drop_series(["sent_bytes_total"])
            .drop_label("peer", ["*"])
            .responder(&engine)?;
        let response = responder.respond("GET", "/metrics", []);
        assert!(response.body().ends_with(b"counter\nsent_total 4\n"));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}
