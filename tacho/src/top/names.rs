//! What nodes are called, and which node recorded a series. The dashboard does the same in
//! `nodes.js` and `timeline.js`.

use std::collections::BTreeMap;

use serde::Deserialize;
use tachometer::query::{Labels, SampleRange};
use tachometer_diagnosis::Layout;

use super::worst::Order;

/// The labels of the process that recorded a series.
pub(super) const REPORTERS: [&str; 2] = ["replica", "instance"];

/// The roles of labels, from the response of `/page/roles`.
#[derive(Debug, Deserialize)]
#[serde(default)]
pub(super) struct LabelRoles {
    /// The labels that together identify a cluster.
    clusters: Vec<String>,
    /// The labels that together identify a group or a chain, including those of its cluster.
    pub groups: Vec<String>,
}

impl Default for LabelRoles {
    /// Returns the usual roles, for a process that reports none.
    fn default() -> LabelRoles {
        let layout = Layout::default();
        LabelRoles { clusters: layout.clusters(), groups: layout.groups() }
    }
}

impl LabelRoles {
    /// Returns the labels that name a group within its cluster.
    pub fn group_labels(&self) -> impl Iterator<Item = &str> {
        self.groups.iter().filter(|name| !self.clusters.contains(name)).map(String::as_str)
    }
}

#[derive(Debug, Default)]
pub(super) struct Names {
    /// Whether the bundles call a replica a node, as the Raft bundle does.
    pub is_replica_called_node: bool,
    /// The ID of the node on each instance of a fleet.
    pub ids: BTreeMap<String, String>,
}

impl Names {
    /// The name to show for a label. `has_node` says whether a `node` label is shown with it.
    pub fn label<'a>(&self, name: &'a str, has_node: bool) -> &'a str {
        match name {
            "replica" if self.is_replica_called_node && has_node => "reporter",
            "replica" if self.is_replica_called_node => "node",
            _ => name,
        }
    }

    /// The name to show for the node of an alert's cause, such as `replica 3`.
    pub fn cause(&self, node: &str) -> String {
        match node.strip_prefix("replica ") {
            Some(rest) => format!("{} {rest}", self.label("replica", false)),
            None => node.to_owned(),
        }
    }

    /// The ID of the node that recorded a series.
    fn reporter<'a>(&'a self, labels: &'a Labels) -> Option<&'a str> {
        labels.get("replica").or_else(|| Some(self.ids.get(labels.get("instance")?)?))
    }

    /// Merges the reports of several nodes about the same node into one series. The series has the
    /// node's own report, or while there is none, the worst report of its peers. Series are left
    /// apart if it is unknown which nodes recorded them.
    pub fn one_series_per_node(
        &self,
        series: Vec<SampleRange>,
        order: Order<'_>,
    ) -> Vec<SampleRange> {
        if series.iter().any(|range| range.labels.get("node").is_none())
            || series.iter().all(|range| self.reporter(&range.labels).is_none())
        {
            return series;
        }
        // For each node and time: whether the report is the node's own, its badness and its value.
        let mut nodes: BTreeMap<Labels, BTreeMap<i64, (bool, f64, f64)>> = BTreeMap::new();
        for SampleRange { labels, floats, .. } in &series {
            let is_own = self.reporter(labels) == labels.get("node");
            let subject = Labels::new(labels.iter().filter(|(name, _)| !REPORTERS.contains(name)));
            let reports = nodes.entry(subject).or_default();
            for &(time, value) in floats {
                let report = (is_own, order.badness(value), value);
                let kept = reports.entry(time).or_insert(report);
                if report > *kept {
                    *kept = report;
                }
            }
        }
        let merged = nodes.into_iter().map(|(labels, reports)| {
            let floats = reports.into_iter().map(|(time, (.., value))| (time, value)).collect();
            SampleRange { labels, floats, histograms: Vec::new() }
        });
        merged.collect()
    }
}
