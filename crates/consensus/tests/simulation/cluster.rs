//! What a run needs from the nodes of a Raft library.

use crate::environment::{Environment, Id, Setup};
use crate::truth::{Check, Membership};
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::consensus::Requests;
use tokio::sync::oneshot;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Operation {
    Write,
    Read,
}

/// Receives whether an operation has succeeded. It closes if the node abandons the operation.
pub type Outcome = oneshot::Receiver<bool>;

/// A simulated cluster whose nodes use one Raft library.
pub trait Cluster {
    /// Starts the voters from 1 to `setup.voters`.
    fn new(setup: Setup, registry: &Registry, environment: Environment) -> Self;
    /// Calls `change` with the cluster's environment, and returns its result.
    fn environment<T>(&mut self, change: impl FnOnce(&mut Environment) -> T) -> T;
    /// Runs the nodes and their clients for one simulated second.
    fn run_second(&mut self);
    /// Runs the nodes without their load until `end`, which must not skip a multiple of 100 ms.
    fn step_to(&mut self, end: Duration);
    /// Hands an operation of the application to a node.
    fn submit(&mut self, id: Id, operation: Operation) -> Outcome;
    /// Returns the handle with which the application on a node reports its requests.
    fn requests(&self, id: Id) -> Requests;
    /// Returns the node that `id` takes for the leader.
    fn leader_known_to(&self, id: Id) -> Option<Id>;
    /// Compares the series of the node `check.id` with what really happened to that node, and
    /// starts its next interval.
    fn check(&mut self, check: &mut Check<'_>);
    /// Returns the running leader with the highest term, that term, and the membership that the
    /// leader has applied.
    fn leader(&self) -> Option<(Id, u64, Membership)>;
    /// Starts a new node, or restarts an existing node whether it is running or not.
    fn start(&mut self, id: Id);
    fn stop(&mut self, id: Id);
    /// Stops a node and unregisters its series.
    fn retire(&mut self, id: Id);
    /// Asks the leader to change to `membership`. The request may be lost.
    fn propose_membership(&mut self, membership: &Membership);
    fn transfer_leadership(&mut self, to: Id);
    fn request_snapshot(&mut self, id: Id);
    /// Stops or resumes the timers of all nodes.
    fn set_idle(&mut self, is_idle: bool);
}
