//! Compares the increases of a histogram with the values that it really got, while it changes its
//! definition, is reset, and the history restarts.

use crate::log::fixture::{START, TempDir, seconds};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples, SourceError, Sources, from_fn};
use tachometer::{
    Encoder as _, Engine, FloatHistogram, Histogram, History, JsonEncoder, ManualClock, Precision,
    Registry, TextEncoder, Unit,
};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// The step of the coarse tier, in seconds.
const STEP: u64 = 5;
/// A bound that every definition has.
const SHARED_BOUND: f64 = 1.0;

/// The histogram `wait_seconds`.
enum Waits {
    Hdr(Histogram),
    Float(FloatHistogram),
}

impl Waits {
    fn register(registry: &Registry, definition: u64) -> Waits {
        let waits = registry.metric("wait_seconds", "Waits.");
        let bounds: &[f64] = match definition {
            0 | 1 => {
                let precision = if definition == 0 { Precision::Two } else { Precision::Three };
                let waits = waits.unit(Unit::Nanoseconds).precision(precision);
                return Waits::Hdr(waits.histogram().unwrap());
            }
            2 => &[1.0, 5.0],
            _ => &[0.5, 1.0, 2.5, 10.0],
        };
        Waits::Float(waits.float_histogram(bounds).unwrap())
    }

    fn record(&self, values: &[f64]) {
        for &value in values {
            match self {
                Waits::Hdr(waits) => waits.record((value * 1e9) as u64),
                Waits::Float(waits) => waits.record(value),
            }
        }
    }

    fn unregister(self) {
        match self {
            Waits::Hdr(waits) => waits.unregister(),
            Waits::Float(waits) => waits.unregister(),
        }
    }
}

