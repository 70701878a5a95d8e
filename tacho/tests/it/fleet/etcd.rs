//! A fleet (the monitor that `tacho fleet` runs) and Prometheus scrape the same etcd cluster with
//! the same rules. Their alerts and rates must agree while members of the cluster fail.
//!
//! The test compares the timestamps of the samples that the fleet and Prometheus store, so a busy
//! machine slows the test without failing it.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::SystemTime;

use serde_json::Value;
use tacho::fleet::Fleet;
use test_support::loopback::{wait, wait_for};
use test_support::servers::{http_request, percent_encoded};

use super::etcd_cluster::{INTERVAL, Member, start_members, start_prometheus};
use super::fixtures::{Listening, args, wait_for_number};

/// The resolution at which the states of alerts are read, in seconds.
const STEP: f64 = 0.05;

/// The recording rule `evaluated` stores a sample at each evaluation, which shows when rules ran.
const RULES: &str = r#"
groups:
- name: etcd
  interval: 500ms
  rules:
  - alert: MemberDown
    expr: up{job="etcd"} == 0
  - alert: InsufficientMembers
    expr: sum by (job) (up{job="etcd"} == bool 1) < (count by (job) (up{job="etcd"}) + 1) / 2
  - alert: NoLeader
    expr: etcd_server_has_leader{job="etcd"} == 0
    labels: {component: consensus}
  - record: evaluated
    expr: vector(1)
"#;

/// The fleet and Prometheus scrape each member once per interval, so this counter rises steadily
/// for as long as the member runs.
const SCRAPES: &str = r#"promhttp_metric_handler_requests_total{code="200"}"#;

fn now() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs_f64()
}

/// The query API of the fleet or of Prometheus.
#[derive(Clone, Copy)]
struct Api(SocketAddr);

impl Api {
    fn get(self, endpoint: &str, query: &str, times: &str) -> Vec<Value> {
        let path = format!("/api/v1/{endpoint}?query={}&{times}", percent_encoded(query));
        let (status, body) = http_request(self.0, "GET", &path, "", b"").expect("a response");
        assert_eq!(status, 200, "{query}: {body}");
        let response: Value = serde_json::from_str(&body).expect("JSON");
        response["data"]["result"].as_array().expect("a list").clone()
    }

    fn instant(self, query: &str, time: f64) -> Vec<Value> {
        self.get("query", query, &format!("time={time:.3}"))
    }

    fn range(self, query: &str, from: f64, to: f64) -> Vec<Value> {
        self.get("query_range", query, &format!("start={from:.3}&end={to:.3}&step={STEP}"))
    }

    fn number(self, query: &str, time: f64) -> Option<f64> {
        self.instant(query, time).first()?["value"][1].as_str()?.parse().ok()
    }

