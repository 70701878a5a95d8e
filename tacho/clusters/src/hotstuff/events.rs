//! Handles the events that hotstuff_rs publishes for a replica.
//!
//! Events arrive in order on a separate thread, after a short delay. Each has the time at which it
//! occurred, and durations are computed from those times.
//!
//! A *view* is one round of the protocol. It ends with the votes of a quorum, either for a block
//! (a *phase certificate*, or PC) or for giving up on the view (a *timeout certificate*, or TC).
//! The event that ends a view arrives before the event that starts the next view, so this module
//! can classify view changes:
//!
//! | The view ends with | Reason |
//! |---|---|
//! | a phase certificate of the view | none; this is normal progress |
//! | a timeout certificate, after the local timeout | `timeout` |
//! | a timeout certificate, before the local timeout | `new_leader` |
//! | a certificate of a later view | `sync` |

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hotstuff_rs::app::App;
use hotstuff_rs::events::{
    CollectPCEvent, CollectTCEvent, CommitBlockEvent, InsertBlockEvent, PhaseVoteEvent,
    ProposeEvent, ReceiveAdvanceViewEvent, ReceivePhaseVoteEvent, ReceiveProposalEvent,
    ReceiveSyncRequestEvent, ReceiveTimeoutVoteEvent, SendSyncResponseEvent, StartViewEvent,
    UpdateHighestPCEvent, UpdateLockedPCEvent, ViewTimeoutEvent,
};
use hotstuff_rs::hotstuff::types::Phase;
use hotstuff_rs::pacemaker::messages::ProgressCertificate;
use hotstuff_rs::replica::{Configuration, Replica, ReplicaSpec};
use hotstuff_rs::types::crypto_primitives::VerifyingKey;
use parking_lot::Mutex;

use super::ledger::Ledger;
use super::network::{Endpoint, Switch};
use super::priority;
use super::probe::{MessageKind, Probe, ViewChange, VotePhase};
use super::store::Store;
use crate::cpu_time;
use crate::profiler::profile_as_hook;

/// Turns one replica's events into metrics, commits and client confirmations.
#[derive(Debug)]
pub struct Observer {
    switch: Arc<Switch>,
    ledger: Arc<Ledger>,
    probe: Probe,
    views: Mutex<ViewState>,
}

/// The replica's current view, and the times of recent events in it. Only the replica's event
/// thread takes the lock around this state.
#[derive(Debug, Default)]
struct ViewState {
    view: u64,
    entered_at: Option<SystemTime>,
    /// If the last `AdvanceView` message had a timeout certificate, the view that timed out.
    abandoned_view: Option<u64>,
    /// When the message that ended the view arrived.
    ended_at: Option<SystemTime>,
    /// When the current view first timed out on this replica.
    timed_out_at: Option<SystemTime>,
    /// The start of the current run of consecutive failed views.
    failing_since: Option<SystemTime>,
    last_proposal: Option<ReceivedProposal>,
    vote_received_at: Option<SystemTime>,
    timeout_vote_received_at: Option<SystemTime>,
    sync_requested_at: Option<SystemTime>,
}

#[derive(Clone, Copy, Debug)]
struct ReceivedProposal {
    view: u64,
    received_at: SystemTime,
}

/// Returns the time from `then` to `now`, or `None` if `then` is unknown or the clock was set back.
fn since(then: Option<SystemTime>, now: SystemTime) -> Option<Duration> {
    now.duration_since(then?).ok()
}

fn vote_phase(phase: Phase) -> VotePhase {
    match phase {
        Phase::Generic => VotePhase::Generic,
        Phase::Prepare => VotePhase::Prepare,
        Phase::Precommit => VotePhase::Precommit,
        Phase::Commit => VotePhase::Commit,
        Phase::Decide => VotePhase::Decide,
    }
}

impl Observer {
    pub fn new(switch: Arc<Switch>, ledger: Arc<Ledger>, probe: Probe) -> Arc<Self> {
        Arc::new(Self { switch, ledger, probe, views: Mutex::default() })
    }

