//! Shows that each verdict can pass and fail.

use super::*;
use crate::operator::{Diagnosis, Row};

const FLEET: Option<usize> = None;

fn alert(name: &str, severity: &str) -> Alert {
    let labels = [("alertname", name), ("severity", severity)];
    Alert { labels: labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into(), ..Alert::default() }
}

/// A row without a diagnosis.
fn row(node: &str, alert: Alert) -> Row {
    Row { node: Some(node.to_owned()), diagnosis: None, alerts: vec![alert] }
}

fn diagnosed(id: Option<&str>, instance: Option<&str>, cause: &str) -> Row {
    let (node, instance) = (id.map(str::to_owned), instance.map(str::to_owned));
    let diagnosis = Diagnosis { node, instance, cause: cause.to_owned(), text: String::new() };
    Row { diagnosis: Some(diagnosis), ..row("node 3", alert("RaftFollowerSilent", "warning")) }
}

fn blames(id: &str, cause: &str) -> Row {
    diagnosed(Some(id), None, cause)
}

impl Record {
    /// Nodes 1 to 3, called a to c, which are healthy until something begins at 10 s.
    fn routine() -> Self {
        let nodes = [("1", "a"), ("2", "b"), ("3", "c")]
            .map(|(id, instance)| Identity { id: id.to_owned(), instance: instance.to_owned() });
        Self { nodes: nodes.into(), began: 10.0, ..Self::default() }.shows(9.0, FLEET, [])
    }

    /// Node 3 is killed.
    fn kill() -> Self {
        Self { faults: vec![(2, "down")], ..Self::routine() }
    }

    fn shows(mut self, at: f64, node: Option<usize>, rows: impl Into<Vec<Row>>) -> Self {
        let view = View { health: "healthy".to_owned(), rows: rows.into() };
        self.samples.push(Sample { at, node, outsider: None, view });
        self
    }

    fn notifies(mut self, at: f64, severity: &str) -> Self {
        self.notifications.push((at, alert("Alert", severity)));
        self
    }

    /// From 10 s, a write that takes 0.5 s starts every `period` seconds.
    fn suffers(mut self, writes: u32, period: f64) -> Self {
        let starts = (0..writes).map(|write| 10.0 + period * f64::from(write));
        self.bad_writes.extend(starts.map(|start| (start, start + 0.5)));
        self
    }

    /// `None` if the check does not apply.
    fn passes(&self, check: Check) -> Option<bool> {
        Score::new(self, 60.0).verdicts.get(&check).map(Result::is_ok)
    }
}

#[test]
fn the_last_first_row_must_name_the_node_and_the_cause() {
    let judge = |row| {
        let record = Record::kill().shows(20.0, FLEET, [blames("3", "down")]);
        let record = record.shows(30.0, FLEET, [row, blames("3", "down")]);
        [Check::Node, Check::Cause].map(|check| record.passes(check).unwrap())
    };
    assert_eq!(judge(blames("3", "down")), [true, true]);
    assert_eq!(judge(diagnosed(None, Some("c"), "down")), [true, true]);
    assert_eq!(judge(blames("3", "unknown")), [true, false]);
    assert_eq!(judge(blames("2", "down")), [false, false]);
    assert_eq!(judge(diagnosed(None, None, "down")), [false, false]);
    assert_eq!(judge(diagnosed(Some("3"), Some("a"), "down")), [false, false]);
    assert_eq!(Record::kill().passes(Check::Cause), Some(false));
}

#[test]
fn each_faulty_node_needs_its_own_cause() {
    let both = || Record { faults: vec![(2, "down"), (0, "disk")], ..Record::routine() };
    assert_eq!(both().shows(20.0, FLEET, [blames("1", "disk")]).passes(Check::Cause), Some(true));
    assert_eq!(both().shows(20.0, FLEET, [blames("1", "down")]).passes(Check::Cause), Some(false));
}

#[test]
fn a_diagnosis_counts_from_when_it_stays_right() {
    let causes = [(12.0, "down"), (15.0, "network"), (25.0, "down"), (30.0, "down")];
    let show = |record: Record, (at, cause)| record.shows(at, FLEET, [blames("3", cause)]);
    let record = causes.into_iter().fold(Record::kill(), show);
    assert_eq!(Score::new(&record, 34.0).diagnosed, Some(15.0));
    assert!(!Score::new(&record, 34.0).is_settled);
    assert!(Score::new(&record, 35.0).is_settled);
    let outage = record.suffers(20, 1.0);
    assert!(!Score::new(&outage, 40.0).is_settled);
    assert!(Score::new(&outage.notifies(39.0, "critical"), 40.0).is_settled);
}

