//! Tests that a destination of deltas receives each increase once, however often the pusher or the
//! engine is replaced.

use crate::node::{OK, with_short_delays};
use serde_json::Value;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tachometer::{
    Counter, Engine, ManualClock, Pusher, Registry, StatsdEncoder, Target, Temporality,
};
use test_support::http::tools;
use test_support::loopback::{NEVER, WAIT_TIMEOUT, free_address, wait_until};
use test_support::manual_engine;
use test_support::push::fake::{FakeServer, send_text};
use test_support::random::Random;

fn setup() -> (Registry, Counter, FakeServer) {
    let registry = Registry::new();
    let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
    (registry, jobs, FakeServer::always_ok("127.0.0.1:0"))
}

/// Returns a target that sends StatsD over HTTP, so that a flush ends only after the arrival.
fn statsd(url: impl Into<String>) -> Target {
    Target::http(url, StatsdEncoder::new())
}

fn start(engine: &Engine, target: Target) -> Pusher {
    let builder = Pusher::builder(engine).target("t", target.every(NEVER));
    builder.flush_within(NEVER).start().unwrap()
}

fn increases_in(body: &str, name: &str) -> Vec<u64> {
    let increase = |line: &str| {
        let (value, _tags) = line.strip_prefix(name)?.strip_prefix(':')?.split_once("|c")?;
        value.parse().ok()
    };
    body.lines().filter_map(increase).collect()
}

/// Returns the increases of the counter `name` that `server` has received, in order.
fn increases(server: &FakeServer, name: &str) -> Vec<u64> {
    server.requests().iter().flat_map(|request| increases_in(&request.body, name)).collect()
}

#[test]
fn each_pusher_sends_a_statsd_agent_only_what_is_new() {
    let (registry, jobs, _) = setup();
    let engine = manual_engine(&registry);
    let agent = UdpSocket::bind("127.0.0.1:0").unwrap();
    agent.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut datagram = [0; 1_500];
    for _ in 0..4 {
        jobs.add(10);
        let pusher = start(&engine, Target::statsd(agent.local_addr().unwrap().to_string()));
        jobs.inc();
        assert!(pusher.stop().is_complete());
        let len = agent.recv(&mut datagram).unwrap();
        assert_eq!(String::from_utf8_lossy(&datagram[..len]), "jobs_total:11|c\n");
    }
}

#[test]
fn otlp_deltas_continue_across_engines_and_changed_settings() {
    let (registry, jobs, server) = setup();
    let sizes = registry.histogram("size", "Sizes.").unwrap();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    for run in 1..=3_u64 {
        let builder = Engine::builder().registry(&registry).manual(&clock);
        let engine = builder.label("run", run.to_string()).start().unwrap();
        let target = Target::otlp(server.url()).json(true).temporality(Temporality::Delta);
        let target = target.resource("service.version", run.to_string());
        let pusher = start(&engine, target.bearer_token(&run.to_string()));
        jobs.add(run);
        sizes.record(run);
        clock.advance(Duration::from_secs(1));
        assert!(pusher.stop().is_complete());
    }
    let received = Vec::from_iter(server.requests().iter().map(|request| {
        let body: Value = serde_json::from_str(&request.body).unwrap();
        let metrics = &body["resourceMetrics"][0]["scopeMetrics"][0]["metrics"];
        let size = &metrics[1]["exponentialHistogram"]["dataPoints"][0];
        (metrics[0]["sum"]["dataPoints"][0].clone(), size.clone())
    }));
    assert_eq!(received.len(), 3);
    for (run, (jobs, size)) in (1_u32..).zip(&received) {
        assert_eq!(jobs["asInt"], run.to_string());
        assert_eq!((&size["count"], size["sum"].as_f64()), (&"1".into(), Some(run.into())));
    }
    for pair in received.windows(2) {
        assert_eq!(pair[1].0["startTimeUnixNano"], pair[0].0["timeUnixNano"]);
    }
}

#[test]
fn another_address_tenant_or_registry_gets_its_own_totals() {
    let ((registry, jobs, server), (other_registry, other_jobs, other_server)) = (setup(), setup());
    let engine = manual_engine(&registry);
    let tenant = |name| statsd(server.url()).header("X-Scope-OrgID", name);
    for target in [tenant("a"), statsd(other_server.url()), tenant("b"), tenant("a")] {
        jobs.inc();
        start(&engine, target).stop();
    }
    other_jobs.add(9);
    start(&manual_engine(&other_registry), tenant("a")).stop();
    assert_eq!(increases(&server, "jobs_total"), [1, 3, 3, 9]);
    assert_eq!(increases(&other_server, "jobs_total"), [2]);
}

