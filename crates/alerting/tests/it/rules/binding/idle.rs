//! Bound queries do not read the series that have not changed, and the diagnosis reads only the
//! groups that have alerts. Neither may change a result.

use super::{Fixture, GeneralSource, compare, with_bindings};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::catalogue::raft::{
    PeerMetrics, RaftConditionMetrics, RaftMetrics, RaftOperationMetrics, Rpc, RpcError, WriteStage,
};
use tachometer::query::{
    Answer, Context, Language, Matcher, Query, QueryError, Series, Settings, Source,
};
use tachometer::rules::{RuleFile, RuleManager, RuleSettings};
use tachometer::{Buckets, FloatHistogram, Gauge, History, Registry, Unit};
use tachometer_query::bound::{Bindings, Inputs, SeriesKey};
use test_support::random::Random;

mod crowd;

const FUNCTIONS: [&str; 22] = [
    "avg_over_time(S)",
    "changes(S)",
    "count_over_time(S)",
    "deriv(S)",
    "double_exponential_smoothing(S, 0.3, 0.6)",
    "first_over_time(S)",
    "idelta(S)",
    "increase(S)",
    "integral(S)",
    "irate(S)",
    "mad_over_time(S)",
    "max_over_time(S)",
    "min_over_time(S)",
    "predict_linear(S, 30)",
    "quantile_over_time(0.3, S)",
    "quantile_over_time(time() % 2, S)",
    "resets(S)",
    "stddev_over_time(S)",
    "sum_over_time(S)",
    "ts_of_max_over_time(S)",
    "ts_of_min_over_time(S)",
    "time() - ts_of_last_over_time(S)",
];

#[test]
#[ignore = "slow"]
fn functions_of_series_that_go_idle_and_wake_match_the_general_evaluator() {
    const RANGES: [&str; 6] =
        ["[1s]", "[6s]", "[20s]", "[10s] offset 15s", "[100s]", "[90s] offset 9s"];
    for seed in 0..2 {
        let mut fixture = Fixture::new(seed);
        let settings = Settings { left_open: seed == 0, ..Settings::default() };
        let mut texts = Vec::new();
        for range in RANGES {
            for function in FUNCTIONS {
                let name = if function.contains("increase") || function.contains("irate") {
                    "jobs_total"
                } else {
                    "level"
                };
                texts.push(function.replace('S', &format!("{name}{range}")));
            }
            for name in ["wait_seconds", "explicit"] {
                texts.push(format!("histogram_quantile(0.9, rate({name}{range}))"));
            }
        }
        let language = Language { experimental: true, ..Language::default() };
        let context = Context::new(Settings::default()).language(language);
        let parse = |text: &String| (Query::parse_in(text, &context).unwrap(), Bindings::default());
        let mut queries: Vec<_> = texts.iter().map(parse).collect();
        let mut is_awake = [true; 6];
        for second in 0..300 {
            let Fixture { registry, random, .. } = &mut fixture;
            for (index, is_awake) in is_awake.iter_mut().enumerate() {
                *is_awake ^= second > 0 && random.below(if *is_awake { 5 } else { 120 }) == 0;
                let scope = registry.scope([("a", index.to_string())]).unwrap();
                if *is_awake {
                    let metric = |name: &str| scope.metric(name, "Test.");
                    let value = [0.0, -0.0, 0.1, 0.1, f64::NAN][random.below(5) as usize];
                    metric("level").gauge().unwrap().set(value);
                    metric("jobs_total").counter().unwrap().add(random.below(3));
                    let wait = metric("wait_seconds").unit(Unit::Nanoseconds).histogram();
                    wait.unwrap().record(random.magnitude(20));
                    let explicit = metric("explicit")
                        .buckets(Buckets::computed(&[1.0, 2.0]))
                        .keys(["b"])
                        .family_of::<FloatHistogram, Vec<String>>();
                    explicit.unwrap().at(&["x"]).record(random.below(3) as f64);
                } else if random.below(400) == 0 {
                    scope.unregister();
                }
            }
            fixture.snapshot();
            for query in &mut queries {
                if fixture.random.below(3) == 0 {
                    let samples = compare(&fixture, query, &settings);
                    // At first, the ranges with an offset have no rows, and are not bound.
                    assert!(samples.is_some() || second < 100, "{:?} at {second}", query.0);
                }
            }
        }
    }
}

