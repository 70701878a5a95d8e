//! Logs the selectors of a [`Filter`] that match no series, which are probably misspelled, and
//! those that cannot be followed exactly.

use super::filter::Filter;
use super::members::metric_name;
use super::selector::Selector;
use crate::Snapshot;
use crate::logging::{Level, log_message};
use std::collections::HashSet;
use std::time::Duration;
use tachometer_model::snapshot::SnapshotExt as _;

/// How long a selector may match nothing. Many series are registered shortly after the start.
const GRACE: Duration = Duration::from_secs(30);

/// The selectors that have matched no series yet. Each is logged once: after [`GRACE`], or when the
/// export ends earlier.
#[derive(Debug)]
pub(super) struct Unmatched {
    /// Each selector with its setting, and a label that it drops or tests.
    selectors: Vec<(Selector, &'static str, Option<String>)>,
    filter: Filter,
    /// The histograms for which unselected buckets have been logged.
    logged_histograms: HashSet<String>,
    /// The start of the export on the engine's monotonic clock.
    started_at: Duration,
    /// The ID of the last layout that was searched.
    layout_id: Option<u64>,
}

impl Unmatched {
    pub(super) fn new(filter: &Filter, started_at: Duration) -> Unmatched {
        let mut selectors = Vec::new();
        for (setting, list) in [("keep", &filter.keep), ("drop", &filter.drop)] {
            for selector in list {
                let mut labels = Vec::from_iter(selector.optional_labels());
                labels.sort();
                labels.dedup();
                let labels = labels.into_iter().map(|label| Some(label.to_owned()));
                let labels = [None].into_iter().chain(labels);
                selectors.extend(labels.map(|label| (selector.clone(), setting, label)));
            }
        }
        let labels = filter.drop_labels.iter().cloned();
        let labels = labels.map(|(label, selector)| (selector, "drop_labels", Some(label)));
        Unmatched {
            selectors: selectors.into_iter().chain(labels).collect(),
            filter: filter.clone(),
            logged_histograms: HashSet::new(),
            started_at,
            layout_id: None,
        }
    }

    pub(super) fn update(&mut self, snapshot: &Snapshot) {
        let layout = &snapshot.columns().layout;
        if self.layout_id.replace(layout.id) != Some(layout.id) {
            self.selectors.retain(|(selector, _, label)| {
                !selector.matches_in(layout, label.as_deref(), &self.filter.added_labels)
            });
            for family in &layout.families {
                if self.filter.exports_unselected_buckets(layout, family)
                    && let name = metric_name(layout, family)
                    && self.logged_histograms.insert(name.to_owned())
                {
                    let message = format!(
                        "{}: `keep` selects the buckets of only some series of `{name}`, but all \
                         its exported series have buckets; select `{name}_count` and `{name}_sum` \
                         with the same labels as the buckets, or drop `{name}_bucket`",
                        self.filter.export
                    );
                    log_message(Level::Warn, message);
                }
            }
        }
        if snapshot.elapsed().saturating_sub(self.started_at) >= GRACE {
            self.log();
        }
    }

    /// Logs and forgets the selectors, unless no snapshot has been searched.
    pub(super) fn log(&mut self) {
        if self.layout_id.is_none() {
            return;
        }
        // A selector that matches nothing is not logged again for each of its labels.
        let mut unmatched = None;
        for (Selector { text, .. }, setting, label) in self.selectors.drain(..) {
            let key = Some((text.clone(), setting));
            if key == unmatched {
                continue;
            } else if label.is_none() {
                unmatched = key;
            }
            let label = label.map_or(String::new(), |label| format!(" with the label `{label}`"));
            let message = format!(
                "{}: `{text}` in `{setting}` has matched no series{label} so far; check the \
                 selector, unless such series appear later",
                self.filter.export
            );
            log_message(Level::Warn, message);
        }
    }
}

impl Drop for Unmatched {
    fn drop(&mut self) {
        self.log();
    }
}
