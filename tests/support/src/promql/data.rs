//! Test series that are given to both a real Prometheus and tachometer's PromQL evaluator. The
//! series cover the edge cases in which the two could differ. All times are in Unix milliseconds.

use crate::promql::memory::{MemorySeries, MemorySource};
use crate::random::Random;
use std::sync::Arc;
use tachometer_query::{Bucket, Distribution, Labels, STALE};

/// The time of the first sample, in Unix milliseconds. It falls on a whole hour.
pub const START_MS: i64 = 1_700_002_800_000;
/// The time that the samples cover, in milliseconds.
pub const SPAN_MS: i64 = 100 * 60_000;
const SCRAPE_INTERVAL_MS: i64 = 15_000;

/// A native histogram in the form that remote write uses.
#[derive(Clone, Debug)]
pub struct NativeHistogram {
    /// The resolution: each power of two is divided into `2^schema` buckets.
    pub schema: i32,
    pub zero_threshold: f64,
    pub zero_count: u64,
    /// The index and count of each bucket, in ascending order of index.
    pub positive: Vec<(i32, u64)>,
    pub negative: Vec<(i32, u64)>,
    pub sum: f64,
}

impl NativeHistogram {
    pub fn count(&self) -> u64 {
        self.zero_count
            + self.positive.iter().chain(&self.negative).map(|(_, count)| count).sum::<u64>()
    }

    pub fn distribution(&self) -> Distribution {
        let bound = |index: i32| 2f64.powf(f64::from(index) * 2f64.powi(-self.schema));
        let positive = self.positive.iter().map(|&(index, count)| Bucket {
            lower: bound(index - 1),
            upper: bound(index),
            count: count as f64,
        });
        let negative = self.negative.iter().map(|&(index, count)| Bucket {
            lower: -bound(index),
            upper: -bound(index - 1),
            count: count as f64,
        });
        let zero = self.zero_threshold;
        let zero = Bucket { lower: -zero, upper: zero, count: self.zero_count as f64 };
        let buckets = positive.chain(negative).chain([zero]).collect();
        Distribution::new(self.count() as f64, self.sum, buckets)
    }
}

/// A series as it is sent to Prometheus. A `None` in `natives` is a staleness marker, which
/// ends the series.
pub struct TestSeries {
    pub labels: Labels,
    pub floats: Vec<(i64, f64)>,
    pub natives: Vec<(i64, Option<NativeHistogram>)>,
}

/// Converts the series to a source for the evaluator.
pub fn memory_source(all_series: &[TestSeries]) -> MemorySource {
    let stored = all_series.iter().map(|series| {
        let mut floats = series.floats.clone();
        let mut histograms = Vec::new();
        for (time, native) in &series.natives {
            match native {
                Some(native) => histograms.push((*time, Arc::new(native.distribution()))),
                None => floats.push((*time, STALE)),
            }
        }
        Arc::new(MemorySeries { labels: series.labels.clone(), floats, histograms })
    });
    MemorySource(stored.collect())
}

/// The times of regular scrapes.
fn times() -> impl Iterator<Item = i64> {
    (0..=SPAN_MS / SCRAPE_INTERVAL_MS).map(|index| START_MS + index * SCRAPE_INTERVAL_MS)
}

struct Builder {
    random: Random,
    series: Vec<TestSeries>,
}

impl Builder {
    fn add_floats(&mut self, labels: &[(&str, &str)], floats: Vec<(i64, f64)>) {
        let labels = Labels::new(labels.iter().copied());
        self.series.push(TestSeries { labels, floats, natives: Vec::new() });
    }

    fn random_fraction(&mut self) -> f64 {
        self.random.below(1 << 30) as f64 / f64::from(1 << 30)
    }

