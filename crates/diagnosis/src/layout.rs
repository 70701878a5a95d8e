//! Tells a dashboard which labels in its data separate clusters, groups and nodes. This works
//! without a rule engine.

use crate::reader::{IDENTITIES, REVIEW_MS, Reader, run_once};
use crate::roster::naming::Naming;
use crate::roster::roles::Roles;
use crate::roster::{Roster, is_identity};
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_query::bound::{BindingBudget, Reading};
use tachometer_query::{QueryError, Settings, Source};

/// Which labels separate clusters, groups and nodes.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    roster: Arc<Roster>,
    /// The operator's settings of labels, such as `region=node`, when `roster` was read.
    given: Roles,
    /// The query time at which `roster` was read.
    read_ms: Option<i64>,
    /// The names of the labels whose values have differed between replicas, now or earlier.
    varying: BTreeSet<String>,
}

impl Layout {
    /// Returns which labels separate clusters, groups and nodes at `time_ms`. What `self` has
    /// learned from replicas that are now gone is kept. `given` has the operator's settings, such
    /// as `("region", "node")`, which override those recorded in `source`.
    ///
    /// The search for absent nodes reads a whole day of samples. So `self` is returned unchanged
    /// for `REVIEW_MS`, unless the replicas or the operator's settings change. A rule engine reuses
    /// its own list of nodes in the same way.
    pub fn next(
        mut self,
        source: &dyn Source,
        time_ms: i64,
        settings: &Settings,
        given: &[(String, String)],
    ) -> Result<Layout, QueryError> {
        let budget = &mut BindingBudget::default();
        let mut reading = Reading { source, bind: None, budget, now_ms: time_ms, settings };
        let mut reader = Reader::with_recorded_roles(&reading, given)?;
        let is_recent = self.read_ms.is_some_and(|ms| time_ms.abs_diff(ms) < REVIEW_MS);
        if is_recent && reader.given == self.given {
            let identities = run_once(&reading, IDENTITIES)?;
            if identities.iter().map(|(labels, _)| labels).eq(&self.roster.identities) {
                return Ok(self);
            }
        }
        reader.roster = Arc::new(Roster::of(Vec::new(), self.roster.roles.clone()));
        let roster = reader.read_roster(&mut reading)?;
        self.varying.extend(roster.varying_labels());
        Ok(Layout { roster, given: reader.given, read_ms: Some(time_ms), varying: self.varying })
    }

    /// Returns a sentence for the operator if it is unclear what some label separates. The sentence
    /// names the label, and the setting that decides it.
    pub fn doubt(&self) -> Option<&str> {
        self.roster.ambiguity.as_deref()
    }

    /// Returns the labels that together identify a cluster.
    pub fn clusters(&self) -> Vec<String> {
        self.roster.roles.clusters()
    }

    /// Returns the labels that together identify a group, starting with those of its cluster.
    pub fn groups(&self) -> Vec<String> {
        let mut names = self.clusters();
        // List the labels in the order in which `Naming::group_of` puts them into a group's name:
        // first the inferred ones, then the standard ones such as `group`.
        let inferred = self.varying.iter().map(String::as_str);
        for name in inferred.filter(|name| !GROUP_LABELS.contains(name)).chain(GROUP_LABELS) {
            if !self.roster.roles.is_node(name) && !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        names
    }

    /// Returns the [`Naming`] that derives a group's display name from its labels.
    pub fn naming(&self) -> Naming {
        Naming::new(&self.roster, self.varying.clone())
    }

    /// Returns the labels in which the replicas of a group can differ, apart from their IDs.
    pub fn places(&self) -> Vec<&str> {
        self.roster.roles.node_labels().filter(|name| !is_identity(name)).collect()
    }
}
