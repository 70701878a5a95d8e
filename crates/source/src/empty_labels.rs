//! Removes labels with an empty value from samples, and adds up series that differed only in such
//! labels.
//!
//! `requests{user=""}` and `requests` are one series in the Prometheus data model, but some
//! exporters report both. A series that is repeated with exactly the same labels is a duplicate. It
//! is kept as a separate series, so that it is reported when the samples are published.

use super::{Sample, SampleFamily, SampleKind, SampleValue, Samples};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

impl Samples {
    /// Removes empty labels and merges series, as described in the [module documentation](self).
    pub(super) fn remove_empty_labels(&mut self) {
        let has_empty = |sample: &Sample| sample.labels.iter().any(|(_, value)| value.is_empty());
        for family in &mut self.families {
            if family.series.iter().any(has_empty) {
                merge_series(family);
            }
        }
    }
}

/// Removes the empty labels of each series. If an earlier series then has the same labels, adds the
/// value to that series.
fn merge_series(family: &mut SampleFamily) {
    let mut original_labels = HashSet::new();
    // For each set of non-empty labels, the index of its first series in `family.series`.
    let mut positions = HashMap::new();
    for mut sample in std::mem::take(&mut family.series) {
        let is_duplicate = !original_labels.insert(sample.labels.clone());
        sample.labels.retain(|(_, value)| !value.is_empty());
        let position = *positions.entry(sample.labels.clone()).or_insert(family.series.len());
        let is_merged = !is_duplicate
            && position < family.series.len()
            && try_add(family.kind, &mut family.series[position].value, &sample.value);
        if !is_merged {
            family.series.push(sample);
        }
    }
}

/// Adds `addend` to `total`. Returns `false`, and changes nothing, if the values cannot be summed,
/// as with summaries or different bucket bounds.
fn try_add(kind: SampleKind, total: &mut SampleValue, addend: &SampleValue) -> bool {
    match (total, addend) {
        (SampleValue::Number(total), SampleValue::Number(addend)) => {
            // Info metrics and states are 0 or 1, so combine them with `max` instead of adding.
            let is_flag = matches!(kind, SampleKind::Info | SampleKind::StateSet);
            *total = if is_flag { total.max(*addend) } else { *total + addend };
            true
        }
        (SampleValue::Hdr(total), SampleValue::Hdr(addend)) => {
            Arc::make_mut(total).merge(addend).is_ok()
        }
        (SampleValue::Classic(total), SampleValue::Classic(addend)) => {
            let bound = |bucket: &(f64, f64)| bucket.0;
            if !total.buckets.iter().map(bound).eq(addend.buckets.iter().map(bound)) {
                return false;
            }
            for ((_, total_count), (_, count)) in total.buckets.iter_mut().zip(&addend.buckets) {
                *total_count += count;
            }
            total.count += addend.count;
            total.sum = total.sum.zip(addend.sum).map(|(total, addend)| total + addend);
            true
        }
        _ => false,
    }
}
