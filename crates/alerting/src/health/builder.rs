//! Validates the settings of a [`Health`] and starts its checks.

use super::check::{Check, CheckFn, CheckOutcome};
use super::metrics::HealthMetrics;
use super::report::HealthState;
use super::rollup::RollUp;
use super::{Health, METRICS, OTHER, Shared};
use crate::health::limits::{
    MAX_HEALTH_CHECKS, MAX_HEALTH_COMPONENTS, MAX_HEALTH_NAME_BYTES, MIN_HEALTH_INTERVAL,
};
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{Engine, Error};
use tachometer_net::caller::Caller;
use tachometer_support::sync::Mutex;

/// A builder for a [`Health`].
#[must_use = "health is not evaluated until `start` is called"]
pub struct HealthBuilder {
    components: BTreeSet<String>,
    checks: Vec<Check>,
    /// The function to call for each check, in the same order as `checks`.
    check_fns: Vec<CheckFn>,
    rules_every: Option<Duration>,
    unhealthy_from: HealthState,
    unready_from: HealthState,
}

impl HealthBuilder {
    pub(super) fn new() -> HealthBuilder {
        HealthBuilder {
            components: BTreeSet::from([METRICS.to_owned()]),
            checks: Vec::new(),
            check_fns: Vec::new(),
            rules_every: None,
            unhealthy_from: HealthState::Critical,
            unready_from: HealthState::Failing,
        }
    }

    /// Adds a component that appears in every report. If no rule or check refers to the component,
    /// it is reported as [unknown](crate::health::ComponentReport::no_data).
    pub fn component(mut self, name: impl Into<String>) -> HealthBuilder {
        self.components.insert(name.into());
        self
    }

    /// Adds a health check to `component`. `check` is called immediately, and again `interval`
    /// after each call returns.
    ///
    /// Each check runs on its own thread, so it may block without delaying recording or other
    /// checks. If a call does not return within `time_limit`, its result is discarded, and the
    /// component is failing until a later call returns in time. A panic also makes the component
    /// failing.
    ///
    /// If the engine has a manual clock, checks have no threads; see [`Health::run_checks`].
    pub fn check(
        mut self,
        component: impl Into<String>,
        name: impl Into<String>,
        interval: Duration,
        time_limit: Duration,
        check: impl FnMut() -> CheckOutcome + Send + 'static,
    ) -> HealthBuilder {
        let component = component.into();
        self.components.insert(component.clone());
        self.checks.push(Check::new(component, name.into(), interval, time_limit));
        self.check_fns.push(Box::new(check));
        self
    }

    tachometer_engine::setters! {
        /// Declares that rules are expected to be evaluated every `interval`.
        ///
        /// The node is not ready until the first evaluation, and is failing if an evaluation is
        /// overdue by more than three intervals. Without this setting, no evaluation is expected
        /// until the first has happened. Later evaluations are expected at the engine's interval.
        rules_every(interval: Duration) => rules_every;
        /// Sets the state at or above which `/health` returns 503. Defaults to
        /// [`Critical`](HealthState::Critical). With [`Healthy`](HealthState::Healthy), `/health`
        /// always returns 503.
        unhealthy_from(state: HealthState) => unhealthy_from;
        /// Sets the state at or above which the node is not ready. Defaults to
        /// [`Failing`](HealthState::Failing). Problems with monitoring itself, such as dropped
        /// data, never make the node unready.
        unready_from(state: HealthState) => unready_from;
    }

