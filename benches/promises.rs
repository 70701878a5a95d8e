//! Costs that no other benchmark measures: snapshots of a million series, scrapes of 100,000,
//! `/metrics/aggregated`, memory per Raft group and per thread, memory growth, and alert latency.
//!
//! `cargo bench --bench promises` runs each case in a
//! fresh process. Name cases after `--` to run only those.

use bench_workloads::application::XorShift;
use bench_workloads::fresh::{self, resident_bytes};
use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use std::hint::black_box;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Barrier, mpsc};
use std::time::{Duration, Instant};
use tachometer::catalogue::raft::{Outcome, PeerMetrics, RaftMetrics, Rpc};
use tachometer::notify::{Notifier, Webhook};
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{
    Counter, Encoder, Engine, Gauge, Histogram, History, Listener, ManualClock, OpenMetricsEncoder,
    ProtobufEncoder, Registry, TextEncoder, Unit,
};

type BenchResult<T> = Result<T, Box<dyn std::error::Error>>;

/// The name of a case, and the function that runs it.
type Case = (&'static str, fn() -> BenchResult<()>);

const CASES: [Case; 10] = [
    ("cuts", snapshot_million_series),
    ("scrapes", scrape_100_000_series),
    ("aggregated-15", || aggregated_endpoint(15)),
    ("aggregated-1000", || aggregated_endpoint(1_000)),
    ("raft-groups", || raft_group_memory(1)),
    ("raft-groups-steady", || raft_group_memory(4)),
    ("threads-64", || many_threads(64)),
    ("threads-512", || many_threads(512)),
    ("events", memory_growth),
    ("alerts", alert_latency),
];

fn main() -> BenchResult<()> {
    if let Some(name) = fresh::case() {
        let Some((_, run)) = CASES.iter().find(|case| case.0 == name) else {
            let names: Vec<_> = CASES.iter().map(|case| case.0).collect();
            return Err(format!("unknown case {name}; choose from {}", names.join(", ")).into());
        };
        return run();
    }
    let mut names: Vec<String> = std::env::args().skip(1).filter(|a| !a.starts_with('-')).collect();
    if names.is_empty() {
        names.extend(CASES.map(|case| case.0.to_owned()));
    }
    for name in &names {
        fresh::run(name)?;
    }
    Ok(())
}

/// Returns the median and maximum time of `runs` calls.
fn time_calls(runs: usize, mut run: impl FnMut()) -> (Duration, Duration) {
    median_and_max((0..runs).map(|_| {
        let start = Instant::now();
        run();
        start.elapsed()
    }))
}

fn median_and_max(times: impl Iterator<Item = Duration>) -> (Duration, Duration) {
    let mut times: Vec<Duration> = times.collect();
    times.sort();
    (times[times.len() / 2], times[times.len() - 1])
}

fn manual_engine(registry: &Registry) -> BenchResult<(Engine, ManualClock)> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(registry).manual(&clock).own_metrics(false).start()?;
    Ok((engine, clock))
}

/// Times snapshots of a million counters, with different fractions of them updated between
/// snapshots.
fn snapshot_million_series() -> BenchResult<()> {
    const SERIES: usize = 1_000_000;
    let registry = Registry::new();
    let counter = |index: usize| {
        let metric = registry.metric(format!("sent_{}_total", index / 1_000), "To a peer.");
        metric.label("peer", (index % 1_000).to_string()).counter()
    };
    let counters = (0..SERIES).map(counter).collect::<Result<Vec<_>, _>>()?;
    let (engine, _clock) = manual_engine(&registry)?;
    let measure_snapshots = |description: &str, record: &mut dyn FnMut()| {
        let mut times: Vec<Duration> = (0..41)
            .map(|_| {
                record();
                time_calls(1, || drop(engine.refresh())).0
            })
            .collect();
        times.sort();
        println!(
            "cut of {SERIES} series, {description:<22} median {:?}, least {:?}",
            times[20], times[0]
        );
    };
    let mut random = 1_u64;
    for _ in 0..3 {
        measure_snapshots("all recorded in:", &mut || counters.iter().for_each(Counter::inc));
        measure_snapshots("1 % of neighbours:", &mut || {
            counters[SERIES / 2..][..SERIES / 100].iter().for_each(Counter::inc)
        });
        measure_snapshots("1 % here and there:", &mut || {
            for _ in 0..SERIES / 100 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                counters[(random >> 33) as usize % SERIES].inc();
            }
        });
        measure_snapshots("none:", &mut || ());
    }
    Ok(())
}

