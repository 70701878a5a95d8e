//! The watcher thread of `tacho fleet`.
//!
//! Every second, the thread reloads the configuration, and records the state of scrape targets and
//! peers. When the series of a [`Bundle`] appear, the thread enables its panels and rules.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use tachometer::catalogue::event_store::EventStoreMetrics;
use tachometer::catalogue::fleet::Reload;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::declare::Bundle;
use tachometer::limits::MAX_CONFIG_BYTES;
use tachometer::query::Settings;
use tachometer::rules::{AlertState, Group, Rules};
use tachometer::source::SourceStatus;
use tachometer::{Snapshot, catalogue};
use tachometer_alerting::built_in::{Scraper, roster_rules};
use tachometer_alerting::clusters::cluster_labels;
use tachometer_engine::adapter::declare_bundle;
use tachometer_engine::diagnostics::{Condition, Level, Part, registry_condition};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_support::input::read_file;

use super::backend::Contents;
use super::left_out::LeftOutReporter;
use super::pacing::Pacing;
use super::{Shared, WatcherContext, bundle_rules, peers, replicas, targets};
use crate::{mapping, terminal};

/// The interval between calls to [`Watcher::step`].
pub(super) const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between peer rankings, which are expensive because they run queries.
const RANK_INTERVAL: Duration = Duration::from_secs(5);

/// The scrape interval of a backend until it has been measured. This is Prometheus's default.
const UNMEASURED_INTERVAL: Duration = Duration::from_secs(60);