/// The history reads the recent values of a changing series from a slot of its write buffer. The
/// windows begin before, at and after the oldest row there, while slots pass from one series to
/// another.
#[test]
#[ignore = "slow"]
fn recent_windows_of_series_that_wake_reset_and_end_match_the_general_evaluator() {
    let mut fixture = Fixture::new(4);
    let mut queries = Vec::new();
    for seconds in [1, 2, 5, 31, 32, 33, 34] {
        let texts = [
            format!("level offset {seconds}s"),
            format!("delta(level[3s] offset {seconds}s)"),
            format!("sum by (b) (delta(level[{seconds}s]))"),
            format!("increase(jobs_total[{seconds}s])"),
        ];
        queries.extend(texts.map(|text| with_bindings(&text)));
    }
    let mut is_awake = [true; 12];
    for second in 0..300 {
        let Fixture { registry, random, .. } = &mut fixture;
        for (index, is_awake) in is_awake.iter_mut().enumerate() {
            *is_awake ^= random.below(if *is_awake { 25 } else { 70 }) == 0;
            let labels = [("a", index.to_string()), ("b", (index % 3).to_string())];
            let scope = registry.scope(labels).unwrap();
            if random.below(if index == 0 { 6 } else { 150 }) == 0 {
                scope.unregister();
            } else if *is_awake || index == 0 {
                scope.gauge("level", "Test.").unwrap().set(random.below(5) as f64 - 2.0);
                // With small steps, a counter often has the same value before and after a reset.
                scope.counter("jobs_total", "Test.").unwrap().add(random.below(2));
            }
        }
        fixture.snapshot();
        for query in &mut queries {
            let samples = compare(&fixture, query, &Settings::default());
            assert!(samples.is_some() || second < 100, "{:?} at {second}", query.0);
        }
    }
}

/// A recording rule reuses its labels while its result has the same series. Here the number of
/// series stays the same while they change.
#[test]
fn recording_rules_notice_when_one_series_takes_the_place_of_another() {
    let mut fixture = Fixture::new(6);
    let text = "groups: [{name: g, rules: [\
        {record: awake, expr: level > 0}, \
        {record: total, expr: sum by (a) (awake)}, \
        {record: merged, expr: level > 1, labels: {a: all}}]}]";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let settings =
        RuleSettings { recorded_retention: Duration::from_secs(1), ..RuleSettings::default() };
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let managers = fixture.start_rules(&file, &settings, source);
    let registry = fixture.registry.clone();
    let scope = |name: u64| registry.scope([("a", name.to_string())]).unwrap();
    let mut names = [0, 1, 2];
    for second in 0..120 {
        if second % 7 == 6 {
            let name = &mut names[fixture.random.below(3) as usize];
            scope(std::mem::replace(name, second)).unregister();
        }
        // One group at a time is idle. `merged` fails while both others are above 1.
        for (index, name) in (0..).zip(names) {
            let value = if index == second / 3 % 3 { 0 } else { 1 + fixture.random.below(2) };
            scope(name).gauge("level", "Test.").unwrap().set(value as f64);
        }
        fixture.snapshot();
        managers.assert_same(second);
    }
}

/// Each result has one sample, at the first index of its table of series.
#[test]
fn equal_indices_in_different_tables_are_different_series() {
    let mut fixture = Fixture::new(0);
    let (query, mut bindings) = with_bindings("first > 0 or second > 0");
    let gauges = ["first", "second"].map(|name| fixture.registry.gauge(name, "Test.").unwrap());
    let mut key = SeriesKey::default();
    let reused = [[1.0, 0.0], [2.0, 0.0], [0.0, 3.0], [0.0, 4.0]].map(|values| {
        gauges.iter().zip(values).for_each(|(gauge, value)| gauge.set(value));
        fixture.snapshot();
        let inputs = Inputs { source: &fixture.history, bind: &fixture.history, on_read: &|_| {} };
        let outcome = bindings.evaluate(&query, inputs, fixture.now_ms, &Settings::default());
        let outcome = outcome.unwrap();
        outcome.values_of(&std::mem::replace(&mut key, outcome.key())).map(Vec::from_iter)
    });
    assert_eq!(reused, [None, Some(vec![2.0]), None, Some(vec![4.0])]);
}

/// What a group does for a while.
#[derive(Clone, Copy, PartialEq)]
enum Activity {
    Idle,
    Busy,
    SlowDisk,
    FailingRequests,
    // In the remaining states, a gauge is set once, and then nothing happens.
    Leaderless,
    Stuck,
    Uncommitted,
    SilentFollower,
    Unflushed,
}

struct Group {
    scope: Registry,
    raft: RaftMetrics,
    operations: RaftOperationMetrics,
    condition: RaftConditionMetrics,
    peers: [PeerMetrics; 2],
    log_write_age: Gauge,
    activity: Activity,
    commit_index: f64,
}

