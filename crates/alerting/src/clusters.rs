//! Connects the rule engine to the diagnosis of Raft clusters and BFT chains.

use crate::built_in::{apply_roles, expected_latency, given_roles};
use crate::rules::{Alert, Diagnoser, GroupState, OwnSeries, RuleFile, RuleSettings, Rules};
use std::any::Any;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tachometer_catalogue::meaning::is_about_routes;
use tachometer_catalogue::served::raft_group_bundles;
use tachometer_diagnosis::{Roles, SHORTEST_INTERVAL, Verdict, is_diagnosed};
use tachometer_query::bound::Reading;
use tachometer_query::{Labels, QueryError};
use tachometer_support::late::{HANDOVER_INTERVALS, SILENT_INTERVALS};

/// A metric that exists wherever Raft groups share their series.
const SHARED_GROUPS: &str = "raft_groups_shares";

impl Rules {
    /// Creates a rule set from `files`, without evaluating it. To reload files later, use
    /// [`Rules::replace`].
    pub fn new(files: impl IntoIterator<Item = RuleFile>, settings: RuleSettings) -> Rules {
        Rules::with_diagnoser(files, settings, Box::new(Clusters::default()))
    }
}

/// Returns the names of the labels that separate clusters, according to the roster.
pub fn cluster_labels(rules: &Rules) -> Vec<String> {
    Clusters::of(rules).roles.clusters()
}

/// What is known about the clusters that a rule set watches.
#[derive(Debug, Default)]
pub(crate) struct Clusters {
    pub(crate) verdict: Verdict,
    /// The roles of labels that the built-in rules have.
    roles: Roles,
    /// The latency that the rules record.
    expected_latency: Option<Duration>,
    silent: SilentReplicas,
}

impl Clusters {
    /// Returns the diagnoser of `rules`, for the readers that need more of it than the engine does.
    pub(crate) fn of(rules: &Rules) -> &Clusters {
        let diagnoser: &dyn Any = &*rules.diagnoser;
        diagnoser.downcast_ref().expect("`Rules::new` is the only constructor")
    }
}

impl Diagnoser for Clusters {
    fn load(&mut self, groups: &mut [GroupState]) {
        for state in &mut *groups {
            state.written = apply_roles(Arc::make_mut(&mut state.group), &self.roles).map(Arc::new);
        }
        self.verdict.configure(given_roles(groups));
        self.expected_latency = expected_latency(groups);
    }

    /// Asks for a reload if the roster has found other roles for labels.
    fn prepare(&mut self, groups: &[GroupState], reading: &mut Reading<'_>) -> bool {
        let built_in = groups.iter().filter(|state| state.group.is_from_bundle);
        let mut rules = built_in.flat_map(|state| state.group.rules.iter().zip(&state.rules));
        if !rules.clone().any(|(rule, _)| is_diagnosed(&rule.name) || is_about_routes(&rule.name)) {
            self.silent = SilentReplicas::default();
            return false;
        }
        self.verdict.review(reading);
        if rules.any(|(rule, state)| state.alerts.values().any(Alert::is_active) && rule.pages()) {
            // The rules read the same series, so they report an error and keep their alerts.
            let _ = self.silent.update(&mut self.verdict, reading);
        } else {
            self.silent = SilentReplicas::default();
        }
        let has_new_roles = self.roles != *self.verdict.roles();
        if has_new_roles {
            self.roles = self.verdict.roles().clone();
        }
        has_new_roles
    }

    fn undecided(&self, alerts: &[&Alert]) -> HashSet<Labels> {
        self.silent.alerts_of(alerts)
    }

    fn annotate(&mut self, alerts: Vec<(&Labels, &mut Labels)>, reading: &mut Reading<'_>) {
        self.verdict.annotate(alerts, self.expected_latency, reading);
    }

    fn error(&self) -> Option<&str> {
        self.verdict.error()
    }

    fn binding_bytes(&self) -> usize {
        self.verdict.binding_bytes()
    }

    /// If groups share their series, a Raft metric may appear only in an incident.
    fn announced_by(&self, name: &str) -> Option<&'static str> {
        comes_with_promotion(name).then_some(SHARED_GROUPS)
    }

    #[cfg(feature = "history")]
    fn queries(&self, groups: &[GroupState]) -> Vec<tachometer_query::Query> {
        let mut rules = groups.iter().flat_map(|state| &state.group.rules);
        if !rules.any(|rule| rule.is_alert && tachometer_diagnosis::is_diagnosed(&rule.name)) {
            return Vec::new();
        }
        tachometer_diagnosis::evidence_queries().unwrap_or_default()
    }

    #[cfg(feature = "history")]
    fn set_lacks_series(&mut self, lacks_series: bool) {
        self.verdict.set_lacks_series(lacks_series);
    }

    #[cfg(feature = "history")]
    fn shortage_alert(&self) -> crate::rules::recipes::Recipe {
        (&tachometer_catalogue::unbundled::monitoring::history_too_small()).into()
    }
}

/// Whether a Raft group has the metric `name` once it is promoted.
fn comes_with_promotion(name: &str) -> bool {
    static NAMES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
        let bundles = raft_group_bundles();
        let series = bundles.iter().flat_map(|bundle| bundle.series());
        series.map(|series| series.full_name().to_owned()).collect()
    });
    name.starts_with("raft_") && NAMES.contains(name)
}

/// Which replicas have stopped sending samples.
///
/// A node that pushes leaves no staleness marker when it dies. Its windows become empty, which an
/// expression cannot tell from a recovery. So a page does not end while all of its nodes are silent.
#[derive(Debug, Default)]
struct SilentReplicas {
    /// The replicas that have recent samples.
    reporting: Vec<Labels>,
    /// The others, each with the Unix time in seconds at which it is forgotten.
    silent: HashMap<Labels, f64>,
}

impl SilentReplicas {
    fn update(
        &mut self,
        verdict: &mut Verdict,
        reading: &mut Reading<'_>,
    ) -> Result<(), QueryError> {
        let now = reading.now_ms as f64 / 1e3;
        self.silent.retain(|_, until| now <= *until);
        let times = verdict.sample_times(reading)?;
        let silent_after = |interval: f64| f64::from(SILENT_INTERVALS) * interval;
        let mut interval = 0.0;
        if times.iter().any(|(_, time)| now - time > silent_after(SHORTEST_INTERVAL)) {
            interval = verdict.scrape_interval(reading)?;
        }
        self.reporting.clear();
        for (replica, time) in times {
            if interval > 0.0 && now - time > silent_after(interval) {
                self.silent.insert(replica, now + f64::from(HANDOVER_INTERVALS) * interval);
            } else {
                self.silent.remove(&replica);
                self.reporting.push(replica);
            }
        }
        Ok(())
    }

    /// Returns the labels of the `alerts` that have replicas, all of which are silent.
    fn alerts_of(&self, alerts: &[&Alert]) -> HashSet<Labels> {
        if self.silent.is_empty() || alerts.is_empty() {
            return HashSet::new();
        }
        let mut names = BTreeSet::new();
        for alert in alerts {
            names.extend(alert.labels.iter().map(|(name, _)| name));
        }
        let reporting = OwnSeries::new(self.reporting.iter().cloned(), &names);
        let silent = OwnSeries::new(self.silent.keys().cloned(), &names);
        let all = alerts.iter().map(|alert| &alert.labels);
        all.filter(|labels| silent.has(labels) && !reporting.has(labels)).cloned().collect()
    }
}