    fn replica_id(&self, key: &VerifyingKey) -> Option<u64> {
        self.switch.members().id(key)
    }

    fn view_started(&self, event: &StartViewEvent) {
        let started_at = event.timestamp;
        let view = event.view.int();
        let mut views = self.views.lock();
        self.probe.view_entered(view);
        let previous_view = views.view;
        let is_first = views.entered_at.is_none();
        let has_timeout_certificate = views.abandoned_view.is_some_and(|ended| ended + 1 == view);
        let change = if is_first {
            None
        } else if view > previous_view + 1 {
            Some(ViewChange::Sync)
        } else if !has_timeout_certificate {
            None
        } else if views.timed_out_at.is_some() {
            Some(ViewChange::Timeout)
        } else {
            Some(ViewChange::NewLeader)
        };
        if let Some(reason) = change {
            self.probe.view_changed(reason);
            if reason != ViewChange::Sync {
                // The previous view failed at its local timeout or, if it had none, just now.
                let failed_at = views.timed_out_at.or(Some(started_at));
                views.failing_since = views.failing_since.or(failed_at);
            }
        }
        self.record_processing_time(MessageKind::AdvanceView, views.ended_at.take(), started_at);
        views.view = view;
        views.entered_at = Some(started_at);
        views.timed_out_at = None;
    }

    fn advance_view_received(&self, event: &ReceiveAdvanceViewEvent) {
        let certificate = &event.advance_view.progress_certificate;
        let has_timeout_certificate =
            matches!(certificate, ProgressCertificate::TimeoutCertificate(_));
        let mut views = self.views.lock();
        views.abandoned_view = has_timeout_certificate.then_some(certificate.view().int());
        views.ended_at = Some(event.timestamp);
    }

    fn proposed(&self, event: &ProposeEvent) {
        let views = self.views.lock();
        let entered_at =
            if views.view == event.proposal.view.int() { views.entered_at } else { None };
        self.probe.block_proposed(since(entered_at, event.timestamp));
        self.ledger.on_proposed(event.proposal.block.hash, event.timestamp);
    }

    fn proposal_received(&self, event: &ReceiveProposalEvent) {
        let mut views = self.views.lock();
        let proposal = &event.proposal;
        views.last_proposal =
            Some(ReceivedProposal { view: proposal.view.int(), received_at: event.timestamp });
        if let Some(duration) = since(views.failing_since.take(), event.timestamp) {
            self.probe.view_change_finished(duration);
        }
    }

    fn vote_received(&self, event: &ReceivePhaseVoteEvent) {
        let Some(validator) = self.replica_id(&event.origin) else { return };
        self.views.lock().vote_received_at = Some(event.timestamp);
        self.probe.vote_received(validator, vote_phase(event.phase_vote.phase));
    }

    fn voted(&self, event: &PhaseVoteEvent) {
        self.probe.vote_sent(vote_phase(event.vote.phase));
        let last_proposal = self.views.lock().last_proposal;
        let proposal = last_proposal.filter(|proposal| proposal.view == event.vote.view.int());
        let received_at = proposal.map(|proposal| proposal.received_at);
        self.record_processing_time(MessageKind::Proposal, received_at, event.timestamp);
    }

    /// Records the processing time of a message that arrived at `received_at`.
    fn record_processing_time(
        &self,
        kind: MessageKind,
        received_at: Option<SystemTime>,
        now: SystemTime,
    ) {
        if let Some(duration) = since(received_at, now) {
            self.probe.message_processed(kind, duration);
        }
    }

    fn certificate_collected(&self, event: &CollectPCEvent) {
        if let Some(duration) = since(self.views.lock().vote_received_at.take(), event.timestamp) {
            self.probe.vote_processed(duration);
            self.probe.message_processed(MessageKind::Vote, duration);
        }
    }

    fn view_timed_out(&self, event: &ViewTimeoutEvent) {
        self.probe.view_timed_out();
        self.views.lock().timed_out_at.get_or_insert(event.timestamp);
    }

