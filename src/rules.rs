//! In-process evaluation of Prometheus recording and alerting rules. Requires the `rules` feature.
//!
//! Rules are evaluated against any [`Source`], at a time that the caller provides. Because they run
//! inside the process, alerts keep working when the node is cut off from its monitoring system.
//!
//! A [`RuleFile`] uses the Prometheus YAML format and runs unchanged in Prometheus. Files that
//! `promtool check rules` rejects are rejected here too, with the file, line, column, group and
//! rule of the error.
//!
//! [`Rules`] evaluates the groups that are due. Series produced by a recording rule are visible to
//! the rules after it, and alerts move from pending to firing to resolved as in Prometheus. A
//! failing rule is counted and does not stop the others. [`Rules::notes`] reports rules that read a
//! metric that does not exist. This module sends no notifications. Instead, [`Rules::evaluate`]
//! returns the changes in the alerts' states.
//!
//! With the `history` feature, a `RuleManager` evaluates the rules after each snapshot of an engine
//! and can persist their state in a file.
//!
//! ```
//! # use std::time::Duration;
//! # use tachometer::{Engine, History, ManualClock, Registry};
//! use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
//! # let registry = Registry::new();
//! # let leader = registry.metric("raft_has_leader", "Whether there is one.").label("group", "orders").gauge()?;
//! # let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
//! # let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
//! # let history = History::builder().start(&engine)?;
//!
//! let file = RuleFile::parse("raft.yml", "
//! groups:
//! - name: raft
//!   rules:
//!   - alert: NoLeader
//!     expr: raft_has_leader == 0
//!     for: 10s
//!     annotations: {summary: '{{ $labels.group }} has had no leader for 10 s'}
//! ")?;
//! let mut rules = Rules::new([file], RuleSettings::default());
//! let mut transitions = Vec::new();
//! // The leader is lost at second 5.
//! for second in 0..=20 {
//!     # leader.set(f64::from(second < 5));
//!     # engine.refresh();
//!     let evaluation = rules.evaluate(1_700_000_000_000 + second * 1_000, &history);
//!     # clock.advance(Duration::from_secs(1));
//!     transitions.extend(evaluation.transitions.into_iter().map(|change| (second, change.to, change.alert)));
//! }
//! assert!(matches!(transitions[0], (5, AlertState::Pending, _)));
//! assert!(matches!(transitions[1], (15, AlertState::Firing, _)));
//! assert_eq!(transitions[1].2.annotations.get("summary"), Some("orders has had no leader for 10 s"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The [`recipes`] module builds rules for common alerts and from operator-defined thresholds.
//! [`RuleFile::to_yaml`] exports them for Prometheus.
//!
//! # Differences from Prometheus 3.14
//!
//! - A group is evaluated at the times that the caller provides, once per interval, with intervals
//!   aligned to the Unix epoch. Prometheus gives each group its own offset within the interval.
//! - All YAML documents in a file are read. Prometheus reads the first and warns about the rest.
//! - Continuation lines inside quotes or braces must be indented with spaces, at least as far as
//!   their key.
//! - When a group's `limit` is exceeded, existing alerts are kept and new ones are dropped.
//!   Prometheus clears all of them.
//! - In templates, times and durations lack the methods for other time zones, rounding and binary
//!   encoding. Error messages match those of Prometheus, except for messages from Go's number and
//!   regular expression parsers.
//! - Time during which the process was down never counts towards the `for` duration of a pending
//!   alert, regardless of how much of that duration remains.
//! - Expressions are evaluated by the [`query`](crate::query) module.
//!
//! # Limits
//!
//! See [`limits`](crate::limits) for the limits on files, templates, alerts, recorded series and
//! silences. Per-query limits are part of [`RuleSettings`].
//!
//! [`Source`]: crate::query::Source

#[doc(inline)]
pub use tachometer_alerting::causes::{Cause, causes, causes_by_state};
#[doc(inline)]
pub use tachometer_alerting::rules::{
    Alert, AlertState, Evaluation, Group, Overlay, Restored, Rule, RuleError, RuleErrors, RuleFile,
    RuleObserver, RuleSettings, RuleStatus, Rules, RulesState, Silence, Transition, recipes,
};
#[cfg(feature = "history")]
#[doc(inline)]
pub use tachometer_alerting::rules::{RuleManager, RuleManagerBuilder, SavedState};