/// Times scrapes of 50,000 counters and 50,000 gauges with three labels each, including the
/// snapshot.
fn scrape_100_000_series() -> BenchResult<()> {
    const SERIES: usize = 100_000;
    let registry = Registry::new();
    let mut series = Series::default();
    for index in 0..SERIES / 2 {
        let metric_for = |name: &str| {
            let metric = registry.metric(name, "Of a node's peer.");
            let metric = metric.label("group", (index / 500).to_string());
            metric.label("peer", format!("n{}", index % 500)).label("zone", ["a", "b"][index % 2])
        };
        series.counters.push(metric_for("messages_total").counter()?);
        series.gauges.push(metric_for("lag_seconds").gauge()?);
    }
    let mut scrapes = Scrapes::new(&registry, series);
    let mut body = Vec::new();
    let mut measure = |name: &str, encoder: &mut dyn Encoder| {
        let mut scrape = |change| {
            scrapes.time(1, change, |snapshot| {
                body.clear();
                encoder.encode(snapshot, black_box(&mut body));
            })
        };
        // An encoder's first scrape renders the names and labels, which later ones reuse.
        println!("{SERIES} series as {name:<11} first scrape: {:?}", scrape(ChangedShare::All));
        for change in ChangedShare::BOTH {
            let (median, max) = median_and_max((0..30).map(|_| scrape(change)));
            println!("{SERIES} series as {name:<11} {change}:  median {median:?}, max {max:?}");
        }
    };
    measure("text", &mut TextEncoder::new());
    measure("OpenMetrics", &mut OpenMetricsEncoder::new());
    measure("protobuf", &mut ProtobufEncoder::new());
    Ok(())
}

