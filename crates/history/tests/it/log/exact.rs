//! Compares the count at each exported bound with a plain list of the values: in a scrape, in the
//! history before and after a restart, and in a process that has read the snapshot as JSON.

use crate::log::fixture::{START, TempDir, seconds};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples, SourceError, Sources, from_fn};
use tachometer::{
    Buckets, Encoder as _, Engine, FamilyOf, Histogram, History, JsonEncoder, ManualClock,
    Precision, Registry, Snapshot, TextEncoder, Timing, Unit,
};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const NAME: &str = "wait_seconds";
const SECOND: u64 = 1_000_000_000;

/// The count at each bound, by the bound's bits.
type Counts = BTreeMap<u64, u64>;

/// One series of [`NAME`], as each type that stores integers.
enum Waits {
    Nanoseconds(Histogram),
    /// It takes whole seconds and durations.
    Paired(Histogram),
    Timings(FamilyOf<Timing, &'static str>),
}

impl Waits {
    fn register(registry: &Registry, form: u64, precision: Precision, buckets: Buckets) -> Waits {
        let metric = registry.metric(NAME, "Waits.").precision(precision).buckets(buckets);
        match form {
            0 => Waits::Nanoseconds(metric.unit(Unit::Nanoseconds).histogram().unwrap()),
            1 => Waits::Paired(metric.histogram().unwrap()),
            _ => Waits::Timings(metric.keys(["kind"]).family_of().unwrap()),
        }
    }