/// A handle to the watcher thread.
#[derive(Debug)]
pub(super) struct WatcherHandle {
    /// Dropping this sender ends the thread.
    stop: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl WatcherHandle {
    pub(super) fn start(mut watcher: Watcher) -> anyhow::Result<Self> {
        let (stop, stop_receiver) = sync_channel(1);
        let run = move || {
            loop {
                watcher.step();
                match stop_receiver.recv_timeout(UPDATE_INTERVAL) {
                    Err(RecvTimeoutError::Timeout) => {}
                    Ok(()) | Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        };
        let thread = thread::Builder::new().name("tacho-fleet".to_owned()).spawn(run);
        Ok(Self { stop, thread: thread.context("cannot start the fleet's thread")? })
    }

    pub(super) fn stop(self) {
        drop(self.stop);
        // A panic was already shown by the panic hook.
        let _ = self.thread.join();
    }
}

pub(super) struct Watcher {
    shared: Arc<Shared>,
    context: WatcherContext,
    /// The bundles for which no target has series yet.
    undeclared_bundles: Vec<Bundle>,
    /// The bundles for which neither a target nor the fleet itself has series yet. Their rules are
    /// not loaded, because they would only report missing metrics.
    inactive_bundles: Vec<Bundle>,
    /// Whether a target has needed the rules of the [`mapping`].
    is_mapping: bool,
    /// Whether the Raft nodes are known through a server that scrapes them.
    is_relayed: bool,
    /// The scrape interval that the rules are adapted to.
    rules_interval: Duration,
    /// Reports the series that are left out of successful scrapes.
    left_out: LeftOutReporter,
    /// Raised from a refused change of the configuration until one is applied.
    refusal: Condition,
    pacing: Pacing,
    /// The generation (sequence number) of the last snapshot that was searched for bundles.
    generation: u64,
    peers_ranked_at: Option<Duration>,
    /// The last problem printed for each target.
    reported_problems: BTreeMap<String, String>,
    /// The query API's default settings.
    query_settings: Settings,
}

impl Watcher {
    pub(super) fn new(shared: Arc<Shared>, context: WatcherContext) -> Self {
        let recovery = "the configuration is in effect again";
        Self {
            refusal: registry_condition(&shared.registry, Part::Source, recovery),
            shared,
            context,
            undeclared_bundles: catalogue::declarations(),
            inactive_bundles: catalogue::declarations(),
            is_mapping: false,
            is_relayed: false,
            rules_interval: Duration::ZERO,
            left_out: LeftOutReporter::default(),
            pacing: Pacing::default(),
            generation: 0,
            peers_ranked_at: None,
            reported_problems: BTreeMap::new(),
            query_settings: Settings::default(),
        }
    }

    /// Does the work of one interval.
    pub(super) fn step(&mut self) {
        self.update(&self.context.monitor.engine().snapshot());
        if self.takes_snapshot() {
            self.context.monitor.engine().refresh();
        }
    }

    /// Returns the time on the engine's monotonic clock.
    fn elapsed(&self) -> Duration {
        self.context.monitor.engine().handle().now().elapsed
    }

    fn now_ms(&self) -> i64 {
        self.context.environment.now_ms()
    }

    fn update(&mut self, snapshot: &Snapshot) {
        self.reload();
        // Wait briefly, so that the page for a dead target is not resolved by a restart.
        if let Some(receiver) = &self.context.recalled
            && let Ok(recalled) = receiver.recv_timeout(UPDATE_INTERVAL)
        {
            self.context.recorder.recall(recalled);
        }
        let status = self.shared.sources.status();
        // The first update reports nothing, so that the listener's address is printed first.
        let is_first_update = self.peers_ranked_at.is_none();
        if !is_first_update {
            self.report_problems(&status);
            self.left_out.report(&self.shared.registry, &status);
        }

        let now = self.elapsed();
        self.context.recorder.record_targets(&status, &self.context.active_targets, now);
        self.pacing.update(&status);
        let nodes = self.context.recorder.record_nodes(snapshot, &status, &self.paging_stores());
        *self.shared.nodes.lock() = nodes;

        if snapshot.generation() != self.generation {
            self.generation = snapshot.generation();
            let metrics = if self.is_mapping { &replicas::METRICS[..] } else { &[] };
            let recorded = mapping::recorded(&*self.shared.query_source, metrics, self.now_ms());
            // The rules over a backend can stay locked for long.
            let rules = self.context.monitor.rules().filter(|_| !status.is_empty());
            let clusters = rules.map(|rules| rules.read(cluster_labels)).unwrap_or_default();
            self.context.recorder.record_replicas(snapshot, &recorded, &status, &clusters);
            let remote = self.context.backend.as_ref().map(|backend| backend.contents());
            self.declare_bundles(snapshot, remote.as_deref());
            self.update_rules(snapshot, remote.as_deref());
            if let (Some(backend), Some(contents)) = (&self.context.backend, &remote) {
                backend.note_rules_for(contents);
            }
        }
        self.context.recorder.record_diagnoses(&self.context.monitor.health().report().diagnoses);

        if self.peers_ranked_at.is_none_or(|time| self.elapsed() - time >= RANK_INTERVAL) {
            self.peers_ranked_at = Some(self.elapsed());
            // Ignore errors. A failing backend is reported to the clients that query it.
            let ranks = peers::rank(
                &*self.shared.query_source,
                self.now_ms(),
                self.rules_interval,
                &self.query_settings,
            );
            self.context.recorder.record_peers(&ranks.unwrap_or_default());
        }
    }

    /// Returns the `instance` of each critical alert of the event stores. It is empty for one about all.
    fn paging_stores(&self) -> BTreeSet<String> {
        let rules = self.context.monitor.rules().filter(|_| !self.shared.nodes.lock().is_empty());
        let read = |rules: &Rules| {
            let bundle = EventStoreMetrics::declaration();
            let pages = rules.alerts().filter(|(_, name, alert)| {
                alert.state == AlertState::Firing
                    && alert.labels.get("severity") == Some("critical")
                    && bundle.alerts().any(|declared| declared.name == *name)
            });
            pages.map(|(.., it)| it.labels.get("instance").unwrap_or_default().to_owned()).collect()
        };
        rules.map(|rules| rules.read(read)).unwrap_or_default()
    }

    /// Returns whether to take an extra snapshot, so that the rules are evaluated now instead of at
    /// the next scrape.
    fn takes_snapshot(&mut self) -> bool {
        let now_ms = self.now_ms();
        let monitor = &self.context.monitor;
        let age = self.elapsed().saturating_sub(monitor.engine().snapshot().elapsed());
        let is_due = |rules: &Rules| has_due_alert(rules, now_ms);
        self.pacing.takes_snapshot(age, || monitor.rules().is_some_and(|rules| rules.read(is_due)))
    }

    /// Prints each target's problem when it changes.
    fn report_problems(&mut self, status: &[SourceStatus]) {
        let mut problems = BTreeMap::new();
        for target in status {
            if self.reported_problems.get(&target.name) != target.problem.as_ref() {
                let message = target.problem.as_deref().unwrap_or("recovered");
                terminal::log_line(format_args!("target {}: {message}", target.name));
            }
            if let Some(problem) = &target.problem {
                problems.insert(target.name.clone(), problem.clone());
            }
        }
        self.reported_problems = problems;
    }

    /// Applies the configuration's targets if the file has changed.
    fn reload(&mut self) {
        let Some(file) = self.context.config_file.clone() else { return };
        // If the read fails, an editor may be replacing the file, so retry at the next update.
        let Some(text) = read_config_text(&file) else { return };
        if self.context.config_text.as_ref() == Some(&text) {
            return;
        }
        self.context.config_text = Some(text);

        let previous_targets = self.context.active_targets.clone();
        let result = self.apply_config(&file).map_err(|error| terminal::describe(&error));
        let outcome = if result.is_ok() { Reload::Applied } else { Reload::Refused };
        self.context.recorder.reloads().at(outcome).inc();

        let file = file.display();
        match &result {
            Ok(()) => self.refusal.clear(),
            Err(error) => {
                let effect = "the last change of the configuration was refused";
                let description = format!("{effect}; see the log");
                self.refusal.raise_with_log(Level::Warn, description, format!("{effect}: {error}"));
            }
        }
        let count = self.context.active_targets.len();
        match result {
            Ok(()) => terminal::log_line(format_args!("{file} changed; {count} targets")),
            Err(error) if self.context.active_targets == previous_targets => {
                terminal::log(format!("tacho: {file} changed, but was not applied: {error}"));
            }
            Err(error) => terminal::log(format!(
                "tacho: {file} changed, but was only partly applied ({count} targets): {error}"
            )),
        }
    }

    /// Loads `file` and applies its targets. All other sections are applied only at startup.
    fn apply_config(&mut self, file: &Path) -> anyhow::Result<()> {
        let context = &mut self.context;
        let config = context.backend_flags.load(Some(file))?;
        let sections = super::without_sources(config.clone());
        if sections != context.fixed_sections {
            context.fixed_sections = sections;
            terminal::log_line(format_args!(
                "{}: changes outside [sources] take effect only after a restart",
                file.display()
            ));
        }
        let configs =
            targets::merge(&context.command_line_targets, &config, context.default_interval)?;
        let WatcherContext { active_targets, recorder, environment, .. } = context;
        targets::sync_sources(&self.shared.sources, active_targets, &configs, recorder, environment)
    }

    /// Declares the bundles for which a target or the backend has series, so that the dashboard
    /// shows their panels.
    fn declare_bundles(&mut self, snapshot: &Snapshot, remote: Option<&Contents>) {
        if self.undeclared_bundles.is_empty() {
            return;
        }
        let target_series = snapshot.series().filter(|series| series.label("instance").is_some());
        let names = target_series.map(|series| series.definition.name.as_str());
        let mut names = names.chain(remote.into_iter().flat_map(Contents::names)).collect();
        mapping::add_names(&mut names);
        for bundle in self.undeclared_bundles.extract_if(.., |bundle| has_series_in(bundle, &names))
        {
            declare_bundle(&self.shared.registry, &bundle);
        }
    }

    /// Loads the rules of the bundles that have series, adapted to the longest scrape interval.
    /// With a backend, only its series count, because the rules read nothing else.
    fn update_rules(&mut self, snapshot: &Snapshot, remote: Option<&Contents>) {
        let WatcherContext { monitor, uses_built_in_rules, active_targets, recorder, .. } =
            &self.context;
        if !uses_built_in_rules {
            return;
        }

        let previous_state =
            (self.inactive_bundles.len(), self.rules_interval, self.is_mapping, self.is_relayed);
        if !self.inactive_bundles.is_empty() {
            let mut names = match remote {
                Some(remote) => remote.names().collect(),
                None => snapshot.series().map(|series| series.definition.name.as_str()).collect(),
            };
            // A backend's source expands the mapping itself.
            self.is_mapping |= remote.is_none() && mapping::add_names(&mut names);
            self.inactive_bundles.retain(|bundle| !has_series_in(bundle, &names));
        }
        let intervals = active_targets.values().filter_map(|target| Some(target.interval?.0));
        let interval = match remote {
            Some(remote) => remote.interval.unwrap_or(UNMEASURED_INTERVAL),
            None => intervals.fold(recorder.relayed_interval(), Duration::max),
        };
        self.is_relayed |= remote.is_some() || !recorder.relayed_interval().is_zero();
        self.rules_interval = interval.max(monitor.engine().interval());
        if (self.inactive_bundles.len(), self.rules_interval, self.is_mapping, self.is_relayed)
            == previous_state
        {
            return;
        }
        let is_active = |bundle: &Bundle| {
            self.inactive_bundles.iter().all(|inactive| inactive.id() != bundle.id())
        };
        let active_bundles = catalogue::declarations().into_iter().filter(is_active);
        let mapping = self.is_mapping.then(mapping::rule_file);
        match bundle_rules(active_bundles, self.rules_interval, remote.is_some()) {
            Ok(mut rules) => {
                // That server's `up` takes the place of the fleet's own series about its targets.
                let scraper = if self.is_relayed { Scraper::Prometheus } else { Scraper::Fleet };
                if is_active(&RaftMetrics::declaration()) {
                    rules.push(roster_rules(scraper, self.rules_interval));
                }
                monitor.replace_default_rules(mapping.into_iter().chain(rules).collect());
            }
            Err(error) => terminal::log(format_args!("tacho: {}", terminal::describe(&error))),
        }
    }
}

/// Returns the contents of the configuration file, to detect changes. Returns `None` if the file
/// cannot be read or is not a regular file. A pipe, for example, can be read only once.
pub(super) fn read_config_text(file: &Path) -> Option<Vec<u8>> {
    if !file.is_file() {
        return None;
    }
    match read_file(file, MAX_CONFIG_BYTES) {
        // Represent an oversized file by a NUL byte, which differs from every valid configuration.
        // The error is then reported exactly once: one update sees a change and calls
        // `Config::load`, which fails, and later updates see no change.
        Err(error) if error.kind() == ErrorKind::FileTooLarge => Some(vec![0]),
        result => result.ok(),
    }
}

/// Whether an alert has been pending for the `for` duration of its rule, so that the next
/// evaluation fires it.
fn has_due_alert(rules: &Rules, now_ms: i64) -> bool {
    let mut pending = rules.alerts().filter(|(_, _, alert)| alert.state == AlertState::Pending);
    pending.any(|(group, name, alert)| {
        let elapsed = Duration::from_millis((now_ms - alert.active_at_ms).max(0).unsigned_abs());
        let groups =
            rules.status().map(|(_, group, _)| group).filter(|other| other.name() == group);
        groups.flat_map(Group::rules).any(|rule| rule.name() == name && rule.hold() <= elapsed)
    })
}

/// Whether some of a bundle's series are among `names`.
fn has_series_in(bundle: &Bundle, names: &BTreeSet<&str>) -> bool {
    // Skip the series that recording rules derive from an expression.
    let recorded = bundle.series().iter().filter(|series| series.expression().is_none());
    // In the text format, a histogram's buckets are separate series.
    recorded
        .map(|series| series.full_name())
        .any(|name| names.contains(name) || names.contains(&*format!("{name}_bucket")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer::rules::{RuleFile, RuleSettings};
    use tachometer::{History, Registry};

    #[test]
    fn a_pending_alert_is_due_after_its_for_duration() {
        let text = "groups: [{name: g, rules: [{alert: Down, expr: 'absent(up)', for: 20s}]}]";
        let file = RuleFile::parse("own.yml", text).unwrap();
        let mut rules = Rules::new([file], RuleSettings::default());
        let engine = test_support::manual_engine(&Registry::new());
        let history = History::builder().start(&engine).unwrap();
        // The alert becomes pending at 1 s, so it is due at 21 s.
        rules.evaluate(1_000, &history);
        assert!(!has_due_alert(&rules, 20_999));
        assert!(has_due_alert(&rules, 21_000));
        rules.evaluate(21_000, &history);
        assert!(!has_due_alert(&rules, 22_000), "the alert has fired");
    }
}
