//! The running components, and the order in which they stop.

mod alerting;
mod builder;
mod bundles;
mod disabled;
mod error;
mod flush;
mod last_evaluation;
mod rule_files;
mod rule_set;
mod start;

pub use builder::MonitorBuilder;
pub use error::StartError;
pub use start::{start, start_from_file};

use alerting::Alerting;
use error::{in_section, invalid_setting};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tachometer_alerting::health::Health;
use tachometer_alerting::notify::Notifier;
use tachometer_alerting::notify::limits::DEFAULT_NOTIFY_FLUSH_LIMIT;
use tachometer_alerting::rules::{RuleFile, RuleManager};
use tachometer_config::{Canaries, Config};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Engine, Error, ManualClock};
use tachometer_history::History;
use tachometer_net::url::Url;
use tachometer_query::Settings;
use tachometer_serve::{Listener, ListenerBuilder};
use tachometer_support::sync::Mutex;
use tachometer_support::worker::{Mailbox, Worker};

/// Dropping a monitor within this time of its start is probably a mistake. A warning is logged if
/// the process is still running this long after the drop.
const EARLY_DROP_WINDOW: Duration = Duration::from_secs(1);

/// An engine with its history, rules, notifications, health, listener, sources, canaries and push targets.
/// Requires the `start` feature.
///
/// [`start()`], [`start_from_file`] and [`Monitor::builder`] create one. Dropping it calls
/// [`Monitor::stop`], so keep it in a variable in `main`, or call [`Monitor::keep_running`].
///
/// If the configuration has `enabled = false`, it has none of these. Its [engine](Monitor::engine) is
/// stopped, its [health](Monitor::health) is ready and runs no checks, and [`Monitor::listen`] does
/// nothing.
///
/// Its threads block asynchronous signals such as `SIGTERM`. If a callback or a health check starts
/// a process, the signals are blocked in that process too. Commands that run as sources start with
/// no blocked signals.
#[derive(Debug)]
#[must_use = "monitoring stops when this is dropped; bind it to a variable such as `_metrics`"]
pub struct Monitor {
    canaries: Mutex<Canaries>,
    listener: Option<Listener>,
    #[cfg(feature = "source")]
    sources: Option<tachometer_source::Sources>,
    alerting: Option<Alerting>,
    #[cfg(feature = "push")]
    pusher: Option<tachometer_push::Pusher>,
    health: Health,
    engine: Engine,
    /// If monitoring is disabled, the engine of an empty registry that keeps `health` ready.
    idle_engine: Option<Engine>,
    config: Config,
    clock: Option<ManualClock>,
    /// When [`MonitorBuilder::start`] succeeded. `None` with a manual clock, and after
    /// [`MonitorBuilder::start_without_listener`]. In those cases, an early drop logs no warning.
    started_at: Option<Instant>,
    /// The result of the first call of [`Monitor::stop`].
    stop_result: OnceLock<bool>,
}

impl Monitor {
    /// Returns a builder with the default settings.
    pub fn builder() -> MonitorBuilder {
        MonitorBuilder::new()
    }

    /// Starts the listener after [`MonitorBuilder::start_without_listener`]. `customize` receives a
    /// builder with the configured settings and endpoints. Does nothing if `[listener]` is
    /// disabled.
    ///
    /// # Errors
    /// Returns an error if the listener is already running or cannot be started.
    pub fn listen(
        &mut self,
        customize: impl FnOnce(ListenerBuilder) -> ListenerBuilder,
    ) -> Result<(), StartError> {
        if self.listener.is_some() {
            let reason =
                "the listener is already running; start the monitor with `start_without_listener`";
            return Err(invalid_setting("listener", "listener", reason));
        }
        if self.config.listener.enabled {
            let builder = customize(self.listener_builder().map_err(in_section("listener"))?);
            let listener = self.config.listener.bind_builder(builder, &self.engine);
            self.listener = Some(listener.map_err(in_section("listener"))?);
        }
        Ok(())
    }

    fn listener_builder(&self) -> Result<ListenerBuilder, Error> {
        let mut builder = self.config.listener.builder()?.health(&self.health);
        // Notifications link to this name, so a browser must be able to open it.
        if let Ok(url) = Url::parse(&self.config.rules.external_url)
            && url.authority.host.contains('.')
            && !url.authority.host.contains(':')
        {
            builder = builder.host(url.authority.host.trim_end_matches('.'));
        }
        if let Some(rules) = self.rules() {
            let mut settings = Settings::default();
            if let Some(clock) = &self.clock {
                settings.clock = Arc::new(clock.clone());
            }
            builder = builder.query(rules.source(), settings).rules(rules);
        }
        #[cfg(feature = "backend")]
        if let Some(backend) = self.config.history.backend()? {
            builder = builder.query_backend(backend);
        }
        Ok(builder)
    }

    /// Logs the location of the dashboard if it is served, and otherwise of the metrics.
    fn log_location(&self) {
        let Some(listener) = &self.listener else { return };
        let Config { listener: settings, history, .. } = &self.config;
        let has_dashboard = settings.page && (history.enabled || history.backend.is_some());
        let (name, path) = if has_dashboard { ("dashboard", "/") } else { ("metrics", "/metrics") };
        log_message(Level::Info, format_args!("{name} at {}", settings.location(listener, path)));
    }

