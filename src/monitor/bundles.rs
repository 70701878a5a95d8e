//! Keeps the rules up to date with a registry's bundles. A [`Bundle`] declares a set of metrics
//! together with their alerts.

use super::rule_set::RuleSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use tachometer_alerting::rules::recipes::AlertConfig;
use tachometer_alerting::rules::{RuleFile, Rules};
use tachometer_engine::declare::{Bundle, Severity};
use tachometer_engine::diagnostics::{Condition, Level, Part, log_message};
use tachometer_engine::runtime::{
    EngineExt as _, EngineHandle, Subscriber, is_registered, spawn_thread,
};
use tachometer_engine::{Engine, Registry, Snapshot};
use tachometer_support::sync::Mutex;

/// The prefixes of the bundles that a monitor registers itself. The application did not register
/// these bundles, so nothing is logged when configured rules replace their alerts.
const BUILT_IN_PREFIXES: [&str; 2] = ["process_", "tachometer_"];

/// Converts bundles to rule files, and reports those whose rules are invalid.
#[derive(Debug)]
pub(super) struct BundleRules {
    engine: EngineHandle,
    registry: Registry,
    /// The result of [`registered_flags`] before the first call to `files`.
    initial_flags: Vec<bool>,
    /// Maps a bundle's ID to a `Condition`, which reports the bundle's invalid rules in the log and
    /// in the health report. A bundle gets an entry when its rules are first found to be invalid.
    invalid_rule_conditions: BTreeMap<String, Condition>,
}

impl BundleRules {
    pub(super) fn new(engine: &Engine) -> BundleRules {
        BundleRules {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            initial_flags: registered_flags(engine.registry()),
            invalid_rule_conditions: BTreeMap::new(),
        }
    }

    /// Returns the rules of the registry's bundles.
    pub(super) fn files(&mut self) -> Vec<RuleFile> {
        let mut files = Vec::new();
        for bundle in self.registry.bundles().iter() {
            let mut bundle = Bundle::clone(bundle);
            if !has_metrics(&self.registry, &bundle) {
                // The series of an unregistered bundle are absent on purpose, so omit its alerts
                // for absent data.
                bundle = bundle.where_present();
            }

            let id = bundle.id();
            match RuleFile::of_bundles(&format!("{id}.yml"), [&bundle]) {
                Ok(file) => {
                    if let Some(condition) = self.invalid_rule_conditions.get(&id) {
                        condition.clear();
                    }
                    if !file.groups().is_empty() {
                        files.push(file.sampled_every(self.engine.interval()));
                    }
                }
                Err(error) => {
                    let message = format!("the rules of {id} are not evaluated: {error}");
                    let entry = self.invalid_rule_conditions.entry(id);
                    let condition = entry.or_insert_with_key(|id| {
                        self.engine.condition(Part::Rules, format!("the rules of {id} are valid"))
                    });
                    condition.raise(Level::Warn, message);
                }
            }
        }
        files
    }
}

/// Reloads the rules when a bundle is registered, or when the last metrics of a bundle are
/// unregistered.
#[derive(Debug)]
pub(super) struct BundleWatcher {
    registry: Registry,
    /// The [`registered_flags`] at the last snapshot.
    flags: Mutex<Vec<bool>>,
    /// Receives a message when the last reload in the background has finished.
    reload_finished: Mutex<Option<Receiver<()>>>,
    has_manual_clock: bool,
    /// Locked during a reload, so that a concurrent reload cannot restore outdated rules.
    reloader: Arc<Mutex<Reloader>>,
}

#[derive(Debug)]
struct Reloader {
    rules: Arc<RuleSet>,
    /// `None` if rule files replace the rules of the bundles.
    bundle_rules: Option<BundleRules>,
    /// Whether rule files or thresholds replace the bundles' alerts, which is logged once per bundle.
    are_replaced: bool,
    /// The IDs of the bundles that were already passed to `log_if_not_evaluated`.
    checked_ids: BTreeSet<String>,
}

