//! Targets that drop series and labels by selectors.

use crate::lines::StatsdTotals;
use std::net::UdpSocket;
use tachometer::{Pusher, Target, TextEncoder};
use test_support::process::isolated_stderr;
use test_support::push::fake::{FakeServer, wait_until};
use test_support::push::fixture::{PushFixture, with_short_intervals};

fn text_target(server: &FakeServer) -> Target {
    Target::http(server.url(), TextEncoder::new())
}

#[test]
fn each_target_has_its_own_filter_which_also_applies_to_removed_series() {
    let fixture = PushFixture::new();
    let servers = [(); 3].map(|()| FakeServer::always_ok("127.0.0.1:0"));
    let sent = text_target(&servers[1]).grouping("zone", "z");
    let sent = sent.keep_series([r#"sent_total{zone="z",peer!="b"}"#, "size_count"]);
    let summed = text_target(&servers[2]).grouping("zone", "z").keep_series(["sent_total"]);
    let pusher = Pusher::builder(&fixture.engine)
        .target("all", text_target(&servers[0]))
        .target("some", sent)
        .target("summed", summed.drop_label("peer", ["*"]).drop_label("zone", ["*"]))
        .flush_within(test_support::loopback::WAIT_TIMEOUT)
        .start()
        .unwrap();
    for (peer, value) in [("a", 1), ("b", 20)] {
        let scope = fixture.registry.scope([("peer", peer)]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().add(value);
        scope.histogram("size", "Sizes.").unwrap().record(value);
        scope.unregister();
    }
    for _ in 0..3 {
        fixture.engine.refresh();
    }
    assert!(pusher.stop().is_complete());
    let [all, some, summed] = servers.map(|server| {
        let bodies = String::from_iter(server.requests().into_iter().map(|request| request.body));
        let samples = bodies.lines().filter(|line| !line.starts_with('#')).map(str::to_owned);
        Vec::from_iter(samples.collect::<std::collections::BTreeSet<_>>())
    });
    for expected in [r#"sent_total{peer="b"} 20"#, "raft_commits_total 0"] {
        assert!(all.iter().any(|line| line == expected), "{all:?}");
    }
    assert_eq!(
        some,
        [
            r#"sent_total{peer="a",zone="z"} 1"#,
            r#"size_count{peer="a",zone="z"} 1"#,
            r#"size_count{peer="b",zone="z"} 1"#
        ]
    );
    assert_eq!(summed, ["sent_total 21"]);
}

#[test]
fn deltas_of_sums_are_exact_while_their_parts_come_and_go() {
    let fixture = PushFixture::new();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let target = Target::statsd(socket.local_addr().unwrap().to_string());
    let target =
        target.drop_series([r#"{peer="omitted"}"#, "wait_bucket"]).drop_label("peer", ["*"]);
    let pusher = fixture.start_pusher(with_short_intervals(target));
    let mut totals = StatsdTotals::default();
    let mut random = 1_u64;
    let mut expected = 0;
    // The first series has no `peer`, so it is exported by itself before it becomes part of a sum.
    fixture.registry.counter("sent_total", "Sent.").unwrap().add(1_000);
    for round in 1..=40 {
        fixture.record_and_advance();
        fixture.engine.refresh();
        totals.receive_until(&socket, |totals| {
            totals.counters.get("raft_commits_total") == Some(&round)
        });
        // Up to three peers start in one snapshot, and they end in any order.
        for _ in 0..3 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let peer = ["a", "b", "c", "d", "omitted"][(random >> 33) as usize % 5];
            let scope = fixture.registry.scope([("peer", peer)]).unwrap();
            scope.counter("sent_total", "Sent.").unwrap().inc();
            scope.histogram("size", "Sizes.").unwrap().record(5);
            scope.histogram("wait", "Waits.").unwrap().record(5);
            expected += u64::from(peer != "omitted");
            if random >> 62 == 0 {
                scope.unregister();
            }
        }
    }
    for _ in 0..3 {
        fixture.engine.refresh();
    }
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    totals.receive_until(&socket, |totals| totals.counters["raft_commits_total"] == 41);
    totals.drain(&socket);
    let counters = Vec::from_iter(totals.counters.iter().map(|(name, sum)| (&**name, *sum)));
    assert_eq!(
        counters,
        [
            ("raft_commits_total", 41),
            ("sent_total", 1_000 + expected),
            ("wait_count", expected),
            ("wait_sum", 5 * expected)
        ]
    );
    assert_eq!((totals.values["size"], totals.values.len()), (expected, 2));
}

#[test]
fn a_short_lived_pusher_logs_a_selector_that_matched_nothing() {
    let Some(log) = isolated_stderr(|| {
        let (fixture, server) = (PushFixture::new(), FakeServer::always_ok("127.0.0.1:0"));
        let target = text_target(&server).drop_series(["late_total", "typo_total"]);
        let pusher = fixture.start_pusher(with_short_intervals(target));
        fixture.engine.refresh();
        wait_until("a push", || pusher.status()[0].sent > 0);
        fixture.registry.counter("late_total", "Late.").unwrap();
        pusher.stop();
    }) else {
        return;
    };
    assert_eq!(log.matches("matched no series").count(), 1, "{log}");
    assert!(log.contains("push target \"t\": `typo_total` in `drop`"), "{log}");
}

#[test]
fn invalid_filters_are_refused_with_the_name_of_the_target() {
    let (fixture, server) = (PushFixture::new(), FakeServer::always_ok("127.0.0.1:0"));
    for (target, expected) in [
        (text_target(&server).keep_series(["up{"]).keep_series(["up"]), "`up{`"),
        (text_target(&server).grouping("zone", "z").drop_label("zone", ["up"]), "adds \"zone\""),
        (
            Target::victoria_metrics(server.url()).drop_label("instance", ["up"]),
            "adds \"instance\"",
        ),
    ] {
        let error = Pusher::builder(&fixture.engine).target("t", target).start().unwrap_err();
        let error = error.to_string();
        assert!(error.contains("push target \"t\"") && error.contains(expected), "{error}");
    }
}
