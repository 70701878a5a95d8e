//! The fleet's thread: follows the configuration, records how targets and peers do, declares bundles.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tachometer_engine::adapter::declare_bundle;

use anyhow::Context;
use tachometer::Snapshot;
use tachometer::catalogue;
use tachometer::catalogue::fleet::Reload;
use tachometer::config::Config;
use tachometer::declare::Bundle;
use tachometer::limits::MAX_CONFIG_BYTES;
use tachometer::query::Settings;
use tachometer::rules::{AlertState, Group, Rules};
use tachometer::source::SourceStatus;
use tachometer_input::read_file;

use super::left_out::LeftOut;
use super::{Following, Shared, dashboard, peers, rules_of, targets};

use crate::terminal;

/// How often it looks.
const TICK: Duration = Duration::from_secs(1);
/// For so long after a target went or came, each look makes a snapshot: rules see it at once, and fire when they should, not with the
/// next polls.
const NEWS: Duration = Duration::from_secs(5);
/// How often it ranks peers, which takes queries.
const RANKS: Duration = Duration::from_secs(5);

/// The thread, until it is stopped.
#[derive(Debug)]
pub(super) struct Watch {
    /// Closing it ends the thread.
    stop: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl Watch {
    pub(super) fn start(shared: Arc<Shared>, following: Following) -> anyhow::Result<Self> {
        let (stop, stopped) = sync_channel(1);
        let monitor = following.monitor.clone();
        let mut watcher = Watcher::new(shared, following);
        let run = move || {
            let engine = monitor.engine();
            loop {
                watcher.look(&engine.snapshot());
                if watcher.needs_snapshot() {
                    engine.refresh();
                }
                match stopped.recv_timeout(TICK) {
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

struct Watcher {
    shared: Arc<Shared>,
    following: Following,
    /// The configuration as it was read last, whatever came of it.
    text: Option<Vec<u8>>,
    /// Bundles that no target has anything of yet.
    unseen: Vec<Bundle>,
    /// Bundles that nothing is recorded of yet, by targets or by the fleet: their rules could only miss it.
    unruled: Vec<Bundle>,
    /// The scrape interval that the rules are adapted to.
    rules_interval: Duration,
    left_out: LeftOut,
    /// Whether each polled target is up, and when that last changed.
    up: BTreeMap<String, bool>,
    changed: Option<Instant>,
    /// The generation in which bundles were looked for last.
    generation: u64,
    ranked: Option<Instant>,
    /// What was said last to be wrong with a target.
    told: BTreeMap<String, String>,
    /// Of the query API's defaults.
    settings: Settings,
}

impl Watcher {
    fn new(shared: Arc<Shared>, following: Following) -> Self {
        let text =
            following.config_file.as_ref().and_then(|file| read_file(file, MAX_CONFIG_BYTES).ok());
        Self {
            shared,
            following,
            text,
            unseen: catalogue::declarations(),
            unruled: catalogue::declarations(),
            rules_interval: Duration::ZERO,
            left_out: LeftOut::default(),
            up: BTreeMap::new(),
            changed: None,
            generation: 0,
            ranked: None,
            told: BTreeMap::new(),
            settings: Settings::default(),
        }
    }

    fn look(&mut self, snapshot: &Snapshot) {
        self.reload();
        let status = self.shared.sources.status();
        if self.ranked.is_some() {
            // Not at the first look: where the fleet listens is said before.
            self.tell(&status);
            self.left_out.report(&self.shared.registry, &status);
        }
        self.following.own.show_targets(&status, &self.following.now);
        let polled = status.iter().filter(|one| one.polls > 0);
        let up: BTreeMap<_, _> = polled.map(|one| (one.name.clone(), one.up)).collect();
        if up != self.up {
            (self.up, self.changed) = (up, Some(Instant::now()));
        }
        let nodes = self.following.own.show_nodes(snapshot, &status);
        *self.shared.nodes.lock() = nodes;
        if snapshot.generation() != self.generation {
            self.generation = snapshot.generation();
            self.declare(snapshot);
            self.rule(snapshot);
        }
        if self.ranked.is_none_or(|ranked| ranked.elapsed() >= RANKS) {
            self.ranked = Some(Instant::now());
            // A backend that does not answer is told to whoever asks it a question himself.
            let ranks = peers::rank(&*self.shared.source, dashboard::now_ms(), &self.settings);
            self.following.own.show_peers(&ranks.unwrap_or_default());
        }
    }

    /// Whether rules should be evaluated before the next poll: a target has just changed state, or
    /// one is down and an alert is due to fire.
    fn needs_snapshot(&self) -> bool {
        let is_due = |rules: &Rules| has_due_alert(rules, dashboard::now_ms());
        self.changed.is_some_and(|at| at.elapsed() < NEWS)
            || (self.up.values().any(|up| !up)
                && self.following.monitor.rules().is_some_and(|rules| rules.read(is_due)))
    }

    /// Prints what is wrong with targets, when it changes.
    fn tell(&mut self, status: &[SourceStatus]) {
        let mut now = BTreeMap::new();
        for one in status {
            if self.told.get(&one.name) != one.problem.as_ref() {
                let said = one.problem.as_deref().unwrap_or("recovered");
                terminal::note_line(format_args!("target {}: {said}", one.name));
            }
            now.extend(one.problem.clone().map(|problem| (one.name.clone(), problem)));
        }
        self.told = now;
    }

    /// Takes over the targets of the configuration if its text is another one.
    fn reload(&mut self) {
        let Some(file) = self.following.config_file.clone() else { return };
        // An editor may just be writing it: what cannot be read now is read at the next look.
        let text = match read_file(&file, MAX_CONFIG_BYTES) {
            Ok(text) => text,
            // `Config::load` reports it. No valid configuration has this text, so that happens once.
            Err(error) if error.kind() == ErrorKind::FileTooLarge => vec![0],
            Err(_) => return,
        };
        if self.text.as_ref() == Some(&text) {
            return;
        }
        self.text = Some(text);
        let following = &mut self.following;
        let result = Config::load(&file).map_err(anyhow::Error::from).and_then(|config| {
            let wanted = targets::wanted(&following.targets, &config, following.interval)?;
            let own = &following.own;
            let checked = |source| own.checked(source);
            targets::follow(&self.shared.sources, &mut following.now, &wanted, checked)
        });
        let reloads = following.own.reloads();
        match result {
            Ok(()) => {
                reloads.at(Reload::Applied).inc();
                terminal::note_line(format_args!(
                    "{} changed; {} targets",
                    file.display(),
                    following.now.len()
                ));
            }
            Err(error) => {
                reloads.at(Reload::Refused).inc();
                terminal::note(format_args!(
                    "tacho: {} changed, but was not applied: {error:#}",
                    file.display()
                ));
            }
        }
    }

    /// Declares the bundles that a target has series of, so that pages show their panels.
    fn declare(&mut self, snapshot: &Snapshot) {
        if self.unseen.is_empty() {
            return;
        }
        let of_targets = snapshot.series().filter(|series| series.label("instance").is_some());
        let names = of_targets.map(|series| series.definition.name.as_str()).collect();
        for bundle in self.unseen.extract_if(.., |bundle| is_recorded(bundle, &names)) {
            declare_bundle(&self.shared.registry, &bundle);
        }
    }

    /// Evaluates the rules of the bundles that something is recorded of, adapted to the longest scrape interval.
    fn rule(&mut self, snapshot: &Snapshot) {
        let Following { monitor, uses_shipped_rules, now, .. } = &self.following;
        let Some(manager) = monitor.rules().filter(|_| *uses_shipped_rules) else { return };
        let before = (self.unruled.len(), self.rules_interval);
        if !self.unruled.is_empty() {
            let names = snapshot.series().map(|series| series.definition.name.as_str()).collect();
            self.unruled.retain(|bundle| !is_recorded(bundle, &names));
        }
        let intervals = now.values().filter_map(|target| Some(target.interval?.0));
        self.rules_interval = intervals.fold(monitor.engine().interval(), Duration::max);
        if (self.unruled.len(), self.rules_interval) == before {
            return;
        }
        let is_ruled = |bundle: &Bundle| self.unruled.iter().all(|one| one.id() != bundle.id());
        match rules_of(catalogue::declarations().into_iter().filter(is_ruled), self.rules_interval)
        {
            Ok(rules) => manager.replace(rules),
            Err(error) => terminal::note(format_args!("tacho: {error:#}")),
        }
    }
}

/// Whether an alert has been pending for the `for` duration of its rule, so that the next evaluation fires it.
fn has_due_alert(rules: &Rules, now_ms: i64) -> bool {
    let mut pending = rules.alerts().filter(|(_, _, alert)| alert.state == AlertState::Pending);
    pending.any(|(group, name, alert)| {
        let elapsed = Duration::from_millis((now_ms - alert.active_at_ms).max(0).unsigned_abs());
        let groups = rules.status().map(|(_, one, _)| one).filter(|one| one.name() == group);
        groups.flat_map(Group::rules).any(|rule| rule.name() == name && rule.hold() <= elapsed)
    })
}

/// Whether some of a bundle's series are among `names`.
fn is_recorded(bundle: &Bundle, names: &BTreeSet<&str>) -> bool {
    let recorded = bundle.series().iter().filter(|series| series.expression().is_none());
    // The text format has a histogram's buckets as series of their own.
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
    fn any_alert_is_due_after_its_for_duration() {
        let text = "groups: [{name: g, rules: [{alert: Down, expr: 'absent(up)', for: 20s}]}]";
        let file = RuleFile::parse("own.yml", text).unwrap();
        let mut rules = Rules::new([file], RuleSettings::default());
        let engine = test_support::by_hand(&Registry::new());
        let history = History::builder().start(&engine).unwrap();
        rules.evaluate(1_000, &history);
        assert!(!has_due_alert(&rules, 20_999));
        assert!(has_due_alert(&rules, 21_000));
        rules.evaluate(21_000, &history);
        assert!(!has_due_alert(&rules, 22_000), "the alert has fired");
    }
}
