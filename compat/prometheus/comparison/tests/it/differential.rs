//! Applies the same random operations to the original `prometheus` crate (`real13`, `real14`) and
//! to tachometer's replacement (`ours13`, `ours14`), and compares everything that can be observed.

/// The SplitMix64 generator.
struct Random {
    state: u64,
    /// Whether values are multiples of 1/8, whose sums have no rounding.
    is_exact: bool,
}

const LABEL_VALUES: [&str; 6] = ["a", "b", "", "quote\" and \\", "line\nbreak", "größe"];
/// Metric names. `g-h` is invalid, and `9` would be invalid without a prefix.
const NAMES: [&str; 7] = ["a", "b_total", "c_count", "d:e", "f_seconds", "9", "g-h"];
/// Help texts. The usual one is repeated, so that escapes and the invalid empty text are rare.
const HELP: [&str; 8] = ["Help.", "Help.", "Help.", "Help.", "Help.", "Help.", "A \"\\\n.", ""];

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn value(&mut self) -> f64 {
        let exact = (self.below(200) as f64 - 40.0) / 8.0;
        match self.below(100) {
            _ if self.is_exact => exact,
            0 => self.pick(&[f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0, 5e-324]),
            1..20 => exact.next_up(),
            20..40 => exact,
            _ => exact * self.pick(&[1e-9, 0.001, 0.3, 1.002, 77.7]),
        }
    }

    fn bounds(&mut self) -> Vec<f64> {
        let mut bounds: Vec<_> = (0..self.below(9)).map(|_| self.value()).collect();
        bounds.retain(|bound| !bound.is_nan());
        bounds.sort_by(f64::total_cmp);
        bounds.extend((self.below(4) == 0).then_some(f64::INFINITY));
        bounds
    }

    /// Returns a list of label values, usually two. The original crate confuses lists whose values
    /// concatenate to the same text, so the second value comes from a separate set.
    fn label_values(&mut self) -> Vec<&'static str> {
        let values = [self.pick(&LABEL_VALUES), self.pick(&["1", "2"]), "extra"];
        values[..self.pick(&[2, 2, 2, 2, 2, 2, 1, 3])].to_vec()
    }
}

