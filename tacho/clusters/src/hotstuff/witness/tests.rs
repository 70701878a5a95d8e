//! Tests of what one replica concludes from the messages that it receives.

use borsh::BorshDeserialize;
use hotstuff_rs::hotstuff::messages::{NewView, Proposal};
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::crypto_primitives::Signer;
use hotstuff_rs::types::data_types::{BlockHeight, SignatureSet};
use tachometer::catalogue::hotstuff2::ByzantineBehavior;
use tachometer::{LabelEnum, Registry};

use super::*;
use crate::hotstuff::transaction::block_data;

const CHAIN: ChainID = ChainID::new(1);
const LEADER: ReplicaId = 4;

/// Returns one of several different blocks.
fn block(number: u64) -> Block {
    let (data, hash) = block_data(&[]);
    Block::new(BlockHeight::new(number), PhaseCertificate::genesis_pc(), hash, data)
}

fn signature(signer: ReplicaId, view: u64, number: u64) -> SignatureBytes {
    let signed = (CHAIN, ViewNumber::new(view), block(number).hash, Phase::Generic);
    let signature = Members::new().signing_key(signer).sign(&signed.try_to_vec().expect("bytes"));
    SignatureBytes::try_from_slice(&signature.to_bytes()).expect("64 bytes")
}

fn proposal(sender: ReplicaId, view: u64, number: u64) -> (ReplicaId, Message) {
    let proposal = Proposal { chain_id: CHAIN, view: ViewNumber::new(view), block: block(number) };
    (sender, HotStuffMessage::Proposal(proposal).into())
}

/// A vote for the block `number`, with the signature of a vote for the block `signed`.
fn altered_vote(sender: ReplicaId, view: u64, number: u64, signed: u64) -> (ReplicaId, Message) {
    let vote = PhaseVote {
        chain_id: CHAIN,
        view: ViewNumber::new(view),
        block: block(number).hash,
        phase: Phase::Generic,
        signature: signature(sender, view, signed),
    };
    (sender, HotStuffMessage::PhaseVote(vote).into())
}

fn vote(sender: ReplicaId, view: u64, number: u64) -> (ReplicaId, Message) {
    altered_vote(sender, view, number, number)
}

/// A certificate for the block `number`, with the votes of `signers` for the block `signed`.
fn certificate(view: u64, number: u64, signers: &[ReplicaId], signed: u64) -> PhaseCertificate {
    let signatures: Vec<_> = (1..=REPLICAS)
        .map(|signer| signers.contains(&signer).then(|| signature(signer, view, signed)))
        .collect();
    let signatures = signatures.try_to_vec().expect("bytes");
    PhaseCertificate {
        chain_id: CHAIN,
        view: ViewNumber::new(view),
        block: block(number).hash,
        phase: Phase::Generic,
        signatures: SignatureSet::try_from_slice(&signatures).expect("signatures"),
    }
}

fn advance(sender: ReplicaId, certificate: &PhaseCertificate) -> (ReplicaId, Message) {
    let progress_certificate = ProgressCertificate::PhaseCertificate(certificate.clone());
    (sender, PacemakerMessage::AdvanceView(AdvanceView { progress_certificate }).into())
}

fn new_view(sender: ReplicaId, certificate: &PhaseCertificate) -> (ReplicaId, Message) {
    let (view, highest_pc) = (certificate.view, certificate.clone());
    (sender, HotStuffMessage::NewView(NewView { chain_id: CHAIN, view, highest_pc }).into())
}