#[test]
fn a_pusher_that_starts_before_the_old_one_stops_takes_over() {
    let (registry, jobs, server) = setup();
    let engine = manual_engine(&registry);
    let old = start(&engine, statsd(server.url()));
    let new = start(&engine, statsd(server.url()));
    jobs.add(1);
    assert!(!new.flush().is_complete(), "it stands by");
    assert!(old.flush().is_complete());
    jobs.add(2);
    drop(old);
    jobs.add(4);
    new.flush();
    // This one has another filter, and so is recognized by its name.
    let newest = start(&engine, statsd(server.url()).keep_series(["jobs_total"]));
    jobs.add(8);
    drop(new);
    jobs.add(16);
    newest.stop();
    assert_eq!(increases(&server, "jobs_total"), [1, 2, 4, 8, 16]);
}

#[test]
fn pushers_with_different_filters_share_a_destination() {
    let (registry, jobs, server) = setup();
    registry.counter("errors_total", "Errors.").unwrap().add(7);
    let engine = manual_engine(&registry);
    let pushers = ["jobs_total", "errors_total"]
        .map(|name| start(&engine, statsd(server.url()).keep_series([name])));
    jobs.inc();
    assert!(pushers.iter().all(|pusher| pusher.flush().is_complete()));
    assert_eq!([increases(&server, "jobs_total"), increases(&server, "errors_total")], [[1], [7]]);
}

#[test]
fn what_earlier_pushers_could_not_deliver_arrives_once() {
    for spool_file in [None, Some(tools::folder("handover").join("spool"))] {
        let (registry, jobs, _) = setup();
        let (engine, address) = (manual_engine(&registry), free_address());
        let run = |increase| {
            let target = statsd(format!("http://{address}"));
            let pusher = start(&engine, spool_file.iter().fold(target, Target::spool_file));
            jobs.add(increase);
            pusher.stop().is_complete()
        };
        assert!(!run(1) && !run(10));
        let server = FakeServer::always_ok(&address.to_string());
        assert!(run(100) && run(1_000));
        let expected: &[u64] =
            if spool_file.is_some() { &[1, 10, 100, 1_000] } else { &[1, 110, 1_000] };
        assert_eq!(increases(&server, "jobs_total"), expected);
    }
}

#[test]
fn a_final_push_that_was_refused_is_part_of_the_next() {
    let (registry, jobs, _) = setup();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(stream, if number == 1 { "HTTP/1.1 400 Bad Request\r\n\r\n" } else { OK });
    });
    let engine = manual_engine(&registry);
    for increase in [1, 10, 100] {
        let pusher = start(&engine, statsd(server.url()));
        jobs.add(increase);
        let scope = registry.scope([("peer", increase.to_string())]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().add(increase);
        scope.unregister();
        engine.refresh();
        pusher.stop();
    }
    // The second request was refused.
    assert_eq!(increases(&server, "jobs_total"), [1, 10, 110]);
    assert_eq!(increases(&server, "sent_total"), [1, 10, 10, 100]);
}

/// Starts a server that responds with `statuses` in turn, and then accepts everything.
fn scripted_server(address: &str, statuses: &'static [u16]) -> FakeServer {
    FakeServer::with_handler(address, move |number, stream| {
        let status = statuses.get(number).unwrap_or(&200);
        send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
    })
}

#[test]
fn a_refused_delta_is_given_up_only_if_it_is_invalid_twice() {
    let cases: [(&[u16], [u64; 4]); 3] = [
        (&[400], [1, 11, 100, 1_000]),
        (&[400, 413], [1, 11, 100, 1_000]),
        (&[404, 404, 400], [1, 11, 111, 1_111]),
    ];
    for (statuses, expected) in cases {
        let (registry, jobs, _) = setup();
        let (engine, server) = (manual_engine(&registry), scripted_server("127.0.0.1:0", statuses));
        // The second pusher must not bring back what the first has given up.
        for steps in [[1, 10], [100, 1_000]] {
            let pusher = start(&engine, statsd(server.url()));
            jobs.add(steps[0]);
            pusher.flush();
            jobs.add(steps[1]);
            pusher.stop();
        }
        assert_eq!(increases(&server, "jobs_total"), expected, "{statuses:?}");
    }
}

