//! Observable instruments, whose callbacks run before each snapshot. As in the OpenTelemetry SDK,
//! only the series that the callbacks observed in that run are exported.
//!
//! Building an instrument again adds the new callbacks to the existing instrument. If several
//! callbacks of one meter observe the same attributes, the newest callback wins.

use super::observation::{Observation, Reporter, Total};
use crate::registrar::{Labels, Registrar};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{AsyncInstrument, Callback};
use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Once};
use tachometer_engine::Kind;
use tachometer_engine::adapter::{add_weak_collector, attached};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::external::{ExternalValue, Origin, SeriesKey, Table};
use tachometer_support::sync::{Busy, ForkLock};

/// While an instrument has more callbacks than this, it drops superseded callbacks. A callback is
/// superseded if newer callbacks have overwritten all of its observations.
const RETAINED_CALLBACKS: usize = 64;

/// The most callbacks that an instrument holds, including those added since the last snapshot.
const MAX_CALLBACKS: usize = 16_384;

/// A callback whose number type is erased. The second argument is the callback's own position in
/// the instrument's list of callbacks.
type AnyCallback = Arc<dyn Fn(&ObservableInstrument, usize) + Send + Sync>;

/// One observable instrument, shared by all providers of a registry's scope.
pub(super) struct ObservableInstrument {
    registrar: Arc<Registrar>,
    kind: Kind,
    name: Cow<'static, str>,
    /// Ensures that the collector, which calls `collect` before each snapshot, is added only once.
    register_collector: Once,
    /// Ensures that the warning about superseded callbacks is logged only once.
    warn_superseded: Once,
    callbacks: ForkLock<Callbacks>,
    observations: ForkLock<Observations>,
    /// For a counter, the total of each series in the last snapshot.
    totals: ForkLock<HashMap<Labels, Total>>,
    /// The exported series, whose values are replaced before each snapshot.
    table: ForkLock<Table>,
}

#[derive(Default)]
struct Callbacks {
    /// The callbacks that have run before, oldest first. They run from a copy of the list,
    /// because a callback may build instruments or fork.
    active: Vec<AnyCallback>,
    /// The callbacks added since the last snapshot, oldest first.
    added: VecDeque<AnyCallback>,
}

/// The observations for the next snapshot.
#[derive(Default)]
struct Observations {
    /// The observations of each series, at most one per meter.
    values: HashMap<Labels, Vec<Observation>>,
    /// For each callback, the number of its observations that are still in `values`. `None` if the
    /// callback observed nothing, and `Some(0)` if it is superseded.
    live_counts: Vec<Option<usize>>,
}

