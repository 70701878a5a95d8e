//! Tests of `Worst`, which exports separate series only for the worst groups (values of the `group`
//! label), and combines the other groups into a *remainder*.
//!
//! A group with its own series is *selected*. It is ranked by its worst value within the *hold*
//! time. After a group enters or leaves the selection, its counters stay constant for the
//! *handover* time, and its updates count in the remainder.

mod model;
mod partitions;
mod pushes;
mod raft;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::serve::Responder;
use tachometer::{Combine, Engine, Listener, ManualClock, Registry, SummarySettings, Unit, Worst};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::WAIT_TIMEOUT;

/// The labels of the remainder's series.
const REMAINDER: &str = r#"{group="(other)",remainder="true"}"#;

/// The samples of a scrape, by name and labels.
type Scrape = BTreeMap<String, f64>;

fn parse(text: &str) -> Scrape {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let samples = samples.map(|line| line.rsplit_once(' ').unwrap());
    samples.map(|(series, value)| (series.to_owned(), value.parse().unwrap())).collect()
}

/// Returns the samples of the metric `name`, each as its series (name and labels) and its value.
fn samples_named<'a>(scrape: &'a Scrape, name: &'a str) -> impl Iterator<Item = (&'a String, f64)> {
    let all = scrape.iter().filter(move |(series, _)| series.split('{').next() == Some(name));
    all.map(|(series, value)| (series, *value))
}

/// Returns the groups that have their own series of the metric `name`.
fn groups(scrape: &Scrape, name: &str) -> BTreeSet<String> {
    let all = samples_named(scrape, name).filter_map(|(series, _)| series.split("group=\"").nth(1));
    let all = all.map(|rest| rest.split('"').next().unwrap().to_owned());
    all.filter(|group| group != "(other)").collect()
}

/// An engine that exports only the worst groups, and a responder through which to scrape it.
struct Process {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    responder: Responder,
}

impl Process {
    fn start(worst: Worst) -> Process {
        Process::start_at(worst, Duration::from_secs(1_700_000_000))
    }

    fn start_at(worst: Worst, time: Duration) -> Process {
        let (registry, clock) = (Registry::new(), ManualClock::at(time));
        let engine = Engine::builder().registry(&registry).manual(&clock).cut_timeout(WAIT_TIMEOUT);
        let engine = engine.export_worst(worst).start().unwrap();
        let responder = Responder::new(&engine).unwrap();
        Process { registry, clock, engine, responder }
    }

    /// Returns the scope of the group `name`.
    fn group(&self, name: impl ToString) -> Registry {
        self.registry.scope([("group", name.to_string())]).unwrap()
    }

    /// Advances the clock by `seconds`, and scrapes.
    fn scrape_after(&self, seconds: u64) -> Scrape {
        self.clock.advance(Duration::from_secs(seconds));
        parse(std::str::from_utf8(self.responder.respond("GET", "/metrics", []).body()).unwrap())
    }
}