#[test]
fn a_refused_payload_of_an_earlier_pusher_is_sent_again() {
    let cases: [(&[u16], &[u64]); 4] = [
        (&[400], &[1, 1, 10, 100, 1_000]),
        (&[400, 400], &[1, 1, 10, 100, 1_000]),
        (&[404, 404, 404], &[1, 1, 10, 1, 110, 1_000]),
        (&[404; 5], &[1, 1, 10, 1, 110, 1, 1_110]),
    ];
    for (statuses, expected) in cases {
        let (registry, jobs, _) = setup();
        let (engine, address) = (manual_engine(&registry), free_address().to_string());
        let start = || start(&engine, statsd(format!("http://{address}")));
        jobs.add(1);
        assert!(!start().stop().is_complete());

        let server = scripted_server(&address, statuses);
        let pusher = start();
        wait_until("the refusal", || pusher.status()[0].dropped == 1);
        jobs.add(10);
        pusher.flush();
        jobs.add(100);
        pusher.stop();
        jobs.add(1_000);
        start().stop();
        assert_eq!(increases(&server, "jobs_total"), expected, "{statuses:?}");
    }
}

/// Starts a server that responds with 500 to the bodies for which `fails` holds. Also returns the
/// bodies that it has accepted.
fn failing_server(
    fails: impl Fn(&str) -> bool + Send + Sync + 'static,
) -> (Arc<FakeServer>, Arc<Mutex<Vec<String>>>) {
    let cell = Arc::new(OnceLock::<Weak<FakeServer>>::new());
    let accepted = Arc::new(Mutex::new(Vec::new()));
    let (this, bodies) = (cell.clone(), accepted.clone());
    let server = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        let Some(server) = this.wait().upgrade() else { return };
        let body = server.requests()[number].body.clone();
        if fails(&body) {
            return send_text(stream, "HTTP/1.1 500 X\r\n\r\n");
        }
        bodies.lock().unwrap().push(body);
        send_text(stream, OK);
    }));
    cell.set(Arc::downgrade(&server)).unwrap();
    (server, accepted)
}

#[test]
fn a_delta_that_breaks_the_server_gives_way() {
    let otlp = |url| Target::otlp(url).json(true).temporality(Temporality::Delta);
    for is_otlp in [false, true] {
        let registry = Registry::new();
        let (engine, jobs) = (manual_engine(&registry), registry.counter("jobs_total", "Jobs."));
        let jobs = jobs.unwrap();
        let (server, accepted) = failing_server(|body| body.contains("poison"));
        let target = if is_otlp { otlp(server.url()) } else { statsd(server.url()) };
        let pusher = Pusher::builder(&engine).target("t", with_short_delays(target));
        let pusher = pusher.start().unwrap();
        let scope = registry.scope([("peer", "poison")]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().inc();
        engine.refresh();
        server.wait_for(1);
        scope.unregister();

        let accepted_count = || accepted.lock().unwrap().len();
        wait_until("later deltas", || {
            jobs.inc();
            engine.refresh();
            accepted_count() >= 5
        });
        pusher.flush();
        let before = (accepted_count(), server.requests().len());
        jobs.inc();
        pusher.stop();
        let requests = server.requests().len() - before.1;
        assert_eq!((accepted_count() - before.0, requests), (1, 1), "OTLP: {is_otlp}");
    }
}

#[test]
fn deltas_that_all_get_500_arrive_once_after_the_outage() {
    let registry = Registry::new();
    let (engine, jobs) =
        (manual_engine(&registry), registry.counter("jobs_total", "Jobs.").unwrap());
    let is_down = Arc::new(AtomicBool::new(true));
    let down = is_down.clone();
    let (server, accepted) = failing_server(move |_| down.load(Ordering::SeqCst));
    let target = with_short_delays(statsd(server.url())).spool(8, 1 << 20);
    let pusher = Pusher::builder(&engine).target("t", target).start().unwrap();
    let step = || {
        jobs.inc();
        engine.refresh();
    };
    wait_until("many attempts", || {
        step();
        server.requests().len() > 60
    });
    is_down.store(false, Ordering::SeqCst);
    wait_until("the recovery", || pusher.status()[0].sent > 0);
    pusher.flush();
    step();
    pusher.stop();
    let received: u64 = increases_in(&accepted.lock().unwrap().concat(), "jobs_total").iter().sum();
    assert_eq!(received, jobs.value());
}

#[test]
fn series_that_end_while_no_pusher_runs_are_counted_once() {
    for is_summed in [false, true] {
        let (registry, _, server) = setup();
        let engine = manual_engine(&registry);
        let (mut random, mut expected) = (1_u64, 0);
        let mut churn = || {
            for _ in 0..6 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let peer = ["a", "b", "c"][(random >> 33) as usize % 3];
                let scope = registry.scope([("peer", peer)]).unwrap();
                scope.counter("sent_total", "Sent.").unwrap().inc();
                expected += 1;
                if random >> 63 == 0 {
                    scope.unregister();
                }
                engine.refresh();
                engine.refresh();
            }
            expected
        };
        for round in 0..30 {
            let target = statsd(server.url());
            let target = if is_summed { target.drop_label("peer", ["*"]) } else { target };
            let pusher = start(&engine, target);
            let expected = churn();
            assert!(pusher.stop().is_complete());
            let received: u64 = increases(&server, "sent_total").iter().sum();
            assert_eq!(received, expected, "summed: {is_summed}, round {round}");
            churn();
        }
    }
}

