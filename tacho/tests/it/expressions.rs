//! Every shipped or generated expression is short enough for a person, a server and a link.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use tachometer::config::{AlertConfig, Span};
use tachometer::rules::recipes::ConsensusKind;
use tachometer::rules::{Group, RuleFile};
use tachometer::{ManualClock, Monitor, Registry, catalogue, generate};
use tachometer_alerting::built_in::{Scraper, fix_roles, roster_rules};
use test_support::http::client::get;
use test_support::loopback::wait_for;
use test_support::push::fake::FakeServer;

use crate::common::command::{output, tacho};

const MAX_BYTES: usize = 1_500;
/// The limit for a threshold's alert that joins the conditions of HotStuff-2 and Raft.
const MAX_JOINED_BYTES: usize = 2_200;

/// The longest latency needs the longest guards.
const MORE_NODE_LABELS: &str = "--expected-latency 59999ms --label-role datacenter=node \
                                --label-role topology_kubernetes_io_zone=node";
const MORE_CLUSTER_LABELS: &str = "--expected-latency 33us --label-role datacenter=cluster \
                                   --label-role app_kubernetes_io_instance=cluster";

/// Returns the texts of the rule files or dashboards that `tacho generate` writes.
fn generated(line: &str) -> Vec<String> {
    let folder = tempfile::tempdir().expect("a folder");
    let (result, paths, errors) =
        output(tacho(&format!("generate {line} --out")).arg(folder.path()));
    assert!(result.status.success(), "{errors}");
    let paths = paths.lines().filter(|path| !path.ends_with("prometheus.yml"));
    paths.map(|path| fs::read_to_string(path).expect(path)).collect()
}

/// Returns `config` with all of its thresholds set, and with times that need guards.
fn with_guards(mut config: AlertConfig) -> AlertConfig {
    let long = Some(Span::from_secs(90));
    config.max_block_time = long;
    config.network_latency = long;
    config.min_throughput = Some(1.0);
    config
}

/// Returns the name and the expression of each rule in `files`.
fn rules_in(files: &[RuleFile]) -> Vec<(String, String)> {
    let rules = files.iter().flat_map(RuleFile::groups).flat_map(Group::rules);
    rules.map(|rule| (rule.name().to_owned(), rule.query().text().to_owned())).collect()
}

/// Returns the rules of thresholds that apply to both protocols, as they do by default.
fn joined_rules() -> Vec<(String, String)> {
    let mut config = with_guards(AlertConfig::hotstuff2());
    config.consensus = ConsensusKind::Any;
    rules_in(&[config.rules().expect("valid thresholds")])
}

/// Returns all other rules.
fn single_rules() -> Vec<(String, String)> {
    let mut files = generate::rules(&catalogue::declarations()).expect("valid bundles");
    for scraper in [Scraper::Prometheus, Scraper::Fleet] {
        files.push(roster_rules(scraper, Duration::from_secs(25)));
    }
    fix_roles(&mut files, &[("datacenter".to_owned(), "cluster".to_owned())].into());
    for config in [AlertConfig::raft(), AlertConfig::hotstuff2()].map(with_guards) {
        config.move_limits(&mut files);
        files.push(config.rules().expect("valid thresholds"));
    }

    let mut texts = vec![include_str!("../../src/mapping/etcd.yml").to_owned()];
    for flags in ["--bundle raft", MORE_NODE_LABELS, MORE_CLUSTER_LABELS] {
        for command in ["rules", "prometheus"] {
            texts.extend(generated(&format!("{command} --interval 25s {flags}")));
        }
    }
    files.extend(texts.iter().map(|text| RuleFile::parse("rules.yml", text).expect(text)));
    rules_in(&files)
}

#[test]
#[ignore = "slow"]
fn no_rule_is_too_long() {
    for (rules, max_bytes) in [(single_rules(), MAX_BYTES), (joined_rules(), MAX_JOINED_BYTES)] {
        let lengths = rules.into_iter().map(|(name, expression)| (name, expression.len()));
        assert_eq!(Vec::from_iter(lengths.filter(|(_, bytes)| *bytes > max_bytes)), []);
    }
}

fn collect_queries<'a>(value: &'a Value, queries: &mut Vec<&'a str>) {
    queries.extend(["expr", "query"].into_iter().filter_map(|key| value[key].as_str()));
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect_queries(item, queries)),
        Value::Object(fields) => fields.values().for_each(|field| collect_queries(field, queries)),
        _ => {}
    }
}

/// The built-in page has the same panels, without the matchers for Grafana's variables.
#[test]
fn no_query_of_a_dashboard_is_too_long() {
    let texts = generated(&format!("grafana {MORE_NODE_LABELS}"));
    let dashboards: Value = texts.iter().map(|text| text.parse::<Value>().expect("JSON")).collect();
    let mut queries = Vec::new();
    collect_queries(&dashboards, &mut queries);
    let longest = queries.into_iter().max_by_key(|query| query.len()).expect("a query");
    assert!(longest.len() <= MAX_BYTES, "{longest}");
}

#[test]
#[ignore = "slow"]
fn the_link_of_the_longest_rule_opens() {
    let expressions =
        single_rules().into_iter().chain(joined_rules()).map(|(_, expression)| expression);
    let longest = expressions.max_by_key(String::len).expect("a rule");
    let rule = json!({ "alert": "Longest", "expr": format!("{longest} or vector(1)") });
    let rules = json!({ "groups": [{ "name": "links", "rules": [rule] }] }).to_string();

    let webhook = FakeServer::always_ok("127.0.0.1:0");
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("tacho.toml");
    let text = format!("[notify.pager]\ntype = 'webhook'\nurls = ['{}']\n", webhook.url());
    fs::write(&config, text).expect("a file");
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let monitor = Monitor::builder()
        .config_file(config)
        .registry(&Registry::new())
        .process_metrics(false)
        .manual(&clock)
        .listen("127.0.0.1:0")
        .rules(RuleFile::parse("links.yml", &rules).expect("a valid rule"))
        .start()
        .expect("a monitor");

    let link = wait_for("a notification", || {
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
        let message: Value = webhook.requests().first()?.body.parse().expect("JSON");
        Some(message["alerts"][0]["generatorURL"].as_str().expect("a link").to_owned())
    });
    let address = monitor.listener().expect("a listener").local_addr();
    let page = link.strip_prefix(&format!("http://{address}")).expect("the listener's address");
    assert!(page.len() > longest.len(), "{page}");
    for path in [page, &page.replace("/graph?g0.expr=", "/api/v1/query?query=")] {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
}
