//! Compares scrapes of a random workload with a model that has plain totals and gauge values.
//!
//! The scrapes have separate series only for the worst groups, which are *selected* by their lag.
//! All other groups are combined in the *remainder*.

use super::{Process, REMAINDER, Scrape, groups, samples_named};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{Counter, FloatCounter, FloatHistogram, Gauge, Histogram, Registry, Worst};
use test_support::random::Random;

const SELECTED_GROUPS: usize = 3;
/// A selected group is ranked by its peak lag over this many seconds.
const HOLD_SECONDS: u64 = 48;
/// How long a group's counters stay constant after the group enters or leaves the selection.
const HANDOVER_SECONDS: u64 = 10;
/// Pairs of a metric name and a substring. Each total is the sum of that metric's series whose
/// labels contain the substring.
const TOTALS: [(&str, &str); 7] = [
    ("jobs_total", ""),
    ("cost_total", ""),
    ("size_count", ""),
    ("size_sum", ""),
    ("size_bucket", "le=\"100"),
    ("load_count", ""),
    ("load_sum", ""),
];

struct Group {
    scope: Registry,
    jobs: Counter,
    cost: FloatCounter,
    size: Histogram,
    load: FloatHistogram,
    /// `lag` and `log_bytes`. The remainder has the maximum of the first and the sum of the second.
    gauges: [Gauge; 2],
    /// The value of both gauges.
    lag: f64,
}

impl Group {
    fn register(scope: Registry) -> Group {
        let size = scope.metric("size", "Sizes.").buckets(tachometer::Buckets::Fixed(&[100.0]));
        Group {
            jobs: scope.counter("jobs_total", "Jobs.").unwrap(),
            cost: scope.metric("cost_total", "Cost.").float_counter().unwrap(),
            size: size.histogram().unwrap(),
            load: scope.metric("load", "Loads.").float_histogram(&[1.0]).unwrap(),
            gauges: ["lag", "log_bytes"].map(|name| scope.gauge(name, "Help.").unwrap()),
            lag: 0.0,
            scope,
        }
    }

    /// Records a value, and returns the increase of each of the [`TOTALS`].
    fn record(&self, value: u64) -> [f64; 7] {
        // Tenths are not exact in binary, and a third of the loads are zero.
        let (cost, load) = (value as f64 / 10.0, (value % 3) as f64 / 10.0);
        self.jobs.add(value);
        self.cost.add(cost);
        self.size.record(value);
        self.load.record(load);
        [value as f64, cost, 1.0, value as f64, f64::from(value <= 100), 1.0, load]
    }
}

fn assert_near(found: f64, expected: f64, what: &str) {
    assert!((found - expected).abs() < 1e-6, "{what}: {found}, not {expected}");
}

/// A scraper's previous scrape, and the true totals at that time.
#[derive(Default)]
struct Scraper(Option<(Scrape, [f64; 7])>);

impl Scraper {
    /// Asserts that the series in `scrape` add up to `totals`, and that their increases add up to
    /// the true increases since the previous scrape.
    fn check(&mut self, scrape: &Scrape, totals: [f64; 7], when: &str) {
        for (index, (name, text)) in TOTALS.into_iter().enumerate() {
            let parts = || samples_named(scrape, name).filter(|(series, _)| series.contains(text));
            assert_near(
                parts().map(|(_, value)| value).sum(),
                totals[index],
                &format!("{name} {when}"),
            );
            let Some((previous_scrape, previous_totals)) = &self.0 else { continue };
            // As in `rate`, a series counts only if it is in both scrapes.
            let increases = parts().filter_map(|(series, value)| {
                let increase = value - previous_scrape.get(series)?;
                assert!(increase >= 0.0, "{series} fell by {increase} {when}");
                Some(increase)
            });
            let what = format!("the increase of {name} {when}");
            assert_near(increases.sum(), totals[index] - previous_totals[index], &what);
        }
        self.0 = Some((scrape.clone(), totals));
    }
}

/// The history of the selection, as the scrapes show it.
#[derive(Default)]
struct Selection {
    /// For each selected group, the time in seconds and the lag at each scrape since its selection.
    lags: BTreeMap<String, Vec<(u64, f64)>>,
    /// Since when each other group has been clearly worse than a selected one in every scrape.
    worse_since: BTreeMap<String, u64>,
    /// How many times a group has lost its place to another.
    replacements: usize,
}

