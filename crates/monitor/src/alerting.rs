//! The history, the rules that read it, and the notifications that they send.

use crate::bundles::{BundleRules, registrations};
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
    pub(crate) files: Vec<RuleFile>,
    /// `None` selects the rules of the registry's bundles.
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
        let configured = config.rule_manager().map_err(in_section("rules"))?;
        let watches_bundles = defaults.is_none();
        let follows_bundles = configured.is_none() && watches_bundles;
        let mut builder = configured
            .unwrap_or_else(|| config.rules.builder().files(defaults.unwrap_or_default()))
            .files(files.clone())
            .external_labels(external_labels);
        for observer in observers {
            builder = builder.observer(observer);
        }
        // The bundles' rules must be loaded at startup, or their alerts in the state file would not
        // be restored.
        let registry = engine.registry();
        let mut bundle_rules = BundleRules::new(engine);
        let (seen, bundle_files) = if follows_bundles {
            (registrations(registry), bundle_rules.files(registry))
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
            let mode = if follows_bundles {
                Mode::Evaluate(files, bundle_rules)
            } else {
                Mode::Report(BTreeSet::new())
            };
            let watch = Arc::new(BundleWatch {
                seen: Mutex::new(seen),
                reloaded: Mutex::default(),
                is_manual: engine.handle().is_manual(),
                reload: Arc::new(Reload { registry, rules, mode: Mutex::new(mode) }),
            });
            let subscriber = Arc::downgrade(&watch);
            engine.handle().subscribe(subscriber, |_, _| {});
            watch
        });
        Ok(Alerting { rules, notifier, history, bundles, _files: file_watch })
    }

    /// Loads the rules of bundles that were registered since the last snapshot, waiting at most
    /// `limit`.
    pub(crate) fn load_new_bundles(&self, limit: Duration) {
        let Some(watch) = &self.bundles else { return };
        watch.reload_if_changed(true);
        let reloaded = watch.reloaded.lock().take();
        if let Some(reloaded) = reloaded {
            let _ = reloaded.recv_timeout(limit);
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

/// Runs a [`Reload`] when the registry gains a bundle, or the last copy of one is unregistered.
#[derive(Debug)]
struct BundleWatch {
    /// The [`registrations`] at the last snapshot.
    seen: Mutex<Vec<bool>>,
    /// Receives a message when the last reload in the background has finished.
    reloaded: Mutex<Option<Receiver<()>>>,
    is_manual: bool,
    reload: Arc<Reload>,
}

#[derive(Debug)]
struct Reload {
    registry: Registry,
    rules: Arc<RuleManager>,
    /// Locked during a reload, so that the last reload has the latest bundles.
    mode: Mutex<Mode>,
}

/// How the rules of bundles are handled.
#[derive(Debug)]
enum Mode {
    /// Evaluate them together with these application rules.
    Evaluate(Vec<RuleFile>, BundleRules),
    /// Configured rules replace them, which is logged once per bundle. Holds the IDs of the bundles
    /// already seen.
    Report(BTreeSet<String>),
}

/// The prefixes of the bundles that a monitor registers itself, which the application may not know
/// of.
const BUILT_IN: [&str; 2] = ["process_", "tachometer_"];

impl Reload {
    fn run(&self) {
        match &mut *self.mode.lock() {
            Mode::Evaluate(files, bundles) => {
                self.rules.replace(files.iter().cloned().chain(bundles.files(&self.registry)));
            }
            Mode::Report(seen) => {
                for bundle in self.registry.bundles().iter() {
                    if seen.insert(bundle.id()) {
                        self.report(bundle);
                    }
                }
            }
        }
    }

    /// Logs that the alerts of `bundle` are not evaluated, unless the configured rules include
    /// some.
    fn report(&self, bundle: &Bundle) {
        if BUILT_IN.iter().any(|prefix| bundle.prefix().starts_with(prefix)) {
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
    /// Reloads the rules if the bundles have changed. `in_background` avoids waiting for the
    /// evaluation in progress.
    fn reload_if_changed(&self, in_background: bool) {
        let mut seen = self.seen.lock();
        let current = registrations(&self.reload.registry);
        if std::mem::replace(&mut *seen, current) == *seen {
            return;
        }
        let (reload, (finished, reloaded)) = (self.reload.clone(), channel());
        let run = move || {
            reload.run();
            let _ = finished.send(());
        };
        if in_background && spawn_thread("tachometer-reload", run).is_ok() {
            *self.reloaded.lock() = Some(reloaded);
        } else {
            self.reload.run();
        }
    }
}

impl Subscriber for BundleWatch {
    fn published(&self, _: &Snapshot) {
        // A reload must not delay the aggregator.
        self.reload_if_changed(!self.is_manual);
    }
}
