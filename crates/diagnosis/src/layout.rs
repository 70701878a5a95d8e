//! Tells a dashboard the roles of the labels in a source. It works without a rule engine.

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
    /// The operator's roles with which the roster was read.
    given: Roles,
    /// The time for which it was read.
    read_ms: Option<i64>,
    /// The labels in which replicas have differed.
    varying: BTreeSet<String>,
}

impl Layout {
    /// Returns the layout at `time_ms`. It keeps what this one has learned from replicas that are
    /// gone. The `given` roles take precedence over those that the source has recorded.
    ///
    /// The search for absent nodes reads a whole day of samples. So while the replicas and the
    /// operator's roles stay the same, the roster is reused for `REVIEW_MS`, as the rules reuse
    /// theirs.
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

    /// Returns why the roles may be wrong, and what to do about it.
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
        // This is the order of `Naming::group_of`.
        let inferred = self.varying.iter().map(String::as_str);
        for name in inferred.filter(|name| !GROUP_LABELS.contains(name)).chain(GROUP_LABELS) {
            if !self.roster.roles.is_node(name) && !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        names
    }

    /// Returns how groups are named.
    pub fn naming(&self) -> Naming {
        Naming::new(&self.roster, self.varying.clone())
    }

    /// Returns the labels in which the replicas of a group can differ, apart from their IDs.
    pub fn places(&self) -> Vec<&str> {
        self.roster.roles.node_labels().filter(|name| !is_identity(name)).collect()
    }
}