/// Times `/metrics/aggregated` over five minutes of snapshots, one per second. A fifth of the
/// series are histograms, and the rest counters and gauges.
fn aggregated_endpoint(series: usize) -> BenchResult<()> {
    let registry = Registry::new();
    let metric = |name: &str, index: usize| {
        registry.metric(name, "Of a node.").label("at", index.to_string())
    };
    let mut counters: Vec<Counter> = Vec::new();
    let mut gauges: Vec<Gauge> = Vec::new();
    let mut histograms: Vec<Histogram> = Vec::new();
    for index in 0..series {
        match index % 5 {
            0 | 1 => counters.push(metric("work_total", index).counter()?),
            2 | 3 => gauges.push(metric("level", index).gauge()?),
            _ => {
                histograms.push(metric("wait_seconds", index).unit(Unit::Nanoseconds).histogram()?)
            }
        }
    }
    let (engine, clock) = manual_engine(&registry)?;
    let history = Arc::new(History::builder().start(&engine)?);
    let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
    let listener = Listener::builder().query(history, settings).bind(&engine, "127.0.0.1:0")?;
    // The constants are arbitrary, and only make the values vary.
    for step in 0..600u64 {
        for (series, factor) in counters.iter().zip(1..) {
            series.add(step % 17 * factor);
        }
        for (series, factor) in gauges.iter().zip(1..) {
            series.set((step * factor % 101) as f64);
        }
        for (series, factor) in histograms.iter().zip(1..) {
            for observation in 0..10 {
                series.record((step * 7_919 + observation * factor * 104_729) % 900_000);
            }
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let mut response_bytes = 0;
    let mut last_error = None;
    let (median, max) =
        time_calls(100, || match get(listener.local_addr(), "/metrics/aggregated") {
            Ok(response) => response_bytes = response.len(),
            Err(error) => last_error = Some(error),
        });
    if let Some(error) = last_error {
        return Err(error);
    }
    println!(
        "/metrics/aggregated, {series} series, 5 minutes, {response_bytes} bytes: median {median:?}, max {max:?}"
    );
    Ok(())
}

/// Requests `path`, and returns the whole response, including its headers.
fn get(address: SocketAddr, path: &str) -> BenchResult<String> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    if response.starts_with("HTTP/1.1 200") { Ok(response) } else { Err(response.into()) }
}

/// Records the metrics of the write at `log_index` on a group's leader. The constants are
/// arbitrary, and only make the values vary.
fn record_write(raft: &RaftMetrics, peers: &[PeerMetrics], log_index: u64) {
    raft.proposals.at(Outcome::Ok).inc();
    raft.commit_latency.record(200_000 + log_index * 7_919 % 900_000);
    raft.apply_duration.record(3_000 + log_index * 31 % 9_000);
    raft.log_append_duration.record(20_000 + log_index * 997 % 90_000);
    raft.commit_batch.record(1 + log_index % 32);
    raft.rpc_duration.at(Rpc::AppendEntries).record(90_000 + log_index * 577 % 400_000);
    for peer in peers {
        peer.append_entries_sent.inc();
        peer.append_entries_sent_bytes.add(300);
        peer.requests(Rpc::AppendEntries).ok.inc();
        peer.matched_index.set(log_index as f64);
        peer.lag_entries.set((log_index % 3) as f64);
    }
    raft.commit_index.set(log_index as f64);
}

/// Measures the memory of 200 Raft groups of three nodes, without a history. Two threads record to
/// every group before each of `interval_count` snapshots.
///
/// Each thread's storage is double-buffered, so a thread that records in more than one interval
/// uses more memory.
fn raft_group_memory(interval_count: usize) -> BenchResult<()> {
    const GROUPS: usize = 200;
    let registry = Registry::new();
    let (engine, clock) = manual_engine(&registry)?;
    engine.refresh();
    let initial_bytes = resident_bytes();
    let mut groups = Vec::new();
    for group in 0..GROUPS {
        let scope = registry.scope([("group", group.to_string())])?;
        let raft = RaftMetrics::register(&scope)?;
        let peers = [raft.peer("n2"), raft.peer("n3")];
        groups.push((raft, peers));
    }
    let work = || {
        for (raft, peers) in &groups {
            for log_index in 0..1_000 {
                record_write(raft, peers, log_index);
            }
        }
    };
    let snapshot = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    };
    let final_bytes = with_threads(
        2,
        interval_count,
        |_| work(),
        snapshot,
        || {
            for _ in 0..2 {
                snapshot();
            }
            resident_bytes()
        },
    );
    println!(
        "{GROUPS} Raft groups of 3, {} series each, 2 threads, {interval_count} interval(s): {:.1} KB per group",
        engine.snapshot().series().count() / GROUPS,
        final_bytes.saturating_sub(initial_bytes) as f64 / GROUPS as f64 / 1000.0
    );
    Ok(())
}

/// In each interval, runs `record` on `threads` threads and then `snapshot` on the calling thread.
/// Then calls `finish` while the threads are still alive, and returns its result.
fn with_threads<T>(
    threads: usize,
    interval_count: usize,
    record: impl Fn(&mut XorShift) + Sync,
    mut snapshot: impl FnMut(),
    finish: impl FnOnce() -> T,
) -> T {
    let barrier = &Barrier::new(threads + 1);
    let record = &record;
    std::thread::scope(|scope| {
        for thread in 1..=threads as u64 {
            scope.spawn(move || {
                let mut random = XorShift(thread.wrapping_mul(0x9E37_79B9_7F4A_7C15));
                for _ in 0..interval_count {
                    record(&mut random);
                    // Wait for all threads to record, and then for the snapshot.
                    barrier.wait();
                    barrier.wait();
                }
                // Stay alive until `finish` has returned.
                barrier.wait();
            });
        }
        for _ in 0..interval_count {
            barrier.wait();
            snapshot();
            barrier.wait();
        }
        let result = finish();
        barrier.wait();
        result
    })
}

/// Measures memory and snapshot time with 1,000 histograms. Each thread records 10,000 latencies
/// between two snapshots, ten per histogram.
fn many_threads(threads: usize) -> BenchResult<()> {
    const INTERVALS: usize = 40;
    let registry = Registry::new();
    let (engine, _clock) = manual_engine(&registry)?;
    let initial_bytes = resident_bytes();
    let histogram = |index: usize| {
        let metric = registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        metric.label("at", index.to_string()).histogram()
    };
    let histograms = (0..1_000).map(histogram).collect::<Result<Vec<_>, _>>()?;
    let record = |random: &mut XorShift| {
        for series in histograms.iter().cycle().take(10_000) {
            series.record(random.latency_ns());
        }
    };
    let mut times = Vec::new();
    let snapshot = || times.push(time_calls(1, || drop(engine.refresh())).0);
    let bytes_with_threads = with_threads(threads, INTERVALS, record, snapshot, resident_bytes);
    for _ in 0..4 {
        drop(engine.refresh());
    }
    let mib = |bytes: u64| bytes.saturating_sub(initial_bytes) >> 20;
    let (median, max) = median_and_max(times.into_iter());
    println!(
        "{threads} threads, 1,000 histograms, {INTERVALS} snapshots: median {median:?}, max {max:?}; {} MiB, {} MiB after the \
         threads ended",
        mib(bytes_with_threads),
        mib(resident_bytes())
    );
    Ok(())
}

