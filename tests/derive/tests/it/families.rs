//! Labels and `FamilyOf`.

use crate::{assert_has, assert_logs, samples};
use renamed::{
    Counter, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram, IntGauge, IntHistogram,
    Labels, Metrics, Registry, Timing, UpDownCounter,
};
use std::cell::Cell;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;
use test_support::counting::allocations;
use test_support::manual_engine;

thread_local!(static FORMATTED: Cell<u32> = const { Cell::new(0) });

/// Stands for a type of another crate: it does not derive `Labels`.
#[derive(Clone, Copy, Hash)]
struct PeerId([u8; 32]);

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FORMATTED.set(FORMATTED.get() + 1);
        write!(f, "n{}", self.0[31])
    }
}

#[derive(Labels, Clone, Copy)]
enum Kind {
    RequestVote = 7,
    #[metrics(name = "append")]
    AppendEntries = 3,
}

#[derive(Labels, Clone, Copy)]
struct Message {
    peer: PeerId,
    r#type: Kind,
}

fn vote(peer: u8) -> Message {
    let mut id = [0; 32];
    id[31] = peer;
    Message { peer: PeerId(id), r#type: Kind::RequestVote }
}

#[derive(Metrics)]
struct Peers {
    #[metrics(limit = 3)]
    sent: FamilyOf<Counter, Message>,
    queued: FamilyOf<UpDownCounter, Message>,
    score: FamilyOf<Gauge, Message>,
    open: FamilyOf<IntGauge, Message>,
    size: FamilyOf<Histogram, Message>,
    cost: FamilyOf<FloatCounter, Message>,
    #[metrics(buckets = [1000.0])]
    batch: FamilyOf<IntHistogram, Message>,
    share: FamilyOf<FloatHistogram, Message>,
    wait: FamilyOf<Timing, Message>,
    #[metrics(buckets = [1.0])]
    call: FamilyOf<Timing, Message>,
}

#[test]
fn an_existing_series_is_neither_formatted_nor_allocated() {
    let registry = Registry::new();
    let peers = Peers::register(&registry).unwrap();
    let record = || {
        let message = vote(2);
        peers.sent.at(message).inc();
        peers.queued.at(message).dec();
        peers.score.at(message).set(0.5);
        peers.open.at(message).inc();
        drop(peers.open.at(message).track(5));
        peers.size.at(message).record(3);
        peers.cost.at(message).add(0.25);
        peers.batch.at(message).record(1001_usize);
        peers.share.at(message).record(-0.5);
        peers.wait.at(message).record(Duration::from_secs(1));
        peers.call.at(message).record(Duration::new(1, 1));
        peers.call.at(message).start().stop();
    };
    record();
    assert_eq!(FORMATTED.take(), 10);
    // Another thread, to which no cache of the first could help.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            renamed::prepare_thread().unwrap();
            assert_eq!((allocations(record), FORMATTED.get()), (0, 0));
        });
    });
    let labels = r#"{peer="n2",type="request_vote"}"#;
    let expected = [
        format!("sent_total{labels} 2"),
        format!("queued{labels} -2"),
        format!("score{labels} 0.5"),
        format!("open{labels} 2"),
        format!("size_sum{labels} 6"),
        format!("cost_total{labels} 0.5"),
        format!("batch_sum{labels} 2002"),
        format!("share_sum{labels} -1"),
        r#"batch_bucket{peer="n2",type="request_vote",le="1000.0"} 0"#.to_owned(),
        format!("wait_seconds_sum{labels} 2"),
        format!("call_seconds_count{labels} 4"),
    ];
    assert_has(&manual_engine(&registry), &expected.each_ref().map(String::as_str));
}

