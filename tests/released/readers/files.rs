//! What a program keeps on disk: a history, a spool of waiting payloads, alerts and silences, a run
//! artifact and a JSON snapshot.

use std::path::Path;
use std::time::Duration;
use tachometer::query::{Answer, MatchOp, Matcher, Query, Settings};
use tachometer::rules::{AlertState, RuleFile, RuleManager, Silence};
use tachometer::testing::ProcessMemory;
use tachometer::testing::artifact::{Artifact, Fact, Run, Status};
use tachometer::{
    Counter, Encoder, Engine, FamilyOf, Gauge, Histogram, History, JsonEncoder, JsonSnapshot,
    JsonValue, ManualClock, Precision, Pusher, Registry, Target, Unit, UpDownCounter,
};
use test_support::loopback::wait_until;

use crate::{Result, origin, server};

/// When the first process began.
const START: u64 = 1_700_000_000;
const PATIENCE: Duration = Duration::from_secs(60);
/// Three processes: when each began, in seconds after the first, and how many generations it made, one a second.
const LIVES: [(u64, u64); 3] = [(0, 90), (7_200, 310), (7_600, 45)];
/// Payloads that wait in the spool.
const WAITING: u64 = 5;

const RULES: &str = "
groups:
- name: files
  rules:
  - alert: Long
    expr: queue_length > 5
    for: 3s
    labels: {severity: critical}
    annotations: {summary: 'The queue has {{ $value }}.'}
  - alert: Slow
    expr: rate(work_total[10s]) < 1e9
    for: 1h
";

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn at(second: u64) -> Duration {
    seconds(START + second)
}

/// A process that counts: in its nth generation `work_total` rises by n, the level is 10 n, the queue has n % 10, and n values of
/// n µs are recorded. A peer is there for half of the time.
struct Life {
    engine: Engine,
    clock: ManualClock,
    work: Counter,
    level: Gauge,
    queue: UpDownCounter,
    latency: Histogram,
    sent: FamilyOf<Counter, [String; 1]>,
    peer: Option<Counter>,
    generation: u64,
}

impl Life {
    fn begin(second: u64) -> Result<Life> {
        let registry = Registry::new();
        registry.info("build_info", "What runs.", [("version", "1.0 \"größe\"\n")])?;
        let clock = ManualClock::at(at(second));
        let latency = registry.metric("commit_latency_seconds", "From proposal to commit.");
        Ok(Life {
            work: registry.counter("work_total", "Work.")?,
            level: registry.gauge("level", "Level.")?,
            queue: registry.up_down_counter("queue_length", "What waits.")?,
            latency: latency.unit(Unit::Nanoseconds).precision(Precision::Two).histogram()?,
            sent: registry
                .metric("sent_bytes_total", "By peer.")
                .unit(Unit::Bytes)
                .keys(["peer"])
                .family_of()?,
            engine: Engine::builder()
                .registry(&registry)
                .manual(&clock)
                .cut_timeout(PATIENCE)
                .label("node", "n1")
                .start()?,
            clock,
            peer: None,
            generation: 0,
        })
    }

    fn step(&mut self) {
        self.generation += 1;
        let n = self.generation;
        self.work.add(n);
        self.level.set(10.0 * n as f64);
        self.queue.add((n % 10) as i64 - ((n - 1) % 10) as i64);
        self.latency.record_n(n * 1_000, n);
        self.sent.at(["always"]).add(100);
        match n % 20 {
            1 => {
                let peer = self.sent.member(["comes and goes"]);
                peer.add(7);
                self.peer = Some(peer);
            }
            11 => self.peer = None,
            _ => {}
        }
        self.clock.advance(seconds(1));
        self.engine.refresh();
    }

    fn steps(&mut self, many: u64) {
        (0..many).for_each(|_| self.step());
    }
}

fn rule_file() -> Result<RuleFile> {
    Ok(RuleFile::parse("files.yml", RULES)?)
}

