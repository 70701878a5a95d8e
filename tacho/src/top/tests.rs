//! Tests of the rendering, key bindings and number formats of `tacho top`.

use std::time::Duration;

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use serde_json::json;
use tachometer::query::{Labels, SampleRange};

use super::bundles::{Bundle, default_bundle, overview};
use super::format::format_value;
use super::names::Names;
use super::render_plain;
use super::state::State;
use super::view::{Alert, Component, Degradation, Health, Line, Panel, Threshold, View};
use super::worst::Order;

fn line(name: &str, points: &[f64]) -> Line {
    Line {
        name: name.to_owned(),
        points: points.iter().copied().map(Some).collect(),
        threshold: None,
    }
}

fn view() -> View {
    let role = Panel {
        title: "Role".into(),
        kind: "timeline".into(),
        states: vec![(1.0, "leader".into()), (3.0, "follower".into())],
        lines: vec![line("node=1", &[3.0, 3.0, 1.0]), line("node=2", &[1.0, 3.0, 3.0])],
        ..Panel::default()
    };
    let lag = Panel {
        title: "Follower lag".into(),
        unit: "seconds".into(),
        thresholds: vec![Threshold {
            alert: "RaftFollowerLag".into(),
            operator: ">".into(),
            value: 1.0,
        }],
        lines: vec![Line { threshold: Some(0), ..line("follower=2", &[0.0, 1.0, 4.0]) }],
        ..Panel::default()
    };
    View {
        url: "http://127.0.0.1:9464".into(),
        health: Health {
            status: "critical".into(),
            generation: Some(7),
            age_seconds: Some(0.25),
            interval_seconds: Some(1.0),
            components: vec![Component {
                name: "consensus".into(),
                status: "critical".into(),
                ..Component::default()
            }],
            ..Health::default()
        },
        alerts: vec![Alert {
            name: "RaftFollowerLag".into(),
            node: Some("replica 2".into()),
            other_alerts: 2,
            groups: 1,
            group_names: Vec::new(),
            has_pending: false,
            state: "firing".into(),
            severity: "warning".into(),
            summary: "Raft follower 2 lags".into(),
            description: String::new(),
            diagnosis: None,
            advice: None,
            labels: String::new(),
            age: Some(Duration::from_secs(12)),
        }],
        tabs: vec!["Overview".into(), "Raft: Commits".into()],
        panels: vec![role, lag, Panel { title: "Nothing".into(), ..Panel::default() }],
        ..View::default()
    }
}

fn render(view: &View, state: &State) -> String {
    render_plain(view, state, (110, 24)).unwrap()
}

#[test]
fn a_screen_has_health_alerts_and_panels() {
    let state = State::new(Duration::from_secs(300));
    let text = render(&view(), &state);
    for expected in [
        "http://127.0.0.1:9464  critical  data 250 ms old  generation 7",
        "consensus critical",
        "firing   warning  replica 2 Raft follower 2 lags for 12s  RaftFollowerLag +2",
        "Overview  Raft: Commits",
        // The timeline draws each state as its first letter: follower, then leader.
        "ffl",
        "leader",
        "4.00 s",
        "▁▃",
        "▃▇",
        "no data",
        "5m  ←→ sections",
    ] {
        assert!(text.contains(expected), "{expected:?} is missing in\n{text}");
    }
    assert!(!text.contains("STALE") && !text.contains("GONE"), "{text}");
}

#[test]
fn screen_flags_stale_data_and_a_lost_process() {
    let state = State::new(Duration::from_secs(300));
    let mut view = view();
    view.health.age_seconds = Some(9.0);
    assert!(render(&view, &state).contains("STALE"));
    view.since_last_response = Duration::from_secs(5);
    assert!(render(&view, &state).contains("NO RESPONSE for 5s"));
    view.poll_error = Some("connection refused".into());
    let text = render(&view, &state);
    assert!(
        text.contains(" GONE  connection refused") && text.contains("last data received"),
        "{text}"
    );
}

#[test]
fn the_status_is_not_healthy_while_something_is_pending_degraded_or_unknown() {
    let mut view = view();
    view.health.status = "healthy".into();
    assert_eq!(view.status(), "warning", "a process without a health report ignores its alerts");
    view.alerts[0].severity = "Error".into();
    assert_eq!(view.status(), "critical");
    // With `rules` present, the process's status already takes its alerts into account.
    view.health.rules = Some(serde::de::IgnoredAny);
    assert_eq!(view.status(), "healthy", "the alert is silenced");
    view.alerts[0].state = "pending".into();
    view.alerts[0].has_pending = true;
    assert_eq!(view.status(), "pending");
    view.health.degraded.push(Degradation { description: "the history is full".into() });
    assert_eq!(view.status(), "degraded");
    view.alerts_error = Some("timed out".into());
    let text = render(&view, &State::new(Duration::from_secs(300)));
    for expected in
        ["9464  unknown ", "degraded the history is full", "Cannot read the alerts: timed out"]
    {
        assert!(text.contains(expected), "{expected:?} is missing in\n{text}");
    }
}