/// Returns `count` values below four seconds. None is close to a bound, and their sums are exact.
fn values(random: &mut Random, count: u64) -> Vec<f64> {
    let range = 1 + random.below(16);
    (0..count).map(|_| (2 * random.below(range) + 1) as f64 / 8.0).collect()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Format {
    Json,
    Text,
    /// Text without types, whose series are gauges.
    Untyped,
}

impl Format {
    fn scrape(self, engine: &Engine) -> Samples {
        let snapshot = engine.refresh();
        if self == Format::Json {
            let body = JsonEncoder::new().to_vec(&snapshot);
            return Samples::parse(PageFormat::Json, &body).unwrap();
        }
        let text = String::from_utf8(TextEncoder::new().to_vec(&snapshot)).unwrap();
        let is_kept = |line: &&str| self == Format::Text || !line.starts_with('#');
        let text: String = text.split_inclusive('\n').filter(is_kept).collect();
        Samples::parse(PageFormat::Text, text.as_bytes()).unwrap()
    }
}

/// A process with a history on disk and one source.
struct Monitor {
    sources: Sources,
    history: History,
    engine: Engine,
    registry: Registry,
    clock: ManualClock,
    response: Arc<Mutex<Option<Samples>>>,
}

impl Monitor {
    /// Starts at the Unix time `second`. If `is_coarse`, queries read the coarse tier.
    fn start(dir: &TempDir, second: u64, is_coarse: bool) -> Monitor {
        let (registry, clock) = (Registry::new(), ManualClock::at(seconds(second)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let fine_span = seconds(if is_coarse { 10 } else { 1_800 });
        let builder = History::builder().directory(dir.log()).tier(seconds(1), fine_span);
        let history = builder.tier(seconds(STEP), seconds(3_600)).start(&engine).unwrap();
        history.loaded(WAIT_TIMEOUT).unwrap();
        let response = Arc::new(Mutex::new(None::<Samples>));
        let next = response.clone();
        let poll = move || next.lock().unwrap().take().ok_or_else(|| SourceError::failed("down"));
        let sources = Sources::builder().start(&engine).unwrap();
        let settings = PollSettings::new().interval(seconds(1));
        sources.add(from_fn("a", move |_| poll()), settings).unwrap();
        Monitor { sources, history, engine, registry, clock, response }
    }

    fn restart(self, dir: &TempDir, is_coarse: bool) -> Monitor {
        self.history.flush(WAIT_TIMEOUT).unwrap();
        let second = self.engine.snapshot().unix_time().as_secs() + 2;
        drop(self);
        Monitor::start(dir, second, is_coarse)
    }

    /// Lets a second pass, and takes a snapshot. The source is polled first if `is_scraping`.
    fn tick(&self, is_scraping: bool, response: Option<Samples>) {
        self.clock.advance(seconds(1));
        if is_scraping {
            *self.response.lock().unwrap() = response;
            self.sources.poll_due();
        }
        self.engine.refresh();
    }

    /// Returns the results of `query` by their label `le`.
    fn evaluate(&self, query: &str) -> BTreeMap<Option<String>, f64> {
        let now = self.engine.snapshot().unix_time().as_millis() as i64;
        let answer = Query::parse(query).unwrap().instant(&self.history, now, &Settings::default());
        let Ok(Answer::Vector(samples)) = answer else { panic!("{query}: {answer:?}") };
        let by_bound = samples.iter().map(|sample| {
            (sample.labels.get("le").map(str::to_owned), sample.value.as_float().unwrap())
        });
        by_bound.collect()
    }
}

/// The values that the histogram got while it was monitored.
#[derive(Default)]
struct Truth {
    /// The values that must be counted.
    steady: Vec<f64>,
    /// The values within a row of a change. They may be missed, and their buckets are estimated.
    near_change: Vec<f64>,
    /// Whether the histogram was ever scraped as text, which may be stored as classic series.
    was_classic: bool,
}

impl Truth {
    /// Returns a description of each increase that disagrees with the values.
    fn errors(&self, monitor: &Monitor) -> Vec<String> {
        let mut errors = Vec::new();
        for (function, suffix) in [
            ("", "_bucket"),
            ("", "_count"),
            ("", "_sum"),
            ("histogram_count", ""),
            ("histogram_sum", ""),
        ] {
            let query = format!("{function}(increase(wait_seconds{suffix}[10m]))");
            let increases = monitor.evaluate(&query);
            let samples = monitor.evaluate(&format!("count_over_time(wait_seconds{suffix}[10m])"));
            let is_complete = !suffix.is_empty() || !self.was_classic;
            if is_complete && increases.is_empty() {
                errors.push(format!("{query} is empty"));
            }
            for (le, increase) in increases {
                let bound = le.as_ref().map_or(f64::INFINITY, |le| le.parse().unwrap());
                let total = |values: &[f64], bound: f64| -> f64 {
                    let values = values.iter().filter(|value| **value <= bound);
                    if query.contains("sum") { values.sum() } else { values.count() as f64 }
                };
                let steady = total(&self.steady, bound);
                let is_exact = is_complete && [SHARED_BOUND, f64::INFINITY].contains(&bound);
                let least = if is_exact { steady } else { 0.0 };
                // PromQL extrapolates by up to 1.1 intervals at each end.
                let extrapolation = 1.0 + 2.2 / (samples[&le] - 1.0).max(1.0);
                let most = (steady + total(&self.near_change, f64::INFINITY)) * extrapolation;
                if !(least - 1e-6..=most + 1e-6).contains(&increase) {
                    errors.push(format!("{query} {le:?} is {increase}, not {least} to {most}"));
                }
            }
        }
        errors
    }
}

/// Runs the scenario of `seed`, and describes its wrong increases. The histogram belongs to the
/// source if `is_scraped`, and otherwise to the process with the history.
fn run(seed: u64, is_scraped: bool) -> Option<String> {
    let (random, dir) = (&mut Random::new(seed), TempDir::new());
    let (is_coarse, is_busy_at_changes) = (seed % 2 == 1, seed % 4 >= 2);
    let format_count = if is_scraped { [1, 3, 5][(seed % 3) as usize] } else { 1 };
    let mut monitor = Monitor::start(&dir, START, is_coarse);
    let (mut truth, mut story) = (Truth::default(), Vec::new());
    // All values of the source's process. The first ones are older than the history.
    let mut in_source: Vec<f64> = (0..20).flat_map(|_| values(random, 100)).collect();
    let (mut previous, mut format) = (None::<Waits>, Format::Json);

    for phase in 0..5 {
        let (definition, event) = (random.below(4), random.below(6));
        let previous_format = format;
        let formats = [Format::Json, Format::Text, Format::Json, Format::Untyped, Format::Text];
        format = formats[random.below(format_count) as usize];
        truth.was_classic |= format != Format::Json;
        match event {
            0..=2 => monitor = monitor.restart(&dir, is_coarse),
            3 if is_scraped => monitor.tick(is_scraped, None),
            _ if is_scraped => {}
            _ => {
                previous.take().into_iter().for_each(Waits::unregister);
                monitor.tick(is_scraped, None);
            }
        }
        if in_source.len() > 100 && random.below(5) == 0 {
            // The source is reset. While the history is stopped, it may instead be replaced by a
            // process with fewer values. Classic series cannot show that one by one.
            let is_replaced = event == 0 && [previous_format, format] == [Format::Json; 2];
            let count = if is_replaced { in_source.len() as u64 / 2 } else { 0 };
            in_source = values(random, count);
            story.push(format!("reset to {count}"));
        }

        let source = Registry::new();
        let source_engine = manual_engine_with_clock(&source, &monitor.clock);
        let waits =
            Waits::register(if is_scraped { &source } else { &monitor.registry }, definition);
        if is_scraped {
            waits.record(&in_source);
        }
        let length = if phase < 4 && random.below(3) == 0 { 1 } else { 16 } + random.below(STEP);
        story.push(format!("event {event}, {format:?} {definition} for {length} s"));
        for second in 0..length {
            let is_steady = second > STEP + 1 && second + STEP < length;
            let count = if is_steady { 30 } else { u64::from(is_busy_at_changes) };
            let new = values(random, count);
            waits.record(&new);
            in_source.extend(&new);
            if is_steady { &mut truth.steady } else { &mut truth.near_change }.extend(new);
            monitor.tick(is_scraped, is_scraped.then(|| format.scrape(&source_engine)));
        }
        previous = Some(waits);
    }
    let errors = truth.errors(&monitor);
    (!errors.is_empty()).then(|| format!("seed {seed}: {story:?}\n  {}", errors.join("\n  ")))
}

fn check(is_scraped: bool) {
    let failures: Vec<_> = (0..60).filter_map(|seed| run(seed, is_scraped)).collect();
    assert!(failures.is_empty(), "{} seeds fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn the_increases_of_a_redefined_histogram_are_its_values() {
    check(false);
}

#[test]
#[ignore = "slow"]
fn the_increases_of_a_redefined_scraped_histogram_are_its_values() {
    check(true);
}

/// Where a histogram is, and what becomes of its values when it is redefined.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    /// The process with the history registers it again.
    Own,
    /// The source keeps its values.
    Converted,
    /// The source starts from zero.
    Restarted,
}

/// Redefines a histogram between two snapshots within a step, and describes the wrong increases.
fn lost_values(definitions: [u64; 2], change: Change, is_coarse: bool) -> Vec<String> {
    let dir = TempDir::new();
    let monitor = Monitor::start(&dir, START, is_coarse);
    let is_scraped = change != Change::Own;
    let (random, mut all) = (&mut Random::new(1), Vec::new());
    // The last snapshot starts a step, so the coarse tier has the one before it.
    for (definition, length) in definitions.into_iter().zip([7, 23]) {
        let source = Registry::new();
        let source_engine = manual_engine_with_clock(&source, &monitor.clock);
        let waits =
            Waits::register(if is_scraped { &source } else { &monitor.registry }, definition);
        if change == Change::Converted {
            waits.record(&all);
        }
        for _ in 0..length - u64::from(!is_scraped) {
            // The first sample is empty, so PromQL does not extrapolate before it.
            let is_first = monitor.history.kept().is_none();
            let new = values(random, if is_first || all.len() >= 100 { 0 } else { 10 });
            waits.record(&new);
            all.extend(new);
            monitor.tick(is_scraped, is_scraped.then(|| Format::Json.scrape(&source_engine)));
        }
        if !is_scraped {
            // The name is free after one more snapshot.
            waits.unregister();
            monitor.tick(is_scraped, None);
        }
    }

    let (count, sum) = (all.len() as f64, all.iter().sum::<f64>());
    let below = all.iter().filter(|value| **value <= SHARED_BOUND).count() as f64;
    let mut results = Vec::new();
    for (function, selector, expected) in [
        ("", "_count", count),
        ("", "_sum", sum),
        ("", "_bucket{le='+Inf'}", count),
        ("", "_bucket{le='1.0'}", below),
        ("histogram_count", "", count),
        ("histogram_sum", "", sum),
    ] {
        let query = format!("{function}(increase(wait_seconds{selector}[10m] offset 1s))");
        results.push((monitor.evaluate(&query).into_values().sum(), expected, query));
    }
    let window = monitor.history.window("wait_seconds", &[], seconds(600)).unwrap();
    results.push((window.count().unwrap() as f64, count, "the window".to_owned()));
    results.retain(|(found, expected, _)| (found - expected).abs() > 1e-6);
    let case = format!("{definitions:?} {change:?}, coarse: {is_coarse}");
    let describe = |(found, expected, what)| format!("{case}: {what} is {found}, not {expected}");
    results.into_iter().map(describe).collect()
}

#[test]
fn a_redefinition_loses_no_value() {
    let mut errors = Vec::new();
    for definitions in [[0, 1], [1, 0], [0, 2], [2, 0], [2, 3], [3, 2]] {
        for change in [Change::Own, Change::Converted, Change::Restarted] {
            errors.extend([false, true].map(|it| lost_values(definitions, change, it)).concat());
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
