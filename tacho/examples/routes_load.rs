//! Times the routes that summarize a large history of scraped series.
//!
//! Usage:
//!
//! - `routes_load aggregated [NODES] [MINUTES]` times `/metrics/aggregated` over a window. Each node
//!   has 15 gauges, and its source's own series. The defaults are 100 nodes and 5 minutes.
//! - `routes_load event-store [TYPES] [DAYS]` times the routes under `/api/v1/dashboard` for one
//!   store. The defaults are 3,000 event types and 30 days.
//!
//! The history is filled on a manual clock, which can take minutes. Requests use no socket, and have
//! the default limits. The run fails if one of them is refused.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use tacho::fleet::dashboard::Dashboard;
use tachometer::query::Settings;
use tachometer::serve::{EndpointAnswer, Responder};
use tachometer::source::{PollSettings, Sample, SampleKind, Samples, Sources, from_fn};
use tachometer::{Clock as _, Engine, History, Listener, ManualClock, Registry};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
/// The interval between two polls of a target.
const INTERVAL: Duration = Duration::from_secs(15);
/// The step of the tier that keeps a month. Older times are only polled this often.
const COARSE_STEP: Duration = Duration::from_secs(300);
/// Large enough that the history drops nothing.
const HISTORY_BYTES: usize = 2 << 30;
/// The number of times that each request is made.
const RUNS: usize = 5;

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |index: usize, default: u32| match arguments.get(index) {
        Some(text) => text.parse::<u32>().with_context(|| format!("{text:?} is not a number")),
        None => Ok(default),
    };
    match arguments.first().map(String::as_str) {
        Some("aggregated") => aggregated(number(1, 100)?, number(2, 5)?),
        Some("event-store") => event_store(number(1, 3_000)?, number(2, 30)?),
        _ => bail!("expected `aggregated [NODES] [MINUTES]` or `event-store [TYPES] [DAYS]`"),
    }
}

fn aggregated(nodes: u32, minutes: u32) -> anyhow::Result<()> {
    let fleet = Recording::start(MINUTE * minutes)?;
    for node in 0..nodes {
        let id = format!("node-{node}");
        fleet.add_target(&format!("n{node}"), move |seconds| {
            let mut samples = Samples::new();
            for index in 1..=15_u64 {
                // The prime only makes the values vary.
                let value = ((seconds + u64::from(node)) * index * 7_919 % 1_000) as f64 / 10.0;
                let family = samples.family(format!("measure{index}"), SampleKind::Gauge, "Load.");
                family.series.push(Sample::number([("node_id", id.as_str())], value));
            }
            samples
        })?;
    }
    fleet.run_until_now();

    let builder = Listener::builder().query(fleet.history.clone(), Settings::default());
    let responder = builder.responder(&fleet.engine)?;
    for parameters in ["", "&by=job", "&name[]=measure1", "&label[node_id]=node-0"] {
        time(&responder, &format!("/metrics/aggregated?window={minutes}m{parameters}"))?;
    }
    Ok(())
}

fn event_store(types: u32, days: u32) -> anyhow::Result<()> {
    let fleet = Recording::start(DAY * days)?;
    fleet.add_target("store", move |seconds| {
        let mut samples = Samples::new();
        let by_type = samples.family("allsource_events_ingested_by_type", SampleKind::Counter, "");
        let mut total = 0.0;
        for rank in 1..=types {
            // A few types have most of the events.
            let events = (seconds * 1_000 / u64::from(rank)) as f64;
            let name = format!("type{rank}");
            by_type.series.push(Sample::number([("event_type", name.as_str())], events));
            total += events;
        }
        let all = samples.family("allsource_events_ingested_total", SampleKind::Counter, "");
        all.series.push(Sample::number([], total));
        samples
    })?;
    fleet.run_until_now();

    let dashboard = || Dashboard::new(fleet.history.clone(), "allsource_", INTERVAL);
    let (overview, top, series) = (dashboard(), dashboard(), dashboard());
    let responder = Listener::builder()
        .endpoint("/overview", move |_| {
            Ok(EndpointAnswer::json(overview.overview(&[])?.to_string()))
        })
        .endpoint("/top_entities", move |request| {
            Ok(EndpointAnswer::json(top.top_entities(request)?.to_string()))
        })
        .endpoint("/timeseries", move |request| {
            Ok(EndpointAnswer::json(series.timeseries(request)?.to_string()))
        })
        .responder(&fleet.engine)?;
    time(&responder, "/overview")?;
    // The history keeps a day at full resolution, so 23 hours have the most samples per hour.
    for range in ["1h", "23h", "1d", "7d", "30d"] {
        time(&responder, &format!("/top_entities?range={range}"))?;
        time(&responder, &format!("/timeseries?range={range}"))?;
        time(&responder, &format!("/timeseries?range={range}&metric=events_ingested_by_type"))?;
    }
    Ok(())
}

/// Prints the size of a response, and the median and the longest time that it takes.
fn time(responder: &Responder, target: &str) -> anyhow::Result<()> {
    let mut times = Vec::new();
    let mut bytes = 0;
    for _ in 0..RUNS {
        let start = Instant::now();
        let response = responder.respond("GET", target, []);
        times.push(start.elapsed());
        ensure!(response.status() == 200, "{target}: {}", String::from_utf8_lossy(response.body()));
        bytes = response.body().len();
    }
    times.sort();
    println!(
        "{target}: {bytes} bytes, median {:.1?}, max {:.1?}",
        times[RUNS / 2],
        times[RUNS - 1]
    );
    Ok(())
}

/// Polls targets into a history, on a clock that starts in the past.
struct Recording {
    sources: Sources,
    history: Arc<History>,
    engine: Engine,
    clock: ManualClock,
}

impl Recording {
    fn start(age: Duration) -> anyhow::Result<Recording> {
        let clock = ManualClock::at(unix_now().saturating_sub(age));
        let engine = Engine::builder().registry(&Registry::new()).manual(&clock);
        let engine = engine.own_metrics(true).start()?;
        let history = History::builder()
            .tier(Duration::from_secs(1), MINUTE * 15)
            .tier(INTERVAL, DAY)
            .tier(COARSE_STEP, DAY * 31)
            .max_bytes(HISTORY_BYTES)
            .start(&engine)?;
        let sources = Sources::builder().start(&engine)?;
        Ok(Recording { sources, history: Arc::new(history), engine, clock })
    }

    /// Adds a target. `page` returns its samples, given the seconds since the start.
    fn add_target(
        &self,
        name: &str,
        page: impl Fn(u64) -> Samples + Send + 'static,
    ) -> anyhow::Result<()> {
        let clock = self.clock.clone();
        let source = from_fn(name, move |_| Ok(page(clock.elapsed().as_secs())));
        let settings = PollSettings::new().interval(INTERVAL).stale_after(COARSE_STEP * 3);
        let settings = settings.source_label(false).label("instance", name).up_metric(true);
        Ok(self.sources.add(source, settings)?)
    }

    /// Polls until the clock has caught up with the system's, at which the stores' ranges end.
    fn run_until_now(&self) {
        loop {
            self.sources.poll_all();
            let series = self.engine.refresh().len();
            let age = unix_now().saturating_sub(self.clock.now().unix);
            if age < INTERVAL {
                println!("{series} series");
                return;
            }
            self.clock.advance(if age > DAY + COARSE_STEP { COARSE_STEP } else { INTERVAL });
        }
    }
}

fn unix_now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
