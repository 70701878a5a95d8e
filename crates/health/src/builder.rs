//! Validates the settings of a [`Health`] and starts its checks.

use super::check::{Check, CheckFn, CheckOutcome, CheckSpec};
use super::metrics::HealthMetrics;
use super::report::HealthState;
use super::rollup::RollUp;
use super::{Health, METRICS, OTHER, Shared};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{Engine, Error};
use tachometer_net::caller::Caller;
use tachometer_support::limits::{
    MAX_HEALTH_CHECKS, MAX_HEALTH_COMPONENTS, MAX_HEALTH_NAME_BYTES, MIN_HEALTH_INTERVAL,
};
use tachometer_support::sync::Mutex;

/// A builder for a [`Health`].
#[must_use = "health is not evaluated until `start` is called"]
pub struct HealthBuilder {
    components: BTreeSet<String>,
    checks: Vec<(CheckSpec, CheckFn)>,
    rules_every: Option<Duration>,
    unhealthy_from: HealthState,
    unready_from: HealthState,
}

impl HealthBuilder {
    pub(super) fn new() -> HealthBuilder {
        HealthBuilder {
            components: BTreeSet::from([METRICS.to_owned()]),
            checks: Vec::new(),
            rules_every: None,
            unhealthy_from: HealthState::Critical,
            unready_from: HealthState::Failing,
        }
    }

    /// Adds a component that appears in every report, even if no rule or check refers to it. If
    /// none does, the component is reported as [unknown](crate::ComponentReport::no_data).
    pub fn component(mut self, name: impl Into<String>) -> HealthBuilder {
        self.components.insert(name.into());
        self
    }

    /// Adds a health check to `component`. `check` is called immediately, and again `interval`
    /// after each call returns.
    ///
    /// Each check runs on its own thread, so it may block without delaying recording or other
    /// checks. If it does not return within `time_limit`, the component is failing until a result
    /// arrives in time; late results are discarded. A panic also makes the component failing.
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
        let (component, name) = (component.into(), name.into());
        self.components.insert(component.clone());
        let spec = CheckSpec { component, name, interval, time_limit };
        self.checks.push((spec, Box::new(check)));
        self
    }

    tachometer_engine::setters! {
        /// Declares that rules are expected to be evaluated every `interval`.
        ///
        /// The node is not ready until the first evaluation, and is failing if an evaluation is
        /// overdue by more than three intervals. Without this setting, overdue evaluations are only
        /// detected after the first evaluation, using the engine's interval.
        rules_every(interval: Duration) => rules_every;
        /// Sets the state at or above which `/health` returns 503. Defaults to
        /// [`Critical`](HealthState::Critical). With [`Healthy`](HealthState::Healthy), it always
        /// returns 503.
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
    pub fn start(self, engine: &Engine) -> Result<Health, Error> {
        self.validate()?;
        if !engine.is_running() {
            let why = "health needs the snapshots of a running engine; start an engine first";
            return Err(Error::NotRunning(why));
        }
        let metrics =
            HealthMetrics::register(engine.registry(), self.checks.iter().map(|(spec, _)| spec))?;
        let (specs, calls): (Vec<_>, Vec<_>) = self.checks.into_iter().unzip();
        let checks = specs.into_iter().map(Check::new).collect();
        let rollup = RollUp::new(self.components, checks, self.rules_every);
        let engine_handle = engine.handle();
        let (manual_calls, threaded_calls) =
            if engine_handle.is_manual() { (calls, Vec::new()) } else { (Vec::new(), calls) };
        let shared = Arc::new(Shared {
            engine: engine_handle,
            rollup: Mutex::new(rollup),
            calls: Mutex::new(manual_calls),
            metrics,
            unhealthy_from: self.unhealthy_from,
            unready_from: self.unready_from,
            #[cfg(feature = "rules")]
            failing: Mutex::default(),
        });
        let mut callers = Vec::new();
        // Each check has its own thread, so that a hung check cannot delay the others.
        for (index, mut call) in threaded_calls.into_iter().enumerate() {
            let (shared, interval) = (shared.clone(), shared.check_interval(index));
            let run = move || {
                shared.run_check(index, &mut call);
                Some(interval)
            };
            let attempt = "start a health check thread";
            callers.push(Caller::start("tachometer-check", attempt, run)?);
        }
        if shared.metrics.is_enabled() {
            add_weak_collector(engine.registry(), &shared, Shared::publish_metrics);
        }
        Ok(Health { shared, _callers: Arc::new(callers) })
    }

    fn validate(&self) -> Result<(), Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        let checks = || self.checks.iter().map(|(spec, _)| spec);
        let names = self.components.iter().map(|name| ("component", name));
        for (setting, name) in names.chain(checks().map(|spec| ("check", &spec.name))) {
            if name.is_empty() || name.len() > MAX_HEALTH_NAME_BYTES {
                let bytes = name.len();
                let reason = format!(
                    "a name must have 1 to {MAX_HEALTH_NAME_BYTES} bytes, but this one has {bytes}"
                );
                return invalid(setting, reason);
            }
        }
        let mut seen = BTreeSet::new();
        for spec in checks() {
            let (component, name) = (&spec.component, &spec.name);
            if !seen.insert((component, name)) {
                let reason =
                    format!("the name {name:?} is used twice for the component {component:?}");
                return invalid("check", reason);
            }
            for (what, duration) in [("interval", spec.interval), ("timeout", spec.time_limit)] {
                if duration < MIN_HEALTH_INTERVAL {
                    let reason = format!(
                        "the {what} of {name:?} is {duration:?}, which is below the minimum of \
                         {MIN_HEALTH_INTERVAL:?}"
                    );
                    return invalid("check", reason);
                }
            }
        }
        if let Some(interval) = self.rules_every.filter(|interval| *interval < MIN_HEALTH_INTERVAL)
        {
            return invalid(
                "rules_every",
                format!("{interval:?} is below the minimum of {MIN_HEALTH_INTERVAL:?}"),
            );
        }
        // One place within the component limit is reserved for the component `other`.
        let declared = self.components.iter().filter(|name| *name != OTHER).count();
        let (what, limit, advice) = if self.checks.len() > MAX_HEALTH_CHECKS {
            ("health checks", MAX_HEALTH_CHECKS, "combine several checks into one")
        } else if declared >= MAX_HEALTH_COMPONENTS {
            ("components", MAX_HEALTH_COMPONENTS, "combine several components into one")
        } else {
            return Ok(());
        };
        Err(Error::TooMany { what: what.to_owned(), limit, advice })
    }
}

impl fmt::Debug for HealthBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let checks: Vec<_> = self.checks.iter().map(|(spec, _)| spec).collect();
        f.debug_struct("HealthBuilder")
            .field("components", &self.components)
            .field("checks", &checks)
            .field("rules_every", &self.rules_every)
            .finish_non_exhaustive()
    }
}
