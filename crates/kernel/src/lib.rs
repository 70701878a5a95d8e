//! The lock-free core of tachometer: how threads record, and how a cut reads what they have
//! recorded. It is used by `tachometer-engine`; applications use the crate `tachometer`.
//!
//! Each of these modules depends only on those before it in the list: `platform`, [`sync`],
//! [`histogram`], `storage`, `buffer`, `staging`, `roster`, `ref_table`, `shard`, `shared`,
//! [`sizes`], `domain`, [`bell`], [`record`], [`slots`], [`census`], [`refs`], [`cohorts`],
//! [`table`], [`refusals`], [`cut`], [`locks`].
//! Under `--cfg tachometer_loom` the atomics are loom's, and `loom-tests` explores this code.
//!
//! The modules `operations`, `slowest`, `ring`, `running` and `probe` hold the lock-free primitives
//! for slow operations and for the consensus probe.
//!
//! # Terms
//!
//! - A *cut* adds what all threads have recorded to the totals of the process. The result is a
//!   consistent cut in the sense of distributed systems. The *aggregator* is the thread that cuts.
//! - A *scalar* is a counter or a gauge. A *slot* is the index of a scalar or of a histogram.
//! - A *shard* is one thread's storage for its updates. An *epoch* is a period of recording. A cut
//!   ends the current epoch and starts the next.
//! - A *group* is a set of updates that are in a cut together or not at all. A group is *torn* if
//!   it wrote both before and after the end of an epoch, and *staged* if its updates are held back
//!   until it closes.
//! - A *shardless writer* cannot use a shard, and writes to a buffer that all threads share. It is
//!   a thread without a shard or a free buffer, or a signal handler that interrupted an update.
//! - Address space is *reserved* first, and *committed* (made writable) when slots need it.
//! - The *light barrier* only restrains the compiler. The *heavy barrier* is a system call that
//!   makes every thread pass a fence. Together they order accesses as a pair of fences would.
//!
//! # The protocol
//!
//! Time is divided into *epochs*. Each thread has a *shard* with two buffers. A buffer holds the
//! thread's changes in one epoch, a *state* that is set while the thread is writing to it, and
//! *gates* that enable the fast path.
//!
//! - **Fast update:** set the state · light barrier · check the gate · write · clear the state
//!   (release).
//! - **Slow update:** load the epoch · take a buffer for it · set the state ·
//!   open the gates, unless the cut is closing them · fence · check that the epoch is unchanged, or
//!   close the gates and start again · write · clear the state (release).
//! - **Cut:** set the closing flag · fence · close the gates of all buffers in use · heavy barrier
//!   · *flip* to the next epoch (release) · fence · wait until the state of each old buffer has
//!   been seen clear (acquire) · drain the buffer · free it (release).
//!
//! The closing flag is in the word that holds the epoch. An *old* buffer is a buffer of an epoch
//! that the flip has ended.
//!
//! Only the owner of a shard opens its gates, and one cut runs at a time. A cut may flip several
//! times (claims 5 and 6). From its second flip on, the new epoch begins with the closing flag
//! already set, so no gate opens. Ending such an epoch needs no barrier, only the flip, unless the
//! cut has cleared the flag during a long wait.
//!
//! *Claim 1: at the flip, no gate of an old buffer lets a new update pass.* A thread opens a gate,
//! passes a fence, and checks the epoch. The cut sets the closing flag, passes a fence, and closes
//! the gates. So either the cut closes the gate after the thread opened it, or the thread sees the
//! flag and closes the gate itself. In an epoch whose flag was set throughout, no gate has opened.
//!
//! *Claim 2: after the wait, nothing writes an old buffer, and the cut sees all earlier writes.* A
//! fast update sets the state before it loads the gate, and the cut closes the gate before it loads
//! the state. The light barrier separates the update's two steps, and the heavy barrier separates
//! the cut's. So either the update sees the closed gate, or the cut waits for the update. Likewise,
//! with fences in place of the barriers, either a slow update sees the flip, or the cut waits for
//! the update. The fences alone suffice for an epoch in which no gate has opened. Clearing the
//! state releases the writes.
//!
//! *Claim 3: the cut is causal.* Let update X happen before update Y, and let X be in the new
//! epoch. Then the flip happens before Y, and so does the closing of the gates. So Y cannot pass an
//! old gate or load the old epoch, and is in the new epoch too. Gauges are not stored in buffers;
//! the module `shared` extends this claim to them.
//!
//! *Claim 4: every update is counted once.* Each update is written to one buffer. The cut empties a
//! buffer before freeing it, and a thread acquires a buffer only when the buffer is free. If the
//! cut stops waiting for a stuck thread, the contents of that thread's buffer are added to the
//! totals provisionally, and the next cut first restores the totals that lack them.
//!
//! *Claim 5: a group is in a complete cut as a whole, together with everything that happened before
//! it closed.* When an unstaged group closes, it checks that the epoch has not flipped. If the
//! epoch is unchanged, the group lies in one epoch from its start to its end, and claim 3 applies.
//! Otherwise the cut flips again. A staged group is written as a single update when it closes.
//!
//! The cut stops flipping eventually, because a group that opens during a cut is staged, and so
//! cannot be torn by the next flip. There are three exceptions: the group of a shardless writer, a
//! group that exceeds the capacity of `staging`, and an addition to a gauge that another thread
//! saves at the moment of the flip (see the module `shared`). After a limited number of flips that
//! tear a group, the cut gives up and is incomplete. Flips that only look for a gap between groups
//! (claim 6) do not count towards that limit.
//!
//! *Claim 6: if no group was [deferred](cut::Cut::deferred), a cut that contains an update also
//! contains every group that sent a message which led to that update.* The condition means that no
//! group was open across the flip. So a group that is not in the cut began in the new epoch, and
//! claim 3 applies to everything that the group sent.
//!
//! Claim 6 cannot hold without its condition. If groups on different threads overlap without a gap
//! and exchange messages, no set of whole groups is closed under causality, and a recorder that
//! never blocks cannot create a gap. The cut looks for a gap until its timeout, and then guarantees
//! only claim 5.

