//! Attaches components, such as a history or a listener, to a running engine.
//!
//! A component keeps an [`EngineHandle`], which does not keep the engine running. It receives each
//! snapshot as a [`Subscriber`], and does slow work on a
//! [`Worker`](tachometer_support::worker::Worker), or on a detached thread from [`spawn_thread`].

pub use crate::aggregate::followers::{Follower, follow_later_engines};
pub use crate::aggregate::handle::{EngineExt, EngineHandle};
pub use crate::aggregate::heartbeat::{EngineStatus, LATE_INTERVALS};
pub use crate::aggregate::periodic::is_periodic_snapshot;
pub use crate::aggregate::self_metrics::{
    EXCHANGE_BUCKETS, WORK_BUCKETS, declarations as self_monitoring_declarations, in_scope,
    register_self_metrics,
};
pub use crate::aggregate::subscribe::Subscriber;
pub use crate::peaks::configure_peaks;
pub use crate::registry::{is_registered, registry_age, registry_id};
pub use crate::time::clock::drop_counter;
pub use crate::time::engine_clock::{SystemClock, unix_now};
#[cfg(feature = "sums")]
pub use crate::worst::{
    ActiveAlerts, DEFAULT_WORST_HANDOVER, DEFAULT_WORST_HOLD, Urgency, configure_worst,
};
pub use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};
pub use tachometer_kernel::time::Instant;
pub use tachometer_kernel::{HAS_THREADS, spawn_thread};
pub use tachometer_model::error::spawn_error;
