//! The model of one instance, which is a registry with its engine. The model holds the expected
//! series and checks snapshots against them.

use super::family::{FamilyModel, Lookup};
use super::metrics::{
    COUNTERS, FAMILIES, GAUGES, HISTOGRAMS, OUTCOMES, PEERS, STAGES, UPDOWNS, pick, pick_name,
    resolve_single,
};
use super::plan::Metric;
use super::value::Value;
use super::world::NODE;
use crate::coverage::{Event, RecentEvents};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{LabelEnum, Snapshot};

/// Identifies a series by its name and its sorted labels, as they appear in a snapshot.
pub type Key = (String, Vec<(String, String)>);

/// A change of one series.
#[derive(Clone, Debug)]
pub struct Change {
    /// The `Instance::incarnation` in which the change was made.
    pub incarnation: u64,
    pub key: Key,
    pub delta: Value,
}

#[derive(Debug)]
pub struct Instance {
    /// Which instance this is. The engine of instance 1 has the constant label `NODE`.
    pub index: usize,
    /// Distinguishes the current registry from earlier registries of the same instance.
    pub incarnation: u64,
    /// How far the instance's clock has advanced.
    pub elapsed: Duration,
    /// The expected sequence number of the latest snapshot.
    pub generation: u64,
    pub series: BTreeMap<Key, Value>,
    pub families: [FamilyModel; FAMILIES.len()],
    /// The recent events of each series, including removed series.
    recent_events: BTreeMap<Key, RecentEvents>,
    /// Whether the model can predict the next snapshot's `generation_extremes`, the minimum and
    /// maximum of each histogram since the previous snapshot. It cannot for an engine's first
    /// snapshot, or after an incomplete snapshot.
    pub extremes_are_known: bool,
}

impl Instance {
    pub fn new(index: usize, incarnation: u64) -> Self {
        Instance {
            index,
            incarnation,
            elapsed: Duration::ZERO,
            generation: 0,
            series: BTreeMap::new(),
            families: std::array::from_fn(|family| FamilyModel::new(&FAMILIES[family])),
            recent_events: BTreeMap::new(),
            extremes_are_known: false,
        }
    }

    /// Returns the key of a series, with the engine's constant label and without empty labels.
    fn key(&self, name: &str, labels: &[(&str, &str)]) -> Key {
        let constant_label = (self.index == 1).then_some(&NODE);
        let all_labels = labels.iter().chain(constant_label).filter(|(_, value)| !value.is_empty());
        let mut labels: Vec<_> = all_labels.map(|(k, v)| (k.to_string(), v.to_string())).collect();
        labels.sort();
        (name.to_owned(), labels)
    }

    fn add_series(&mut self, name: &str, labels: &[(&str, &str)], zero: Value) {
        self.series.entry(self.key(name, labels)).or_insert(zero);
    }

    /// Creates the series that exist as soon as the metric is registered.
    pub fn register(&mut self, metric: Metric) {
        match metric {
            Metric::Counter(i) => self.add_series(pick_name(&COUNTERS, i), &[], Value::Counter(0)),
            Metric::UpDown(i) => self.add_series(pick_name(&UPDOWNS, i), &[], Value::UpDown(0)),
            Metric::Gauge(i) => self.add_series(pick_name(&GAUGES, i), &[], Value::Gauge(0.0)),
            Metric::Histogram(i) => {
                let figures = i % HISTOGRAMS.len() as u8 + 1;
                self.add_series(pick_name(&HISTOGRAMS, i), &[], Value::empty_histogram(figures));
            }
            Metric::EnumCounter(..) => {
                for (a, b) in OUTCOMES.iter().flat_map(|a| STAGES.iter().map(move |b| (a, b))) {
                    let labels = [("outcome", label_text(*a)), ("stage", label_text(*b))];
                    self.add_series("ec_total", &labels, Value::Counter(0));
                }
            }
            Metric::EnumUpDown(_) => {
                for stage in STAGES {
                    self.add_series("eu", &[("stage", label_text(stage))], Value::UpDown(0));
                }
            }
            Metric::EnumGauge(_) => {
                for stage in STAGES {
                    self.add_series("eg", &[("stage", label_text(stage))], Value::Gauge(0.0));
                }
            }
            Metric::EnumHistogram(_) => {
                for outcome in OUTCOMES {
                    self.add_series(
                        "eh",
                        &[("outcome", label_text(outcome))],
                        Value::empty_histogram(1),
                    );
                }
            }
            Metric::Family(..) => {}
            Metric::Single(i, a, b) => {
                let (family, values) = resolve_single(i, a, b);
                let spec = &FAMILIES[family];
                let pairs: Vec<_> = spec.keys.iter().copied().zip(values.clone()).collect();
                self.add_series(spec.name, &pairs, Value::zero_of_family(family));
                self.families[family].register(values);
            }
        }
    }

