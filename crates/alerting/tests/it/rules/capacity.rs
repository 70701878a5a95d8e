//! Rules keep working when the history is full, and whatever is lost is reported.

use std::sync::{Arc, Barrier};
use std::time::Duration;
use tachometer::declare::{Alert, Severity};
use tachometer::query::{Answer, Query, Settings, Source};
use tachometer::rules::{AlertState, Evaluation, RuleFile, RuleManager, RuleObserver, Rules};
use tachometer::{Budget, Clock as _, Counter, Engine, Gauge, History, ManualClock, Registry};
use tachometer_engine::resources::{MemoryPart, MemoryUsage};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::wait_until;
use test_support::process::isolated_stderr;
use test_support::random::Random;
use test_support::{manual_engine_with_clock, run_isolated};

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    history: History,
}

fn file(rules: &str) -> RuleFile {
    RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]")).unwrap()
}

fn firing_count(manager: &RuleManager) -> usize {
    manager.read(|rules| rules.count(AlertState::Firing))
}

/// Whether the engine reports a problem whose description contains `text`.
fn reports(engine: &Engine, text: &str) -> bool {
    engine.handle().degradations().iter().any(|problem| problem.what.contains(text))
}

impl Fixture {
    /// Starts an engine with a manual clock, and a history that is limited to `max_bytes`.
    fn new(max_bytes: usize) -> Fixture {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().max_bytes(max_bytes).start(&engine).unwrap();
        Fixture { registry, clock, engine, history }
    }

    fn gauges(&self, name: &str, count: usize) -> Vec<Gauge> {
        let gauge =
            |at: usize| self.registry.metric(name, "Test.").label("at", at.to_string()).gauge();
        (0..count).map(|at| gauge(at).unwrap()).collect()
    }

    fn rules(&self, rules: &str) -> RuleManager {
        RuleManager::builder().file(file(rules)).start(&self.engine, &self.history).unwrap()
    }

    fn run(&self, seconds: u64) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            self.engine.refresh();
        }
    }

    fn query_value(&self, source: &dyn Source, text: &str) -> Option<f64> {
        let now = self.clock.now().unix.as_millis() as i64;
        let result = Query::parse(text).unwrap().instant(source, now, &Settings::default());
        let Ok(Answer::Vector(samples)) = result else { panic!("{result:?}") };
        samples.first().and_then(|sample| sample.value.as_float())
    }
}

#[test]
fn series_that_rules_read_replace_others_in_a_full_history() {
    let fixture = Fixture::new(256 << 10);
    // A larger metric would give way to the others even without a rule.
    let _fillers = ["a_filler", "b_filler", "c_filler"].map(|name| fixture.gauges(name, 1_000));
    let down = fixture.gauges("z_down", 20);
    let requests = fixture.registry.counter("z_requests_total", "Test.").unwrap();
    down[7].set(1.0);
    requests.add(1_000_000);
    fixture.run(3);
    assert_eq!(fixture.query_value(&fixture.history, "count(z_down)"), None);
    // The registry has 3,000 + 20 + 1 series.
    let refused = 3_021 - fixture.history.series();
    assert!(reports(&fixture.engine, &format!("cannot fit {refused} series")));

    // A rule gets its series even if it is loaded after the history is full.
    let manager = fixture.rules("{alert: Down, expr: z_down == 1}");
    fixture.run(1);
    assert_eq!(
        (firing_count(&manager), fixture.query_value(&fixture.history, "count(z_down)")),
        (1, Some(20.0))
    );

    // A replacement rule gets its series too, even those that only appear later.
    manager
        .replace([file("{alert: Rising, expr: 'increase({__name__=~\"z_.*_total\"}[1m]) > 0'}")]);
    fixture.run(3);
    assert_eq!(fixture.query_value(&fixture.history, "z_requests_total"), Some(1e6));
    assert_eq!(
        firing_count(&manager),
        0,
        "events counted while the series was refused are not an increase"
    );
    fixture.registry.metric("z_errors_total", "Test.").label("kind", "io").counter().unwrap().inc();
    fixture.run(1);
    assert_eq!(firing_count(&manager), 1);
    assert!(!reports(&fixture.engine, "cannot fire"));
}

#[test]
fn a_full_history_stores_alerts() {
    let fixture = Fixture::new(256 << 10);
    let _filler = fixture.gauges("a_filler", 3_000);
    let down = fixture.gauges("z_down", 20);
    let _manager = fixture.rules("{alert: Down, expr: z_down == 1}");
    fixture.run(3);
    assert!(reports(&fixture.engine, "cannot fit"));
    down[..3].iter().for_each(|gauge| gauge.set(1.0));
    fixture.run(3);
    for name in ["ALERTS", "ALERTS_FOR_STATE"] {
        assert_eq!(
            fixture.query_value(&fixture.history, &format!("count({name} offset 1ms)")),
            Some(3.0)
        );
    }
}

