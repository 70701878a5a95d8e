//! Runs `promtool test rules` on the files of `tacho generate`, with a scrape every 15 seconds.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tachometer::Buckets;

use crate::common::command::{output, tacho};

const CRITICAL: &str = r#"severity="critical""#;
const NODE_DOWN: &str = r#"alertname="RaftNodeDown",severity="warning""#;

/// What a target does for a number of scrapes.
#[derive(Clone, Copy)]
enum Phase {
    Up(usize),
    Down(usize),
    /// It is not in service discovery.
    Gone(usize),
}
use Phase::{Down, Gone, Up};

/// One test of `promtool`.
#[derive(Default)]
struct Case {
    series: Vec<Value>,
    checks: Vec<Value>,
}

impl Case {
    fn series(mut self, series: &str, values: &str) -> Case {
        self.series.push(json!({ "series": series, "values": values }));
        self
    }

    /// Adds a Raft node with the labels of its `target`, and with the labels that it sets itself.
    fn node(self, target: &str, own: &str, phases: &[Phase]) -> Case {
        let (mut up, mut index) = (String::new(), String::new());
        for phase in phases {
            let (Up(count) | Down(count) | Gone(count)) = *phase;
            let ended = format!("stale {}", "_ ".repeat(count - 1));
            up += &match phase {
                Up(_) => "1 ".repeat(count),
                Down(_) => "0 ".repeat(count),
                Gone(_) => ended.clone(),
            };
            index += &if matches!(phase, Up(_)) { "7 ".repeat(count) } else { ended };
        }
        self.series(&format!("up{{{target}}}"), up.trim())
            .series(&format!("raft_commit_index{{{target},{own}}}"), index.trim())
    }

    /// Adds the nodes `n1` to `n3`, which all do the same.
    fn cluster(self, target: &str, own: &str, phases: &[Phase]) -> Case {
        (1..=3).fold(self, |case, n| case.node(&format!("{target},instance='n{n}'"), own, phases))
    }

    fn returns(mut self, time: &str, expr: &str, samples: &[(&str, f64)]) -> Case {
        let sample = |(labels, value): &(&str, f64)| json!({ "labels": labels, "value": value });
        let samples: Value = samples.iter().map(sample).collect();
        self.checks.push(json!({ "expr": expr, "eval_time": time, "exp_samples": samples }));
        self
    }

    /// Expects that the alerts which match `matchers` and fire at `time` have exactly `labels`.
    fn fires(self, time: &str, matchers: &str, labels: &[&str]) -> Case {
        let alerts = format!("ALERTS{{alertstate='firing',{matchers}}}");
        let expr = format!("count without (alertname, alertstate, severity, component) ({alerts})");
        self.returns(time, &expr, &Vec::from_iter(labels.iter().map(|labels| (*labels, 1.0))))
    }

    /// Expects that no alert which matches `matchers` fires before `time`.
    fn never_fires(self, time: &str, matchers: &str) -> Case {
        let expr = format!("count_over_time(ALERTS{{alertstate='firing',{matchers}}}[{time}])");
        self.returns(time, &expr, &[])
    }
}

/// Runs `cases` on the generated rule files whose names start with `prefix`. The rules are evaluated
/// once per `interval`, which is also the distance between samples.
fn check(flags: &str, prefix: &str, interval: &str, cases: impl IntoIterator<Item = Case>) {
    check_command("prometheus", flags, prefix, interval, cases);
}

/// Like [`check`], for `tacho generate prometheus` or `tacho generate rules`.
fn check_command(
    command: &str,
    flags: &str,
    prefix: &str,
    interval: &str,
    cases: impl IntoIterator<Item = Case>,
) {
    let folder = tempfile::tempdir().expect("a folder");
    let line = format!("generate {command} --interval {interval} {flags} --out");
    let out = folder.path().join(if command == "rules" { "rules" } else { "" });
    let (result, _, errors) = output(tacho(&line).arg(out));
    assert!(result.status.success(), "{errors}");
    let test = |Case { series, checks }| json!({ "interval": interval, "input_series": series, "promql_expr_test": checks });
    let file = json!({
        "rule_files": [format!("rules/{prefix}*.yml")],
        "evaluation_interval": interval,
        "tests": cases.into_iter().map(test).collect::<Value>(),
    });
    fs::write(folder.path().join("test.yml"), file.to_string()).expect("the file is written");
    let mut promtool = Command::new("promtool");
    let (result, out, errors) =
        output(promtool.args(["test", "rules", "test.yml"]).current_dir(folder.path()));
    assert!(result.status.success(), "{out}{errors}");
}

