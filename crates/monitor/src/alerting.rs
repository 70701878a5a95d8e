//! The history, the rules that read it, and the notifications that they send.

use crate::bundles::{BundleRules, registered_flags};
use crate::error::{StartError, in_section};
use crate::rule_files::{FileWatch, Fingerprint};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use tachometer_config::Config;
use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::runtime::Subscriber;
use tachometer_engine::runtime::{EngineExt as _, spawn_thread};
use tachometer_engine::{Engine, Error, Registry, Snapshot};
use tachometer_health::Health;
use tachometer_history::History;
use tachometer_notify::{Handler, Log, Notifier};
use tachometer_rules::{RuleFile, RuleManager, RuleObserver, Rules};
use tachometer_support::sync::Mutex;

/// The rules, handlers and observers that the application adds to the configured ones.
#[derive(Default)]
pub(crate) struct AlertingOptions {
    /// Rules that are evaluated in addition to the configured or default ones.
    pub(crate) files: Vec<RuleFile>,
    /// The rules to use if none are configured. `None` selects the rules of the registry's bundles.
    pub(crate) defaults: Option<Vec<RuleFile>>,
    pub(crate) handlers: Vec<(String, Handler)>,
    pub(crate) observers: Vec<Arc<dyn RuleObserver>>,
}

impl AlertingOptions {
    /// Returns an error if the application has rules but the history is disabled.
    pub(crate) fn check(&self, config: &Config) -> Result<(), StartError> {
        if config.history.enabled || self.files.is_empty() {
            return Ok(());
        }
        let reason = "the application has rules, which need the history; set `enabled = true` under [history]".to_owned();
        Err(in_section("history")(Error::InvalidSetting { setting: "enabled", reason }))
    }
}

/// The running history, rule manager and notifier, and the watchers that reload the rules.
#[derive(Debug)]
pub(crate) struct Alerting {
    pub(crate) rules: Arc<RuleManager>,
    pub(crate) notifier: Option<Arc<Notifier>>,
    pub(crate) history: History,
    bundles: Option<Arc<BundleWatch>>,
    _files: Option<FileWatch>,
}

impl Alerting {
    pub(crate) fn start(
        config: &Config,
        external_labels: &BTreeMap<String, String>,
        options: AlertingOptions,
        engine: &Engine,
        history: History,
        health: &Health,
    ) -> Result<Alerting, StartError> {
        let AlertingOptions { files, defaults, mut handlers, mut observers } = options;
        if config.notify.is_empty() && handlers.is_empty() && observers.is_empty() {
            handlers.push(("log".to_owned(), Log::new().into()));
        }
        let notifier = start_notifier(config, external_labels, handlers, engine)
            .map_err(in_section("notify"))?;
        observers.push(Arc::new(health.clone()));
        observers.extend(notifier.clone().map(|notifier| notifier as Arc<dyn RuleObserver>));

        let fingerprint = Fingerprint::read(&config.rules);
        let configured_builder = config.rule_manager().map_err(in_section("rules"))?;
        let watches_bundles = defaults.is_none();
        let evaluates_bundles = configured_builder.is_none() && watches_bundles;
        let mut builder = configured_builder
            .unwrap_or_else(|| config.rules.builder().files(defaults.unwrap_or_default()))
            .files(files.clone())
            .external_labels(external_labels);
        for observer in observers {
            builder = builder.observer(observer);
        }
        // Load the bundles' rules now. If they were added later, their alerts would not be restored
        // from the state file.
        let registry = engine.registry();
        let mut bundle_rules = BundleRules::new(engine);
        let (initial_flags, bundle_files) = if evaluates_bundles {
            (registered_flags(registry), bundle_rules.files(registry))
        } else {
            Default::default()
        };
        let rules =
            builder.files(bundle_files).start(engine, &history).map_err(in_section("rules"))?;
        let rules = Arc::new(rules);
        let watch_files = || {
            let other_rules = config.threshold_rules()?.into_iter().chain(files.clone()).collect();
            FileWatch::start(
                &config.rules,
                fingerprint,
                other_rules,
                rules.clone(),
                engine.handle(),
            )
        };
        let has_files = !config.rules.files.is_empty();
        let file_watch = has_files.then(watch_files).transpose().map_err(in_section("rules"))?;
        let bundles = watches_bundles.then(|| {
            let (registry, rules) = (registry.clone(), rules.clone());
            let mode = if evaluates_bundles {
                Mode::Evaluate(files, bundle_rules)
            } else {
                Mode::Report(BTreeSet::new())
            };
            let watch = Arc::new(BundleWatch {
                last_registered_flags: Mutex::new(initial_flags),
                reload_finished: Mutex::default(),
                is_manual: engine.handle().is_manual(),
                reloader: Arc::new(BundleReloader { registry, rules, mode: Mutex::new(mode) }),
            });
            let subscriber = Arc::downgrade(&watch);
            engine.handle().subscribe(subscriber, |_, _| {});
            watch
        });
        Ok(Alerting { rules, notifier, history, bundles, _files: file_watch })
    }

