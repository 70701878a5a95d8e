//! Registers float metrics, and reads them before each snapshot.

use super::bounds::Bounds;
use super::handles::{FloatCounter, FloatFamily, FloatHistogram, FloatMetric, Series};
use super::map::LabelMap;
use super::removed::{Removed, Shown};
use crate::adapter::{add_collector_of, attached, configured_family_limit};
use crate::external::Publisher;
use crate::external::{CollectedFamily, LabelPairs};
use crate::limits::MAX_BUCKETS;
use crate::registry::checked_labels;
use crate::{Buckets, Definition, Error, Kind, MetricBuilder};
use std::any::Any;
use std::sync::{Arc, Once, OnceLock};
use tachometer_kernel::locks;

/// What a registry keeps of one registration.
struct Registered {
    /// What a second registration must agree with.
    description: String,
    /// A [`FloatFamily`].
    family: Box<dyn Any + Send + Sync>,
    /// See [`FloatFamily::read`]. The argument is `true` for the last call.
    read: Box<dyn Fn(bool) -> Vec<CollectedFamily> + Send + Sync>,
    publisher: Publisher,
    hooked: Once,
}

/// This runs when the scope is unregistered.
impl Drop for Registered {
    fn drop(&mut self) {
        self.publisher.end(|| (self.read)(true));
    }
}

impl MetricBuilder<'_> {
    /// Registers a counter of `f64` values.
    ///
    /// # Errors
    /// Returns an error if a name is invalid, or the metric is already registered with a different definition. Float metrics take
    /// values in the exported unit and do not expire, so it is also an error to set a scaled unit, a precision, buckets or an expiry.
    pub fn float_counter(self) -> Result<FloatCounter, Error> {
        Ok(self.limit(1).float_counter_family(&[])?.at(&[""; 0]))
    }

    /// Registers a histogram of `f64` values with the given inclusive upper bounds. `+Inf` is implied.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::float_counter`], or an error if the bounds are not finite and ascending.
    pub fn float_histogram(self, bounds: &[f64]) -> Result<FloatHistogram, Error> {
        Ok(self.limit(1).float_histogram_family(&[], bounds)?.at(&[""; 0]))
    }

    /// Registers a family of float counters with the label names `keys`.
    ///
    /// # Errors
    /// See [`MetricBuilder::float_counter`].
    pub fn float_counter_family(self, keys: &[&str]) -> Result<FloatFamily<FloatCounter>, Error> {
        self.float_family(Kind::Counter, keys, &[])
    }

    /// Registers a family of float histograms with the label names `keys`.
    ///
    /// # Errors
    /// See [`MetricBuilder::float_histogram`].
    pub fn float_histogram_family(
        self,
        keys: &[&str],
        bounds: &[f64],
    ) -> Result<FloatFamily<FloatHistogram>, Error> {
        self.float_family(Kind::Histogram, keys, bounds)
    }

    fn float_family<M: FloatMetric>(
        mut self,
        kind: Kind,
        keys: &[&str],
        bounds: &[f64],
    ) -> Result<FloatFamily<M>, Error> {
        let (registry, definition) = (self.registry, self.take_definition(kind));
        self.check_float(&definition, keys, bounds)?;
        let description = format!(
            "float {} {:?}, labels {keys:?}, bounds {bounds:?}, help {:?}",
            kind.name(),
            definition.name,
            definition.help
        );
        let conflict = |existing| Error::Conflict { existing, refused: description.clone() };
        let native = {
            let _setup = locks::setup();
            let tables = registry.inner.lock();
            let family = tables.families.get(&definition.name).filter(|family| !family.outside);
            family.map(|family| family.definition.to_string())
        };
        native.map_or(Ok(()), |existing| Err(conflict(existing)))?;

        let constant = checked_labels(self.labels, kind)?.to_vec();
        let registered = attached(registry, &format!("{}{constant:?}", definition.name), || {
            let removed = Arc::new(Removed::new(registry.downgrade()));
            let family = FloatFamily::<M>(Arc::new(Series {
                name: definition.name.clone(),
                width: keys.len(),
                limit: self.options.limit.unwrap_or_else(|| configured_family_limit(registry)),
                bounds: Arc::new(Bounds::new(bounds)),
                by_values: LabelMap::default(),
                overflow: OnceLock::new(),
                removed: Arc::downgrade(&removed),
            }));
            let keys: Vec<_> = keys.iter().map(|&key| key.to_owned()).collect();
            Registered {
                description: description.clone(),
                family: Box::new(family.clone()),
                read: Box::new(move |is_last| {
                    let shown = removed.next(&family.0.by_values, is_last);
                    family.read(&shown, &definition.help, &constant, &keys)
                }),
                publisher: Publisher::new(registry),
                hooked: Once::new(),
            }
        });
        registered.hooked.call_once(|| {
            add_collector_of(registry, &registered, |it| {
                (it.read)(false).into_iter().for_each(|state| it.publisher.publish(&[state]));
            });
        });
        let family =
            registered.family.downcast_ref().filter(|_| registered.description == description);
        family.cloned().ok_or_else(|| conflict(registered.description.clone()))
    }

    fn check_float(
        &self,
        definition: &Definition,
        keys: &[&str],
        bounds: &[f64],
    ) -> Result<(), Error> {
        definition.check()?;
        let overflow = (!keys.is_empty()).then_some(&OVERFLOW);
        let variable = keys.iter().chain(overflow).map(|&key| (key.to_owned(), String::new()));
        let constant = self.registry.constant_labels().iter().chain(&self.labels).cloned();
        checked_labels(constant.chain(variable).collect(), definition.kind)?;

        let options = &self.options;
        let ascend = bounds.iter().all(|it| it.is_finite()) && bounds.is_sorted_by(|a, b| a < b);
        let rules = [
            ("unit", options.unit.divisor() == 1, "takes values in the exported unit"),
            ("precision", options.precision.is_none(), "has no precision setting"),
            ("buckets", options.buckets == Buckets::Auto, "takes its bounds as an argument"),
            ("expire_after", options.expire_after.is_none(), "does not expire; use `remove`"),
            ("limit", options.limit != Some(0), "needs a limit of at least one series"),
            ("buckets", ascend, "needs finite bounds in strictly ascending order"),
            ("buckets", bounds.len() <= MAX_BUCKETS, "has more bounds than `limits::MAX_BUCKETS`"),
        ];
        match rules.into_iter().find(|(_, holds, _)| !holds) {
            Some((setting, _, rule)) => {
                let reason = format!("the float metric {:?} {rule}", definition.name);
                Err(Error::InvalidSetting { setting, reason })
            }
            None => Ok(()),
        }
    }
}

