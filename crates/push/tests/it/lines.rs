//! Tests of line-based formats: InfluxDB requests, and a fake StatsD receiver that is unresolvable
//! or down. Tests with real servers are in `receivers`.
//!
//! `PushFixture::record_and_advance` adds 1 to the counter `raft_commits_total`, records one value
//! in a histogram, and advances the clock. `with_short_intervals` gives a target very short push
//! and retry intervals.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tachometer::limits;
use tachometer::{Counter, FamilyOf, Pusher, Target, Unit};
use test_support::loopback::uninterrupted;
use test_support::push::fake;
use test_support::push::fake::{FakeServer, free_address, send_text, wait_until};
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};

#[test]
fn requests_to_influxdb_are_as_documented() {
    let fixture = PushFixture::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 204 No Content\r\n\r\n");
    });
    let url = format!("http://{}/p/?u=a", server.address);
    let v2 = Target::influx_v2(&url, "my org", "b/c").token("hunter2");
    let v2 = v2.grouping("instance", "");
    let v1 = Target::influx(&url, "db").gzip(false).basic_auth("u", "hunter2");
    let v1 = v1.grouping("instance", "n1");
    let pusher =
        Pusher::builder(&fixture.engine).target("v2", with_short_intervals(v2)).start().unwrap();
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let second =
        Pusher::builder(&fixture.engine).target("v1", with_short_intervals(v1)).start().unwrap();
    fixture.record_and_advance();
    assert!(second.stop().is_complete());
    let requests = server.requests();
    assert_eq!(requests.len(), 2);
    let request_line =
        "POST /p/api/v2/write?u=a&org=my%20org&bucket=b%2Fc&precision=ns HTTP/1.1\r\n";
    assert!(requests[0].head.starts_with(request_line), "{}", requests[0].head);
    assert_eq!(requests[0].header("Authorization"), Some("Token hunter2"));
    assert_eq!(requests[0].header("Content-Encoding"), Some("gzip"));
    let mut decompressed = String::new();
    flate2::read::GzDecoder::new(&requests[0].bytes[..]).read_to_string(&mut decompressed).unwrap();
    // The six zeros convert the time from milliseconds to nanoseconds.
    let line = |tags: &str, commits: u64| {
        let time_ms = fixture.samples(commits)[commits as usize - 1].1;
        format!("raft_commits_total{tags} value={commits}i {time_ms}000000\n")
    };
    assert!(decompressed.contains(&line("", 1)), "{decompressed}");
    let request_line = "POST /p/write?u=a&db=db&precision=ns HTTP/1.1\r\n";
    assert!(requests[1].head.starts_with(request_line), "{}", requests[1].head);
    assert_eq!(requests[1].header("Content-Encoding"), None);
    assert!(requests[1].body.contains(&line(",instance=n1", 2)), "{}", requests[1].body);
}

/// The totals that any StatsD server would store. The tests of `StatsdEncoder` cover the
/// differences between servers.
#[derive(Debug, Default)]
pub struct StatsdTotals {
    /// The sum of each counter, by name and tags.
    pub counters: BTreeMap<String, u64>,
    /// The number of values of each histogram, by name and tags.
    pub values: BTreeMap<String, u64>,
    /// The length of the longest datagram, in bytes.
    pub longest: usize,
}

impl StatsdTotals {
    pub fn add(&mut self, datagram: &[u8]) {
        self.longest = self.longest.max(datagram.len());
        let text = std::str::from_utf8(datagram).unwrap();
        assert!(text.ends_with('\n'), "whole lines: {text:?}");
        for line in text.lines() {
            // A line has the form `name:value|type`, optionally with `|@sample_rate` and `|#tags`.
            let (name, rest) = line.split_once(':').unwrap();
            let parts: Vec<&str> = rest.split('|').collect();
            let tags = parts.iter().find(|part| part.starts_with('#')).unwrap_or(&"");
            let rate = parts.iter().find_map(|part| part.strip_prefix('@'));
            let weight = rate.map_or(1.0, |rate| 1.0 / rate.parse::<f64>().unwrap()) as u64;
            let key = format!("{name}{tags}");
            match parts[1] {
                "c" => *self.counters.entry(key).or_default() += parts[0].parse::<u64>().unwrap(),
                "h" | "ms" => *self.values.entry(key).or_default() += weight,
                other => assert_eq!(other, "g", "{line}"),
            }
        }
    }