    /// A selector for each firing alert.
    fn firing(self) -> BTreeSet<String> {
        let label = |series: &Value, name| series["metric"][name].as_str().unwrap_or("").to_owned();
        let all = self.instant(r#"ALERTS{alertstate="firing"}"#, now());
        all.iter().map(|item| alert(&label(item, "alertname"), &label(item, "instance"))).collect()
    }

    /// The times between the samples of the selected series since `from`, in ascending order.
    fn gaps(self, selector: &str, from: f64) -> Vec<f64> {
        let to = now();
        let mut gaps = Vec::new();
        for series in self.instant(&format!("{selector}[{}s]", (to - from).ceil()), to) {
            gaps.extend(times(&series).windows(2).map(|pair| pair[1] - pair[0]));
        }
        gaps.sort_by(f64::total_cmp);
        gaps
    }

    /// The first and the last time since `from` at which `condition` became true. The two times
    /// differ if a scrape timed out, and made the condition false for a while.
    fn onsets(self, condition: &str, from: f64) -> (f64, f64) {
        let series = self.range(condition, from, now() + STEP);
        let times = times(series.first().unwrap_or_else(|| panic!("never: {condition}")));
        // A gap of more than one step between samples means that the condition was false.
        let last = times.windows(2).rfind(|pair| pair[1] - pair[0] > 1.5 * STEP);
        (times[0], last.map_or(times[0], |pair| pair[1]))
    }

    /// Returns an upper bound on the delay of any alert since `from`, in seconds. The bound is the
    /// sum of the longest delay before a scrape, the duration of the longest scrape (which
    /// `duration_query` returns), and the longest gap between evaluations.
    fn lateness(self, duration_query: &str, from: f64) -> f64 {
        let from = from - 3.0 * INTERVAL;
        let longest = |selector| self.gaps(selector, from).pop().unwrap_or_else(|| now() - from);
        let duration = self.number(duration_query, now()).expect("durations");
        (longest("up") - INTERVAL).max(0.0) + duration + longest("evaluated")
    }
}

fn times(series: &Value) -> Vec<f64> {
    let samples = series["values"].as_array().expect("samples");
    samples.iter().map(|sample| sample[0].as_f64().expect("a time")).collect()
}

/// Returns the selector for a firing alert.
fn alert(name: &str, instance: &str) -> String {
    format!(r#"ALERTS{{alertstate="firing",alertname="{name}",instance="{instance}"}}"#)
}

/// The two systems under comparison, and the alerts that both are expected to have now.
struct Comparison {
    fleet: Api,
    prometheus: Api,
    firing: BTreeSet<String>,
}

impl Comparison {
    fn wait_for_alerts(&self, expected: &BTreeSet<String>) {
        wait(|| match [self.fleet.firing(), self.prometheus.firing()] {
            both if both.iter().all(|firing| firing == expected) => Ok(()),
            both => Err(format!("the fleet and Prometheus have {both:#?}, not {expected:#?}")),
        });
    }

    /// Asserts that after `change` the fleet and Prometheus have the `expected` alerts, and that
    /// they fire or resolve each alert within one interval of each other.
    fn expect(&mut self, expected: &[String], change: impl FnOnce()) {
        let expected: BTreeSet<_> = expected.iter().cloned().collect();
        self.wait_for_alerts(&self.firing);
        let from = now();
        change();
        self.wait_for_alerts(&expected);
        let fired = expected.difference(&self.firing).cloned();
        let resolved = self.firing.difference(&expected).map(|alert| format!("absent({alert})"));
        let onsets = |condition: String| {
            ([self.fleet, self.prometheus].map(|api| api.onsets(&condition, from)), condition)
        };
        let all: Vec<_> = fired.chain(resolved).map(onsets).collect();
        // These queries return the duration of the longest scrape.
        let fleet_query = "histogram_quantile(1, sum(tachometer_source_poll_duration_seconds))";
        let prometheus_query = "max(max_over_time(scrape_duration_seconds[10m]))";
        let lateness = self.fleet.lateness(fleet_query, from)
            + self.prometheus.lateness(prometheus_query, from);
        for ([ours, theirs], condition) in all {
            // Each side has a range from its first to its last onset. Find the gap between the
            // two ranges, which is negative if they overlap.
            let apart = (ours.0 - theirs.1).max(theirs.0 - ours.1);
            let what = format!("{condition}: {apart:.2} s apart, with {lateness:.2} s of lateness");
            assert!(apart <= INTERVAL + lateness + STEP, "{what}");
            eprintln!("{what}");
        }
        self.firing = expected;
    }

    /// Waits until the fleet and Prometheus have the same positive value for each of `queries` at
    /// the same time, within 2 %.
    fn expect_rates(&self, queries: &[String]) {
        for query in queries {
            let (ours, theirs) = wait(|| {
                let time = now() - INTERVAL / 2.0;
                match [self.fleet, self.prometheus].map(|api| api.number(query, time)) {
                    [Some(ours), Some(theirs)] if (ours / theirs - 1.0).abs() <= 0.02 => {
                        Ok((ours, theirs))
                    }
                    both => Err(format!("{query}: the fleet and Prometheus have {both:?}")),
                }
            });
            eprintln!("{query}: {ours:.4} and {theirs:.4}");
        }
    }

    /// Waits for a running member to be the leader, and returns its index.
    fn leader(&self, members: &[Member]) -> usize {
        wait_for("a leader", || {
            let leaders = self.prometheus.instant("etcd_server_is_leader == 1", now());
            let name = &leaders.first()?["metric"]["instance"];
            members.iter().position(|member| member.process.is_some() && *name == *member.name)
        })
    }
}

fn start_fleet(folder: &Path, members: &[Member]) -> Fleet {
    let mut config = "rules.keep_built_in = false\n[engine]\ninterval = \"500ms\"\n".to_owned();
    for Member { name, metrics, .. } in members {
        config += &format!(
            "[sources.{name}]\ntype = \"page\"\nurl = \"http://{metrics}/metrics\"\n\
             interval = \"{INTERVAL}s\"\nlabels.job = \"etcd\"\n"
        );
    }
    fs::write(folder.join("fleet.toml"), config).expect("the file is written");
    let mut args = args(&[]);
    args.config = Some(folder.join("fleet.toml"));
    args.rules = vec![folder.join("rules.yml")];
    Fleet::start(&args).expect("the fleet starts")
}

#[test]
#[ignore = "needs etcd and Prometheus"]
fn alerts_and_rates_match_prometheus_through_a_leader_kill_quorum_loss_and_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    fs::write(folder.join("rules.yml"), RULES).expect("the file is written");
    let mut members = start_members(folder);
    let prometheus = start_prometheus(folder, &members, "rules.yml");
    let (theirs, all_have_leaders) = (Api(prometheus.address), "sum(etcd_server_has_leader)");
    wait_for("Prometheus", || theirs.number(all_have_leaders, now()).filter(|sum| *sum == 3.0));
    let fleet = start_fleet(folder, &members);
    wait_for_number(&fleet, all_have_leaders, 3.0);
    let ours = Api(fleet.listen_address());
    let mut both = Comparison { fleet: ours, prometheus: theirs, firing: BTreeSet::new() };
    let rates = |members: &[Member]| -> Vec<String> {
        let running = members.iter().filter(|member| member.process.is_some());
        let rate_queries = |Member { name, .. }: &Member| {
            let selector = SCRAPES.replace('}', &format!(r#",instance="{name}"}}"#));
            ["rate", "irate"].map(|function| format!("{function}({selector}[10s])"))
        };
        running.flat_map(rate_queries).collect()
    };
    let traffic = ["sum(rate(etcd_network_peer_sent_bytes_total[10s]))".to_owned()];
    both.expect_rates(&rates(&members));
    both.expect_rates(&traffic);

    let first = both.leader(&members);
    let mut alerts = vec![alert("MemberDown", &members[first].name)];
    let killed = now();
    both.expect(&alerts, || members[first].process = None);
    both.expect_rates(&rates(&members));

    let second = both.leader(&members);
    alerts.push(alert("MemberDown", &members[second].name));
    alerts.push(alert("InsufficientMembers", ""));
    // The three indices add up to 3, so this is the only member that still runs.
    alerts.push(alert("NoLeader", &members[3 - first - second].name));
    both.expect(&alerts, || members[second].process = None);
    both.expect_rates(&rates(&members));
    // Scrapes of a dead member do not back off. Check the median gap, because a late scrape makes
    // one gap longer and the next one shorter.
    let dead = format!(r#"up{{instance="{}"}}"#, members[first].name);
    wait(|| match ours.gaps(&dead, killed) {
        gaps if gaps.len() > 2 && (gaps[gaps.len() / 2] / INTERVAL - 1.0).abs() < 0.25 => Ok(()),
        gaps => Err(format!("the scrapes of a dead member are {gaps:?} s apart")),
    });

    both.expect(&[], || {
        for index in [first, second] {
            members[index].start();
        }
    });
    both.expect_rates(&rates(&members));
    both.expect_rates(&traffic);

    // A member's series must end as soon as it is down. End the range before the present, because
    // a new scrape could arrive between the evaluations of the query's two selectors.
    let to = now() - 2.0 * INTERVAL;
    let stale_series = "count(etcd_server_is_leader and on (instance) up == 0)";
    assert_eq!(
        ours.range(stale_series, killed.max(to - 500.0), to.max(killed)),
        [Value::Null; 0],
        "a dead member had series"
    );
    fleet.stop();
}
