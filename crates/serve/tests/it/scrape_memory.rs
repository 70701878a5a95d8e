//! The memory of scrapes, measured with the counting allocator.

use crate::http::fixture::{Fixture, SCRAPE, decompress, register_long_text};
use crate::memory::{ALLOCATED, PEAK};
use std::sync::atomic::Ordering::Relaxed;
use tachometer::serve::Responder;
use tachometer::{Budget, Encoder, Engine, Registry, TextEncoder, Unit};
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

/// Registers histograms that have 2 MB of text, and more than 10 MB of counts.
fn register_wide_histograms(registry: &Registry) {
    let values: Vec<u64> = (0..120).map(|power| (1e4 * 1.11_f64.powi(power)) as u64).collect();
    for number in 0..1_200 {
        let metric = registry.metric("request_duration_seconds", "Time.").unit(Unit::Nanoseconds);
        let route = format!("/api/v1/things/{number}");
        let histogram = metric.label("route", route).histogram().unwrap();
        histogram.record_all(&values);
        histogram.record_n(1_000_000, 100_000);
    }
}

/// Asserts that the listener returns the latest snapshot. Returns whether that was chunked.
fn assert_scrape(fixture: &Fixture, encoder: &mut dyn Encoder, coding: &str) -> bool {
    let format = encoder.content_type().to_owned();
    let mut client = fixture.connect();
    client.send(format!(
        "GET /metrics?refresh=0 HTTP/1.1\r\nHost: test\r\nAccept: {format}\r\n\
         Accept-Encoding: {coding}\r\n\r\n"
    ));
    let (response, body) = client.read_binary_response();
    let expected = encoder.to_vec(&fixture.engine.snapshot());
    assert_eq!(response.status, 200, "{format} {coding}, {} bytes", expected.len());
    assert!(decompress(&response, &body) == expected, "{format} {coding}");
    // The second response shows that the listener has dropped the first.
    client.get("/health/live");
    response.header("Transfer-Encoding").is_some()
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
fn a_listener_buffers_large_text_if_its_snapshot_does_not_fit_in_the_budget() {
    run_isolated(|| {
        let fixture = Fixture::new();
        register_long_text(&fixture.registry, 3);
        register_wide_histograms(&fixture.registry);
        fixture.engine.refresh();
        for (megabytes, coding, is_streamed) in
            [(4, "gzip", false), (12, "identity", false), (64, "identity", true)]
        {
            Budget::new().memory(megabytes << 20).apply().unwrap();
            let is_chunked = assert_scrape(&fixture, &mut TextEncoder::new(), coding);
            assert_eq!(is_chunked, is_streamed, "{megabytes} MiB");
        }
    });
}

#[test]
fn streams_of_one_snapshot_share_its_charge() {
    run_isolated(|| {
        let fixture = Fixture::new();
        register_long_text(&fixture.registry, 16);
        register_wide_histograms(&fixture.registry);
        fixture.engine.refresh();
        let [first, second, other_format] = [FORMATS[0], FORMATS[0], FORMATS[1]].map(|format| {
            let mut client = fixture.connect();
            client.send(format!(
                "GET /metrics?refresh=0 HTTP/1.1\r\nHost: test\r\nAccept: {format}\r\n\r\n"
            ));
            client.wait_for_first_bytes();
            (client, budgeted())
        });
        let totals = [first.1, second.1, other_format.1];
        assert!(totals[0] > 10 << 20 && totals[2] < totals[0] + (4 << 20), "{totals:?}");
    });
}

#[test]
fn the_smallest_budget_has_room_to_compress_counters() {
    run_isolated(|| {
        Budget::new().memory(1 << 20).apply().unwrap();
        let fixture = Fixture::new();
        for number in 0..4_000 {
            let metric = fixture.registry.metric("http_requests_total", "Requests.");
            metric.label("route", format!("/api/v1/things/{number}")).counter().unwrap().inc();
            if number % 500 != 10 {
                continue;
            }
            fixture.engine.refresh();
            // Every other template is rendered for a response that needs no compressor.
            if number % 1_000 == 10 {
                assert_scrape(&fixture, &mut TextEncoder::new(), "identity");
            }
            assert_scrape(&fixture, &mut TextEncoder::new(), "gzip");
        }
    });
}

#[test]
fn json_without_histograms_is_not_charged_for_their_compressor() {
    run_isolated(|| {
        Budget::new().memory(1 << 20).apply().unwrap();
        let engine = engine(0);
        assert_eq!(measure(&engine, "/metrics?refresh=0", "application/json", "gzip").0, 200);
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
