//! The series of a cluster member are created and removed with its handles, and can be recreated.
//! When a series is removed, remote write sends a staleness marker for it.

use tachometer::catalogue::hotstuff2::{HotStuffMetrics, Message, VotePhase};
use tachometer::catalogue::raft::{NodeState, RaftMetrics, Rpc, RpcError};
use tachometer::{Counter, Engine, FamilyOf, Registry};
use test_support::{manual_engine, render_text};

/// The number of snapshots after which an unused series has been removed.
const SNAPSHOTS_TO_REMOVE: usize = 4;

fn finish_removals(engine: &Engine) {
    for _ in 0..SNAPSHOTS_TO_REMOVE {
        drop(engine.refresh());
    }
}

/// Takes a snapshot, and returns the exported lines in which some label has the value `value`.
fn lines(engine: &Engine, value: &str) -> Vec<String> {
    let needle = format!("=\"{value}\"");
    render_text(engine).lines().filter(|line| line.contains(&needle)).map(str::to_owned).collect()
}

#[test]
fn the_series_of_a_raft_peer_are_removed_with_its_last_handle() {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry.scope([("group", "orders/0")]).unwrap()).unwrap();
    let engine = manual_engine(&registry);
    let (second, third) = (raft.peer("n2"), raft.peer("n3"));
    second.append_entries_sent.add(7);
    second.lag_entries.set(12.0);
    second.requests(Rpc::Vote).failed(RpcError::Timeout);
    third.append_entries_sent.add(9);
    finish_removals(&engine);
    let series_per_peer = lines(&engine, "n2").len();
    assert_eq!(
        series_per_peer,
        8 + 3 * (2 + 4),
        "8 plain series, and 2 results and 4 errors for each of 3 RPCs"
    );
    assert_eq!(lines(&engine, "n3").len(), series_per_peer);

    // A clone also keeps the series alive.
    let copy = second.clone();
    drop(second);
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n2").len(), series_per_peer);
    copy.append_entries_sent.add(1);
    drop(copy);
    let sent = "raft_append_entries_sent_total{group=\"orders/0\",peer=\"n2\"} 8";
    assert!(lines(&engine, "n2").contains(&sent.to_owned()), "the final update is exported");
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n2"), [""; 0]);
    assert_eq!(lines(&engine, "n3").len(), series_per_peer, "the other peer is unaffected");

    // All series are recreated, starting from zero.
    let second = raft.peer("n2");
    second.append_entries_sent.inc();
    let recreated = lines(&engine, "n2");
    assert_eq!(recreated.len(), series_per_peer);
    assert!(
        recreated.contains(
            &"raft_append_entries_sent_total{group=\"orders/0\",peer=\"n2\"} 1".to_owned()
        )
    );
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n2").len(), series_per_peer);
}

#[test]
fn a_member_that_returns_immediately_keeps_its_values() {
    let registry = Registry::new();
    let sent: FamilyOf<Counter, [String; 1]> =
        registry.metric("sent_total", "Sent.").keys(["peer"]).family_of().unwrap();
    let engine = manual_engine(&registry);
    sent.member(["n2"]).add(5);
    engine.refresh();
    let recreated = sent.member(["n2"]);
    recreated.inc();
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n2"), ["sent_total{peer=\"n2\"} 6"]);
}

#[test]
fn series_recorded_by_label_are_removed_by_label() {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    let engine = manual_engine(&registry);
    for node in ["n1", "n2"] {
        raft.node_state.at([node]).set(NodeState::Follower.value());
        raft.rpc_requests.at(["vote", node, "ok"]).inc();
    }
    let retained_handle = raft.follower_matched_index.handle(["n2"]);
    retained_handle.set(40.0);
    finish_removals(&engine);
    assert_eq!((lines(&engine, "n1").len(), lines(&engine, "n2").len()), (2, 3));
    raft.forget_peer("n2");
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n1").len(), 2);
    assert_eq!(lines(&engine, "n2"), ["raft_follower_matched_index{follower=\"n2\"} 40"], "held");
    drop(retained_handle);
    finish_removals(&engine);
    assert_eq!(lines(&engine, "n2"), [""; 0]);
    // A late update recreates the series, which then stays.
    raft.rpc_requests.at(["vote", "n2", "ok"]).inc();
    finish_removals(&engine);
    let recreated = "raft_rpc_requests_total{rpc=\"vote\",peer=\"n2\",result=\"ok\"} 1";
    assert_eq!(lines(&engine, "n2").len(), 1, "{recreated}");
}

