//! Checks bindings, which cache the series that a query selects, while the set of series changes.
//! Series appear and end, and a full history refuses them, evicts them and admits them again. The
//! results must match those of the general evaluator, which has no such cache.

use super::expressions::expression;
use super::{
    Fixture, GeneralSource, LastEvaluation, START_MS, compare, is_identical, with_bindings,
};
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{Labels, MatchOp, Matcher, Query, Settings};
use tachometer::rules::{RuleFile, RuleManager, RuleSettings};
use tachometer::{Counter, Engine, Gauge, Histogram, History, ManualClock, Registry, Unit};
use tachometer_query::bound::{Bind, Inputs, SeriesTable};

/// The series of one value of the label `a`.
struct Group {
    scope: Registry,
    members: Vec<(Counter, Gauge, Histogram)>,
}

/// Groups that are registered and unregistered over time.
#[derive(Default)]
struct Groups {
    live: VecDeque<Group>,
    created: u64,
}

impl Groups {
    fn add(&mut self, registry: &Registry) {
        // Stepping by 37 modulo 101 yields the names out of order, and reuses some of them after
        // their series were evicted.
        let scope = registry.scope([("a", (self.created * 37 % 101).to_string())]).unwrap();
        let member = |b: &str| {
            let metric = |name: &str| scope.metric(name, "Test.").label("b", b);
            let wait = metric("wait_seconds").unit(Unit::Nanoseconds).histogram().unwrap();
            (metric("jobs_total").counter().unwrap(), metric("level").gauge().unwrap(), wait)
        };
        let members = ["x", "y"].map(member).into();
        self.live.push_back(Group { scope, members });
        self.created += 1;
    }

    /// Adjusts the number of groups to `count`, replaces the oldest one in about half of the calls,
    /// and updates all series.
    fn work(&mut self, fixture: &mut Fixture, count: usize) {
        let random = &mut fixture.random;
        let kept = count - random.below(2) as usize;
        for group in self.live.drain(..self.live.len().saturating_sub(kept)) {
            group.scope.unregister();
        }
        while self.live.len() < count {
            self.add(&fixture.registry);
        }
        for (jobs, level, wait) in self.live.iter().flat_map(|group| &group.members) {
            jobs.add(random.below(3));
            level.set(random.below(4) as f64 - 1.0);
            wait.record(50_000 + random.magnitude(12));
        }
    }
}

fn small_history(seed: u64) -> Fixture {
    Fixture::with_history(seed, History::builder().max_bytes(192 << 10))
}

/// The number of groups at each second, with six series per group. A `small_history` cannot hold
/// 95 groups.
fn group_count(second: u64) -> usize {
    if (70..90).contains(&second) { 95 } else { 6 }
}

fn file(rules: &str) -> RuleFile {
    RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]")).unwrap()
}

#[test]
#[ignore = "slow"]
fn random_expressions_match_the_general_evaluator() {
    let (mut evaluations, mut bound) = (0, 0);
    let [by_name, by_pattern] =
        ["level", "{__name__=~'level'}"].map(|text| Query::parse(text).unwrap());
    for seed in 0..2 {
        let mut fixture = small_history(seed);
        let mut groups = Groups::default();
        let mut queries: Vec<_> = (0..60)
            .map(|index| with_bindings(&expression(&mut fixture.random, index % 4)))
            .collect();
        let (mut has_refused, mut has_evicted) = (false, false);
        for second in 0..200 {
            let stored_before = fixture.history.series();
            groups.work(&mut fixture, group_count(second));
            fixture.snapshot();
            has_refused |= fixture.history.series() < 6 * group_count(second);
            has_evicted |= fixture.history.series() < stored_before;
            let history = &fixture.history;
            let now_ms = fixture.now_ms;
            let settings = Settings::default();
            let general = |query: &Query| query.instant(history, now_ms, &settings);
            // The history caches the series of a name, but searches for those of a pattern.
            let (cached, searched) = (general(&by_name), general(&by_pattern));
            assert!(is_identical(&cached, &searched), "at {second}: {cached:?}, {searched:?}");
            for ((query, bindings), index) in queries.iter_mut().zip(0..) {
                // Every fifth query runs rarely, so that it misses more changes than the history's
                // change log holds.
                if fixture.random.below(if index % 5 == 0 { 40 } else { 4 }) > 0 {
                    continue;
                }
                // `compare` cannot be used here. It reads only stored samples, but a full history
                // drops the samples that it stores at the finest resolution.
                let has_read = Cell::new(false);
                let on_read = |has_data| has_read.set(has_read.get() || has_data);
                let inputs = Inputs { source: history, bind: history, on_read: &on_read };
                let result = bindings.instant(query, inputs, now_ms, &settings);
                let expected = general(query);
                assert!(
                    is_identical(&result, &expected),
                    "{query:?} at {second}: {result:?}, {expected:?}"
                );
                evaluations += 1;
                bound += usize::from(has_read.get());
            }
        }
        assert_eq!((has_refused, has_evicted), (true, true));
    }
    assert!(bound > evaluations / 4, "{bound} of {evaluations} evaluations read bound series");
}

