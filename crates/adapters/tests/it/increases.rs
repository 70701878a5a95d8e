//! Every reader that computes increases agrees with the true increases of every kind of counter,
//! while series start, go missing, return and are reset, and while the process restarts.

mod process;

use process::{
    COLLECTED, EARLIER_TOTAL, HISTOGRAM, MEMBERS, METRICS, Process, RECORDED, SCRAPED, World,
};
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{
    Clock as _, Delta, Encoder, History, ManualClock, OtlpEncoder, Snapshot, StatsdEncoder,
    Temporality,
};
use tachometer_engine::columns::{Filter, LabelSums, RemovedSeries, SnapshotPreparer, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::{loopback::WAIT_TIMEOUT, random::Random};

const SEEDS: u64 = 20;
const PROCESSES: u64 = 3;
const STEPS: u64 = 30;

type Totals = [u64; METRICS.len()];

fn for_each_metric(value: impl Fn(usize, &str) -> u64) -> Totals {
    std::array::from_fn(|metric| value(metric, METRICS[metric]))
}

fn difference(later: Totals, earlier: Totals) -> Totals {
    for_each_metric(|metric, _| later[metric].wrapping_sub(earlier[metric]))
}

/// Returns the increase of the series of `metric` that have `labels`, if there are any.
fn increase(delta: Delta<'_>, metric: usize, labels: &[(&str, &str)]) -> Option<u64> {
    match metric {
        HISTOGRAM => delta.histogram_with(METRICS[metric], labels).ok().map(|new| new.count()),
        _ => delta.counter_with(METRICS[metric], labels).ok(),
    }
}

/// Adds up what a StatsD server and a receiver of OTLP deltas get.
struct Receivers {
    statsd: StatsdEncoder,
    otlp: OtlpEncoder,
    totals: [Totals; 2],
}

impl Receivers {
    fn new() -> Receivers {
        let otlp = OtlpEncoder::json().temporality(Temporality::Delta);
        Receivers { statsd: StatsdEncoder::new(), otlp, totals: Default::default() }
    }

    fn send(&mut self, snapshot: &Arc<Snapshot>) {
        let lines = String::from_utf8(self.statsd.to_vec(snapshot)).unwrap();
        let json = String::from_utf8(self.otlp.to_vec(snapshot)).unwrap();
        self.statsd.acknowledge(snapshot);
        self.otlp.commit();
        let number = |text: &str| -> u64 {
            let number = text.trim_start_matches('"').split(['|', '"', ',', '}']).next();
            number.unwrap().parse::<f64>().unwrap() as u64
        };
        for (metric, name) in METRICS.into_iter().enumerate() {
            let prefixes = [format!("{name}:"), format!("{name}_count:")];
            for prefix in &prefixes {
                let values = lines.lines().filter_map(|line| line.strip_prefix(prefix));
                self.totals[0][metric] += values.map(number).sum::<u64>();
            }
            let name = name.trim_end_matches("_total");
            let is_metric =
                |text: &&str| text.split('"').next().unwrap().trim_end_matches("_total") == name;
            for points in json.split("\"name\":\"").filter(is_metric) {
                for key in ["\"asInt\":", "\"asDouble\":", "\"count\":"] {
                    self.totals[1][metric] += points.split(key).skip(1).map(number).sum::<u64>();
                }
            }
        }
    }
}

/// An export with a filter, which reads only some of the snapshots.
struct Export {
    sums: LabelSums,
    receivers: Receivers,
    /// The last result, and the true increases until then.
    last: Option<(Arc<Snapshot>, Totals)>,
}

impl Export {
    fn without_member(process: &Process) -> Export {
        let mut filter = Filter::new();
        filter.drop_label("member", ["*"], None).unwrap();
        let sums = LabelSums::with_filter(&process.engine.handle(), &SumOver::new(), filter);
        Export { sums, receivers: Receivers::new(), last: None }
    }

    fn check(&mut self, snapshot: &Arc<Snapshot>, truth: Totals, case: &str) {
        let summed = self.sums.combine(snapshot);
        self.receivers.send(&summed);
        assert_eq!(self.receivers.totals, [truth; 2], "deltas of sums: {case}");
        // A scraper subtracts one value from the next.
        let value = |snapshot: &Snapshot, metric: usize| match metric {
            HISTOGRAM => snapshot.histogram(METRICS[metric]).ok().map(|all| all.count()),
            _ => snapshot.counter(METRICS[metric]).ok(),
        };
        if let Some((earlier, earlier_truth)) = self.last.replace((summed.clone(), truth)) {
            for (metric, expected) in difference(truth, earlier_truth).into_iter().enumerate() {
                if let Some(then) = value(&earlier, metric) {
                    let name = METRICS[metric];
                    assert_eq!(value(&summed, metric), Some(then + expected), "{name}: {case}");
                }
            }
        }
    }
}

/// Checks a delta over several snapshots, for the series that both ends have and that were not
/// reset.
fn check_long_delta(earlier: &(Arc<Snapshot>, World), later: &(Arc<Snapshot>, World), case: &str) {
    for (metric, name) in METRICS.into_iter().enumerate() {
        for (index, member) in MEMBERS.into_iter().enumerate() {
            let labels = [("member", member)];
            let (then, now) = (earlier.1[metric][index], later.1[metric][index]);
            if earlier.0.select(name, &labels).next().is_some()
                && then.resets == now.resets
                && let Some(actual) = increase(later.0.since(&earlier.0), metric, &labels)
            {
                assert_eq!(actual, now.increase - then.increase, "{name} {member}: {case}");
            }
        }
    }
}

/// Checks the history's increases over the life of `process`, which has just ended at `now`.
fn check_history(history: &History, process: &Process, now: Duration, is_first: bool, case: &str) {
    let seconds = STEPS + 1;
    for (metric, truth) in process.increases().into_iter().enumerate() {
        let name = METRICS[metric];
        let Ok(window) = history.between(name, &[], now - Duration::from_secs(seconds), now) else {
            assert_eq!(truth, 0, "{name}: {case}");
            continue;
        };
        let actual = if metric == HISTOGRAM { window.count() } else { window.increase() }.unwrap();
        // The history can also know the total that an earlier process has read.
        let unseen: u64 = process.world[metric].iter().map(|truth| truth.unseen).sum();
        assert!(
            (truth..=truth + unseen).contains(&actual),
            "{name} is {actual}, not {truth}: {case}"
        );

        // PromQL sees only samples, so it cannot tell a first reading from an increase after zero.
        if process.world[metric].iter().any(|truth| truth.was_shown_early) {
            continue;
        }
        let suffix = if metric == HISTOGRAM { "_count" } else { "" };
        let estimate =
            evaluate(history, &format!("sum(increase({name}{suffix}[{seconds}s]))"), now);
        // PromQL extrapolates. The zero of a new series follows the row before it, which is outside
        // the window after a restart, and a scraped series has no such zero.
        let least = if is_first && metric != SCRAPED { truth as f64 - 1e-6 } else { 0.0 };
        let range = least..EARLIER_TOTAL as f64 / 100.0;
        assert!(range.contains(&estimate), "{name} is {estimate}, not {truth}: {case}");
    }
}

/// Returns the only value of `query`, or zero if it has none.
fn evaluate(history: &History, query: &str, now: Duration) -> f64 {
    let parsed = Query::parse(query).unwrap();
    let answer = parsed.instant(history, now.as_millis() as i64, &Settings::default());
    let Ok(Answer::Vector(samples)) = answer else { panic!("{query}: {answer:?}") };
    samples.first().map_or(0.0, |sample| sample.value.as_float().unwrap())
}

/// Checks that PromQL counts no first reading in a window that covers all processes so far.
fn check_promql_across_restarts(history: &History, world: &World, now: Duration, case: &str) {
    for (metric, name) in METRICS.into_iter().enumerate() {
        let members = MEMBERS.into_iter().zip(world[metric]);
        for (member, truth) in members.filter(|(_, truth)| !truth.has_jumped) {
            let of = |suffix| format!("increase({name}{suffix}{{member=\"{member}\"}}[10m])");
            let queries = match metric {
                HISTOGRAM => vec![of("_count"), of("_sum"), format!("histogram_count({})", of(""))],
                _ => vec![of("")],
            };
            // The zero of a series that starts with its process may be missing.
            let starts_at_zero = metric == RECORDED || metric >= COLLECTED;
            let least = if starts_at_zero { 0 } else { truth.earlier_increase + truth.increase };
            let range = least as f64 - 1e-6..EARLIER_TOTAL as f64 / 100.0;
            for query in queries {
                // A subquery has several steps, so it reads all samples.
                for query in [format!("last_over_time({query}[3s:1s])"), query] {
                    let estimate = evaluate(history, &query, now);
                    assert!(
                        range.contains(&estimate),
                        "{query} is {estimate}, not {least}: {case}"
                    );
                }
            }
        }
    }
}

fn run(process: &mut Process, random: &mut Random, case: &str) {
    let mut export = Export::without_member(process);
    let (mut every_snapshot, mut pushed) = (Receivers::new(), Receivers::new());
    let (mut removed, mut preparer) = (RemovedSeries::default(), SnapshotPreparer::default());
    let mut states = vec![(process.engine.snapshot(), process.world)];
    let mut earlier_truth = Totals::default();
    for step in 1..=STEPS {
        let case = &format!("{case}, step {step}");
        let (now, truth) = (process.step(random), process.increases());
        let earlier = &states[states.len() - 1].0;

        let delta =
            for_each_metric(|metric, _| increase(now.since(earlier), metric, &[]).unwrap_or(0));
        assert_eq!(delta, difference(truth, earlier_truth), "delta: {case}");
        every_snapshot.send(&now);
        assert_eq!(every_snapshot.totals, [truth; 2], "encoders: {case}");
        if step == STEPS || random.below(4) == 0 {
            export.check(&now, truth, case);
        }
        // A push target gets the final values of the series that ended between its snapshots.
        removed.add(earlier, &now, usize::MAX);
        if step == STEPS || random.below(5) == 0 {
            pushed.send(&preparer.prepare(&now, &std::mem::take(&mut removed), step == STEPS).0);
        }

        let state = (now, process.world);
        check_long_delta(&states[random.below(step) as usize], &state, case);
        states.push(state);
        earlier_truth = truth;
    }
    assert_eq!(pushed.totals, [process.increases(); 2], "pushes: {case}");
}

#[test]
#[ignore = "slow"]
fn every_reader_has_the_true_increase_of_every_kind_of_counter() {
    for seed in 0..SEEDS {
        let name = format!("increases-{}-{seed}", std::process::id());
        let directory = test_support::folders::scratch().join(name);
        let (mut random, mut world) = (Random::new(seed), process::new_world());
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        for number in 0..PROCESSES {
            let case = format!("seed {seed}, process {number}");
            let mut process = Process::start(world, &clock, &mut random);
            let history = History::builder().directory(&directory).start(&process.engine).unwrap();
            history.loaded(WAIT_TIMEOUT).unwrap();
            run(&mut process, &mut random, &case);
            check_history(&history, &process, clock.now().unix, number == 0, &case);
            check_promql_across_restarts(&history, &process.world, clock.now().unix, &case);
            history.flush(WAIT_TIMEOUT).unwrap();
            world = process.world;
            clock.advance(Duration::from_secs(100));
        }
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
