//! A soak test of the engine, history, rules and queries:
//! `cargo bench --bench history_soak -- SECONDS`.
//!
//! It keeps 10,000 live series (9,000 counters and gauges, and 1,000 histograms), a tenth of which
//! are continually replaced. It takes a snapshot every 100 ms, evaluates rules every second, and
//! runs queries throughout. Every ten seconds, or every quarter of a shorter run, it prints its
//! status as a line of JSON.
//!
//! It fails if a rule or query fails, if snapshots stop, or if the history exceeds its limit. It
//! also fails if, after the first third of the run, memory grows by more than the history's
//! remaining capacity plus [`SLACK_BYTES`].

use std::error::Error;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tachometer::query::{Query, Settings};
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer::{
    Counter, Engine, FamilyOf, Gauge, Histogram, History, Metric, Registry, Snapshot, Unit,
};

const INTERVAL: Duration = Duration::from_millis(100);
// The number of live series of each kind. A tenth of them is continually replaced.
const COUNTERS: usize = 4_500;
const GAUGES: usize = 4_500;
const HISTOGRAMS: usize = 1_000;
/// The idle time after which a series expires.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_HISTORY_BYTES: usize = 256 << 20;
/// The additional memory growth that is allowed, because allocators retain some freed memory.
const SLACK_BYTES: usize = 64 << 20;

const RULES: &str = "
groups:
- name: soak
  rules:
  - record: soak:requests:rate
    expr: sum(rate(soak_requests_total[5s]))
  - alert: Slow
    expr: histogram_quantile(0.99, sum(rate(soak_wait_seconds[5s]))) > 60
  - alert: Idle
    expr: soak:requests:rate == 0
    for: 10s
";

const QUERIES: [&str; 5] = [
    "sum(rate(soak_requests_total[10s]))",
    "topk(5, soak_level)",
    "histogram_quantile(0.99, sum(rate(soak_wait_seconds[10s])))",
    "count(soak_level) + count(soak_requests_total)",
    "max_over_time(sum(soak_level)[5s:1s])",
];

/// An xorshift generator that gives the same sequence in every run.
struct Random(u64);

impl Random {
    fn below(&mut self, max: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % max
    }
}

/// A metric family in which nine tenths of the series are permanent and the rest are gradually
/// replaced.
struct ChurningFamily<M: Metric> {
    family: FamilyOf<M, [String; 1]>,
    /// The label values of the permanent series.
    permanent: Vec<String>,
    temporary_count: usize,
}

impl<M: Metric> ChurningFamily<M> {
    fn new(
        registry: &Registry,
        name: &str,
        count: usize,
        unit: Unit,
    ) -> Result<Self, tachometer::Error> {
        let metric = registry.metric(name, "Of the soak.").expire_after(IDLE_TIMEOUT);
        // Leave capacity for series that are no longer used but have not expired yet.
        let metric = metric.limit(2 * count).unit(unit);
        let temporary_count = count / 10;
        let permanent = (0..count - temporary_count).map(|id| format!("stays-{id}")).collect();
        Ok(ChurningFamily { family: metric.keys(["key"]).family_of()?, permanent, temporary_count })
    }

    /// Calls `record` for each series that is live at `second`. A twentieth of the temporary series
    /// is replaced every second.
    fn for_each_series(
        &self,
        second: usize,
        mut record: impl FnMut(&FamilyOf<M, [String; 1]>, &str),
    ) {
        for key in self.permanent.iter() {
            record(&self.family, key);
        }
        let first = second * (self.temporary_count / 20).max(1);
        for id in first..first + self.temporary_count {
            record(&self.family, &format!("comes-{id}"));
        }
    }
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_millis() as i64
}

/// The state that the rule and query threads share.
struct SharedState<'a> {
    stop: &'a AtomicBool,
    history: &'a History,
    failures: &'a AtomicU64,
}