impl Selection {
    /// Asserts that `scrape` selects the right groups out of `live`, and has the right gauge values
    /// for those groups and for the remainder.
    fn check(&mut self, scrape: &Scrape, live: &BTreeMap<String, Group>, now: u64, when: &str) {
        let selected = groups(scrape, "lag");
        assert_eq!(selected.len(), SELECTED_GROUPS.min(live.len()), "{when}");
        self.lags.retain(|group, _| live.contains_key(group));
        let lowest = self.lags.keys().map(|group| live[group].lag).fold(f64::INFINITY, f64::min);
        let worse = live
            .iter()
            .filter(|(name, group)| !self.lags.contains_key(*name) && group.lag > 1.25 * lowest);
        let since = |name: &String| self.worse_since.get(name).copied().unwrap_or(now);
        self.worse_since = worse.map(|(name, _)| (name.clone(), since(name))).collect();
        let added: BTreeSet<_> =
            selected.iter().filter(|group| !self.lags.contains_key(*group)).collect();
        for &group in &added {
            self.lags.insert(group.clone(), Vec::new());
        }
        for (group, lags) in &mut self.lags {
            lags.push((now, live[group].lag));
        }
        let peak = |lags: &[(u64, f64)], span| {
            let recent = lags.iter().filter(|(time, _)| time + span >= now);
            recent.map(|(_, lag)| *lag).fold(0.0, f64::max)
        };
        self.lags.retain(|group, lags| {
            // A group is replaced only if a new group's lag exceeds the old group's recent peak by
            // a quarter, or if a group that has stayed worse for 10 seconds exceeds its current lag.
            let is_challenged = self.worse_since.iter().any(|(other, since)| {
                since + 10 <= now && live[other].lag > 1.25 * live[group].lag
            });
            let is_beaten =
                added.iter().any(|other| live[*other].lag > 1.25 * peak(lags, HOLD_SECONDS));
            assert!(
                selected.contains(group) || is_beaten || is_challenged,
                "{group} left for no reason {when}"
            );
            self.replacements += usize::from(!selected.contains(group));
            selected.contains(group)
        });

        let others = live.iter().filter(|(name, _)| !selected.contains(*name));
        let others: Vec<f64> = others.map(|(_, group)| group.lag).collect();
        let max = others.iter().copied().reduce(f64::max);
        for (group, lags) in &self.lags {
            assert_eq!(scrape[&format!("lag{{group=\"{group}\"}}")], live[group].lag, "{when}");
            // A peak can outlast the hold time by up to a sixteenth.
            assert!(
                max <= Some(1.25 * peak(lags, HOLD_SECONDS + HOLD_SECONDS / 16)),
                "{group} stayed {when}"
            );
        }
        assert_eq!(scrape.get(&format!("lag{REMAINDER}")).copied(), max, "{when}");
        let sum = others.into_iter().reduce(|a, b| a + b);
        assert_eq!(scrape.get(&format!("log_bytes{REMAINDER}")).copied(), sum, "{when}");
    }
}

/// Runs one scraper for each of the `intervals`, in seconds.
fn run(seed: u64, intervals: &[u64]) {
    let worst =
        Worst::new("group", SELECTED_GROUPS).by("lag").hold(Duration::from_secs(HOLD_SECONDS));
    let process = Process::start(worst.handover(Duration::from_secs(HANDOVER_SECONDS)));
    let (mut random, mut totals) = (Random::new(seed), [0.0; 7]);
    let (mut live, mut selection) = (BTreeMap::<String, Group>::new(), Selection::default());
    let mut scrapers: Vec<_> = intervals.iter().map(|_| Scraper::default()).collect();
    for now in 1..=400 {
        for _ in 0..4 {
            let name = format!("g{}", random.below(8));
            let group =
                live.entry(name.clone()).or_insert_with(|| Group::register(process.group(&name)));
            let increases = group.record(random.magnitude(9));
            for (total, more) in totals.iter_mut().zip(increases) {
                *total += more;
            }
            match random.below(40) {
                0 => live.remove(&name).unwrap().scope.unregister(),
                1..8 => {
                    group.lag = random.magnitude(12) as f64;
                    for gauge in group.gauges.iter() {
                        gauge.set(group.lag);
                    }
                }
                _ => continue,
            }
            // An unregistered series still appears in the next snapshot, so take that snapshot now.
            process.engine.refresh();
        }
        process.clock.advance(Duration::from_secs(1));
        process.engine.refresh();
        for (scraper, _) in
            scrapers.iter_mut().zip(intervals).filter(|(_, interval)| now % *interval == 0)
        {
            let (scrape, when) = (process.scrape_after(0), format!("at {now} s with seed {seed}"));
            scraper.check(&scrape, totals, &when);
            selection.check(&scrape, &live, now, &when);
        }
    }
    assert!(selection.replacements >= 3, "seed {seed} has too few changes to test anything");
}

#[test]
#[ignore = "slow"]
fn scrapers_with_intervals_up_to_the_handover_see_every_update_once() {
    for seed in 0..4 {
        run(seed, &[1, 7, HANDOVER_SECONDS]);
    }
}

#[test]
fn a_single_scraper_sees_every_update_once_at_any_interval() {
    for seed in 4..8 {
        run(seed, &[2 * HANDOVER_SECONDS + 3]);
    }
}
