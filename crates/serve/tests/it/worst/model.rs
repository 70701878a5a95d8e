//! Compares scrapes of a random workload with a model that has plain totals and gauge values.

use super::{Process, REMAINDER, Scrape, groups, named};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{Counter, FloatCounter, FloatHistogram, Gauge, Histogram, Registry, Worst};
use test_support::random::Random;

const COUNT: usize = 3;
const HOLD: u64 = 48;
const HANDOVER: u64 = 10;
/// Each is checked as the sum of the series that have this name and contain this text.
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
    gauges: [Gauge; 2],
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

/// What one scraper last saw, and the true totals at that time.
#[derive(Default)]
struct Scraper(Option<(Scrape, [f64; 7])>);

impl Scraper {
    fn check(&mut self, page: &Scrape, totals: [f64; 7], when: &str) {
        for (at, (name, text)) in TOTALS.into_iter().enumerate() {
            let parts = || named(page, name).filter(|(series, _)| series.contains(text));
            assert_near(parts().map(|it| it.1).sum(), totals[at], &format!("{name} {when}"));
            let Some((before, earlier)) = &self.0 else { continue };
            // As in `rate`, only series with both samples count.
            let increases = parts().filter_map(|(series, value)| {
                let increase = value - before.get(series)?;
                assert!(increase >= 0.0, "{series} fell by {increase} {when}");
                Some(increase)
            });
            let what = format!("the increase of {name} {when}");
            assert_near(increases.sum(), totals[at] - earlier[at], &what);
        }
        self.0 = Some((page.clone(), totals));
    }
}

/// The lag of each selected group at each scrape since it was selected.
#[derive(Default)]
struct Selection {
    lags: BTreeMap<String, Vec<(u64, f64)>>,
    replacements: usize,
}

impl Selection {
    fn check(&mut self, page: &Scrape, live: &BTreeMap<String, Group>, now: u64, when: &str) {
        let selected = groups(page, "lag");
        assert_eq!(selected.len(), COUNT.min(live.len()), "{when}");
        self.lags.retain(|group, _| live.contains_key(group));
        let added: BTreeSet<_> =
            selected.iter().filter(|it| !self.lags.contains_key(*it)).collect();
        for &group in &added {
            self.lags.insert(group.clone(), Vec::new());
        }
        for (group, lags) in &mut self.lags {
            lags.push((now, live[group].lag));
        }
        let peak = |lags: &[(u64, f64)], span| {
            lags.iter().filter(|it| it.0 + span >= now).map(|it| it.1).fold(0.0, f64::max)
        };
        self.lags.retain(|group, lags| {
            let is_beaten = added.iter().any(|it| live[*it].lag > 1.25 * peak(lags, HOLD));
            assert!(selected.contains(group) || is_beaten, "{group} left for no reason {when}");
            self.replacements += usize::from(!selected.contains(group));
            selected.contains(group)
        });

        let others = live.iter().filter(|(name, _)| !selected.contains(*name));
        let others: Vec<f64> = others.map(|(_, group)| group.lag).collect();
        let max = others.iter().copied().reduce(f64::max);
        for (group, lags) in &self.lags {
            assert_eq!(page[&format!("lag{{group=\"{group}\"}}")], live[group].lag, "{when}");
            assert!(max <= Some(1.25 * peak(lags, HOLD + HOLD / 16)), "{group} stayed {when}");
        }
        assert_eq!(page.get(&format!("lag{REMAINDER}")).copied(), max, "{when}");
        let sum = others.into_iter().reduce(|a, b| a + b);
        assert_eq!(page.get(&format!("log_bytes{REMAINDER}")).copied(), sum, "{when}");
    }
}

/// Runs one scraper for each of the `intervals`, in seconds.
fn run(seed: u64, intervals: &[u64]) {
    let worst = Worst::new("group", COUNT).by("lag").hold(Duration::from_secs(HOLD));
    let process = Process::start(worst.handover(Duration::from_secs(HANDOVER)));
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
            // An unregistered series is in one more snapshot.
            process.engine.refresh();
        }
        process.clock.advance(Duration::from_secs(1));
        process.engine.refresh();
        for (scraper, _) in scrapers.iter_mut().zip(intervals).filter(|it| now % it.1 == 0) {
            let (page, when) = (process.scrape_after(0), format!("at {now} s with seed {seed}"));
            scraper.check(&page, totals, &when);
            selection.check(&page, &live, now, &when);
        }
    }
    assert!(selection.replacements >= 3, "seed {seed} has too few changes to test anything");
}

#[test]
fn scrapers_with_intervals_up_to_the_handover_see_every_update_once() {
    for seed in 0..4 {
        run(seed, &[1, 7, HANDOVER]);
    }
}

#[test]
fn a_single_scraper_sees_every_update_once_at_any_interval() {
    for seed in 4..8 {
        run(seed, &[2 * HANDOVER + 3]);
    }
}
