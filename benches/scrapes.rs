//! The memory and CPU time of scrapes over HTTP, for 1,000 groups that each have a consensus probe:
//! `cargo bench --bench scrapes`. It needs Linux. Times include the snapshot, but not the client.

use bench_harness::system::{Usage, status_bytes};
use bench_harness::{Result, median};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Probe, Role};
use tachometer::{Engine, Listener, ManualClock, Registry};

const GROUPS: usize = 1_000;
const ROUNDS: usize = 7;
const TEXT: &str = "text/plain";
const OPENMETRICS: &str = "application/openmetrics-text";

/// Returns the CPU time of all other threads, in milliseconds.
fn server_cpu_ms() -> f64 {
    (Usage::of_process().cpu_seconds - Usage::of_thread().cpu_seconds) * 1e3
}

fn status_mb(field: &str) -> f64 {
    status_bytes(field) as f64 / 1e6
}

/// Prints the resident memory above `base_mb`, and its peak since the previous call.
fn print_memory(what: &str, base_mb: f64) -> Result {
    let (now, peak) = (status_mb("VmRSS") - base_mb, status_mb("VmHWM") - base_mb);
    println!("{what}: {now:.0} MB kept, {peak:.0} MB at the peak");
    Ok(std::fs::write("/proc/self/clear_refs", "5")?)
}

fn request(address: SocketAddr, format: &str, coding: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    let request = format!(
        "GET /metrics HTTP/1.1\r\nHost: bench\r\nConnection: close\r\nAccept: {format}\r\n\
         Accept-Encoding: {coding}\r\n\r\n"
    );
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}

fn read_response(stream: TcpStream) -> Result {
    let mut reader = BufReader::with_capacity(64 << 10, stream);
    if !reader.fill_buf()?.starts_with(b"HTTP/1.1 200") {
        return Err("a scrape failed".into());
    }
    std::io::copy(&mut reader, &mut std::io::sink())?;
    Ok(())
}

/// Starts the groups. Returns a function that commits one entry in each.
fn start_groups(registry: &Registry) -> Result<impl FnMut() + use<>> {
    let mut groups = Vec::new();
    for number in 0..GROUPS {
        let probe = Probe::register(&registry.scope([("group", format!("orders/{number}"))])?)?;
        let (mut node, writes) = (probe.start(1), probe.writes());
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, Role::Leader);
        node.committed(0);
        groups.push((probe, node, writes));
    }
    let mut index = 0;
    Ok(move || {
        index += 1;
        for (_, node, writes) in &mut groups {
            node.tick();
            let write = writes.start();
            let sent = [2, 3].map(|peer| (peer, node.sent(peer, Rpc::AppendEntries, 100)));
            node.append_began(index..index + 1, 100);
            node.appends_ended(index);
            for (peer, request) in sent {
                node.accepted(peer, Some(request), index);
            }
            node.committed(index);
            node.apply_began(index..index + 1);
            node.apply_ended(index);
            write.succeeded(index);
        }
    })
}

fn main() -> Result {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_800_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let mut commit = start_groups(&registry)?;
    for _ in 0..40 {
        commit();
        engine.refresh();
    }
    let listener = Listener::bind(&engine, "127.0.0.1:0")?;
    let address = listener.local_addr();
    println!("{} series", engine.snapshot().len());

    let base_mb = status_mb("VmRSS");
    std::fs::write("/proc/self/clear_refs", "5")?;
    let mut scrape = |format, coding| -> Result<f64> {
        commit();
        let before = server_cpu_ms();
        read_response(request(address, format, coding)?)?;
        Ok(server_cpu_ms() - before)
    };
    for format in [TEXT, TEXT, TEXT, OPENMETRICS] {
        scrape(format, "gzip")?;
    }
    print_memory("gzip scrapes in two formats", base_mb)?;

    let at_once: Result<Vec<_>> = (0..4).map(|_| request(address, TEXT, "gzip")).collect();
    at_once?.into_iter().try_for_each(read_response)?;
    print_memory("four gzip scrapers", base_mb)?;

    // Each asks when the one before it has its first byte, and only then do they read.
    let mut slow = Vec::new();
    for _ in 0..4 {
        let stream = request(address, TEXT, "identity")?;
        stream.peek(&mut [0])?;
        slow.push(stream);
    }
    slow.into_iter().try_for_each(read_response)?;
    print_memory("four slow readers without gzip", base_mb)?;

    let mut new_series = Vec::new();
    for coding in ["gzip", "identity"] {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            times[0].push(scrape(TEXT, coding)?);
            new_series.push(registry.counter(&format!("new_{}_total", new_series.len()), "New.")?);
            times[1].push(scrape(TEXT, coding)?);
        }
        let [steady, changed] = times.map(median);
        println!("{coding}: {steady:.0} ms of CPU time, and {changed:.0} ms after one new series");
    }
    Ok(())
}