    /// Counters with resets and gaps.
    fn add_counters(&mut self) {
        let instances = [("api", "a"), ("api", "b"), ("api", "c"), ("db", "a"), ("db", "d")];
        for (job, instance) in instances {
            for code in ["200", "404", "500"] {
                let (mut value, mut samples, mut gap) = (0.0, Vec::new(), 0u64);
                // `phase` offsets the scrapes of each series. `gap` counts down skipped scrapes.
                let phase = self.random.below(SCRAPE_INTERVAL_MS as u64) as i64;
                for time in times() {
                    value += self.random.magnitude(6) as f64;
                    if self.random.below(150) == 0 {
                        value = self.random.below(5) as f64;
                    }
                    if self.random.below(90) == 0 {
                        gap = self.random.below(40);
                    }
                    gap = gap.saturating_sub(1);
                    if gap == 0 && time + phase <= START_MS + SPAN_MS {
                        samples.push((time + phase, value));
                    }
                }
                let labels = [
                    ("__name__", "http_requests_total"),
                    ("job", job),
                    ("instance", instance),
                    ("code", code),
                ];
                self.add_floats(&labels, samples);
            }
        }
    }

    /// Gauges with negative, NaN, infinite and integer values, and one with a single sample.
    fn add_gauges(&mut self) {
        for (room, special_values) in
            [("kitchen", ""), ("hall", "nan"), ("attic", "inf"), ("cellar", ""), ("none", "all")]
        {
            let mut value = 20.0 * self.random_fraction() - 5.0;
            let mut samples = Vec::new();
            for time in times() {
                value += self.random_fraction() - 0.5;
                let sample_value = match (special_values, self.random.below(12)) {
                    ("nan", 0) | ("all", _) => f64::NAN,
                    ("inf", 0) => f64::INFINITY,
                    ("inf", 1) => f64::NEG_INFINITY,
                    _ => value,
                };
                samples.push((time, sample_value));
            }
            self.add_floats(&[("__name__", "temperature"), ("room", room)], samples);
        }
        for (job, instance) in [("api", "a"), ("api", "b"), ("db", "a"), ("web", "z")] {
            let samples = times().map(|time| (time, self.random.below(7) as f64)).collect();
            self.add_floats(
                &[("__name__", "queue_length"), ("job", job), ("instance", instance)],
                samples,
            );
        }
        let constants =
            [("zero", 0.0), ("minus_zero", -0.0), ("one", 1.0), ("huge", 1e300), ("tiny", 5e-324)];
        for (kind, value) in constants {
            let samples = times().map(|time| (time, value)).collect();
            self.add_floats(&[("__name__", "constant"), ("kind", kind)], samples);
        }
        let builds = [("api", "a", "1.0"), ("db", "a", "1.1"), ("api", "b", "2.0")];
        for (job, instance, version) in builds {
            let samples = times().map(|time| (time, 1.0)).collect();
            let labels = [
                ("__name__", "build_info"),
                ("job", job),
                ("instance", instance),
                ("version", version),
            ];
            self.add_floats(&labels, samples);
        }
        let samples = times().map(|time| (time, (time / 1000) as f64)).collect();
        self.add_floats(&[("__name__", "start_time_seconds")], samples);
        self.add_floats(&[("__name__", "lonely"), ("a", "b")], vec![(START_MS + 3_000_000, 42.5)]);
    }

    /// Series that end and restart, or have sparse or irregular samples.
    fn add_irregular_series(&mut self) {
        for pod in ["p1", "p2", "p3"] {
            let (mut samples, mut is_alive, mut value) = (Vec::new(), true, 0.0);
            for time in times() {
                value += self.random.below(10) as f64;
                if self.random.below(25) == 0 {
                    if is_alive {
                        samples.push((time, STALE));
                    }
                    is_alive = !is_alive;
                    value = 0.0;
                } else if is_alive {
                    samples.push((time, value));
                }
            }
            self.add_floats(&[("__name__", "pod_restarts_total"), ("pod", pod)], samples);
        }
        let samples =
            (0..SPAN_MS / 240_000).map(|i| (START_MS + i * 240_000, (i * i) as f64)).collect();
        self.add_floats(&[("__name__", "rare")], samples);
        let (mut time, mut samples) = (START_MS, Vec::new());
        while time < START_MS + SPAN_MS {
            samples.push((time, self.random_fraction() * 1e6));
            time += 1 + self.random.below(40_000) as i64;
        }
        self.add_floats(
            &[("__name__", "irregular"), ("empty", ""), ("text", "ünï \"q\" \\ \n")],
            samples,
        );
    }

