//! The memory of scrapes, measured with the counting allocator.

use crate::http::fixture::{Fixture, SCRAPE, register_long_text};
use crate::memory::{ALLOCATED, PEAK};
use std::sync::atomic::Ordering::Relaxed;
use tachometer::serve::Responder;
use tachometer::{Budget, Encoder as _, Engine, Registry, TextEncoder};
use tachometer_engine::resources::MemoryUsage;
use test_support::loopback::wait_until;
use test_support::{manual_engine, run_isolated};

const FORMATS: [&str; 5] = [
    "text/plain",
    "application/openmetrics-text",
    "application/vnd.google.protobuf",
    "application/json",
    "text/csv",
];
/// The allowance, in bytes, for headers, the small parts of encoders and the client's buffers.
const SLACK: usize = 256 << 10;

/// Returns the bytes that requests have in the budget.
fn budgeted() -> usize {
    MemoryUsage::now().parts[2].1
}

/// Returns an engine with this much text. What its snapshots compute for encoders exists already.
fn engine(megabytes: usize) -> Engine {
    let registry = Registry::new();
    register_long_text(&registry, megabytes);
    let engine = manual_engine(&registry);
    TextEncoder::new().to_vec(&engine.refresh());
    tachometer::JsonEncoder::new().to_vec(&engine.refresh());
    engine.refresh();
    engine
}

/// Scrapes with a new responder. Returns the status, and the bytes that were kept and at the peak.
fn measure(engine: &Engine, target: &str, format: &str, coding: &str) -> (u16, usize, usize) {
    let responder = Responder::new(engine).unwrap();
    let before = ALLOCATED.load(Relaxed);
    PEAK.store(before, Relaxed);
    let headers = [("Accept", format.as_bytes()), ("Accept-Encoding", coding.as_bytes())];
    let status = responder.respond("GET", target, headers).status();
    let kept = ALLOCATED.load(Relaxed).saturating_sub(before);
    assert!(kept <= budgeted() + SLACK / 4, "{format} {coding}: {kept} of {}", budgeted());
    (status, kept, PEAK.load(Relaxed) - before)
}

#[test]
fn a_compressed_scrape_never_has_its_whole_text() {
    run_isolated(|| {
        let engine = engine(8);
        for format in FORMATS {
            let (status, _, peak) = measure(&engine, "/metrics?refresh=0", format, "gzip");
            assert!(status == 200 && peak < 3 << 20, "{format}: {status}, {peak} bytes");
        }
        assert_eq!(budgeted(), 0);
    });
}

#[test]
fn the_budget_refuses_a_scrape_before_it_takes_the_memory() {
    run_isolated(|| {
        // The labels alone have 1.7 MB, so each template exceeds the smallest budget.
        let engine = engine(32);
        for (budget, targets) in [(1 << 20, &["", "&name[]=sizes"][..]), (4 << 20, &[""])] {
            Budget::new().memory(budget).apply().unwrap();
            for (format, target) in FORMATS.iter().flat_map(|f| targets.iter().map(move |t| (f, t)))
            {
                let target = format!("/metrics?refresh=0{target}");
                let (status, kept, peak) = measure(&engine, &target, format, "identity");
                let case = format!("{budget} {format} {target}: {status}, {kept}, {peak}");
                assert!(status == 503 && kept < SLACK, "{case}");
                assert!(peak < budget * 3 / 4 + SLACK, "{case}");
            }
        }
    });
}

#[test]
fn a_listener_streams_what_does_not_fit_in_the_budget() {
    run_isolated(|| {
        Budget::new().memory(2 << 20).apply().unwrap();
        let fixture = Fixture::new();
        register_long_text(&fixture.registry, 3);
        let response = fixture.scrape();
        assert_eq!(response.header("Transfer-Encoding"), Some("chunked"));
        assert!(response.body.as_bytes() == TextEncoder::new().to_vec(&fixture.engine.snapshot()));
    });
}

#[test]
fn stalled_readers_hold_little_memory_until_they_leave() {
    run_isolated(|| {
        let fixture = Fixture::new();
        register_long_text(&fixture.registry, 16);
        let mut client = fixture.connect();
        // The second response shows that the listener has dropped the first.
        client.send("HEAD /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
        client.read_head();
        client.get("/health/live");
        let (before, template) = (ALLOCATED.load(Relaxed), budgeted());
        let stalled = [(); 4].map(|()| {
            let mut client = fixture.connect();
            client.send(SCRAPE);
            client.wait_for_first_bytes();
            client
        });
        let held = ALLOCATED.load(Relaxed) - before;
        assert!(held < 4 << 20, "{held} bytes");
        assert!(held < budgeted() - template + 2 * SLACK, "{held} of {}", budgeted() - template);
        drop(stalled);
        wait_until("the streams end", || budgeted() == template);
    });
}
