//! StatsD over a Unix datagram socket that is missing, full, slow or created again.

use crate::lines::StatsdTotals;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use tachometer::{Counter, FamilyOf, Pusher, Target};
use test_support::loopback::{NEVER, WAIT_TIMEOUT, uninterrupted, wait_until};
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};

/// The path of a socket, whose file is removed on drop.
struct SocketPath(PathBuf);

impl SocketPath {
    fn new(name: &str) -> SocketPath {
        // The target directory can be too deep for the address of a socket.
        SocketPath(std::env::temp_dir().join(format!("statsd-{name}-{}", std::process::id())))
    }

    fn target(&self, scheme: &str) -> Target {
        Target::statsd(format!("{scheme}{}", self.0.display()))
    }

    fn bind(&self) -> UnixDatagram {
        let _ = std::fs::remove_file(&self.0);
        let socket = UnixDatagram::bind(&self.0).unwrap();
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        socket
    }

    /// Sends datagrams until the socket's queue is full.
    fn fill(&self) {
        // A sender can run out of buffer space first, so continue until a new one gets nothing in.
        let send_all = || {
            let sender = UnixDatagram::unbound().unwrap();
            sender.set_nonblocking(true).unwrap();
            std::iter::from_fn(|| sender.send_to(b"filler:0|g\n", &self.0).ok()).count()
        };
        while send_all() > 0 {}
    }
}

impl Drop for SocketPath {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

fn receive_until(
    totals: &mut StatsdTotals,
    socket: &UnixDatagram,
    is_done: impl Fn(&StatsdTotals) -> bool,
) {
    let mut datagram = [0; 65_536];
    while !is_done(totals) {
        let len = uninterrupted(|| socket.recv(&mut datagram)).expect("a datagram in time");
        totals.add(&datagram[..len]);
    }
}

fn wait_for_error(pusher: &Pusher, text: &str) {
    let error = || pusher.status()[0].last_error.clone();
    wait_until(text, || error().is_some_and(|error| error.contains(text)));
}

#[test]
fn sending_resumes_without_loss_whenever_the_agent_returns() {
    for scheme in ["unix:", "unix://", "unixgram://"] {
        let (fixture, path) = (PushFixture::with_own_metrics(), SocketPath::new("returns"));
        let target = path.target(scheme).keep_series(["raft_commits_total"]);
        let pusher = fixture.start_pusher(with_short_intervals(target));
        let mut totals = StatsdTotals::default();
        // The file is missing in the first round. In the second, the last agent has left it behind.
        for commits in [3, 6] {
            for _ in 0..3 {
                fixture.record_and_advance();
                fixture.engine.refresh();
                wait_for_error(&pusher, "cannot connect to the datagram socket");
            }
            let socket = path.bind();
            receive_until(&mut totals, &socket, |totals| {
                totals.counters.get("raft_commits_total").is_some_and(|&sum| sum >= commits)
            });
            assert_eq!(totals.counters["raft_commits_total"], commits);
            wait_until_delivered(&pusher);
        }
        let reason = [("reason", "connect")];
        let failures =
            fixture.engine.refresh().counter_with("tachometer_push_failures_total", &reason);
        assert!(failures.unwrap() >= 2);
    }
}

#[test]
fn an_interval_far_larger_than_the_queue_arrives_whole_after_a_stall() {
    const LINES: usize = 10_000;
    let (fixture, path) = (PushFixture::new(), SocketPath::new("stall"));
    let many = fixture.registry.metric("many_total", "Many.").limit(LINES);
    let many: FamilyOf<Counter, [String; 1]> = many.keys(["key"]).family_of().unwrap();
    for key in 0..LINES {
        many.at([&format!("{key:0100}")]).inc();
    }
    let socket = path.bind();
    let pusher = fixture.start_pusher(with_short_intervals(path.target("unix:")));
    fixture.engine.refresh();
    wait_for_error(&pusher, "is full");
    let mut totals = StatsdTotals::default();
    receive_until(&mut totals, &socket, |totals| totals.counters.len() == LINES);
    wait_until_delivered(&pusher);
    assert!(totals.counters.values().all(|&sum| sum == 1));
    let limit = if cfg!(target_os = "linux") { 8_192 } else { 2_048 };
    assert!((limit - 200..=limit).contains(&totals.longest), "{}", totals.longest);
    assert!(pusher.stop().is_complete());
}

#[test]
fn stopping_does_not_wait_for_a_missing_or_full_socket_and_counts_the_loss() {
    for is_full in [false, true] {
        let (fixture, path) = (PushFixture::with_own_metrics(), SocketPath::new("stop"));
        let socket = is_full.then(|| path.bind());
        if socket.is_some() {
            path.fill();
        }
        let target = path.target("unix:").time_limit(NEVER).retry(NEVER, NEVER);
        let pusher = Pusher::builder(&fixture.engine).target("t", target).flush_within(NEVER);
        let pusher = pusher.start().unwrap();
        fixture.record_and_advance();
        assert!(!pusher.stop().is_complete());
        let reason = [("reason", "shutdown")];
        let dropped =
            fixture.engine.refresh().counter_with("tachometer_push_dropped_total", &reason);
        assert!(dropped.unwrap() >= 1);
    }
}

#[test]
fn unusable_paths_are_refused() {
    let (fixture, path) = (PushFixture::new(), SocketPath::new("unusable"));
    for (target, expected) in [
        (Target::statsd("unix:"), "the path is missing"),
        (Target::statsd("unix://"), "the path is missing"),
        (SocketPath::new(&"x".repeat(200)).target("unix:"), "too long for a Unix socket"),
        (SocketPath::new("a\0b").target("unix:"), "NUL"),
        (path.target("unix:").header("a", "b"), "only HTTP targets"),
    ] {
        let error = Pusher::builder(&fixture.engine).target("t", target).start().unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_host_called_unix_is_still_reached_over_udp() {
    let fixture = PushFixture::new();
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    let pusher = Pusher::builder(&fixture.engine).target("t", Target::statsd("unix:8125"));
    let pusher = pusher.resolver(move |_, _| Ok(vec![address])).flush_within(WAIT_TIMEOUT);
    let pusher = pusher.start().unwrap();
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    StatsdTotals::default().receive_until(&socket, |totals| !totals.counters.is_empty());
}
