//! The cost of polling sources that respond immediately, and of turning their samples into an
//! engine's series. The sources are the local machine, a command, and another engine's listener.
//! The listener serves 1,000 counters and 10 histograms, and is polled in each format.
//!
//! This does not use criterion, because the tail of a poll's latency matters as well as its median.
//! Run it with `cargo bench --bench sources`.

use std::time::{Duration, Instant};
use tachometer::source::{
    CommandSource, HostSource, PageFormat, PageSource, PollLimits, PollSettings, Samples, Source,
    Sources, from_fn,
};
use tachometer::{Engine, Listener, ManualClock, Registry, Unit};

const POLLS: usize = 500;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new();
    for i in 0..1_000u32 {
        let metric =
            registry.metric("requests_total", "Requests.").label("peer", format!("n{}", i % 50));
        metric.label("path", format!("/api/v1/{}", i / 50)).counter()?.add(u64::from(i) * 12_345);
    }
    for i in 0..10u64 {
        let metric = registry.metric("wait_seconds", "Waited.").label("peer", format!("n{i}"));
        let wait = metric.unit(Unit::Nanoseconds).histogram()?;
        for value in 1..10_000u64 {
            wait.record(value * value * (i + 1));
        }
    }
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    engine.refresh();
    let listener = Listener::bind(&engine, "127.0.0.1:0")?;
    let url = format!("http://{}/metrics", listener.local_addr());
    println!("{:<40} {:>10} {:>10} {:>10}", format!("{POLLS} polls each"), "median", "p99", "max");
    let limits = PollLimits::default();
    let mut last_samples = Samples::new();
    for format in
        [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf, PageFormat::Json]
    {
        let mut source = PageSource::builder("peer", &url).formats([format]).build()?;
        report(&format!("page of 1,010 series, {format:?}"), || {
            last_samples = source.poll(&limits).expect("a page");
        });
    }
    let mut host = HostSource::new("host");
    report("the machine", || drop(host.poll(&limits).expect("this machine")));
    let mut echo = CommandSource::new("echo", "/bin/echo", ["up 1"])?;
    report("a command that prints a line", || drop(echo.poll(&limits).expect("a line")));
    // Measure only the conversion to series, by returning the same samples each time.
    let local_registry = Registry::new();
    let engine = Engine::builder().registry(&local_registry).manual(&clock).start()?;
    let samples = last_samples.clone();
    let sources = Sources::builder();
    let sources =
        sources.source(from_fn("given", move |_| Ok(samples.clone())), PollSettings::new());
    let sources = sources.start(&engine)?;
    report("samples of 1,010 series to an engine", || sources.poll_all());
    assert_eq!(engine.refresh().len(), 1_010);
    Ok(())
}

/// Calls `poll` once to warm up, then times `POLLS` calls and prints a row of the table.
fn report(case: &str, mut poll: impl FnMut()) {
    poll();
    let mut times: Vec<Duration> = (0..POLLS)
        .map(|_| {
            let start = Instant::now();
            poll();
            start.elapsed()
        })
        .collect();
    times.sort();
    let format_ms = |time: Duration| format!("{:.3} ms", time.as_secs_f64() * 1e3);
    let quantile = |fraction: f64| times[((POLLS - 1) as f64 * fraction) as usize];
    println!(
        "{case:<40} {:>10} {:>10} {:>10}",
        format_ms(quantile(0.5)),
        format_ms(quantile(0.99)),
        format_ms(quantile(1.0))
    );
}
