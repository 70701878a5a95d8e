//! In-process evaluation of Prometheus recording and alerting rules.
//!
//! Applications use this module through `tachometer::rules`, which has the overview. The [`status`]
//! and [`built_in`] modules are only for the other tachometer crates.

mod alert;
pub mod built_in;
mod by_labels;
mod changed;
mod confirmation;
mod engine;
mod error;
mod evaluate;
mod file;
mod handover;
pub(crate) mod incidents;
pub mod limits;
#[cfg(feature = "history")]
mod manager;
mod max_age;
mod missing_metrics;
mod nodes;
mod orphans;
mod output;
mod own_series;
mod parse;
#[doc(hidden)]
pub mod portable;
mod presence;
pub mod recipes;
mod recorded;
mod refresh;
mod replace;
mod roster;
mod rows;
mod rule_state;
mod sampling;
mod silence;
mod state;
pub mod status;
mod stored_alerts;
mod template;
mod text_budget;
mod tracked_source;
mod windows;
mod write;
mod yaml;

/// A rule file with alerts for a Raft node that records `catalogue::raft`.
///
/// It covers a missing leader, leader flapping, follower lag, commit latency, stalled commits, RPC
/// errors and stale data. These are the alerts of tachometer's first release. To include newer
/// alerts, such as the alert for a silent follower, build the file with [`RuleFile::of_bundles`].
#[deprecated(since = "0.1.4", note = "lacks the newer alerts; use `RuleFile::of_bundles`")]
pub const RAFT_RULES: &str = include_str!("raft.yml");

pub use alert::{Alert, AlertState, Transition};
pub use by_labels::{Cause, causes, causes_by_state};
pub use engine::{Evaluation, RuleObserver, RuleSettings, RuleStatus, Rules};
pub use error::{RuleError, RuleErrors};
pub use file::{Group, Rule, RuleFile};
#[cfg(feature = "history")]
pub use manager::{RuleManager, RuleManagerBuilder, SavedState};
pub use recorded::Overlay;
pub use silence::Silence;
pub use state::{Restored, RulesState};

#[cfg(feature = "notify")]
pub(crate) use evaluate::duration_to_ms;
