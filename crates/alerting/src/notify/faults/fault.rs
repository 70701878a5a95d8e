//! What an alert about a Raft cluster or a BFT chain is due to.

use crate::clusters::{Clusters, cluster_labels};
use crate::rules::{Alert, Rules};
use tachometer_diagnosis::{Diagnosis, is_diagnosed};
use tachometer_query::Labels;

const UNKNOWN: &str = "unknown";

/// A [`Diagnosis`] without its sentence, whose figures change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::notify) struct Fault {
    /// The labels that identify the cluster.
    pub(super) cluster: Labels,
    node: Option<String>,
    instance: Option<String>,
    cause: String,
}

impl Fault {
    /// Returns `None` if `alert` has no diagnosis, and is not a symptom that any fault of a cluster may have.
    pub(in crate::notify) fn of(alert: &Alert, rules: &Rules) -> Option<Fault> {
        let (node, instance, cause) = match Diagnosis::of(&alert.annotations) {
            Some(diagnosis) => (diagnosis.node, diagnosis.instance, diagnosis.cause),
            None if is_symptom(&alert.labels) => (peer_of(&alert.labels), None, UNKNOWN),
            None => return None,
        };
        Some(Fault {
            cluster: cluster_of(&alert.labels, rules),
            node: node.map(str::to_owned),
            instance: instance.map(str::to_owned),
            cause: cause.to_owned(),
        })
    }

    /// Whether an alert of this fault still shows it. Without a diagnosis, its labels may name the node.
    pub(super) fn is_shown_by(&self, diagnosis: Option<Diagnosis<'_>>) -> bool {
        let Some(diagnosis) = diagnosis else { return self.node.is_some() && !self.has_cause() };
        [diagnosis.node, diagnosis.instance, Some(diagnosis.cause)]
            == [self.node.as_deref(), self.instance.as_deref(), Some(&*self.cause)]
    }

    /// Whether this fault stands, although its alert now has `diagnosis`. Evidence often fades before the alerts do.
    pub(in crate::notify) fn outlasts(&self, diagnosis: Option<Diagnosis<'_>>) -> bool {
        let Some(diagnosis) = diagnosis else { return true };
        self.is_shown_by(Some(diagnosis))
            || (diagnosis.node.is_none() && diagnosis.cause == UNKNOWN)
    }

    pub(super) fn has_cause(&self) -> bool {
        self.cause != UNKNOWN
    }

    /// Whether neither a node nor a cause is known.
    pub(super) fn is_vague(&self) -> bool {
        self.node.is_none() && !self.has_cause()
    }

    /// Whether `other` tells nothing new to someone who knows of this fault.
    pub(super) fn implies(&self, other: &Fault) -> bool {
        let includes_instance = other.instance.is_none() || self.instance == other.instance;
        let includes_node = self.node.is_none() || (self.node == other.node && includes_instance);
        includes_node && (self.cause == other.cause || !other.has_cause())
    }
}

fn peer_of(alert: &Labels) -> Option<&str> {
    alert.get("follower").or(alert.get("peer")).or(alert.get("validator"))
}

fn is_symptom(alert: &Labels) -> bool {
    matches!(alert.get("component"), Some("consensus" | "network"))
        && alert.get("alertname").is_some_and(is_diagnosed)
}

/// An alert about a target or a process may lack labels of its cluster. The node in that process has them.
fn cluster_of(alert: &Labels, rules: &Rules) -> Labels {
    let names = cluster_labels(rules);
    let mut labels = alert;
    if let Some(instance) = alert.get("instance").or(alert.get("source")) {
        for node in Clusters::of(rules).verdict.nodes() {
            let agrees =
                |name: &String| alert.get(name).is_none() || alert.get(name) == node.get(name);
            if node.get("instance") == Some(instance) && names.iter().all(agrees) {
                labels = node;
                break;
            }
        }
    }
    Labels::new(labels.iter().filter(|(label, _)| names.iter().any(|name| name == label)))
}