impl ObservableInstrument {
    /// Adds `callbacks` to the instrument `name`, which is created if it is new.
    pub(super) fn register<T: 'static>(
        registrar: &Arc<Registrar>,
        kind: Kind,
        name: Cow<'static, str>,
        reporter: Reporter,
        callbacks: Vec<Callback<T>>,
        to_f64: fn(T) -> f64,
    ) {
        let Some(registry) = registrar.registry.upgrade() else { return };
        let key = format!("{} {}", kind.name(), registrar.normalized_name(&name));
        let instrument = attached(&registry, &key, || ObservableInstrument {
            registrar: registrar.clone(),
            kind,
            name,
            register_collector: Once::new(),
            warn_superseded: Once::new(),
            callbacks: ForkLock::default(),
            observations: ForkLock::default(),
            totals: ForkLock::default(),
            table: ForkLock::new(Table::new(&registry, Origin::Observed)),
        });
        for callback in callbacks {
            instrument.add(Arc::new(move |instrument, position| {
                callback(&Observer { instrument, reporter, position, to_f64 });
            }));
        }
        let _no_fork = Busy::enter();
        instrument
            .register_collector
            .call_once(|| _ = add_weak_collector(&registry, &instrument, Self::collect));
    }

    /// Adds a callback. Beyond `MAX_CALLBACKS`, drops the oldest callback that has not run yet.
    fn add(&self, callback: AnyCallback) {
        let mut callbacks = self.callbacks.lock();
        callbacks.added.push_back(callback);
        if callbacks.active.len() + callbacks.added.len() > MAX_CALLBACKS {
            let _oldest = callbacks.added.pop_front();
            // Unlock before the callback is dropped, because its destructor may build instruments.
            drop(callbacks);
            self.registrar.refused.limit.inc();
        }
    }

    /// Runs the callbacks and publishes what they observe.
    fn collect(&self) {
        let mut callbacks = {
            let Callbacks { active, added } = &mut *self.callbacks.lock();
            active.extend(std::mem::take(added));
            active.clone()
        };
        // A forked child may have inherited the observations of an unfinished run.
        *self.observations.lock() =
            Observations { values: HashMap::new(), live_counts: vec![None; callbacks.len()] };
        let mut panic = None;
        for (position, callback) in callbacks.iter().enumerate() {
            // Catch a panic, so that the other callbacks still run. The panic is resumed below, so
            // that the engine counts it.
            panic = catch_unwind(AssertUnwindSafe(|| callback(self, position))).err().or(panic);
        }
        let Observations { values, live_counts } = std::mem::take(&mut *self.observations.lock());
        self.drop_superseded(&mut callbacks, &live_counts);
        // Drop the superseded callbacks after unlocking; see `add`.
        std::mem::swap(&mut self.callbacks.lock().active, &mut callbacks);
        drop(callbacks);
        self.publish(&self.combine(values));
        if let Some(panic) = panic {
            resume_unwind(panic);
        }
    }

    /// Drops superseded callbacks, oldest first, while there are more than `RETAINED_CALLBACKS`.
    /// This bounds the memory and time of an instrument that is built repeatedly.
    fn drop_superseded(&self, callbacks: &mut Vec<AnyCallback>, live_counts: &[Option<usize>]) {
        let initial_len = callbacks.len();
        let mut excess = initial_len.saturating_sub(RETAINED_CALLBACKS);
        let mut live_counts = live_counts.iter();
        callbacks.retain(|_| {
            let is_dropped = live_counts.next() == Some(&Some(0)) && excess > 0;
            excess -= usize::from(is_dropped);
            !is_dropped
        });
        if callbacks.len() < initial_len {
            let _no_fork = Busy::enter();
            self.warn_superseded.call_once(|| {
                let message = format!(
                    "the observable instrument {:?} has more than {RETAINED_CALLBACKS} callbacks, \
                     so those that newer callbacks have superseded are dropped; build the \
                     instrument only once",
                    self.name
                );
                log_message(Level::Warn, message);
            });
        }
    }

    /// Returns the value of each series over all meters.
    fn combine(&self, observed: HashMap<Labels, Vec<Observation>>) -> Vec<(Labels, f64)> {
        let mut totals = self.totals.lock();
        totals.retain(|labels, _| observed.contains_key(labels));
        let mut values = Vec::with_capacity(observed.len());
        for (labels, observations) in observed {
            let value: f64 = if self.kind == Kind::Gauge {
                observations.iter().map(|observation| observation.value).sum()
            } else {
                totals.entry(labels.clone()).or_default().update(&observations)
            };
            values.push((labels, value));
        }
        values
    }

    fn publish(&self, observations: &[(Labels, f64)]) {
        // Reserve the metric's name only if there is a series to export.
        let is_empty = observations.is_empty();
        let definition =
            if is_empty { None } else { self.registrar.reserve_definition(self.kind, &self.name) };
        let refusals = self.table.lock().update(|update| {
            let Some(definition) = &definition else { return };
            for (labels, value) in observations {
                let key = SeriesKey::new("", labels);
                let value = ExternalValue::Number(*value);
                update.set(key, self.kind, value, || (definition.clone(), labels.clone()));
            }
        });
        let refused = if definition.is_some() { refusals.len() } else { observations.len() };
        self.registrar.refused.conflict.add(refused as u64);
    }
}

/// The observer that is passed to one callback.
struct Observer<'a, T> {
    instrument: &'a ObservableInstrument,
    reporter: Reporter,
    position: usize,
    to_f64: fn(T) -> f64,
}

impl<T> AsyncInstrument<T> for Observer<'_, T> {
    fn observe(&self, value: T, attributes: &[KeyValue]) {
        let ObservableInstrument { registrar, kind, observations, .. } = self.instrument;
        let values: Vec<_> = attributes.iter().map(|pair| pair.value.as_str()).collect();
        let keys = attributes.iter().map(|pair| pair.key.as_str());
        let labels =
            registrar.sanitized_labels(*kind, keys.zip(values.iter().map(|value| &**value)));
        let Observations { values, live_counts } = &mut *observations.lock();
        if values.len() >= registrar.limit() && !values.contains_key(&labels) {
            return registrar.refused.limit.inc();
        }
        *live_counts[self.position].get_or_insert(0) += 1;
        let (reporter, position) = (self.reporter, self.position);
        let series = values.entry(labels).or_default();
        series.retain(|earlier| {
            if !reporter.replaces(earlier.reporter) {
                return true;
            }
            live_counts[earlier.position] = live_counts[earlier.position].map(|count| count - 1);
            if earlier.reporter.meter != reporter.meter {
                registrar.refused.conflict.inc();
            }
            false
        });
        series.push(Observation { reporter, position, value: (self.to_f64)(value) });
    }
}