    /// Starts tracking health for `engine`. This does not keep the engine running.
    ///
    /// If `engine` has self-monitoring enabled, the `tachometer_health_…` metrics are added to the
    /// same registry.
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - a setting is invalid;
    /// - two checks of one component have the same name;
    /// - there are too many checks or components;
    /// - the engine is not running;
    /// - a thread cannot be spawned;
    /// - one of the health metrics is already registered with a different definition.
    pub fn start(mut self, engine: &Engine) -> Result<Health, Error> {
        self.validate()?;
        if !engine.is_running() {
            let reason = "health needs the snapshots of a running engine; start an engine first";
            return Err(Error::NotRunning(reason));
        }

        let metrics = HealthMetrics::register(engine.registry(), &mut self.checks)?;
        let intervals: Vec<_> = self.checks.iter().map(|check| check.interval).collect();
        let is_manual = engine.handle().is_manual();
        let manual_check_fns =
            if is_manual { std::mem::take(&mut self.check_fns) } else { Vec::new() };
        let shared = Arc::new(Shared {
            engine: engine.handle(),
            rollup: Mutex::new(RollUp::new(self.components, self.checks, self.rules_every)),
            check_fns: Mutex::new(manual_check_fns),
            metrics,
            unhealthy_from: self.unhealthy_from,
            unready_from: self.unready_from,
            #[cfg(feature = "rules")]
            failing_since: Mutex::default(),
        });

        let mut check_threads = Vec::new();
        // Each check has its own thread, so that a hung check cannot delay the others. A `Caller`
        // is a thread that calls `run` repeatedly, and waits for the returned delay in between.
        // With a manual clock, `self.check_fns` is empty by now, so no thread is started.
        for (index, mut check_fn) in self.check_fns.into_iter().enumerate() {
            let shared = shared.clone();
            let interval = intervals[index];
            let run = move || {
                shared.run_check(index, &mut check_fn);
                Some(interval)
            };
            let operation = "start a health check thread";
            check_threads.push(Caller::start("tachometer-check", operation, run)?);
        }

        if shared.metrics.is_some() {
            add_weak_collector(engine.registry(), &shared, Shared::publish_metrics);
        }
        Ok(Health { shared, _check_threads: Arc::new(check_threads) })
    }

    fn validate(&self) -> Result<(), Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        let names = self.components.iter().map(|name| ("component", name));
        let check_names = self.checks.iter().map(|check| ("check", &check.report.name));
        for (setting, name) in names.chain(check_names) {
            if name.is_empty() || name.len() > MAX_HEALTH_NAME_BYTES {
                let bytes = name.len();
                let reason = format!(
                    "a name must have 1 to {MAX_HEALTH_NAME_BYTES} bytes, but this one has {bytes}"
                );
                return invalid(setting, reason);
            }
        }

        let mut used_names = HashSet::new();
        for check in &self.checks {
            let (component, name) = (&check.component, &check.report.name);
            if !used_names.insert((component, name)) {
                let reason =
                    format!("the name {name:?} is used twice for the component {component:?}");
                return invalid("check", reason);
            }
            for (what, duration) in [("interval", check.interval), ("timeout", check.timeout)] {
                if duration < MIN_HEALTH_INTERVAL {
                    let reason = format!(
                        "the {what} of {name:?} is {duration:?}, which is below the minimum of \
                         {MIN_HEALTH_INTERVAL:?}"
                    );
                    return invalid("check", reason);
                }
            }
        }

        if let Some(interval) = self.rules_every
            && interval < MIN_HEALTH_INTERVAL
        {
            let reason = format!("{interval:?} is below the minimum of {MIN_HEALTH_INTERVAL:?}");
            return invalid("rules_every", reason);
        }

        // One place within the component limit is reserved for the component `other`.
        let declared_count = self.components.iter().filter(|name| *name != OTHER).count();
        let (what, limit, advice) = if self.checks.len() > MAX_HEALTH_CHECKS {
            ("health checks", MAX_HEALTH_CHECKS, "combine several checks into one")
        } else if declared_count >= MAX_HEALTH_COMPONENTS {
            ("components", MAX_HEALTH_COMPONENTS, "combine several components into one")
        } else {
            return Ok(());
        };
        Err(Error::TooMany { what: what.to_owned(), limit, advice })
    }
}

tachometer_engine::debug! { HealthBuilder { components, checks, rules_every } }
