//! Targets that no other benchmark covers: snapshots of a million series, scrapes of 100,000, `/metrics/aggregated`, memory per
//! Raft group and per thread, memory growth, and alert latency.
//!
//! `cargo bench --bench promises --features http,history,notify,promql,rules` runs each case in a fresh process. Name
//! cases after `--` to run only those.

use bench_workloads::application::XorShift;
use bench_workloads::fresh::{self, resident_bytes};
use bench_workloads::scrape::{Change, Scrapes, Series};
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

type Outcomes<T> = Result<T, Box<dyn std::error::Error>>;

type Case = (&'static str, fn() -> Outcomes<()>);

const CASES: [Case; 10] = [
    ("cuts", million),
    ("scrapes", export),
    ("aggregated-15", || aggregated(15)),
    ("aggregated-1000", || aggregated(1_000)),
    ("raft-groups", || raft_groups(1)),
    ("raft-groups-steady", || raft_groups(4)),
    ("threads-64", || threads(64)),
    ("threads-512", || threads(512)),
    ("events", events),
    ("alerts", alerts),
];

fn main() -> Outcomes<()> {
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
    Ok(names.iter().try_for_each(|name| fresh::run(name))?)
}

/// The median and the maximum time of `runs` calls.
fn timed(runs: usize, mut run: impl FnMut()) -> (Duration, Duration) {
    median_and_max((0..runs).map(|_| {
        let began = Instant::now();
        run();
        began.elapsed()
    }))
}

fn median_and_max(times: impl Iterator<Item = Duration>) -> (Duration, Duration) {
    let mut times: Vec<Duration> = times.collect();
    times.sort();
    (times[times.len() / 2], times[times.len() - 1])
}

fn by_hand(registry: &Registry) -> Outcomes<(Engine, ManualClock)> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(registry).manual(&clock).own_metrics(false).start()?;
    Ok((engine, clock))
}

/// A cut of as many counters as there may be, by how many were recorded in since the last.
fn million() -> Outcomes<()> {
    const SERIES: usize = 1_000_000;
    let registry = Registry::new();
    let counter = |at: usize| {
        let metric = registry.metric(format!("sent_{}_total", at / 1_000), "To a peer.");
        metric.label("peer", (at % 1_000).to_string()).counter()
    };
    let counters = (0..SERIES).map(counter).collect::<Result<Vec<_>, _>>()?;
    let (engine, _clock) = by_hand(&registry)?;
    let cut = |recorded: &str, record: &mut dyn FnMut()| {
        let mut took: Vec<Duration> = (0..41)
            .map(|_| {
                record();
                timed(1, || drop(engine.refresh())).0
            })
            .collect();
        took.sort();
        println!(
            "cut of {SERIES} series, {recorded:<22} median {:?}, least {:?}",
            took[20], took[0]
        );
    };
    let mut random = 1_u64;
    for _ in 0..3 {
        cut("all recorded in:", &mut || counters.iter().for_each(Counter::inc));
        cut("1 % of neighbours:", &mut || {
            counters[SERIES / 2..][..SERIES / 100].iter().for_each(Counter::inc)
        });
        cut("1 % here and there:", &mut || {
            for _ in 0..SERIES / 100 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                counters[(random >> 33) as usize % SERIES].inc();
            }
        });
        cut("none:", &mut || ());
    }
    Ok(())
}

/// Scrapes of 50,000 counters and 50,000 gauges with three labels each, including the snapshot.
fn export() -> Outcomes<()> {
    const SERIES: usize = 100_000;
    let registry = Registry::new();
    let mut series = Series::default();
    for at in 0..SERIES / 2 {
        let of = |name: &str| {
            let metric = registry.metric(name, "Of a node's peer.");
            let metric = metric.label("group", (at / 500).to_string());
            metric.label("peer", format!("n{}", at % 500)).label("zone", ["a", "b"][at % 2])
        };
        series.counters.push(of("messages_total").counter()?);
        series.gauges.push(of("lag_seconds").gauge()?);
    }
    let (mut scrapes, mut page) = (Scrapes::new(&registry, series), Vec::new());
    let mut show = |name: &str, encoder: &mut dyn Encoder| {
        let mut scrape = |change| {
            scrapes.time(1, change, |snapshot| {
                page.clear();
                encoder.encode(snapshot, black_box(&mut page));
            })
        };
        // An encoder's first scrape renders the names and labels, which later ones reuse.
        println!("{SERIES} series as {name:<11} first scrape: {:?}", scrape(Change::All));
        for change in Change::BOTH {
            let (median, max) = median_and_max((0..30).map(|_| scrape(change)));
            println!("{SERIES} series as {name:<11} {change}:  median {median:?}, max {max:?}");
        }
    };
    show("text", &mut TextEncoder::new());
    show("OpenMetrics", &mut OpenMetricsEncoder::new());
    show("protobuf", &mut ProtobufEncoder::new());
    Ok(())
}

