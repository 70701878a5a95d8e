//! What calls of the query API take of memory, and that it is freed, measured by a counting allocator.

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::{Read as _, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{Counter, Engine, Histogram, History, Listener, ManualClock, Registry};
use test_support::http::client::get;
use test_support::loopback::NEVER;
use test_support::own_process;

/// Bytes that the process holds, and the most that it held.
static HELD: AtomicUsize = AtomicUsize::new(0);
static MOST: AtomicUsize = AtomicUsize::new(0);

struct Counting;

fn took(bytes: usize) {
    MOST.fetch_max(HELD.fetch_add(bytes, Relaxed) + bytes, Relaxed);
}

// SAFETY: hands everything to the system's allocator, as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        took(layout.size());
        // SAFETY: the caller's promises are passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        HELD.fetch_sub(layout.size(), Relaxed);
        took(size);
        // SAFETY: as above.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        HELD.fetch_sub(layout.size(), Relaxed);
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const START: u64 = 1_700_000_000;
/// What each call may take.
const BOUND: usize = 32 << 20;
/// What beside it is in memory for a moment: heads, what the client reads, the engine itself.
const BESIDE: usize = 2 << 20;

fn no_timeout() -> Settings {
    Settings { time_limit: NEVER, ..Settings::default() }
}

/// Ten minutes of 900 counters and ten histograms.
fn history() -> (Engine, History) {
    let registry = Registry::new();
    let work = registry.metric("work_total", "Work.").family::<Counter, 1>(["key"]).unwrap();
    let wait = registry.metric("wait", "Waits.").family::<Histogram, 1>(["key"]).unwrap();
    let clock = ManualClock::at(Duration::from_secs(START));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let history = History::builder().start(&engine).unwrap();
    let keys: Vec<String> = (0..900).map(|key| format!("key-{key}")).collect();
    for second in 0..600u64 {
        for (at, key) in keys.iter().enumerate() {
            work.at([key]).add(second * at as u64 % 97);
        }
        for key in &keys[..10] {
            (0..20).for_each(|power| wait.at([key]).record((second + 3) << power));
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    (engine, history)
}

#[test]
fn a_call_stays_within_its_bytes_and_gives_them_back() {
    own_process(|| {
        let (engine, history) = history();
        let history = Arc::new(history);
        let builder = Listener::builder().query(history.clone(), no_timeout());
        let listener = builder.query_bytes(BOUND).bind(&engine, "127.0.0.1:0").unwrap();
        let ask = |target: &str| {
            let before = HELD.load(Relaxed);
            MOST.store(before, Relaxed);
            let answer = get(listener.local_addr(), target);
            let most = MOST.load(Relaxed) - before;
            assert!(most < BOUND + BESIDE, "{target}: {most} bytes");
            answer
        };
        let end = START + 600;
        let encode =
            |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
        // The first answers fill caches.
        assert_eq!(ask(&format!("/api/v1/query?query=work_total&time={end}")).status, 200);
        assert_eq!(ask(&format!("/api/v1/query?query=wait&time={end}")).status, 200);
        let held = HELD.load(Relaxed);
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
            let answer = ask(&format!("/api/v1/query_range?query={}&{range}", encode(query)));
            let error = format!("the limit is {BOUND}");
            assert!(answer.status == 422 && answer.body.contains(&error), "{query}: {answer:?}");
            assert!(answer.body.contains("query_bytes"), "{answer:?}");
        }
        let selectors = "match[]=%7Bkey!=%22%22%7D&match[]=work_total&".repeat(127);
        assert_eq!(ask(&format!("/api/v1/series?{selectors}")).status, 200);
        let left = HELD.load(Relaxed).saturating_sub(held);
        assert!(left < BESIDE, "{left} bytes are left");
        drop(listener);
        a_million_points_are_in_memory_once(&engine, &history);
    });
}

/// With the default limits, which allow a query 256 MiB.
#[test]
fn an_oversized_query_is_refused_before_it_allocates() {
    own_process(|| {
        let (engine, history) = history();
        let builder = Listener::builder().query(Arc::new(history), no_timeout());
        let responder = builder.responder(&engine).unwrap();
        for (query, step, limit) in [
            // One operand fits, but not all of them.
            ("work_total + (work_total + (work_total + (work_total + work_total)))", 0.2, "memory"),
            // The selected histograms are shared between steps, but the products are not.
            ("sum(wait{key=~'key-[0-2]'} * 2)", 0.06, "memory"),
            ("sum(work_total)", 0.06, "points"),
            ("work_total", 0.15, "response"),
        ] {
            let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
            let range = format!("start={START}&end={}&step={step}", START + 600);
            let before = HELD.load(Relaxed);
            MOST.store(before, Relaxed);
            let target = format!("/api/v1/query_range?query={encoded}&{range}");
            let answer = responder.respond("GET", &target, []);
            let most = MOST.load(Relaxed) - before;
            assert_eq!(answer.status(), 422, "{query}");
            let body = String::from_utf8_lossy(answer.body());
            assert!(body.contains(limit), "{query}: {body}");
            println!("{query}: {:.1} MiB", most as f64 / f64::from(1 << 20));
            // A process of 25 MiB stays below 64 MiB.
            assert!(most < (64 - 25) << 20, "{query}: {most} bytes");
        }
    });
}

/// An answer is kept as points, and written while it is sent. (In the same test: others would count, too.)
fn a_million_points_are_in_memory_once(engine: &Engine, history: &Arc<History>) {
    let builder = Listener::builder().query(history.clone(), no_timeout());
    let listener = builder.bind(engine, "127.0.0.1:0").unwrap();
    let mut client = std::net::TcpStream::connect(listener.local_addr()).unwrap();
    let range = format!("start={START}&end={}&step=0.5", START + 600);
    let target = format!("/api/v1/query_range?query=work_total&{range}");
    let before = HELD.load(Relaxed);
    write!(client, "GET {target} HTTP/1.0\r\n\r\n").unwrap();
    // What the client reads is not kept, so that all that is held is the listener's.
    let (mut piece, mut sent) = (vec![0; 1 << 16], client.read(&mut [0; 1]).unwrap());
    let held = HELD.load(Relaxed) - before;
    while let count @ 1.. = client.read(&mut piece).unwrap() {
        sent += count;
    }
    let points = 900 * 1_200;
    assert!(sent > points * 20, "{sent} bytes were sent");
    println!("{sent} bytes were sent, {held} held for them");
    // Less than the text has.
    assert!(held < points * size_of::<(i64, f64)>() + BESIDE, "{held} bytes for {points} points");
}