#[test]
#[ignore = "needs promtool"]
fn a_lost_cluster_pages_until_it_returns() {
    let lost = |phase| {
        Case::default()
            .cluster("job='raft'", "", &[Up(20), phase, Up(8)])
            .never_fires("5m15s", CRITICAL)
            .fires("5m30s", CRITICAL, &["{job='raft'}"])
            .fires("24m45s", CRITICAL, &["{job='raft'}"])
            .fires("25m", CRITICAL, &[])
    };
    // Samples with their own timestamps get no staleness marker.
    let federated = Case::default()
        .series("up{job='raft',instance='n1'}", "1x19 0x20")
        .series("raft_commit_index{job='raft',instance='n1'}", "7x19")
        .fires("5m30s", CRITICAL, &["{job='raft'}"]);
    let pushed = Case::default().series("raft_commit_index{instance='n1'}", "7x19");
    let pushed = pushed.fires("6m45s", CRITICAL, &["{bundle='raft'}"]);
    let pushed = pushed.fires("11m", CRITICAL, &["{}", "{bundle='raft'}"]);
    check("", "", "15s", [lost(Down(80)), lost(Gone(80)), federated, pushed]);
}

#[test]
#[ignore = "needs promtool"]
fn only_a_cluster_that_has_no_targets_is_forgotten() {
    let case = Case::default()
        .cluster("job='down'", "", &[Up(4), Down(320)])
        .cluster("job='removed'", "", &[Up(4), Gone(320)])
        .fires("24h", CRITICAL, &["{job='down'}", "{job='removed'}"])
        .fires("25h", CRITICAL, &["{job='down'}"])
        .fires("26h30m", CRITICAL, &["{job='down'}"]);
    check("", "raft_targets", "5m", [case]);
}

#[test]
#[ignore = "needs promtool"]
fn a_dead_node_is_a_warning_with_its_instance() {
    let case = || {
        Case::default()
            .node("job='raft',instance='n1'", "group='a'", &[Up(100)])
            .node("job='raft',instance='n2'", "group='a'", &[Up(20), Down(80)])
            .series("raft_commit_index{job='raft',instance='n2',group='b'}", "7x19 stale")
            .series("up{job='raft',instance='proxy'}", "1x19 0x80")
            .fires("5m30s", NODE_DOWN, &["{job='raft',instance='n2'}"])
            .fires("24m", NODE_DOWN, &["{job='raft',instance='n2'}"])
    };
    let replicated = case()
        .series("raft_commit_index{job='raft',instance='n1',group='b'}", "7x99")
        .never_fires("24m", CRITICAL);
    let last_replica = case().fires("24m", CRITICAL, &["{job='raft',group='b'}"]);
    check("", "", "15s", [replicated, last_replica]);
}

#[test]
#[ignore = "needs promtool"]
fn routine_changes_and_other_jobs_do_not_page() {
    let (mut restarted, mut replaced) = (Case::default(), Case::default());
    for n in 1..=3 {
        let (old, new) =
            (format!("job='raft',instance='n{n}'"), format!("job='raft',instance='m{n}'"));
        restarted = restarted.node(&old, "", &[Up(4 * n), Down(4), Up(40)]);
        replaced = replaced.node(&old, "", &[Up(4 * n), Gone(40)]);
        replaced = replaced.node(&new, "", &[Gone(4 * n + 4), Up(40)]);
    }
    let other_job = || Case::default().series("up{job='web',instance='n1'}", "1x4 0x40");
    let labelled = Case::default().cluster("job='raft'", "", &[Up(8), Gone(40)]).cluster(
        "job='raft',cluster='a'",
        "",
        &[Gone(8), Up(40)],
    );
    let quiet = [
        replaced,
        labelled,
        Case::default().cluster("job='raft'", "", &[Up(8), Down(1), Up(40)]),
        other_job(),
        other_job().cluster("job='raft'", "", &[Up(44)]),
    ];
    let quiet = quiet.map(|case| case.never_fires("10m", NODE_DOWN));
    let cases = quiet.into_iter().chain([restarted]).map(|case| case.never_fires("10m", CRITICAL));
    check("", "", "15s", cases);
}

