//! The roles of labels in a source, for a dashboard, which may have no rules behind it.

use super::reader::{Reader, Reading};
use super::roster::roles::Roles;
use super::roster::{Roster, is_identity};
use crate::binding::BindingBudget;
use crate::label_role::is_plain_label;
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer_query::{QueryError, Settings, Source};
use tachometer_support::labels::GROUP_LABELS;

/// Which labels separate clusters, groups and nodes.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    roles: Roles,
    /// The labels in which replicas have differed.
    varying: BTreeSet<String>,
    /// Why the roles may be wrong, and what to do about it.
    pub doubt: Option<String>,
}

impl Layout {
    /// Returns the layout at `time_ms`. It keeps what this one has learned from replicas that are gone.
    /// The `given` roles take precedence over those that the source has recorded.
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
        reader.roster = Arc::new(Roster::of(Vec::new(), self.roles));
        let roster = reader.read_roster(&mut reading)?;
        let varies = |name: &&String| {
            roster.identities.windows(2).any(|pair| pair[0].get(name) != pair[1].get(name))
        };
        let names = roster.replica_labels.iter().filter(|name| is_plain_label(name));
        self.varying.extend(names.filter(varies).cloned());
        let mut doubt = roster.ambiguity.clone();
        for name in self
            .varying
            .iter()
            .filter(|it| reader.given.leaves_open(it) && !roster.roles.is_node(it))
        {
            if doubt.is_none() && may_divide_a_chain(name, &reading)? {
                doubt = Some(format!(
                    "Nodes that differ in {name} have the same validators, and are counted as different chains. \
                     Set rules.label_roles, or pass --label-role."
                ));
            }
        }
        Ok(Layout { roles: roster.roles.clone(), varying: self.varying, doubt })
    }

    /// Returns the labels that together identify a cluster.
    pub fn clusters(&self) -> Vec<String> {
        self.roles.clusters()
    }

    /// Returns the labels that together identify a group, starting with those of its cluster.
    pub fn groups(&self) -> Vec<String> {
        let mut names = self.clusters();
        for name in GROUP_LABELS.into_iter().chain(self.varying.iter().map(String::as_str)) {
            if !self.roles.is_node(name) && !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        names
    }

    /// Returns the labels in which the replicas of a group can differ, apart from their IDs.
    pub fn places(&self) -> Vec<&str> {
        self.roles.node_labels().filter(|name| !is_identity(name)).collect()
    }
}

/// Whether a validator is reported under several values of the label `name`, while no node runs under several.
/// Few of a chain's nodes are visible, so this cannot tell one chain from two with the same validators.
fn may_divide_a_chain(name: &str, reading: &Reading<'_>) -> Result<bool, QueryError> {
    let repeats = |id: &str, series: &str| {
        let query = format!("count(count by ({id}) (group by ({id}, {name}) ({series})) > 1)");
        reading.run(&query).map(|found| !found.is_empty())
    };
    let nodes = r#"label_replace(raft_node_info, "node", "$1", "exported_node", "(.+)")"#;
    Ok(repeats("validator", "hotstuff_validator_state")? && !repeats("node", nodes)?)
}
