//! Uses a counting allocator to check how much memory API calls use, and that they free it.

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::{Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{Counter, Engine, Histogram, History, Listener, ManualClock, Registry};
use test_support::http::client::get;
use test_support::loopback::NEVER;
use test_support::run_isolated;

/// The number of bytes that are currently allocated.
pub static ALLOCATED: AtomicUsize = AtomicUsize::new(0);
/// The highest value of `ALLOCATED` since a test last reset `PEAK`.
pub static PEAK: AtomicUsize = AtomicUsize::new(0);

struct CountingAllocator;

fn record_allocation(bytes: usize) {
    PEAK.fetch_max(ALLOCATED.fetch_add(bytes, Relaxed) + bytes, Relaxed);
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        record_allocation(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        ALLOCATED.fetch_sub(layout.size(), Relaxed);
        record_allocation(size);
        // SAFETY: as above.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.fetch_sub(layout.size(), Relaxed);
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The time at which the engine's clock starts, in seconds since the Unix epoch.
const START: u64 = 1_700_000_000;
/// The memory limit of each API call, in bytes.
const QUERY_LIMIT: usize = 32 << 20;
/// The allowance, in bytes, for other allocations: headers, the client's buffers and the engine.
const SLACK: usize = 2 << 20;

fn no_timeout() -> Settings {
    Settings { time_limit: NEVER, ..Settings::default() }
}

/// Returns a history with ten minutes of 900 counters and ten histograms, and its engine.
fn history() -> (Engine, History) {
    let registry = Registry::new();
    let work = registry
        .metric("work_total", "Work.")
        .keys(["key"])
        .family_of::<Counter, [String; 1]>()
        .unwrap();
    let wait = registry
        .metric("wait", "Waits.")
        .keys(["key"])
        .family_of::<Histogram, [String; 1]>()
        .unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let keys: Vec<String> = (0..900).map(|key| format!("key-{key}")).collect();
    let counters: Vec<_> = keys.iter().map(|key| work.handle([key])).collect();
    let histograms: Vec<_> = keys[..10].iter().map(|key| wait.handle([key])).collect();
    for second in 0..600u64 {
        for (index, counter) in counters.iter().enumerate() {
            counter.add(second * index as u64 % 97);
        }
        for histogram in &histograms {
            for power in 0..20 {
                histogram.record((second + 3) << power);
            }
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    (engine, history)
}

#[test]
fn api_calls_stay_within_their_memory_limit_and_do_not_leak() {
    run_isolated(|| {
        let (engine, history) = history();
        let history = Arc::new(history);
        let builder = Listener::builder().query(history.clone(), no_timeout());
        let listener = builder.query_bytes(QUERY_LIMIT).bind(&engine, "127.0.0.1:0").unwrap();
        let send_request = |target: &str| {
            let before = ALLOCATED.load(Relaxed);
            PEAK.store(before, Relaxed);
            let response = get(listener.local_addr(), target);
            let peak = PEAK.load(Relaxed) - before;
            assert!(peak < QUERY_LIMIT + SLACK, "{target}: {peak} bytes");
            response
        };
        let end = START + 600;
        let encode =
            |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
        // The first queries fill caches, so measure the baseline after them.
        assert_eq!(send_request(&format!("/api/v1/query?query=work_total&time={end}")).status, 200);
        assert_eq!(send_request(&format!("/api/v1/query?query=wait&time={end}")).status, 200);
        let baseline = ALLOCATED.load(Relaxed);
        for query in [
            "work_total",
            "wait",
            "wait * 2",
            "-wait",
            "wait + wait",
            "sum(wait)",
            "sum_over_time(wait[5s])",
            "work_total * on(key) group_left work_total",
            r#"count_values("v", work_total * time())"#,
            r#"label_replace(work_total, "a", "$1$1$1$1$1$1$1$1", "key", "(.*)")"#,
            "topk(1000, work_total)",
            "quantile(0.5, work_total)",
            r#"{__name__=~".+"} or {__name__!=""} or {key!=""}"#,
            "max_over_time((wait * 2)[10m:1s])",
            "max_over_time(work_total[10m:100ms])",
        ] {
            let range = format!("start={START}&end={end}&step=0.1");
            let response =
                send_request(&format!("/api/v1/query_range?query={}&{range}", encode(query)));
            let error = format!("the limit is {QUERY_LIMIT}");
            assert!(
                response.status == 422 && response.body.contains(&error),
                "{query}: {response:?}"
            );
            assert!(response.body.contains("query_bytes"), "{response:?}");
        }
        let selectors = "match[]=%7Bkey!=%22%22%7D&match[]=work_total&".repeat(127);
        assert_eq!(send_request(&format!("/api/v1/series?{selectors}")).status, 200);
        let leaked = ALLOCATED.load(Relaxed).saturating_sub(baseline);
        assert!(leaked < SLACK, "{leaked} bytes are left");
        drop(listener);
        assert_large_result_is_held_once(&engine, &history);
    });
}

/// Uses the default limits, which allow 256 MiB per query.
#[test]
#[ignore = "slow"]
fn an_oversized_query_is_refused_before_it_allocates() {
    run_isolated(|| {
        let (engine, history) = history();
        let builder = Listener::builder().query(Arc::new(history), no_timeout());
        let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        // Each case ends with a word from the error message that identifies the exceeded limit.
        for (query, step, limit) in [
            // One operand fits, but not all of them.
            ("work_total + (work_total + (work_total + (work_total + work_total)))", 0.2, "memory"),
            // Steps share the selected histograms, but `* 2` creates new histograms at each step.
            ("sum(wait{key=~'key-[0-4]'} * 2)", 0.06, "memory"),
            ("sum(work_total)", 0.06, "points"),
            ("work_total", 0.15, "response"),
        ] {
            let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
            let range = format!("start={START}&end={}&step={step}", START + 600);
            let before = ALLOCATED.load(Relaxed);
            PEAK.store(before, Relaxed);
            let target = format!("/api/v1/query_range?query={encoded}&{range}");
            let answer = responder.respond("GET", &target, []);
            let peak = PEAK.load(Relaxed) - before;
            assert_eq!(answer.status(), 422, "{query}");
            let body = String::from_utf8_lossy(answer.body());
            assert!(body.contains(limit), "{query}: {body}");
            println!("{query}: {:.1} MiB", peak as f64 / f64::from(1 << 20));
            // A process that otherwise uses 25 MiB must stay below 64 MiB while it refuses the
            // query.
            assert!(peak < (64 - 25) << 20, "{query}: {peak} bytes");
        }
    });
}

/// Asserts that a large result stays in memory only as points, and is serialized while it is sent.
/// Call this in an isolated process, because concurrent tests would distort the count.
fn assert_large_result_is_held_once(engine: &Engine, history: &Arc<History>) {
    let builder = Listener::builder().query(history.clone(), no_timeout());
    let listener = builder.bind(engine, "127.0.0.1:0").unwrap();
    let mut client = std::net::TcpStream::connect(listener.local_addr()).unwrap();
    let range = format!("start={START}&end={}&step=0.5", START + 600);
    let target = format!("/api/v1/query_range?query=work_total&{range}");
    let before = ALLOCATED.load(Relaxed);
    write!(client, "GET {target} HTTP/1.0\r\n\r\n").unwrap();
    // The client discards what it reads, so the measured memory is the listener's.
    let (mut chunk, mut sent) = (vec![0; 1 << 16], client.read(&mut [0; 1]).unwrap());
    let held_bytes = ALLOCATED.load(Relaxed) - before;
    while let count @ 1.. = client.read(&mut chunk).unwrap() {
        sent += count;
    }
    // 900 series, with two points per second for ten minutes.
    let points = 900 * 1_200;
    assert!(sent > points * 20, "{sent} bytes were sent");
    println!("{sent} bytes were sent, {held_bytes} held for them");
    // This bound is less than the size of the response text, which shows that the listener does not
    // hold the whole text in memory.
    let max_bytes = points * size_of::<(i64, f64)>() + SLACK;
    assert!(held_bytes < max_bytes, "{held_bytes} bytes for {points} points");
}
