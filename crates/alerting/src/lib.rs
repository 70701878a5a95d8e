//! Recording and alerting rules, and what is derived from them: notifications, health, and files
//! for Prometheus and Grafana.
//!
//! Applications use each module through the module of the same name in `tachometer`, and find the
//! alert thresholds in `tachometer::config`.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "rules")]
pub mod built_in;
#[cfg(feature = "rules")]
pub mod causes;
#[cfg(feature = "rules")]
mod clusters;
#[cfg(feature = "generate")]
pub mod generate;
#[cfg(feature = "health")]
pub mod health;
#[cfg(feature = "notify")]
pub mod notify;
#[cfg(feature = "rules")]
pub mod rules;
pub mod severity;
#[cfg(feature = "thresholds")]
mod span;
#[cfg(feature = "thresholds")]
mod thresholds;

#[cfg(feature = "thresholds")]
pub use {
    span::Span,
    tachometer_catalogue::labels::check_label_role,
    thresholds::{AlertConfig, ConsensusKind, check_expected_latency},
};
