//! The engine of one run: a registry of its own, snapshots every second, and the page if one is
//! served.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tachometer::config::Config;
use tachometer::rules::RuleFile;
use tachometer::{Listener, Registry, Snapshot};

use crate::alerts::Alerts;
use crate::listen::{self, Listen};
use crate::processor::threads_time;
use crate::report::{self, Row};
use crate::settings::{self, Shipped};
use crate::summary::{Distribution, Fact};

/// The name of the engine's thread, and what those of its parts begin with.
pub const AGGREGATOR: &str = "tachometer";

/// What measures a run.
#[derive(Debug)]
pub struct Monitor {
    running: tachometer::Monitor,
    alerts: Arc<Alerts>,
    /// Where metrics are, and the live page if there is one.
    metrics: Option<String>,
    page: Option<String>,
    started: Instant,
}

/// What a run came to, by the engine's last snapshot.
#[derive(Debug, Default)]
pub struct Measured {
    pub distributions: Vec<Distribution>,
    pub engine: Vec<Fact>,
}

impl Monitor {
    /// Starts the engine with the `shipped` rules, and serves it where `listen` says.
    pub fn start(listen: Listen, shipped: Shipped) -> anyhow::Result<Self> {
        Self::configured(&Config::default(), Some(listen), None, shipped)
    }

    /// Starts the engine and what looks at it as `config` says, and serves it where `listen` says, or
    /// else `config`. `rules` are evaluated in the place of those of `config`, and `shipped` ones if neither has any.
    pub fn configured(
        config: &Config,
        listen: Option<Listen>,
        rules: Option<Vec<RuleFile>>,
        shipped: Shipped,
    ) -> anyhow::Result<Self> {
        let config =
            Config { listener: listen::settings(listen, &config.listener), ..config.clone() };
        let alerts = Arc::new(Alerts::default());
        let builder = tachometer::Monitor::builder().label("cluster", "tacho");
        let interval = config.engine.interval.0;
        let adapt = |file: RuleFile| file.sampled_every(interval);
        let shipped = || Ok(shipped()?.into_iter().map(adapt).collect());
        let mut running =
            settings::start(builder.observer(alerts.clone()), config, rules, shipped)?;
        listen::serve(&mut running, |builder| builder)?;
        let Config { listener: settings, history, .. } = running.config();
        let place =
            |path| running.listener().map(|listener| listen::place(settings, listener, path));
        let metrics = place("/metrics");
        let page =
            place("/").filter(|_| settings.page && (history.enabled || history.backend.is_some()));
        Ok(Self { running, alerts, metrics, page, started: Instant::now() })
    }

    /// Where nodes register what they measure.
    pub fn registry(&self) -> &Registry {
        self.running.engine().registry()
    }

    /// Where metrics are, if they are served, as people are told.
    pub fn metrics(&self) -> Option<&str> {
        self.metrics.as_deref()
    }

    /// Where the live page is, if there is one, as people are told.
    pub fn page(&self) -> Option<&str> {
        self.page.as_deref()
    }

    /// The address on which the page is served, if it is.
    pub fn address(&self) -> Option<SocketAddr> {
        self.running.listener().map(Listener::local_addr)
    }

    /// What alerts became.
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// The latest of the snapshots that come every second.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.running.engine().snapshot()
    }

    /// Stops the engine, once nobody records any more, and sums the run up in `rows`.
    pub fn finish(self, rows: &[Row]) -> Measured {
        let processor = threads_time(|name| name == AGGREGATOR);
        let cost = Cost { processor, wall: self.started.elapsed() };
        let running = self.running;
        running.stop();
        let last = running.engine().stop();
        let mut engine = report::facts(&last, cost);
        if let Some((history, rules)) = running.history().zip(running.rules()) {
            engine.extend(report::kept(history, rules));
        }
        let handlers = running.notifier().into_iter().flat_map(|notifier| notifier.status());
        engine.extend(handlers.map(|handler| report::told(&handler)));
        if let Some(pusher) = running.pusher() {
            engine.extend(report::pushed(&pusher.stop()));
        }
        Measured { distributions: report::distributions(&last, rows), engine }
    }
}

/// What the engine's thread took.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// Its time on a processor; `None` where the system does not say.
    pub processor: Option<Duration>,
    /// How long it ran.
    pub wall: Duration,
}
