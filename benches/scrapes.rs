//! The memory and CPU time of scrapes over HTTP, for 1,000 groups that each have a consensus probe:
//! `cargo bench --bench scrapes`. It needs Linux. Times include the snapshot, but not the client.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Probe, Role};
use tachometer::{Engine, Listener, ManualClock, Registry};

type BenchResult<T> = Result<T, Box<dyn std::error::Error>>;

const GROUPS: usize = 1_000;
const ROUNDS: usize = 7;
const TEXT: &str = "text/plain";
const OPENMETRICS: &str = "application/openmetrics-text";

/// Returns the CPU time of all other threads, in milliseconds.
fn server_cpu_ms() -> f64 {
    let [process, thread] =
        [libc::CLOCK_PROCESS_CPUTIME_ID, libc::CLOCK_THREAD_CPUTIME_ID].map(|clock| {
            let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
            // SAFETY: the call writes only to `time`.
            unsafe { libc::clock_gettime(clock, &raw mut time) };
            time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
        });
    process - thread
}

/// Returns a field of `/proc/self/status`, in MB.
fn status_mb(field: &str) -> BenchResult<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)).ok_or("no such field")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? * 1024.0 / 1e6)
}

/// Prints the resident memory above `base_mb`, and its peak since the previous call.
fn print_memory(what: &str, base_mb: f64) -> BenchResult<()> {
    let (now, peak) = (status_mb("VmRSS:")? - base_mb, status_mb("VmHWM:")? - base_mb);
    println!("{what}: {now:.0} MB kept, {peak:.0} MB at the peak");
    Ok(std::fs::write("/proc/self/clear_refs", "5")?)
}

fn request(address: SocketAddr, format: &str, coding: &str) -> BenchResult<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    let request = format!(
        "GET /metrics HTTP/1.1\r\nHost: bench\r\nConnection: close\r\nAccept: {format}\r\n\
         Accept-Encoding: {coding}\r\n\r\n"
    );
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}

fn read_response(stream: TcpStream) -> BenchResult<()> {
    let mut reader = BufReader::with_capacity(64 << 10, stream);
    if !reader.fill_buf()?.starts_with(b"HTTP/1.1 200") {
        return Err("a scrape failed".into());
    }
    std::io::copy(&mut reader, &mut std::io::sink())?;
    Ok(())
}

/// Starts the groups. Returns a function that commits one entry in each.
fn start_groups(registry: &Registry) -> BenchResult<impl FnMut() + use<>> {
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

fn main() -> BenchResult<()> {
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

    let base_mb = status_mb("VmRSS:")?;
    std::fs::write("/proc/self/clear_refs", "5")?;
    let mut scrape = |format, coding| -> BenchResult<f64> {
        commit();
        let before = server_cpu_ms();
        read_response(request(address, format, coding)?)?;
        Ok(server_cpu_ms() - before)
    };
    for format in [TEXT, TEXT, TEXT, OPENMETRICS] {
        scrape(format, "gzip")?;
    }
    print_memory("gzip scrapes in two formats", base_mb)?;

    let at_once: BenchResult<Vec<_>> = (0..4).map(|_| request(address, TEXT, "gzip")).collect();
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
        let [steady, changed] = times.map(|mut times| {
            times.sort_by(f64::total_cmp);
            times[ROUNDS / 2]
        });
        println!("{coding}: {steady:.0} ms of CPU time, and {changed:.0} ms after one new series");
    }
    Ok(())
}