fn write(folder: &Path) -> Result {
    for (begins, generations) in LIVES {
        let mut life = Life::begin(begins)?;
        let history = History::builder().directory(folder.join("history")).start(&life.engine)?;
        life.steps(generations);
        history.sync(PATIENCE)?;
    }
    write_rules(folder)?;
    write_spool(folder)?;
    let mut life = Life::begin(0)?;
    life.steps(30);
    let snapshot = life.engine.snapshot();
    std::fs::write(folder.join("snapshot.json"), JsonEncoder::new().to_vec(&snapshot))?;
    let artifact = Artifact::builder("a run")
        .run_id("run-1")
        .seed(42)
        .fact("clients", 3)
        .fact("log", "disk")
        .fact("calm", true)
        .clock(life.clock.clone())
        .create(folder.join("run.json"))?;
    life.clock.advance(seconds(5));
    artifact.event("node_killed", "node 2, the leader, was shut down");
    artifact.memory(ProcessMemory { resident_bytes: 4096, virtual_bytes: 1 << 60, threads: 3 });
    artifact.metrics(&snapshot);
    artifact.fail("p99 of 30 ms is above 20 ms")?;
    Ok(())
}

/// An alert that fires, one that waits, and a silence.
fn write_rules(folder: &Path) -> Result {
    let mut life = Life::begin(0)?;
    let history = History::builder().start(&life.engine)?;
    let manager = RuleManager::builder().file(rule_file()?).state_file(folder.join("alerts.json"));
    let manager = manager.start(&life.engine, &history)?;
    life.steps(9);
    manager.silence(Silence {
        matchers: vec![Matcher::new("alertname", MatchOp::Regex, "Lo.*")?],
        starts_ms: at(0).as_millis() as i64,
        ends_ms: at(86_400).as_millis() as i64,
        created_by: "ops".to_owned(),
        comment: "We know.".to_owned(),
    })?;
    manager.stop();
    Ok(())
}

/// Pages that a server would not take.
fn write_spool(folder: &Path) -> Result {
    let server = server("503 Service Unavailable\r\nRetry-After: 3600");
    let mut life = Life::begin(0)?;
    let target = Target::victoria_metrics(origin(&server))
        .header("X-Secret", "not in the file")
        .gzip(true)
        .every(Duration::from_millis(10))
        .spool_file(folder.join("pages.spool"));
    let pusher = Pusher::builder(&life.engine).target("store", target);
    let pusher = pusher.flush_within(Duration::from_millis(10)).start()?;
    for waiting in 1..WAITING {
        life.step();
        wait_until("a payload", || pusher.status()[0].waiting as u64 == waiting);
    }
    // The last snapshot is one more.
    assert_eq!(pusher.stop().targets[0].waiting as u64, WAITING);
    Ok(())
}

/// 1 + 2 + … + n.
fn triangle(n: u64) -> u64 {
    n * (n + 1) / 2
}

