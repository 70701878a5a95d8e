//! Decides how the series of a gauge are combined, both over a dropped label and in the remainder
//! of [`Worst`]. The two differ only for a gauge about which nothing is known.

use super::members::{is_distribution, is_peak};
use super::rules::accumulates;
use crate::registry::combinations::Combinations;
use crate::worst::Worst;
use crate::{Combine, Kind};
use tachometer_model::layout::{FamilyLayout, Layout};

/// The series that are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Over {
    /// Those that differ only in labels that are dropped.
    DroppedLabels,
    /// Those of the groups in the remainder.
    Groups,
}

/// What is known about the gauges of one layout.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gauges<'a> {
    pub(super) layout: &'a Layout,
    pub(super) declared: &'a Combinations,
    pub(super) worst: Option<&'a Worst>,
}

impl Gauges<'_> {
    /// Returns how the series of `family` are combined, unless they are quantiles.
    pub(super) fn combination(self, family: &FamilyLayout, over: Over) -> Combine {
        if accumulates(family) {
            return Combine::Sum;
        }
        let (name, kind) = (family.definition.name.as_str(), family.definition.kind);
        let configured = self.worst.and_then(|worst| worst.combination(name));
        let known = configured.or_else(|| self.declared.get(name).copied());
        match (known.or_else(|| self.of_extreme(family, over)), over) {
            // A remainder has the type of its metric, and these allow only the values 0 and 1.
            (Some(Combine::Sum), Over::Groups) if matches!(kind, Kind::Info | Kind::StateSet) => {
                Combine::Max
            }
            (Some(how), _) => how,
            // An age, a lag or a timestamp.
            _ if kind == Kind::Gauge && name.ends_with("_seconds") => Combine::Max,
            (None, Over::DroppedLabels) => Combine::Sum,
            _ if name.ends_with("_min") => Combine::Min,
            _ if kind == Kind::UpDownCounter || name.ends_with("_bytes") => Combine::Sum,
            _ => Combine::Max,
        }
    }

    /// If `family` is the `_min` or `_max` of another metric, returns the combination with which it
    /// remains a bound of that metric.
    fn of_extreme(self, family: &FamilyLayout, over: Over) -> Option<Combine> {
        let (base, extreme) = match family.definition.name.rsplit_once('_')? {
            (base, "min") => (base, Combine::Min),
            (base, "max") => (base, Combine::Max),
            // The largest quantile of the parts is an upper bound of that of their sum.
            _ => return is_peak(self.layout, family).then_some(Combine::Max),
        };
        match self.layout.family(base).filter(|base| base.definition.kind == Kind::Gauge) {
            Some(gauge) if self.combination(gauge, over) == Combine::Sum => Some(Combine::Sum),
            Some(_) => Some(extreme),
            None => (is_peak(self.layout, family) || is_distribution(self.layout, base))
                .then_some(extreme),
        }
    }
}