    /// Receives datagrams until `is_done` returns `true`.
    pub fn receive_until(&mut self, socket: &UdpSocket, is_done: impl Fn(&StatsdTotals) -> bool) {
        socket.set_read_timeout(Some(fake::WAIT_TIMEOUT)).unwrap();
        let mut datagram = [0; 65_536];
        while !is_done(self) {
            let len = uninterrupted(|| socket.recv(&mut datagram)).expect("a datagram in time");
            self.add(&datagram[..len]);
        }
    }

    /// Receives the datagrams that have already arrived.
    pub fn drain(&mut self, socket: &UdpSocket) {
        socket.set_nonblocking(true).unwrap();
        let mut datagram = [0; 65_536];
        while let Ok(len) = uninterrupted(|| socket.recv(&mut datagram)) {
            self.add(&datagram[..len]);
        }
        socket.set_nonblocking(false).unwrap();
    }
}

#[test]
fn unsent_statsd_data_is_included_in_later_datagrams() {
    for plain in [false, true] {
        let fixture = PushFixture::new();
        let requests = fixture.registry.metric("requests_total", "Requests.").limit(500);
        let requests: FamilyOf<Counter, [String; 1]> = requests.keys(["path"]).family_of().unwrap();
        let increment_all = || {
            for path in 0..200 {
                requests.at([&path.to_string()]).inc();
            }
        };
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        let resolves = Arc::new(AtomicBool::new(false));
        let can_resolve = resolves.clone();
        let resolve = move |_: &str, _| {
            if can_resolve.load(Ordering::SeqCst) {
                Ok(vec![address])
            } else {
                Err(std::io::Error::other("no such host"))
            }
        };
        let mut target =
            with_short_intervals(Target::statsd("statsd.test:8125")).datagram_bytes(600);
        if plain {
            target = target.plain();
        }
        let pusher = Pusher::builder(&fixture.engine).target("t", target).resolver(resolve).start();
        let pusher = pusher.unwrap();
        fixture.step(&pusher);
        let error = || pusher.status()[0].last_error.clone();
        wait_until("a look-up", || error().is_some_and(|error| error.contains("no such host")));
        for _ in 0..10 {
            increment_all();
            fixture.record_and_advance();
            fixture.engine.refresh();
        }
        resolves.store(true, Ordering::SeqCst);
        let mut totals = StatsdTotals::default();
        // The 1 + 10 commits from the outage arrive, in any number of payloads.
        totals.receive_until(&socket, |totals| {
            totals.counters.get("raft_commits_total") == Some(&11)
        });
        for _ in 0..10 {
            increment_all();
            fixture.record_and_advance();
            fixture.engine.refresh();
            totals.drain(&socket);
        }
        increment_all();
        fixture.record_and_advance();
        assert!(pusher.stop().is_complete());
        totals.receive_until(&socket, |totals| {
            totals.counters.get("raft_commits_total") == Some(&22)
        });
        totals.drain(&socket);
        // There are 200 paths, each incremented 10 + 10 + 1 times, and `raft_commits_total`.
        assert_eq!(totals.counters.len(), 201);
        let name = |path: u64| {
            if plain {
                format!("requests_total.path.{path}")
            } else {
                format!("requests_total#path:{path}")
            }
        };
        for path in 0..200 {
            assert_eq!(totals.counters[&name(path)], 21, "{path}");
        }
        assert_eq!(totals.values["raft_commit_latency_seconds"], 22);
        assert!(totals.longest <= 600, "{}", totals.longest);
    }
}