#[test]
#[ignore = "needs promtool"]
fn clusters_are_told_apart() {
    let (dying, healthy) = ([Up(8), Down(12)], [Up(20)]);
    let by_target_label =
        ["job='", "job='raft',cluster='", "job='raft',namespace='"].map(|label| {
            Case::default()
                .cluster(&format!("{label}a'"), "", &dying)
                .cluster(&format!("{label}b'"), "", &healthy)
                .fires("4m", CRITICAL, &[&format!("{{{label}a'}}")])
                .returns("4m", &format!("count(ALERTS{{{NODE_DOWN}}})"), &[("{}", 3.0)])
        });
    let by_own_label = Case::default()
        .node("job='raft',instance='n1'", "cluster='a'", &dying)
        .node("job='raft',instance='n2'", "cluster='b'", &healthy)
        .fires("4m", CRITICAL, &["{job='raft',cluster='a'}"])
        .fires("4m", NODE_DOWN, &["{job='raft',cluster='a',instance='n1'}"]);
    check("", "", "15s", by_target_label.into_iter().chain([by_own_label]));
}

/// Returns a case with a node for which each latency is `factor` times its limit for `latency`.
fn slow_node(latency: f64, factor: f64) -> Case {
    let mut case = Case::default();
    let seconds = latency * factor;
    for (name, labels, seconds) in [
        ("write_duration", "", seconds),
        ("read_duration", "result='ok',", seconds),
        ("commit_latency", "", seconds),
        ("apply_duration", "", seconds),
        ("log_append_duration", "", seconds * 0.4),
    ] {
        for bound in Buckets::LATENCY.iter().chain([&f64::INFINITY]) {
            let le = bound.to_string().replace("inf", "+Inf");
            let series = format!("raft_{name}_seconds_bucket{{{labels}le='{le}'}}");
            case = case.series(&series, if seconds <= *bound { "0+100x20" } else { "0x20" });
        }
    }
    case.series("raft_append_or_apply_total", "0+1x20")
        .series("raft_append_or_apply_seconds_total", &format!("0+{}x20", seconds * 0.4))
        .series("raft_follower_round_trip_seconds", &format!("{}x20", seconds * 0.8))
        .series("raft_follower_lag_seconds", &format!("{}x20", (latency * 4.0).max(1.0) * factor))
}

#[test]
#[ignore = "needs promtool"]
fn the_latency_alerts_fire_at_the_limits_of_the_expected_latency() {
    let firing = "count(ALERTS{alertstate='firing'})";
    for (flag, latency) in [("10ms", 0.01), ("200ms", 0.2), ("2s", 2.0), ("10s", 10.0)] {
        // No limit is rounded up by more than a quarter.
        let above = slow_node(latency, 1.3).returns("4m", firing, &[("{}", 8.0)]);
        let below = slow_node(latency, 0.9).returns("4m", firing, &[]);
        let series = "raft:expected_latency:seconds";
        let below = below.returns("0s", series, &[(series, latency)]);
        check(&format!("--expected-latency {flag}"), "raft", "15s", [above, below]);
    }
}

#[test]
#[ignore = "needs promtool"]
fn one_dead_validator_of_several_pages_for_as_long_as_it_is_a_target() {
    let case = Case::default()
        .node("job='bft',instance='a'", "", &[Up(100)])
        .node("job='bft',instance='b'", "", &[Up(20), Down(60), Gone(20)])
        .node("job='raft',instance='c'", "", &[Up(20), Down(80)])
        .node("job='bft',env='other',instance='d'", "", &[Up(20), Down(80)])
        .series("hotstuff_own_state{job='bft',instance='a'}", "0x99");
    let (alert, dead) = ("alertname='HotStuffOwnValidatorFailing'", ["{job='bft',instance='b'}"]);
    let case = case.never_fires("5m", alert).fires("6m", alert, &dead).fires("19m", alert, &dead);
    check("--bundle hotstuff --bundle raft", "", "15s", [case.fires("21m", alert, &[])]);
}

