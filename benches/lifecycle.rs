//! What series cost outside the steady loop, beside the `prometheus` crate: creating them, ending
//! them, and recording in them from many threads that are not prepared.
//!
//! Each figure is the median of several fresh processes. It is the CPU time or the peak memory of
//! the whole process, up to the end of one text scrape. The library `nothing` shows the cost of the
//! workload itself. An argument multiplies the number of series or threads:
//! `cargo bench --bench lifecycle -- 10`.

use bench_workloads::fresh;
use bench_workloads::system::Usage;
use std::hint::black_box;
use std::time::Duration;
use std::{env, io, thread};
use tachometer::{Buckets, Counter, Encoder, Engine, FamilyOf, Registry, TextEncoder, Timing};

const SCENES: [&str; 4] = ["counters", "histograms", "peers", "threads"];
const LIBRARIES: [&str; 3] = ["nothing", "prometheus", "tachometer"];
const ROUNDS: usize = 5;
const PAUSE: Duration = Duration::from_millis(100);

/// A counter and a histogram with eleven bounds, each with a series for every peer.
trait Metrics: Sync {
    fn count(&self, peer: &str);
    fn time(&self, peer: &str, duration: Duration);
    fn remove(&self, peer: &str);
    fn scrape(&self) -> Vec<u8>;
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
    fn scrape(&self) -> Vec<u8> {
        Vec::new()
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
    fn scrape(&self) -> Vec<u8> {
        let text = prometheus::TextEncoder::new().encode_to_string(&prometheus::gather());
        text.expect("the metrics are valid").into_bytes()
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
            |name| Registry::global().metric(name, "Calls.").keys(["peer"]).limit(1_000_000);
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
    fn scrape(&self) -> Vec<u8> {
        TextEncoder::new().to_vec(&self.engine.refresh())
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

fn play(scene: &str, scale: usize, metrics: &dyn Metrics) {
    let call = |peer: &str, number| {
        metrics.count(peer);
        metrics.time(peer, duration(number));
    };
    match scene {
        "counters" => (0..100_000 * scale).for_each(|peer| metrics.count(&address(peer))),
        "histograms" => {
            for number in 0..100_000 * scale {
                metrics.time(&address(number % (10_000 * scale)), duration(number / 7));
            }
        }
        // A hundred peers exist at a time, and 15,000 come and go within three seconds.
        "peers" => {
            for peer in 0..15_000 * scale {
                call(&address(peer + 100), peer);
                metrics.remove(&address(peer));
                if (peer + 1) % (500 * scale) == 0 {
                    thread::sleep(PAUSE);
                }
            }
        }
        // Each thread makes 3,000 calls to 200 peers within three seconds.
        _ => thread::scope(|scope| {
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
        }),
    }
    black_box(metrics.scrape());
}

fn main() -> io::Result<()> {
    let scale = env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1);
    if let Some(case) = fresh::case() {
        let (scene, library) = case.split_once('/').expect("the parent has joined them");
        // The process ends without dropping the metrics, as a server does.
        let metrics: &dyn Metrics = match library {
            "prometheus" => Box::leak(Box::new(Prometheus::new().map_err(io::Error::other)?)),
            "tachometer" => Box::leak(Box::new(Tachometer::new().map_err(io::Error::other)?)),
            _ => &Nothing,
        };
        play(scene, scale, metrics);
        let usage = Usage::of_process();
        print!("{:.0} {}", usage.cpu_seconds * 1e3, usage.peak_resident_kib);
        return Ok(());
    }

    println!("{:12}{:12}{:>8}{:>10}", "scene", "library", "cpu_ms", "peak_MiB");
    for scene in SCENES {
        let mut figures = LIBRARIES.map(|_| [Vec::new(), Vec::new()]);
        for _ in 0..ROUNDS {
            for (library, columns) in LIBRARIES.iter().zip(&mut figures) {
                let output = fresh::output(&format!("{scene}/{library}"))?;
                for (column, figure) in columns.iter_mut().zip(output.split(' ')) {
                    column.push(figure.parse::<u32>().map_err(io::Error::other)?);
                }
            }
        }
        for (library, columns) in LIBRARIES.iter().zip(figures) {
            let [cpu_ms, kib] = columns.map(|mut column| *column.select_nth_unstable(ROUNDS / 2).1);
            println!("{scene:12}{library:12}{cpu_ms:8}{:10.1}", f64::from(kib) / 1024.0);
        }
    }
    Ok(())
}
