//! The history, the rules that read it, and the notifications that they send.

use super::bundles::{BundleRules, BundleWatcher};
use super::error::{StartError, in_section};
use super::last_evaluation::LastEvaluation;
use super::rule_files::{FileWatcher, Fingerprint};
use super::rule_set::{RuleParts, RuleSet};
use std::sync::Arc;
use tachometer_alerting::health::Health;
use tachometer_alerting::notify::{Handler, Log, Notifier};
use tachometer_alerting::rules::{RuleFile, RuleObserver};
use tachometer_config::Config;
use tachometer_engine::{Engine, Error};
use tachometer_history::History;
use tachometer_query::Source;

/// The rules, handlers and observers that the application adds to the configured ones.
#[derive(Default)]
pub(super) struct AlertingOptions {
    /// Rules that are evaluated in addition to the configured or default ones.
    pub(super) app_files: Vec<RuleFile>,
    /// The built-in rules. `None` selects the rules of the registry's bundles.
    pub(super) default_files: Option<Vec<RuleFile>>,
    /// Notification handlers, each with its name.
    pub(super) handlers: Vec<(String, Handler)>,
    pub(super) observers: Vec<Arc<dyn RuleObserver>>,
    /// What the rules read instead of a history.
    pub(super) source: Option<Arc<dyn Source>>,
}

/// What the rules read.
enum Input {
    History(History),
    Other(Arc<dyn Source>),
}

/// The running history, rule manager and notifier, and the watchers that reload the rules.
#[derive(Debug)]
pub(super) struct Alerting {
    pub(super) rules: Arc<RuleSet>,
    /// `false` if rule files replace the built-in ones.
    pub(super) evaluates_built_in: bool,
    pub(super) notifier: Option<Arc<Notifier>>,
    /// `None` if the rules read another source.
    pub(super) history: Option<History>,
    /// Watches for newly registered bundles. `None` unless the rules of bundles are evaluated.
    _bundle_watcher: Option<Arc<BundleWatcher>>,
    pub(super) last_evaluation: Arc<LastEvaluation>,
    /// `None` if no rule files are configured.
    _file_watcher: Option<FileWatcher>,
}

impl Alerting {
    /// Starts the history, the notifier and the rules. Returns `None` if the history is disabled.
    pub(super) fn start(
        config: &Config,
        options: AlertingOptions,
        engine: &Engine,
        health: &Health,
    ) -> Result<Option<Alerting>, StartError> {
        let AlertingOptions { app_files, default_files, mut handlers, mut observers, source } =
            options;
        let input = match source {
            Some(source) => Input::Other(source),
            None => match config.history.start(engine).map_err(in_section("history"))? {
                Some(history) => Input::History(history),
                None => return Ok(None),
            },
        };
        if config.notify.is_empty() && handlers.is_empty() && observers.is_empty() {
            handlers.push(("log".to_owned(), Log::new().into()));
        }

        let notifier = start_notifier(config, handlers, engine).map_err(in_section("notify"))?;
        observers.push(Arc::new(health.clone()));
        observers.extend(notifier.clone().map(|notifier| notifier as Arc<dyn RuleObserver>));

        let in_rules = in_section("rules");
        // Hash the rule files before loading them, so that a change in between causes a reload.
        let fingerprint = Fingerprint::read(&config.rules);
        let evaluates_built_in = config.rules.keep_built_in || config.rules.files.is_empty();
        let mut parts = RuleParts {
            files: config.rules.load().map_err(&in_rules)?,
            alerts: config.alerts.clone(),
            thresholds: config.threshold_rules().map_err(&in_rules)?,
            app_files,
            replaces_built_in: !evaluates_built_in,
            label_roles: config.rules.label_roles.clone(),
            expected_latency: config.rules.expected_latency.map(|latency| latency.0),
            ..RuleParts::default()
        };

        // The built-in rules are the application's default rules, or else those of the bundles.
        let mut bundle_rules =
            (evaluates_built_in && default_files.is_none()).then(|| BundleRules::new(engine));
        if evaluates_built_in {
            let bundle_files = bundle_rules.as_mut().map(BundleRules::files);
            parts.built_in = default_files.or(bundle_files).unwrap_or_default();
        }
        let mut builder = config.rules.builder().files(parts.combine(health));
        for observer in observers {
            builder = builder.observer(observer);
        }
        if let (Input::History(_), Some(path)) = (&input, config.rule_state_file()) {
            builder = builder.state_file(path);
        }

        let (manager, history) = match input {
            Input::History(history) => (builder.start(engine, &history), Some(history)),
            Input::Other(source) => (builder.start_over(engine, source), None),
        };
        let rules = RuleSet::new(manager.map_err(&in_rules)?, parts, health);
        let file_watcher =
            FileWatcher::start(&config.rules, fingerprint, &rules, engine).map_err(in_rules)?;
        let bundle_watcher =
            bundle_rules.map(|bundle_rules| BundleWatcher::start(engine, &rules, bundle_rules));
        let last_evaluation = LastEvaluation::new(config, engine, &rules, bundle_watcher.as_ref());
        Ok(Some(Alerting {
            rules,
            evaluates_built_in,
            notifier,
            history,
            _bundle_watcher: bundle_watcher,
            last_evaluation,
            _file_watcher: file_watcher,
        }))
    }
}

/// Starts a notifier with the configured handlers and `handlers`. Returns `None` if there are none.
fn start_notifier(
    config: &Config,
    handlers: Vec<(String, Handler)>,
    engine: &Engine,
) -> Result<Option<Arc<Notifier>>, Error> {
    if config.notify.is_empty() && handlers.is_empty() {
        return Ok(None);
    }
    let mut builder = config.notifier_builder(engine)?;
    for (name, handler) in handlers {
        builder = builder.handler(name, handler);
    }
    Ok(Some(Arc::new(builder.start()?)))
}
