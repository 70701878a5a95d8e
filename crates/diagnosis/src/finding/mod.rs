//! What a diagnosis finds. [`merge`] turns the findings of many groups into one for each fault.

pub(crate) mod cause;
pub(crate) mod chain;
pub(crate) mod facts;
pub(crate) mod fault;
pub(crate) mod merge;

use crate::evidence::{Evidence, Replica};
use cause::FaultCause;
use fault::{GroupFault, NodeFault, Strength, Unexplained};
use std::fmt::{self, Display};

/// A faulty node.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub id: String,
    /// The `instance` label of its process, or an empty string.
    pub instance: String,
    /// Identifies the node across groups.
    pub key: Vec<String>,
    cluster: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub node: Option<Node>,
    /// The values of the labels that identify its cluster.
    pub cluster: Vec<String>,
    pub cause: FaultCause,
    pub strength: Strength,
    /// The groups that the fault affects. It is set only where many groups share their series.
    pub extent: Option<Extent>,
    statement: Statement,
}

/// The groups that a fault affects.
#[derive(Clone, Debug)]
pub(crate) enum Extent {
    Named(Vec<String>),
    AtLeast(usize),
}

impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Extent::Named(names) if names.len() == 1 => write!(f, "the group {}", names[0]),
            Extent::Named(names) => write!(f, "the groups {}", names.join(", ")),
            Extent::AtLeast(1) => write!(f, "at least 1 group"),
            Extent::AtLeast(count) => write!(f, "at least {count} groups"),
        }
    }
}

/// What a finding says.
#[derive(Clone, Debug)]
enum Statement {
    Node(Node, NodeFault),
    Group(GroupFault),
    AllNodes {
        count: usize,
        example: Box<Finding>,
    },
    /// The finished sentence about a [chain] or one of its validators.
    Chain(String),
}

impl Node {
    pub fn new(evidence: &Evidence, cluster: &[String], id: &str, instance: &str) -> Node {
        let key = evidence.roster.node_key(cluster, id, instance);
        Node { id: id.to_owned(), instance: instance.to_owned(), key, cluster: cluster.to_vec() }
    }

    pub fn of(evidence: &Evidence, replica: &Replica) -> Node {
        Node::new(evidence, &replica.cluster, &replica.id, &replica.instance)
    }

    pub fn finding(self, fault: NodeFault) -> Finding {
        self.finding_with(fault.cause(), fault.strength(), Statement::Node(self.clone(), fault))
    }

    /// Returns a finding about this node as a validator. `predicate` is the rest of a sentence that
    /// begins with the validator's name.
    pub fn validator_finding(
        self,
        cause: FaultCause,
        strength: Strength,
        predicate: &str,
    ) -> Finding {
        self.finding_with(cause, strength, Statement::Chain(self.sentence("Validator", &predicate)))
    }

    fn finding_with(&self, cause: FaultCause, strength: Strength, statement: Statement) -> Finding {
        let (node, cluster) = (Some(self.clone()), self.cluster.clone());
        Finding { node, cluster, cause, strength, extent: None, statement }
    }

    fn sentence(&self, noun: &str, predicate: &dyn Display) -> String {
        match &*self.instance {
            "" => format!("{noun} {} {predicate}.", self.id),
            instance => format!("{noun} {} ({instance}) {predicate}.", self.id),
        }
    }
}

/// What a finding is about. Findings with the same subject are shown as one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    Node(Vec<String>),
    Cluster(Vec<String>, FaultCause),
}

impl Finding {
    /// Returns a finding that blames no single node of the cluster of `replica`.
    fn without_node(replica: &Replica, cause: FaultCause, statement: Statement) -> Finding {
        let (cluster, strength) = (replica.cluster.clone(), Strength::Slow);
        Finding { node: None, cluster, cause, strength, extent: None, statement }
    }

    pub fn of_group(replica: &Replica, fault: GroupFault) -> Finding {
        Finding::without_node(replica, fault.cause(), Statement::Group(fault))
    }

    pub fn of_chain(replica: &Replica, cause: FaultCause, text: String) -> Finding {
        Finding::without_node(replica, cause, Statement::Chain(text))
    }

    pub fn unexplained(replica: &Replica, known: Unexplained) -> Finding {
        Finding::of_group(replica, GroupFault::Unexplained(known))
    }

    /// Returns a finding without a cause, for an alert that may still fire after its cause has
    /// passed. Unlike [`Self::unexplained`], it has the lowest strength, so any other finding
    /// replaces it.
    pub fn lingering(replica: &Replica, known: Unexplained) -> Finding {
        Finding::unexplained(replica, known).with_strength(Strength::Undecided)
    }

    pub fn with_strength(self, strength: Strength) -> Finding {
        Finding { strength, ..self }
    }

    /// Returns the ID of the node, if this finding says only that it does not run in one group.
    pub fn partly_stopped(&self) -> Option<&str> {
        match &self.statement {
            Statement::Node(
                node,
                NodeFault::StoppedInSomeGroups | NodeFault::NotStartedInSomeGroups,
            ) => Some(&node.id),
            _ => None,
        }
    }

    /// Puts the finding into words.
    pub fn text(&self) -> String {
        let sentence = self.sentence();
        match &self.extent {
            Some(extent) => format!("{}; this affects {extent}.", sentence.trim_end_matches('.')),
            None => sentence,
        }
    }

    fn sentence(&self) -> String {
        match &self.statement {
            Statement::Node(node, fault) => node.sentence("Node", fault),
            Statement::Group(fault) => fault.to_string(),
            Statement::Chain(text) => text.clone(),
            Statement::AllNodes { count, example } => {
                let has_passed = example.strength == Strength::Recovered;
                let predicate = if has_passed { "have just recovered" } else { self.cause.of_all };
                let example = match &example.statement {
                    Statement::Node(node, fault) => node.sentence("node", fault),
                    _ => example.text(),
                };
                format!("All {count} nodes {predicate}. For example, {example}")
            }
        }
    }

    pub fn subject(&self) -> Subject {
        match &self.node {
            Some(node) => Subject::Node(node.key.clone()),
            None => Subject::Cluster(self.cluster.clone(), self.cause),
        }
    }
}