/// Defines a function that runs the operations of a seed on one crate, and returns a line for each
/// observation.
macro_rules! runner {
    ($prometheus:ident) => {
        fn $prometheus(seed: u64, is_exact: bool) -> Vec<String> {
            use $prometheus::core::{Collector, Metric as _};
            use $prometheus::local::{LocalCounter, LocalHistogram};
            use $prometheus::local::{LocalHistogramVec, LocalIntCounterVec};
            use $prometheus::*;

            enum Metric {
                Counter(Counter, LocalCounter),
                IntCounter(IntCounter),
                Gauge(Gauge),
                IntGauge(IntGauge),
                Histogram(Histogram, LocalHistogram),
                CounterVec(CounterVec),
                IntCounterVec(IntCounterVec, LocalIntCounterVec),
                GaugeVec(GaugeVec),
                HistogramVec(HistogramVec, LocalHistogramVec),
            }

            fn create(random: &mut Random) -> Result<Metric> {
                let mut opts = Opts::new(random.pick(&NAMES), random.pick(&HELP));
                // The kind is part of the name, because Prometheus requires one type per name.
                let kind = random.below(9);
                opts = opts.namespace(random.pick(&["", "ns"])).subsystem(format!("k{kind}"));
                if random.below(2) == 0 {
                    let name = random.pick(&["m", "m", "m", "m", "le", "0"]);
                    opts = opts.const_label(name, random.pick(&LABEL_VALUES));
                }
                let keys = &random.pick(&[["z", "k"], ["z", "k"], ["z", "x"], ["k", "k"]]);
                let histogram = HistogramOpts::from(opts.clone()).buckets(random.bounds());
                Ok(match kind {
                    0 => Counter::with_opts(opts)
                        .map(|handle| Metric::Counter(handle.clone(), handle.local()))?,
                    1 => Metric::IntCounter(IntCounter::with_opts(opts)?),
                    2 => Metric::Gauge(Gauge::with_opts(opts)?),
                    3 => Metric::IntGauge(IntGauge::with_opts(opts)?),
                    4 => Histogram::with_opts(histogram)
                        .map(|handle| Metric::Histogram(handle.clone(), handle.local()))?,
                    5 => Metric::CounterVec(CounterVec::new(opts, keys)?),
                    6 => IntCounterVec::new(opts, keys)
                        .map(|handle| Metric::IntCounterVec(handle.clone(), handle.local()))?,
                    7 => Metric::GaugeVec(GaugeVec::new(opts, keys)?),
                    _ => HistogramVec::new(histogram, keys)
                        .map(|handle| Metric::HistogramVec(handle.clone(), handle.local()))?,
                })
            }

            fn collector(metric: &Metric) -> Box<dyn Collector> {
                match metric {
                    Metric::Counter(handle, _) => Box::new(handle.clone()),
                    Metric::IntCounter(handle) => Box::new(handle.clone()),
                    Metric::Gauge(handle) => Box::new(handle.clone()),
                    Metric::IntGauge(handle) => Box::new(handle.clone()),
                    Metric::Histogram(handle, _) => Box::new(handle.clone()),
                    Metric::CounterVec(handle) => Box::new(handle.clone()),
                    Metric::IntCounterVec(handle, _) => Box::new(handle.clone()),
                    Metric::GaugeVec(handle) => Box::new(handle.clone()),
                    Metric::HistogramVec(handle, _) => Box::new(handle.clone()),
                }
            }

            /// Applies one random operation. Returns the value that the operation read, or zero if
            /// it read nothing.
            fn update(metric: &mut Metric, random: &mut Random) -> Result<f64> {
                let (value, integer) = (random.value(), random.below(1000) as u64);
                let amount = if value.is_nan() { 1.0 } else { value.abs() };
                let values = &random.label_values()[..];
                let by_name = labels! {"z" => values[0], random.pick(&["k", "k", "x"]) => "1"};
                match (metric, random.below(12)) {
                    (Metric::Counter(handle, _), 0) => handle.reset(),
                    (Metric::Counter(handle, _), 1) => handle.inc(),
                    (Metric::Counter(handle, _), 2..4) => return Ok(handle.get()),
                    (Metric::Counter(_, local), 4..6) => local.inc_by(amount),
                    (Metric::Counter(_, local), 6) => local.flush(),
                    (Metric::Counter(_, local), 7) => return Ok(local.get() + local.clone().get()),
                    (Metric::Counter(handle, _), _) => handle.inc_by(amount),
                    (Metric::IntCounter(handle), 0) => handle.reset(),
                    (Metric::IntCounter(handle), 1..4) => return Ok(handle.get() as f64),
                    (Metric::IntCounter(handle), 4) => {
                        std::thread::scope(|scope| drop(scope.spawn(|| handle.inc())));
                    }
                    (Metric::IntCounter(handle), _) => handle.inc_by(integer),
                    (Metric::Gauge(handle), 0..3) => handle.set(value),
                    (Metric::Gauge(handle), 3..6) => handle.sub(value),
                    (Metric::Gauge(handle), 6..9) => handle.inc(),
                    (Metric::Gauge(handle), _) => return Ok(handle.get()),
                    (Metric::IntGauge(handle), 0..3) => handle.set(integer as i64 - 500),
                    (Metric::IntGauge(handle), 3..6) => handle.add(integer as i64 - 500),
                    (Metric::IntGauge(handle), 6..9) => handle.dec(),
                    (Metric::IntGauge(handle), _) => return Ok(handle.get() as f64),
                    (Metric::Histogram(handle, _), 0) => return Ok(handle.get_sample_sum()),
                    (Metric::Histogram(handle, _), 1) => {
                        return Ok(handle.get_sample_count() as f64)
                    }
                    (Metric::Histogram(_, local), 2..4) => local.observe(value),
                    (Metric::Histogram(_, local), 4) => local.flush(),
                    (Metric::Histogram(handle, local), 5) => *local = handle.local(),
                    (Metric::Histogram(_, local), 6) => local.clear(),
                    (Metric::Histogram(handle, _), 7) => {
                        std::thread::scope(|scope| drop(scope.spawn(|| handle.observe(value))));
                    }
                    (Metric::Histogram(handle, _), _) => handle.observe(value),
                    (Metric::CounterVec(handle), 0) => handle.reset(),
                    (Metric::CounterVec(handle), 1..3) => handle.remove_label_values(values)?,
                    (Metric::CounterVec(handle), 3) => {
                        return Ok(handle.get_metric_with(&by_name)?.get())
                    }
                    (Metric::CounterVec(handle), _) => {
                        handle.get_metric_with_label_values(values)?.inc_by(amount);
                    }
                    (Metric::IntCounterVec(_, local), 0) => local.remove_label_values(values)?,
                    (Metric::IntCounterVec(_, local), 1..3) => local.flush(),
                    (Metric::IntCounterVec(handle, _), 3) => handle.remove_label_values(values)?,
                    (Metric::IntCounterVec(handle, local), _) => {
                        handle.get_metric_with_label_values(values)?.inc();
                        local.with_label_values(values).inc_by(integer);
                    }
                    (Metric::GaugeVec(handle), 0..3) => handle.remove(&by_name)?,
                    (Metric::GaugeVec(handle), _) => {
                        handle.get_metric_with_label_values(values)?.add(value)
                    }
                    (Metric::HistogramVec(_, local), 0) => local.remove_label_values(values)?,
                    (Metric::HistogramVec(_, local), 1..3) => local.flush(),
                    (Metric::HistogramVec(handle, local), _) => {
                        let series = handle.get_metric_with_label_values(values)?;
                        series.observe(value);
                        local.with_label_values(values).observe(amount);
                        return Ok(series.metric().get_histogram().get_sample_count() as f64);
                    }
                }
                Ok(0.0)
            }

            /// Describes a result for the log. The text of `Error::Msg` is left out, because it
            /// differs between the crates.
            fn outcome(result: Result<f64>) -> String {
                match result {
                    Ok(value) => format!("read {value}"),
                    Err(Error::Msg(_)) => "an error with a message".to_owned(),
                    Err(other) => format!("{other:?}: {other}"),
                }
            }

            let random = &mut Random { state: seed, is_exact };
            let prefix = random.pick(&[None, Some("app")]).map(str::to_owned);
            let labels = random.pick(&[None, Some("n1")]);
            let labels = labels.map(|node| labels! {"node".to_owned() => node.to_owned()});
            let registry = Registry::new_custom(prefix, labels).unwrap();
            let (mut metrics, mut log) = (Vec::new(), Vec::new());
            for step in 0..1_500 {
                let choice = random.below(100);
                let index = random.below(metrics.len().max(1));
                let result = match choice {
                    _ if choice < 4 || step < 30 || metrics.is_empty() => {
                        create(random).and_then(|new| {
                            metrics.push(new);
                            registry.register(collector(&metrics[metrics.len() - 1])).map(|()| 0.0)
                        })
                    }
                    4 => registry.unregister(collector(&metrics[index])).map(|()| 0.0),
                    5..7 => registry.register(collector(&metrics[index])).map(|()| 0.0),
                    _ => update(&mut metrics[index], random),
                };
                log.push(outcome(result));
                if step % 150 == 149 {
                    let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
                    log.extend(text.lines().map(str::to_owned));
                    #[cfg(feature = "protobuf")]
                    if is_exact {
                        let mut bytes = Vec::new();
                        ProtobufEncoder::new().encode(&registry.gather(), &mut bytes).unwrap();
                        log.push(format!("{bytes:02x?}"));
                    }
                }
            }
            log
        }
    };
}
runner!(ours13);
runner!(ours14);
runner!(real13);
runner!(real14);