    /// Returns the settings in effect.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the engine, which provides the snapshots and the registry.
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Returns the health of the process.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// Returns the listener, unless it is disabled.
    pub fn listener(&self) -> Option<&Listener> {
        self.listener.as_ref()
    }

    /// Returns the history, unless it is disabled.
    pub fn history(&self) -> Option<&History> {
        self.alerting.as_ref()?.history.as_ref()
    }

    /// Returns the rule manager, unless the history is disabled.
    pub fn rules(&self) -> Option<&RuleManager> {
        self.alerting.as_ref().map(|alerting| &alerting.rules.manager)
    }

    /// Replaces the rules of [`MonitorBuilder::default_rules`], unless configured rules replace
    /// those. All other rules stay.
    #[doc(hidden)]
    pub fn replace_default_rules(&self, files: Vec<RuleFile>) {
        if let Some(Alerting { rules, evaluates_built_in: true, .. }) = &self.alerting {
            rules.update(|parts| parts.built_in = files);
        }
    }

    /// Returns the notifier, unless the history is disabled or there is no handler.
    pub fn notifier(&self) -> Option<&Notifier> {
        self.alerting.as_ref()?.notifier.as_deref()
    }

    /// Returns the sources, if any are configured. Requires the `source` feature.
    #[cfg(feature = "source")]
    pub fn sources(&self) -> Option<&tachometer_source::Sources> {
        self.sources.as_ref()
    }

    /// Returns the pusher, if any targets are configured. Requires the `push` feature.
    #[cfg(feature = "push")]
    pub fn pusher(&self) -> Option<&tachometer_push::Pusher> {
        self.pusher.as_ref()
    }

    /// Keeps the monitor running until the process exits, so that no variable has to hold it.
    ///
    /// ```
    /// fn init_metrics() -> Result<(), tachometer::StartError> {
    ///     tachometer::start("127.0.0.1:0")?.keep_running();
    ///     Ok(())
    /// }
    /// # init_metrics().unwrap();
    /// ```
    ///
    /// The monitor is never dropped. Its last updates are delivered when the process ends, as
    /// [`stop`](Monitor::stop) describes.
    pub fn keep_running(self) -> &'static Monitor {
        Box::leak(Box::new(self))
    }

    /// Closes the listener, takes a final snapshot, and flushes the history, the rules,
    /// notifications and push targets. Kills the running commands of canaries and sources.
    ///
    /// Returns `true` only if everything was delivered: no push or notification was dropped or
    /// refused since the start, none is still queued, and the history and the rule state were
    /// written. Otherwise it logs a warning. A history on disk that had no room for some series, or
    /// whose file was deleted, counts as a loss. In a forked child, the parent's monitor delivers
    /// nothing and returns `false`.
    ///
    /// Every rule group is evaluated for the final snapshot, whatever its interval.
    ///
    /// The timeout is `push.flush_within` plus [`DEFAULT_NOTIFY_FLUSH_LIMIT`]. Further calls return
    /// the same result.
    ///
    /// A process that returns from `main`, calls [`std::process::exit`] or dies of a panic delivers
    /// its last updates without this call. Use it to learn the result, and before an end that runs
    /// no exit handlers: a fatal signal, `exec`, `_exit`, or `std::process::exit` on Windows.
    pub fn stop(&self) -> bool {
        *self.stop_result.get_or_init(|| {
            // Stop the listener first, so that no health probe sees the stopped engine as a
            // failure.
            if let Some(listener) = &self.listener {
                listener.stop();
            }
            self.canaries.lock().stop();
            let timeout = flush_timeout(&self.config);
            let started = Instant::now();
            if let Some(alerting) = &self.alerting {
                alerting.last_evaluation.run();
            }
            let is_flushed = self.engine.shutdown(timeout.saturating_sub(started.elapsed()));
            if !is_flushed {
                let message = format!(
                    "the monitor stopped without delivering or storing everything: data was \
                     refused or dropped, or the final flush did not finish within {timeout:?}"
                );
                log_message(Level::Warn, message);
            }
            is_flushed
        })
    }
}

/// Returns the longest that a flush of all components takes.
fn flush_timeout(config: &Config) -> Duration {
    config.push.flush_within.0.saturating_add(DEFAULT_NOTIFY_FLUSH_LIMIT)
}

impl Drop for Monitor {
    fn drop(&mut self) {
        let is_early = self.started_at.is_some_and(|start| start.elapsed() < EARLY_DROP_WINDOW);
        let is_unintended =
            is_early && self.stop_result.get().is_none() && !std::thread::panicking();
        self.stop();
        if is_unintended {
            warn_unless_process_exits();
        }
    }
}

/// Warns, after a delay, that the monitor was dropped early. A short program drops its monitor
/// early on purpose, at the end of `main`. It exits before the delay is over, so it gets no
/// warning.
fn warn_unless_process_exits() {
    let warn = |_: &Mailbox| {
        std::thread::sleep(EARLY_DROP_WINDOW);
        log_message(
            Level::Warn,
            "the monitor was dropped right after it started, so nothing is served or exported; \
             keep it in a variable in `main` or call `keep_running`, or call `stop` if this is \
             intended",
        );
    };
    // The warning is only advice, so it is omitted if no thread can be started.
    let _ = Worker::spawn("tachometer-drop", "delay a warning", Mailbox::default(), warn);
}