#[test]
fn series_that_end_around_the_replacement_of_the_engine_are_counted_once() {
    for seed in 0..100 {
        let (registry, _, server) = setup();
        let (is_summed, has_labels) = (seed & 1 == 1, seed & 2 == 2);
        let (mut choices, mut random, mut expected) = (Random::new(seed), Random::new(!seed), 0);
        let mut churn = |engine: &Engine| {
            for _ in 0..random.below(4) {
                let scope = registry.scope([("peer", random.below(3).to_string())]).unwrap();
                scope.counter("sent_total", "Sent.").unwrap().inc();
                expected += 1;
                if random.below(2) == 0 {
                    scope.unregister();
                }
                (0..random.below(3)).for_each(|_| drop(engine.refresh()));
            }
            expected
        };
        let target = || match is_summed {
            true => statsd(server.url()).drop_label("peer", ["*"]),
            false => statsd(server.url()),
        };
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let start_engine = |run: u32| {
            let builder = Engine::builder().registry(&registry).manual(&clock);
            let builder = if has_labels { builder.label("run", run.to_string()) } else { builder };
            builder.start().unwrap()
        };

        let mut engine = start_engine(0);
        let mut pusher = start(&engine, target());
        for run in 1..6 {
            // The old pusher stops before its engine, after it, or after the new pusher's start.
            let order = choices.below(3);
            churn(&engine);
            if order == 0 {
                pusher.stop();
                churn(&engine);
            }
            drop(engine);
            if order == 1 {
                pusher.stop();
            }
            engine = start_engine(run);
            churn(&engine);
            let successor = start(&engine, target());
            churn(&engine);
            pusher = successor;
            pusher.flush();
        }
        let expected = churn(&engine);
        engine.stop();
        assert!(pusher.stop().is_complete());
        let received: u64 = increases(&server, "sent_total").iter().sum();
        assert_eq!(received, expected, "seed {seed}");
    }
}

#[test]
fn series_that_come_and_go_are_counted_once_with_and_without_sums() {
    for is_summed in [false, true] {
        let (registry, _, server) = setup();
        let mut random = 1_u64;
        let mut expected = 0;
        for _ in 0..10 {
            let engine = manual_engine(&registry);
            for _ in 0..3 {
                let target = statsd(server.url());
                let target = if is_summed { target.drop_label("peer", ["*"]) } else { target };
                let pusher = start(&engine, target);
                for _ in 0..6 {
                    random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    let peer = ["a", "b", "c"][(random >> 33) as usize % 3];
                    let scope = registry.scope([("peer", peer)]).unwrap();
                    scope.counter("sent_total", "Sent.").unwrap().inc();
                    expected += 1;
                    if random >> 62 == 0 {
                        scope.unregister();
                    }
                    engine.refresh();
                    engine.refresh();
                }
                assert!(pusher.stop().is_complete());
                let received: u64 = increases(&server, "sent_total").iter().sum();
                assert_eq!(received, expected, "summed: {is_summed}");
            }
        }
    }
}

#[test]
#[cfg(unix)]
fn the_rest_of_a_partly_sent_payload_is_left_to_the_next_pusher() {
    use std::os::unix::net::UnixDatagram;
    const SERIES: usize = 5_000;
    let registry = Registry::new();
    let many = registry.metric("many_total", "Many.").limit(SERIES);
    for key in 0..SERIES {
        many.clone().label("key", format!("{key:0200}")).counter().unwrap().inc();
    }
    let engine = manual_engine(&registry);
    let path = std::env::temp_dir().join(format!("statsd-handover-{}", std::process::id()));
    let agent = UnixDatagram::bind(&path).unwrap();
    agent.set_nonblocking(true).unwrap();
    let (mut received, mut datagram, mut pusher_count) = (Vec::new(), [0; 8_192], 0);
    let mut is_complete = false;
    // Each pusher fills the socket's queue, and gives up.
    while !is_complete && pusher_count < 3 {
        pusher_count += 1;
        let pusher = start(&engine, Target::statsd(format!("unix:{}", path.display())));
        is_complete = pusher.stop().is_complete();
        while let Ok(len) = agent.recv(&mut datagram) {
            received.extend(String::from_utf8_lossy(&datagram[..len]).lines().map(str::to_owned));
        }
    }
    std::fs::remove_file(path).unwrap();
    assert!(pusher_count > 1 && !received.is_empty());
    let expected = (0..received.len()).map(|key| format!("many_total:1|c|#key:{key:0200}"));
    assert!(received.into_iter().eq(expected));
}
