//! Handles the events that hotstuff_rs publishes for a replica.
//!
//! Events arrive in order on a separate thread, after a short delay. Each has the time at which it
//! occurred, and the latencies of blocks are computed from those times. The durations of proposals and
//! of view changes are taken when the events are handled, so that delay distorts them.

use std::sync::Arc;

use hotstuff_rs::app::App;
use hotstuff_rs::events::{
    CommitBlockEvent, InsertBlockEvent, PhaseVoteEvent, ProposeEvent, ReceiveProposalEvent,
    StartViewEvent, UpdateHighestPCEvent, UpdateLockedPCEvent, ViewTimeoutEvent,
};
use hotstuff_rs::replica::{Configuration, Replica, ReplicaSpec};

use super::config::{ReplicaId, VIEW_TIMEOUT, leader, position};
use super::ledger::Ledger;
use super::network::Endpoint;
use super::priority;
use super::probe::Probe;
use super::store::Store;
use crate::cpu_time;
use crate::profiler::profile_as_hook;

/// Turns one replica's events into metrics, commits and client confirmations.
#[derive(Debug)]
pub struct Observer {
    id: ReplicaId,
    ledger: Arc<Ledger>,
    probe: Probe,
}

impl Observer {
    pub fn new(id: ReplicaId, ledger: Arc<Ledger>, probe: Probe) -> Arc<Self> {
        Arc::new(Self { id, ledger, probe })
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
        spec.on_start_view(bind_as_hook(self, |this, event: &StartViewEvent| {
            let view = event.view.int();
            this.probe.report(|it| it.view_began(view, position(leader(view)), VIEW_TIMEOUT));
        }))
        .on_view_timeout(bind_as_hook(self, |this, event: &ViewTimeoutEvent| {
            this.probe.report(|it| it.view_failed(event.view.int()));
        }))
        .on_propose(bind_as_hook(self, |this, event: &ProposeEvent| {
            this.probe.report(|it| it.proposed(event.proposal.view.int()));
            this.ledger.on_proposed(event.proposal.block.hash, event.timestamp);
        }))
        .on_receive_proposal(bind_as_hook(self, |this, event: &ReceiveProposalEvent| {
            this.probe.report(|it| it.proposed(event.proposal.view.int()));
        }))
        .on_phase_vote(bind_as_hook(self, |this, event: &PhaseVoteEvent| {
            this.probe.report(|it| it.voted(event.vote.view.int(), position(this.id)));
        }))
        .on_update_highest_pc(bind_as_hook(self, |this, event: &UpdateHighestPCEvent| {
            let certificate = &event.highest_pc;
            let signatures = certificate.signatures.iter().enumerate();
            let signers = signatures.filter_map(|(signer, it)| it.is_some().then_some(signer));
            this.probe.report(|it| it.certified(certificate.view.int(), signers));
            this.ledger.on_certified(certificate.block, event.timestamp);
        }))
        .on_update_locked_pc(bind_as_hook(self, |this, event: &UpdateLockedPCEvent| {
            this.ledger.on_locked(event.locked_pc.block, event.timestamp);
        }))
        .build()
        .start()
    }
}

#[cfg(test)]
mod tests;
