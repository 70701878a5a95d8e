//! In-process evaluation of Prometheus recording and alerting rules.
//!
//! Applications use this module through `tachometer::rules`, which has the overview. The [`status`]
//! module is only for the other tachometer crates.
//!
//! The engine knows no particular system. It asks a `Diagnoser`, which [`Rules::new`] provides.

mod alert;
mod changed;
mod confirmation;
mod diagnoser;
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
mod orphans;
mod output;
mod own_series;
mod parse;
mod parts;
mod presence;
pub mod recipes;
mod recorded;
mod refresh;
mod replace;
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

pub use alert::{Alert, AlertState, Transition};
pub use engine::{Evaluation, RuleObserver, RuleSettings, RuleStatus, Rules};
pub use error::{RuleError, RuleErrors};
pub use file::{Group, Rule, RuleFile};
#[cfg(feature = "history")]
pub use manager::{RuleManager, RuleManagerBuilder, SavedState};
pub use recorded::Overlay;
pub use silence::Silence;
pub use state::{Restored, RulesState};

pub(crate) use alert::severity_rank;
pub(crate) use diagnoser::Diagnoser;
#[cfg(feature = "notify")]
pub(crate) use evaluate::duration_to_ms;
pub(crate) use own_series::OwnSeries;
pub(crate) use rule_state::GroupState;
pub(crate) use sampling::visit;