const RULES: &str = "\
    {record: 'level:positive', expr: level > 0}, \
    {record: 'jobs:rate', expr: 'sum without (b) (rate(jobs_total[5s]))'}, \
    {record: 'wait:p90', expr: 'histogram_quantile(0.9, rate(wait_seconds[9s]))'}, \
    {record: ratio, expr: 'level:positive / on (a) group_left () jobs:rate'}, \
    {record: either, expr: 'level:positive{b=\"x\"} or wait:p90'}, \
    {record: top, expr: 'topk(5, jobs_total) * level'}, \
    {alert: Low, expr: 'level < 0 unless ignoring (b) jobs:rate > 2.5'}, \
    {record: alerts, expr: count by (a) (ALERTS)}";

#[test]
#[ignore = "slow"]
fn rules_match_the_general_evaluator() {
    let (mut fixture, mut groups) = (small_history(4), Groups::default());
    let settings =
        RuleSettings { recorded_retention: Duration::from_secs(8), ..RuleSettings::default() };
    // A manager that owns the history would refuse the ranges that the full history has dropped.
    let start = |source: Arc<dyn tachometer::query::Source>| {
        let last = Arc::new(LastEvaluation::default());
        let builder = RuleManager::builder().settings(settings.clone()).file(file(RULES));
        (builder.observer(last.clone()).start_over(&fixture.engine, source).unwrap(), last)
    };
    let (general, last_general) = start(Arc::new(GeneralSource(fixture.history.clone())));
    let (bound, last_bound) = start(Arc::new(fixture.history.clone()));
    let managers = super::Managers { general, bound, last_general, last_bound };
    for second in 0..160 {
        groups.work(&mut fixture, group_count(second));
        fixture.snapshot();
        managers.assert_same(second);
    }
}

#[test]
fn replayed_rules_match_the_general_evaluator() {
    let (mut fixture, mut groups) = (Fixture::new(6), Groups::default());
    let _recording =
        RuleManager::builder().file(file(RULES)).start(&fixture.engine, &fixture.history).unwrap();
    for _ in 0..60 {
        groups.work(&mut fixture, 6);
        fixture.snapshot();
    }
    let clock = ManualClock::at(Duration::from_millis(START_MS as u64));
    let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let [general, bound] = [(); 2].map(|()| Arc::new(LastEvaluation::default()));
    let builder = |last: &Arc<LastEvaluation>| {
        RuleManager::builder().file(file(RULES)).observer(last.clone())
    };
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let _general = builder(&general).start_over(&engine, source).unwrap();
    let _bound = builder(&bound).start_over(&engine, Arc::new(fixture.history.clone())).unwrap();
    for step in 0..25 {
        engine.refresh();
        assert_eq!(*bound.0.lock().unwrap(), *general.0.lock().unwrap(), "at {step}");
        clock.advance(Duration::from_secs(3));
    }
    assert!(bound.0.lock().unwrap().contains("wait:p90"));
}

/// The registered series stay the same throughout. Only the change of rules makes the history evict
/// some series to admit others.
#[test]
fn evicted_and_readmitted_series_are_bound_again() {
    let mut fixture = small_history(0);
    for (name, count) in [("a_filler", 3_000), ("z_level", 20)] {
        for at in 0..count {
            let metric = fixture.registry.metric(name, "Test.");
            metric.label("at", at.to_string()).gauge().unwrap().set(f64::from(at));
        }
    }
    let mut queries = ["z_level", "a_filler * 2", "last_over_time(z_level[2s])"].map(with_bindings);
    let manager = RuleManager::builder().start(&fixture.engine, &fixture.history).unwrap();
    let mut counts = Vec::new();
    for name in ["a_filler", "z_level", "a_filler", "z_level"] {
        let rule = format!("{{alert: A, expr: {name} < 0, labels: {{severity: critical}}}}");
        manager.replace([file(&rule)]);
        for _ in 0..3 {
            fixture.snapshot();
            counts.push(
                queries.each_mut().map(|query| compare(&fixture, query, &Settings::default())),
            );
        }
    }
    // The 20 series of `z_level` are stored only while the rule reads them.
    let mut levels: Vec<_> = counts.iter().map(|counts| counts[0]).collect();
    levels.dedup();
    assert_eq!(levels, [0, 20, 0, 20].map(Some), "{counts:?}");
}

#[test]
fn a_replaced_group_changes_only_its_own_series_in_a_selection() {
    let (mut fixture, mut groups) = (Fixture::new(0), Groups::default());
    let matchers = Arc::from([Matcher::new("__name__", MatchOp::Equal, "level").unwrap()]);
    let mut selection = fixture.history.bind(&matchers);
    let mut read = |groups: &mut Groups| {
        groups.work(&mut fixture, 40);
        fixture.snapshot();
        selection.latest(fixture.now_ms, fixture.now_ms, &mut |_, _, _| {}).unwrap().series_table
    };
    let indices = |series_table: &SeriesTable| -> BTreeMap<Labels, u32> {
        series_table.iter().map(|(index, labels)| (labels.clone(), index)).collect()
    };
    let first = read(&mut groups);
    let position = first.changes().end();
    let before = indices(&first);
    let last = (0..20).map(|_| read(&mut groups)).last().unwrap();
    // Each group beyond the first 40 has added two series of `level`.
    let added = 2 * (groups.created as usize - 40);
    let after = indices(&last);
    assert!(added > 0);
    assert_eq!(last.changes().since(position).unwrap().iter().count(), added);
    assert!(before.iter().all(|(labels, index)| after[labels] == *index));
}