/// Stops the other threads when dropped, even after an error or a panic.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl SharedState<'_> {
    fn is_running(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    fn run_rules(&self, file: RuleFile) {
        let mut rules = Rules::new([file], RuleSettings::default());
        while self.is_running() {
            rules.evaluate(now_ms(), self.history);
            std::thread::sleep(Duration::from_secs(1));
        }
        let failures: u64 =
            rules.status().flat_map(|(_, _, rules)| rules).map(|rule| rule.failures).sum();
        self.failures.fetch_add(failures, Ordering::Relaxed);
    }

    fn run_queries(&self, completed: &AtomicU64) {
        let settings = Settings::default();
        for text in QUERIES.iter().cycle() {
            if !self.is_running() {
                return;
            }
            let result = Query::parse(text)
                .and_then(|query| query.instant(self.history, now_ms(), &settings));
            if let Err(error) = result {
                eprintln!("{text}: {error}");
                self.failures.fetch_add(1, Ordering::Relaxed);
            }
            completed.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo bench` adds `--bench` to the arguments.
    let argument = std::env::args().skip(1).find(|argument| argument != "--bench");
    let text = argument.as_deref().unwrap_or("20");
    // An argument without a leading digit is a filter that is meant for other benchmarks.
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        eprintln!("history_soak: skipped, because its argument is not a number of seconds");
        return Ok(());
    }
    let seconds: u64 =
        text.parse().map_err(|_| format!("expected a number of seconds, such as 60: {text}"))?;
    let report_interval = Duration::from_millis((seconds * 250).clamp(250, 10_000));
    let registry = Registry::new();
    let requests =
        ChurningFamily::<Counter>::new(&registry, "soak_requests_total", COUNTERS, Unit::None)?;
    let levels = ChurningFamily::<Gauge>::new(&registry, "soak_level", GAUGES, Unit::None)?;
    let waits = ChurningFamily::<Histogram>::new(
        &registry,
        "soak_wait_seconds",
        HISTOGRAMS,
        Unit::Nanoseconds,
    )?;
    let engine =
        Engine::builder().registry(&registry).interval(INTERVAL).own_metrics(true).start()?;
    // The history drops old data in blocks of 240 snapshots, which is 24 s in the finest tier. Each
    // tier's retention is short, so that blocks are dropped during the run.
    let history = History::builder()
        .tier(INTERVAL, Duration::from_secs(60))
        .tier(Duration::from_secs(1), Duration::from_secs(300))
        .max_bytes(MAX_HISTORY_BYTES)
        .start(&engine)?;
    let file = RuleFile::parse("soak.yml", RULES)?;

    let stop = AtomicBool::new(false);
    let failures = AtomicU64::new(0);
    let queries = AtomicU64::new(0);
    let shared = SharedState { stop: &stop, history: &history, failures: &failures };
    let result = std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| shared.run_rules(file));
        scope.spawn(|| shared.run_queries(&queries));
        scope.spawn(|| {
            let start = Instant::now();
            let mut random = Random(88_172_645_463_325_252);
            while shared.is_running() {
                let second = start.elapsed().as_secs() as usize;
                requests.for_each_series(second, |family, key| {
                    family.at([key]).add(1 + random.below(9))
                });
                levels.for_each_series(second, |family, key| {
                    family.at([key]).set(random.below(1_000) as f64 / 10.0)
                });
                waits.for_each_series(second, |family, key| {
                    for _ in 0..5 {
                        family.at([key]).record(100_000 + random.below(1_000_000));
                    }
                });
                std::thread::sleep(INTERVAL);
            }
        });
        report_and_check(&engine, &history, &queries, Duration::from_secs(seconds), report_interval)
    });
    let failures = failures.load(Ordering::Relaxed);
    if failures > 0 {
        return Err(format!("{failures} rules and queries failed").into());
    }
    result
}

/// Prints status lines and checks the limits until `run_time` has elapsed.
fn report_and_check(
    engine: &Engine,
    history: &History,
    queries: &AtomicU64,
    run_time: Duration,
    report_interval: Duration,
) -> Result<(), Box<dyn Error>> {
    let start = Instant::now();
    let mut earlier = engine.refresh();
    // The resident memory and the history's size at the end of the warm-up.
    let mut after_warm_up: Option<(usize, usize)> = None;
    while start.elapsed() < run_time {
        std::thread::sleep(report_interval.min(run_time.saturating_sub(start.elapsed())));
        let now = engine.refresh();
        let memory = test_support::process::resident_bytes() as usize;
        let history_bytes = history.bytes();
        println!("{}", status_line(start.elapsed(), &now, &earlier, history, memory, queries)?);
        if history_bytes > MAX_HISTORY_BYTES {
            return Err(
                format!("the history takes {history_bytes} bytes of {MAX_HISTORY_BYTES}").into()
            );
        }
        // A generation is a snapshot's sequence number. If only the `refresh` above advanced it,
        // the background snapshots have stopped.
        if now.generation() == earlier.generation() + 1 {
            return Err("no generation was made but the one that was asked for".into());
        }
        if start.elapsed() >= run_time / 3 {
            let (before, history_before) = *after_warm_up.get_or_insert((memory, history_bytes));
            // Allow for the history's remaining capacity, plus a quarter for allocator overhead.
            let remaining_capacity = MAX_HISTORY_BYTES.saturating_sub(history_before);
            let max = before + remaining_capacity / 4 * 5 + SLACK_BYTES;
            if memory > max {
                return Err(
                    format!("memory grew from {before} to {memory} bytes; at most {max}").into()
                );
            }
        }
        earlier = now;
    }
    Ok(())
}

fn status_line(
    elapsed: Duration,
    now: &Snapshot,
    earlier: &Snapshot,
    history: &History,
    memory: usize,
    queries: &AtomicU64,
) -> Result<String, tachometer::Error> {
    let append = now.since(earlier).histogram("tachometer_history_append_seconds")?;
    let append_ms = |q: f64| append.quantile_duration(q).unwrap_or_default().as_secs_f64() * 1e3;
    let dropped = now.counter("tachometer_history_dropped_chunks_total")?;
    Ok(format!(
        "{{\"seconds\":{:.1},\"rss_bytes\":{memory},\"history_bytes\":{},\"history_series\":{},\"live_series\":{},\
         \"generation\":{},\"dropped_chunks\":{dropped},\"queries\":{},\"append_p50_ms\":{:.3},\"append_p99_ms\":{:.3}}}",
        elapsed.as_secs_f64(),
        history.bytes(),
        history.series(),
        now.len(),
        now.generation(),
        queries.load(Ordering::Relaxed),
        append_ms(0.5),
        append_ms(0.99)
    ))
}
