//! Float counters, float histograms, summaries, scraped and included series, and a histogram with
//! its own bounds, in an export, a history and a JSON snapshot.
//!
//! All values are read as a Prometheus user sees them, by the names of their samples, so the checks
//! do not depend on the type or the unit in which a snapshot holds a series.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::source::{self, PageFormat, PollSettings, Samples, SourceError, Sources};
use tachometer::{
    Buckets, Encoder, Engine, FloatCounter, History, JsonEncoder, JsonSnapshot, JsonValue,
    ManualClock, Registry, Snapshot, SummarySettings, TextEncoder, Unit,
};

use crate::Result;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECONDS: u64 = 40;

/// The value that histograms and summaries record in each second.
fn wait(second: u64) -> f64 {
    [0.125, 0.25, 0.5, 2.0][second as usize % 4]
}

fn score(second: u64) -> f64 {
    wait(second) - 1.25
}

/// What the northern shop spends in each second: whole numbers at first, and then fractions.
fn spent(second: u64) -> f64 {
    if second <= 10 { 1.0 } else { 0.25 }
}

/// The events that the other process has counted. It cannot be reached in seconds 15 to 17, and
/// restarts after second 30.
fn remote_events(second: u64) -> Option<u64> {
    match second {
        15..=17 => None,
        ..=30 => Some(second),
        _ => Some(second - 30),
    }
}

fn total(seconds: u64, value: fn(u64) -> f64) -> f64 {
    (1..=seconds).map(value).sum()
}

fn up_to(bound: f64, seconds: u64, value: fn(u64) -> f64) -> f64 {
    (1..=seconds).filter(|second| value(*second) <= bound).count() as f64
}

/// The samples of the other process after `n` events.
fn remote_samples(prefix: &str, n: u64) -> Vec<(String, f64)> {
    let samples = [
        ("events_total", n as f64),
        ("spent_total", n as f64 / 4.0),
        ("level", -(n as f64) / 8.0),
        ("wait_seconds_bucket{le=\"0.25\"}", up_to(0.25, n, wait)),
        ("wait_seconds_bucket{le=\"+Inf\"}", n as f64),
        ("wait_seconds_sum", total(n, wait)),
        ("wait_seconds_count", n as f64),
        ("pause_seconds{quantile=\"0.5\"}", wait(n)),
        ("pause_seconds_sum", total(n, wait)),
        ("pause_seconds_count", n as f64),
    ];
    samples.map(|(name, value)| (format!("{prefix}_{name}"), value)).into()
}

fn remote_page(prefix: &str, n: u64) -> String {
    let mut page = String::new();
    let types = [(0, "counter"), (1, "counter"), (2, "gauge"), (3, "histogram"), (7, "summary")];
    for (at, (name, value)) in remote_samples(prefix, n).into_iter().enumerate() {
        if let Some((_, kind)) = types.iter().find(|(first, _)| *first == at) {
            let family = name.split('{').next().unwrap().trim_end_matches("_bucket");
            page += &format!("# TYPE {family} {kind}\n");
        }
        page += &format!("{name} {value}\n");
    }
    page
}

