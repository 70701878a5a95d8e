//! Decides which label sets of a metric get a series, and what becomes of the others.
//!
//! A label set can be beyond the limit at first, and fit later. If its value rises and falls, a new
//! series would get the decrements of increments that it never had. So the *balance* of such a label
//! set is kept while it is not zero:
//!
//! | Updates beyond the limit | Once there is room | If a balance was forgotten |
//! |---|---|---|
//! | [Are dropped](BeyondLimit::Drop) | The series starts at its balance. | New series are NaN until they are set. |
//! | [Overflow](BeyondLimit::Overflow) | It overflows until its balance is zero. | New label sets overflow. |

use super::{LabelSlice, Labels};
use crate::cache::HASHER;
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher as _;
use std::sync::Arc;
use tachometer_engine::Kind;
use tachometer_engine::adapter::{FamilySize, GaugeChange, Watch};
use tachometer_engine::limits::{MAX_LABELS, MAX_OVERFLOW_SERIES};

/// The most balances that are kept for one metric.
const MAX_BALANCES: usize = 10_000;

/// What becomes of the updates for label sets beyond a metric's limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum BeyondLimit {
    /// They add up in a series with the label `overflow="true"`.
    Overflow,
    /// They are dropped, because they would overwrite each other.
    Drop,
}

impl BeyondLimit {
    /// Returns the rule for a metric of `kind`, which may be set if it is a gauge.
    pub(crate) const fn of(kind: Kind) -> BeyondLimit {
        if matches!(kind, Kind::Gauge) { BeyondLimit::Drop } else { BeyondLimit::Overflow }
    }
}

/// The label sets of one metric.
#[derive(Debug, Default)]
pub(super) struct MetricSeries {
    /// The series that count towards the limit.
    pub(super) by_labels: HashMap<Arc<LabelSlice>, CountedSeries>,
    pub(super) size: FamilySize,
    /// By the hash of the labels.
    balances: HashMap<u64, f64>,
    has_forgotten_balance: bool,
    /// The labels that overflow series have kept.
    kept: HashSet<Labels>,
}

/// A series that counts towards its metric's limit until it expires or is unregistered.
#[derive(Debug)]
pub(super) struct CountedSeries {
    /// Tells the series from an earlier one with the same labels.
    pub(super) slot: usize,
    pub(super) _watch: Watch,
}

impl MetricSeries {
    pub(super) fn has_slot(&self, labels: &LabelSlice, slot: usize) -> bool {
        self.by_labels.get(labels).is_some_and(|counted| counted.slot == slot)
    }

    /// Returns whether there was such a series.
    pub(super) fn remove(&mut self, labels: &LabelSlice) -> bool {
        self.by_labels.remove(labels).inspect(|_| self.size.remove(labels)).is_some()
    }

    /// Whether `labels` get no series of their own.
    pub(super) fn is_beyond(
        &self,
        limit: Option<usize>,
        labels: &LabelSlice,
        rule: BeyondLimit,
    ) -> bool {
        let may_have_balance =
            || self.has_forgotten_balance || self.balances.contains_key(&HASHER.hash_one(labels));
        !self.by_labels.contains_key(labels)
            && (self.size.is_full(limit) || rule == BeyondLimit::Overflow && may_have_balance())
    }

    pub(super) fn change_balance(&mut self, labels: &LabelSlice, change: GaugeChange) {
        let hash = HASHER.hash_one(labels);
        let before = self.balances.remove(&hash).unwrap_or(self.default_balance());
        let balance = f64::from_bits(change.apply(before.to_bits()));
        if balance == 0.0 {
            return;
        }
        if self.balances.len() < MAX_BALANCES {
            self.balances.insert(hash, balance);
        } else {
            self.has_forgotten_balance = true;
        }
    }

    /// Returns the value at which the new series of `labels` starts.
    pub(super) fn take_balance(&mut self, labels: &LabelSlice) -> f64 {
        self.balances.remove(&HASHER.hash_one(labels)).unwrap_or(self.default_balance())
    }

    fn default_balance(&self) -> f64 {
        if self.has_forgotten_balance { f64::NAN } else { 0.0 }
    }

    /// Returns the labels of the overflow series that keeps the labels `kept`, or of the one that
    /// keeps none if there are too many.
    pub(super) fn overflow_labels(&mut self, mut kept: Labels) -> Labels {
        kept.retain(|(name, _)| name != "overflow");
        if !kept.is_empty() && !self.kept.contains(&kept) {
            if kept.len() < MAX_LABELS && self.kept.len() < MAX_OVERFLOW_SERIES {
                self.kept.insert(kept.clone());
            } else {
                kept.clear();
            }
        }
        kept.push(("overflow".to_owned(), "true".to_owned()));
        kept.sort_unstable();
        kept
    }
}
