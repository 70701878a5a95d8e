//! In-process evaluation of Prometheus recording and alerting rules.
//!
//! Applications use this crate through `tachometer::rules`, which has the overview, and find
//! [`AlertConfig`], [`ConsensusKind`] and [`Span`] in `tachometer::config`. The `status` module is
//! only for the other tachometer crates, which display rules or react to them.

#![warn(missing_docs)]

pub mod limits;
mod span;
mod thresholds;

#[cfg(feature = "rules")]
mod alert;
#[cfg(feature = "rules")]
mod binding;
#[cfg(feature = "rules")]
mod cause;
#[cfg(feature = "rules")]
mod engine;
#[cfg(feature = "rules")]
mod error;
#[cfg(feature = "rules")]
mod evaluate;
#[cfg(feature = "rules")]
mod file;
#[cfg(all(feature = "history", feature = "rules"))]
mod manager;
#[cfg(feature = "rules")]
mod max_age;
#[cfg(feature = "rules")]
mod missing_metrics;
#[cfg(feature = "rules")]
mod output;
#[cfg(feature = "rules")]
mod parse;
#[cfg(feature = "rules")]
pub mod recipes;
#[cfg(feature = "rules")]
mod recorded;
#[cfg(feature = "rules")]
mod replace;
#[cfg(feature = "rules")]
mod resolution;
#[cfg(feature = "rules")]
mod sampling;
#[cfg(feature = "rules")]
mod silence;
#[cfg(feature = "rules")]
mod state;
#[cfg(feature = "rules")]
pub mod status;
#[cfg(feature = "rules")]
mod stored_alerts;
#[cfg(feature = "rules")]
mod template;
#[cfg(feature = "rules")]
mod tracked_source;
#[cfg(feature = "rules")]
mod write;
#[cfg(feature = "rules")]
mod yaml;

/// A rule file with alerts for a Raft node that records `catalogue::raft`.
///
/// It covers a missing leader, leader flapping, follower lag, commit latency, stalled commits, RPC
/// errors and stale data. These are the alerts of tachometer's first release. To include newer
/// alerts, such as the alert for a silent follower, build the file with [`RuleFile::of_bundles`].
///
/// ```
/// use tachometer::rules::{RAFT_RULES, RuleFile};
/// assert_eq!(RuleFile::parse("raft.yml", RAFT_RULES)?.groups()[0].rules().len(), 12);
/// # Ok::<(), tachometer::rules::RuleErrors>(())
/// ```
#[cfg(feature = "rules")]
pub const RAFT_RULES: &str = include_str!("raft.yml");

pub use span::Span;
pub use thresholds::{AlertConfig, ConsensusKind};

#[cfg(all(feature = "history", feature = "rules"))]
pub use manager::{RuleManager, RuleManagerBuilder, SavedState};
#[cfg(feature = "rules")]
pub use {
    alert::{Alert, AlertState, Transition},
    cause::{Cause, causes, causes_by_state},
    engine::{Evaluation, RuleObserver, RuleSettings, RuleStatus, Rules},
    error::{RuleError, RuleErrors},
    file::{Group, Rule, RuleFile},
    recorded::Overlay,
    silence::Silence,
    state::{Restored, RulesState},
};