    /// Records `nanos` in a random way, and appends each recorded value to `truth`.
    fn record(&self, nanos: u64, random: &mut Random, truth: &mut Vec<(u64, u64)>) {
        let (duration, n) = (Duration::from_nanos(nanos), 1 + random.below(4));
        truth.push(match (self, random.below(4)) {
            (Waits::Nanoseconds(waits), 0) => {
                waits.record_all(&vec![nanos; n as usize]);
                (nanos, n)
            }
            (Waits::Nanoseconds(waits), 1) => {
                tachometer::group().record_n(waits, nanos, n);
                (nanos, n)
            }
            (Waits::Nanoseconds(waits), 2) => {
                waits.record_with_exemplar(nanos, [1; 16], [1; 8]);
                (nanos, 1)
            }
            (Waits::Paired(waits), 0) => {
                let whole = (nanos / SECOND + random.below(3)).saturating_sub(1);
                waits.record_n(whole, n);
                (whole * SECOND, n)
            }
            (Waits::Nanoseconds(waits) | Waits::Paired(waits), _) => {
                waits.record_duration(duration);
                (nanos, 1)
            }
            (Waits::Timings(waits), 0) => {
                waits.at("a").record_n(duration, n);
                (nanos, n)
            }
            (Waits::Timings(waits), 1) => {
                waits.at("a").record_all(&vec![duration; n as usize]);
                (nanos, n)
            }
            (Waits::Timings(waits), _) => {
                waits.handle("a").record(duration);
                (nanos, 1)
            }
        });
    }
}

/// Returns bounds from a microsecond to hours, of which several share a bucket.
fn close_bounds(random: &mut Random) -> Buckets {
    let mut nanos = Vec::new();
    for _ in 0..5 {
        let base = 1_000 + random.below(9_000) * 10_u64.pow(random.below(10) as u32);
        nanos.extend([base, base + 1 + random.below(2), base + base / 500]);
    }
    nanos.sort_unstable();
    nanos.dedup();
    Buckets::computed(&Vec::from_iter(nanos.iter().map(|nanos| *nanos as f64 / 1e9)))
}

fn expected(bounds: &[f64], truth: &[(u64, u64)]) -> Counts {
    let up_to = |bound: &f64| {
        let included = truth.iter().filter(|(nanos, _)| *nanos as f64 / 1e9 <= *bound);
        (bound.to_bits(), included.map(|(_, n)| n).sum())
    };
    bounds.iter().chain([&f64::INFINITY]).map(up_to).collect()
}

fn scraped(snapshot: &Snapshot) -> Counts {
    let page = String::from_utf8(TextEncoder::new().to_vec(snapshot)).unwrap();
    let buckets = page.lines().filter(|line| line.starts_with("wait_seconds_bucket"));
    let read = |line: &str| {
        let bound = line.split("le=\"").nth(1).unwrap().split('"').next().unwrap();
        (bound.parse::<f64>().unwrap().to_bits(), line.rsplit(' ').next().unwrap().parse().unwrap())
    };
    buckets.map(read).collect()
}

/// Returns the counts that `history` has at the Unix time `second`.
fn stored(history: &History, second: u64) -> Counts {
    let query = Query::parse("wait_seconds_bucket").unwrap();
    let answer = query.instant(history, 1_000 * second as i64, &Settings::default());
    let Ok(Answer::Vector(samples)) = answer else { panic!("{answer:?}") };
    let by_bound = samples.iter().map(|sample| {
        let bound: f64 = sample.labels.get("le").unwrap().parse().unwrap();
        (bound.to_bits(), sample.value.as_float().unwrap() as u64)
    });
    by_bound.collect()
}

fn start(dir: &TempDir, clock: &ManualClock) -> (History, Engine, Registry) {
    let registry = Registry::new();
    let engine = manual_engine_with_clock(&registry, clock);
    let history = History::builder().directory(dir.log()).start(&engine).unwrap();
    history.loaded(WAIT_TIMEOUT).unwrap();
    (history, engine, registry)
}

fn check(seed: u64) {
    let mut random = Random::new(seed);
    let precision = [Precision::One, Precision::Two, Precision::Three][(seed / 6 % 3) as usize];
    let buckets = if seed.is_multiple_of(2) { Buckets::Auto } else { close_bounds(&mut random) };
    let bounds = buckets.bounds(Unit::Nanoseconds);
    let (dir, fleet_dir, clock) = (TempDir::new(), TempDir::new(), ManualClock::at(seconds(START)));
    let (history, engine, registry) = start(&dir, &clock);
    let waits = Waits::register(&registry, seed % 3, precision, buckets);

    let (fleet_history, fleet, _) = start(&fleet_dir, &clock);
    let response = Arc::new(Mutex::new(None::<Samples>));
    let next = response.clone();
    let poll = move || next.lock().unwrap().take().ok_or_else(|| SourceError::failed("down"));
    let sources = Sources::builder().start(&fleet).unwrap();
    sources.add(from_fn("a", move |_| poll()), PollSettings::new().interval(seconds(1))).unwrap();

    let (mut truth, mut rows) = (Vec::new(), Vec::new());
    for second in START + 1..START + 150 {
        // A few values stay in a log, more go to buckets, and a burst overflows the thread's journal.
        let len = match second - START {
            1 => 20,
            70 => 100_000,
            _ => [0, 1, 3, 90][random.below(4) as usize],
        };
        for _ in 0..len {
            let bound = (bounds[random.below(bounds.len() as u64) as usize] * 1e9).round() as u64;
            let nanos = bound - 1 + random.below(3) + bound / 700 * random.below(2);
            waits.record(nanos, &mut random, &mut truth);
        }
        truth.sort_unstable();
        let total = |equal: &[(u64, u64)]| (equal[0].0, equal.iter().map(|(_, n)| n).sum());
        truth = truth.chunk_by(|a, b| a.0 == b.0).map(total).collect();
        let expected = expected(bounds, &truth);

        clock.advance(seconds(1));
        let snapshot = engine.refresh();
        assert_eq!(scraped(&snapshot), expected, "seed {seed}, scrape at {second}");
        assert_eq!(stored(&history, second), expected, "seed {seed}, history at {second}");
        if second.is_multiple_of(10) {
            let json = JsonEncoder::new().to_vec(&snapshot);
            *response.lock().unwrap() = Some(Samples::parse(PageFormat::Json, &json).unwrap());
            sources.poll_due();
            assert_eq!(scraped(&fleet.refresh()), expected, "seed {seed}, fleet at {second}");
            assert_eq!(stored(&fleet_history, second), expected, "seed {seed}, its history");
        }
        rows.push((second, expected));
    }

    history.flush(WAIT_TIMEOUT).unwrap();
    drop((history, engine));
    clock.advance(seconds(2));
    let (history, engine, registry) = start(&dir, &clock);
    Waits::register(&registry, seed % 3, precision, buckets).record(
        1,
        &mut Random::new(7),
        &mut truth,
    );
    if let Waits::Paired(waits) = Waits::register(&registry, seed % 3, precision, buckets) {
        waits.record_duration(Duration::ZERO);
    }
    engine.refresh();
    for (second, expected) in rows.iter().step_by(7) {
        assert_eq!(stored(&history, *second), *expected, "seed {seed}, reloaded row at {second}");
    }
}

#[test]
fn the_count_at_each_bound_is_that_of_a_plain_list() {
    (6..12).chain([1, 15]).for_each(check);
}

#[test]
#[ignore = "slow"]
fn the_count_at_each_bound_is_that_of_a_plain_list_for_more_seeds() {
    (18..36).for_each(check);
}