#[test]
fn a_selected_group_counts_from_zero_and_its_final_value_moves_to_a_new_series() {
    let process = Process::start(Worst::new("group", 1).by("lag"));
    let [a, b] = ["a", "b"].map(|name| process.group(name));
    let jobs = [&a, &b].map(|scope| scope.counter("jobs_total", "Jobs.").unwrap());
    // Adds to both counters, and abbreviates the next scrape as "rest 101, a 0", in which `rest` is
    // the remainder. Two steps make up the default handover time of 30 seconds.
    let step = || {
        jobs[0].add(1);
        jobs[1].add(100);
        let scrape = process.scrape_after(15);
        let samples = samples_named(&scrape, "jobs_total").map(|(series, value)| {
            format!("{} {value}", series["jobs_total".len()..].replace(REMAINDER, "rest"))
        });
        samples.collect::<Vec<_>>().join(", ").replace("{group=\"", "").replace("\"}", "")
    };
    a.gauge("lag", "Lag.").unwrap().set(1.0);
    assert_eq!([step(), step(), step()], ["rest 101, a 0", "rest 202, a 0", "rest 302, a 1"]);
    b.gauge("lag", "Lag.").unwrap().set(2.0);
    assert_eq!([step(), step()], ["rest 403, a 1, b 0", "rest 504, a 1, b 0"]);
    // The final value of `a` moves to a series with the label `remainder="until <Unix time>"`.
    assert_eq!(step(), r#"rest 505, (other)",remainder="until 1700000090 1, b 100"#);
    assert_eq!(process.engine.snapshot().counter_with("jobs_total", &[("group", "a")]), Ok(6));
}

#[test]
fn gauges_are_combined_by_their_type_name_and_setting() {
    let worst = Worst::new("group", 1).by("lag").combine("free*", Combine::Sum);
    let process = Process::start(worst.combine("free", Combine::Min).combine("id", Combine::Omit));
    for (group, value) in [("a", 9.0), ("b", 2.0), ("c", 3.0), ("d", f64::NAN)] {
        let scope = process.group(group);
        for name in ["lag", "log_bytes", "free", "free_slots", "id", "tachometer_mine"] {
            scope.gauge(name, "Help.").unwrap().set(value);
        }
        scope.up_down_counter("open", "Open.").unwrap().add(-(value as i64));
        scope.summary("wait", "Wait.", SummarySettings::new()).unwrap().record(1.0);
    }
    process.registry.gauge("lag", "Help.").unwrap().set(50.0);
    let scrape = process.scrape_after(1);
    // `a` is selected, so the remainder combines 2 and 3, and skips NaN. By default, `log_bytes` is
    // summed and `lag` takes the maximum.
    let remainder = |name| scrape.get(&format!("{name}{REMAINDER}")).copied();
    assert_eq!(
        ["lag", "log_bytes", "free", "free_slots", "id", "open"].map(remainder),
        [Some(3.0), Some(5.0), Some(2.0), Some(5.0), None, Some(-5.0)]
    );
    assert_eq!(
        (scrape["lag"], scrape[r#"id{group="a"}"#], scrape[r#"open{group="a"}"#]),
        (50.0, 9.0, -9.0)
    );
    // Summaries and tachometer's own metrics keep all of their groups.
    for name in ["wait", "wait_sum", "wait_count", "tachometer_mine"] {
        assert_eq!(groups(&scrape, name).len(), 4, "{name}");
    }
}

#[test]
fn the_peaks_of_a_summed_gauge_bound_its_sum() {
    let process = Process::start(Worst::new("group", 0));
    for group in ["a", "b"] {
        let queue = process.group(group).metric("queue_bytes", "Queued.").peak_gauge().unwrap();
        for value in [10.0, -1.0, 7.0] {
            queue.set(value);
        }
    }
    let scrape = process.scrape_after(1);
    let remainder = |suffix| scrape[&format!("queue_bytes{suffix}{REMAINDER}")];
    assert_eq!(["_min", "", "_max"].map(remainder), [-2.0, 14.0, 20.0]);
}

#[test]
fn counters_rank_by_their_recent_rate_and_histograms_by_their_recent_values() {
    let worst = || Worst::new("group", 1).hold(Duration::ZERO);
    for (worst, expected) in [
        (worst().by("jobs_total"), ["a", "b"]),
        (worst().by_lowest("jobs_total"), ["b", "a"]),
        (worst().by("job_size"), ["a", "b"]),
    ] {
        let process = Process::start(worst);
        // Group `a` records more in the first scrape interval, and group `b` in the second.
        for (values, expected) in [[1_000, 1], [1, 10]].into_iter().zip(expected) {
            for (scope, value) in ["a", "b"].map(|name| process.group(name)).iter().zip(values) {
                scope.gauge("up", "Up.").unwrap();
                scope.counter("jobs_total", "Jobs.").unwrap().add(value);
                scope.histogram("job_size", "Sizes.").unwrap().record(value);
            }
            assert_eq!(Vec::from_iter(groups(&process.scrape_after(15), "up")), [expected]);
        }
    }
}

#[test]
fn alternating_worst_groups_do_not_change_the_selection() {
    let process = Process::start(Worst::new("group", 1).by("lag"));
    let lags = ["a", "b"].map(|name| process.group(name).gauge("lag", "Lag.").unwrap());
    let selected_with = |a, b| {
        lags[0].set(a);
        lags[1].set(b);
        groups(&process.scrape_after(15), "lag").pop_first().unwrap()
    };
    // A group is replaced only by one that is over 25% worse than its recent peak. A lag of 120 is
    // only 20% worse than 100.
    for _ in 0..50 {
        assert_eq!([selected_with(0.0, 100.0), selected_with(120.0, 0.0)], ["b", "b"]);
    }
    // `b` keeps its rank for the hold time of five minutes, or 20 scrapes, against a group that is
    // worse only in every other scrape.
    let later: Vec<_> = (0..22).map(|n| selected_with([0.0, 50.0][n % 2], 0.0)).collect();
    assert_eq!([&later[17], &later[21]], ["b", "a"]);
    // 63 is more than 25% worse than 50.
    assert_eq!(selected_with(50.0, 63.0), "b");
}

#[test]
fn groups_that_stay_worse_after_a_blip_in_every_group_are_selected_within_30_seconds() {
    let cases = [(1, "lag", 1.5), (15, "lag", 100.0), (1, "wait", 100.0), (5, "jobs_total", 2.0)];
    for (interval, metric, factor) in cases {
        let process = Process::start(Worst::new("group", 3).by(metric));
        let scopes = Vec::from_iter((0..40).map(|group| process.group(format!("g{group:02}"))));
        // Records a value in each group for `seconds`, and returns the groups of the last scrape.
        let run = |seconds: u64, value_of: &dyn Fn(usize) -> f64| {
            let mut selected = BTreeSet::new();
            for _ in 0..seconds.div_ceil(interval) {
                for (group, scope) in scopes.iter().enumerate() {
                    let value = value_of(group);
                    scope.gauge("lag", "Lag.").unwrap().set(value);
                    scope.histogram("wait", "Waits.").unwrap().record(value as u64);
                    scope.counter("jobs_total", "Jobs.").unwrap().add(value as u64);
                }
                selected = groups(&process.scrape_after(interval), "lag");
            }
            Vec::from_iter(selected)
        };
        run(30, &|_| 10.0);
        assert_eq!(run(3, &|_| 1_000.0), ["g00", "g01", "g02"]);
        // One of the selected groups stays slow, and so do two others.
        let after = |group| if [1, 17, 30].contains(&group) { 10.0 * factor } else { 10.0 };
        assert_eq!(run(30, &after), ["g01", "g17", "g30"], "{metric} every {interval} s");
    }
}

#[test]
fn noise_among_similar_groups_rarely_changes_the_selection() {
    let process = Process::start(Worst::new("group", 5).by("lag"));
    let lags = (0..500).map(|group| process.group(group).gauge("lag", "Lag.").unwrap());
    let (lags, mut random) = (Vec::from_iter(lags), test_support::random::Random::new(1));
    let mut ever_selected = BTreeSet::new();
    // 40 scrapes take two hold times.
    for _ in 0..40 {
        for lag in &lags {
            lag.set(50.0 + random.below(100) as f64);
        }
        ever_selected.extend(groups(&process.scrape_after(15), "lag"));
    }
    assert!(ever_selected.len() <= 15, "{ever_selected:?}");
}

#[test]
fn a_group_and_the_remainder_keep_their_sums_when_a_duration_changes_the_unit() {
    let process = Process::start(Worst::new("group", 1).handover(Duration::ZERO));
    let waits = ["a", "b"].map(|name| {
        process
            .group(name)
            .metric("wait_seconds", "Waits.")
            .unit(Unit::Seconds)
            .histogram()
            .unwrap()
    });
    for _ in 0..2 {
        for wait in waits.iter() {
            wait.record(2);
        }
        process.scrape_after(1);
    }
    for wait in waits.iter() {
        wait.record_duration(Duration::from_millis(500));
    }
    let scrape = process.scrape_after(1);
    // The selected group has its last two values, 2 + 0.5. The remainder has that group's first
    // value, from before it was selected, and all 4.5 seconds of the other group.
    assert_eq!(
        Vec::from_iter(samples_named(&scrape, "wait_seconds_sum").map(|sample| sample.1)),
        [6.5, 2.5]
    );
}

#[test]
fn sums_over_another_label_apply_to_selected_groups_and_to_the_remainder() {
    let mut process = Process::start(Worst::new("group", 1).handover(Duration::ZERO));
    let builder = Listener::builder().sum_over("peer", ["sent_total"]);
    process.responder = builder.responder(&process.engine).unwrap();
    let step = || {
        for (group, peer, count) in [("a", "1", 1), ("a", "2", 2), ("b", "1", 10)] {
            let scope = process.group(group);
            scope.metric("sent_total", "Sent.").label("peer", peer).counter().unwrap().add(count);
        }
        process.scrape_after(1)
    };
    step();
    // The remainder has both steps of `b`, and the first step of `a`, from before `a` was selected.
    let expected = format!("sent_total{REMAINDER} 23\nsent_total{{group=\"a\"}} 3");
    assert_eq!(step(), parse(&expected));
}

#[test]
fn a_ranking_metric_that_does_not_exist_is_reported() {
    let process = Process::start(Worst::new("group", 1).by("lag"));
    for group in ["a", "b"] {
        process.group(group).gauge("up", "Up.").unwrap();
    }
    process.scrape_after(1);
    let problems = process.engine.handle().degradations();
    assert!(problems[0].what.contains("cannot be ranked by lag"), "{problems:?}");
}

#[test]
fn invalid_settings_are_refused() {
    let worst = || Worst::new("group", 1);
    for (worst, expected) in [
        (Worst::new("le", 1), "\"le\""),
        (Worst::new("remainder", 1), "choose another label"),
        (worst().metrics(["*_total"]), "\"*_total\" is neither"),
        (worst().by("rate(x[1m])"), "rate(x[1m])"),
        (worst().combine("a b", Combine::Sum), "\"a b\" is neither"),
    ] {
        let error = Engine::builder().registry(&Registry::new()).export_worst(worst).start();
        let error = error.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
