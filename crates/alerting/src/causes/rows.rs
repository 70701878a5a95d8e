//! Groups alerts into the rows that an operator reads: one for each diagnosis, and one for each
//! [cause](super::causes_by_state) of the alerts that have no diagnosis.

use super::Cause;
use super::by_labels::causes_in_clusters;
use crate::rules::{AlertState, severity_rank};
use std::collections::HashMap;
use tachometer_diagnosis::{Diagnosis, Naming};
use tachometer_query::Labels;

/// How the names of a chain's own alerts begin, and those of the alerts about its clients.
const CHAIN_ALERTS: &str = "HotStuff";
const CLIENT_ALERTS: &str = "RaftClients";

/// A pending or firing alert.
#[derive(Clone, Copy, Debug)]
pub struct RowAlert<'a> {
    /// The alert's labels.
    pub labels: &'a Labels,
    /// The alert's annotations, which may hold a [`Diagnosis`].
    pub annotations: &'a Labels,
    /// The alert's state.
    pub state: AlertState,
}

/// Returns the rows of `alerts`, the most important first: firing before pending, then by severity,
/// and then those that name a node and a cause. Alerts without a diagnosis are in different clusters
/// if they differ in one of `cluster_labels`, and `naming` tells their groups apart.
///
/// The unexplained trouble of a chain's clients follows the row of a faulty validator in the same
/// state, whatever their severities, because only that row says where to look.
pub fn rows<'a>(
    alerts: &[RowAlert<'a>],
    cluster_labels: &[String],
    naming: &Naming,
) -> Vec<(Cause, Option<Diagnosis<'a>>)> {
    let urgency = |index: &usize| {
        (alerts[*index].state != AlertState::Firing, severity_rank(alerts[*index].labels))
    };
    let mut rows: Vec<(Cause, Option<Diagnosis<'a>>)> = Vec::new();
    let mut positions = HashMap::new();
    let mut undiagnosed = Vec::new();
    for (index, alert) in alerts.iter().enumerate() {
        let Some(diagnosis) = Diagnosis::of(alert.annotations) else {
            undiagnosed.push(index);
            continue;
        };
        let position = *positions.entry(diagnosis).or_insert_with(|| {
            let node = diagnosis.node.map(|id| match diagnosis.instance {
                Some(instance) => format!("node {id} ({instance})"),
                None if alert.labels.get("replica").is_some() => format!("replica {id}"),
                None => format!("node {id}"),
            });
            rows.push((Cause { node, alerts: Vec::new() }, Some(diagnosis)));
            rows.len() - 1
        });
        rows[position].0.alerts.push(index);
    }
    for (cause, _) in &mut rows {
        cause.alerts.sort_by_key(urgency);
    }

    let states = undiagnosed.iter().map(|index| (alerts[*index].labels, alerts[*index].state));
    for mut cause in causes_in_clusters(&states.collect::<Vec<_>>(), cluster_labels, naming) {
        for index in &mut cause.alerts {
            *index = undiagnosed[*index];
        }
        rows.push((cause, None));
    }
    let cluster_of = |cause: &Cause| {
        let labels = alerts[cause.alerts[0]].labels;
        Vec::from_iter(cluster_labels.iter().map(|name| labels.get(name)))
    };
    let has_alert = |cause: &Cause, prefix: &str| {
        let mut names = cause.alerts.iter().filter_map(|at| alerts[*at].labels.get("alertname"));
        names.any(|name| name.starts_with(prefix))
    };
    // The urgency of the first row that names a validator, in each cluster.
    let mut validators = HashMap::new();
    for (cause, diagnosis) in &rows {
        if diagnosis.is_some() && cause.node.is_some() && has_alert(cause, CHAIN_ALERTS) {
            let own = urgency(&cause.alerts[0]);
            let first = validators.entry(cluster_of(cause)).or_insert(own);
            *first = own.min(*first);
        }
    }
    rows.sort_by_key(|(cause, diagnosis)| {
        let is_undecided = diagnosis.is_none_or(|diagnosis| diagnosis.cause == "unknown");
        let own = urgency(&cause.alerts[0]);
        let yields = is_undecided && cause.node.is_none() && has_alert(cause, CLIENT_ALERTS);
        let validator = if yields { validators.get(&cluster_of(cause)) } else { None };
        let rank = validator.filter(|it| it.0 == own.0).map_or(own, |it| own.max(*it));
        (rank, cause.node.is_none(), is_undecided, own)
    });
    rows
}
