//! Node health, aggregated by component from alerts and application-defined checks. Requires the
//! `health` feature.
//!
//! Each component is healthy, warning, critical or failing, and reports what is wrong and when the
//! problem began.
//!
//! [`Health`] receives the result of every rule evaluation, runs the application's checks and
//! monitors the engine. With the `rules` feature it implements `RuleObserver`: pass
//! `Arc::new(health.clone())` wherever an observer is expected, or call `health.evaluated(…)`
//! yourself. A [`HealthReport`] is built on request. `ListenerBuilder::health` (feature `http`)
//! serves it to orchestrators and operators at `/health` and `/health/ready`.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::health::{CheckOutcome, HealthState};
//! use tachometer::{Engine, Health, ManualClock, Registry};
//! let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
//! let engine = Engine::builder().registry(&Registry::new()).manual(&clock).start()?;
//! let (interval, timeout) = (Duration::from_secs(10), Duration::from_secs(1));
//! let mut free = vec![0.5, 0.04].into_iter(); // a real check would query the system
//! let health = Health::builder()
//!     .component("ledger")
//!     .check("storage", "disk space", interval, timeout, move || match free.next().unwrap_or_default() {
//!         free if free < 0.05 => CheckOutcome::critical("the disk is almost full").value(free).threshold("<", 0.05),
//!         free => CheckOutcome::healthy().value(free),
//!     })
//!     .start(&engine)?;
//! assert!(!health.report().ready, "no check has run yet");
//!
//! engine.refresh();
//! health.run_checks(); // only needed with a manual clock
//! assert_eq!(health.report().status, HealthState::Healthy);
//! clock.advance(Duration::from_secs(3));
//! engine.refresh();
//! health.run_checks();
//! let report = health.report();
//! let storage = report.component("storage").ok_or("no such component")?;
//! assert_eq!((storage.state, storage.since_ms), (HealthState::Critical, 1_700_000_003_000));
//! assert_eq!(storage.issues[0].what, "the disk is almost full");
//!
//! // Stale data is never reported as healthy.
//! clock.advance(Duration::from_secs(60));
//! assert_eq!(health.report().status, HealthState::Failing);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Components
//!
//! A component is identified by its name. The conventional names are `consensus`, `network`,
//! `storage` and `metrics`, and the application can add others. A component appears in reports if:
//!
//! - a rule's `component` label names it (from the first evaluation on, and as healthy if nothing
//!   is wrong);
//! - an alert names it (resolved alerts are remembered for 15 minutes);
//! - it has a check; or
//! - it was added with the [builder](HealthBuilder::component).
//!
//! The `metrics` component represents the engine itself and is always present. Alerts without a
//! component belong to `other`. A component has the state of its worst issue, and the overall
//! status is the state of the worst component.
//!
//! The diagnosis of a Raft cluster is an issue of the component at fault, with the state of the worst
//! alert that it explains. Its `network` alerts about a peer belong to that component too.
//!
//! A component's state is unknown if it has no checks and no alerts, and each of its alerting rules
//! fails or lacks data. Such a component does not affect the overall status.
//!
//! # How alerts affect health
//!
//! | Alert | Effect |
//! |---|---|
//! | Firing with `severity: warning` or `warn`, or without a severity | Warning |
//! | Firing with `severity: critical` or `error` | Critical |
//! | Firing with `severity: page` or `failing` | Failing |
//! | Firing with any other severity | Warning, and counted in [`RulesReport::unknown_severities`] |
//! | Firing with `severity: info` or `none` (such as a dead man's switch, which always fires) | None; listed as informational |
//! | Firing and silenced | None; listed as silenced |
//! | Pending | None; listed as pending |
//!
//! Severities are case-insensitive. A check returns its own state, but is failing if it panics or
//! times out.
//!
//! # Degraded monitoring
//!
//! While any part of tachometer drops data or a rule cannot be evaluated, the `metrics` component
//! has a warning that describes the problem, and [`HealthReport::degraded`] lists it. Examples are
//! a metric that has reached its limit of series, a blocked gauge callback, an exhausted memory or
//! CPU budget, and a push target that is down. The warning needs no setup, and does not affect
//! [readiness](HealthReport::ready).
//!
//! # Stale data
//!
//! Health requires fresh data. The following conditions are tested whenever a report is requested.
//! They use the engine's monotonic clock, so wall clock adjustments have no effect.
//!
//! - If a snapshot is overdue by more than three intervals, or the engine has died or was stopped,
//!   the status is failing regardless of anything else. This also applies to an engine with a
//!   manual clock, which must be refreshed at its interval. A thread that takes snapshots has one
//!   more second for each 100,000 series.
//! - If rules have been evaluated before and an evaluation is overdue by more than three intervals,
//!   the status is failing too, but the node stays ready. While a CPU budget slows evaluation,
//!   the slower interval applies.
//! - If data is not yet available, the status is failing and [`HealthReport::engine`] is
//!   `starting`. This is the case until the first snapshot has been taken, each check has returned
//!   a result, and the rules, if [expected](HealthBuilder::rules_every), have been evaluated.
//!
//! # Start times
//!
//! An issue starts when its alert's condition begins to hold, or when its check enters the current
//! state. A component's state starts at the evaluation or check result that caused it. A state that
//! results from stale data starts when the staleness is first detected, which happens when a report
//! is requested or at the engine's next snapshot.
//!
//! # Health as time series
//!
//! If the engine records its own metrics, each snapshot contains
//! `tachometer_health_state{component="…"}`, as of the preceding evaluation: 0 for healthy, 1 for
//! warning, 2 for critical, 3 for failing and NaN for unknown. A [`History`](crate::History)
//! therefore keeps past health. For example, `max(tachometer_health_state)` is the overall status,
//! and `max_over_time(tachometer_health_state[1h])` is the worst state in the last hour. A missed
//! snapshot produces no samples, so staleness first appears in the next snapshot that is taken.
//!
//! The other metrics are `tachometer_health_check_duration_seconds`, `…_check_timeouts_total` and
//! `…_check_panics_total` (each by component and check), `tachometer_health_left_out` and
//! `tachometer_health_unknown_severities`.
//!
//! # Performance
//!
//! After each rule evaluation, the evaluating thread inspects every alert and builds an issue for
//! each one that is listed. Requesting a report takes a lock. If nothing has changed since the last
//! request, only the time-dependent values are recomputed.
//!
//! # Limits
//!
//! See [`limits`](crate::limits) for the limits on components, checks, text length and issues per
//! list. Issues beyond the limit are not listed, but they are counted and still affect the state.
//!
//! # Forking
//!
//! A forked child process has neither the engine's thread nor the check threads. Its status is
//! failing, as for a stopped engine, and `metrics` is its only component.

#[doc(inline)]
pub use tachometer_alerting::health::{
    CheckOutcome, CheckReport, ComponentReport, DegradationReport, DiagnosisReport, Health,
    HealthBuilder, HealthReport, HealthState, Issue, IssueRule, RulesReport, Threshold,
};
