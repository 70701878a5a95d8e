//! Under abusive clients, the listener's memory stays bounded and a well-behaved scraper is still
//! served. Each test runs in its own process, because it measures that process's memory.
#![cfg(target_os = "linux")]

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tachometer::{Counter, Engine, Listener, ManualClock, Registry, limits};
use test_support::http::client::{Client, get};
use test_support::process;

/// Starts a listener for one counter, which is returned, and 20 histograms.
fn fixture() -> (Counter, Engine, Listener) {
    let registry = Registry::new();
    let events = registry.counter("events_total", "Events.").unwrap();
    for index in 0..20 {
        let metric = registry.metric("wait_seconds", "Waits.").label("peer", index.to_string());
        metric.histogram().unwrap().record(index * 1_000);
    }
    let clock = ManualClock::at(Duration::ZERO);
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = builder.start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    (events, engine, listener)
}

/// The allowed growth of resident memory, in bytes. It covers the header buffers of all
/// connections, scrape responses, and memory that the allocator retains.
const MAX_GROWTH_BYTES: u64 = 48 << 20;

/// Sends one byte, unless that would block.
fn send_byte(client: &mut TcpStream, byte: u8) {
    let _ = client.write(&[byte]);
}

fn connect_nonblocking(address: SocketAddr) -> Option<TcpStream> {
    let client = TcpStream::connect(address).ok()?;
    client.set_nonblocking(true).ok()?;
    Some(client)
}

#[test]
fn withstands_a_thousand_slow_clients() {
    process::run_isolated(|| {
        let (_events, _engine, listener) = fixture();
        let address = listener.local_addr();
        let mut scraper = Client::connect(address);
        assert_eq!(scraper.get("/metrics").status, 200);
        let baseline_bytes = process::resident_bytes();
        let request = b"GET /metrics HTTP/1.1\r\nHost: slow\r\n\r\n";
        let mut slow_clients: Vec<_> =
            (0..1_000).filter_map(|_| connect_nonblocking(address)).collect();
        assert!(slow_clients.len() > 900, "{}", slow_clients.len());
        // Eight pauses last longer than the request timeout, so the first clients time out. Before
        // each pause, every client sends one byte, and every tenth client reconnects.
        let pause = limits::HTTP_HEADER_TIMEOUT / 7;
        for byte in request.iter().cycle().take(8) {
            for client in &mut slow_clients {
                send_byte(client, *byte);
            }
            assert_eq!(scraper.get("/metrics").status, 200);
            for client in slow_clients.iter_mut().step_by(10) {
                if let Some(replacement) = connect_nonblocking(address) {
                    *client = replacement;
                }
            }
            std::thread::sleep(pause);
        }
        let growth = process::resident_bytes().saturating_sub(baseline_bytes);
        assert!(growth < MAX_GROWTH_BYTES, "{growth} bytes");
        let scrape = scraper.get("/metrics");
        let refused: u64 =
            scrape.value("tachometer_http_connections_refused_total").unwrap().parse().unwrap();
        // Allow for twice the connection limit. On a loaded machine, early clients may time out and
        // make room for later clients.
        assert!(refused >= 1_000 - 2 * limits::MAX_HTTP_CONNECTIONS as u64, "{refused}");
    });
}

#[test]
#[ignore = "slow"]
fn ten_thousand_scrapes_do_not_leak_memory() {
    process::run_isolated(|| {
        let (events, _engine, listener) = fixture();
        let address = listener.local_addr();
        let mut client = Client::connect(address);
        let mut baseline_bytes = 0;
        for round in 1..=10_000_u32 {
            events.inc();
            let query = match round % 4 {
                0 => "?refresh=0",
                1 => "?name[]=events_total&label[none]=x",
                _ => "?name[]=events_total",
            };
            client.send(format!(
                "GET /metrics{query} HTTP/1.1\r\nHost: t\r\nAccept-Encoding: {}\r\n\r\n",
                if round % 3 == 0 { "gzip" } else { "identity" }
            ));
            let (response, body) = client.read_binary_response();
            assert_eq!(response.status, 200);
            if query.ends_with("events_total") && round % 3 != 0 {
                let text = String::from_utf8(body).unwrap();
                assert!(text.ends_with(&format!("\nevents_total {round}\n")), "{text}");
            }
            // The listener closes a connection once it has served the maximum number of requests.
            if response.header("Connection") == Some("close") {
                client = Client::connect(address);
            }
            if round == 1_000 {
                baseline_bytes = process::resident_bytes();
            }
        }
        let growth = process::resident_bytes().saturating_sub(baseline_bytes);
        assert!(growth < 8 << 20, "{growth} bytes since the first thousand");
    });
}

#[test]
#[ignore = "slow"]
fn withstands_garbage_oversized_headers_and_truncated_requests() {
    process::run_isolated(|| {
        let (_events, _engine, listener) = fixture();
        let address = listener.local_addr();
        let mut scraper = Client::connect(address);
        assert_eq!(scraper.get("/metrics").status, 200);
        let baseline_bytes = process::resident_bytes();
        // Pseudo-random bytes from Knuth's multiplicative hash.
        let noise: Vec<u8> =
            (0..100_000_u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        let huge_header = format!("GET / HTTP/1.1\r\nHost: t\r\nX: {}", "x".repeat(1 << 20));
        let long_accept = format!(
            "GET /metrics HTTP/1.1\r\nHost: t\r\nAccept: {}\r\n\r\n",
            "a/b,;\"".repeat(1_300)
        );
        let many_filters =
            format!("GET /metrics?{} HTTP/1.1\r\nHost: t\r\n\r\n", "name[]=%61&".repeat(700));
        let requests: [&[u8]; 7] = [
            &noise,
            huge_header.as_bytes(),
            long_accept.as_bytes(),
            many_filters.as_bytes(),
            b"GET /metrics HTTP/1.1\r\nHost: t\r\nAccept-Enc",
            b"GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n",
            b"\r\n\r\n\r\n",
        ];
        for (round, bytes) in requests.iter().cycle().take(1_400).enumerate() {
            let mut client = Client::connect(address);
            client.send(bytes);
            // The first four of the seven requests always get a response. A third of the clients
            // that send those wait for the response to start. All others disconnect immediately.
            if round % 3 == 0 && round % 7 < 4 {
                client.wait_for_first_bytes();
            }
            drop(client);
            if round % 50 == 0 {
                assert_eq!(scraper.get("/metrics").status, 200);
            }
        }
        let growth = process::resident_bytes().saturating_sub(baseline_bytes);
        assert!(growth < MAX_GROWTH_BYTES, "{growth} bytes");
        assert_eq!(get(address, "/health").status, 200);
    });
}