#[test]
fn a_healthy_node_is_never_first() {
    let judge = |rows: [Row; 2]| {
        let record = Record::kill().shows(15.0, FLEET, rows);
        record.shows(30.0, FLEET, [blames("3", "down")]).passes(Check::Innocent)
    };
    assert_eq!(judge([blames("3", "down"), blames("1", "disk")]), Some(true));
    assert_eq!(judge([blames("1", "disk"), blames("3", "down")]), Some(false));
}

#[test]
fn rows_without_a_diagnosis_are_read_from_their_alerts() {
    let silent = || row("node 3", alert("RaftFollowerSilent", "critical"));
    let one_row = Record::kill().shows(20.0, FLEET, [silent()]);
    assert_eq!([Check::Cause, Check::OneRow].map(|c| one_row.passes(c)), [Some(false), Some(true)]);
    let rows = [silent(), row("c", alert("FleetTargetDown", "critical"))];
    let two = Record::kill().shows(20.0, FLEET, rows);
    assert_eq!([Check::Cause, Check::OneRow].map(|c| two.passes(c)), [Some(true), Some(false)]);
}

#[test]
fn an_outage_pages() {
    let outage = || Record::kill().suffers(16, 1.0);
    assert_eq!(outage().notifies(30.0, "critical").passes(Check::Pages), Some(true));
    assert_eq!(outage().notifies(30.0, "warning").passes(Check::Pages), Some(false));
    assert_eq!(outage().notifies(5.0, "critical").passes(Check::Pages), Some(false));
    assert_eq!(Record::kill().suffers(16, 3.0).passes(Check::Pages), None);
    let idle = Record { quorum_lost: Some(10.0), ..Record::kill() };
    assert_eq!(idle.passes(Check::Pages), Some(false));
}

#[test]
fn a_survivor_reports_a_lost_quorum_in_time() {
    let judge = |at, node| {
        let record = Record { quorum_lost: Some(12.0), ..Record::kill() };
        record.shows(at, node, [row("", alert("RaftNoQuorum", "critical"))]).passes(Check::Quorum)
    };
    assert_eq!(judge(27.0, Some(0)), Some(true));
    assert_eq!(judge(28.0, Some(0)), Some(false));
    assert_eq!(judge(20.0, Some(2)), Some(false));
    assert_eq!(judge(20.0, FLEET), Some(false));
}

#[test]
fn one_lost_replica_only_warns() {
    let judge = |seconds, severity| {
        Record::kill().suffers(seconds, 1.0).notifies(20.0, severity).passes(Check::Warns)
    };
    assert_eq!(judge(4, "warning"), Some(true));
    assert_eq!(judge(4, "critical"), Some(false));
    assert_eq!(judge(10, "critical"), None);
}

#[test]
fn a_routine_operation_fires_nothing_critical() {
    for (severity, is_quiet) in [("warning", true), ("critical", false)] {
        assert_eq!(Record::routine().notifies(20.0, severity).passes(Check::Quiet), Some(is_quiet));
        for node in [FLEET, Some(1)] {
            let record = Record::routine().shows(20.0, node, [row("", alert("Alert", severity))]);
            assert_eq!(record.passes(Check::Quiet), Some(is_quiet));
        }
    }
}

#[test]
fn a_node_outside_the_membership_fires_nothing() {
    let judge = |node, named| {
        let mut record = Record::routine().shows(20.0, node, [row(named, alert("A", "warning"))]);
        record.samples[1].outsider = Some(2);
        record.passes(Check::Outsider).unwrap()
    };
    assert!(judge(Some(0), "this node") && judge(FLEET, "a"));
    assert!(!judge(Some(2), "this node") && !judge(FLEET, "c"));
}

#[test]
fn the_fleet_is_healthy_before_the_fault() {
    assert_eq!(Record::kill().passes(Check::Before), Some(true));
    assert_eq!(Record::kill().notifies(5.0, "critical").passes(Check::Before), Some(false));
    let mut degraded = Record::kill();
    degraded.samples[0].view.health = "degraded".to_owned();
    assert_eq!(degraded.passes(Check::Before), Some(false));
}

#[test]
fn clients_that_suffer_without_a_fault_make_a_run_unfair() {
    assert_eq!(Record::kill().suffers(16, 1.0).passes(Check::Fair), Some(true));
    assert_eq!(Record::routine().suffers(5, 1.0).passes(Check::Fair), Some(true));
    assert_eq!(Record::routine().suffers(16, 1.0).passes(Check::Fair), Some(false));
    let early = Record { began: 20.0, ..Record::kill() }.suffers(10, 1.0);
    assert_eq!(early.passes(Check::Fair), Some(false));
}