#[test]
#[ignore = "needs promtool"]
fn a_service_that_falls_silent_pages_and_an_idle_or_stopped_one_does_not() {
    let mut cases = Vec::new();
    for (bundle, metric) in [
        ("http", "http_route_outcomes_total"),
        ("canary", "canary_requests_total"),
        ("event_store", "allsource_http_requests_total"),
        ("event_store_control_plane", "allsource_control_plane_http_requests_total"),
    ] {
        let node = |site, name| format!("{metric}{{canary='a',site='{site}',instance='{name}'}}");
        let page = format!("{{bundle='{bundle}',site='dies'}}");
        let warning = format!("{{bundle='{bundle}',site='shrinks',instance='b'}}");
        let case = Case::default()
            .series(&node("dies", "a"), "7x19 _x80 7x20")
            .series(&node("idle", "a"), "7x120")
            .series(&node("restarts", "a"), "7x19 _x3 0x100")
            .series(&node("stops", "a"), "7x19 stale")
            .series(&node("brief", "a"), "_ 7 stale")
            .series(&node("shrinks", "a"), "7x120")
            .series(&node("shrinks", "b"), "7x19")
            .fires("6m45s", CRITICAL, &[&page])
            .fires("6m45s", "site='shrinks'", &[&warning])
            .fires("24m", CRITICAL, &[&page])
            .fires("27m", CRITICAL, &[])
            .never_fires("30m", "site=~'idle|restarts'")
            .never_fires("30m", "site=~'stops|brief',alertname!='ServiceGone'");
        cases.push(case);
        let unreachable = Case::default()
            .series(&node("dies", "a"), "7x19 stale _x79 7x20")
            .series("up{site='dies',instance='a'}", "1x19 0x79 1x20")
            .fires("6m45s", CRITICAL, &[&page])
            .fires("24m", CRITICAL, &[&page])
            .fires("27m", CRITICAL, &[]);
        cases.push(unreachable);
        let returns_idle = Case::default()
            .series(&node("dies", "a"), "7x19 stale")
            .series("up{site='dies',instance='a'}", "1x19 0x39 1x20")
            .fires("14m", CRITICAL, &[&page])
            .fires("18m", CRITICAL, &[]);
        cases.push(returns_idle);
        let on_one_raft_node = Case::default()
            .series(&node("raft", "a"), "7x19 stale")
            .series("raft_commit_index{site='raft',instance='a'}", "7x19 stale")
            .series("raft_commit_index{site='raft',instance='b'}", "7x60")
            .series("up{site='raft',instance='a'}", "1x19 0x40")
            .never_fires("15m", CRITICAL);
        cases.push(on_one_raft_node);
    }
    check("--label-role site=cluster", "unheard", "15s", cases);
}

#[test]
#[ignore = "needs promtool"]
fn a_service_whose_targets_are_all_removed_warns_until_it_returns() {
    let mut case = Case::default();
    for (labels, up, requests) in [
        ("job='removed',instance='a'", "1x7 stale", "7x7 stale"),
        ("job='removed',instance='b'", "_x60 1x9", "_x60 7x9"),
        ("job='removed',instance='proxy'", "1x70", "_"),
        ("job='replaced',instance='a'", "1x7 stale", "7x7 stale"),
        ("job='replaced',instance='b'", "_x20 1x50", "_x20 7x50"),
        ("job='restarted',instance='a'", "1x70", "7x7 stale"),
    ] {
        case = case.series(&format!("up{{{labels}}}"), up);
        case = case.series(&format!("http_route_outcomes_total{{{labels}}}"), requests);
    }
    let (gone, removed) = ("alertname='ServiceGone'", ["{bundle='http',job='removed'}"]);
    let case = case.fires("8m", gone, &removed).fires("14m", gone, &removed);
    let case = case.fires("16m", gone, &[]).never_fires("16m", "job!='removed'");
    check("", "unheard", "15s", [case.never_fires("16m", CRITICAL)]);
}