fn check_history(directory: &Path) -> Result {
    let mut life = Life::begin(8_000)?;
    let history = History::builder().directory(directory).start(&life.engine)?;
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    let persistence = history.persistence().ok_or("it is on disk")?;
    assert!(persistence.segments >= 4 && persistence.replayed_rows > 355, "{persistence:?}");
    assert_eq!(history.kept().map(|(_, last)| last), Some(at(7_645)));

    // The second and third process are there by the second.
    let (from, to) = (at(7_210), at(7_645));
    let level = history.between("level", &[("node", "n1")], from, to)?;
    let level = level.series().next().ok_or("one series")?;
    assert_eq!(level.definition().help, "Level.");
    let expected = (11..=310).map(|n| (at(7_200 + n), Some(10.0 * n as f64)));
    let expected = expected.chain((1..=45).map(|n| (at(7_600 + n), Some(10.0 * n as f64))));
    assert_eq!(level.points(), expected.collect::<Vec<_>>());
    let work = history.between("work_total", &[], from, to)?;
    assert_eq!(work.increase()?, triangle(310) - triangle(10) + triangle(45));
    let latency = history.between("commit_latency_seconds", &[], from, to)?;
    let squares = |n: u128| n * (n + 1) * (2 * n + 1) / 6;
    assert_eq!(latency.count()?, triangle(310) - triangle(10) + triangle(45));
    assert_eq!(latency.sum()?, 1_000 * (squares(310) - squares(10) + squares(45)));
    let latency = latency.histogram()?;
    assert_eq!((latency.min(), latency.precision()), (Some(1_000), Precision::Two));
    // Half of all values are at most 217 µs.
    let median = latency.quantile(0.5).ok_or("it has values")? as f64;
    assert!((median / 217_000.0 - 1.0).abs() < 0.01, "{median}");

    // The peer has a handle for ten generations, is seen for two more, and is away for eight.
    let peer = [("peer", "comes and goes")];
    let peer = history.between("sent_bytes_total", &peer, at(7_213), at(7_510))?;
    let peer = peer.series().next().ok_or("one series")?.points();
    let expected = (1..16).flat_map(|round| {
        let there = (1..=12).map(move |n| (at(7_200 + 20 * round + n), Some(7.0)));
        there.chain([(at(7_200 + 20 * round + 13), None)])
    });
    let expected: Vec<_> = expected.filter(|(time, _)| *time <= at(7_510)).collect();
    assert_eq!(peer, expected);
    let info = history.between("build_info", &[("version", "1.0 \"größe\"\n")], from, to)?;
    assert_eq!(info.series().len(), 1);

    // Of the first there are steps of 15 seconds.
    let old = history.between("level", &[], at(0), at(100))?;
    let old = old.series().next().ok_or("one series")?.points();
    assert!(old.len() >= 6 && old.last() == Some(&(at(90), Some(900.0))), "{old:?}");
    assert_eq!(history.between("work_total", &[], at(0), at(100))?.increase()?, triangle(90));
    assert_eq!(
        history.between("commit_latency_seconds", &[], at(0), at(100))?.count()?,
        triangle(90)
    );

    // Queries see it, and it goes on.
    life.steps(10);
    let query = Query::parse("sum(max_over_time(queue_length[15m])) + count(build_info)")?;
    let now = at(8_010).as_millis() as i64;
    let Answer::Vector(found) = query.instant(&history, now, &Settings::default())? else {
        return Err("not a vector".into());
    };
    assert_eq!(found[0].value.as_float(), Some(10.0));
    let all = history.between("work_total", &[], at(0), at(8_010))?;
    let lives = LIVES.map(|(_, generations)| triangle(generations));
    assert_eq!(all.increase()?, lives.iter().sum::<u64>() + triangle(10));
    Ok(())
}

fn check_rules(file: &Path) -> Result {
    let mut life = Life::begin(19)?;
    let history = History::builder().start(&life.engine)?;
    let manager = RuleManager::builder().file(rule_file()?).state_file(file);
    let manager = manager.start(&life.engine, &history)?;
    let saved = manager.saved_state().ok_or("there is a file")?;
    assert_eq!(saved.damaged, None);
    let restored = saved.restored;
    assert_eq!((restored.alerts, restored.forgotten, restored.silences), (2, 0, 1));
    let now = at(19).as_millis() as i64;
    manager.read(|rules| {
        let alerts: Vec<_> = rules.alerts().map(|(_, _, alert)| alert.clone()).collect();
        let [long, slow] = &alerts[..] else { panic!("{alerts:?}") };
        assert_eq!((long.state, slow.state), (AlertState::Firing, AlertState::Pending));
        assert_eq!(long.active_at_ms, at(6).as_millis() as i64);
        assert_eq!(long.fired_at_ms, Some(at(9).as_millis() as i64));
        assert_eq!(long.labels.get("severity"), Some("critical"));
        assert_eq!(long.annotations.get("summary"), Some("The queue has 9."));
        assert!(rules.is_silenced(long, now) && !rules.is_silenced(slow, now));
        let (number, silence) = rules.silences().next().expect("it was restored");
        assert_eq!((number, &*silence.created_by, &*silence.comment), (1, "ops", "We know."));
        assert_eq!(silence.ends_ms, at(86_400).as_millis() as i64);
    });
    // The queue is short again.
    life.step();
    manager.read(|rules| assert_eq!(rules.count(AlertState::Firing), 0));
    Ok(())
}

