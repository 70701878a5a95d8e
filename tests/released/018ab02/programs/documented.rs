//! The documentation examples that were added or changed after 7d59e481.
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
    ("crates/config/src/formats.rs:26", example_1),
    ("crates/config/src/queries.rs:37", example_2),
    ("crates/engine/src/budget/mod.rs:26", example_4),
    ("crates/engine/src/record/histogram.rs:193", example_5),
    ("crates/engine/src/record/timer.rs:57", example_6),
    ("crates/export/src/remote_write/version.rs:58", example_7),
    ("crates/history/src/settings.rs:117", example_8),
    ("crates/notify/src/lib.rs:8", example_9),
    ("crates/query/src/distribution/mod.rs:83", example_10),
    ("crates/query/src/language.rs:7", example_11),
    ("crates/query/src/notes.rs:25", example_12),
    ("crates/query/src/settings.rs:39", example_13),
    ("crates/rules/src/cause.rs:163", example_14),
    ("crates/rules/src/cause.rs:182", example_15),
    ("crates/rules/src/lib.rs:11", example_16),
    ("crates/rules/src/missing.rs:84", example_17),
    ("crates/rules/src/replace.rs:74", example_18),
    ("crates/serve/src/builder/answers.rs:26", example_19),
    ("crates/serve/src/builder/answers.rs:79", example_20),
    ("crates/serve/src/builder/answers.rs:204", example_21),
    ("crates/serve/src/window.rs:26", example_22),
    ("crates/source/src/format/mod.rs:65", example_23),
    ("crates/testing/src/collector.rs:71", example_24),
];

/// crates/config/src/formats.rs:26
fn example_1() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::config::FormatsConfig;
        use tachometer::{Encoder, Engine, OpenMetricsEncoder, Registry};
        FormatsConfig { created: false }.apply();
        let registry = Registry::new();
        registry.counter("requests_total", "Requests.")?;
        let engine = Engine::builder().registry(&registry).start()?;
        let page = OpenMetricsEncoder::new().to_vec(&engine.refresh());
        assert!(!String::from_utf8_lossy(&page).contains("_created"));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/config/src/queries.rs:37
fn example_2() {
    use tachometer::{config::QueriesConfig, query::Settings};
    QueriesConfig { max_samples: 1_000_000, ..QueriesConfig::default() }.apply();
    assert_eq!(Settings::default().max_samples, 1_000_000);
}

/// crates/engine/src/aggregate/engine.rs:186 (compiled, but not run)
fn example_3() {
    use std::time::Duration;
    let engine = tachometer::Engine::builder().start().unwrap();
    engine.shutdown(Duration::from_secs(5));
    std::process::exit(1);
}

/// crates/engine/src/budget/mod.rs:26
fn example_4() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::Budget;
        Budget::new().memory(256 << 20).processor(0.05).apply()?;
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/histogram.rs:193
fn example_5() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let sizes = registry.histogram("entry_size", "Size of entries.")?;
        sizes.record_all(&[1_500, 320, 64]);
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/engine/src/record/timer.rs:57
fn example_6() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        let registry = tachometer::Registry::new();
        let histogram = |name| {
            registry.metric(name, "A step.").unit(tachometer::Unit::Nanoseconds).histogram()
        };
        let (append, apply) = (histogram("append_duration_seconds")?, histogram("apply_duration_seconds")?);
        let timer = append.start();
        // … append …
        let timer = timer.lap(&apply);
        // … apply …
        timer.stop();
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/export/src/remote_write/version.rs:58
fn example_7() {
    use tachometer::{RemoteWriteAnswer, RemoteWriteVersion};
    assert_eq!(RemoteWriteVersion::V2.answer(204, true), RemoteWriteAnswer::Written);
    assert_eq!(RemoteWriteVersion::V2.answer(415, false), RemoteWriteAnswer::FallBack);
    assert_eq!(RemoteWriteVersion::V2.answer(400, false), RemoteWriteAnswer::FallBack);
    assert_eq!(RemoteWriteVersion::V2.answer(400, true), RemoteWriteAnswer::Refused);
    assert_eq!(RemoteWriteVersion::V2.answer(204, false), RemoteWriteAnswer::FallBack);
    assert_eq!(RemoteWriteVersion::V1.answer(204, false), RemoteWriteAnswer::Written);
    assert_eq!(RemoteWriteVersion::V1.answer(503, false), RemoteWriteAnswer::TryAgain);
}

