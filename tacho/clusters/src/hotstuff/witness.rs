//! Finds misbehaviour and safety violations in the messages that one replica receives.
//!
//! The transport authenticates the sender of a message, and a validator is accused only of what it
//! sent itself:
//!
//! | Evidence | Conclusion |
//! |---|---|
//! | two proposals, or two votes of one phase, for different blocks in one view | equivocation |
//! | a vote or a certificate whose signatures do not match | an invalid signature or certificate |
//! | valid certificates for different blocks in one view | a safety violation |
//!
//! A correctly signed vote for another block than the proposed one proves nothing, because the
//! leader may have sent that block to the voter. Checking a signature is slow, so it is done only
//! when messages disagree.

use std::collections::VecDeque;

use borsh::BorshSerialize;
use hotstuff_rs::hotstuff::messages::{HotStuffMessage, PhaseVote};
use hotstuff_rs::hotstuff::types::{Phase, PhaseCertificate};
use hotstuff_rs::networking::messages::{Message, ProgressMessage};
use hotstuff_rs::pacemaker::messages::{AdvanceView, PacemakerMessage, ProgressCertificate};
use hotstuff_rs::types::crypto_primitives::{Signature, Verifier};
use hotstuff_rs::types::data_types::{ChainID, CryptoHash, SignatureBytes, ViewNumber};
use tachometer::catalogue::hotstuff2::ByzantineBehavior::{
    Equivocation, InvalidCertificate, InvalidSignature,
};
use tachometer::catalogue::hotstuff2::SafetyViolation;

use super::config::{Members, REPLICAS, ReplicaId, VOTING_POWERS, position};
use super::probe::Probe;

/// The number of claims, and of certificates, that are kept from each sender. The limit is per
/// sender, so that one cannot displace the evidence from another.
const KEPT_PER_SENDER: usize = 16;

/// The step of the protocol in which an honest validator supports at most one block.
#[derive(Clone, Copy, PartialEq)]
struct Step {
    chain: ChainID,
    view: ViewNumber,
    /// The phase of a vote, or `None` for a proposal.
    phase: Option<Phase>,
}

/// A proposal of a block, or a vote for it.
#[derive(Clone, Copy, PartialEq)]
struct Claim {
    step: Step,
    block: CryptoHash,
}

impl Claim {
    fn of_vote(vote: &PhaseVote) -> Self {
        let step = Step { chain: vote.chain_id, view: vote.view, phase: Some(vote.phase) };
        Self { step, block: vote.block }
    }

    fn of_certificate(certificate: &PhaseCertificate) -> Self {
        let PhaseCertificate { chain_id, view, block, phase, .. } = *certificate;
        Self { step: Step { chain: chain_id, view, phase: Some(phase) }, block }
    }

    fn contradicts(&self, other: &Claim) -> bool {
        self.step == other.step && self.block != other.block
    }

    /// Returns whether `signature` is the vote of `signer` for this claim.
    fn is_signed(&self, members: &Members, signer: ReplicaId, signature: &SignatureBytes) -> bool {
        let Step { chain, view, phase: Some(phase) } = self.step else { return false };
        let signature = Signature::from_bytes(&signature.bytes());
        let bytes = (chain, view, self.block, phase).try_to_vec();
        bytes.is_ok_and(|bytes| members.key(signer).verify(&bytes, &signature).is_ok())
    }
}

/// Returns whether more than two thirds of the voting power has signed `certificate`.
fn is_valid(certificate: &PhaseCertificate, members: &Members) -> bool {
    let claim = Claim::of_certificate(certificate);
    let mut signed_power = 0;
    for ((signer, power), signature) in (1..).zip(VOTING_POWERS).zip(certificate.signatures.iter())
    {
        match signature {
            Some(signature) if claim.is_signed(members, signer, signature) => signed_power += power,
            Some(_) => return false,
            None => {}
        }
    }
    3 * signed_power > 2 * VOTING_POWERS.iter().sum::<u64>()
}

