//! Compares every duration that comes from events with the times of a scripted run.

use borsh::BorshDeserialize;
use hotstuff_rs::hotstuff::messages::{PhaseVote, Proposal};
use hotstuff_rs::hotstuff::types::PhaseCertificate;
use hotstuff_rs::pacemaker::messages::{AdvanceView, TimeoutVote};
use hotstuff_rs::pacemaker::types::TimeoutCertificate;
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::data_types::{
    BlockHeight, ChainID, SignatureBytes, SignatureSet, ViewNumber,
};
use tachometer::{Engine, Registry};

use super::*;
use crate::hotstuff::config::Members;
use crate::hotstuff::transaction::{Transaction, block_data};

const CHAIN: ChainID = ChainID::new(1);

/// Replica 1. Its events are a minute old when they are handled, which must not affect a duration.
/// The methods take times in milliseconds since the start of the script.
struct Script {
    engine: Engine,
    observer: Arc<Observer>,
    peer: VerifyingKey,
    start: SystemTime,
}

fn transaction(account: u64) -> Transaction {
    Transaction { account, nonce: 1, value: [0; 16] }
}

fn block(accounts: &[u64]) -> Block {
    let transactions: Vec<_> = accounts.iter().copied().map(transaction).collect();
    let (data, hash) = block_data(&transactions);
    Block::new(BlockHeight::new(9), PhaseCertificate::genesis_pc(), hash, data)
}

fn proposal(view: u64, block: Block) -> Proposal {
    Proposal { chain_id: CHAIN, view: ViewNumber::new(view), block }
}

fn signature() -> SignatureBytes {
    SignatureBytes::try_from_slice(&[0; 64]).expect("64 bytes")
}

fn timeout_certificate(view: u64) -> TimeoutCertificate {
    let (view, signatures) = (ViewNumber::new(view), SignatureSet::genesis());
    TimeoutCertificate { chain_id: CHAIN, view, signatures }
}

impl Script {
    fn new() -> Self {
        let registry = Registry::new();
        let engine = test_support::manual_engine(&registry);
        let probe = Probe::register(&registry, 1).expect("the metrics register");
        let switch = Arc::new(Switch::new(Members::new(), std::slice::from_ref(&probe)));
        let ledger = Ledger::new(1, Arc::default(), Store::new(probe.clone()), probe.clone());
        let (peer, start) = (switch.members().key(2), SystemTime::now() - Duration::from_secs(60));
        Self { engine, observer: Observer::new(switch, Arc::new(ledger), probe), peer, start }
    }

    fn at(&self, ms: u64) -> SystemTime {
        self.start + Duration::from_millis(ms)
    }

    fn start_view(&self, ms: u64, view: u64) {
        let view = ViewNumber::new(view);
        self.observer.view_started(&StartViewEvent { timestamp: self.at(ms), view });
    }

    fn receive_proposal(&self, ms: u64, view: u64) {
        let (timestamp, origin, proposal) = (self.at(ms), self.peer, proposal(view, block(&[])));
        self.observer.proposal_received(&ReceiveProposalEvent { timestamp, origin, proposal });
    }

    fn time_out(&self, ms: u64, view: u64) {
        let view = ViewNumber::new(view);
        self.observer.view_timed_out(&ViewTimeoutEvent { timestamp: self.at(ms), view });
    }

    fn advance(&self, ms: u64, progress_certificate: ProgressCertificate) {
        self.observer.advance_view_received(&ReceiveAdvanceViewEvent {
            timestamp: self.at(ms),
            origin: self.peer,
            advance_view: AdvanceView { progress_certificate },
        });
    }

    fn abandon(&self, ms: u64, view: u64) {
        self.advance(ms, ProgressCertificate::TimeoutCertificate(timeout_certificate(view)));
    }

    /// Returns a histogram's count, and its sum rounded to microseconds, in milliseconds.
    fn recorded(&self, name: &str, labels: &[(&str, &str)]) -> (u64, f64) {
        let name = format!("hotstuff_{name}_duration_seconds");
        let snapshot = self.engine.refresh();
        let histogram = snapshot.histogram_with(&name, labels).expect("a histogram");
        (histogram.count(), (histogram.sum() as f64 / 1e3).round() / 1e3)
    }

    fn processed(&self, kind: &str) -> (u64, f64) {
        self.recorded("message_processing", &[("kind", kind)])
    }
}