/// crates/history/src/settings.rs:117
fn example_8() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, History, ManualClock, Registry};
        let folder = std::env::temp_dir().join(format!("tachometer-doc-open-{}", std::process::id()));
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let history = History::builder().directory(&folder).start(&engine)?;
        registry.counter("jobs_total", "Jobs.")?.add(5);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
        history.flush(Duration::from_secs(5))?;
        // Elsewhere, while that goes on:
        let seen = History::builder().directory(&folder).open()?;
        assert_eq!(seen.window("jobs_total", &[], Duration::from_secs(60))?.increase()?, 5);
        std::fs::remove_dir_all(folder)?;
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/notify/src/lib.rs:8
fn example_9() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::notify::{Callback, Log, Notifier};
        use tachometer::rules::{RuleFile, RuleObserver, RuleSettings, Rules};
        use tachometer::{Engine, History, Registry};

        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let history = History::builder().start(&engine)?;
        let (said, heard) = std::sync::mpsc::channel();
        let notifier = Notifier::builder(&engine)
            .handler("log", Log::new())
            .handler("mine", Callback::new(move |notice| said.send(notice.clone()).unwrap_or_default()))
            .start()?;

        let file = "groups: [{name: raft, rules: [{alert: NoLeader, expr: absent(raft_has_leader)}]}]";
        let file = RuleFile::parse("raft.yml", file).expect("a rule file");
        let mut rules = Rules::new([file], RuleSettings::default());
        let now_ms = 1_700_000_000_000;
        let evaluation = rules.evaluate(now_ms, &history);
        notifier.evaluated(now_ms, &evaluation, &rules);

        assert!(notifier.shutdown(Duration::from_secs(60)).is_complete());
        assert_eq!(heard.recv().map(|notice| (notice.rule, notice.time_ms)), Ok(("NoLeader".to_owned(), now_ms)));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/query/src/distribution/mod.rs:83
fn example_10() {
    use tachometer::query::Distribution;
    let latency = Distribution::exponential(4.0, 5.0, 0, (0.0, 0.0), [(0, 1.0), (1, 2.0), (2, 1.0)], []);
    assert_eq!(latency.quantile(0.5), 2f64.sqrt());
}

/// crates/query/src/language.rs:7
fn example_11() {
    use tachometer::query::{Language, Query};
    assert!(Query::parse("info(up)").is_err());
    Language { experimental: true, ..Language::default() }.apply();
    assert!(Query::parse("info(up)").is_ok());
}

/// crates/query/src/notes.rs:25
fn example_12() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::query::*;
        struct Nothing;
        impl Source for Nothing {
            fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<std::sync::Arc<dyn Series>>, QueryError> {
                Ok(Vec::new())
            }
        }
        let query = Query::parse("quantile(95, commits_total)")?;
        let (answer, notes) = noted(|| query.instant(&Nothing, 0, &Settings::default()));
        assert_eq!(answer?, Answer::Vector(Vec::new()));
        assert!(notes.warnings[0].contains("quantile value should be between 0 and 1, got 95"));
        Ok::<(), QueryError>(())
    }
    run().unwrap();
}

/// crates/query/src/settings.rs:39
fn example_13() {
    use tachometer::query::{Bounds, Settings};
    Bounds { samples: 1_000_000, ..Bounds::default() }.apply();
    assert_eq!(Settings::default().max_samples, 1_000_000);
}