#[test]
fn an_expression_and_its_error_are_shown() {
    let state = State::new(Duration::from_secs(300));
    let mut view = view();
    view.query_result = Some(Ok(Panel {
        title: "up + 1".into(),
        lines: vec![line("value", &[2.0])],
        ..Panel::default()
    }));
    assert!(render(&view, &state).contains("up + 1"));
    view.query_result = Some(Err("1:3: unexpected end of input".into()));
    assert!(render(&view, &state).contains("unexpected end of input"));
}

#[test]
fn small_terminals_do_not_panic() {
    let mut state = State::new(Duration::from_secs(300));
    state.first_panel = 99;
    for size in [(1, 1), (10, 3), (40, 8), (300, 5)] {
        render_plain(&view(), &state, size).unwrap();
    }
}

#[test]
fn keys_navigate_query_pause_and_quit() {
    let view = view();
    let mut state = State::new(Duration::from_secs(300));
    let press = |state: &mut State, code| {
        let should_quit = state.handle_key(KeyEvent::new(code, KeyModifiers::NONE), &view);
        state.clamp_to(&view);
        should_quit
    };
    press(&mut state, KeyCode::Left);
    assert_eq!(state.selection().tab, 1);
    press(&mut state, KeyCode::Tab);
    assert_eq!(state.selection().tab, 0);
    for _ in 0..9 {
        assert!(!press(&mut state, KeyCode::Down));
    }
    // Scrolling stops at the last of the three panels.
    assert_eq!(state.first_panel, 2);
    press(&mut state, KeyCode::Char('+'));
    assert_eq!(state.selection().range, Duration::from_secs(900));
    for _ in 0..9 {
        assert!(!press(&mut state, KeyCode::Char('-')));
    }
    assert_eq!(state.selection().range, Duration::from_secs(60));
    for key in ['/', 'u', 'q', 'x'] {
        assert!(!press(&mut state, KeyCode::Char(key)));
    }
    press(&mut state, KeyCode::Backspace);
    assert_eq!((state.prompt_text(), state.selection().expression), (Some("uq"), None));
    press(&mut state, KeyCode::Enter);
    assert_eq!(state.selection().expression.as_deref(), Some("uq"));
    // While a query is shown, Escape closes the query instead of quitting.
    assert!(!press(&mut state, KeyCode::Esc));
    assert_eq!(state.selection().expression, None);
    press(&mut state, KeyCode::Char(' '));
    assert!(state.is_paused());
    assert!(press(&mut state, KeyCode::Char('q')));
}

#[test]
fn reports_about_a_node_are_merged_into_one_series() {
    let states = [(0.0, "none".to_owned()), (1.0, "leader".into()), (3.0, "follower".into())];
    let report = |node: &str, instance: &str, values: &[f64]| SampleRange {
        labels: Labels::new([("node", node), ("instance", instance)]),
        floats: (0..).zip(values.iter().copied()).collect(),
        histograms: Vec::new(),
    };
    // Node 3 dies after the first point. Node 2 stops, and then reports that no node has a role.
    let reports = vec![
        report("1", "a", &[1.0, 1.0]),
        report("1", "b", &[1.0, 0.0]),
        report("3", "a", &[0.0, 0.0]),
        report("3", "c", &[3.0]),
        report("3", "d", &[3.0, 3.0]),
    ];
    let order = Order::States(&states);
    let ids = [("a", "1"), ("b", "2"), ("c", "3")].map(|(name, id)| (name.into(), id.into()));
    let names = Names { ids: ids.into(), ..Names::default() };
    let merged = names.one_series_per_node(reports.clone(), order);
    let merged: Vec<_> = merged.into_iter().map(|range| (range.labels, range.floats)).collect();
    let node = |id: &str| Labels::new([("node", id)]);
    assert_eq!(
        merged,
        [(node("1"), vec![(0, 1.0), (1, 1.0)]), (node("3"), vec![(0, 3.0), (1, 0.0)])]
    );
    // Without IDs, a node's own report cannot be told from the others.
    assert_eq!(Names::default().one_series_per_node(reports, order).len(), 5);
}

