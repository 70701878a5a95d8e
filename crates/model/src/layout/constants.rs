//! Adds constant labels, which an engine or a reader attaches to every series, to the series of a
//! layout.

use super::Labels;
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};

/// Adds constant labels to label sets. Clones of the same set share one result.
#[derive(Debug)]
pub struct ConstantLabels<'a> {
    constant: &'a Labels,
    /// The results of [`ConstantLabels::extend`], keyed by the address of the input set. The
    /// address is not reused, because the result keeps the input alive.
    extended: HashMap<usize, Labels, RandomState>,
    /// The results of [`ConstantLabels::extend_in`], keyed by the addresses of both input sets.
    extended_in_scope: HashMap<[usize; 2], Labels, RandomState>,
    /// Whether [`ConstantLabels::add`] has omitted the constant labels from a series.
    pub has_collisions: bool,
}

impl<'a> ConstantLabels<'a> {
    /// Creates an instance that adds the labels in `constant`.
    pub fn new(constant: &'a Labels) -> Self {
        let (extended, extended_in_scope) = Default::default();
        ConstantLabels { constant, extended, extended_in_scope, has_collisions: false }
    }

    /// Returns `true` if any set has a label with the same name as a constant label. Only then can
    /// two series have equal labels once the constant labels are added.
    pub fn can_collide<'l>(&self, mut series_labels: impl Iterator<Item = &'l Labels>) -> bool {
        !self.constant.is_empty() && series_labels.any(|series_labels| self.overlaps(series_labels))
    }

    fn overlaps(&self, series_labels: &Labels) -> bool {
        self.constant.iter().any(|(name, _)| series_labels.get(name).is_some())
    }

    /// Returns `series_labels` plus the constant labels whose names it lacks.
    pub fn extend(&mut self, series_labels: &Labels) -> Labels {
        if self.constant.is_empty() {
            return series_labels.clone();
        }
        if let Some(cached) = self.extended.get(&series_labels.address()) {
            return cached.clone();
        }
        let missing = self.constant.iter().filter(|(name, _)| series_labels.get(name).is_none());
        let extended = if self.overlaps(series_labels) {
            series_labels.union(&missing.cloned().collect())
        } else {
            series_labels.union(self.constant)
        };
        // The result does not keep an empty input alive, so that input's address could be reused.
        if !series_labels.is_empty() {
            self.extended.insert(series_labels.address(), extended.clone());
        }
        extended
    }

    /// Like [`ConstantLabels::extend`], for a series that has `labels` and the labels of the
    /// `scope` that it was registered in. The constant labels are added to `scope` only once for
    /// all of its series, so each result usually takes one allocation.
    pub fn extend_in(&mut self, scope: Option<&Labels>, labels: &Labels) -> Labels {
        let Some(scope) = scope.filter(|scope| !scope.is_empty()) else {
            return self.extend(labels);
        };
        if labels.is_empty() {
            return self.extend(scope);
        }
        let key = [scope.address(), labels.address()];
        if let Some(cached) = self.extended_in_scope.get(&key) {
            return cached.clone();
        }
        let extended = if self.overlaps(labels) {
            self.extend(&scope.union(labels))
        } else {
            self.extend(scope).union(labels)
        };
        self.extended_in_scope.insert(key, extended.clone());
        extended
    }

    /// Adds the constant labels to each series of a family. A series that would then have the same
    /// labels as another is left unchanged, because a scrape response must not contain duplicates.
    pub fn add<'l>(
        &mut self,
        series_labels: impl Iterator<Item = &'l Labels> + Clone,
    ) -> Vec<Labels> {
        let results: Vec<Labels> =
            series_labels.clone().map(|labels| self.extend(labels)).collect();
        let gained_every_constant = |(original, extended): (&Labels, &Labels)| {
            original.len() + self.constant.len() == extended.len()
        };
        if self.constant.is_empty()
            || series_labels.clone().zip(&results).all(gained_every_constant)
        {
            return results;
        }

        // If two series collide, the later one falls back to its original labels. A series that
        // gained no label has nothing to fall back to, so its labels are reserved first.
        let unchanged =
            series_labels.clone().zip(&results).filter(|(original, extended)| original == extended);
        let mut used_sets: HashSet<Labels> =
            unchanged.map(|(_, extended)| extended.clone()).collect();
        let resolve_collision = |(original, extended): (&Labels, Labels)| {
            if *original == extended || used_sets.insert(extended.clone()) {
                extended
            } else {
                self.has_collisions = true;
                original.clone()
            }
        };
        series_labels.zip(results).map(resolve_collision).collect()
    }
}