impl Group {
    fn register(registry: &Registry, labels: [(&str, &str); 2]) -> Group {
        let scope = registry.scope(labels).unwrap();
        let raft = RaftMetrics::register(&scope).unwrap();
        let operations = RaftOperationMetrics::register(&scope).unwrap();
        let condition = RaftConditionMetrics::register(&scope).unwrap();
        condition.node_info.at(["1"]).set(1.0);
        condition.member.set(1.0);
        raft.running.set(1.0);
        raft.cluster_size.set(3.0);
        let peers = ["2", "3"].map(|id| raft.peer(id));
        let log_write_age = operations.oldest_age.member(["log_write"]);
        let (activity, commit_index) = (Activity::Idle, 0.0);
        Group { scope, raft, operations, condition, peers, log_write_age, activity, commit_index }
    }

    fn run_one_second(&mut self, now_ms: i64, random: &mut Random) {
        use Activity::*;
        let Group { raft, operations, condition, peers, activity, .. } = self;
        let when = |other: Activity, value: f64| if *activity == other { value } else { 0.0 };
        let is_serving = ![Leaderless, Stuck, Uncommitted].contains(activity);
        raft.current_leader.set(1.0 - when(Leaderless, 2.0));
        raft.isr_size.set(3.0 - when(Leaderless, 3.0));
        condition.quorum_absent.set(when(Leaderless, 5.0));
        condition.unflushed_age.set(when(Unflushed, 0.5));
        condition.serving.set(is_serving.into());
        condition.serving_time.add(u64::from(is_serving) * 1_000_000_000);
        self.log_write_age.set(when(Stuck, 8.0));
        for peer in &peers[usize::from(*activity == SilentFollower)..] {
            peer.last_heartbeat.set(now_ms as f64 / 1e3);
        }
        if [Busy, SlowDisk, FailingRequests].contains(activity) {
            let append_ns = random.below(1_000_000) + when(SlowDisk, 4e8) as u64;
            raft.log_append_duration.record(append_ns);
            raft.commit_latency.record(append_ns + 1_000);
            operations.write_duration.record(Duration::from_nanos(append_ns + 2_000));
            condition.slowest_write_stages.at(WriteStage::LogWrite).add(append_ns);
            peers[1].requests(Rpc::AppendEntries).ok.inc();
            if *activity == FailingRequests {
                peers[1].requests(Rpc::AppendEntries).failed(RpcError::Timeout);
            }
            self.commit_index += 1.0;
        }
        raft.commit_index.set(self.commit_index);
        raft.last_log_index.set(self.commit_index + when(Uncommitted, 3.0));
    }
}

/// A history that claims to evaluate queries itself. Rules therefore use the general evaluator, and
/// the diagnosis reads all groups.
struct Unrestricted(GeneralSource);

impl Source for Unrestricted {
    tachometer_query::forward_source!(self => self.0; select, latest, ends);

    fn evaluates(&self) -> bool {
        true
    }
}

fn raft_rules() -> RuleFile {
    let bundles = [
        RaftMetrics::declaration(),
        RaftOperationMetrics::declaration(),
        RaftConditionMetrics::declaration(),
    ];
    RuleFile::of_bundles("raft.yml", &bundles).unwrap()
}