fn check_spool(file: &Path) -> Result {
    let server = server("204 No Content");
    let life = Life::begin(100)?;
    let target = Target::victoria_metrics(origin(&server)).spool_file(file).every(seconds(3600));
    let pusher = Pusher::builder(&life.engine).target("store", target).start()?;
    wait_until("what waited", || pusher.status()[0].sent == WAITING);
    for (n, request) in (1..).zip(server.requests()) {
        // The last snapshot has no step of its own.
        let n = u64::min(n, WAITING - 1);
        let time = at(n).as_millis();
        let head = format!("POST /api/v1/import/prometheus?timestamp={time} HTTP/1.1");
        assert_eq!(request.head.lines().next(), Some(&*head));
        assert_eq!(request.header("Content-Encoding"), Some("gzip"));
        assert_eq!(request.header("X-Secret"), None);
        let mut page = String::new();
        std::io::Read::read_to_string(
            &mut flate2::read::GzDecoder::new(&*request.bytes),
            &mut page,
        )?;
        let line = format!("\nwork_total{{node=\"n1\"}} {}\n", triangle(n));
        assert!(page.contains(&line), "{page}");
    }
    Ok(())
}

fn check_snapshot(snapshot: &JsonSnapshot) {
    assert_eq!((snapshot.generation, snapshot.unix_time, snapshot.complete), (30, at(30), true));
    let value = |name: &str, label: (&str, &str)| {
        let family = snapshot.families.iter().find(|family| family.name == name).expect(name);
        let has = |labels: &[(String, String)]| labels.iter().any(|(k, v)| (&**k, &**v) == label);
        family.series.iter().find(|series| has(&series.labels)).expect(name).value.clone()
    };
    let node = ("node", "n1");
    assert_eq!(value("work_total", node), JsonValue::Counter(triangle(30)));
    assert_eq!(value("level", node), JsonValue::Gauge(300.0));
    assert_eq!(value("queue_length", node), JsonValue::UpDownCounter(0));
    assert_eq!(value("sent_bytes_total", ("peer", "always")), JsonValue::Counter(3_000));
    assert_eq!(value("build_info", ("version", "1.0 \"größe\"\n")), JsonValue::Gauge(1.0));
    let JsonValue::Histogram(latency) = value("commit_latency_seconds", node) else {
        panic!("not a histogram")
    };
    assert_eq!((latency.count(), latency.sum()), (triangle(30), 9_455_000));
    assert_eq!((latency.min(), latency.max()), (Some(1_000), Some(30_000)));
    assert_eq!(latency.unit(), Unit::Nanoseconds);
}

fn check_run(file: &Path) -> Result {
    let run = Run::read(file)?;
    assert_eq!((&*run.name, &*run.run_id, run.seed), ("a run", "run-1", Some(42)));
    assert_eq!((run.status, run.panics), (Status::Failed, 0));
    assert_eq!(run.error.as_deref(), Some("p99 of 30 ms is above 20 ms"));
    assert_eq!((run.started, run.written, run.duration), (at(30), at(35), seconds(5)));
    let facts: Vec<_> = run.facts.iter().map(|(name, fact)| (&**name, fact.clone())).collect();
    let expected = [
        ("calm", Fact::Flag(true)),
        ("clients", Fact::Number(3.0)),
        ("log", Fact::Text("disk".into())),
    ];
    assert_eq!(facts, expected);
    assert_eq!((&*run.events[0].name, run.events[0].at), ("node_killed", seconds(5)));
    assert_eq!((run.memory[0].memory.virtual_bytes, run.memory[0].memory.threads), (1 << 60, 3));
    check_snapshot(run.metrics.as_ref().ok_or("it has metrics")?);
    Ok(())
}

fn copy(from: &Path, to: &Path) -> Result {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &to)?;
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}

/// Opens copies of the files, because a history, a spool and rule state change when they are used.
fn check(stored: &Path) -> Result {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    copy(stored, folder)?;
    check_history(&folder.join("history"))?;
    check_rules(&folder.join("alerts.json"))?;
    check_spool(&folder.join("pages.spool"))?;
    check_snapshot(&JsonSnapshot::parse(&std::fs::read(folder.join("snapshot.json"))?)?);
    check_run(&folder.join("run.json"))
}

#[test]
fn stored_data_opens() {
    let mut folders = crate::in_each_release("files");
    // The files of the first release.
    folders.push(crate::root().join("data"));
    crate::check_stored(&folders, check);
}

#[test]
fn new_data_opens() {
    crate::check_new("files", write, check);
}