/// crates/rules/src/cause.rs:163
fn example_14() {
    use tachometer::query::Labels;
    use tachometer::rules::causes;
    // Replica 3 died: the others miss it, and one of them makes no progress.
    let alerts = [
        Labels::new([("alertname", "NoProgress"), ("component", "consensus"), ("replica", "1")]),
        Labels::new([("alertname", "PeerSilent"), ("replica", "1"), ("peer", "3")]),
        Labels::new([("alertname", "PeerSilent"), ("replica", "2"), ("peer", "3")]),
    ];
    let causes = causes(&alerts.each_ref());
    assert_eq!(causes.len(), 1);
    assert_eq!((causes[0].node.as_deref(), &*causes[0].alerts), (Some("replica 3"), &[1, 2, 0][..]));
}

/// crates/rules/src/cause.rs:182
fn example_15() {
    use tachometer::query::Labels;
    use tachometer::rules::{AlertState, causes_by_state};
    // Replica 1 is back, and a call to it that failed is not forgotten yet; since then the leader has changed again.
    let changes = Labels::new([("alertname", "LeaderFlapping"), ("component", "consensus"), ("replica", "3")]);
    let errors = Labels::new([("alertname", "RpcErrors"), ("replica", "3"), ("peer", "1")]);
    let causes = causes_by_state(&[(&changes, AlertState::Firing), (&errors, AlertState::Pending)]);
    let nodes: Vec<_> = causes.iter().map(|cause| cause.node.as_deref()).collect();
    assert_eq!(nodes, [None, Some("replica 1")]);
}

/// crates/rules/src/lib.rs:11
fn example_16() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, History, ManualClock, Registry};
        use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
        let registry = Registry::new();
        let leader = registry.metric("raft_has_leader", "Whether there is one.").label("group", "orders").gauge()?;
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let history = History::builder().start(&engine)?;

        let file = RuleFile::parse("raft.yml", "
groups:
- name: raft
  rules:
  - alert: NoLeader
    expr: raft_has_leader == 0
    for: 10s
    annotations: {summary: '{{ $labels.group }} has had no leader for 10 s'}
")?;
        let mut rules = Rules::new([file], RuleSettings::default());
        let mut said = Vec::new();
        // The leader goes at second 5.
        for second in 0..=20 {
            leader.set(f64::from(second < 5));
            engine.refresh();
            let evaluation = rules.evaluate(1_700_000_000_000 + second * 1_000, &history);
            clock.advance(Duration::from_secs(1));
            said.extend(evaluation.transitions.into_iter().map(|change| (second, change.to, change.alert)));
        }
        assert!(matches!(said[0], (5, AlertState::Pending, _)));
        assert!(matches!(said[1], (15, AlertState::Firing, _)));
        assert_eq!(said[1].2.annotations.get("summary"), Some("orders has had no leader for 10 s"));
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/rules/src/missing.rs:84
fn example_17() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, History, ManualClock, Registry, rules::{RuleFile, RuleSettings, Rules}};
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(std::time::Duration::from_secs(9))).start()?;
        let history = History::builder().start(&engine)?;
        registry.counter("commits_total", "Commits.")?.inc();
        let file = RuleFile::parse("f.yml", "groups: [{name: g, rules: [{alert: Idle, expr: 'rate(comits_total[1m]) == 0'}]}]")?;
        let mut rules = Rules::new([file], RuleSettings::default());
        engine.refresh();
        rules.evaluate(9_000, &history);
        let notes: Vec<_> = rules.notes().collect();
        assert_eq!(notes, [("g", "Idle", "there is no metric comits_total so far, the nearest is commits_total")]);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/rules/src/replace.rs:74
fn example_18() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::{Engine, History, Registry};
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let history = History::builder().start(&engine)?;
        use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
        let file = |text| RuleFile::parse("raft.yml", text);
        let rule = "groups: [{name: g, rules: [{alert: A, expr: vector(1)}]}]";
        let mut rules = Rules::new([file(rule)?], RuleSettings::default());
        rules.evaluate(1_000, &history);
        rules.replace([file(&rule.replace("vector(1)", "vector(2)"))?]);
        assert!(rules.evaluate(2_000, &history).transitions.is_empty(), "it fires as it did");
        rules.replace([]);
        assert_eq!(rules.evaluate(3_000, &history).transitions[0].to, AlertState::Resolved);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/serve/src/builder/answers.rs:26