    fn timeout_vote_received(&self, event: &ReceiveTimeoutVoteEvent) {
        self.views.lock().timeout_vote_received_at = Some(event.timestamp);
    }

    fn timeout_certificate_collected(&self, event: &CollectTCEvent) {
        let received_at = self.views.lock().timeout_vote_received_at.take();
        self.record_processing_time(MessageKind::Timeout, received_at, event.timestamp);
    }

    fn sync_requested(&self, event: &ReceiveSyncRequestEvent) {
        self.views.lock().sync_requested_at = Some(event.timestamp);
    }

    fn sync_answered(&self, event: &SendSyncResponseEvent) {
        let received_at = self.views.lock().sync_requested_at.take();
        self.record_processing_time(MessageKind::Sync, received_at, event.timestamp);
    }

    /// Starts a replica whose events go to this observer.
    ///
    /// If the probe is disabled, only the two handlers that confirm transactions are registered.
    pub fn start(
        self: &Arc<Self>,
        app: impl App<Store> + 'static,
        network: Endpoint,
        store: Store,
        configuration: Configuration,
    ) -> Replica<Store> {
        /// Binds a handler to the observer. The thread that calls handlers busy-polls, so the
        /// returned handler also lowers that thread's priority, and reports the time in `handle` as
        /// useful work rather than polling.
        fn bind<E>(
            observer: &Arc<Observer>,
            handle: impl Fn(&Observer, &E) + Send + 'static,
        ) -> impl Fn(&E) + Send + 'static {
            let observer = observer.clone();
            move |event| {
                priority::lower_priority();
                cpu_time::useful_work(|| handle(&observer, event));
            }
        }
        /// Like `bind`, for a handler that exists only for metrics. The profiler attributes the
        /// handler's time to instrumentation.
        fn bind_as_hook<E: 'static>(
            observer: &Arc<Observer>,
            handle: impl Fn(&Observer, &E) + Send + 'static,
        ) -> impl Fn(&E) + Send + 'static {
            bind(observer, move |observer, event: &E| profile_as_hook(|| handle(observer, event)))
        }
        let spec = ReplicaSpec::builder()
            .app(app)
            .network(network)
            .kv_store(store)
            .configuration(configuration)
            .on_insert_block(bind(self, |this, event: &InsertBlockEvent| {
                this.ledger.on_inserted(&event.block, event.timestamp);
            }))
            .on_commit_block(bind(self, |this, event: &CommitBlockEvent| {
                this.ledger.on_committed(event.block, event.timestamp);
            }));
        if !self.probe.is_enabled() {
            return spec.build().start();
        }
        spec.on_start_view(bind_as_hook(self, Self::view_started))
            .on_receive_advance_view(bind_as_hook(self, Self::advance_view_received))
            .on_propose(bind_as_hook(self, Self::proposed))
            .on_receive_proposal(bind_as_hook(self, Self::proposal_received))
            .on_receive_phase_vote(bind_as_hook(self, Self::vote_received))
            .on_collect_pc(bind_as_hook(self, Self::certificate_collected))
            .on_update_highest_pc(bind_as_hook(self, |this, event: &UpdateHighestPCEvent| {
                this.probe.higher_certificate_seen();
                this.ledger.on_certified(event.highest_pc.block, event.timestamp);
            }))
            .on_update_locked_pc(bind_as_hook(self, |this, event: &UpdateLockedPCEvent| {
                this.ledger.on_locked(event.locked_pc.block, event.timestamp);
            }))
            .on_phase_vote(bind_as_hook(self, Self::voted))
            .on_view_timeout(bind_as_hook(self, Self::view_timed_out))
            .on_receive_timeout_vote(bind_as_hook(self, Self::timeout_vote_received))
            .on_collect_tc(bind_as_hook(self, Self::timeout_certificate_collected))
            .on_receive_sync_request(bind_as_hook(self, Self::sync_requested))
            .on_send_sync_response(bind_as_hook(self, Self::sync_answered))
            .build()
            .start()
    }
}

#[cfg(test)]
mod tests;