impl BundleWatcher {
    pub(super) fn start(
        engine: &Engine,
        rules: &Arc<RuleSet>,
        bundle_rules: Option<BundleRules>,
        are_replaced: bool,
    ) -> Arc<BundleWatcher> {
        // With `are_replaced`, start with no flags, so that the first snapshot counts as a
        // change and the existing bundles are checked.
        let flags = bundle_rules
            .as_ref()
            .filter(|_| !are_replaced)
            .map(|rules| rules.initial_flags.clone())
            .unwrap_or_default();
        let reloader = Reloader {
            rules: rules.clone(),
            bundle_rules,
            are_replaced,
            checked_ids: BTreeSet::new(),
        };
        let watcher = Arc::new(BundleWatcher {
            registry: engine.registry().clone(),
            flags: Mutex::new(flags),
            reload_finished: Mutex::default(),
            has_manual_clock: engine.handle().is_manual(),
            reloader: Arc::new(Mutex::new(reloader)),
        });
        let subscriber = Arc::downgrade(&watcher);
        engine.handle().subscribe(subscriber, |_, _| {});
        watcher
    }

    /// Loads the rules of bundles that were registered since the last snapshot, waiting at most
    /// `timeout`.
    pub(super) fn load_new_bundles(&self, timeout: Duration) {
        let in_background = true;
        self.reload_if_changed(in_background);
        let reload_finished = self.reload_finished.lock().take();
        if let Some(reload_finished) = reload_finished {
            let _ = reload_finished.recv_timeout(timeout);
        }
    }

    /// Reloads the rules if the bundles have changed. With `in_background`, the reload runs on a
    /// new thread, so that the caller does not wait for an evaluation in progress.
    fn reload_if_changed(&self, in_background: bool) {
        let mut flags = self.flags.lock();
        let current_flags = registered_flags(&self.registry);
        if *flags == current_flags {
            return;
        }

        *flags = current_flags;
        let reloader = self.reloader.clone();
        let registry = self.registry.clone();
        let (finished, reload_finished) = channel();
        let run = move || {
            reloader.lock().reload_or_log(&registry);
            let _ = finished.send(());
        };

        // If no thread can be started, reload on this thread.
        if in_background && spawn_thread("tachometer-reload", run).is_ok() {
            *self.reload_finished.lock() = Some(reload_finished);
        } else {
            self.reloader.lock().reload_or_log(&self.registry);
        }
    }
}

impl Subscriber for BundleWatcher {
    fn published(&self, _: &Snapshot) {
        // Reload in the background, so that the thread that takes snapshots is not delayed. With a
        // manual clock, reload on this thread instead.
        self.reload_if_changed(!self.has_manual_clock);
    }
}

impl Reloader {
    fn reload_or_log(&mut self, registry: &Registry) {
        if let Some(bundle_rules) = &mut self.bundle_rules {
            let files = bundle_rules.files();
            self.rules.update(|parts| parts.built_in = files);
        }
        if !self.are_replaced {
            return;
        }
        for bundle in registry.bundles().iter() {
            if self.checked_ids.insert(bundle.id()) {
                self.log_if_not_evaluated(bundle);
            }
        }
    }

    /// Logs that the alerts of `bundle` are not evaluated, unless the configured rules include at
    /// least one of them.
    fn log_if_not_evaluated(&self, bundle: &Bundle) {
        let is_built_in = BUILT_IN_PREFIXES.iter().any(|name| bundle.prefix().starts_with(name));
        let keeps_pages = self.bundle_rules.is_some();
        let alerts: BTreeSet<&str> = bundle
            .alerts()
            .filter(|alert| {
                !keeps_pages
                    || AlertConfig::replaces(alert.name, alert.severity >= Severity::Critical)
            })
            .map(|alert| alert.name)
            .collect();
        let is_evaluated = |rules: &Rules| {
            let mut rules = rules.status().flat_map(|(_, group, _)| group.rules());
            rules.any(|rule| alerts.contains(rule.name()))
        };
        if !is_built_in && !alerts.is_empty() && !self.rules.manager.read(is_evaluated) {
            let others = if keeps_pages { "apart from those on outages and safety, " } else { "" };
            let message = format!(
                "{others}the alerts of the bundle {:?} are not evaluated, because the rules configured \
                 under [rules] or [alerts] replace them; to evaluate both, set \
                 `keep_built_in = true` under [rules]",
                bundle.title()
            );
            log_message(Level::Info, message);
        }
    }
}

/// Returns one flag for each bundle that `registry` has ever had: whether it is still registered.
/// The bundles' rules need reloading only when these flags change.
fn registered_flags(registry: &Registry) -> Vec<bool> {
    registry.bundles().iter().map(|bundle| has_metrics(registry, bundle)).collect()
}

/// Whether any metric of `bundle` is still registered.
fn has_metrics(registry: &Registry, bundle: &Bundle) -> bool {
    bundle.series().iter().any(|series| is_registered(registry, series.full_name()))
}