#[test]
fn refused_rule_inputs_are_reported() {
    let fixture = Fixture::new(64 << 10);
    let _levels = fixture.gauges("level", 500);
    let _manager = fixture.rules("{alert: High, expr: level > 1}");
    fixture.run(1);
    assert!(reports(&fixture.engine, "alerts that depend on them cannot fire"));
}

#[test]
#[ignore = "slow"]
fn a_full_history_keeps_the_range_that_rules_read() {
    let max_bytes = 256 << 10;
    let fixture = Fixture::new(max_bytes);
    let noise = fixture.gauges("a_noise", 200);
    let level = fixture.gauges("z_level", 1);
    let _manager = fixture.rules("{alert: High, expr: 'avg_over_time(z_level[5m]) > 1e9'}");
    let mut random = Random::new(1);
    for second in 1..=800 {
        // Random values compress poorly, so they fill the history.
        noise.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
        level[0].set(f64::from(second));
        fixture.run(1);
        assert!(fixture.history.bytes() <= max_bytes);
        let samples = fixture.query_value(&fixture.history, "count_over_time(z_level[5m])");
        assert_eq!(samples, Some(f64::from(second.min(300))));
    }
    assert!(reports(&fixture.engine, "retention is shorter"));
}

#[test]
fn refusals_are_logged_when_they_start_and_end() {
    let stderr = isolated_stderr(|| {
        let fixture = Fixture::new(64 << 10);
        let brief =
            fixture.registry.metric("brief_total", "Test.").expire_after(Duration::from_secs(5));
        let brief = brief.keys(["at"]).family_of::<Counter, [String; 1]>().unwrap();
        (0..600).for_each(|at| brief.at([&at.to_string()]).inc());
        let _kept = fixture.gauges("kept", 10);
        fixture.run(2);
        assert!(reports(&fixture.engine, "cannot fit"));
        fixture.run(20);
        assert!(!reports(&fixture.engine, "cannot fit"));
        assert_eq!(fixture.query_value(&fixture.history, "count(kept)"), Some(10.0));
    });
    let Some(stderr) = stderr else { return };
    let lines = ["cannot fit", "stores all series again"].map(|line| stderr.matches(line).count());
    assert_eq!(lines, [1, 1], "{stderr}");
}

#[test]
#[ignore = "slow"]
fn alerts_of_ended_series_resolve_and_new_series_fit() {
    let fixture = Fixture::new(256 << 10);
    let down = fixture.registry.metric("down", "Test.").expire_after(Duration::from_secs(2));
    let down = down.keys(["group"]).family_of::<Gauge, [String; 1]>().unwrap();
    let manager = fixture.rules("{alert: Down, expr: down == 1}");
    for round in 0..60 {
        (0..10).for_each(|at| down.handle([&format!("{round}/{at}")]).set(1.0));
        fixture.run(1);
        assert_eq!(firing_count(&manager), 10, "round {round}");
        fixture.run(7);
        assert_eq!(firing_count(&manager), 0, "round {round}");
        assert!(fixture.history.bytes() <= 256 << 10);
    }
}

#[test]
#[ignore = "slow"]
fn recorded_samples_stay_within_the_budget() {
    run_isolated(|| {
        let budget = 32 << 20;
        Budget::new().memory(budget).apply().unwrap();
        let fixture = Fixture::new(256 << 20);
        let _depths = fixture.gauges("depth", 300);
        let manager = fixture.rules(
            "{record: 'depth:twice', expr: depth * 2}, \
             {record: 'depth:samples', expr: 'min(count_over_time(depth:twice[30s]))'}",
        );
        let history_budget_bytes = || {
            MemoryUsage::now()
                .parts
                .into_iter()
                .find(|part| part.0 == MemoryPart::History)
                .unwrap()
                .1
        };
        let mut peak = 0;
        for _ in 0..400 {
            fixture.run(1);
            assert!(history_budget_bytes() <= budget / 2);
            peak = peak.max(history_budget_bytes().saturating_sub(fixture.history.bytes()));
        }
        // The recorded samples exceed 1 MiB at first, and are then trimmed to less than that.
        // Without trimming there would be 300 * 400 samples of 24 bytes by now.
        assert!(peak > 1 << 20, "recorded samples count towards the budget: {peak}");
        assert!(history_budget_bytes() < fixture.history.bytes() + (1 << 20));
        let source = manager.source();
        assert_eq!(fixture.query_value(&source, "depth:samples"), Some(30.0));
        assert_eq!(
            fixture.query_value(&source, "min(count_over_time(depth:twice[5m]))"),
            Some(300.0)
        );
        assert!(fixture.engine.handle().degradations().is_empty());
    });
}