/// Only four of the ten groups ever have a fault, so that the diagnosis leaves out the others.
#[test]
#[ignore = "slow"]
fn groups_that_are_mostly_idle_have_the_same_alerts_and_diagnoses_at_the_same_times() {
    use Activity::*;
    const FAULTS: [Activity; 7] =
        [SlowDisk, FailingRequests, Leaderless, Stuck, Uncommitted, SilentFollower, Unflushed];
    let mut fixture = Fixture::new(11);
    let source = Arc::new(Unrestricted(GeneralSource(fixture.history.clone())));
    let managers = fixture.start_rules(&raft_rules(), &RuleSettings::default(), source);
    // The names have characters that are special in a regular expression.
    let names: Vec<_> = (0..10).map(|index| format!("a.b|{index}")).collect();
    let mut groups = [const { None::<Group> }; 10];
    let mut next_fault = FAULTS.iter().cycle();
    let (mut fired, mut causes) = (BTreeSet::new(), BTreeSet::new());
    let mut commit_indexes = Vec::new();
    for second in 0..360 {
        let Fixture { registry, random, now_ms, .. } = &mut fixture;
        for (index, slot) in groups.iter_mut().enumerate() {
            if second == 0 || slot.is_none() && random.below(10) == 0 {
                *slot = Some(Group::register(registry, [("group", &names[index]), ("zone", "z")]));
            }
            if let Some(group) = slot.take_if(|_| index < 9 && random.below(500) == 0) {
                group.scope.unregister();
            }
            let Some(group) = slot else { continue };
            if index < 4 && (second + 20 * index) % 80 == 40 {
                group.activity = *next_fault.next().unwrap();
            } else if index < 4 && (second + 20 * index) % 80 == 0 {
                group.activity = Idle;
            } else if index >= 4 && random.below(if group.activity == Busy { 8 } else { 100 }) == 0
            {
                group.activity = if group.activity == Busy { Idle } else { Busy };
            }
            group.run_one_second(*now_ms, random);
        }
        if second % 130 == 129 {
            managers.general.replace([raft_rules()]);
            managers.bound.replace([raft_rules()]);
        }
        fixture.snapshot();
        commit_indexes.push((fixture.now_ms, groups[9].as_ref().unwrap().commit_index));
        managers.assert_same(second);
        managers.bound.read(|rules| {
            for (_, rule, alert) in rules.alerts() {
                fired.insert(rule.to_owned());
                let [node, cause] = ["diagnosis_node", "diagnosis_cause"]
                    .map(|name| alert.annotations.get(name).unwrap_or_default());
                causes.insert(format!("{node} {cause}"));
            }
        });
    }
    assert!(fired.len() >= 10, "{fired:?}");
    assert!(
        ["1 disk", "2 unknown", "3 unknown"].iter().all(|cause| causes.contains(*cause)),
        "{causes:?}"
    );

    // The history has a sample for each second in which a group was idle.
    let query = Query::parse("raft_commit_index{group='a.b|9'}[4m]").unwrap();
    let answer = query.instant(&fixture.history, fixture.now_ms, &Settings::default());
    let Ok(Answer::Matrix(ranges)) = answer else { panic!("{answer:?}") };
    commit_indexes.retain(|(time_ms, _)| *time_ms > fixture.now_ms - 240_000);
    assert_eq!(ranges[0].floats, commit_indexes);
}

/// The diagnosis keeps the labels that tell replicas apart while their identities stay the same.
#[test]
#[ignore = "slow"]
fn the_diagnosis_tells_groups_apart_by_a_label_that_appears_later() {
    let mut fixture = Fixture::new(0);
    let source = Arc::new(Unrestricted(GeneralSource(fixture.history.clone())));
    let managers = fixture.start_rules(&raft_rules(), &RuleSettings::default(), source);
    let mut groups = Vec::new();
    for (label, activity) in [
        (("rack", "r"), Activity::Stuck),
        (("group", "a"), Activity::Leaderless),
        (("group", "b"), Activity::Stuck),
    ] {
        groups
            .push(Group { activity, ..Group::register(&fixture.registry, [label, ("zone", "z")]) });
        for second in 0..10 {
            for group in &mut groups {
                group.run_one_second(fixture.now_ms, &mut fixture.random);
            }
            fixture.snapshot();
            managers.assert_same(second);
        }
    }
    assert!(managers.last_bound.0.lock().unwrap().contains("diagnosis_cause"));
}

/// Notes the groups whose series are read from a history.
struct Watched(History, Mutex<BTreeSet<String>>);

impl Source for Watched {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let selected = self.0.select(matchers, from_ms, to_ms)?;
        let labels = selected.iter().map(|series| series.labels());
        for labels in labels.filter(|labels| labels.metric() != Some("raft_node_info")) {
            self.1.lock().unwrap().extend(labels.get("group").map(str::to_owned));
        }
        Ok(selected)
    }
}

#[test]
fn the_diagnosis_reads_only_the_groups_that_have_alerts() {
    let mut fixture = Fixture::new(0);
    let mut groups = ["a", "b", "c", "d", "e"]
        .map(|name| Group::register(&fixture.registry, [("group", name), ("zone", "z")]));
    groups[3].activity = Activity::Stuck;
    let text = "groups: [{name: g, rules: [{alert: RaftStuck, expr: \
                'raft_operations_oldest_age_seconds{group=\"d\"} > 3'}]}]";
    let source = Arc::new(Watched(fixture.history.clone(), Mutex::default()));
    let manager = RuleManager::builder().file(RuleFile::parse("rules.yml", text).unwrap());
    let manager = manager.start_over(&fixture.engine, source.clone()).unwrap();
    for group in &mut groups {
        group.run_one_second(fixture.now_ms, &mut fixture.random);
    }
    fixture.snapshot();
    let annotations = manager.read(|rules| rules.alerts().next().unwrap().2.annotations.clone());
    assert_eq!(annotations.get("diagnosis_cause"), Some("disk"));
    assert_eq!(*source.1.lock().unwrap(), BTreeSet::from(["d".to_owned()]));
}
