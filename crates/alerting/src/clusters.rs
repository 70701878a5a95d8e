//! What the engine finds out about the nodes before it evaluates the built-in rules: the roles of
//! their labels, and whose samples have stopped.
//!
//! A node that pushes leaves no staleness marker when it dies. Its windows become empty, which an
//! expression cannot tell from a recovery. So a page does not end while none of its nodes is heard.

use crate::rules::{Alert, OwnSeries, Rules};
use std::collections::{BTreeSet, HashMap, HashSet};
use tachometer_diagnosis::{SHORTEST_INTERVAL, Verdict, is_reviewed};
use tachometer_query::bound::{Bind, Reading};
use tachometer_query::{Labels, QueryError, Source};

/// After so many scrape intervals without a sample, the shortest window is about to have no rate.
const UNHEARD_INTERVALS: f64 = 2.0;
/// For so many intervals after its series has ended, a replica stays unheard. `RaftClusterDown` has
/// fired by then.
const HANDOVER_INTERVALS: f64 = 4.0;

/// Which replicas have recent samples.
#[derive(Debug, Default)]
pub(crate) struct Hearing {
    heard: Vec<Labels>,
    /// The others, each with the Unix time in seconds at which it is forgotten.
    unheard: HashMap<Labels, f64>,
}

impl Hearing {
    fn update(
        &mut self,
        verdict: &mut Verdict,
        reading: &mut Reading<'_>,
    ) -> Result<(), QueryError> {
        let now = reading.now_ms as f64 / 1e3;
        self.unheard.retain(|_, until| now <= *until);
        let times = verdict.sample_times(reading)?;
        let mut interval = 0.0;
        if times.iter().any(|(_, time)| now - time > UNHEARD_INTERVALS * SHORTEST_INTERVAL) {
            interval = verdict.scrape_interval(reading)?;
        }
        self.heard.clear();
        for (replica, time) in times {
            if interval > 0.0 && now - time > UNHEARD_INTERVALS * interval {
                self.unheard.insert(replica, now + HANDOVER_INTERVALS * interval);
            } else {
                self.unheard.remove(&replica);
                self.heard.push(replica);
            }
        }
        Ok(())
    }

    /// Returns the labels of the `alerts` that have replicas, of which none is heard.
    pub(crate) fn unheard(&self, alerts: &[&Alert]) -> HashSet<Labels> {
        if self.unheard.is_empty() || alerts.is_empty() {
            return HashSet::new();
        }
        let mut names = BTreeSet::new();
        for alert in alerts {
            names.extend(alert.labels.iter().map(|(name, _)| name));
        }
        let heard = OwnSeries::new(self.heard.iter().cloned(), &names);
        let unheard = OwnSeries::new(self.unheard.keys().cloned(), &names);
        let all = alerts.iter().map(|alert| &alert.labels);
        all.filter(|labels| unheard.has(labels) && !heard.has(labels)).cloned().collect()
    }
}

impl Rules {
    /// Reloads the built-in rules if the roster has found other roles for labels. While one of them
    /// pages, this also updates the [`Hearing`].
    pub(crate) fn follow_nodes(
        &mut self,
        now_ms: i64,
        source: &dyn Source,
        bind: Option<&dyn Bind>,
    ) {
        if !self.iter().any(|(group, rule, _)| group.is_from_bundle && is_reviewed(&rule.name)) {
            self.hearing = Hearing::default();
            return;
        }
        let has_page = self.iter().any(|(group, rule, state)| {
            group.is_from_bundle && state.alerts.values().any(Alert::is_active) && rule.pages()
        });
        let (budget, settings) = (&mut self.binding_budget, &self.settings.query);
        let reading = &mut Reading { source, bind, budget, now_ms, settings };
        self.verdict.review(reading);
        if has_page {
            // The rules read the same series, so they report an error and keep their alerts.
            let _ = self.hearing.update(&mut self.verdict, reading);
        } else {
            self.hearing = Hearing::default();
        }
        if self.roles != *self.verdict.roles() {
            self.roles = self.verdict.roles().clone();
            self.replace(self.files());
        }
    }
}