/// Whether two lines differ only by a rounding error in their final number. The tolerance is too
/// small to hide a wrong count.
fn differs_only_by_rounding(ours: &str, real: &str) -> bool {
    let split = |line: &str| {
        let (start, number) = line.rsplit_once(' ')?;
        Some((start.to_owned(), number.parse::<f64>().ok()?))
    };
    let Some((our_start, our_number)) = split(ours) else { return false };
    let Some((real_start, real_number)) = split(real) else { return false };
    our_start == real_start && (our_number - real_number).abs() <= 1e-9
}

fn compare(ours: fn(u64, bool) -> Vec<String>, real: fn(u64, bool) -> Vec<String>) {
    let mut buckets = 0;
    for seed in 0..12 {
        let is_exact = seed % 2 == 0;
        let (ours, real) = (ours(seed, is_exact), real(seed, is_exact));
        for (index, (ours, real)) in ours.iter().zip(&real).enumerate() {
            let agree = ours == real || !is_exact && differs_only_by_rounding(ours, real);
            assert!(agree, "seed {seed}, line {index}:\nours: {ours}\nreal: {real}");
        }
        assert_eq!(ours.len(), real.len(), "seed {seed}");
        buckets += real.iter().filter(|line| line.contains("_bucket{")).count();
    }
    assert!(buckets > 1_000, "the operations created only {buckets} buckets");
}

#[test]
fn version_0_13_agrees_with_the_original() {
    compare(ours13, real13);
}

#[test]
fn version_0_14_agrees_with_the_original() {
    compare(ours14, real14);
}
