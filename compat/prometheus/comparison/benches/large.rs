//! Memory and CPU time of a large program in three variants: with the original `prometheus` crate
//! (`real14`), with tachometer's replacement (`ours14`), and with the replacement and
//! `tachometer::start`.
//!
//! The program has 190,000 counters and 10,000 histograms of 25 bounds, which 64 threads update
//! about 100,000 times a second in all. Each variant runs in a fresh process. Linux only. Usage:
//! `large [SECONDS]`; the default is 60 for each variant.

use std::hint::black_box;
use std::process::Command;
use std::time::{Duration, Instant};

const VARIANTS: [&str; 3] = ["original", "patched", "monitored"];
const THREADS: usize = 64;

/// Returns the CPU seconds of the process ("self") or of the calling thread ("thread-self").
fn cpu_time(proc_entry: &str) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{proc_entry}/stat")).unwrap();
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    // The user and system times are the 12th and 13th fields after the command name, in hundredths
    // of a second.
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().unwrap() / 100.0).sum()
}

/// Returns a field of `/proc/self/status`, such as `VmRSS:`, in MiB.
fn memory_mib(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1024
}

/// Calls `read` repeatedly for three seconds, and returns the median and the longest time of a call
/// in nanoseconds. The times include reading the clock.
fn read_times(read: impl Fn() -> u64) -> (u128, u128) {
    let (started_at, mut times) = (Instant::now(), Vec::new());
    while started_at.elapsed() < Duration::from_secs(3) {
        for _ in 0..20 {
            let start = Instant::now();
            black_box(read());
            times.push(start.elapsed().as_nanos());
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    times.sort_unstable();
    (times[times.len() / 2], times[times.len() - 1])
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
        let initial_cpu_time = cpu_time("self");
        std::thread::sleep(Duration::from_secs($seconds));
        let cores_used = (cpu_time("self") - initial_cpu_time) / started_at.elapsed().as_secs_f64();
        println!(
            "  without scrapes: {} MiB, {:.1} % of a core",
            memory_mib("VmRSS:"),
            100.0 * cores_used
        );
        let reads = [
            ("get() on a hot counter", read_times(|| hot_counter.get())),
            ("get() on a cold counter", read_times(|| counters[counters.len() - 1].get())),
            ("get_sample_count(), hot", read_times(|| hot_histogram.get_sample_count())),
            ("get_sample_count(), cold", read_times(|| histograms[0].get_sample_count())),
        ];
        for (name, (median, longest)) in reads {
            println!("  {name}: median {median} ns, longest {} µs", longest / 1_000);
        }
        let initial_cpu_time = cpu_time("thread-self");
        for _ in 0..10 {
            // There are 190 counter vectors, 10 histogram vectors and the 2 hot series.
            assert!(black_box(gather()).len() >= 202);
            std::thread::sleep(Duration::from_millis(200));
        }
        let cpu_per_gather = (cpu_time("thread-self") - initial_cpu_time) / 10.0;
        println!(
            "  gather(): {cpu_per_gather:.3} s of CPU; peak with scrapes: {} MiB",
            memory_mib("VmHWM:")
        );
    }};
}

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    let seconds = arguments.first().map_or(60, |seconds| seconds.parse().expect("seconds"));
    match arguments.get(1).map(String::as_str) {
        Some("original") => run!(real14, seconds),
        Some("patched") => run!(ours14, seconds),
        Some(_) => {
            let monitor = tachometer::start("127.0.0.1:0").unwrap();
            run!(ours14, seconds);
            println!(
                "  history: {} MiB",
                monitor.history().map_or(0, |history| history.bytes() >> 20)
            );
            println!("  health: {:?}", monitor.health().report());
        }
        None => {
            for variant in VARIANTS {
                println!("{variant}");
                let mut child = Command::new(std::env::current_exe().unwrap());
                assert!(child.args([&seconds.to_string(), variant]).status().unwrap().success());
            }
        }
    }
}