fn example_19() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::sync::Arc;
        use tachometer::query::{Matcher, QueryError, Series, Settings, Source};
        use tachometer::{Engine, Listener, Registry};

        struct Nothing;
        impl Source for Nothing {
            fn select(&self, _: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
                Ok(Vec::new())
            }
        }

        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let builder = Listener::builder().query(Arc::new(Nothing), Settings::default());
        let listener = builder.clone().bind(&engine, "127.0.0.1:0")?;
        // The same without a socket.
        let answer = builder.responder(&engine)?.respond("GET", "/api/v1/query?query=1%2B1&time=5", []);
        assert_eq!(answer.body(), br#"{"status":"success","data":{"resultType":"scalar","result":[5,"2"]}}"#);
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/serve/src/builder/answers.rs:79
fn example_20() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::serve::{EndpointAnswer, EndpointError};
        use tachometer::{Engine, Listener, Registry};
        let engine = Engine::builder().registry(&Registry::new()).start()?;
        let responder = Listener::builder()
            .endpoint("/api/v1/double", |request| {
                let number = request.parameter("number").and_then(|text| text.parse::<i32>().ok());
                let number = number.ok_or_else(|| EndpointError::BadRequest("`number` is no number".to_owned()))?;
                Ok(EndpointAnswer::json(format!("{}", i64::from(number) * 2)))
            })
            .responder(&engine)?;
        assert_eq!(responder.respond("GET", "/api/v1/double?number=21", []).body(), b"42");
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/serve/src/builder/answers.rs:204
fn example_21() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use tachometer::catalogue::raft::RaftMetrics;
        use tachometer::rules::{RAFT_RULES, RuleFile, RuleManager};
        use tachometer::{Engine, History, Listener, Registry};
        let registry = Registry::new();
        RaftMetrics::register(&registry)?; // its panels are on the page
        let engine = Engine::builder().registry(&registry).start()?;
        let history = History::builder().start(&engine)?;
        let manager = RuleManager::builder().file(RuleFile::parse("raft.yml", RAFT_RULES)?).start(&engine, &history)?;
        let listener = Listener::builder()
            .query(manager.source(), Default::default())
            .rules(&manager)
            .bind(&engine, "127.0.0.1:0")?;
        println!("look at http://{}/", listener.local_addr());
        Ok::<(), Box<dyn std::error::Error>>(())
    }
    run().unwrap();
}

/// crates/serve/src/window.rs:26
fn example_22() {
    fn run() -> Result<(), impl std::fmt::Debug> {
        use std::time::Duration;
        use tachometer::{Engine, History, ManualClock, Registry, serve};
        let registry = Registry::new();
        let commits = registry.counter("commits_total", "Commits.")?;
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
        let (second, minute) = (Duration::from_secs(1), Duration::from_secs(60));
        let history = History::builder().tier(second, 5 * minute).tier(minute, 600 * minute).start(&engine)?;
        for _ in 0..3_600 {
            commits.inc();
            clock.advance(second);
            engine.refresh();
        }
        let now = 1_700_003_600_000;
        let window = |minutes: i64| serve::rate_window(&history, "commits_total", (now - minutes * 60_000, now), second);
        assert_eq!((window(3), window(30)), (4 * second, 4 * minute));
        Ok::<(), tachometer::Error>(())
    }
    run().unwrap();
}

/// crates/source/src/format/mod.rs:65
fn example_23() {
    use tachometer::source::PageFormat;
    let of = |content_type| PageFormat::of_content_type(content_type);
    assert_eq!(of("text/plain; version=0.0.4; charset=utf-8"), Some(PageFormat::Text));
    assert_eq!(of("application/openmetrics-text; version=1.0.0"), Some(PageFormat::OpenMetrics));
    assert_eq!(of("application/octet-stream"), Some(PageFormat::Text));
    assert_eq!(of("text/html"), None);
}

/// crates/testing/src/collector.rs:71
fn example_24() {
    use tachometer::Counter;
    use tachometer::testing::Collector;
    static SENT: Counter = Counter::new("sent_total", "Sent.");
    let test = Collector::global();
    SENT.add(3);
    test.cut().assert_counter("sent_total", &[], 3);
}