/// Counters, gauges and histograms (one in five) over five minutes of generations each second.
fn aggregated(series: usize) -> Outcomes<()> {
    let registry = Registry::new();
    let metric =
        |name: &str, at: usize| registry.metric(name, "Of a node.").label("at", at.to_string());
    let (mut counters, mut gauges, mut waits): (Vec<Counter>, Vec<Gauge>, Vec<Histogram>) =
        Default::default();
    for at in 0..series {
        match at % 5 {
            0 | 1 => counters.push(metric("work_total", at).counter()?),
            2 | 3 => gauges.push(metric("level", at).gauge()?),
            _ => waits.push(metric("wait_seconds", at).unit(Unit::Nanoseconds).histogram()?),
        }
    }
    let (engine, clock) = by_hand(&registry)?;
    let history = Arc::new(History::builder().start(&engine)?);
    let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
    let listener = Listener::builder().query(history, settings).bind(&engine, "127.0.0.1:0")?;
    for step in 0..600u64 {
        counters.iter().zip(1..).for_each(|(one, by)| one.add(step % 17 * by));
        gauges.iter().zip(1..).for_each(|(one, by)| one.set((step * by % 101) as f64));
        for (one, by) in waits.iter().zip(1..) {
            (0..10).for_each(|more| one.record((step * 7_919 + more * by * 104_729) % 900_000));
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let mut length = 0;
    let mut failed = None;
    let (median, most) = timed(100, || match get(listener.local_addr(), "/metrics/aggregated") {
        Ok(page) => length = page.len(),
        Err(error) => failed = Some(error),
    });
    if let Some(error) = failed {
        return Err(error);
    }
    println!(
        "/metrics/aggregated, {series} series, 5 minutes, {length} bytes: median {median:?}, max {most:?}"
    );
    Ok(())
}

fn get(address: SocketAddr, path: &str) -> Outcomes<String> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    if answer.starts_with("HTTP/1.1 200") { Ok(answer) } else { Err(answer.into()) }
}

/// What a group's leader records of one write.
fn write(raft: &RaftMetrics, peers: &[PeerMetrics], at: u64) {
    raft.proposals.at(Outcome::Ok).inc();
    raft.commit_latency.record(200_000 + at * 7_919 % 900_000);
    raft.apply_duration.record(3_000 + at * 31 % 9_000);
    raft.log_append_duration.record(20_000 + at * 997 % 90_000);
    raft.commit_batch.record(1 + at % 32);
    raft.rpc_duration.at(Rpc::AppendEntries).record(90_000 + at * 577 % 400_000);
    for peer in peers {
        peer.append_entries_sent.inc();
        peer.append_entries_sent_bytes.add(300);
        peer.requests(Rpc::AppendEntries).ok.inc();
        peer.matched_index.set(at as f64);
        peer.lag_entries.set((at % 3) as f64);
    }
    raft.commit_index.set(at as f64);
}

/// Memory of 200 groups of three nodes, without history. Two threads record to all of them, in each of `intervals` intervals.
///
/// Shards are double-buffered, so a thread that records in more than one interval uses more memory.
fn raft_groups(intervals: usize) -> Outcomes<()> {
    const GROUPS: usize = 200;
    let registry = Registry::new();
    let (engine, clock) = by_hand(&registry)?;
    engine.refresh();
    let before = resident_bytes();
    let mut groups = Vec::new();
    for group in 0..GROUPS {
        let scope = registry.scope([("group", group.to_string())])?;
        let raft = RaftMetrics::register(&scope)?;
        let peers = [raft.peer("n2"), raft.peer("n3")];
        groups.push((raft, peers));
    }
    let work = || {
        for (raft, peers) in &groups {
            (0..1_000).for_each(|at| write(raft, peers, at));
        }
    };
    let snapshot = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    };
    let after = with_threads(
        2,
        intervals,
        |_| work(),
        snapshot,
        || {
            (0..2).for_each(|_| snapshot());
            resident_bytes()
        },
    );
    println!(
        "{GROUPS} Raft groups of 3, {} series each, 2 threads, {intervals} interval(s): {:.1} KB per group",
        engine.snapshot().series().count() / GROUPS,
        after.saturating_sub(before) as f64 / GROUPS as f64 / 1000.0
    );
    Ok(())
}

