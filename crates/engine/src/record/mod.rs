//! The handles that an application records through.
//!
//! A handle has a slot: the index of its series in every *shard*, which is one thread's private
//! storage. A `static` handle gets its slot from the global registry on first use, and a handle
//! from a [`Registry`](crate::Registry) gets its slot when it is created. An update tries the
//! kernel's inlined fast path, and calls one `#[cold]` function if that fails. Recording returns no
//! errors and does not panic.
//!
//! A handle, a reference to one and a lookup in a family are each a [`target`], and get the same
//! public [`methods`].
//!
//! The kernel bounds-checks every slot, so a wrong slot cannot corrupt memory. This module keeps
//! slots valid: a slot is not released for reuse while its handle, or a reference that borrows the
//! handle, exists.

mod advance;
pub(crate) mod builder;
pub(crate) mod bundle;
pub(crate) mod computed_buckets;
pub(crate) mod counter;
pub(crate) mod current_trace;
pub(crate) mod family;
pub(crate) mod float;
pub(crate) mod gauge;
#[allow(unsafe_code)]
pub(crate) mod group;
pub(crate) mod guard;
pub(crate) mod handle;
pub(crate) mod histogram;
pub(crate) mod ignored;
mod integer;
pub(crate) mod label_values;
mod late;
pub(crate) mod lease;
#[allow(unsafe_code)]
mod metadata;
mod methods;
pub(crate) mod mistakes;
pub(crate) mod operations;
pub(crate) mod outlet;
mod owned;
pub(crate) mod prepare;
pub(crate) mod read;
pub(crate) mod sampled;
pub(crate) mod sampler;
pub(crate) mod stages;
pub(crate) mod state_set;
pub(crate) mod summary;
mod target;
mod timed_future;
pub(crate) mod timer;
pub(crate) mod timing;
pub(crate) mod updown;