#[test]
fn accepted_datagrams_are_not_sent_again() {
    let fixture = PushFixture::new();
    let requests = fixture.registry.metric("requests_total", "Requests.").limit(500);
    let requests: FamilyOf<Counter, [String; 1]> = requests.keys(["path"]).family_of().unwrap();
    let increment_all = || {
        for path in 0..400 {
            requests.at([&path.to_string()]).inc();
        }
    };
    increment_all();
    // With no listener, the operating system accepts one datagram and refuses the next.
    let address: SocketAddr = free_address();
    let pusher = fixture.start_pusher(with_short_intervals(
        Target::statsd(address.to_string()).datagram_bytes(600),
    ));
    fixture.record_and_advance();
    fixture.engine.refresh();
    let error = || pusher.status()[0].last_error.clone();
    wait_until("a refused datagram", || error().is_some_and(|error| error.contains("refused")));
    let socket = UdpSocket::bind(address).unwrap();
    wait_until_delivered(&pusher);
    assert_eq!(pusher.status()[0].dropped, 0, "{:?}", pusher.status());
    increment_all();
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let mut totals = StatsdTotals::default();
    // Label values are sorted as text, so `99` is sent last.
    let last = "requests_total#path:99";
    totals.receive_until(&socket, |totals| totals.counters.get(last).is_some_and(|&sum| sum == 2));
    totals.drain(&socket);
    let totals: Vec<u64> =
        (0..400).map(|path| totals.counters[&format!("requests_total#path:{path}")]).collect();
    // Only datagrams sent without a listener are lost, and none arrives twice.
    assert!(totals.iter().all(|sum| matches!(sum, 1 | 2)), "{totals:?}");
    let lost = totals.iter().filter(|sum| **sum == 1).count();
    assert!((1..400).contains(&lost), "{lost}");
}

#[test]
fn telegraf_gets_time_counters_in_whole_seconds() {
    let fixture = PushFixture::new();
    let busy = fixture.registry.metric("busy_seconds_total", "Busy.").unit(Unit::Nanoseconds);
    busy.counter().unwrap().add(2_600_000_000_u64);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let pusher = fixture.start_pusher(Target::telegraf(socket.local_addr().unwrap().to_string()));
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let mut totals = StatsdTotals::default();
    totals.receive_until(&socket, |totals| totals.counters.contains_key("raft_commits_total"));
    totals.drain(&socket);
    assert_eq!(totals.counters["busy_seconds_total"], 2);
}

#[test]
fn many_datagrams_are_sent_in_bursts_with_pauses() {
    const LINES: usize = 3_000;
    let fixture = PushFixture::new();
    let many = fixture.registry.metric("many_total", "Many.").limit(LINES);
    let many: FamilyOf<Counter, [String; 1]> = many.keys(["key"]).family_of().unwrap();
    for key in 0..LINES {
        many.at([&key.to_string()]).inc();
    }
    // The socket's buffer holds all of these lines, so none is lost however late they are read.
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(test_support::loopback::WAIT_TIMEOUT)).unwrap();
    let started = Instant::now();
    let pusher = fixture.start_pusher(Target::statsd(socket.local_addr().unwrap().to_string()));
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let elapsed = started.elapsed();
    let mut totals = StatsdTotals::default();
    let mut datagram = [0; 65_536];
    let mut datagrams = 0;
    // There is one counter more than `LINES`: `raft_commits_total`.
    while totals.counters.len() <= LINES {
        let len = uninterrupted(|| socket.recv(&mut datagram)).unwrap();
        totals.add(&datagram[..len]);
        datagrams += 1;
    }
    let pauses = (datagrams - 1) / limits::PUSH_DATAGRAMS_AT_ONCE;
    assert!(pauses > 0 && elapsed >= limits::PUSH_DATAGRAMS_PAUSE * pauses as u32, "{elapsed:?}");
}