#[test]
#[ignore = "needs promtool"]
fn a_pushgateway_does_not_hide_a_dead_node() {
    let every_minute = "0x3 60x3 120x3 180x3 240x3 300x3 360x3 420x3";
    let mut cases = Vec::new();
    for (bundle, metric) in [("raft", "raft_commit_index"), ("http", "http_route_outcomes_total")] {
        // The groups of a dead and a live node, the labels that they set, and the service that is lost.
        for (dead, live, own, lost) in [
            ("job='a'", "job='b'", "", Some("job='a'")),
            ("job='a'", "job='b'", "env='c'", Some("job='a',env='c'")),
            ("job='a'", "job='b'", "instance='c'", Some("job='a'")),
            ("exported_job='a'", "exported_job='b'", "exported_instance='c'", None),
            ("cluster='a'", "cluster='b'", "", Some("cluster='a'")),
            ("instance='a'", "instance='b'", "", None),
            ("exported_instance='a'", "exported_instance='b'", "", None),
        ] {
            let mut case = Case::default();
            for (group, times) in [(dead, "0x31"), (live, every_minute)] {
                case = case.series(&format!("push_time_seconds{{{group}}}"), times);
                case = case.series(&format!("{metric}{{{group},{own}}}"), "7x31");
            }
            let node = format!("{{bundle='{bundle}',{dead},{own}}}");
            case = case.fires("7m", "severity='warning'", &[&node]);
            cases.push(match lost {
                Some(lost) => {
                    case.fires("4m", CRITICAL, &[&format!("{{bundle='{bundle}',{lost}}}")])
                }
                None => case.never_fires("7m", CRITICAL),
            });
        }
    }
    check("", "unheard", "15s", cases);
}

/// The labels that a ServiceMonitor of the Prometheus Operator gives a target, except `endpoint`.
const POD: &str =
    "job='app',instance='n1',namespace='prod',service='app',pod='app-0',container='app'";

/// The `endpoint` of a target, and the labels of a route of an event store: with a static target,
/// with a ServiceMonitor, and with one that has `honorLabels`.
const ENDPOINTS: [(&str, &str); 3] = [
    ("", "endpoint='/api/v1/events'"),
    ("endpoint='metrics'", "endpoint='metrics',exported_endpoint='/api/v1/events'"),
    ("endpoint='metrics'", "endpoint='/api/v1/events'"),
];

#[test]
#[ignore = "needs promtool"]
fn an_event_store_pages_alike_under_a_service_monitor() {
    let mut cases = Vec::new();
    for (target, route) in ENDPOINTS {
        let requests = |status: &str| {
            format!(
                "allsource_http_requests_total{{{POD},method='POST',status='{status}',{route}}}"
            )
        };
        let rejecting = || {
            Case::default()
                .series(&format!("allsource_events_ingested_total{{{POD},{target}}}"), "0+1000x60")
                .series(&format!("allsource_ingestion_errors_total{{{POD},{target}}}"), "0+50x60")
        };
        let pages = |case: Case, alert: &str| {
            let count = format!("count(ALERTS{{alertname='{alert}',alertstate='firing'}})");
            case.returns("8m", &count, &[("{}", 1.0)])
        };
        cases.extend([
            rejecting().series(&requests("400"), "0+50x60").never_fires("8m", CRITICAL),
            pages(rejecting().series(&requests("400"), "0+5x60"), "HighErrorRate"),
            pages(Case::default().series(&requests("cancelled"), "0+50x60"), "HttpErrors"),
        ]);
    }
    check("--bundle event_store", "event_store", "10s", cases);
}

/// Writes that are slow on and off never hold `RaftWritesSlow`.
#[test]
#[ignore = "needs promtool"]
fn all_generated_rules_page_for_the_timed_writes_of_a_node_without_requests() {
    let case = |pages: bool| {
        let target = format!("{POD},endpoint='metrics'");
        let buckets =
            |bound: &str| format!("raft_write_duration_seconds_bucket{{{target},le='{bound}'}}");
        // All writes of the first 4 s in every 20 s take over a second.
        let in_time = (0..180).scan(0, |count, second| {
            *count += if second % 20 < 4 { 0 } else { 100 };
            Some(format!("{count} "))
        });
        let in_time = String::from_iter(in_time);
        let case = Case::default()
            .series(&format!("raft_proposals_total{{{target},result='ok'}}"), "100+100x179")
            .series(&buckets("0.25"), in_time.trim())
            .series(&buckets("1.0"), in_time.trim())
            .series(&buckets("2.5"), "100+100x179")
            .series(&buckets("+Inf"), "100+100x179");
        match pages {
            true => case.returns(
                "170s",
                "count by (alertname) (ALERTS{alertstate='firing',severity='critical'})",
                &[("{alertname='RaftClientsUnserved'}", 1.0)],
            ),
            false => case.never_fires("170s", CRITICAL),
        }
    };
    for command in ["prometheus", "rules"] {
        for (latency, pages) in [("250ms", true), ("2500ms", false)] {
            let flags = format!("--bundle raft --expected-latency {latency}");
            check_command(command, &flags, "raft_condition", "1s", [case(pages)]);
        }
    }
}
