//! A source that changes how it represents a series, such as its type or buckets, has not reset it.

use crate::Fixture;
use crate::set::settable_source;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{Encoder as _, History, JsonEncoder, Listener, Precision, TextEncoder, Unit};
use test_support::loopback::WAIT_TIMEOUT;

/// The number of values that a source adds between two polls.
const STEP: u64 = 4;
/// The mean of those values, in seconds.
const MEAN: f64 = 2.0;

/// A way in which a source exports the histogram `wait_seconds`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Form {
    Hdr(PageFormat, Precision),
    Float(PageFormat, &'static [f64]),
}

const FORMS: [Form; 7] = [
    Form::Hdr(PageFormat::Json, Precision::Two),
    Form::Hdr(PageFormat::Json, Precision::Three),
    Form::Hdr(PageFormat::Text, Precision::Two),
    Form::Float(PageFormat::Json, &[1.0, 4.0]),
    Form::Float(PageFormat::Json, &[0.5, 2.5, 8.0]),
    Form::Float(PageFormat::Text, &[1.0, 4.0]),
    Form::Float(PageFormat::Text, &[0.5, 2.5, 8.0]),
];

impl Form {
    /// Returns the response of a process with `count` values, which is a multiple of [`STEP`].
    fn samples(self, count: u64) -> Samples {
        let process = Fixture::new();
        let waits = process.registry.metric("wait_seconds", "Waits.");
        let millis = [750_u64, 1_500, 2_250, 3_500].into_iter().cycle().take(count as usize);
        let format = match self {
            Form::Hdr(format, precision) => {
                let waits = waits.unit(Unit::Nanoseconds).precision(precision).histogram().unwrap();
                millis.for_each(|millis| waits.record(millis * 1_000_000));
                format
            }
            Form::Float(format, bounds) => {
                let waits = waits.float_histogram(bounds).unwrap();
                millis.for_each(|millis| waits.record(millis as f64 / 1e3));
                format
            }
        };
        let snapshot = process.engine.refresh();
        let body = match format {
            PageFormat::Json => JsonEncoder::new().to_vec(&snapshot),
            _ => TextEncoder::new().to_vec(&snapshot),
        };
        Samples::parse(format, &body).unwrap()
    }
}

/// An engine with one source.
struct Fleet {
    fixture: Fixture,
    next: Arc<Mutex<Option<Samples>>>,
}

impl Fleet {
    fn new() -> Fleet {
        let (fixture, (next, source)) = (Fixture::new(), settable_source("a"));
        fixture.sources.add(source, PollSettings::new().interval(Duration::from_secs(1))).unwrap();
        Fleet { fixture, next }
    }

    /// Polls the source, which fails without `samples`. Returns the increase of the waits' count.
    fn poll(&self, samples: Option<Samples>) -> u64 {
        let earlier = self.fixture.engine.snapshot();
        *self.next.lock().unwrap() = samples;
        self.fixture.advance(1);
        let now = self.fixture.engine.refresh();
        let delta = now.since(&earlier);
        delta.histogram("wait_seconds").map_or(0, |new| new.count())
            + delta.counter("wait_seconds_count").unwrap_or(0)
    }

    /// Returns the highest value of `query`, or zero if it has none.
    fn highest(&self, history: &History, query: &str) -> f64 {
        let now = self.fixture.engine.snapshot().unix_time().as_millis() as i64;
        let answer = Query::parse(query).unwrap().instant(history, now, &Settings::default());
        let Ok(Answer::Vector(samples)) = answer else { panic!("{query}: {answer:?}") };
        samples.iter().map(|sample| sample.value.as_float().unwrap()).fold(0.0, f64::max)
    }

    /// Returns the increase of the waits' count in each way that PromQL can compute it.
    fn increases(&self, history: &History) -> [f64; 4] {
        [
            "increase(wait_seconds_count[10m])",
            &format!("increase(wait_seconds_sum[10m]) / {MEAN}"),
            "increase(wait_seconds_bucket[10m])",
            "histogram_count(increase(wait_seconds[10m]))",
        ]
        .map(|query| self.highest(history, query))
    }
}

fn pairs_of_forms() -> impl Iterator<Item = [Form; 2]> {
    FORMS.into_iter().flat_map(|first| FORMS.map(|second| [first, second]))
}

fn page(text: &str) -> Option<Samples> {
    Some(Samples::parse(PageFormat::Text, text.as_bytes()).unwrap())
}

