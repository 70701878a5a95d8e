//! The metrics that `tacho fleet` records itself, such as the state of its scrape targets.
//!
//! For targets that are event stores, the fleet also records [`ControlPlaneMetrics`]: their health,
//! and the requests to the dashboard endpoints that summarize them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tachometer::catalogue;
use tachometer::catalogue::event_store::{ControlPlaneMetrics, CoreNodeMetrics, EventStoreMetrics};
use tachometer::catalogue::fleet::{FleetMetrics, Reload};
use tachometer::health::DiagnosisReport;
use tachometer::limits::SOURCE_STALE_INTERVALS;
use tachometer::query::InstantSample;
use tachometer::source::{Source, SourceStatus};
use tachometer::{Counter, EnumFamily, Gauge, Registry, Snapshot, Value};
use tachometer_engine::diagnostics::{Part, registry_condition};

use super::arrivals::Arrivals;
use super::dashboard::Node;
use super::diagnosis::DiagnosisSeries;
use super::environment::Environment;
use super::flags::Flags;
use super::outage::Outage;
use super::overload::Overload;
use super::peers::Slowness;
use super::recall::Recalled;
use super::relayed::Relayed;
use super::replicas::Replicas;
use super::targets::TargetConfigs;
use super::type_check::{DeclaredTypes, TypeCheckedSource};

/// The fleet's metric handles. Dropping the handles of a target or peer ends its series.
#[derive(Debug)]
pub struct FleetRecorder {
    registry: Registry,
    fleet: FleetMetrics,
    control_plane: ControlPlaneMetrics,
    replicas: Replicas,
    diagnoses: Arc<DiagnosisSeries>,
    /// The [interval](Relayed::interval) of each target.
    relayed_intervals: Mutex<Vec<Weak<Mutex<Duration>>>>,
    declared_types: DeclaredTypes,
    /// The name of the metric that identifies an instance as an event store.
    stored_events_metric: String,
    targets: BTreeMap<String, TargetHandles>,
    /// What the previous run knew about the targets that have not answered since.
    recalled: Recalled,
    arrivals: Arrivals,
    outage: Outage,
    in_outage: Flags,
    overload: Overload,
    /// The targets that have been identified as event stores.
    nodes: BTreeMap<String, CoreNodeMetrics>,
    /// The slowness gauges, by instance, peer and measure.
    peers: BTreeMap<(String, String, &'static str), Gauge>,
}

#[derive(Debug)]
struct TargetHandles {
    up: Gauge,
    stale: Gauge,
    age: Gauge,
    series: Gauge,
}

impl FleetRecorder {
    /// Registers the metrics. The event stores' series start with `prefix`.
    pub fn register(registry: &Registry, prefix: &str) -> Result<Self, tachometer::Error> {
        let mut bundles = catalogue::declarations();
        bundles.push(EventStoreMetrics::declaration_as(prefix));
        // A target may have metrics of its own with these names, of any type.
        bundles.retain(|bundle| bundle.name() != "EventStoreConditionMetrics");
        Ok(Self {
            registry: registry.clone(),
            declared_types: DeclaredTypes::from_bundles(&bundles),
            fleet: FleetMetrics::register(registry)?,
            replicas: Replicas::register(registry)?,
            diagnoses: Arc::new(DiagnosisSeries::new(registry)),
            relayed_intervals: Mutex::default(),
            control_plane: ControlPlaneMetrics::register_as(registry, prefix, |metric| metric)?,
            stored_events_metric: format!("{prefix}storage_events_total"),
            targets: BTreeMap::new(),
            recalled: Recalled::default(),
            arrivals: Arrivals::default(),
            outage: Outage::default(),
            in_outage: Flags::register(
                registry,
                "fleet_target_in_outage",
                "1 for each target that is stale together with many others.",
            )?,
            overload: Overload::register(registry)?,
            nodes: BTreeMap::new(),
            peers: BTreeMap::new(),
        })
    }

    /// Returns the registry that holds the series of the fleet and its targets.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns the metrics that count and time requests to the dashboard endpoints.
    pub fn control_plane(&self) -> ControlPlaneMetrics {
        self.control_plane.clone()
    }

    /// Wraps a source so that it drops the metrics whose type differs from their declaration in the
    /// catalogue.
    pub(super) fn with_type_check(
        &self,
        source: Box<dyn Source>,
        environment: &Environment,
    ) -> TypeCheckedSource {
        let conflicting_series = self.fleet.contradicting.member([source.name()]);
        let recovery_message =
            format!("target {}: all metrics have the expected types again", source.name());
        let condition = registry_condition(&self.registry, Part::Source, recovery_message);
        let relayed = Relayed::default();
        self.relayed_intervals.lock().push(Arc::downgrade(&relayed.interval));
        TypeCheckedSource {
            relayed,
            environment: environment.clone(),
            diagnoses: self.diagnoses.clone(),
            failures: self.replicas.failures(source.name()),
            source,
            declared_types: self.declared_types.clone(),
            conflicting_series,
            condition,
        }
    }

    /// Returns the longest interval at which a target renews the samples of a Raft node that it
    /// relays, or zero.
    pub fn relayed_interval(&self) -> Duration {
        let mut intervals = self.relayed_intervals.lock();
        intervals.retain(|interval| interval.strong_count() > 0);
        let intervals = intervals.iter().filter_map(Weak::upgrade);
        intervals.map(|interval| *interval.lock()).max().unwrap_or_default()
    }

