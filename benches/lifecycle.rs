//! What series cost outside the steady loop, beside the `prometheus` crate: creating them, ending
//! them, and recording in them from many threads that are not prepared.
//!
//! Each figure is the median of several fresh processes. It is the CPU time or the peak memory of
//! the whole process, up to the end of one text scrape. The library `nothing` shows the cost of the
//! workload itself. An argument multiplies the number of series or threads:
//! `cargo bench --bench lifecycle -- 10`.

use bench_harness::fresh::Comparison;
use bench_harness::system::Usage;
use std::hint::black_box;
use std::time::Duration;
use std::{env, thread};
use tachometer::{Buckets, Counter, Encoder, Engine, FamilyOf, Registry, TextEncoder, Timing};

const SCENES: [(&str, Scene); 4] = [
    ("counters", Scene::Counters),
    ("histograms", Scene::Histograms),
    ("peers", Scene::Peers),
    ("threads", Scene::Threads),
];
const LIBRARIES: [(&str, Start); 3] = [
    ("nothing", || Box::new(Nothing)),
    ("prometheus", || Box::new(Prometheus::new().expect("valid metrics"))),
    ("tachometer", || Box::new(Tachometer::new().expect("valid metrics"))),
];
const ROUNDS: usize = 5;
/// The limit of each family, which allows a scale of 100.
const SERIES_LIMIT: usize = 10_000_000;
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum Scene {
    Counters,
    Histograms,
    Peers,
    Threads,
}

type Start = fn() -> Box<dyn Metrics>;

/// A counter and a histogram with eleven bounds, each with a series for every peer.
trait Metrics: Sync {
    fn count(&self, peer: &str);
    fn time(&self, peer: &str, duration: Duration);
    fn remove(&self, peer: &str);
    /// Returns `None` if nothing is recorded.
    fn scrape(&self) -> Option<Vec<u8>>;
}

struct Nothing;

impl Metrics for Nothing {
    fn count(&self, peer: &str) {
        black_box(peer);
    }
    fn time(&self, peer: &str, duration: Duration) {
        black_box((peer, duration));
    }
    fn remove(&self, peer: &str) {
        black_box(peer);
    }
    fn scrape(&self) -> Option<Vec<u8>> {
        None
    }
}

struct Prometheus {
    calls: prometheus::IntCounterVec,
    durations: prometheus::HistogramVec,
}

impl Prometheus {
    fn new() -> prometheus::Result<Self> {
        Ok(Prometheus {
            calls: prometheus::register_int_counter_vec!("calls_total", "Calls.", &["peer"])?,
            durations: prometheus::register_histogram_vec!("call_seconds", "Calls.", &["peer"])?,
        })
    }
}

impl Metrics for Prometheus {
    fn count(&self, peer: &str) {
        self.calls.with_label_values(&[peer]).inc();
    }
    fn time(&self, peer: &str, duration: Duration) {
        self.durations.with_label_values(&[peer]).observe(duration.as_secs_f64());
    }
    fn remove(&self, peer: &str) {
        // The first peers to leave have never come.
        _ = self.calls.remove_label_values(&[peer]);
        _ = self.durations.remove_label_values(&[peer]);
    }
    fn scrape(&self) -> Option<Vec<u8>> {
        let text = prometheus::TextEncoder::new().encode_to_string(&prometheus::gather());
        Some(text.expect("the metrics are valid").into_bytes())
    }
}

struct Tachometer {
    engine: Engine,
    calls: FamilyOf<Counter, &'static str>,
    durations: FamilyOf<Timing, &'static str>,
}

impl Tachometer {
    fn new() -> Result<Self, tachometer::Error> {
        let metric =
            |name| Registry::global().metric(name, "Calls.").keys(["peer"]).limit(SERIES_LIMIT);
        let bounds = Buckets::Fixed(Buckets::PROMETHEUS);
        Ok(Tachometer {
            engine: Engine::builder().start()?,
            calls: metric("calls_total").family_of()?,
            durations: metric("call_seconds").buckets(bounds).family_of()?,
        })
    }
}

impl Metrics for Tachometer {
    fn count(&self, peer: &str) {
        self.calls.at(peer).inc();
    }
    fn time(&self, peer: &str, duration: Duration) {
        self.durations.at(peer).record(duration);
    }
    fn remove(&self, peer: &str) {
        self.calls.remove(peer);
        self.durations.remove(peer);
    }
    fn scrape(&self) -> Option<Vec<u8>> {
        Some(TextEncoder::new().to_vec(&self.engine.refresh()))
    }
}

fn address(peer: usize) -> String {
    let [.., high, middle, low] = peer.to_be_bytes();
    format!("10.{high}.{middle}.{low}:7000")
}

/// Returns a duration from 20 µs to 200 ms, which jumps about as `call` rises.
fn duration(call: usize) -> Duration {
    Duration::from_micros(20) * (1 + call as u32 * 61 % 100).pow(2)
}

/// Returns the number of series that are left.
fn play(scene: Scene, scale: usize, metrics: &dyn Metrics) -> usize {
    let call = |peer: &str, number| {
        metrics.count(peer);
        metrics.time(peer, duration(number));
    };
    match scene {
        Scene::Counters => {
            (0..100_000 * scale).for_each(|peer| metrics.count(&address(peer)));
            100_000 * scale
        }
        Scene::Histograms => {
            for number in 0..100_000 * scale {
                metrics.time(&address(number % (10_000 * scale)), duration(number / 7));
            }
            10_000 * scale
        }
        // A hundred peers exist at a time, and 15,000 come and go within three seconds.
        Scene::Peers => {
            for peer in 0..15_000 * scale {
                call(&address(peer + 100), peer);
                metrics.remove(&address(peer));
                if (peer + 1) % (500 * scale) == 0 {
                    thread::sleep(PAUSE);
                }
            }
            2 * 100
        }
        // Each thread makes 3,000 calls to 200 peers within three seconds.
        Scene::Threads => thread::scope(|scope| {
            for thread in 0..128 * scale {
                scope.spawn(move || {
                    let peers = Vec::from_iter((0..200).map(address));
                    for number in 0..3_000 {
                        call(&peers[(31 * number + thread) % peers.len()], number + thread);
                        if (number + 1) % 100 == 0 {
                            thread::sleep(PAUSE);
                        }
                    }
                });
            }
            2 * 200
        }),
    }
}

/// Returns the CPU time in milliseconds and the peak memory in MiB.
///
/// # Panics
///
/// If the scrape lacks a series, because a library that refuses some would seem cheaper.
fn measure(scene: Scene, scale: usize, start: Start) -> [f64; 2] {
    // The process ends without dropping the metrics, as a server does.
    let metrics = Box::leak(start());
    let expected = play(scene, scale, metrics);
    let scrape = metrics.scrape();
    let usage = Usage::of_process();
    if let Some(scrape) = scrape {
        let prefixes = [&b"calls_total{peer="[..], b"call_seconds_count{peer="];
        let lines = scrape.split(|byte| *byte == b'\n');
        let series = lines.filter(|line| prefixes.iter().any(|it| line.starts_with(it))).count();
        assert!(series >= expected, "the scrape has {series} of {expected} series");
    }
    [usage.cpu_seconds * 1e3, usage.peak_resident_kib as f64 / 1024.0]
}

fn main() -> bench_harness::Result {
    let scale = env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1);
    let columns = [("cpu_ms", 0), ("peak_MiB", 1)];
    Comparison { columns, scenarios: &SCENES, libraries: &LIBRARIES, rounds: ROUNDS }
        .run(|scene, start| Some(measure(scene, scale, start)))
}
