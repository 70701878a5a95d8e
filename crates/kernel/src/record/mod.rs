//! Recording: how a thread writes an update to its buffer.
//!
//! [`fast`] has the inlined fast paths, and [`access`] the slow path, which handles
//! every case. [`group`] makes several updates atomic, and [`local`] holds the thread's own state.
//! The other terms, the protocol and its proof are in the documentation of [the crate](crate).
//!
//! Slots are bounds-checked, so a wrong slot number cannot corrupt memory. The caller is
//! responsible for passing the slot of the right series.

mod access;
mod fast;
mod fork;
mod group;
mod local;
mod prepare;
mod sparse;

pub use crate::update::{GaugeChange, TracedValue, Update};
pub(crate) use access::read_staged;
pub use access::{Access, apply, gauge};
pub use fast::{
    FastAccess, record_all, try_add, try_add_float, try_add_leased, try_change_gauge, try_observe,
    try_record, try_record_leased,
};
pub use fork::keep_across_forks;
pub use group::Group;
#[cfg(any(test, tachometer_loom))]
pub use local::end_thread;
#[cfg(all(test, target_os = "linux", not(tachometer_loom)))]
pub(crate) use local::lose_thread_locals;
pub use local::sampling_word;
pub(crate) use local::with_ref_table;
#[cfg(tachometer_loom)]
pub use local::{ThreadState, is_staging};
pub(crate) use prepare::{list_ref_table, prepare_thread};
pub use sparse::{SparseAccess, apply_shared};

/// Proof that the thread is inside an update. Memory that the thread reads during the update stays
/// valid, because a [cut](crate::cut) frees memory only after the updates in progress have ended.
pub trait InUpdate: sealed::Sealed {}
impl InUpdate for FastAccess {}
impl InUpdate for Access {}

mod sealed {
    pub trait Sealed {}
    impl Sealed for super::FastAccess {}
    impl Sealed for super::Access {}
}