#[test]
fn failing_rules_and_alert_limits_are_reported_while_they_last() {
    let fixture = Fixture::new(1 << 20);
    let levels = fixture.gauges("level", 3);
    let text = "groups: [{name: g, limit: 2, rules: [{alert: High, expr: level > 5}]}]";
    let manager = RuleManager::builder().file(RuleFile::parse("rules.yml", text).unwrap());
    let manager = manager.start(&fixture.engine, &fixture.history).unwrap();
    levels.iter().for_each(|level| level.set(9.0));
    fixture.run(1);
    assert!(reports(&fixture.engine, "the rule High cannot be evaluated: exceeded limit of 2"));
    levels[0].set(0.0);
    fixture.run(1);
    assert!(fixture.engine.handle().degradations().is_empty());
    manager.replace([file("{record: sum, expr: level + on () level}")]);
    fixture.run(1);
    assert!(reports(&fixture.engine, "the rule sum cannot be evaluated"));
}

#[test]
fn a_dropped_manager_is_reported_unless_it_was_stopped_or_replaced() {
    let fixture = Fixture::new(1 << 20);
    let start = || fixture.rules("{alert: A, expr: vector(1)}");
    let is_reported = || {
        fixture.run(2);
        reports(&fixture.engine, "RuleManager was dropped")
    };
    start().stop();
    assert!(!is_reported());
    drop(start());
    assert!(is_reported());
    let first = start();
    assert!(!is_reported());
    let _second = start();
    drop(first);
    assert!(!is_reported());
}

#[test]
fn rules_that_fall_behind_are_reported() {
    /// Blocks the first evaluation until the test releases it.
    struct BlockingObserver(Barrier, std::sync::Once);
    impl RuleObserver for BlockingObserver {
        fn evaluated(&self, _: i64, _: &Evaluation, _: &Rules) {
            self.1.call_once(|| {
                self.0.wait();
            });
        }
    }
    let engine = Engine::builder().registry(&Registry::new()).interval(Duration::from_millis(50));
    let engine = engine.start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let stuck = Arc::new(BlockingObserver(Barrier::new(2), std::sync::Once::new()));
    let manager = RuleManager::builder().observer(stuck.clone());
    let _manager = manager.start(&engine, &history).unwrap();
    wait_until("late rules are reported", || reports(&engine, "alerts are late"));
    stuck.0.wait();
}

fn firing_names(manager: &RuleManager) -> Vec<String> {
    manager.read(|rules| {
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        firing.map(|(_, name, _)| name.to_owned()).collect()
    })
}

/// The page reads histograms with a late name through a recording rule. Warnings read far more than fits.
#[test]
#[ignore = "slow"]
fn what_pages_read_outlasts_what_other_rules_read() {
    for (seed, noisy, constant) in [(1, 1_500, 0), (2, 400, 3_000), (3, 5_000, 5_000)] {
        let max_bytes = 512 << 10;
        let fixture = Fixture::new(max_bytes);
        let (noise, _constant) =
            (fixture.gauges("a_noise", noisy), fixture.gauges("b_constant", constant));
        let manager = fixture.rules(
            "{alert: Noisy, expr: 'a_noise offset 4m < 0 or b_constant > 1'}, \
 {record: 'z:p99', expr: 'histogram_quantile(0.99, rate(z_wait[20s]))'}, \
 {alert: Slow, expr: 'z:p99 > 5000', for: 10s, labels: {severity: critical}}",
        );
        fixture.run(2);
        let wait = |at: usize| {
            fixture.registry.metric("z_wait", "Test.").label("at", at.to_string()).histogram()
        };
        let waits = Vec::from_iter((0..20).map(|at| wait(at).unwrap()));
        let mut random = Random::new(seed);
        for second in 0..330 {
            noise.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
            waits.iter().for_each(|wait| {
                wait.record(random.below(1_000) + if second < 300 { 0 } else { 9_000 })
            });
            fixture.run(1);
            assert!(fixture.history.bytes() <= max_bytes);
            assert_eq!(
                firing_names(&manager),
                vec!["Slow"; if second < 310 { 0 } else { 20 }],
                "{seed}: {second}"
            );
        }
        assert!(reports(&fixture.engine, "cannot fit"));
    }
}