#[test]
fn hotstuff_peer_and_validator_series_are_created_and_removed_with_their_handles() {
    let registry = Registry::new();
    let hotstuff = HotStuffMetrics::register(&registry).unwrap();
    let engine = manual_engine(&registry);
    let (peer, validator) = (hotstuff.peer("p2"), hotstuff.validator("v2"));
    peer.sent(Message::Vote).inc();
    peer.latency.record(1_000_000);
    validator.votes(VotePhase::Generic).inc();
    hotstuff.network.messages_sent.at(["gossip", "p2"]).inc();
    finish_removals(&engine);
    // The handles create all series of the peer and of the validator, even those without updates.
    assert!(lines(&engine, "p2").len() > 20 && lines(&engine, "v2").len() == 11);
    drop((peer, validator));
    hotstuff.forget_peer("p2");
    finish_removals(&engine);
    assert_eq!((lines(&engine, "p2").len(), lines(&engine, "v2").len()), (0, 0));
}

/// Threads record for four peers by label, while three of the peers are repeatedly removed. The
/// fourth peer must lose no updates.
#[test]
fn removing_members_does_not_affect_the_others() {
    let registry = Registry::new();
    let sent: FamilyOf<Counter, [String; 1]> =
        registry.metric("sent_total", "Sent.").keys(["peer"]).family_of().unwrap();
    let engine = manual_engine(&registry);
    let threads: u64 = 3;
    let rounds: u64 = 2_000;
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                for round in 0..rounds {
                    sent.at(["stays"]).inc();
                    sent.at([["a", "b", "c"][round as usize % 3]]).inc();
                }
            });
        }
        for round in 0..200 {
            sent.forget("peer", ["a", "b", "c"][round % 3]);
            engine.refresh();
        }
    });
    let last = lines(&engine, "stays");
    assert_eq!(last, [format!("sent_total{{peer=\"stays\"}} {}", threads * rounds)]);
}

#[test]
fn remote_write_marks_a_removed_peer_as_stale_once() {
    use tachometer::{RemoteWriteEncoder, RemoteWriteVersion};
    /// Prometheus's staleness marker, in the little-endian bytes of a sample's value.
    const STALE: [u8; 8] = 0x7ff0_0000_0000_0002_u64.to_le_bytes();
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    let engine = manual_engine(&registry);
    let mut encoder = RemoteWriteEncoder::new(RemoteWriteVersion::V1).classic_histograms(false);
    let mut count_markers = |engine: &Engine| -> usize {
        let mut match_count = 0;
        encoder.encode_messages(&engine.refresh(), |message| {
            match_count += message.windows(8).filter(|bytes| *bytes == STALE).count();
        });
        match_count
    };
    let peer = raft.peer("n2");
    peer.lag_entries.set(3.0);
    peer.append_entries_sent.inc();
    assert_eq!((count_markers(&engine), count_markers(&engine)), (0, 0));
    drop(peer);
    let ended: usize = (0..SNAPSHOTS_TO_REMOVE).map(|_| count_markers(&engine)).sum();
    // A peer has 8 plain series, and 2 results and 4 errors for each of 3 RPCs.
    assert_eq!(ended, 8 + 3 * (2 + 4), "each series of the peer is ended once");
    let peer = raft.peer("n2");
    peer.append_entries_sent.inc();
    assert_eq!(count_markers(&engine), 0);
}

#[test]
fn peers_that_have_left_do_not_fill_a_family_without_an_engine() {
    type Life = fn(&FamilyOf<Counter, u32>, u32);
    let lives: [Life; 2] = [
        |sent, peer| sent.member(peer).inc(),
        |sent, peer| {
            sent.at(peer).inc();
            sent.forget("peer", &peer.to_string());
        },
    ];
    // Another test's open update would keep the removals waiting.
    test_support::run_isolated(|| {
        for (live, limit) in lives.into_iter().flat_map(|it| [(it, 10), (it, 50_000)]) {
            let registry = Registry::new();
            let sent = registry.metric("sent_total", "Sent.").keys(["peer"]).limit(limit);
            let sent: FamilyOf<Counter, u32> = sent.family_of().unwrap();
            let held = sent.member(0);
            sent.at(1).inc();
            (2..3_000).for_each(|peer| live(&sent, peer));
            held.add(5);
            let now = manual_engine(&registry).refresh();
            assert!(now.len() < 1_000, "{} series", now.len());
            assert_eq!(now.select("sent_total", &[("overflow", "true")]).count(), 0);
            assert_eq!(now.counter_with("sent_total", &[("peer", "0")]), Ok(5));
            assert_eq!(now.counter_with("sent_total", &[("peer", "1")]), Ok(1));
        }
    });
}