/// Measures memory growth over five million events (Raft writes), after a million for warm-up.
fn memory_growth() -> BenchResult<()> {
    let registry = Registry::new();
    let (engine, clock) = manual_engine(&registry)?;
    let raft = RaftMetrics::register(&registry)?;
    let peers = [raft.peer("n2"), raft.peer("n3")];
    let mut log_index = 0;
    let mut record_million = || {
        for _ in 0..100 {
            for _ in 0..10_000 {
                log_index += 1;
                record_write(&raft, &peers, log_index);
            }
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
    };
    record_million();
    let initial_bytes = resident_bytes();
    for _ in 0..5 {
        record_million();
    }
    println!(
        "five million events after the first million: {} bytes more resident",
        resident_bytes().saturating_sub(initial_bytes)
    );
    Ok(())
}

/// Times an alert from the start of the snapshot that triggers it until the webhook receives it,
/// with 10,000 other series in the registry.
fn alert_latency() -> BenchResult<()> {
    let registry = Registry::new();
    let counters = (0..10_000).map(|index| {
        registry.metric("work_total", "Of a node.").label("at", index.to_string()).counter()
    });
    let counters = counters.collect::<Result<Vec<Counter>, _>>()?;
    let broken: Gauge = registry.gauge("broken", "Whether it is.")?;
    let (engine, clock) = manual_engine(&registry)?;
    let history = History::builder().start(&engine)?;

    let receiver = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/", receiver.local_addr()?);
    let (sender, arrivals) = mpsc::channel();
    std::thread::spawn(move || -> std::io::Result<()> {
        for stream in receiver.incoming() {
            let mut stream = stream?;
            let sender = sender.clone();
            // Use a thread per connection, because the notifier may keep connections open.
            std::thread::spawn(move || -> std::io::Result<()> {
                let mut bytes = Vec::new();
                let mut buffer = [0; 4096];
                loop {
                    let read = stream.read(&mut buffer)?;
                    if read == 0 {
                        return Ok(());
                    }
                    bytes.extend_from_slice(&buffer[..read]);
                    if is_complete_request(&bytes) {
                        sender.send(Instant::now()).unwrap_or_default();
                        bytes.clear();
                        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")?;
                    }
                }
            });
        }
        Ok(())
    });

    let notifier = Arc::new(Notifier::builder(&engine).handler("hook", Webhook::new(url)).start()?);
    let file = "groups: [{name: g, rules: [{alert: Broken, expr: broken > 0}]}]";
    let file = RuleFile::parse("rules.yml", file)?;
    let _rules = RuleManager::builder().file(file).observer(notifier).start(&engine, &history)?;
    let mut times = Vec::new();
    for round in 0..100u32 {
        for counter in &counters {
            counter.inc();
        }
        // The alert alternately fires and resolves, and both changes are sent to the webhook.
        broken.set(f64::from((round + 1) % 2));
        clock.advance(Duration::from_secs(1));
        let start = Instant::now();
        engine.refresh();
        times.push(arrivals.recv_timeout(Duration::from_secs(60))?.duration_since(start));
    }
    let (median, max) = median_and_max(times.into_iter());
    println!(
        "a generation of 10,001 series that meets a rule, to the webhook that has it: median {median:?}, max {max:?}"
    );
    Ok(())
}

/// Returns `true` if `bytes` holds a complete request, including its body.
fn is_complete_request(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes).to_lowercase();
    let Some((head, body)) = text.split_once("\r\n\r\n") else { return false };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    length
        .and_then(|length| length.trim().parse().ok())
        .is_some_and(|length: usize| body.len() >= length)
}
