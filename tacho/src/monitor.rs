//! The metrics engine that measures a run. It has its own registry and an optional listener, and by
//! default takes a snapshot every second.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tachometer::config::Config;
use tachometer::rules::RuleFile;
use tachometer::{Listener, Registry, Snapshot};

use crate::alerts::Alerts;
use crate::listen::{self, Listen};
use crate::promotions::Promotions;
use crate::report::{self, RowSpec};
use crate::settings::{self, RuleLoader};
use crate::summary::{Distribution, Fact};
use crate::usage::engine_time;

/// The engine of a run, with its history, rules and listener.
#[derive(Debug)]
pub struct Monitor {
    inner: tachometer::Monitor,
    alerts: Arc<Alerts>,
    /// `None` if the metrics are not served.
    metrics_location: Option<String>,
    /// `None` if the dashboard is not served.
    dashboard_location: Option<String>,
    started_at: Instant,
    promotions: Option<Arc<Promotions>>,
}

/// The results of a run, from the engine's last snapshot.
#[derive(Debug, Default)]
pub struct Measurements {
    pub distributions: Vec<Distribution>,
    /// Statistics about the engine itself and its components.
    pub engine: Vec<Fact>,
}

impl Monitor {
    /// Starts the engine with `built_in_rules`, and serves it at `listen`.
    pub fn start(listen: Listen, built_in_rules: RuleLoader) -> anyhow::Result<Self> {
        Self::start_configured(&Config::default(), Some(listen), None, built_in_rules)
    }

    /// Starts the engine and its components from `config`. `listen` and `rules` override the
    /// configured address and rule files. By default, `built_in_rules` are evaluated too.
    pub fn start_configured(
        config: &Config,
        listen: Option<Listen>,
        rules: Option<Vec<RuleFile>>,
        built_in_rules: RuleLoader,
    ) -> anyhow::Result<Self> {
        let mut config = config.clone();
        config.listener = listen::settings(listen, &config.listener);
        let alerts = Arc::new(Alerts::default());
        let builder =
            tachometer::Monitor::builder().label("cluster", "tacho").observer(alerts.clone());
        let interval = config.engine.interval.0;
        let adapt_to_interval = |file: RuleFile| file.sampled_every(interval);
        let built_in_rules = || Ok(built_in_rules()?.into_iter().map(adapt_to_interval).collect());
        let mut inner = settings::start(builder, config, rules, built_in_rules)?;
        listen::serve(&mut inner, |builder| builder)?;

        let Config { listener: settings, history, .. } = inner.config();
        let location = |path| inner.listener().map(|listener| settings.location(listener, path));
        let metrics_location = location("/metrics");
        let has_dashboard = settings.page && (history.enabled || history.backend.is_some());
        let dashboard_location = if has_dashboard { location("/") } else { None };
        Ok(Self {
            inner,
            alerts,
            metrics_location,
            dashboard_location,
            started_at: Instant::now(),
            promotions: None,
        })
    }

    /// Makes the summary of `rows` include the promotions of Raft groups that end before the run does.
    pub(crate) fn following_promotions(mut self, rows: &[RowSpec]) -> Self {
        self.promotions = Some(Promotions::follow(self.inner.engine(), rows));
        self
    }

    /// Returns the registry for the nodes' metrics.
    pub fn registry(&self) -> &Registry {
        self.inner.engine().registry()
    }

    /// Returns the location of the metrics endpoint, for display.
    pub fn metrics_location(&self) -> Option<&str> {
        self.metrics_location.as_deref()
    }

    /// Returns the location of the dashboard, for display.
    pub fn dashboard_location(&self) -> Option<&str> {
        self.dashboard_location.as_deref()
    }

    /// Returns the listener's address, if there is a listener.
    pub fn address(&self) -> Option<SocketAddr> {
        self.inner.listener().map(Listener::local_addr)
    }

    /// Returns the buffered alert events.
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// Returns the latest periodic snapshot.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.inner.engine().snapshot()
    }

    /// Stops the engine and summarizes the histograms in `rows`. Recording must have finished.
    pub fn finish(self, rows: &[RowSpec]) -> Measurements {
        let usage = EngineUsage { cpu_time: engine_time(), wall_time: self.started_at.elapsed() };
        let inner = self.inner;
        inner.stop();
        let last_snapshot = inner.engine().stop();
        let promotions = self.promotions.as_deref();
        let mut facts = report::facts(&last_snapshot, usage, promotions);
        if let Some(history) = inner.history()
            && let Some(rules) = inner.rules()
        {
            facts.extend(report::history_facts(history, rules));
        }
        let handlers = inner.notifier().into_iter().flat_map(|notifier| notifier.status());
        facts.extend(handlers.map(|handler| report::handler_fact(&handler)));
        if let Some(pusher) = inner.pusher() {
            facts.extend(report::push_facts(&pusher.stop()));
        }
        let distributions = report::distributions(&last_snapshot, rows, promotions);
        Measurements { distributions, engine: facts }
    }
}

/// The time used by the threads of the engine and its components.
#[derive(Clone, Copy, Debug)]
pub struct EngineUsage {
    /// Their CPU time, if the operating system reports it.
    pub cpu_time: Option<Duration>,
    /// How long they ran.
    pub wall_time: Duration,
}