#[test]
fn values_of_many_types_are_exported() {
    #[derive(Labels, Hash)]
    struct ShardId(u8);
    impl fmt::Display for ShardId {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{:02x}", self.0)
        }
    }
    #[derive(Labels, Clone, Copy)]
    #[metrics(name = "mode", rename_all = "kebab-case")]
    enum Access {
        ReadOnly,
    }
    #[derive(Labels)]
    struct Request<'a> {
        table: &'a str,
        owner: String,
        #[metrics(name = "code")]
        status: Option<i16>,
        client: IpAddr,
    }
    #[derive(Metrics)]
    struct Store {
        requests: FamilyOf<Counter, Request<'static>>,
        shards: FamilyOf<Counter, ShardId>,
        opens: FamilyOf<Counter, Access>,
        #[metrics(labels = ["table", "shard", "kind"])]
        scans: FamilyOf<Counter, (&'static str, ShardId, Option<Kind>)>,
    }
    let registry = Registry::new();
    let store = Store::register(&registry).unwrap();
    let table = "a table with a long name".to_owned();
    for status in [None, Some(-1), Some(-1), Some(0)] {
        let client = [10, 0, 0, 1].into();
        store.requests.at(Request { table: &table, owner: "b".into(), status, client }).inc();
    }
    store.shards.at(ShardId(10)).inc();
    store.scans.at((&table[..1], ShardId(1), Some(Kind::AppendEntries))).inc();
    let rest = r#"owner="b",table="a table with a long name"}"#;
    let expected = [
        r#"opens_total{mode="read-only"} 0"#.to_owned(),
        format!(r#"requests_total{{client="10.0.0.1",code="-1",{rest} 2"#),
        format!(r#"requests_total{{client="10.0.0.1",code="0",{rest} 1"#),
        format!(r#"requests_total{{client="10.0.0.1",{rest} 1"#),
        r#"scans_total{kind="append",shard="01",table="a"} 1"#.to_owned(),
        r#"shards_total{shard_id="0a"} 1"#.to_owned(),
    ];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}

#[test]
fn all_combinations_of_enums_start_at_zero() {
    #[derive(Labels)]
    struct Outcome {
        kind: Kind,
        ok: bool,
    }
    #[derive(Metrics)]
    struct Calls {
        #[metrics(buckets = [1.0])]
        call: FamilyOf<Timing, Outcome>,
        #[metrics(limit = 3)]
        limited: FamilyOf<Counter, Outcome>,
    }
    let registry = Registry::new();
    let calls = Calls::register(&registry).unwrap();
    calls.call.at(Outcome { kind: Kind::AppendEntries, ok: true }).time(|| ());
    let mut counts = samples(&manual_engine(&registry));
    counts.retain(|line| line.contains("_count") || line.starts_with("limited"));
    let expected = [
        r#"call_seconds_count{kind="append",ok="false"} 0"#,
        r#"call_seconds_count{kind="append",ok="true"} 1"#,
        r#"call_seconds_count{kind="request_vote",ok="false"} 0"#,
        r#"call_seconds_count{kind="request_vote",ok="true"} 0"#,
    ];
    assert_eq!(counts, expected);
}

#[test]
fn series_with_displayed_values_overflow_and_can_be_removed() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let sent = Peers::register(&registry).unwrap().sent;
    for peer in 1..=5 {
        sent.at(vote(peer)).inc();
    }
    assert_has(&engine, &[r#"sent_total{overflow="true",type="request_vote"} 2"#]);

    assert_eq!([sent.remove(vote(1)), sent.remove(vote(1))], [true, false]);
    sent.handle(vote(2)).unregister();
    sent.forget("peer", "n3");
    (0..5).for_each(|_| drop(engine.refresh()));
    assert_eq!(samples(&engine), [r#"sent_total{overflow="true",type="request_vote"} 2"#]);
    sent.at(vote(2)).add(7);
    assert_has(&engine, &[r#"sent_total{peer="n2",type="request_vote"} 7"#]);
}

#[test]
fn a_stopwatch_does_not_bring_back_a_removed_series() {
    let registry = Registry::new();
    let peers = Peers::register(&registry).unwrap();
    for family in [&peers.wait, &peers.call] {
        family.at(vote(1)).start().stop();
        let stopwatch = family.at(vote(1)).start();
        assert!(family.remove(vote(1)));
        stopwatch.stop();
    }
    assert_eq!(samples(&manual_engine(&registry)), [""; 0]);
}

#[test]
fn a_struct_is_looked_up_by_reference_without_allocating() {
    #[derive(Labels)]
    struct Table {
        name: String,
    }
    #[derive(Metrics)]
    struct Store {
        reads: FamilyOf<Counter, &'static Table>,
    }
    let registry = Registry::new();
    let store = Store::register(&registry).unwrap();
    let table = Table { name: "orders".to_owned() };
    store.reads.at(&table).inc();
    assert_eq!(allocations(|| store.reads.at(&table).inc()), 0);
    assert_eq!(samples(&manual_engine(&registry)), [r#"reads_total{name="orders"} 2"#]);
}

#[test]
fn a_type_of_another_crate_can_be_optional() {
    #[derive(Labels)]
    struct View {
        leader: Option<PeerId>,
    }
    #[derive(Metrics)]
    struct Views {
        views: FamilyOf<Counter, View>,
    }
    let registry = Registry::new();
    let views = Views::register(&registry).unwrap().views;
    for peer in [None, Some(1), Some(2), Some(1)] {
        views.at(View { leader: peer.map(|peer| vote(peer).peer) }).inc();
    }
    assert_eq!(FORMATTED.take(), 2);
    let expected =
        ["views_total 1", r#"views_total{leader="n1"} 2"#, r#"views_total{leader="n2"} 1"#];
    assert_eq!(samples(&manual_engine(&registry)), expected);
}

#[test]
fn values_that_hash_differently_and_look_alike_are_logged_once() {
    let expected = r#""sent_total" are all exported as ["n1", "request_vote"]"#;
    assert_logs(&[expected], || {
        let registry = Registry::new();
        let peers = Peers::register(&registry).unwrap();
        // A series that was registered outside its family has only one key.
        let outside = registry.metric("queued", "").label("peer", "n1");
        outside.label("type", "request_vote").up_down_counter().unwrap().inc();
        peers.queued.at(vote(1)).inc();
        for hidden in 0..3 {
            let mut message = vote(1);
            message.peer.0[0] = hidden;
            peers.sent.at(message).inc();
        }
        let expected = [
            r#"queued{peer="n1",type="request_vote"} 2"#,
            r#"sent_total{peer="n1",type="request_vote"} 3"#,
        ];
        assert_has(&manual_engine(&registry), &expected);
    });
}
