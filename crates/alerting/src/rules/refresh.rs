//! Decides when the annotations of an active alert are expanded again. They always are when its state
//! changes, which is when it is sent.

use super::alert::{Alert, Results};
use std::collections::HashMap;
use tachometer_query::Labels;

/// The most alerts of a bundle's rule whose annotations are all expanded at each evaluation.
const FEW_ALERTS: usize = 24;
/// With more, a text is kept for this long, unless the value moves by more than [`MAX_CHANGE`] of it.
const MAX_AGE_MS: u64 = 60_000;
const MAX_CHANGE: f64 = 0.125;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refresh {
    /// At each evaluation, as in Prometheus.
    Always,
    /// Among many alerts, only if the value has moved, or the text is old.
    AsNeeded,
    /// Not in this evaluation, for lack of CPU time.
    Later,
}

/// The annotations of a rule's alerts without their diagnoses, with the value and the time from which they
/// were expanded. `None` while they are expanded each time.
#[derive(Debug, Default)]
pub(crate) struct KeptTexts(
    Option<HashMap<Labels, (Labels, f64, i64), foldhash::fast::RandomState>>,
);

/// A clone is empty, because copies of a rule's state are only read.
impl Clone for KeptTexts {
    fn clone(&self) -> KeptTexts {
        KeptTexts::default()
    }
}

impl KeptTexts {
    /// Begins an evaluation with these `results`.
    pub(crate) fn begin(&mut self, refresh: Refresh, results: &Results) {
        if refresh == Refresh::Always || results.len() <= FEW_ALERTS {
            self.0 = None;
            return;
        }
        let kept = self.0.get_or_insert_default();
        if kept.len() > results.len() {
            kept.retain(|labels, _| results.contains_key(labels));
        }
    }

    /// Returns the annotations of `alert`, if they still fit its value.
    pub(crate) fn get(&self, alert: &Alert, now_ms: i64) -> Option<&Labels> {
        let (annotations, value, time_ms) = self.0.as_ref()?.get(&alert.labels)?;
        let is_close = ((alert.value - value) / value).abs() <= MAX_CHANGE
            || alert.value.to_bits() == value.to_bits();
        (is_close && now_ms.abs_diff(*time_ms) < MAX_AGE_MS).then_some(annotations)
    }

    /// Keeps the annotations that were just expanded for `alert`.
    pub(crate) fn insert(&mut self, alert: &Alert, now_ms: i64) {
        if let Some(kept) = &mut self.0 {
            kept.insert(alert.labels.clone(), (alert.annotations.clone(), alert.value, now_ms));
        }
    }
}
