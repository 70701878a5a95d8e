//! The result of grouping alerts.

use std::collections::HashSet;
use tachometer_catalogue::raft::rows::OTHER_GROUPS;
use tachometer_diagnosis::Naming;
use tachometer_query::Labels;

/// A group of alerts with a common cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The node responsible, such as `replica 2`. This is `None` if the alerts name no node, or
    /// implicate several equally. A node that is isolated and has no label of its own is named
    /// after its `instance`, or else `this node`.
    pub node: Option<String>,
    /// The indices of the alerts in the input. Firing alerts come first. Ties are ordered by
    /// descending severity, and then by how directly the alert identifies the cause.
    pub alerts: Vec<usize>,
}

impl Cause {
    /// Returns the number of consensus groups that the cause affects, given the alerts from which
    /// it was derived. Groups are identified by their `group`, `shard` and `partition` labels, and
    /// alerts without any of these are not counted. Nor is a remainder, in which one is `(other)`,
    /// because its alerts may stem from groups that now have series of their own.
    ///
    /// If a built-in alert has `shard` or `partition` but no `group`, its labels of unknown meaning,
    /// such as `topic`, separate groups too. Without a built-in alert, such labels are not known.
    ///
    /// ```
    /// use tachometer::query::Labels;
    /// use tachometer::rules::causes;
    /// let silent = |group| Labels::new([("node", "1"), ("follower", "3"), ("group", group)]);
    /// let alerts = [silent("orders/0"), silent("orders/1")];
    /// let causes = causes(&alerts.each_ref());
    /// assert_eq!(causes.len(), 1);
    /// assert_eq!(causes[0].group_count(&alerts.each_ref()), 2);
    /// ```
    pub fn group_count(&self, alerts: &[&Labels]) -> usize {
        let own = self.alerts.iter().filter_map(|index| alerts.get(*index).copied());
        let names = Naming::default().group_labels(own.clone());
        let mut groups = HashSet::new();
        for labels in own {
            let group = Vec::from_iter(names.iter().map(|name| labels.get(name)));
            if group.iter().any(Option::is_some) && !group.contains(&Some(OTHER_GROUPS)) {
                groups.insert(group);
            }
        }
        groups.len()
    }
}