/// Every sample at `second`, with `None` for one that does not exist then.
fn expected(second: u64) -> Vec<(String, Option<f64>)> {
    let n = second as f64;
    let own = [
        ("orders_total", 2.0 * n),
        ("busy_seconds_total", n / 8.0),
        ("spent_total{shop=\"north\"}", total(second, spent)),
        ("spent_total{shop=\"south\"}", 3.0 * n),
        ("wait_seconds_bucket{le=\"0.25\"}", up_to(0.25, second, wait)),
        ("wait_seconds_bucket{le=\"1.5\"}", up_to(1.5, second, wait)),
        ("wait_seconds_bucket{le=\"+Inf\"}", n),
        ("wait_seconds_sum", total(second, wait)),
        ("wait_seconds_count", n),
        ("score_bucket{le=\"-0.875\"}", up_to(-0.875, second, score)),
        ("score_bucket{le=\"0.5\"}", up_to(0.5, second, score)),
        ("score_bucket{le=\"+Inf\"}", n),
        ("score_sum", total(second, score)),
        ("score_count", n),
        ("pause_seconds_sum", total(second, wait)),
        ("pause_seconds_count", n),
        ("latency_seconds_bucket{le=\"0.3\"}", up_to(0.3, second, wait)),
        ("latency_seconds_bucket{le=\"0.7\"}", up_to(0.7, second, wait)),
        ("latency_seconds_sum", total(second, wait)),
        ("latency_seconds_count", n),
    ];
    let mut all: Vec<_> = own.map(|(name, value)| (name.to_owned(), Some(value))).into();
    let events = remote_events(second);
    for prefix in ["scraped", "included"] {
        let samples = remote_samples(prefix, events.unwrap_or(0)).into_iter();
        all.extend(samples.map(|(name, value)| (name, events.and(Some(value)))));
    }
    all
}

/// The summary's median, which is within the default precision.
const MEDIAN: &str = "recent_seconds{quantile=\"0.5\"}";

fn assert_median(median: Option<f64>) {
    assert!(median.is_some_and(|median| (median - 0.75).abs() <= 0.0075), "{median:?}");
}

fn check_export(snapshot: &Snapshot, second: u64) -> Result {
    let page = String::from_utf8(TextEncoder::new().to_vec(snapshot))?;
    let value = |name: &str| {
        page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
    };
    for (name, expected) in expected(second) {
        assert_eq!(value(&name), expected, "{name} at second {second} in:\n{page}");
    }
    assert_median(value(MEDIAN));
    Ok(())
}

fn manual_engine(registry: &Registry, clock: &ManualClock) -> Result<Engine> {
    let builder = Engine::builder().registry(registry).manual(clock);
    Ok(builder.cut_timeout(Duration::from_secs(60)).start()?)
}

fn write(folder: &Path) -> Result {
    let registry = Registry::new();
    let orders = registry.metric("orders_total", "Orders.").float_counter()?;
    let busy = registry.metric("busy_seconds_total", "Busy time.").float_counter()?;
    let spending = registry
        .metric("spent_total", "Money.")
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()?;
    let waits = registry.metric("wait_seconds", "Waits.").float_histogram(&[0.25, 1.5])?;
    let scores = registry.metric("score", "Scores.").float_histogram(&[-0.875, 0.5])?;
    let pauses = registry.summary("pause_seconds", "Pauses.", SummarySettings::new())?;
    let median = SummarySettings::new().quantiles(&[0.5]);
    let recent = registry.summary("recent_seconds", "Always the same.", median)?;
    let latency = registry.metric("latency_seconds", "Latency.").unit(Unit::Nanoseconds);
    let latency = latency.buckets(Buckets::Fixed(&[0.3, 0.7])).histogram()?;

    let now = Arc::new(AtomicU64::new(0));
    let page = |prefix: &'static str| {
        let now = now.clone();
        move || remote_events(now.load(Ordering::SeqCst)).map(|n| remote_page(prefix, n))
    };
    let (included, scraped) = (page("included"), page("scraped"));
    source::include(&registry, move |text| included().map(|page| *text += &page).ok_or("down"));
    let peer = source::from_fn("peer", move |_| {
        let page = scraped().ok_or_else(|| SourceError::failed("down"))?;
        Samples::parse(PageFormat::Text, page.as_bytes())
    });

    let clock = ManualClock::at(START);
    let engine = manual_engine(&registry, &clock)?;
    let history = History::builder().directory(folder.join("history")).start(&engine)?;
    let settings = PollSettings::new().source_label(false);
    let sources = Sources::builder().source(peer, settings).start(&engine)?;
    for second in 1..=SECONDS {
        orders.add(2.0);
        busy.add(0.125);
        spending.at(&["north"]).add(spent(second));
        spending.at(&["south"]).add(3.0);
        waits.record(wait(second));
        scores.record(score(second));
        pauses.record(wait(second));
        recent.record(0.75);
        latency.record_duration(Duration::from_secs_f64(wait(second)));
        now.store(second, Ordering::SeqCst);
        clock.advance(Duration::from_secs(1));
        sources.poll_all();
        check_export(&engine.refresh(), second)?;
    }
    assert_eq!((orders.value(), busy.value()), (80.0, 5.0));
    assert_eq!((waits.count(), waits.sum()), (40, 28.75));
    assert_eq!(scores.buckets(), [(-0.875, 20), (0.5, 30), (f64::INFINITY, 40)]);
    history.sync(Duration::from_secs(60))?;
    std::fs::write(folder.join("snapshot.json"), JsonEncoder::new().to_vec(&engine.snapshot()))?;
    Ok(())
}

