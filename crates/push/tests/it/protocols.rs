//! Tests of TCP lines, UDP datagrams and custom protocols.

use crate::node::{Node, OK, TIMEOUT, start, with_short_delays};
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::Barrier;
use tachometer::push::{Page, Part, Payload, Protocol};
use tachometer::{
    Encoder, OtlpEncoder, Registry, Snapshot, StatsdEncoder, Target, Temporality, TextEncoder,
};
use test_support::loopback::{hang, uninterrupted};
use test_support::push::fake::{self, FakeServer, send_text, wait_until};

#[test]
fn lines_arrive_and_are_confirmed_by_the_end_of_the_connection() {
    let (node, server) = (Node::new(), FakeServer::with_handler("127.0.0.1:0", |_, _| {}));
    let target = with_short_delays(Target::lines(server.address.to_string(), TextEncoder::new()));
    let pusher = start(&node, target);
    for _ in 1..=5 {
        node.step(&pusher);
    }
    wait_until("the confirmations", || pusher.status()[0].sent == 5);
    assert_eq!(server.values("n_total"), (1..=5).collect::<Vec<_>>());
    assert!(server.requests().iter().all(|request| request.body.ends_with('\n')));
}

#[test]
fn lines_are_resent_if_the_peer_resets_or_does_not_close() {
    let node = Node::new();
    let server = FakeServer::start(
        "127.0.0.1:0",
        // Close the first connection after 16 bytes. The unread data causes a reset.
        |number, stream| {
            let mut buffer = [0; 16];
            number > 0 || std::io::Read::read_exact(stream, &mut buffer).is_err()
        },
        // The second connection, whose request is the first to be read, is kept open.
        |number, _| {
            if number == 0 {
                hang();
            }
        },
    );
    let target = with_short_delays(Target::lines(server.address.to_string(), TextEncoder::new()));
    let pusher = start(&node, target.time_limit(TIMEOUT));
    node.step(&pusher);
    wait_until("the confirmation", || pusher.status()[0].sent == 1);
    assert_eq!(server.values("n_total"), [1, 1]);
    // Check this last, because reading a counter takes a snapshot, which is pushed too.
    assert_eq!((node.failures("t", "closed"), node.failures("t", "timeout")), (1, 1));
}

#[test]
fn datagrams_carry_whole_lines() {
    let registry = Registry::new();
    let count = registry.counter("n_total", "Counted.").unwrap();
    for index in 0..40 {
        registry.gauge(&format!("gauge_{index}"), "One of several.").unwrap();
    }
    let node = Node { engine: test_support::manual_engine(&registry), count };
    let server = UdpSocket::bind("127.0.0.1:0").unwrap();
    server.set_read_timeout(Some(fake::WAIT_TIMEOUT)).unwrap();
    let address = server.local_addr().unwrap().to_string();
    let target = Target::datagrams(address, TextEncoder::new()).datagram_bytes(200);
    let pusher = start(&node, with_short_delays(target));
    node.step(&pusher);
    let snapshot = node.engine.snapshot();
    let exposition = String::from_utf8(TextEncoder::new().to_vec(&snapshot));
    let exposition = exposition.unwrap();
    let mut received = String::new();
    let mut datagram = [0; 65_536];
    while received.len() < exposition.len() {
        let len = uninterrupted(|| server.recv(&mut datagram)).unwrap();
        let piece = std::str::from_utf8(&datagram[..len]).unwrap();
        assert!(piece.ends_with('\n'));
        assert!(len <= 200 || piece.lines().count() == 1, "{piece}");
        received += piece;
    }
    assert_eq!(received, exposition);
}

#[test]
fn delta_encoders_send_the_increase_since_the_last_delivered_payload() {
    /// Creates a target for a URL.
    type NewTarget = fn(String) -> Target;
    fn otlp() -> OtlpEncoder {
        OtlpEncoder::json().temporality(Temporality::Delta)
    }
    // The text that a request must contain. `N` stands for the expected delta.
    let (statsd_format, otlp_format) = ("n_total:N|c", r#""asInt":"N""#);
    let cases: [(NewTarget, &str); 5] = [
        (|url| Target::http(url, StatsdEncoder::new()), statsd_format),
        (
            |url| Target::http(url, Box::new(StatsdEncoder::new()) as Box<dyn Encoder>),
            statsd_format,
        ),
        (|url| Target::http_with(url, Page::new(StatsdEncoder::new())), statsd_format),
        (|url| Target::http(url, otlp()), otlp_format),
        (|url| Target::http_with(url, Page::new(otlp())), otlp_format),
    ];
    for (index, (new_target, format)) in cases.into_iter().enumerate() {
        let registry = Registry::new();
        let count = registry.counter("n_total", "Counted.").unwrap();
        let node = Node { engine: test_support::manual_engine(&registry), count };
        let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
            send_text(stream, if number == 1 { "HTTP/1.1 400 Bad\r\n\r\n" } else { OK });
        });
        let pusher = start(&node, with_short_delays(new_target(server.url())));
        // The second request is rejected, so its increase of 4 is included in the third.
        for (number, (added, expected)) in
            [(3, "3"), (4, "4"), (5, "9"), (6, "6")].into_iter().enumerate()
        {
            node.count.add(added);
            node.engine.refresh();
            wait_until("the response", || {
                let status = &pusher.status()[0];
                status.sent + status.dropped > number as u64
            });
            let body = &server.requests()[number].body;
            assert!(body.contains(&format.replace('N', expected)), "case {index}: {body}");
        }
    }
}

/// Sends the increase since the last delivered payload.
#[derive(Debug, Default)]
struct DeltaProtocol {
    /// The counter's value when the last delivered payload was prepared.
    confirmed: u64,
    /// The counter's value when the latest payload was prepared.
    prepared: u64,
}