fn keep<T>(recent: &mut VecDeque<T>, item: T) {
    recent.truncate(KEPT_PER_SENDER - 1);
    recent.push_front(item);
}

/// The recent claims and certificates from each sender, indexed by its ID minus 1.
#[derive(Default)]
pub(super) struct Witness {
    claims: [VecDeque<Claim>; REPLICAS as usize],
    certificates: [VecDeque<PhaseCertificate>; REPLICAS as usize],
}

impl Witness {
    /// Compares a message from `sender` with earlier messages, and records what they prove.
    pub fn examine(
        &mut self,
        sender: ReplicaId,
        message: &Message,
        members: &Members,
        probe: &Probe,
    ) {
        let Message::ProgressMessage(message) = message else { return };
        let certificate = match message {
            ProgressMessage::HotStuffMessage(HotStuffMessage::Proposal(proposal)) => {
                let step = Step { chain: proposal.chain_id, view: proposal.view, phase: None };
                self.examine_claim(sender, Claim { step, block: proposal.block.hash }, probe);
                &proposal.block.justify
            }
            ProgressMessage::HotStuffMessage(HotStuffMessage::PhaseVote(vote)) => {
                return self.examine_vote(sender, vote, members, probe);
            }
            ProgressMessage::HotStuffMessage(HotStuffMessage::Nudge(nudge)) => &nudge.justify,
            ProgressMessage::HotStuffMessage(HotStuffMessage::NewView(new_view)) => {
                &new_view.highest_pc
            }
            ProgressMessage::PacemakerMessage(PacemakerMessage::AdvanceView(AdvanceView {
                progress_certificate: ProgressCertificate::PhaseCertificate(certificate),
            })) => certificate,
            _ => return,
        };
        self.examine_certificate(sender, certificate, members, probe);
    }

    fn examine_claim(&mut self, sender: ReplicaId, claim: Claim, probe: &Probe) {
        let earlier = &mut self.claims[sender as usize - 1];
        if earlier.contains(&claim) {
            return;
        }
        if earlier.iter().any(|other| other.contradicts(&claim)) {
            probe.report(|it| it.misbehaved(position(sender), Equivocation));
        }
        keep(earlier, claim);
    }

    fn examine_vote(
        &mut self,
        sender: ReplicaId,
        vote: &PhaseVote,
        members: &Members,
        probe: &Probe,
    ) {
        let claim = Claim::of_vote(vote);
        let as_proposal = Claim { step: Step { phase: None, ..claim.step }, ..claim };
        let is_disputed = self.claims.iter().flatten().any(|other| other.contradicts(&as_proposal));
        if is_disputed && !claim.is_signed(members, sender, &vote.signature) {
            probe.report(|it| it.misbehaved(position(sender), InvalidSignature));
        } else {
            self.examine_claim(sender, claim, probe);
        }
    }

    fn examine_certificate(
        &mut self,
        sender: ReplicaId,
        certificate: &PhaseCertificate,
        members: &Members,
        probe: &Probe,
    ) {
        if certificate.is_genesis_pc()
            || self.certificates[sender as usize - 1].contains(certificate)
        {
            return;
        }
        let claim = Claim::of_certificate(certificate);
        let earlier = || self.certificates.iter().flatten();
        let is_rival = |other: &&PhaseCertificate| Claim::of_certificate(other).contradicts(&claim);
        let is_same = |other: &&PhaseCertificate| Claim::of_certificate(other) == claim;
        if earlier().any(|other| is_rival(&other)) {
            if !is_valid(certificate, members) {
                return probe.report(|it| it.misbehaved(position(sender), InvalidCertificate));
            }
            // Several peers relay each certificate, and only the first copy is counted.
            if earlier().filter(is_rival).any(|other| is_valid(other, members))
                && !earlier().filter(is_same).any(|other| is_valid(other, members))
            {
                probe.report(|it| it.safety_violated(SafetyViolation::ConflictingCertificate));
            }
        }
        keep(&mut self.certificates[sender as usize - 1], certificate.clone());
    }
}

#[cfg(test)]
mod tests;