#[test]
#[ignore = "slow"]
fn a_history_that_is_too_small_for_pages_pages() {
    // Either the series do not fit, or their rows do not.
    for count in [5_000, 250] {
        let fixture = Fixture::new(256 << 10);
        let levels = fixture.gauges("level", count);
        let rule = "{alert: Low, expr: 'level offset 2m < 0', labels: {severity: critical}}";
        let manager = fixture.rules(rule);
        let mut random = Random::new(1);
        for _ in 0..150 {
            levels.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
            fixture.run(1);
        }
        let page = || manager.read(|rules| rules.alerts().map(|(.., alert)| alert.clone()).next());
        let first = page().unwrap();
        assert_eq!(firing_names(&manager), ["HistoryTooSmall"]);
        assert_eq!(first.labels.get("severity"), Some("critical"));
        assert!(first.annotations.get("summary").unwrap().contains("raise history.max_bytes"));

        manager.replace([file(rule)]);
        fixture.run(1);
        assert_eq!(page(), Some(first), "a reload does not interrupt it");
        manager.replace([file(&rule.replace("critical", "warning"))]);
        fixture.run(301);
        assert_eq!(firing_count(&manager), 0);
    }
}

#[test]
#[ignore = "slow"]
fn pages_keep_their_longer_windows_and_their_ended_series() {
    let fixture = Fixture::new(512 << 10);
    let _level = fixture.gauges("level", 1);
    let scope = fixture.registry.scope([("node", "1")]).unwrap();
    let _present = scope.gauge("present", "Test.").unwrap();
    let manager = fixture.rules(
        "{alert: Noisy, expr: 'noise offset 4m < 0 or late > 1'}, \
 {alert: Old, expr: level offset 290s, labels: {severity: critical}}, \
 {alert: Gone, expr: 'present offset 1m unless present', labels: {severity: critical}}",
    );
    let (noise, mut random) = (fixture.gauges("noise", 250), Random::new(1));
    let mut run = |seconds: u64| {
        for _ in 0..seconds {
            noise.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
            fixture.run(1);
        }
    };
    run(300);
    for second in 300..600 {
        run(1);
        assert_eq!(firing_names(&manager), ["Old"], "at {second}");
    }
    scope.unregister();
    run(8);
    let _late = fixture.gauges("late", 4_000);
    run(20);
    assert_eq!(firing_names(&manager), ["Old", "Gone"]);
}

#[test]
fn a_rule_fails_instead_of_counting_only_what_a_full_history_has_left() {
    let fixture = Fixture::new(128 << 10);
    let noise = fixture.gauges("noise", 30);
    let _level = fixture.gauges("level", 1);
    let manager = fixture.rules(
        "{record: long, expr: 'count_over_time(level[1h])'}, \
         {record: short, expr: 'count_over_time(level[30s])'}",
    );
    let mut random = Random::new(1);
    let mut run = |seconds: u64| {
        for _ in 0..seconds {
            noise.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
            fixture.run(1);
        }
        ["long", "short"].map(|name| fixture.query_value(&manager.source(), name))
    };
    assert_eq!(run(40), [Some(40.0), Some(30.0)], "a young history has lost nothing");
    assert_eq!(run(1_200), [None, Some(30.0)]);
    assert!(reports(&fixture.engine, "has dropped samples that the rule reads"));
}

tachometer::bundle! {
    /// The same condition as a warning and as a page.
    struct Jobs("jobs_", "Jobs") {
        /// Jobs that have failed.
        failed: Counter = "failed_total"
            => alert(Alert::when("JobsFailed", "increase(jobs_failed_total[1h]) > 5")
                   .severity(Severity::Warning)),
               alert(Alert::when("JobsFailing", "increase(jobs_failed_total[1h]) > 50")
                   .severity(Severity::Critical));
    }
}

#[test]
fn a_warning_of_a_bundle_does_not_resolve_because_a_full_history_has_dropped_its_cause() {
    let fixture = Fixture::new(128 << 10);
    let (noise, jobs) = (fixture.gauges("noise", 100), Jobs::register(&fixture.registry).unwrap());
    let file = RuleFile::of_bundles("jobs.yml", &[Jobs::declaration()]).unwrap();
    let manager = RuleManager::builder().file(file);
    let manager = manager.start(&fixture.engine, &fixture.history).unwrap();
    let mut random = Random::new(1);
    let mut run = |seconds: u64| {
        for _ in 0..seconds {
            noise.iter().for_each(|gauge| gauge.set(f64::from_bits(random.next() >> 2)));
            fixture.run(1);
        }
        let mut names = firing_names(&manager);
        // The page's window is longer than this history can keep.
        names.retain(|name| name != "HistoryTooSmall");
        names
    };
    run(5);
    jobs.failed.add(10);
    assert_eq!(run(35), ["JobsFailed"]);
    assert_eq!(run(1_200), ["JobsFailed"], "the failures are still within the hour");
    jobs.failed.add(100);
    assert_eq!(run(20), ["JobsFailed", "JobsFailing"], "a page needs no whole window");
}