    /// Returns the key of the series that `metric` selects. For a member of a family with dynamic
    /// labels, also returns the family's index and the label values. A missing member is added if
    /// the family has capacity. Otherwise, the key is that of the family's overflow series.
    pub fn resolve(&mut self, metric: Metric) -> (Key, Option<(usize, Vec<&'static str>)>) {
        let key = match metric {
            Metric::Counter(i) => self.key(pick_name(&COUNTERS, i), &[]),
            Metric::UpDown(i) => self.key(pick_name(&UPDOWNS, i), &[]),
            Metric::Gauge(i) => self.key(pick_name(&GAUGES, i), &[]),
            Metric::Histogram(i) => self.key(pick_name(&HISTOGRAMS, i), &[]),
            Metric::EnumCounter(a, b) => {
                let labels = [
                    ("outcome", label_text(*pick(&OUTCOMES, a))),
                    ("stage", label_text(*pick(&STAGES, b))),
                ];
                self.key("ec_total", &labels)
            }
            Metric::EnumUpDown(a) => self.key("eu", &[("stage", label_text(*pick(&STAGES, a)))]),
            Metric::EnumGauge(a) => self.key("eg", &[("stage", label_text(*pick(&STAGES, a)))]),
            Metric::EnumHistogram(a) => {
                self.key("eh", &[("outcome", label_text(*pick(&OUTCOMES, a)))])
            }
            Metric::Family(i, a, b) => {
                return self.resolve_member(usize::from(i) % FAMILIES.len(), a, b);
            }
            Metric::Single(i, a, b) => {
                let (family, values) = resolve_single(i, a, b);
                let pairs: Vec<_> = FAMILIES[family].keys.iter().copied().zip(values).collect();
                self.key(FAMILIES[family].name, &pairs)
            }
        };
        (key, None)
    }

    /// Like [`Instance::resolve`], for `FAMILIES[family]`. `a` and `b` select the label values.
    fn resolve_member(
        &mut self,
        family: usize,
        a: u8,
        b: u8,
    ) -> (Key, Option<(usize, Vec<&'static str>)>) {
        let spec = &FAMILIES[family];
        let peers = [pick_name(&PEERS, a), pick_name(&PEERS, b)];
        let values = peers[..spec.keys.len()].to_vec();
        let zero = Value::zero_of_family(family);
        match self.families[family].look_up(&values) {
            Lookup::Member => {
                let pairs: Vec<_> = spec.keys.iter().copied().zip(values.clone()).collect();
                self.add_series(spec.name, &pairs, zero);
                (self.key(spec.name, &pairs), Some((family, values)))
            }
            Lookup::Overflow => {
                self.add_series(spec.name, &[("overflow", "true")], zero);
                (self.key(spec.name, &[("overflow", "true")]), None)
            }
        }
    }

    /// Records an event of a series as coverage feedback.
    pub fn add_event(&mut self, key: &Key, event: Event) {
        // Hash the first two characters of the name, such as `c0` or `f3`, which identify the
        // metric.
        let class = key.0.bytes().take(2).fold(0, |class, byte| class * 31 + usize::from(byte));
        self.recent_events.entry(key.clone()).or_default().add(class, event);
    }

    /// Records an event for every series.
    pub fn add_event_to_all(&mut self, event: Event) {
        let keys: Vec<_> = self.recent_events.keys().cloned().collect();
        for key in &keys {
            self.add_event(key, event);
        }
    }

    /// Panics unless `snapshot` has exactly the series and values of the model.
    pub fn check(&mut self, snapshot: &Snapshot) {
        self.generation += 1;
        assert_eq!(snapshot.generation(), self.generation, "generation");
        assert_eq!(snapshot.elapsed(), self.elapsed, "elapsed");
        let is_refused = |key: &Key, value: &Value| {
            matches!(value, Value::Gauge(_)) && key.1.iter().any(|(name, _)| name == "overflow")
        };
        let exported = self.series.iter_mut().filter(|(key, value)| !is_refused(key, value));
        let exported = Vec::from_iter(exported);
        assert_eq!(snapshot.len(), exported.len(), "number of series");
        for ((key, expected), actual) in exported.into_iter().zip(snapshot.series()) {
            assert_eq!((&*actual.definition.name, actual.labels), (&*key.0, &*key.1), "series");
            expected.check(key, actual.value);
            if self.extremes_are_known {
                assert_eq!(
                    actual.generation_extremes(),
                    expected.generation_extremes(),
                    "{key:?}: generation extremes"
                );
            }
            expected.end_generation();
        }
    }

    /// Expires idle family members, based on their values in the snapshot.
    pub fn expire(&mut self, snapshot: &Snapshot) {
        let mut removed = Vec::new();
        for (family, spec) in self.families.iter_mut().zip(&FAMILIES) {
            let expired = family.expire(self.elapsed, |values| {
                let pairs: Vec<_> = spec.keys.iter().copied().zip(values.iter().copied()).collect();
                let mut found = snapshot.select(spec.name, &pairs);
                Value::activity(found.next().expect("the snapshot matches the model").value)
            });
            for values in expired {
                let labels: Vec<_> = spec.keys.iter().copied().zip(values).collect();
                removed.push((spec.name, labels));
            }
        }
        for (name, labels) in removed {
            let key = self.key(name, &labels);
            self.series.remove(&key).expect("a member has a series");
            self.add_event(&key, Event::Expired);
        }
    }
}

/// Returns the text of a label value.
fn label_text<L: LabelEnum>(label: L) -> &'static str {
    L::VALUES[label.index()]
}