    /// Exports `diagnoses`, and ends the series of earlier ones.
    pub fn record_diagnoses(&self, diagnoses: &[DiagnosisReport]) {
        self.diagnoses.record(diagnoses);
    }

    /// Takes over what the previous run knew.
    pub(super) fn recall(&mut self, recalled: Recalled) {
        self.recalled = recalled;
    }

    /// Returns the counters of configuration reloads.
    pub fn reloads(&self) -> &EnumFamily<Counter, Reload> {
        &self.fleet.reloads
    }

    /// Records the state of each target, and ends the series of removed targets. `now` is the time
    /// on the engine's monotonic clock.
    pub fn record_targets(
        &mut self,
        status: &[SourceStatus],
        targets: &TargetConfigs,
        now: Duration,
    ) {
        let names: BTreeSet<&str> = status.iter().map(|target| &*target.name).collect();
        self.targets.retain(|name, _| names.contains(&**name));
        self.nodes.retain(|name, _| names.contains(&**name));
        self.fleet.targets.set(status.len() as f64);
        let was_stale =
            |name: &str| self.targets.get(name).is_some_and(|it| it.stale.value() > 0.0);
        self.overload.update(status, was_stale);
        let fleet = &self.fleet;
        let awaited = self.arrivals.awaited(status, now);
        let mut lost = BTreeSet::new();
        // A target's state is unknown until its first poll.
        for target in status.iter().filter(|target| target.polls > 0) {
            let handles =
                self.targets.entry(target.name.clone()).or_insert_with(|| TargetHandles {
                    up: fleet.target_up.member([&target.name]),
                    stale: fleet.target_stale.member([&target.name]),
                    age: fleet.target_age.member([&target.name]),
                    series: fleet.target_series.member([&target.name]),
                });
            handles.up.set(f64::from(target.up));
            if target.last_good.is_some() {
                self.recalled.stale.remove(&target.name);
                self.recalled.event_stores.remove(&target.name);
            }
            // `target.stale` is set after a single failed scrape, which is too early for the
            // staleness alert. Set the gauge only once several intervals have passed without data.
            let interval = targets.get(&target.name).and_then(|config| config.interval);
            let is_overdue = match target.age.zip(interval) {
                Some((age, interval)) => age > interval.0.saturating_mul(SOURCE_STALE_INTERVALS),
                None => target.polls > u64::from(SOURCE_STALE_INTERVALS),
            };
            let is_excused =
                awaited.contains(&*target.name) || self.overload.is_unjudged(&target.name);
            let is_stale = self.recalled.stale.contains(&target.name)
                || (target.stale && is_overdue && !is_excused);
            handles.stale.set(f64::from(is_stale));
            // Whether the loss of a Raft node pages depends on its group.
            if is_stale && !self.replicas.contains(&target.name) {
                lost.insert(target.name.as_str());
            }
            handles.age.set(target.age.map_or(f64::NAN, |age| age.as_secs_f64()));
            handles.series.set(target.series as f64);
        }
        if !self.outage.update(lost.len(), now) {
            lost.clear();
        }
        self.in_outage.set(&lost);
    }

    /// Records which targets are Raft nodes.
    pub fn record_replicas(
        &mut self,
        snapshot: &Snapshot,
        recorded: &[InstantSample],
        status: &[SourceStatus],
        cluster_labels: &[String],
    ) {
        self.replicas.record(snapshot, recorded, status, cluster_labels);
    }

    /// Finds the event stores among the targets, and records their health.
    pub fn record_nodes(
        &mut self,
        snapshot: &Snapshot,
        status: &[SourceStatus],
        paging: &std::collections::BTreeSet<String>,
    ) -> Vec<Node> {
        // The number of stored events, by instance.
        let mut events: BTreeMap<String, f64> = BTreeMap::new();
        for series in
            snapshot.series().filter(|series| series.definition.name == self.stored_events_metric)
        {
            if let (Some(instance), Value::Gauge(value)) = (series.label("instance"), series.value)
            {
                *events.entry(instance.to_owned()).or_default() += value;
            }
        }
        let control_plane = &self.control_plane;
        let mut nodes = Vec::new();
        for target in status {
            let stored_events = events.get(&*target.name);
            // A known event store stays listed while it is down and has no series.
            let is_known = self.nodes.contains_key(&target.name)
                || self.recalled.event_stores.contains(&target.name);
            if stored_events.is_none() && !is_known {
                continue;
            }
            let handles = self
                .nodes
                .entry(target.name.clone())
                .or_insert_with(|| control_plane.core_node(&target.name));
            if !self.overload.is_unjudged(&target.name) {
                handles.health_status.set(f64::from(target.up));
            }
            if let Some(stored_events) = stored_events {
                handles.events.set(*stored_events);
            }
            let healthy = target.up && !paging.contains(&target.name) && !paging.contains("");
            nodes.push(Node { name: target.name.clone(), healthy });
        }
        nodes
    }

    /// Records each peer's slowness, and ends the series of peers that no longer have data.
    pub fn record_peers(&mut self, ranks: &[Slowness]) {
        let mut previous = std::mem::take(&mut self.peers);
        for rank in ranks {
            let key = (rank.instance.clone(), rank.peer.clone(), rank.measure);
            let handle = previous.remove(&key).unwrap_or_else(|| {
                self.fleet.peer_slowness.member([&rank.instance, &rank.peer, rank.measure])
            });
            handle.set(rank.ratio);
            self.peers.insert(key, handle);
        }
    }
}