    /// Classic histograms. The histogram of the path `/x` occasionally lacks a bucket's sample, and
    /// `negative_bucket` has unusual bounds.
    fn add_classic_histograms(&mut self) {
        let bounds = ["0.1", "0.25", "0.5", "1", "2.5", "+Inf"];
        for (job, path) in [("api", "/"), ("api", "/x"), ("db", "/")] {
            let mut counts = [0u64; 6];
            let mut sum = 0.0;
            let mut samples_by_bucket = vec![Vec::new(); 6];
            let mut sum_samples = Vec::new();
            for time in times() {
                for _ in 0..self.random.below(30) {
                    let bucket = self.random.below(6) as usize;
                    for count in counts[bucket..].iter_mut() {
                        *count += 1;
                    }
                    sum += self.random_fraction() * 3.0;
                }
                for (samples, count) in samples_by_bucket.iter_mut().zip(counts) {
                    if path != "/x" || self.random.below(20) > 0 {
                        samples.push((time, count as f64));
                    }
                }
                sum_samples.push((time, sum));
            }
            for (bound, samples) in bounds.iter().zip(samples_by_bucket) {
                let labels = [
                    ("__name__", "latency_seconds_bucket"),
                    ("job", job),
                    ("path", path),
                    ("le", bound),
                ];
                if *bound == "+Inf" {
                    // `_count` has the samples of the `+Inf` bucket, without the label `le`.
                    let mut labels = labels;
                    labels[0].1 = "latency_seconds_count";
                    self.add_floats(&labels[..3], samples.clone());
                }
                self.add_floats(&labels, samples);
            }
            let labels = [("__name__", "latency_seconds_sum"), ("job", job), ("path", path)];
            self.add_floats(&labels, sum_samples);
        }
        for (bound, count) in [("-1", 3.0), ("1", 5.0), ("oops", 1.0), ("Inf", 9.0)] {
            let samples = times().map(|time| (time, count)).collect();
            self.add_floats(&[("__name__", "negative_bucket"), ("le", bound)], samples);
        }
    }

    /// Native histograms that increase, reset, end and restart.
    fn add_native_histograms(&mut self) {
        for (job, schema, has_edge_cases) in [("api", 3, false), ("db", 3, true), ("web", 0, false)]
        {
            let initial = NativeHistogram {
                schema,
                zero_threshold: 1e-3,
                zero_count: 0,
                positive: (-6..10).map(|index| (index, 1)).collect(),
                negative: if has_edge_cases { vec![(1, 1), (4, 1)] } else { Vec::new() },
                sum: 10.0,
            };
            let (mut native, mut natives) = (initial.clone(), Vec::new());
            for time in times() {
                for (_, count) in native.positive.iter_mut().chain(&mut native.negative) {
                    *count += self.random.below(4);
                }
                native.zero_count += self.random.below(2);
                native.sum += self.random_fraction() * 30.0;
                match self.random.below(60) {
                    0 if has_edge_cases => native = initial.clone(),
                    1 if has_edge_cases => {
                        natives.push((time, None));
                        continue;
                    }
                    _ => {}
                }
                natives.push((time, Some(native.clone())));
            }
            let labels = Labels::new([("__name__", "native_seconds"), ("job", job)]);
            self.series.push(TestSeries { labels, floats: Vec::new(), natives });
        }
    }
}

/// Generates the series deterministically.
pub fn series() -> Vec<TestSeries> {
    let mut builder = Builder { random: Random::new(4), series: Vec::new() };
    builder.add_counters();
    builder.add_gauges();
    builder.add_irregular_series();
    builder.add_classic_histograms();
    builder.add_native_histograms();
    builder.series
}