/// Returns each accusation and violation that replica 1 records after it receives `messages`.
fn findings(messages: &[(ReplicaId, Message)]) -> Vec<String> {
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    let probe = Probe::register(&registry, 1).expect("the metrics register");
    let (mut witness, members) = (Witness::default(), Members::new());
    for (sender, message) in messages {
        witness.examine(*sender, message, &members, &probe);
    }
    let snapshot = engine.refresh();
    let mut found = Vec::new();
    let mut add = |text: String, name, labels: &[(&str, &str)]| {
        let count = snapshot.counter_with(name, labels).expect("a counter");
        found.extend(std::iter::repeat_n(text, count as usize));
    };
    for validator in ["1", "2", "3", "4"] {
        for &kind in ByzantineBehavior::VALUES {
            let labels = [("validator", validator), ("kind", kind)];
            add(format!("{validator}: {kind}"), "hotstuff_byzantine_behaviors_total", &labels);
        }
    }
    for &kind in SafetyViolation::VALUES {
        add(kind.to_owned(), "hotstuff_safety_violations_total", &[("kind", kind)]);
    }
    found
}

#[test]
#[ignore = "slow"]
fn honest_voters_are_never_accused_whatever_the_leader_sends_them() {
    // Each bit of `split` chooses the block that one voter got.
    for split in 0..8_u64 {
        let votes: Vec<_> = (1..=3).map(|id| vote(id, 5, (split >> (id - 1)) & 1)).collect();
        for position in 0..=votes.len() {
            let mut messages = votes.clone();
            messages.insert(position, proposal(LEADER, 5, split & 1));
            assert_eq!(findings(&messages), [""; 0], "{split:03b}, {position}");
            messages.insert(0, proposal(LEADER, 5, !split & 1));
            assert_eq!(findings(&messages), ["4: equivocation"], "{split:03b}, {position}");
        }
    }
}

#[test]
fn a_proposal_out_of_turn_does_not_incriminate_the_leader() {
    assert_eq!(findings(&[proposal(2, 5, 1), proposal(LEADER, 5, 0), vote(3, 5, 0)]), [""; 0]);
}

#[test]
fn a_voter_is_accused_of_its_own_messages() {
    let altered = [proposal(LEADER, 5, 0), altered_vote(2, 5, 1, 0), vote(3, 5, 0)];
    assert_eq!(findings(&altered), ["2: invalid_signature"]);
    assert_eq!(findings(&[vote(2, 5, 0), vote(2, 5, 1), vote(2, 5, 1)]), ["2: equivocation"]);
    assert_eq!(findings(&[vote(2, 5, 0), vote(2, 5, 0), vote(2, 6, 1)]), [""; 0]);
}

#[test]
fn two_valid_certificates_of_one_view_are_one_violation() {
    let (one, other) = (certificate(5, 0, &[1, 2, 4], 0), certificate(5, 1, &[2, 3, 4], 1));
    let relayed = [advance(2, &one), new_view(3, &other), advance(4, &other), advance(1, &one)];
    assert_eq!(findings(&relayed), ["conflicting_certificate"]);

    // Neither other signers of the same block nor another view are a conflict.
    let (same, later) = (certificate(5, 0, &[1, 2, 3], 0), certificate(6, 1, &[1, 2, 3], 1));
    assert_eq!(findings(&[advance(2, &one), advance(3, &same), advance(3, &later)]), [""; 0]);

    // One sender cannot displace the evidence from another.
    let mut flooded = vec![advance(2, &one)];
    let views = 10..10 + 2 * KEPT_PER_SENDER as u64;
    flooded.extend(views.map(|view| advance(4, &certificate(view, 0, &[], 0))));
    flooded.push(advance(3, &other));
    assert_eq!(findings(&flooded), ["conflicting_certificate"]);
}

#[test]
fn a_forged_certificate_is_no_safety_violation() {
    let valid = certificate(5, 0, &[1, 2, 3], 0);
    // The first has the signatures of another block, and the second has too little voting power.
    for forged in [certificate(5, 1, &[1, 2, 3], 0), certificate(5, 1, &[2, 3], 1)] {
        let messages = [advance(2, &valid), advance(4, &forged)];
        assert_eq!(findings(&messages), ["4: invalid_certificate"]);
        assert_eq!(findings(&[advance(4, &forged), advance(2, &valid)]), [""; 0]);
    }
}
