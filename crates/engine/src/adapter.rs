//! Building blocks for crates that record on behalf of another metrics API.
//!
//! - [`register_slot`] registers a series whose type is known only at run time, and gives it a
//!   slot: its position in each thread's storage. A [`Lease`] records updates in that slot. The
//!   lease can be revoked, so that a [`Sweep`] can reclaim the slot once the series is
//!   [idle](IdleState).
//! - A [`Watch`] reports that a series was unregistered.
//! - [`current_trace`] returns the IDs for an exemplar.
//! - [`giving_way`] registers the metrics of a probe or collector, whose names the application may use.
//! - [`shared`] keeps an adapter's state in a registry, so that installing the adapter twice
//!   finds the same series.

pub use crate::aggregate::losses::ADAPTER_REFUSALS;
pub use crate::record::builder::{copied_counter, hidden_if, register_slot};
pub use crate::record::current_trace::{
    TraceIds, current_trace, has_trace_source, set_trace_source,
};
pub use crate::record::family::kept::Kept;
pub use crate::record::family::lookup::record_duration_with_exemplar;
pub use crate::record::family::of::{keep_in_overflow, origin_of};
pub use crate::record::float::bounds::Bounds;
pub use crate::record::float::omitted::OmittedValues;
pub use crate::record::lease::{Lease, LeasedBuckets};
pub use crate::record::outlet::{CounterOutlet, HistogramOutlet};
pub use crate::record::stages::list_if_slow;
pub use crate::record::timing::nanoseconds_of;
pub use crate::registry::attached::{attached, attached_to_root, loosely_attached, shared};
pub use crate::registry::collectors::{
    add_named_collector, add_weak_collector, keep_while_running, when_running,
};
pub use crate::registry::combinations::{combinations_of, declare_combination};
pub use crate::registry::configure::{
    chosen_family_limit, configured_buckets, configured_family_limit,
};
pub use crate::registry::dynamic::size::FamilySize;
pub use crate::registry::expiry::{add_sweeper, unbind};
pub use crate::registry::idle::{ExpiryAction, IdleState, Sweep, SweepContext};
pub use crate::registry::name_precedence::giving_way;
pub use crate::registry::remainder::declare_remainder;
pub use crate::registry::start_times::had_snapshot;
pub use crate::registry::values_after_cut::{Amendments, add_amending_collector};
pub use crate::registry::view_context::{Carried, carried, carrying};
pub use crate::registry::watch::Watch;
pub use crate::registry::{SlotGuard, declare_bundle, scope_without_overridden, with_new_owner};
pub use crate::time::timer_clock::{TimerInstant, wall_time};
pub use tachometer_kernel::cohorts::Cohorts;
pub use tachometer_kernel::locks::forks;
pub use tachometer_kernel::record::GaugeChange;
pub use tachometer_kernel::ring::Ring;
pub use tachometer_kernel::running::RunningClock;
pub use tachometer_kernel::slowest::Table as SlowestTable;
pub use tachometer_kernel::sync::barrier::light_in_any_mode as light_barrier;
pub use tachometer_kernel::{prefetch, probe, refs};
pub use tachometer_model::summary::{like_exporter, summary_buckets};
