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
//! # Rule files
//!
//! A file may contain several YAML documents, anchors, merge keys (`<<: *common`) and UTF-8 label
//! names. A Kubernetes `PrometheusRule` manifest is also accepted, as is the output of
//! `kubectl get prometheusrules -o yaml`. Only the rule groups under `spec` are read, and their
//! names must be unique in the file. Other kinds of manifest are an error.
//!
//! # Reloading
//!
//! `RuleManager::replace` reloads the rules. An alert is identified by its name and labels, so it
//! continues, and is not sent again, if its rule is edited, split, merged or moved to another group
//! or file. If `for` is raised above the age of a firing alert, the alert becomes pending again.
//!
//! A `Monitor` reloads its files by itself. A file that starts or stops matching a wildcard counts
//! as a change, and a file that several entries match is loaded once. A wildcard that matches no
//! file is not an error, but a warning is logged. If a file is invalid, missing or not a regular
//! file, all previous rules keep running.
//!
//! # When a pending alert fires
//!
//! Under a `RuleManager`, time alone does not fire an alert that has a `for`. The engine must have
//! taken a snapshot after `for` has elapsed, and one of the alert's series must have a sample that
//! is newer than the alert. So neither a late snapshot nor a single scrape fires an alert. If the
//! alert reads a recorded series, the newer sample must be in the series that the recording rule
//! reads.
//!
//! Rules about missing samples do not wait. Those are the rules that call `absent`,
//! `absent_over_time`, `count_over_time`, `present_over_time` or `time`, directly or through a
//! recording rule. Nor does a rule wait if it selects no series, or if it is evaluated with
//! `Rules::evaluate` or against a backend.
//!
//! # Windows that are not full
//!
//! After a start or downtime, `rate(x[1m])` is too low for a minute. A pause counts as downtime if
//! it is longer than both three seconds and two intervals. Until a window is full, whether an alert
//! reads it directly or through recording rules:
//!
//! - An alert from before the restart or downtime does not resolve. If its series do not return, it
//!   resolves within five more minutes.
//! - An alert on a low *amount*, such as `rate(x[1m]) < 5`, stays pending, and its `for` does not
//!   begin. This also holds for a series that is new, or was missing for a part of the window, as
//!   after a failed scrape. A series that is missing now resolves its alerts, as in Prometheus.
//!
//! An amount is the result of `rate`, `irate`, `increase`, `delta`, `deriv`, `sum_over_time` or
//! `count_over_time`. So is the result of `changes`, unless it is on the right side of an `and`.
//! Alerts on a high amount, on a quantile or on a ratio over equal windows fire without waiting,
//! and so do the other operands of an `or`.
//!
//! A window is full once one of the alert's series has samples for all of it. A window of over an
//! hour counts as full even if 1 % of it has no samples, so with a history on disk, a short restart
//! does not delay its alert. An alert on a ratio, a quantile or a gauge waits for at most an hour
//! of samples. If a process keeps pausing, or a series keeps going missing, the alert stops waiting
//! after twice the window. Rules that a backend evaluates never wait.
//!
//! # The cost of evaluation
//!
//! The application's own rules expand the annotations of each alert at each evaluation, as in
//! Prometheus, unless the CPU budget is used up. A bundle's rule with more than 24 alerts expands
//! them less often. A bundle's rule also skips the right side of an operator other than `or` if the
//! left side is empty, even if the right side would have failed.
//!
//! Monitoring is degraded while a slow evaluation delays the next one by two snapshot intervals or
//! two seconds, whichever is longer.
//!
//! A template produces at most 64 KiB. While it is expanded, it may handle 64 MiB of values in all,
//! and 1 MiB in one function call.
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
