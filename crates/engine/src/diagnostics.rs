//! Logs messages and reports degraded monitoring.
//!
//! [`log_message`] writes one line to the application's log. An ongoing problem, such as dropped
//! data, is a [`Condition`]: it is logged when it starts and when it ends, and health lists it as a
//! [`Degradation`] in between.

pub use crate::degraded::{Condition, Degradation, Part, registry_condition};
pub use crate::logging::escape::{escape, escape_lines, needs_escape};
pub use crate::logging::{Level, log_message};
pub use tachometer_model::snapshot::REJECTED_RECORDS;
