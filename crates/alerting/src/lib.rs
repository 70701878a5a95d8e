//! Recording and alerting rules, and what is derived from them: notifications, health, and files
//! for Prometheus and Grafana.
//!
//! Applications use `rules`, `notify`, `health` and `generate` through the modules of the same names in
//! `tachometer`, and find the alert thresholds in `tachometer::config`. `rules` is the general engine.
//! What knows consensus is above it, in `built_in`, `causes` and `clusters`.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "rules")]
pub mod built_in;
#[cfg(feature = "rules")]
pub mod causes;
#[cfg(feature = "rules")]
pub mod clusters;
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