#[test]
fn a_key_lists_all_slowest_operations_in_place_of_the_panels() {
    let operation = |id: u32| {
        let stages = json!([{ "name": "apply", "duration": 0.5 }]);
        json!({ "metric": "m", "labels": {}, "id": id.to_string(), "duration": 0.5, "stages": stages })
    };
    let mut view = view();
    view.slowest = serde_json::from_value((1..=9).map(operation).collect()).unwrap();
    let mut state = State::new(Duration::from_secs(300));
    for (operations, has_panels) in [(3, true), (9, false), (3, true)] {
        let text = render(&view, &state);
        assert_eq!(text.matches("apply 500 ms").count(), operations, "{text}");
        assert_eq!(text.contains("╭ Role"), has_panels, "{text}");
        state.handle_key(KeyEvent::new(KeyCode::Char('s'), KeyModifiers::NONE), &view);
    }
    for size in [(1, 1), (10, 3), (40, 8)] {
        render_plain(&view, &state, size).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn a_panel_is_whole_or_left_out_and_the_slowest_operations_give_way_to_the_first() {
    let lines = ["p50", "p99", "p99.9"].map(|name| line(name, &[1.0])).into();
    let operation =
        json!({ "metric": "m", "labels": {}, "id": "1", "duration": 0.5, "stages": [] });
    let mut view = view();
    view.panels = vec![Panel { title: "Latency".into(), lines, ..Panel::default() }; 9];
    view.slowest = vec![serde_json::from_value(operation).unwrap(); 3];
    // The heading, the alert, the tabs and the key help take five rows, and so does a panel.
    for size in (10..45).flat_map(|height| [(80, height), (130, height)]) {
        let text = render_plain(&view, &State::new(Duration::from_secs(300)), size).unwrap();
        let panels = text.matches("╭ Latency").count();
        assert!(panels > 0 && text.matches("│p99.9").count() == panels, "{text}");
        assert_eq!(text.contains("Slowest operations"), size.1 >= 13, "{text}");
    }
}

#[test]
fn the_overview_begins_with_a_latency_and_ends_with_the_process() {
    let order = |metrics: &[&str]| {
        let bundle = |id: &str, metrics: &[&str]| {
            let panel =
                |name: &&str| json!({ "metric": name, "headline": !name.contains("stage") });
            let panels: Vec<_> = metrics.iter().map(panel).collect();
            json!({ "id": id, "title": id, "sections": [{ "title": "", "panels": panels }] })
        };
        let bundles = json!([bundle("process", &["cpu"]), bundle("kv", metrics)]);
        let bundles: Vec<Bundle> = serde_json::from_value(bundles).unwrap();
        let names: Vec<_> = overview(bundles.iter()).iter().map(|panel| &*panel.metric).collect();
        names.join(" ")
    };
    let commit = "kv_commit_latency_seconds";
    assert_eq!(order(&["role", commit, "put_seconds"]), format!("{commit} role put_seconds cpu"));
    assert_eq!(
        order(&["role", commit, "put_seconds", "put_stage_seconds"]),
        format!("put_seconds role {commit} cpu")
    );
}

#[test]
fn the_overview_of_a_chain_shows_failed_requests_and_nothing_else_of_raft() {
    let bundles = tachometer::catalogue::declarations();
    let bundles = bundles.iter().map(|bundle| {
        let mut panels = Vec::new();
        for series in bundle.series() {
            for (index, panel) in series.panels().into_iter().enumerate() {
                let (metric, headline) = (series.full_name(), index == 0 && series.is_headline());
                panels
                    .push(json!({ "metric": metric, "title": panel.title, "headline": headline }));
            }
        }
        json!({ "id": bundle.id(), "title": "", "sections": [{ "title": "", "panels": panels }] })
    });
    let bundles: Vec<Bundle> = serde_json::from_value(bundles.collect()).unwrap();
    let panels = overview(bundles.iter());
    let of_raft = panels.iter().filter(|panel| panel.metric.starts_with("raft_"));
    assert_eq!(Vec::from_iter(of_raft.map(|panel| &panel.title)), ["Failed requests per second"]);
    assert_eq!(panels[1].metric, "raft_requests_total");
}

#[test]
fn a_timestamp_outside_any_bundle_is_plotted_as_its_age() {
    let metadata = json!({ "backup_timestamp_seconds": [{ "type": "gauge" }] });
    let bundle = default_bundle(&[], || serde_json::from_value(metadata).ok()).unwrap();
    let panel = bundle.panels().next().unwrap();
    assert_eq!(panel.targets[0].expression, "time() - (backup_timestamp_seconds > 0)");
    assert_eq!((&*panel.title, &*panel.unit), ("Age of backup_timestamp_seconds", "seconds"));
}

#[test]
fn values_are_formatted_with_their_unit() {
    assert_eq!(format_value(0.000_412, "seconds"), "412 µs");
    assert_eq!(format_value(90_061.5, "seconds"), "1day 1h 1m 1s");
    assert_eq!(format_value(-600.0, "seconds"), "-10m");
    assert_eq!(format_value(-1e30, "seconds"), "-1.00e30 s");
    assert_eq!(format_value(1536.0, "bytes"), "1.50 KiB");
    assert_eq!(format_value(12.0, "bytes"), "12 B");
    assert_eq!(format_value(0.051, "ratio"), "5.1 %");
    assert_eq!(format_value(1_234_567.0, "per_second"), "1.23M/s");
    assert_eq!(format_value(3.0, "number"), "3");
    assert_eq!(format_value(-0.5, "number"), "-0.50");
    assert_eq!(format_value(f64::NAN, "number"), "NaN");
}

#[test]
fn a_value_that_is_not_a_number_is_shown_as_missing() {
    let mut view = view();
    for line in view.panels.iter_mut().flat_map(|panel| &mut panel.lines) {
        line.points.push(Some(f64::NAN));
    }
    let text = render_plain(&view, &State::new(Duration::from_secs(300)), (80, 40)).unwrap();
    assert!(!text.contains("NaN") && text.matches(" -│").count() == 3, "{text}");
}

#[test]
fn a_value_that_rounds_up_moves_to_the_next_unit_or_loses_a_decimal() {
    for (value, unit, expected) in [
        (9.996, "number", "10.0"),
        (999.4, "number", "999"),
        (999.5, "number", "1.00k"),
        (-999_999.0, "per_second", "-1.00M/s"),
        (1023.0, "bytes", "1023 B"),
        (1_048_575.0, "bytes", "1.00 MiB"),
    ] {
        assert_eq!(format_value(value, unit), expected);
    }
}

#[test]
fn a_reported_time_that_is_out_of_range_is_ignored() {
    let health = Health { generated_at: Some(1e19), ..Health::default() };
    assert!(health.now() < Duration::from_secs(100_000_000_000));
    assert_eq!(health.history_end(), None);
}

#[test]
fn shortened_names_stay_distinct() {
    let mut view = view();
    view.panels = vec![Panel {
        title: "Calls".into(),
        lines: [1, 2]
            .map(|peer| {
                line(&format!("replica=1 rpc=append_entries result=ok peer={peer}"), &[1.0])
            })
            .into(),
        ..Panel::default()
    }];
    let text = render_plain(&view, &State::new(Duration::from_secs(300)), (80, 24)).unwrap();
    assert!(
        text.contains("append_entries ok 1 ") && text.contains("append_entries ok 2 "),
        "{text}"
    );
}

#[test]
fn a_row_and_a_long_legend_name_the_partition() {
    let mut view = view();
    view.alerts[0].group_names = vec!["topic=payments, partition=1".into()];
    view.panels[1].lines[0].name = "follower=2 partition=1 topic=payments".into();
    let text = render(&view, &State::new(Duration::from_secs(300)));
    assert!(text.contains("replica 2 in topic=payments, partition=1: Raft follower 2"), "{text}");
    assert!(text.contains("follower=2 partition=1 payments"), "{text}");
}

#[test]
fn the_health_line_is_whole_at_any_width() {
    let mut view = view();
    let component = |name: &str| Component {
        name: name.into(),
        status: "warning".into(),
        ..Component::default()
    };
    view.health.components =
        ["consensus", "host", "metrics", "network", "storage"].map(component).into();
    view.health.reason = Some("consensus has a warning; rules are no longer evaluated".into());
    for width in [40, 80, 100, 200] {
        let text = render_plain(&view, &State::new(Duration::from_secs(300)), (width, 30)).unwrap();
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let end = "storage warning consensus has a warning; rules are no longer evaluated";
        assert!(words.contains(end), "{text}");
    }
}

#[test]
fn a_question_mark_lists_the_keys_until_escape() {
    let (view, mut state) = (view(), State::new(Duration::from_secs(300)));
    for (key, lists_keys) in [(KeyCode::Char('?'), true), (KeyCode::Esc, false)] {
        assert!(!state.handle_key(KeyEvent::new(key, KeyModifiers::NONE), &view));
        assert_eq!(render(&view, &state).contains("pause or resume"), lists_keys);
    }
}