#[test]
#[ignore = "slow"]
fn a_histogram_that_changes_its_buckets_is_not_counted_again() {
    let mut wrong = Vec::new();
    for ([a, b], fails_between) in pairs_of_forms().flat_map(|pair| [(pair, false), (pair, true)]) {
        let fleet = Fleet::new();
        let history = History::builder().start(&fleet.fixture.engine).unwrap();
        let (mut count, mut in_deltas) = (1_000, 0);
        for form in [a, b, a, b] {
            if fails_between {
                fleet.poll(None);
            }
            for _ in 0..3 {
                count += STEP;
                in_deltas += fleet.poll(Some(form.samples(count)));
            }
        }
        // The first poll is the baseline. The history may also miss the poll of each change.
        let (truth, least) = (11 * STEP, 8 * STEP);
        let window = |name| history.window(name, &[], Duration::from_secs(600));
        let in_windows = [
            window("wait_seconds").map_or(0, |window| window.count().unwrap()),
            window("wait_seconds_count").map_or(0, |window| window.increase().unwrap()),
        ];
        let in_queries = fleet.increases(&history);
        if in_deltas != truth
            || in_windows.iter().any(|increase| *increase > truth)
            || in_queries[0] < least as f64
            // PromQL extrapolates.
            || in_queries.iter().any(|increase| *increase > 1.2 * truth as f64)
        {
            let results = format!("{in_deltas} {in_windows:?} {in_queries:?}");
            wrong.push(format!("{a:?} {b:?} {fails_between}: {results}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_histogram_whose_count_falls_as_it_changes_its_buckets_was_reset() {
    // A histogram at full resolution stays one series, whichever form follows.
    for form in FORMS {
        let fleet = Fleet::new();
        fleet.poll(Some(FORMS[0].samples(1_000)));
        assert_eq!(fleet.poll(Some(form.samples(20))), 20, "{form:?}");
    }
}

#[test]
fn a_sum_over_sources_does_not_jump_when_a_source_changes_its_form() {
    type Respond<'a> = &'a dyn Fn(u64) -> Option<Samples>;
    let untyped = |count: u64| page(&format!("wait_seconds_sum {}\n", MEAN * count as f64));
    let summary = |count: u64| {
        let totals =
            format!("wait_seconds_sum {}\nwait_seconds_count {count}", MEAN * count as f64);
        page(&format!("# TYPE wait_seconds summary\n{totals}\n"))
    };
    let (json, text) = (|count| Some(FORMS[0].samples(count)), |n| Some(FORMS[2].samples(n)));
    let cases: [[Respond<'_>; 2]; 2] = [[&json, &text], [&summary, &untyped]];
    for (case, forms) in cases.into_iter().enumerate() {
        let fleet = Fleet::new();
        let filter = Listener::builder().drop_label("source", ["*"]);
        let responder = filter.responder(&fleet.fixture.engine).unwrap();
        for poll in 0..10 {
            let count = 1_000 + poll * STEP;
            fleet.poll(forms[poll as usize / 2 % 2](count));
            let response = responder.respond("GET", "/metrics", [("accept", &b"text/plain"[..])]);
            let body = std::str::from_utf8(response.body()).unwrap();
            let sum = body.lines().find_map(|line| line.strip_prefix("wait_seconds_sum "));
            let sum: f64 = sum.unwrap().parse().unwrap();
            assert!((1_000.0..=count as f64).contains(&(sum / MEAN)), "{case} {poll}: {sum}");
        }
    }
}

/// Polls `before` in one process and `after` in the next, and calls `check` with their history.
fn across_restart(
    before: impl Iterator<Item = Option<Samples>>,
    after: impl Iterator<Item = Option<Samples>>,
    check: impl FnOnce(&Fleet, &History),
) {
    let name = format!("forms-{}-{:?}", std::process::id(), std::thread::current().id());
    let directory = test_support::folders::scratch().join(name);
    let run = |start, polls: Vec<_>| {
        let fleet = Fleet::new();
        fleet.fixture.clock.advance(Duration::from_secs(start));
        let builder = History::builder().directory(&directory);
        let history = builder.start(&fleet.fixture.engine).unwrap();
        history.loaded(WAIT_TIMEOUT).unwrap();
        for samples in polls {
            fleet.poll(samples);
        }
        history.flush(WAIT_TIMEOUT).unwrap();
        (history, fleet)
    };
    drop(run(0, before.collect()));
    let (history, fleet) = run(6, after.collect());
    check(&fleet, &history);
    drop((history, fleet));
    std::fs::remove_dir_all(&directory).unwrap();
}

#[test]
#[ignore = "slow"]
fn promql_does_not_count_a_lower_first_reading_of_another_type() {
    let mut wrong = Vec::new();
    // Each process sees five steps, and PromQL extrapolates.
    let expected = 10.0 * STEP as f64..12.0 * STEP as f64;
    let counts = |first: u64| (0..6).map(move |poll| first + poll * STEP);
    for [a, b] in pairs_of_forms() {
        let polls = |form: Form, first| counts(first).map(move |count| Some(form.samples(count)));
        across_restart(polls(a, 1_000), polls(b, 600), |fleet, history| {
            let increases = fleet.increases(history);
            if increases[0] < expected.start || increases.iter().any(|it| *it >= expected.end) {
                wrong.push(format!("{a:?} {b:?}: {increases:?}"));
            }
        });
    }
    for [a, b] in [["counter", "untyped"], ["untyped", "counter"]] {
        let polls = |kind, first| {
            counts(first)
                .map(move |count| page(&format!("# TYPE x_total {kind}\nx_total {count}\n")))
        };
        across_restart(polls(a, 1_000), polls(b, 600), |fleet, history| {
            let increase = fleet.highest(history, "increase(x_total[10m])");
            if !expected.contains(&increase) {
                wrong.push(format!("{a} {b}: {increase}"));
            }
        });
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