/// The label of the series that stands for all which a family refuses.
const OVERFLOW: &str = "overflow";

impl<M: FloatMetric> FloatFamily<M> {
    /// Returns the states to publish, in order. The last one has the current values. If a series has a successor, the state before
    /// that has neither, so that the successor is a new series.
    fn read(
        &self,
        shown: &[Shown<M>],
        help: &str,
        constant: &LabelPairs,
        keys: &[String],
    ) -> Vec<CollectedFamily> {
        let read = |one: &Shown<M>| {
            let own = keys.iter().cloned().zip(one.values.iter().cloned());
            (constant.iter().cloned().chain(own).collect(), M::read(&one.metrics))
        };
        let family =
            |series| CollectedFamily { name: self.0.name.clone(), help: help.to_owned(), series };
        let mut series: Vec<_> = shown.iter().filter(|one| !one.is_successor).map(read).collect();
        series.extend(self.0.overflow.get().map(|metric| {
            let own = (OVERFLOW.to_owned(), "true".to_owned());
            ([&constant[..], &[own]].concat(), M::read(std::slice::from_ref(metric)))
        }));
        let mut successors = shown.iter().filter(|one| one.is_successor).peekable();
        let before = successors.peek().map(|_| series.clone());
        series.extend(successors.map(read));
        before.into_iter().chain([series]).map(family).collect()
    }
}
