//! One thread's cells: where a record lands, and what the cut reads.
//!
//! A *shard* is an arena of cells that one thread writes. [`layout`] says what stands where in it, [`arena`] holds the
//! memory, [`list`] all shards of the process and their hand-over from thread to thread, [`entry`] the few stores that
//! surround a record, [`guests`] the shared cells for threads without a shard, [`octave`] the buckets of histograms,
//! [`exemplar`] the traces of some of their values, [`marks`] which of many scalars changed, [`mod@write`] what a record writes by the slow path, [`tenancy`] the check
//! that a remembered slot still belongs to its series, [`local`] the thread's own pointer, [`binding`] how a handle learns its slot.
//!
//! # The protocol
//!
//! Every cell stands in two *banks*. One word, the [epoch](Domain::epoch), says which is being written. client_golang's
//! histogram has the same double buffer and calls the bank that is written *hot*, the other one *cold*. A bank *stands still*
//! once no record writes it any more; a cut that read one before is *incomplete*.
//!
//! - To record: `state = INSIDE` · light barrier · load the epoch · bump the cell in that bank · `state = bank`.
//! - To cut: flip the epoch · heavy barrier · for each shard, see `state != INSIDE` once · read the bank that was left.
//!
//! *Assumptions.* Only the owner of a shard writes its cells and its `state`, save that the cutter may turn
//! a bank in it into `IDLE` by compare-exchange, and may write to the still bank between a complete cut and the next
//! flip. One cut runs at a time.
//!
//! *Claim 1: after the wait the old bank stands still.* The announcement (`INSIDE`) and the load of the epoch are
//! ordered by the asymmetric barrier against the flip and the load of `state`. So a record whose announcement the cutter
//! missed loaded the new epoch and writes the new bank; a record whose announcement it saw was waited for.
//!
//! *Claim 2: the cutter sees every record of the old bank.* `leave` stores with release after the bump; the cutter's
//! load of `state` acquires that store or a later one.
//!
//! *Claim 3: the cut is causal.* If record X happens-before record Y, Y's load of the epoch is coherence-ordered after
//! X's, so Y's bank is never older than X's. A group loads the epoch once, so it lands in one bank whole. The claim
//! therefore does not hold if Y is in a group that was opened before X.
//!
//! *Claim 4: nothing is lost or doubled.* Cells are never reset: a total is the still bank now plus the other bank as it
//! stood at the previous cut, which nobody wrote until this flip.
//!
//! *Claim 5: a shard registered during a cut needs no extra care.* A thread links its shard into the list before it
//! loads the epoch. If the cutter's walk missed the link, the link came after the barrier, so the thread loaded the new
//! epoch: its records belong to the next generation. (The link plays the part of the announcement.)
//!
//! # Safety
//!
//! Slots are offsets, and records do not check them. A public function that writes to a slot is therefore `unsafe`, with this contract:
//!
//! - The slot is a sink, or was allocated by `Slots::allot`. If it has been retired, that was after the caller's entry began.
//! - The slot has the class that the function writes, and a histogram's slot has the shape that is passed. Any shape suits
//!   [`layout::nowhere`].
//! - Cells and a bank that are passed with it are those of an entry that the calling thread is in.
//!
//! Models of the real code: `loom-tests/tests`; on hardware: `tests/stress.rs` of the engine.

pub mod arena;
pub mod binding;
pub mod domain;
pub mod entry;
pub mod exemplar;
pub mod find;
pub mod fork;
pub mod guests;
pub mod layout;
pub mod list;
#[cfg(not(tachometer_loom))]
pub mod local;
pub mod marks;
#[cfg(tachometer_loom)]
pub mod modelled;
pub mod octave;
pub mod regions;
pub mod sizes;
pub mod tenancy;
pub mod write;

#[cfg(not(tachometer_loom))]
pub use domain::DOMAIN;
pub use domain::Domain;
