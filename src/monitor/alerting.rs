//! The history, the rules that read it, and the notifications that they send.

use super::bundles::{BundleRules, BundleWatcher};
use super::error::{StartError, in_section};
use super::rule_files::{FileWatcher, Fingerprint};
use std::sync::Arc;
use tachometer_alerting::health::Health;
use tachometer_alerting::notify::{Handler, Log, Notifier};
use tachometer_alerting::rules::{RuleFile, RuleManager, RuleObserver};
use tachometer_config::{Config, SharedConfig};
use tachometer_engine::{Engine, Error};
use tachometer_history::History;

/// The rules, handlers and observers that the application adds to the configured ones.
#[derive(Default)]
pub(super) struct AlertingOptions {
    /// Rules that are evaluated in addition to the configured or default ones.
    pub(super) app_files: Vec<RuleFile>,
    /// The rules to use if none are configured. `None` selects the rules of the registry's bundles.
    pub(super) default_files: Option<Vec<RuleFile>>,
    /// Notification handlers, each with its name.
    pub(super) handlers: Vec<(String, Handler)>,
    pub(super) observers: Vec<Arc<dyn RuleObserver>>,
}

/// The running history, rule manager and notifier, and the watchers that reload the rules.
#[derive(Debug)]
pub(super) struct Alerting {
    pub(super) rules: Arc<RuleManager>,
    pub(super) notifier: Option<Arc<Notifier>>,
    pub(super) history: History,
    /// Watches for newly registered bundles. `None` if the application has set default rules.
    pub(super) bundle_watcher: Option<Arc<BundleWatcher>>,
    /// `None` if no rule files are configured.
    _file_watcher: Option<FileWatcher>,
}

impl Alerting {
    /// Starts the history, the notifier and the rules. Returns `None` if the history is disabled.
    pub(super) fn start(
        config: &Config,
        shared: &SharedConfig,
        options: AlertingOptions,
        engine: &Engine,
        health: &Health,
    ) -> Result<Option<Alerting>, StartError> {
        let Some(history) = config.history.start(engine).map_err(in_section("history"))? else {
            return Ok(None);
        };
        let AlertingOptions { app_files, default_files, mut handlers, mut observers } = options;
        if config.notify.is_empty() && handlers.is_empty() && observers.is_empty() {
            handlers.push(("log".to_owned(), Log::new().into()));
        }

        let notifier =
            start_notifier(config, shared, handlers, engine).map_err(in_section("notify"))?;
        observers.push(Arc::new(health.clone()));
        observers.extend(notifier.clone().map(|notifier| notifier as Arc<dyn RuleObserver>));

        let in_rules = in_section("rules");
        // Hash the rule files before loading them, so that a change in between causes a reload.
        let fingerprint = Fingerprint::read(&config.rules);
        let configured_builder = config.rule_manager().map_err(&in_rules)?;

        // Use the configured rules if there are any, else the application's default rules, else the
        // rules of the bundles. With configured rules, the bundles are watched only to log that
        // their alerts are not evaluated.
        let watches_bundles = default_files.is_none();
        let evaluates_bundles = watches_bundles && configured_builder.is_none();
        let mut bundle_rules =
            evaluates_bundles.then(|| BundleRules::new(engine, app_files.clone()));
        let mut builder = configured_builder
            .unwrap_or_else(|| config.rules.builder().files(default_files.unwrap_or_default()))
            .files(bundle_rules.as_mut().map_or_else(|| app_files.clone(), BundleRules::files))
            .external_labels(&shared.external_labels);
        for observer in observers {
            builder = builder.observer(observer);
        }

        let rules = Arc::new(builder.start(engine, &history).map_err(&in_rules)?);
        let file_watcher =
            FileWatcher::start(config, fingerprint, app_files, &rules, engine).map_err(in_rules)?;
        let bundle_watcher =
            watches_bundles.then(|| BundleWatcher::start(engine, &rules, bundle_rules));
        Ok(Some(Alerting { rules, notifier, history, bundle_watcher, _file_watcher: file_watcher }))
    }
}

/// Starts a notifier with the configured handlers and `handlers`. Returns `None` if there are none.
fn start_notifier(
    config: &Config,
    shared: &SharedConfig,
    handlers: Vec<(String, Handler)>,
    engine: &Engine,
) -> Result<Option<Arc<Notifier>>, Error> {
    if config.notify.is_empty() && handlers.is_empty() {
        return Ok(None);
    }
    let mut builder = config.notifier(engine)?.unwrap_or_else(|| Notifier::builder(engine));
    for (name, handler) in handlers {
        builder = builder.handler(name, handler);
    }
    for (name, value) in &shared.external_labels {
        builder = builder.external_label(name, value);
    }
    Ok(Some(Arc::new(builder.start()?)))
}
