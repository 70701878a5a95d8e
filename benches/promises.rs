//! Costs that no other benchmark measures: `cargo bench --bench promises`.
//!
//! Criterion times snapshots of a million series, `/metrics/aggregated` and the way of an alert. The
//! first scrape of 100,000 series, the memory per thread and the growth of memory are each measured
//! in a fresh process.

use bench_harness::system::resident_bytes;
use bench_harness::{CountingAllocator, Place, Result, Sample, Tables, XorShift, fresh, median};
use std::hint::black_box;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Barrier, mpsc};
use std::time::Duration;
use tachometer::catalogue::raft::{Outcome, PeerMetrics, RaftMetrics, Rpc};
use tachometer::notify::{Notifier, Webhook};
use tachometer::query::Settings;
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{
    Counter, Engine, Gauge, Histogram, History, Listener, ManualClock, Registry, TextEncoder, Unit,
};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The name of a case that needs a fresh process, and the function that runs it.
type Case = (&'static str, fn() -> Result);

const FRESH_CASES: [Case; 4] = [
    ("first-scrape", first_scrape),
    ("threads-64", || many_threads(64)),
    ("threads-512", || many_threads(512)),
    ("events", memory_growth),
];

fn main() -> Result {
    if let Some(name) = fresh::case() {
        return FRESH_CASES.iter().find(|case| case.0 == name).ok_or("no such case")?.1();
    }
    let mut tables = Tables::from_args();
    aggregated_endpoint(&mut tables)?;
    alert_latency(&mut tables)?;
    snapshot_million_series(&mut tables)?;
    println!("{tables}");
    FRESH_CASES.iter().try_for_each(|(name, _)| fresh::run(name))
}

/// Has criterion time `call`, which measures one call and does its own preparation.
fn time(tables: &mut Tables, row: &str, mut call: impl FnMut() -> Sample) {
    let place = Place { table: "Snapshots, queries and alerts", row, column: "time" };
    tables.time(place, |calls| (0..calls).map(|_| call()).sum());
}

fn manual_engine(registry: &Registry) -> Result<(Engine, ManualClock)> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(registry).manual(&clock).own_metrics(false).start()?;
    Ok((engine, clock))
}

/// Times snapshots of a million counters, with different fractions of them updated between
/// snapshots.
fn snapshot_million_series(tables: &mut Tables) -> Result {
    const SERIES: usize = 1_000_000;
    let registry = Registry::new();
    let counter = |index: usize| {
        let metric = registry.metric(format!("sent_{}_total", index / 1_000), "To a peer.");
        metric.label("peer", (index % 1_000).to_string()).counter()
    };
    let counters = (0..SERIES).map(counter).collect::<Result<Vec<_>, _>>()?;
    let (engine, _clock) = manual_engine(&registry)?;
    // The first snapshot computes the order of the series, which later snapshots reuse.
    engine.refresh();
    let mut measure = |changed: &str, record: &mut dyn FnMut()| {
        time(tables, &format!("snapshot of a million counters, {changed} changed"), || {
            record();
            Sample::of(|| drop(engine.refresh()))
        });
    };
    let mut random = XorShift(0x9E37_79B9_7F4A_7C15);
    measure("all", &mut || counters.iter().for_each(Counter::inc));
    measure("a scattered 1 %", &mut || {
        (0..SERIES / 100).for_each(|_| counters[random.bits() as usize % SERIES].inc());
    });
    measure("none", &mut || ());
    Ok(())
}

/// Times an encoder's first scrape of 50,000 counters and 50,000 gauges with three labels each,
/// including the snapshot. It renders the names and labels, which later scrapes reuse.
fn first_scrape() -> Result {
    const SERIES: usize = 100_000;
    let registry = Registry::new();
    let mut series = Vec::new();
    for index in 0..SERIES / 2 {
        let metric_for = |name: &str| {
            let metric = registry.metric(name, "Of a node's peer.");
            let metric = metric.label("group", (index / 500).to_string());
            metric.label("peer", format!("n{}", index % 500)).label("zone", ["a", "b"][index % 2])
        };
        series.push((metric_for("messages_total").counter()?, metric_for("lag_seconds").gauge()?));
    }
    let (engine, _clock) = manual_engine(&registry)?;
    engine.refresh();
    for ((counter, gauge), index) in series.iter().zip(0..) {
        counter.add(1 + 7 * index);
        gauge.set(index as f64 / 8.0 + 1.0);
    }
    let (mut encoder, mut body) = (TextEncoder::new(), Vec::new());
    let scrape = Sample::of(|| encoder.encode(&engine.refresh(), black_box(&mut body)));
    println!("first scrape of {SERIES} series as text: {:?}", scrape.elapsed);
    Ok(())
}

/// Times `/metrics/aggregated` over five minutes of snapshots, one per second. A fifth of the
/// 1,000 series are histograms, and the rest counters and gauges.
fn aggregated_endpoint(tables: &mut Tables) -> Result {
    let registry = Registry::new();
    let metric = |name: &str, index: usize| {
        registry.metric(name, "Of a node.").label("at", index.to_string())
    };
    let mut counters: Vec<Counter> = Vec::new();
    let mut gauges: Vec<Gauge> = Vec::new();
    let mut histograms: Vec<Histogram> = Vec::new();
    for index in 0..1_000 {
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
    time(tables, "aggregated, 1,000 series over 5 minutes", || {
        Sample::of(|| _ = get(listener.local_addr(), "/metrics/aggregated").expect("a response"))
    });
    Ok(())
}

/// Requests `path`, and returns the whole response, including its headers.
fn get(address: SocketAddr, path: &str) -> Result<String> {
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
fn many_threads(threads: usize) -> Result {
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
    let mut seconds = Vec::new();
    let snapshot = || seconds.push(Sample::of(|| drop(engine.refresh())).elapsed.as_secs_f64());
    let bytes_with_threads = with_threads(threads, INTERVALS, record, snapshot, resident_bytes);
    for _ in 0..4 {
        drop(engine.refresh());
    }
    let mib = |bytes: u64| bytes.saturating_sub(initial_bytes) >> 20;
    let median = Duration::from_secs_f64(median(seconds));
    println!(
        "{threads} threads, 1,000 histograms, {INTERVALS} snapshots: median {median:?}; \
         {} MiB, {} MiB after the threads ended",
        mib(bytes_with_threads),
        mib(resident_bytes())
    );
    Ok(())
}

/// Measures memory growth over five million events (Raft writes), after a million for warm-up.
fn memory_growth() -> Result {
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
fn alert_latency(tables: &mut Tables) -> Result {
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
                        sender.send(()).unwrap_or_default();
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
    let mut is_broken = false;
    time(tables, "from the snapshot that triggers a rule to its webhook", || {
        counters.iter().for_each(Counter::inc);
        // The alert alternately fires and resolves, and both changes are sent to the webhook.
        is_broken = !is_broken;
        broken.set(f64::from(is_broken));
        clock.advance(Duration::from_secs(1));
        Sample::of(|| {
            engine.refresh();
            arrivals.recv_timeout(Duration::from_secs(60)).expect("a notification");
        })
    });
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
