//! Series that expire and reappear.

use std::collections::VecDeque;
use std::time::Duration;
use tachometer::query::{Labels, Sample};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Counter, Engine, Gauge, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const START: Duration = Duration::from_secs(1_700_000_000);

#[test]
fn expired_series_are_marked_and_restart_from_zero() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = manual_engine_with_clock(&registry, &clock);
    let expiring =
        |name: &str| registry.metric(name, "By key.").expire_after(Duration::from_secs(3));
    let levels = expiring("level").keys(["key"]).family_of::<Gauge, [String; 1]>().unwrap();
    let counts = expiring("work_total").keys(["key"]).family_of::<Counter, [String; 1]>().unwrap();
    let builder = History::builder().tier(Duration::from_secs(1), Duration::from_secs(60));
    let history =
        builder.tier(Duration::from_secs(30), Duration::from_secs(3600)).start(&engine).unwrap();
    // Whether each snapshot has the gauge.
    let mut present = Vec::new();
    for second in 0..40 {
        if second % 20 == 0 {
            levels.handle(["a"]).set(f64::from(second) + 1.0);
            counts.at(["a"]).add(7);
        }
        clock.advance(Duration::from_secs(1));
        let now = engine.refresh();
        present.push(now.select("level", &[("key", "a")]).next().is_some());
    }
    let changes = present.windows(2).filter(|pair| pair[0] != pair[1]).count();
    assert_eq!(changes, 3, "the series appears and expires twice: {present:?}");
    let window = history.window("level", &[("key", "a")], Duration::from_secs(60)).unwrap();
    let points = window.series().next().unwrap().points();
    let ends: Vec<_> =
        points.iter().filter(|point| point.1.is_none()).map(|point| point.0).collect();
    let first_absent =
        |from: usize| from + present[from..].iter().position(|present| !present).unwrap();
    let time = |generation: usize| START + Duration::from_secs(1 + generation as u64);
    assert_eq!(ends, [time(first_absent(0)), time(first_absent(20))]);
    // There is a point for each snapshot that has the gauge, and a marker for each of its two ends.
    assert_eq!(points.len(), present.iter().filter(|present| **present).count() + 2);
    // The counter starts from zero twice, and both increases count, in the fine tier and later in
    // the coarse one.
    assert_eq!(
        history.window("work_total", &[], Duration::from_secs(60)).unwrap().increase(),
        Ok(14)
    );
    for second in 0..600 {
        if second == 300 {
            counts.at(["a"]).add(1);
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let window = history.window("work_total", &[], Duration::from_secs(3600)).unwrap();
    assert_eq!(window.increase(), Ok(15));
}

#[test]
fn dropping_ended_series_early_is_counted_but_does_not_degrade_monitoring() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = engine.start().unwrap();
    let history = History::builder().max_bytes(4 << 20).start(&engine).unwrap();
    for number in 0..100 {
        let group = registry.scope([("group", number.to_string())]).unwrap();
        for metric in 0..100 {
            group.gauge(&format!("level_{metric}"), "A level.").unwrap().set(1.0);
        }
        for _ in 0..2 {
            clock.advance(Duration::from_secs(1));
            let degraded =
                engine.refresh().gauge_with("tachometer_degradations", &[("part", "history")]);
            assert_eq!(degraded, Ok(0.0), "with {} bytes", history.bytes());
            group.unregister();
        }
    }
    assert!(history.series() < 10_000, "ended series were dropped");
    let dropped = engine.refresh().counter("tachometer_history_dropped_chunks_total");
    assert!(dropped.unwrap() > 0);
}

/// The live series fit in the memory limit. The stored snapshots and the ended series do not, so
/// the history must keep dropping both.
#[test]
#[ignore = "slow"]
fn a_full_history_refuses_no_series_while_groups_are_replaced_for_hours() {
    const GROUPS: usize = 20;
    const MAX_BYTES: usize = 512 << 10;
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = engine.start().unwrap();
    let history = History::builder().max_bytes(MAX_BYTES).start(&engine).unwrap();
    let rules = "groups: [{name: g, rules: [{alert: A, expr: 'delta(level_0[1m]) > 1e9'}]}]";
    let rules = RuleFile::parse("rules.yml", rules).unwrap();
    let _manager = RuleManager::builder().file(rules).start(&engine, &history).unwrap();
    let register = |number: usize| {
        let scope = registry.scope([("group", number.to_string())]).unwrap();
        let gauge = |metric: usize| scope.gauge(&format!("level_{metric}"), "A level.").unwrap();
        let levels: Vec<Gauge> = (0..20).map(gauge).collect();
        (scope, levels)
    };
    let mut groups: VecDeque<_> = (0..GROUPS).map(register).collect();
    let mut random = Random::new(1);
    for step in 0..3_600 {
        groups.pop_front().unwrap().0.unregister();
        groups.push_back(register(GROUPS + step));
        for level in groups.iter().flat_map(|(_, levels)| &levels[..5]) {
            level.set(random.below(1 << 20) as f64);
        }
        clock.advance(Duration::from_secs(2));
        let refused = engine.refresh().counter("tachometer_history_refused_series_total");
        assert_eq!(refused, Ok(0), "in step {step}");
        assert!(history.bytes() <= MAX_BYTES);
        // The history must retain at least a minute, which counts as healthy by default.
        let (from, to) = history.kept().unwrap();
        assert!(step < 30 || to - from >= Duration::from_secs(60), "in step {step}");
    }
    // The last minute has 30 steps, each of which replaces a group.
    let window = history.window("level_0", &[], Duration::from_secs(60)).unwrap();
    assert!(window.series().count() >= GROUPS + 29, "the ended series that the rule reads remain");
}

#[test]
fn refused_output_of_recording_rules_is_counted() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = engine.start().unwrap();
    let history = History::builder().max_bytes(2 << 20).start(&engine).unwrap();
    let now_ms = engine.refresh().unix_time().as_millis() as i64;
    let mut samples = Vec::new();
    for key in 0..5_000 {
        let key = format!("{key}");
        let labels = Labels::new([("__name__", "recorded"), ("key", key.as_str())]);
        samples.push((labels, now_ms, Sample::Float(1.0)));
    }
    let series_before = history.series();
    tachometer_history::rules::record(&history, &samples);
    let refused = samples.len() - (history.series() - series_before);
    assert!(refused > 0);
    clock.advance(Duration::from_secs(1));
    let counted = engine.refresh().counter("tachometer_history_refused_series_total");
    assert_eq!(counted, Ok(refused as u64));
}
