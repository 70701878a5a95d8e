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

/// What is kept of a [`PhaseCertificate`], without an allocation.
#[derive(PartialEq)]
struct Certificate {
    claim: Claim,
    signatures: [Option<SignatureBytes>; REPLICAS as usize],
}

/// Returns whether more than two thirds of the voting power has signed `certificate`.
fn is_valid(certificate: &Certificate, members: &Members) -> bool {
    let claim = certificate.claim;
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

/// The latest items from one sender, newest first. Each is stored with the highest view before it, so that a
/// search for the current view ends at once.
struct Recent<T> {
    highest_view: u64,
    items: VecDeque<(u64, T)>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { highest_view: 0, items: VecDeque::new() }
    }
}

impl<T> Recent<T> {
    fn keep(&mut self, view: ViewNumber, item: T) {
        self.items.truncate(KEPT_PER_SENDER - 1);
        self.items.push_front((self.highest_view, item));
        self.highest_view = self.highest_view.max(view.int());
    }

    /// Returns all items of `view`, and possibly others.
    fn around(&self, view: ViewNumber) -> impl Iterator<Item = &T> {
        self.items.iter().scan(self.highest_view, move |highest, (earlier, item)| {
            (*highest >= view.int()).then(|| {
                *highest = *earlier;
                item
            })
        })
    }
}

/// The recent claims and certificates from each sender, indexed by its ID minus 1.
#[derive(Default)]
pub(super) struct Witness {
    claims: [Recent<Claim>; REPLICAS as usize],
    certificates: [Recent<Certificate>; REPLICAS as usize],
    /// The claim of the last certificate, if no other contradicts it. Its copies need no search.
    undisputed: Option<Claim>,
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
        if earlier.around(claim.step.view).any(|other| *other == claim) {
            return;
        }
        if earlier.around(claim.step.view).any(|other| other.contradicts(&claim)) {
            probe.report(|it| it.misbehaved(position(sender), Equivocation));
        }
        earlier.keep(claim.step.view, claim);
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
        let is_disputed = self
            .claims
            .iter()
            .flat_map(|it| it.around(vote.view))
            .any(|other| other.contradicts(&as_proposal));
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
        if certificate.is_genesis_pc() {
            return;
        }
        let (claim, view) = (Claim::of_certificate(certificate), certificate.view);
        let mut signatures = certificate.signatures.iter();
        let certificate =
            Certificate { claim, signatures: std::array::from_fn(|_| *signatures.next()?) };
        if self.certificates[sender as usize - 1].around(view).any(|it| *it == certificate) {
            return;
        }
        let earlier = || self.certificates.iter().flat_map(|it| it.around(view));
        let is_rival = |other: &&Certificate| other.claim.contradicts(&claim);
        let is_same = |other: &&Certificate| other.claim == claim;
        let has_rival = self.undisputed != Some(claim) && earlier().any(|other| is_rival(&other));
        self.undisputed = (!has_rival).then_some(claim);
        if has_rival {
            if !is_valid(&certificate, members) {
                return probe.report(|it| it.misbehaved(position(sender), InvalidCertificate));
            }
            // Several peers relay each certificate, and only the first copy is counted.
            if earlier().filter(is_rival).any(|other| is_valid(other, members))
                && !earlier().filter(is_same).any(|other| is_valid(other, members))
            {
                probe.report(|it| it.safety_violated(SafetyViolation::ConflictingCertificate));
            }
        }
        self.certificates[sender as usize - 1].keep(view, certificate);
    }
}

#[cfg(test)]
mod tests;