impl Protocol for DeltaProtocol {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        self.prepared = snapshot.counter("n_total").unwrap();
        let line = format!("n_total {}\n", self.prepared - self.confirmed);
        payloads.push(Payload::new(line.into_bytes(), "text/plain"));
    }

    /// Delays each payload until the previous one is delivered or lost.
    fn waits(&self) -> bool {
        true
    }

    fn acknowledged(&mut self, _: Part, response: &[u8]) {
        assert_eq!(response, b"taken");
        self.confirmed = self.prepared;
    }
}

#[test]
fn deltas_lose_nothing_when_payloads_are_rejected_or_delayed() {
    let node = Node::new();
    let gate = Arc::new(Barrier::new(2));
    let release = gate.clone();
    let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| match number {
        0 => send_text(stream, "HTTP/1.1 400 Bad\r\n\r\n"),
        1 => send_text(stream, "HTTP/1.1 500 Oops\r\n\r\n"),
        // This response is delayed while several snapshots are taken.
        2 => {
            gate.wait();
            send_text(
                stream,
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\ntaken\r\n0\r\n\r\n",
            );
        }
        _ => send_text(stream, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\ntaken"),
    });
    let pusher =
        start(&node, with_short_delays(Target::http_with(server.url(), DeltaProtocol::default())));
    let step = || {
        node.count.inc();
        node.engine.refresh();
    };
    wait_until("the request that is answered late", || {
        step();
        server.requests().len() == 3
    });
    for _ in 0..50 {
        step();
    }
    release.wait();
    let total = node.counter("n_total", &[]);
    assert!(pusher.stop().is_complete());
    let values = server.values("n_total");
    // The first payload was rejected. The second got a server error and was resent unchanged.
    assert_eq!(values[1], values[2]);
    assert_eq!(values[2..].iter().sum::<u64>(), total, "{values:?}");
}

/// Sends the version number in its field. If the server rejects a payload with status 415, falls
/// back to version 1.
#[derive(Debug)]
struct VersionedProtocol(u8);

impl Protocol for VersionedProtocol {
    fn prepare(&mut self, _: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        let body = format!("version_total {}\n", self.0).into_bytes();
        payloads.push(Payload::new(body, "text/plain"));
    }

    fn refused(&mut self, _: Part, status: u16) -> Option<Payload> {
        self.0 = if status == 415 { 1 } else { self.0 };
        Some(Payload::new(b"version_total 1\n".to_vec(), "text/plain"))
    }
}

#[test]
fn a_protocol_can_offer_an_older_version_once() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        0 | 3 | 4 => send_text(stream, "HTTP/1.1 415 Unsupported Media Type\r\n\r\n"),
        _ => send_text(stream, OK),
    });
    let pusher =
        start(&node, with_short_delays(Target::http_with(server.url(), VersionedProtocol(2))));
    for _ in 1..=3 {
        node.step(&pusher);
        // Wait for the response, which determines the version of the next payload.
        wait_until("the responses", || pusher.status()[0].waiting == 0);
    }
    // Payload 1 is rejected as version 2, and then accepted as version 1. Payload 2 is accepted.
    // Payload 3 is dropped, because the server rejects both the original and its one replacement.
    assert_eq!(server.values("version_total"), [2, 1, 1, 1, 1]);
    assert_eq!((pusher.status()[0].sent, node.dropped("t", "refused")), (2, 1));
}

/// A protocol that panics in every other call, starting with the first. The `u32` counts the calls.
#[derive(Debug)]
struct PanickingProtocol(Page<TextEncoder>, u32);

impl Protocol for PanickingProtocol {
    fn prepare(&mut self, snapshot: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        self.1 += 1;
        assert!(self.1.is_multiple_of(2), "intentional panic");
        self.0.prepare(snapshot, payloads);
    }
}

#[test]
fn protocol_panic_loses_only_one_payload() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let target =
        Target::http_with(server.url(), PanickingProtocol(Page::new(TextEncoder::new()), 0));
    let pusher = start(&node, with_short_delays(target));
    wait_until("a panic", || node.failures("t", "panic") > 0);
    server.wait_for(1);
    drop(pusher);
}

#[test]
fn pushgateway_grouping_labels_are_encoded_in_the_path() {
    let node = Node::new();
    let encoded = "%CE%A0%CF%81%CE%BF%CE%BC%CE%B7%CE%B8%CE%B5%CF%8D%CF%82";
    // Most cases are examples from Pushgateway's documentation.
    for (base, job, labels, path) in [
        ("", "batch", &[("instance", "a b:1")][..], "/job/batch/instance/a%20b%3A1".to_owned()),
        (
            "/p/",
            "directory_cleaner",
            &[("path", "/var/tmp")],
            "/job/directory_cleaner/path@base64/L3Zhci90bXA=".to_owned(),
        ),
        (
            "",
            "titan",
            &[("name", "Προμηθεύς"), ("e", "")],
            format!("/job/titan/name/{encoded}/e@base64/="),
        ),
    ] {
        let server = FakeServer::always_ok("127.0.0.1:0");
        let target = Target::pushgateway(format!("http://{}{base}", server.address), job);
        let target =
            labels.iter().fold(target, |target, (name, value)| target.grouping(*name, *value));
        let pusher = start(&node, with_short_delays(target));
        node.step(&pusher);
        server.wait_for(1);
        let prefix = base.trim_end_matches('/');
        let expected = format!("PUT {prefix}/metrics{path} HTTP/1.1\r\n");
        assert!(server.requests()[0].head.starts_with(&expected), "{}", server.requests()[0].head);
    }
}
