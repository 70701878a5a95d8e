//! Logs messages and reports degraded monitoring.
//!
//! [`log_message`] writes one line to the application's log. An ongoing problem, such as dropped
//! data, is reported through a [`Condition`]. The problem is logged when it starts and when it
//! ends. In between, health reports list it as a [`Degradation`].

pub use crate::aggregate::write_status::{WriteStatus, write_errors};
pub use crate::degraded::{Condition, Degradation, Part, registry_condition};
pub use crate::logging::escape::{escape, escape_lines, needs_escape};
pub use crate::logging::{Level, log_message};
pub use tachometer_model::snapshot::REJECTED_RECORDS;