/// Alternates `record` on each of `threads` threads with `snapshot` on this one. Calls `finish` while the threads are still alive.
fn with_threads<T>(
    threads: usize,
    intervals: usize,
    record: impl Fn(&mut XorShift) + Sync,
    mut snapshot: impl FnMut(),
    finish: impl FnOnce() -> T,
) -> T {
    let (barrier, record) = (&Barrier::new(threads + 1), &record);
    std::thread::scope(|scope| {
        for thread in 1..=threads as u64 {
            scope.spawn(move || {
                let mut random = XorShift(thread.wrapping_mul(0x9E37_79B9_7F4A_7C15));
                for _ in 0..intervals {
                    record(&mut random);
                    barrier.wait();
                    barrier.wait();
                }
                barrier.wait();
            });
        }
        for _ in 0..intervals {
            barrier.wait();
            snapshot();
            barrier.wait();
        }
        let result = finish();
        barrier.wait();
        result
    })
}

/// Memory and snapshot time with 1,000 histograms. Each thread records 10,000 latencies between two snapshots, ten per histogram.
fn threads(threads: usize) -> Outcomes<()> {
    const INTERVALS: usize = 40;
    let registry = Registry::new();
    let (engine, _clock) = by_hand(&registry)?;
    let before = resident_bytes();
    let histogram = |at: usize| {
        let metric = registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        metric.label("at", at.to_string()).histogram()
    };
    let histograms = (0..1_000).map(histogram).collect::<Result<Vec<_>, _>>()?;
    let record = |random: &mut XorShift| {
        histograms.iter().cycle().take(10_000).for_each(|one| one.record(random.latency_ns()));
    };
    let mut times = Vec::new();
    let snapshot = || times.push(timed(1, || drop(engine.refresh())).0);
    let alive = with_threads(threads, INTERVALS, record, snapshot, resident_bytes);
    (0..4).for_each(|_| drop(engine.refresh()));
    let mib = |bytes: u64| bytes.saturating_sub(before) >> 20;
    let (median, max) = median_and_max(times.into_iter());
    println!(
        "{threads} threads, 1,000 histograms, {INTERVALS} snapshots: median {median:?}, max {max:?}; {} MiB, {} MiB after the \
         threads ended",
        mib(alive),
        mib(resident_bytes())
    );
    Ok(())
}

/// A million events more, after a million.
fn events() -> Outcomes<()> {
    let registry = Registry::new();
    let (engine, clock) = by_hand(&registry)?;
    let raft = RaftMetrics::register(&registry)?;
    let peers = [raft.peer("n2"), raft.peer("n3")];
    let mut at = 0;
    let mut million = || {
        for _ in 0..100 {
            (0..10_000).for_each(|_| {
                at += 1;
                write(&raft, &peers, at);
            });
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
    };
    million();
    let before = resident_bytes();
    for _ in 0..5 {
        million();
    }
    println!(
        "five million events after the first million: {} bytes more resident",
        resident_bytes().saturating_sub(before)
    );
    Ok(())
}

/// From the moment at which a generation is asked for that meets a rule, until the webhook has the alert: 10,000 other series
/// beside it.
fn alerts() -> Outcomes<()> {
    let registry = Registry::new();
    let others = (0..10_000).map(|at| {
        registry.metric("work_total", "Of a node.").label("at", at.to_string()).counter()
    });
    let others = others.collect::<Result<Vec<Counter>, _>>()?;
    let broken: Gauge = registry.gauge("broken", "Whether it is.")?;
    let (engine, clock) = by_hand(&registry)?;
    let history = History::builder().start(&engine)?;
    let receiver = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/", receiver.local_addr()?);
    let (said, heard) = mpsc::channel();
    std::thread::spawn(move || -> std::io::Result<()> {
        for stream in receiver.incoming() {
            let (mut stream, said) = (stream?, said.clone());
            // One thread for each connection: the notifier may keep it.
            std::thread::spawn(move || -> std::io::Result<()> {
                let (mut bytes, mut some) = (Vec::new(), [0; 4096]);
                loop {
                    let read = stream.read(&mut some)?;
                    if read == 0 {
                        return Ok(());
                    }
                    bytes.extend_from_slice(&some[..read]);
                    if is_whole(&bytes) {
                        said.send(Instant::now()).unwrap_or_default();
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
    let mut took = Vec::new();
    for at in 0..100u32 {
        others.iter().for_each(Counter::inc);
        // It fires and resolves in turn: both are told.
        broken.set(f64::from((at + 1) % 2));
        clock.advance(Duration::from_secs(1));
        let began = Instant::now();
        engine.refresh();
        took.push(heard.recv_timeout(Duration::from_secs(60))?.duration_since(began));
    }
    took.sort();
    println!(
        "a generation of 10,001 series that meets a rule, to the webhook that has it: median {:?}, max {:?}",
        took[took.len() / 2],
        took[took.len() - 1]
    );
    Ok(())
}

/// Whether a request is here with its body.
fn is_whole(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes).to_lowercase();
    let Some((head, body)) = text.split_once("\r\n\r\n") else { return false };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    length
        .and_then(|length| length.trim().parse().ok())
        .is_some_and(|length: usize| body.len() >= length)
}