#![warn(missing_docs)]
#![cfg_attr(tachometer_loom, allow(dead_code, unused_imports, improper_ctypes_definitions))]
#![cfg_attr(tachometer_portable, allow(improper_ctypes_definitions))]
#![allow(
    clippy::len_without_is_empty,
    clippy::new_without_default,
    reason = "only the engine uses it"
)]

#[cfg(not(target_has_atomic = "64"))]
compile_error!("tachometer needs a target with 64-bit atomics");

pub mod bell;
pub mod binding;
mod buffer;
pub mod census;
pub mod cohorts;
pub mod cut;
mod domain;
mod epoch;
mod floats;
pub mod histogram;
pub mod lease;
pub mod limits;
#[cfg(not(tachometer_loom))]
pub mod locks;
#[cfg(tachometer_loom)]
pub mod model;
pub mod operations;
mod platform;
pub mod prefetch;
pub mod probe;
pub mod publish;
pub mod record;
mod ref_table;
pub mod refs;
pub mod refusals;
mod retired;
pub mod ring;
mod roster;
pub mod running;
mod shard;
mod shared;
#[cfg(not(tachometer_loom))]
pub mod sizes;
mod slot_set;
pub mod slots;
pub mod slowest;
mod staging;
mod storage;
pub mod sync;
pub mod table;
#[cfg(all(test, any(target_os = "linux", windows), not(any(miri, tachometer_loom))))]
mod tests;
pub mod timeline;
mod update;

pub use domain::{Usage, count, has_recorded, shard_count, statistic};
#[cfg(tachometer_loom)]
use model::sizes;
pub use platform::clock::{monotonic, process_time, thread_time, uptime};
pub use platform::ending;
pub use platform::proc_stat::stat_field;
pub use platform::thread::{HAS_THREADS, keep_plugin_loaded};
pub use platform::time;
pub use retired::{retire, retire_with_keeper};
pub use shared::Statistic;
pub use sync::spawning::spawn_thread;