/// The history of 7362652c does not store the bounds of a histogram, so one that is opened without
/// its program has only the default bounds.
fn is_stored((name, _): &(String, Option<f64>)) -> bool {
    !["le=\"0.3\"", "le=\"0.7\"", "le=\"1.5\""].iter().any(|bound| name.contains(bound))
}

fn check_history(folder: &Path) -> Result {
    // `open` only reads, so the stored directory needs no copy.
    let history = History::builder().directory(folder).open()?;
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    assert_eq!(history.kept().map(|(_, last)| last), Some(START + Duration::from_secs(SECONDS)));
    let value = |query: &str, second: u64| -> Result<Option<f64>> {
        let time = (START + Duration::from_secs(second)).as_millis() as i64;
        match Query::parse(query)?.instant(&history, time, &Settings::default())? {
            Answer::Vector(samples) if samples.len() <= 1 => {
                Ok(samples.first().and_then(|one| one.value.as_float()))
            }
            other => Err(format!("{query} at second {second}: {other:?}").into()),
        }
    };
    for second in 1..=SECONDS {
        for (name, expected) in expected(second).into_iter().filter(is_stored) {
            assert_eq!(value(&name, second)?, expected, "{name} at second {second}");
        }
        assert_median(value(MEDIAN, second)?);
    }
    assert_eq!(value("sum(spent_total)", SECONDS)?, Some(137.5));
    assert_eq!(value("sum(resets(spent_total[35s]))", SECONDS)?, Some(0.0));
    assert_eq!(value("rate(busy_seconds_total[10s])", 30)?, Some(0.125));
    assert_eq!(value("resets(scraped_spent_total[35s])", SECONDS)?, Some(1.0));
    assert_eq!(value("histogram_count(wait_seconds)", SECONDS)?, Some(40.0));
    assert_eq!(value("histogram_sum(wait_seconds)", SECONDS)?, Some(28.75));
    Ok(())
}

fn check_snapshot(json: Vec<u8>) -> Result {
    let snapshot = JsonSnapshot::parse(&json)?;
    assert_eq!(snapshot.unix_time, START + Duration::from_secs(SECONDS));
    let latency = snapshot.families.iter().find(|family| family.name == "latency_seconds");
    let JsonValue::Histogram(latency) = &latency.ok_or("no latency")?.series[0].value else {
        return Err("the latency is not a histogram".into());
    };
    assert_eq!((latency.count(), latency.sum()), (40, 28_750_000_000));
    assert_eq!((latency.min(), latency.max()), (Some(125_000_000), Some(2_000_000_000)));

    // An engine that scrapes the snapshot exports the same samples, at the bounds in `bounds`.
    let engine = manual_engine(&Registry::new(), &ManualClock::at(START))?;
    let file = source::from_fn("file", move |_| Samples::parse(PageFormat::Json, &json));
    let settings = PollSettings::new().source_label(false);
    let sources = Sources::builder().source(file, settings).start(&engine)?;
    sources.poll_all();
    check_export(&engine.refresh(), SECONDS)
}

fn check(folder: &Path) -> Result {
    check_history(&folder.join("history"))?;
    check_snapshot(std::fs::read(folder.join("snapshot.json"))?)
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("kinds"), check);
}

#[test]
fn new_data_opens() {
    crate::check_new("kinds", write, check);
}
