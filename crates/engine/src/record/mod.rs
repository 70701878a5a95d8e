//! The handles that a host program records through.
//!
//! A handle is a slot: where in each thread's shard its cells stand. `static` handles learn theirs on first use, in the
//! global registry; handles from a [`Registry`](crate::Registry) are born with it. Either way a record is the same few
//! instructions: the thread's pointer, the entry, one bump, the end of the entry (see [`tachometer_kernel::shard`] for why that is
//! enough). Recording returns no errors and does not panic. The documentation of `tachometer` lists the paths that allocate or block.
//!
//! # Safety
//!
//! The kernel's writes are `unsafe` because they trust a slot and its shape. This module keeps the *handle invariant*: a handle or
//! reference has a sink, or a slot of its own kind with the shape that the registry allocated it for, and the slot is not retired while
//! the handle or reference exists. The fields are private, they are copied from a registry's route, no setter changes them, and a
//! reference borrows the handle that keeps its slot.

pub(crate) mod builder;
pub(crate) mod bundle;
pub(crate) mod clock;
pub(crate) mod counter;
pub(crate) mod family;
pub(crate) mod gauge;
pub(crate) mod group;
pub(crate) mod handle;
pub(crate) mod histogram;
pub(crate) mod ignored;
#[doc(hidden)]
pub mod lease;
pub(crate) mod sampler;
pub(crate) mod state_set;
pub(crate) mod timer;
pub(crate) mod updown;
