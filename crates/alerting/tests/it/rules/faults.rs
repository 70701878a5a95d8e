//! Evaluates the rules of each kind of `Recipe` once per second over a real engine and history. The
//! alerts for injected faults must fire and resolve on time, and half an hour of noise must fire no
//! alert other than the dead man's switch.

use super::lab::{Incident, Lab};
use std::time::Duration;
use tachometer::rules::RuleFile;
use tachometer::rules::recipes::{Anomaly, Bound, BurnRate, Recipe};
use tachometer::{Counter, FamilyOf, Gauge, Histogram, Registry, Unit};
use test_support::random::Random;

/// The length of a run, in seconds.
const RUN_SECONDS: i64 = 1_800;
/// The seconds during which the faults are injected.
const FAULT_SECONDS: std::ops::Range<i64> = 900..1_500;

const fn minutes(minutes: u64) -> Duration {
    Duration::from_secs(60 * minutes)
}

fn recipes() -> Vec<Recipe> {
    let p99 = "histogram_quantile(0.99, rate(request_seconds[1m]))";
    let errors = BurnRate::of(r#"calls_total{result="error"}"#, "calls_total", 0.999).by(["shard"]);
    vec![
        Recipe::threshold("LatencyHigh", p99, Bound::Above(0.25)).hold(Duration::from_secs(30)),
        Recipe::rate_of_change("RequestsStopped", "requests_total", minutes(1), Bound::Below(1.0))
            .hold(Duration::from_secs(10)),
        Recipe::drift("MemoryLeak", "heap_megabytes", minutes(10), Bound::Above(0.05)),
        Recipe::anomaly("QueueUnusual", Anomaly::of("queue_length", minutes(10)).above(4.0))
            .keep_firing(minutes(2)),
        Recipe::anomaly(
            "TrafficUnusual",
            Anomaly::of("rate(messages_total[1m])", minutes(10)).below(6.0).floor(1.0),
        ),
        Recipe::absence("NoHeartbeat", "heartbeat", Duration::from_secs(30)),
        Recipe::vanished("PeerGone", "peer_connected", minutes(3)),
        Recipe::dead_mans_switch("AlertsArrive"),
        Recipe::burn_rate("CallErrors", errors),
    ]
}

/// The metrics of the simulated program.
struct Program {
    latency: Histogram,
    requests: Counter,
    heap: Gauge,
    queue: Gauge,
    messages: Counter,
    heartbeat: FamilyOf<Gauge, [String; 1]>,
    peers: FamilyOf<Gauge, [String; 1]>,
    /// Successful and failed calls.
    calls: [Counter; 2],
    random: Random,
}

impl Program {
    fn new(registry: &Registry) -> Program {
        let seconds = |name| registry.metric(name, "Time.").unit(Unit::Nanoseconds);
        let call = |result| {
            let calls = registry.metric("calls_total", "Calls.").label("shard", "1");
            calls.label("result", result).counter().unwrap()
        };
        let expiring =
            |name| registry.metric(name, "It expires.").expire_after(Duration::from_secs(5));
        Program {
            latency: seconds("request_seconds").histogram().unwrap(),
            requests: registry.counter("requests_total", "Requests.").unwrap(),
            heap: registry.gauge("heap_megabytes", "Heap.").unwrap(),
            queue: registry.gauge("queue_length", "Queue.").unwrap(),
            messages: registry.counter("messages_total", "Messages.").unwrap(),
            heartbeat: expiring("heartbeat").keys(["node"]).family_of().unwrap(),
            peers: expiring("peer_connected").keys(["peer"]).family_of().unwrap(),
            calls: ["ok", "error"].map(call),
            random: Random::new(7),
        }
    }

    /// Simulates one second of work, with all faults or none.
    fn work(&mut self, second: i64, is_faulty: bool) {
        let slowdown = if is_faulty { 50 } else { 1 };
        for _ in 0..20 {
            self.latency.record((1_000_000 + self.random.below(9_000_000)) * slowdown);
        }
        let random_near = |random: &mut Random, middle: u64| middle - 10 + random.below(21);
        let requests = random_near(&mut self.random, 100);
        let messages = random_near(&mut self.random, 100);
        if !is_faulty {
            self.requests.add(requests);
        }
        self.messages.add(if is_faulty { messages / 2 } else { messages });
        let leaked = if is_faulty { (second - FAULT_SECONDS.start) as f64 * 0.2 } else { 0.0 };
        self.heap.set(random_near(&mut self.random, 500) as f64 + leaked);
        let queued = random_near(&mut self.random, 100) as f64;
        self.queue.set(if is_faulty { queued + 60.0 } else { queued });
        if !is_faulty {
            self.heartbeat.handle(["n1"]).set(second as f64);
        }
        for peer in ["1", "2", "3"] {
            if !(is_faulty && peer == "2") {
                self.peers.handle([peer]).set(1.0);
            }
        }
        for _ in 0..100 {
            let one_in = if is_faulty { 5 } else { 5_000 };
            self.calls[usize::from(self.random.below(one_in) == 0)].inc();
        }
    }
}

fn run(has_faults: bool) -> Lab {
    let registry = Registry::new();
    let mut program = Program::new(&registry);
    let file = RuleFile::of_recipes("faults.yml", "faults", &recipes()).unwrap();
    let mut lab = Lab::new(&registry, file);
    for second in 0..RUN_SECONDS {
        program.work(second, has_faults && FAULT_SECONDS.contains(&second));
        lab.step();
    }
    lab
}

#[test]
#[ignore = "slow"]
fn noise_alone_fires_only_the_dead_mans_switch() {
    let lab = run(/* has_faults */ false);
    let always = Incident {
        rule: "AlertsArrive".to_owned(),
        labels: String::new(),
        fired: 1,
        resolved: None,
    };
    assert_eq!(lab.incidents, [always]);
}

#[test]
#[ignore = "slow"]
fn alerts_for_faults_fire_and_resolve_on_time() {
    let lab = run(/* has_faults */ true);
    // The updates of second `n` first appear in the snapshot of second `n + 1`.
    let (begin, end) = (FAULT_SECONDS.start + 1, FAULT_SECONDS.end + 1);
    // Each entry has the rule, the labels, and the seconds in which the alert fires and resolves.
    let expected = [
        // Slow requests quickly exceed 1% of the window, and `for` adds 30 s. Resolves when the
        // last slow requests are a minute old.
        ("LatencyHigh", "", begin + 30..=begin + 33, end + 57..=end + 61),
        // Fires once the one-minute window is empty, plus 10 s of `for`. Resolves with the first
        // new requests.
        ("RequestsStopped", "", begin + 67..=begin + 71, end..=end + 1),
        // Fires once the leak covers a third of the window.
        ("MemoryLeak", "", begin + 190..=begin + 205, end..=end + 120),
        // Fires immediately, and resolves two minutes after the fault has become part of the
        // baseline.
        ("QueueUnusual", "", begin..=begin, begin + 150..=begin + 330),
        ("TrafficUnusual", "", begin + 3..=begin + 20, begin + 60..=begin + 240),
        ("NoHeartbeat", "", begin + 30..=begin + 40, end..=end),
        // Resolves 3 minutes after the series ended, because its last sample leaves the window.
        ("PeerGone", "peer=2", begin + 3..=begin + 8, begin + 183..=begin + 188),
        (
            "CallErrors",
            "burn_rate=14.4,shard=1,window=1h",
            begin + 45..=begin + 105,
            end + 255..=end + 297,
        ),
    ];
    lab.check(&expected);
    // The burn-rate alerts with longer windows also fire, but do not resolve before the run ends.
    for pair in ["burn_rate=6,shard=1,window=6h", "burn_rate=3,shard=1,window=1d"] {
        let (fired, resolved) = lab.incident("CallErrors", pair);
        assert!(
            FAULT_SECONDS.contains(&fired) && resolved.is_none(),
            "{pair}: {fired}, {resolved:?}"
        );
    }
    // The entries of `expected`, the two alerts with longer windows, and the dead man's switch.
    assert_eq!(lab.incidents.len(), 8 + 2 + 1, "{:#?}", lab.incidents);
}

#[test]
fn an_engine_that_stops_taking_snapshots_is_detected() {
    let registry = Registry::new();
    let height = registry.gauge("height", "Height.").unwrap();
    let stale = Recipe::stale_data("Stale", "height", Duration::from_secs(10));
    let file = RuleFile::of_recipes("stale.yml", "stale", &[stale]).unwrap();
    let mut lab = Lab::new(&registry, file);
    for second in 0..100 {
        height.set(f64::from(second));
        lab.step();
    }
    assert_eq!(lab.incidents, []);
    // The alert fires 10 s after the last snapshot. It keeps firing even after five minutes, when
    // instant queries no longer see the last sample.
    for _ in 0..600 {
        lab.step_without_snapshot();
    }
    assert_eq!(lab.incident("Stale", ""), (110, None));
    for _ in 0..10 {
        lab.step();
    }
    assert_eq!(lab.incident("Stale", ""), (110, Some(701)));
}
