//! Batches the proposals of many clients into log entries.
//!
//! A node has one queue of proposals and several batcher tasks. A batcher drains the queue,
//! proposes the commands as one entry, waits for the entry to be applied, and responds to the
//! clients. Proposals accumulate while all batchers are waiting, so a busier log gets larger
//! batches. The queue needs no limit, because each client has one write in flight.
//!
//! Two batchers keep the leader's log busy while the followers write. More would make the batches
//! smaller. That would lower the throughput of a log on disk, which can sync only a fixed number of
//! batches per second.

use std::sync::Arc;

use openraft::error::{ClientWriteError, RaftError};
use tachometer::facade::consensus::Reply;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinSet;

use super::arrivals::Gatherer;
use super::config::MAX_COMMANDS_PER_ENTRY;
use super::probe::NodeProbe;
use super::router::Router;
use super::types::{Command, Raft};
use crate::profiler::{attribute, profile_as_adapter, profile_as_hook};

/// The number of entries that a node proposes concurrently.
const BATCHERS: usize = 2;

/// Why a proposal was not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalError {
    /// This node is not the leader.
    NotLeader,
    /// The node is shutting down; the command may still be committed.
    Stopped,
}

/// The state machine's revision (its count of applied commands) after the command, or the reason
/// why the command failed.
pub type Response = Result<u64, ProposalError>;

#[derive(Debug)]
struct Proposal {
    command: Command,
    response: oneshot::Sender<Response>,
}

/// The sending end of a node's queue.
#[derive(Clone, Debug)]
pub struct ProposalSender(mpsc::UnboundedSender<Proposal>);

impl ProposalSender {
    /// Proposes `command`. The receiver is closed if the node has stopped.
    pub fn propose(&self, command: Command) -> oneshot::Receiver<Response> {
        let (response, receiver) = oneshot::channel();
        // A closed queue drops the proposal, which closes the receiver.
        let _ = self.0.send(Proposal { command, response });
        receiver
    }
}

type Queue = Arc<Mutex<mpsc::UnboundedReceiver<Proposal>>>;

/// Starts the tasks that propose to `raft`. Aborting them drops the pending proposals.
pub fn start_batchers(
    raft: &Raft,
    router: &Arc<Router>,
    probe: &NodeProbe,
) -> (ProposalSender, JoinSet<()>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let queue: Queue = Arc::new(Mutex::new(receiver));
    let mut tasks = JoinSet::new();
    for _ in 0..BATCHERS {
        tasks.spawn(run_batcher(raft.clone(), queue.clone(), router.clone(), probe.clone()));
    }
    (ProposalSender(sender), tasks)
}

async fn run_batcher(raft: Raft, queue: Queue, router: Arc<Router>, probe: NodeProbe) {
    let mut pending = Vec::with_capacity(MAX_COMMANDS_PER_ENTRY);
    let mut gatherer = Gatherer::default();
    while take_pending(&queue, &mut pending).await {
        let request = profile_as_adapter(|| probe.start_request());
        if let Some(delay) = router.proposal_delay() {
            tokio::time::sleep(delay).await;
        }
        let mut batch = pending.iter().map(|proposal| proposal.command).collect();
        profile_as_hook(|| probe.gather(&mut gatherer, &mut batch));
        let write = profile_as_adapter(|| probe.start_batch(&batch));
        // `attribute(true, ..)` makes the profiler count this whole call as instrumentation,
        // although openraft does part of the work. The `--overhead` mode measures openraft's part
        // in a run without metrics, and subtracts it.
        let result = attribute(true, raft.client_write(batch)).await;
        profile_as_adapter(|| {
            if let (Some(write), Ok(response)) = (write, &result) {
                probe.batch_succeeded(write, response.log_id.index);
            }
            if let Some(request) = request {
                request.reply(match &result {
                    Err(error) if error.forward_to_leader().is_some() => Reply::Redirected,
                    result => Reply::of(result),
                });
            }
        });
        let response = match result {
            Ok(response) => Ok(response.data),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Err(ProposalError::NotLeader)
            }
            // Batchers never propose membership changes, so any other error means that the node has
            // stopped.
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(_)))
            | Err(RaftError::Fatal(_)) => Err(ProposalError::Stopped),
        };
        for (position, proposal) in pending.drain(..).enumerate() {
            // The client may have timed out.
            let _ = proposal
                .response
                .send(response.map(|first_revision| first_revision + position as u64));
        }
    }
}

/// Waits for a proposal, and then moves up to one entry's worth of proposals from `queue` to
/// `pending`. Returns `false` if the queue is closed.
async fn take_pending(queue: &Queue, pending: &mut Vec<Proposal>) -> bool {
    let mut queue = queue.lock().await;
    if queue.recv_many(pending, MAX_COMMANDS_PER_ENTRY).await == 0 {
        return false;
    }
    // The other batcher may have just responded to its clients. Yield, so that their next writes
    // can join this batch.
    tokio::task::yield_now().await;
    while pending.len() < MAX_COMMANDS_PER_ENTRY
        && let Ok(proposal) = queue.try_recv()
    {
        pending.push(proposal);
    }
    true
}
