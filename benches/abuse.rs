//! The cost of an update while clients abuse the listener.
//!
//! Times are the recording thread's own CPU time, so they show interference with that thread but
//! not the CPU time that other threads use.
//!
//! Each kind of abuse is interleaved with idle trials, and the ratio of each pair is reported.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{Counter, Engine, Histogram, Listener, Registry, Unit};

const TRIAL_PAIRS: usize = 15;
const UPDATES_PER_TRIAL: u64 = 40_000_000;

/// The nanoseconds per update in an idle trial and in the abuse trial that follows it.
struct TrialPair {
    idle_ns: f64,
    abuse_ns: f64,
}

/// Returns the CPU time of this thread.
fn thread_cpu_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writing, and every thread has this clock.
    let status = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    assert_eq!(status, 0, "{}", std::io::Error::last_os_error());
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Runs one trial, and returns the CPU nanoseconds per update. Every fourth update records a value
/// in the histogram.
fn ns_per_update(counters: &[Counter], latency: &Histogram) -> f64 {
    let start = thread_cpu_time();
    let mut value = 1_u64;
    for round in 0..UPDATES_PER_TRIAL / 4 {
        let first = (round as usize * 3) % (counters.len() - 3);
        counters[first].inc();
        counters[first + 1].inc();
        counters[first + 2].inc();
        // A linear congruential generator. Its top 16 bits vary the recorded value.
        value = value.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        latency.record(1_000 + (value >> 48));
    }
    (thread_cpu_time() - start).as_nanos() as f64 / UPDATES_PER_TRIAL as f64
}

/// Performs one step of the given kind of abuse. `slow_clients` holds the connections that stay
/// open between steps.
fn abuse(kind: &str, step: usize, address: SocketAddr, slow_clients: &mut Vec<TcpStream>) {
    let connect = || TcpStream::connect(address);
    match kind {
        "1,000 clients, a byte a second" => {
            if slow_clients.len() < 1_000 {
                let Ok(client) = connect() else { return };
                let _ = client.set_nonblocking(true);
                return slow_clients.push(client);
            }
            let request = b"GET /metrics HTTP/1.1\r\nHost: slow\r\n\r\n";
            let Some(client) = slow_clients.get_mut(step % 1_000) else { return };
            // The clients take turns to send their next byte. If the write fails, the listener has
            // disconnected the client, so reconnect it.
            if client.write(&request[step / 1_000 % request.len()..][..1]).is_err()
                && let Ok(reconnected) = connect()
            {
                let _ = reconnected.set_nonblocking(true);
                *client = reconnected;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        "garbage" => {
            let _ = connect().and_then(|mut client| client.write_all(&[0xA5; 65_536]));
        }
        "huge headers" => {
            let head = format!("GET / HTTP/1.1\r\nX: {}", "x".repeat(1 << 20));
            let _ = connect().and_then(|mut client| client.write_all(head.as_bytes()));
        }
        "requests cut off" => {
            let _ =
                connect().and_then(|mut client| client.write_all(b"GET /metrics HTTP/1.1\r\nHo"));
        }
        "scrapes in a row" => {
            let Ok(mut client) = connect() else { return };
            let request = b"GET /metrics HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n";
            let _ = client.write_all(request).and_then(|()| client.read_to_end(&mut Vec::new()));
        }
        other => unreachable!("{other}"),
    }
}

fn main() {
    let registry = Registry::new();
    let counter =
        |index| registry.counter(&format!("events_{index}_total"), "Events.").expect("a new name");
    let counters: Vec<Counter> = (0..64).map(counter).collect();
    let metric = registry.metric("wait_seconds", "Waits.").unit(Unit::Nanoseconds);
    let latency = metric.histogram().expect("a new name");
    let engine = Engine::builder().registry(&registry).start().expect("a fresh registry");
    let listener = Listener::bind(&engine, "127.0.0.1:0").expect("a port");
    let address = listener.local_addr();
    // Warm up.
    ns_per_update(&counters, &latency);

    println!("| abuse | steps | ns a record at rest | under abuse | ratio, median (quartiles) |");
    println!("|---|---:|---:|---:|---:|");
    let kinds = [
        "1,000 clients, a byte a second",
        "garbage",
        "huge headers",
        "requests cut off",
        "scrapes in a row",
    ];
    for kind in kinds {
        let (is_abusing, steps) = (AtomicBool::new(false), AtomicU64::new(0));
        let is_done = AtomicBool::new(false);
        let mut pairs = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut slow_clients = Vec::new();
                // Relaxed is enough, because the flags publish no other data.
                while !is_done.load(Ordering::Relaxed) {
                    if is_abusing.load(Ordering::Relaxed) {
                        let step = steps.fetch_add(1, Ordering::Relaxed);
                        abuse(kind, step as usize, address, &mut slow_clients);
                    } else {
                        slow_clients.clear();
                        std::thread::sleep(Duration::from_millis(1));
                    }
                }
            });
            for _ in 0..TRIAL_PAIRS {
                let idle_ns = ns_per_update(&counters, &latency);
                is_abusing.store(true, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(100));
                let abuse_ns = ns_per_update(&counters, &latency);
                pairs.push(TrialPair { idle_ns, abuse_ns });
                is_abusing.store(false, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(100));
            }
            is_done.store(true, Ordering::Relaxed);
        });
        let quantile = |value_of: fn(&TrialPair) -> f64, fraction: f64| {
            let mut values: Vec<f64> = pairs.iter().map(value_of).collect();
            values.sort_by(f64::total_cmp);
            values[((values.len() - 1) as f64 * fraction).round() as usize]
        };
        let ratio = |fraction| quantile(|pair| pair.abuse_ns / pair.idle_ns, fraction);
        println!(
            "| {kind} | {} | {:.2} | {:.2} | {:.3} ({:.3} to {:.3}) |",
            steps.load(Ordering::Relaxed),
            quantile(|pair| pair.idle_ns, 0.5),
            quantile(|pair| pair.abuse_ns, 0.5),
            ratio(0.5),
            ratio(0.25),
            ratio(0.75),
        );
    }
    drop(listener);
    engine.stop();
}
