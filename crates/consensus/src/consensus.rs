//! A probe for any consensus loop with a leader and a replicated log. It knows no library.
//!
//! The loop tells a [`Node`] what happens, and the probe records the same metrics as the Raft
//! adapters, with the same panels, alerts and diagnosis:
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::raft::Rpc;
//! use tachometer::facade::consensus::{Probe, Role};
//!
//! let probe = Probe::register(&Registry::new())?.always_ticks();
//! let (mut node, writes) = (probe.start(1), probe.writes());
//! node.set_members(&[&[1, 2, 3]], &[]);
//! node.set_role(7, Role::Leader);
//! node.tick();
//!
//! let write = writes.start(); // A request has arrived, on any thread.
//! let request = node.sent(2, Rpc::AppendEntries, 100);
//! node.append_began(1..2, 100);
//! node.append_ended();
//! node.answered(2, Some(request));
//! node.matched(2, 1);
//! node.committed(1);
//! node.apply_began(1..2);
//! node.apply_ended(1);
//! write.succeeded(1);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! Every call is optional. If you leave one out, its series stay empty, the diagnosis cannot name
//! the causes that they would show, and no alert fires for the omission. A call that begins
//! something needs the call that ends it.
//!
//! If the leader changes with every view, as in BFT protocols, use a [`Validator`] instead. If a
//! node has more than a few dozen groups, register their probes in [`Groups`].
//!
//! # Cost
//!
//! The calls on the path of a write take no lock. They store plain words, from which a collector
//! sets the gauges before each snapshot, and they allocate only while a backlog is longer than ever
//! before. Changes of the role or the membership, truncations, purges and snapshots lock and
//! allocate. So does a tick after a peer has come or gone, and so do two ticks a second while the
//! log grows.
//!
//! # Serving
//!
//! `raft_serving` says whether a proposal to this node would be committed. This section and the
//! following ones also apply to the Raft adapters.
//!
//! | Event | When it falls to 0 |
//! |---|---|
//! | The node stops leading, or does not [accept proposals](Node::set_accepting). | In the next snapshot |
//! | An append, an apply, a commit or the loop hangs, or writes arrive and none ends. | Within 3 s and two snapshots |
//! | The quorum stops answering. | The same. It takes an election timeout with `raft`, and five heartbeats but at least 1 s plus one with openraft. A loop that keeps stalling takes longer. |
//! | There is a fault that only a write reveals, such as a follower's full disk. | 3 s after the next write |
//!
//! A silent loop may be idle. It does not count as stalled until a follower times out, work waits
//! for it, or requests fail. On such a leader, `raft_serving` is NaN, so it suppresses no alert.
//!
//! # Consistency
//!
//! A complete snapshot shows no step of a node without the earlier steps that its loop has
//! reported:
//!
//! - The applied index is at most the commit index. The commit index and each follower's index are
//!   at most the last index.
//! - No more writes have succeeded, and no more commits are timed, than the commit index covers.
//! - No more requests to a peer have succeeded than were sent.
//!
//! The probe reads the indexes again after the snapshot has collected the counters and histograms.
//! The indexes can therefore be slightly newer than the histograms, and than the series of other
//! nodes in the process. With openraft, the applied index and the followers' progress are those
//! that the node last reported, and can be older.
//!
//! # Limits of the measurements
//!
//! - A leader that does not run cannot see responses. That time is left out of the `replication`
//!   stage, and out of its followers' round trips and silence. Time in which an idle group sends no
//!   heartbeats does not count as silence either.
//! - If the leader's log is always busy with new entries, the wait for a slow follower can be
//!   charged to `log_write`.
//! - Append times are kept in bounded memory, so for an entry that has waited long,
//!   `raft_follower_lag_seconds` and `raft_unflushed_age_seconds` can be too low by an eighth.
//! - If over 4,096 batches wait, or over 63 requests in a stream, the counts stay exact, and
//!   `raft_dropped_timings_total` counts the missing times.
//! - An entry counts in `raft_commit_batch_entries` when the node that appended it as the leader
//!   applies it, even if that node no longer leads. It does not count if the node restarts first, or
//!   gets the entry in a snapshot.
//! - A write that fails or is cancelled after 1 ms or more is listed among the slowest with the ID
//!   0, but is not in the histogram. With `raft`, both that listing and the `response` stage need
//!   [`Writes`].
//! - A node that stops has a `raft_running` of 0, and its leader reports it as silent. After a
//!   panic or a fatal error of openraft, `RaftNodeFailed` fires until the probe is unregistered or
//!   has a new node. Dropping the probe does not end it.
//! - If the application has a metric with a name from `RaftOperationMetrics` or
//!   `RaftConditionMetrics`, the probe leaves its own series out and logs a warning. The rules then
//!   read the application's metric.
//!
//! # Limits of the diagnosis
//!
//! These cases affect only the diagnosis, and not whether an alert fires. `docs/consensus/diagnosis.md` has
//! the causes, and the more common limits.
//!
//! - The cause `cpu` needs one of two kinds of evidence. Either a CPU quota throttles the process
//!   for over 250 ms per second, for each CPU that it uses. Or its threads wait for a CPU for over
//!   250 ms per second, and for longer than they run. Such waits must also be five times as long as
//!   on the node's peers, or else explain the pauses of the process.
//! - The cause is `elections` only if no faulty node, pause or lost append explains the changes of
//!   leader. It is `overload` only if no single long append or apply explains the wait. In both
//!   cases, the more specific fault is the one to repair.
//! - If all nodes wait for their CPUs, the cause can alternate between `cpu` and whichever
//!   operation the waits interrupt.
//! - If all disks stall now and then, the cause can be `unknown` between the stalls.
//! - A follower that still responds gets the cause `network` only if its link is three times as
//!   slow as another link of its leader, or fails three times as often. Otherwise the diagnosis
//!   names the link, but not its faulty end.
//! - If all links of a leader were slow for under 15 s, the follower whose link recovers last can
//!   be named until it does. The same holds after a few seconds of errors on all links, and after
//!   any errors if the scrapes are over 15 s apart.
//! - The network is not blamed if a node has just restarted, stalled or missed scrapes, or if
//!   elections are frequent.
//! - A fleet that starts while several nodes are down does not know their Raft IDs, so it lists
//!   each of those nodes twice: as a member, and as a target.
//! - If all nodes get the same fault, some can be reported separately until the next scrape of the
//!   others.
//! - A slow or failing link has the cause `cpu` if one of its ends waits 250 ms per second for a
//!   CPU, and longer than it runs, unless a good link shows that such waits do no harm.
//! - A leader that has just stalled does not blame the network for trouble with all of its
//!   followers, unless the round trips have been slow for 30 s.
//! - A pause of a process also lengthens the log write or apply that it interrupts. So for a minute
//!   after a pause, the storage is not blamed if its typical operation is fast, and its longest
//!   took at most 2.5 times as long as the pause.
//! - An operation that hangs for over 30 s on a starved node is blamed instead of the CPU.
//! - If elections are frequent and nearly all writes fail, the cause is `overload` if healthy
//!   storage is busy for half of the time.
//! - A high load can make batches large, and so slow to apply, which resembles a slow state
//!   machine. If some nodes apply large, slow batches, and any others are busy applying, the load
//!   is compared with that of the last minute without a slow batch. The cause is `overload` if it
//!   has grown by half and the time per entry has not, and `unknown` if that time has grown too,
//!   but less. No growth is seen if that minute is over ten minutes ago, the load rose gradually,
//!   or over 100 replicas are read. The cause is then `unknown` if slow batches keep all nodes
//!   busy, and otherwise `state_machine`.
//! - If an entry holds many writes, the time per write is compared instead. Unless the application
//!   reports its [`Requests`], an overload then looks like a slow state machine.
//! - With openraft, an executor that is blocked during a log write can be taken for a slow or hung
//!   disk. The cause is `unknown` if, on most nodes, requests pile up five times as fast as they
//!   were served in the last ten minutes.
//! - With `raft`, a snapshot that hangs inside the loop has the cause `stuck_loop`. A slow link
//!   does not show in an idle group, because a response does not say which heartbeat it answers.

pub use crate::groups::Groups;
pub use crate::probe::{Node, Probe, Request, Role};
pub use crate::replica::clients::{PendingRead, PendingWrite, Reads, Writes};
pub use crate::replica::requests::{PendingRequest, Reply, Requests};
pub use crate::validator::Validator;