    /// Loads the rules of bundles that were registered since the last snapshot, waiting at most
    /// `timeout`.
    pub(crate) fn load_new_bundles(&self, timeout: Duration) {
        let Some(watch) = &self.bundles else { return };
        watch.reload_if_changed(true);
        let reload_finished = watch.reload_finished.lock().take();
        if let Some(reload_finished) = reload_finished {
            let _ = reload_finished.recv_timeout(timeout);
        }
    }
}

fn start_notifier(
    config: &Config,
    labels: &BTreeMap<String, String>,
    handlers: Vec<(String, Handler)>,
    engine: &Engine,
) -> Result<Option<Arc<Notifier>>, Error> {
    let mut builder = config.notifier(engine)?;
    for (name, handler) in handlers {
        builder = Some(builder.unwrap_or_else(|| Notifier::builder(engine)).handler(name, handler));
    }
    for (name, value) in labels {
        builder = builder.map(|builder| builder.external_label(name, value));
    }
    builder.map(|builder| builder.start().map(Arc::new)).transpose()
}

/// Runs a [`BundleReloader`] when the registry gains a bundle, or when the last metrics of a bundle
/// are unregistered.
#[derive(Debug)]
struct BundleWatch {
    /// The [`registered_flags`] at the last snapshot.
    last_registered_flags: Mutex<Vec<bool>>,
    /// Receives a message when the last reload in the background has finished.
    reload_finished: Mutex<Option<Receiver<()>>>,
    /// Whether the engine has a manual clock.
    is_manual: bool,
    reloader: Arc<BundleReloader>,
}

/// Updates the rules after the registry's bundles have changed, or logs that their rules are not
/// evaluated.
#[derive(Debug)]
struct BundleReloader {
    registry: Registry,
    rules: Arc<RuleManager>,
    /// Locked during a reload, so that concurrent reloads cannot overwrite newer rules with older
    /// ones.
    mode: Mutex<Mode>,
}

/// How the rules of bundles are handled.
#[derive(Debug)]
enum Mode {
    /// The bundles' rules are evaluated. The first field holds the application's own rules, which
    /// are evaluated with them.
    Evaluate(Vec<RuleFile>, BundleRules),
    /// Configured rules replace the bundles' rules, and a message says so once per bundle. Holds
    /// the IDs of the bundles that were already checked.
    Report(BTreeSet<String>),
}

/// The prefixes of the bundles that a monitor registers itself. Nothing is logged when configured
/// rules replace their alerts, because the application did not ask for them.
const BUILT_IN_PREFIXES: [&str; 2] = ["process_", "tachometer_"];

impl BundleReloader {
    fn run(&self) {
        match &mut *self.mode.lock() {
            Mode::Evaluate(files, bundles) => {
                self.rules.replace(files.iter().cloned().chain(bundles.files(&self.registry)));
            }
            Mode::Report(checked_ids) => {
                for bundle in self.registry.bundles().iter() {
                    if checked_ids.insert(bundle.id()) {
                        self.log_if_not_evaluated(bundle);
                    }
                }
            }
        }
    }

    /// Logs that the alerts of `bundle` are not evaluated, unless the configured rules include at
    /// least one of them.
    fn log_if_not_evaluated(&self, bundle: &Bundle) {
        if BUILT_IN_PREFIXES.iter().any(|prefix| bundle.prefix().starts_with(prefix)) {
            return;
        }
        let alerts: BTreeSet<&str> = bundle.alerts().map(|alert| alert.name).collect();
        let is_evaluated = |rules: &Rules| {
            let mut rules = rules.status().flat_map(|(_, group, _)| group.rules());
            rules.any(|rule| alerts.contains(rule.name()))
        };
        if !alerts.is_empty() && !self.rules.read(is_evaluated) {
            let message = format!(
                "the alerts of the bundle {:?} are not evaluated, because the rules configured under [rules] or \
                 [alerts] replace them; to evaluate both, pass `RuleFile::of_bundles` to `MonitorBuilder::rules`",
                bundle.title()
            );
            log_message(Level::Info, message);
        }
    }
}

impl BundleWatch {
    /// Reloads the rules if the bundles have changed. With `in_background`, the reload runs on a
    /// new thread, so that the caller does not wait for an evaluation in progress.
    fn reload_if_changed(&self, in_background: bool) {
        let mut last = self.last_registered_flags.lock();
        let current = registered_flags(&self.reloader.registry);
        let previous = std::mem::replace(&mut *last, current);
        if previous == *last {
            return;
        }
        let (reloader, (finished, reload_finished)) = (self.reloader.clone(), channel());
        let run = move || {
            reloader.run();
            let _ = finished.send(());
        };
        if in_background && spawn_thread("tachometer-reload", run).is_ok() {
            *self.reload_finished.lock() = Some(reload_finished);
        } else {
            self.reloader.run();
        }
    }
}

impl Subscriber for BundleWatch {
    fn published(&self, _: &Snapshot) {
        // A reload must not delay the aggregator.
        self.reload_if_changed(!self.is_manual);
    }
}
