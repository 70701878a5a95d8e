//! Shows that each verdict can pass and fail.

use super::*;
use crate::clients::{Outcome, Request};
use crate::record::{Identity, Sample};

const FLEET: Option<usize> = None;

fn alert(name: &str, severity: &str) -> Alert {
    let labels = [("alertname", name), ("severity", severity)];
    let labels = labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
    Alert { state: "firing".to_owned(), labels, ..Alert::default() }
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
        Self::routine().has("down", &[2], Answer::Node)
    }

    fn has(mut self, cause: &'static str, nodes: &[usize], answer: Answer) -> Self {
        self.truths.push(Truth::new(cause, nodes.to_vec(), answer, 10.0));
        self
    }

    /// The webhook receives a sentence about the node `id`.
    fn posts(mut self, at: f64, state: &str, id: &str, cause: &str) -> Self {
        let parts = [("diagnosis", ""), ("diagnosis_node", id), ("diagnosis_cause", cause)];
        let annotations = parts.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let alert = Alert { state: state.to_owned(), annotations, ..alert("A", "warning") };
        self.notifications.push((at, alert));
        self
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
        self.requests.extend(starts.map(|start| Request::new(start, start + 0.5, Some(0))));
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
    let both = || Record::kill().has("disk", &[0], Answer::Node);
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
fn no_sentence_names_a_healthy_node() {
    let is_innocent = |record: Record| record.passes(Check::Innocent).unwrap();
    let healed = || Record { ended: Some(30.0), ..Record::kill() };
    assert!(is_innocent(healed().shows(50.0, FLEET, [blames("3", "unknown")])));
    assert!(!is_innocent(healed().shows(50.0, FLEET, [blames("3", "down"), blames("1", "disk")])));
    assert!(!is_innocent(healed().posts(50.0, "firing", "1", "unknown")));
    assert!(!is_innocent(healed().shows(20.0, FLEET, [row("a", alert("A", "warning"))])));
    assert!(!is_innocent(Record::routine().shows(20.0, FLEET, [blames("3", "down")])));
}

#[test]
fn a_restarted_node_may_be_named_for_a_while() {
    let judge = |at| {
        let mut record = Record::routine().has("down", &[2], Answer::Aside);
        record.note_start(2, 12.0);
        record.shows(at, FLEET, [blames("3", "unknown")]).passes(Check::Innocent).unwrap()
    };
    assert_eq!([9.5, 11.0, 40.0, 55.0].map(judge), [false, true, true, false]);
}

#[test]
fn a_wrong_cause_may_not_stand_for_long() {
    let judge = |causes: [&str; 3]| {
        let show = |record: Record, (at, cause)| record.shows(at, FLEET, [blames("3", cause)]);
        let record = [20.0, 26.0, 32.0].into_iter().zip(causes).fold(Record::kill(), show);
        record.passes(Check::Truthful).unwrap()
    };
    assert!(judge(["network", "network", "down"]) && judge(["network", "unknown", "network"]));
    assert!(!judge(["network", "disk", "network"]));

    let posted = || Record::kill().posts(20.0, "firing", "3", "network");
    let judge = |at, state, cause| posted().posts(at, state, "3", cause).passes(Check::Truthful);
    assert_eq!(judge(25.0, "firing", "down"), Some(true));
    assert_eq!(judge(25.0, "resolved", "network"), Some(true));
    assert_eq!(judge(25.0, "firing", "network"), Some(false));
    assert_eq!(judge(31.0, "firing", "down"), Some(false));
}

#[test]
fn a_node_that_has_long_been_running_is_not_down() {
    let judge = |start| {
        let mut record = Record::kill();
        record.note_start(2, start);
        let show = |record: Record, at| record.shows(at, FLEET, [blames("3", "down")]);
        [48.0, 59.0].into_iter().fold(record, show).passes(Check::Truthful).unwrap()
    };
    assert_eq!([12.0, 45.0].map(judge), [false, true]);
}

#[test]
fn the_cause_is_judged_before_the_recovery_and_in_hindsight() {
    let record = Record { ended: Some(30.0), ..Record::kill() };
    let mut record = record.shows(29.0, FLEET, [blames("3", "down")]).shows(50.0, FLEET, []);
    assert_eq!([Check::Cause, Check::Past].map(|check| record.passes(check)), [Some(true), None]);
    for (id, is_right) in [("3", true), ("2", false)] {
        record.hindsight = Some(View { health: String::new(), rows: vec![blames(id, "down")] });
        assert_eq!([Check::Past, Check::Innocent].map(|c| record.passes(c)), [Some(is_right); 2]);
    }
}

#[test]
fn a_fault_has_one_row_and_a_shared_one_has_no_node() {
    let judge = |answer, rows: &[Row]| {
        let record = Record::routine().has("disk", &[0, 2], answer).shows(20.0, FLEET, rows);
        [Check::Cause, Check::OneRow].map(|check| record.passes(check).unwrap())
    };
    let (all, one) = (|| diagnosed(None, None, "disk"), || blames("3", "disk"));
    assert_eq!(judge(Answer::NoNode, &[all()]), [true, true]);
    assert_eq!(judge(Answer::NoNode, &[one()]), [false, true]);
    assert_eq!(judge(Answer::NoNode, &[all(), one()]), [true, false]);
    assert_eq!(judge(Answer::NodeOrNone, &[all()]), [true, true]);
    assert_eq!(judge(Answer::NodeOrNone, &[one(), blames("1", "disk")]), [true, false]);
    assert_eq!(judge(Answer::Node, &[one(), all()]), [true, true]);
    assert_eq!(judge(Answer::Node, &[one(), row("c", alert("A", "warning"))]), [true, false]);
}

#[test]
fn only_a_shared_fault_may_have_two_rows_until_all_nodes_are_scraped() {
    let judge = |answer, joined_at| {
        let rows = [blames("1", "disk"), blames("3", "disk")];
        let record = Record::routine().has("disk", &[0, 2], answer).shows(20.0, FLEET, &rows);
        record.shows(joined_at, FLEET, &rows[..1]).passes(Check::OneRow).unwrap()
    };
    assert!(judge(Answer::NodeOrNone, 26.0));
    assert!(!judge(Answer::NodeOrNone, 27.0));
    assert!(!judge(Answer::Node, 21.0));
}

#[test]
fn a_lost_quorum_pages_even_without_clients() {
    let judge = |ended, at, severity| {
        let record = Record { quorum_lost: Some(10.0), ended: Some(ended), ..Record::kill() };
        record.notifies(at, severity).passes(Check::Pages).unwrap()
    };
    assert!(judge(40.0, 55.0, "critical") && judge(58.0, 56.0, "critical"));
    assert!(!judge(40.0, 56.0, "critical") && !judge(40.0, 30.0, "warning"));
    assert_eq!(Record::kill().suffers(16, 1.0).passes(Check::Pages), None);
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
fn a_rolling_restart_may_page_for_its_clients_unless_it_hands_over() {
    let restart = || Record::routine().suffers(2, 8.0).notifies(30.0, "critical");
    assert_eq!(restart().passes(Check::Quiet), Some(true));
    assert_eq!(Record { hands_over: true, ..restart() }.passes(Check::Quiet), Some(false));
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

#[test]
fn a_smoke_run_may_be_late_on_a_disturbed_machine_but_not_silent() {
    let failures = |record: &Record| {
        let verdicts = Score::smoke(record, 60.0).verdicts.into_values();
        Vec::from_iter(verdicts.filter_map(Result::err))
    };
    let record = Record { quorum_lost: Some(10.0), delay: 3.0, ..Record::kill() };
    let record = record.shows(20.0, FLEET, [blames("1", "paused")]);
    assert_eq!(failures(&record), ["no row"]);
    let record = record.shows(50.0, FLEET, [blames("1", "paused"), blames("3", "down")]);
    assert_eq!(failures(&record), ["no page"]);
    let record = record.notifies(50.0, "critical");
    assert_eq!(failures(&record), ["no RaftNoQuorum"]);
    let record = record.shows(50.0, Some(0), [row("", alert("RaftNoQuorum", "critical"))]);
    assert!(failures(&record).is_empty());
    assert_eq!(Score::smoke(&record, 60.0).unjudged, [Check::Quorum]);
    assert_eq!(failures(&Record { delay: 0.1, ..record }), ["late"]);

    let paged = Record::routine().notifies(20.0, "critical");
    assert_eq!(failures(&paged), ["Alert"]);
    assert!(failures(&paged.suffers(16, 1.0)).is_empty());
}

impl Record {
    /// Clients send ten writes per second. From 100 s, every `nth` fails for some `seconds`.
    fn fails(nth: u32, seconds: u32) -> Self {
        let write = |index: u32| {
            let at = f64::from(index) / 10.0;
            let fails = (100..100 + seconds).contains(&(index / 10)) && index.is_multiple_of(nth);
            Request::new(at, at + 0.01, (!fails).then_some(0))
        };
        let requests = (0..5_000).map(write).collect();
        Self { requests, began: 100.0, expected_latency: 0.25, ..Self::kill() }
    }

    fn pages(mut self, from: f64, to: f64) -> Self {
        let page = alert("Alert", "critical");
        let end = Alert { state: "resolved".to_owned(), ..page.clone() };
        self.notifications.extend([(from, page), (to, end)]);
        self
    }

    fn in_the_end(&self, check: Check) -> Option<bool> {
        Score::new(self, 500.0).verdicts.get(&check).map(Result::is_ok)
    }
}

#[test]
fn an_outage_needs_a_page_in_time_and_for_as_long_as_it_lasts() {
    let judge = |record: Record| record.in_the_end(Check::Unserved);
    assert_eq!(judge(Record::fails(1, 30).pages(145.0, 150.0)), Some(true));
    assert_eq!(judge(Record::fails(1, 30).pages(146.0, 150.0)), Some(false));
    assert_eq!(judge(Record::fails(1, 30).notifies(110.0, "warning")), Some(false));
    assert_eq!(judge(Record::fails(1, 100).pages(110.0, 150.0)), Some(false));
    assert_eq!(judge(Record::fails(1, 20)), None);
    assert_eq!(judge(Record::fails(4, 120)), Some(false));
    assert_eq!(judge(Record::fails(6, 120)), None);
    assert_eq!(judge(Record { watched: 110.0, ..Record::fails(1, 30) }), None);
    assert_eq!(judge(Record { expected_latency: 0.005, ..Record::fails(1, 0) }), Some(false));
}

#[test]
fn writes_that_reach_no_handler_allow_a_page_and_need_one_only_with_a_canary() {
    let mut record = Record::fails(1, 60);
    for write in record.requests.iter_mut().filter(|write| write.node().is_none()) {
        *write = write.unseen();
    }
    assert_eq!(record.in_the_end(Check::Unserved), None);
    assert_eq!(record.clone().pages(130.0, 200.0).in_the_end(Check::Served), Some(true));
    record.canary = Record::fails(1, 0).requests;
    assert_eq!(record.in_the_end(Check::Unserved), Some(false));
}

#[test]
fn a_write_reaches_a_handler_if_its_first_node_runs_and_answers() {
    let reaches = |record: &Record, start, first_answered_by| {
        let outcome = Outcome { first_answered_by, accepted_by: Some(2) };
        record.request((start, 30.0), outcome).has_reached_handler()
    };
    let mut record = Record::routine();
    record.note_stopped(0, 10.0, true);
    let reached = [Some(0), Some(1), None].map(|node| reaches(&record, 21.0, node));
    assert_eq!(reached, [false, true, false]);
    record.note_stopped(0, 20.0, false);
    record.note_stopped(0, 25.0, false);
    assert_eq!([19.0, 21.0].map(|start| reaches(&record, start, Some(0))), [false, true]);
}

#[test]
fn one_short_interruption_with_a_quorum_allows_no_page() {
    let judge = |record: Record| record.in_the_end(Check::Served).unwrap();
    let blip = |seconds, until| Record::fails(1, seconds).pages(110.0, until);
    assert!(!judge(blip(5, 120.0)) && judge(blip(6, 120.0)));
    assert!(judge(blip(6, 399.0)) && !judge(blip(6, 410.0)));
    assert!(judge(Record { quorum_gaps: vec![(100.0, 100.5)], ..blip(1, 399.0) }));
    assert!(!judge(Record { quorum_gaps: vec![(100.0, 100.5)], ..blip(1, 410.0) }));
    assert!(judge(Record { canary: Record::fails(1, 6).requests, ..blip(0, 120.0) }));
}

#[test]
fn a_fault_goes_on_until_the_oracle_requires_a_page() {
    let goes_on = |nth, now: f64| {
        let mut record = Record::fails(nth, 400);
        record.requests.retain(|write| write.end() <= now);
        is_outage_unfinished(&record, now)
    };
    assert!(goes_on(1, 125.0) && !goes_on(1, 131.0));
    assert!(goes_on(4, 200.0) && !goes_on(4, 220.0));
    assert!(!goes_on(6, 125.0));
}

#[test]
fn a_page_for_the_other_cluster_is_wrong_for_both() {
    let mut record = Record::fails(1, 30).notifies(110.0, "critical");
    record.neighbour = Record::fails(1, 0).requests;
    record.notifications[0].1.labels.insert("tier".into(), crate::generated::NEIGHBOUR.into());
    assert_eq!([Check::Unserved, Check::Served].map(|c| record.in_the_end(c)), [Some(false); 2]);
}

#[test]
fn a_single_fault_is_one_page_and_four_messages_with_its_end() {
    let passes = |messages: &[(&str, &str)]| {
        let mut record = Record { is_replay: true, ..Record::kill() };
        for (message, &(group, severity)) in messages.iter().enumerate() {
            let alert = Alert { message, group_key: group.to_owned(), ..alert("A", severity) };
            record.notifications.extend([(20.0, alert.clone()), (20.0, alert)]);
        }
        record.passes(Check::OnePage).unwrap()
    };
    let (warning, page) = (("a", "warning"), ("a", "critical"));
    assert!(passes(&[warning, page, page]));
    assert!(!passes(&[warning, page, page, page]));
    assert!(!passes(&[page, warning, page]));
    assert!(!passes(&[page, ("b", "critical")]));
}