#[test]
fn the_durations_of_a_successful_view_are_exact() {
    let script = Script::new();
    let (observer, origin) = (&script.observer, script.peer);
    let (view, block) = (ViewNumber::new(5), block(&[]));
    let phase = Phase::Generic;
    let vote =
        PhaseVote { chain_id: CHAIN, view, block: block.hash, phase, signature: signature() };
    script.start_view(100, 5);
    observer.proposed(&ProposeEvent { timestamp: script.at(102), proposal: proposal(5, block) });
    script.receive_proposal(110, 5);
    observer.voted(&PhaseVoteEvent { timestamp: script.at(113), vote: vote.clone() });
    for ms in [120, 130] {
        let (timestamp, phase_vote) = (script.at(ms), vote.clone());
        observer.vote_received(&ReceivePhaseVoteEvent { timestamp, origin, phase_vote });
    }
    let phase_certificate = PhaseCertificate { view, ..PhaseCertificate::genesis_pc() };
    let advance = ProgressCertificate::PhaseCertificate(phase_certificate.clone());
    observer
        .certificate_collected(&CollectPCEvent { timestamp: script.at(135), phase_certificate });
    script.advance(140, advance);
    script.start_view(147, 6);
    script.receive_proposal(150, 6);
    observer.sync_requested(&ReceiveSyncRequestEvent {
        timestamp: script.at(200),
        peer: origin,
        start_height: BlockHeight::new(0),
        limit: 1,
    });
    observer.sync_answered(&SendSyncResponseEvent {
        timestamp: script.at(211),
        peer: origin,
        blocks: Vec::new(),
        highest_pc: PhaseCertificate::genesis_pc(),
    });

    assert_eq!(script.recorded("block_proposal", &[]), (1, 2.0));
    assert_eq!(script.processed("proposal"), (1, 3.0));
    assert_eq!(script.processed("vote"), (1, 5.0));
    assert_eq!(script.recorded("vote_processing", &[]), (1, 5.0));
    assert_eq!(script.processed("advance_view"), (1, 7.0));
    assert_eq!(script.processed("sync"), (1, 11.0));
    assert_eq!(script.recorded("view_change", &[]), (0, 0.0));
    assert_eq!(script.engine.refresh().counter("hotstuff_view_changes_total"), Ok(0));
}

#[test]
fn consecutive_failed_views_are_one_stall_from_the_first_timeout() {
    let script = Script::new();
    script.start_view(0, 5);
    script.time_out(1_000, 5);
    script.time_out(2_000, 5);
    let (view, signature) = (ViewNumber::new(5), signature());
    script.observer.timeout_vote_received(&ReceiveTimeoutVoteEvent {
        timestamp: script.at(2_010),
        origin: script.peer,
        timeout_vote: TimeoutVote { chain_id: CHAIN, view, signature, highest_tc: None },
    });
    script.observer.timeout_certificate_collected(&CollectTCEvent {
        timestamp: script.at(2_014),
        timeout_certificate: timeout_certificate(5),
    });
    script.abandon(2_020, 5);
    script.start_view(2_021, 6);
    script.abandon(2_900, 6);
    script.start_view(2_902, 7);
    script.receive_proposal(2_950, 7);
    script.start_view(3_000, 20);
    script.receive_proposal(3_010, 20);

    assert_eq!(script.recorded("view_change", &[]), (1, 1_950.0));
    assert_eq!(script.processed("timeout"), (1, 4.0));
    let snapshot = script.engine.refresh();
    let changes = ["timeout", "new_leader", "sync"]
        .map(|reason| snapshot.counter_with("hotstuff_view_changes_total", &[("reason", reason)]));
    assert_eq!(changes, [Ok(1), Ok(1), Ok(1)]);
}

#[test]
fn the_durations_and_stages_of_a_commit_are_exact() {
    let script = Script::new();
    let ledger = &script.observer.ledger;
    // Transaction 1 is in the block twice, 3 arrived during a pause, 4 never reached this replica,
    // and 5 is not in the block.
    let block = block(&[1, 1, 2, 3, 4]);
    for (account, arrived_at) in [(1, Some(10)), (2, Some(40)), (3, None), (5, Some(0))] {
        assert!(ledger.mempool().offer(transaction(account), arrived_at.map(|ms| script.at(ms))));
    }
    ledger.on_proposed(block.hash, script.at(95));
    ledger.on_inserted(&block, script.at(100));
    ledger.on_certified(block.hash, script.at(120));
    ledger.on_locked(block.hash, script.at(1_150));
    ledger.on_committed(block.hash, script.at(1_200));

    let snapshot = script.engine.refresh();
    let [slowest] = snapshot.slowest() else { panic!("{:?}", snapshot.slowest()) };
    assert_eq!((slowest.metric(), slowest.id()), ("hotstuff_block_commit_duration_seconds", 9));
    let in_ms = |(stage, time): (_, Duration)| (stage, (time.as_secs_f64() * 1e6).round() / 1e3);
    let stages: Vec<_> = slowest.stages().map(in_ms).collect();
    assert_eq!(stages, [("certify", 20.0), ("lock", 1_030.0), ("commit", 50.0)]);
    assert_eq!(script.recorded("block_commit", &[]), (1, 1_100.0));
    assert_eq!(script.recorded("block_finalization", &[]), (1, 1_105.0));
    assert_eq!(script.recorded("transaction_confirmation", &[]), (2, 1_190.0 + 1_160.0));
}
