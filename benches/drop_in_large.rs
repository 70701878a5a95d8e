//! Memory and CPU time of a large program in three variants: with the original `prometheus` crate,
//! with the drop-in, and with the drop-in and `tachometer::start`.
//!
//! The program has 190,000 counters and 10,000 histograms of 25 bounds, which 64 threads update
//! about 100,000 times a second in all. Each variant runs in a fresh process. Usage:
//! `cargo bench --bench drop_in_large [-- SECONDS]`; the default is 60 for each variant.

use bench_harness::system::{Usage, status_bytes};
use bench_harness::{fresh, median};
use std::hint::black_box;
use std::time::{Duration, Instant};

const VARIANTS: [&str; 3] = ["original", "patched", "monitored"];
const THREADS: usize = 64;

/// Calls `read` repeatedly for three seconds, and returns the median and the longest time of a call
/// in nanoseconds. The times include reading the clock.
fn read_times(read: impl Fn() -> u64) -> (f64, f64) {
    let (started_at, mut times) = (Instant::now(), Vec::new());
    while started_at.elapsed() < Duration::from_secs(3) {
        for _ in 0..20 {
            let start = Instant::now();
            black_box(read());
            times.push(start.elapsed().as_nanos() as f64);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let longest = times.iter().copied().fold(0.0, f64::max);
    (median(times), longest)
}

/// Runs the program with one of the crates, and prints its figures.
macro_rules! run {
    ($prometheus:ident, $seconds:expr) => {{
        use $prometheus::*;
        // A series that every thread updates often, which is the slowest kind to read.
        let hot_counter = register_int_counter!("hot_total", "Hot.").unwrap();
        let bounds = exponential_buckets(1e-5, 2.0, 25).unwrap();
        let hot_histogram = register_histogram!("hot_seconds", "Hot.", bounds.clone()).unwrap();
        let tenants: Vec<_> = (0..1_000).map(|tenant| format!("{tenant:032x}")).collect();
        let (mut counters, mut histograms) = (Vec::new(), Vec::new());
        for n in 0..190 {
            let family = register_int_counter_vec!(format!("op{n}_total"), "Ops.", &["tenant"]);
            let family = family.unwrap();
            counters.extend(tenants.iter().map(|tenant| family.with_label_values(&[tenant])));
        }
        for n in 0..10 {
            let name = format!("step{n}_seconds");
            let family = register_histogram_vec!(name, "Time.", &["tenant"], bounds.clone());
            let family = family.unwrap();
            histograms.extend(tenants.iter().map(|tenant| family.with_label_values(&[tenant])));
        }
        let (counters, histograms) = (&*counters.leak(), &*histograms.leak());
        for mut state in 0..THREADS {
            let hot = (hot_counter.clone(), hot_histogram.clone());
            std::thread::spawn(move || {
                loop {
                    for _ in 0..15 {
                        // A linear congruential generator picks the series and the value.
                        state = state.wrapping_mul(6364136223846793005);
                        state = state.wrapping_add(1442695040888963407);
                        let random = state >> 33;
                        counters[random % counters.len()].inc();
                        let value = (random % 9973) as f64 * 1e-6;
                        histograms[random % histograms.len()].observe(value);
                    }
                    hot.0.inc();
                    hot.1.observe(0.01);
                    std::thread::sleep(Duration::from_millis(20));
                }
            });
        }
        let started_at = Instant::now();
        let initial_cpu_time = Usage::of_process().cpu_seconds;
        std::thread::sleep(Duration::from_secs($seconds));
        let cpu_time = Usage::of_process().cpu_seconds - initial_cpu_time;
        let cores_used = cpu_time / started_at.elapsed().as_secs_f64();
        println!(
            "  without scrapes: {} MiB, {:.1} % of a core",
            status_bytes("VmRSS") >> 20,
            100.0 * cores_used
        );
        let reads = [
            ("get() on a hot counter", read_times(|| hot_counter.get())),
            ("get() on a cold counter", read_times(|| counters[counters.len() - 1].get())),
            ("get_sample_count(), hot", read_times(|| hot_histogram.get_sample_count())),
            ("get_sample_count(), cold", read_times(|| histograms[0].get_sample_count())),
        ];
        for (name, (median, longest)) in reads {
            println!("  {name}: median {median} ns, longest {:.0} µs", longest / 1e3);
        }
        let initial_cpu_time = Usage::of_thread().cpu_seconds;
        for _ in 0..10 {
            // There are 190 counter vectors, 10 histogram vectors and the 2 hot series.
            assert!(black_box(gather()).len() >= 202);
            std::thread::sleep(Duration::from_millis(200));
        }
        let cpu_per_gather = (Usage::of_thread().cpu_seconds - initial_cpu_time) / 10.0;
        println!(
            "  gather(): {cpu_per_gather:.3} s of CPU; peak with scrapes: {} MiB",
            status_bytes("VmHWM") >> 20
        );
    }};
}

fn main() -> bench_harness::Result {
    let seconds = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(60);
    match fresh::case().as_deref() {
        Some("original") => run!(prometheus, seconds),
        Some("patched") => run!(drop_in, seconds),
        Some(_) => {
            let monitor = tachometer::start("127.0.0.1:0")?;
            run!(drop_in, seconds);
            println!(
                "  history: {} MiB",
                monitor.history().map_or(0, |history| history.bytes() >> 20)
            );
            println!("  health: {:?}", monitor.health().report());
        }
        None => {
            for variant in VARIANTS {
                println!("{variant}");
                fresh::run(variant)?;
            }
        }
    }
    Ok(())
}
