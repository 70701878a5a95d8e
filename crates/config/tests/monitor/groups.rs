//! Raft groups that share their series: `groups.pinned`, and looking up their rows.

use super::{advance, body, config_file, manual_builder};
use serde_json::{Value, json};
use tachometer::config::Config;
use tachometer::facade::consensus::{Groups, Node, Probe, Role};
use tachometer::rules::RuleFile;
use tachometer::serve::EndpointAnswer;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::http::client::get;

/// Starts node 1 as a follower in the groups `orders/0` to `orders/119`.
fn follow(monitor: &Monitor, clock: &ManualClock) -> Vec<Node> {
    clock.drive_timers(|| {
        let groups = Groups::register(monitor.engine().registry()).unwrap();
        let mut nodes = Vec::new();
        for number in 0..120 {
            let probe = Probe::register(&groups.group(format!("orders/{number}"))).unwrap();
            let mut node = probe.start(1);
            node.set_members(&[&[1, 2, 3]], &[]);
            node.set_role(4, Role::Follower(2));
            node.append_began(1..10, 0);
            node.append_ended();
            node.committed(8);
            node.apply_began(1..9);
            node.apply_ended(8);
            nodes.push(node);
        }
        for _ in 0..3 {
            nodes.iter_mut().for_each(Node::tick);
            advance(monitor, clock, 1);
        }
        nodes
    })
}

fn find(monitor: &Monitor, query: &str) -> Value {
    serde_json::from_str(&body(monitor, &format!("/api/v1/groups?{query}"))).unwrap()
}

fn names(response: &Value) -> Vec<&str> {
    let rows = response["data"]["rows"].as_array().unwrap();
    rows.iter().map(|row| row["group"].as_str().unwrap()).collect()
}

#[test]
fn only_a_pinned_group_has_its_own_series() {
    let (builder, clock) = manual_builder(&Registry::new());
    let file = config_file("pinned", "groups.pinned = ['orders/7', 'absent']");
    let monitor = builder.config_file(file).start().unwrap();
    let _nodes = follow(&monitor, &clock);
    let metrics = body(&monitor, "/metrics?refresh=0");
    let terms = Vec::from_iter(metrics.lines().filter(|it| it.starts_with("raft_current_term")));
    assert_eq!(terms, [r#"raft_current_term{group="orders/7"} 4"#]);
    assert_eq!(names(&find(&monitor, "condition=promoted")), ["orders/7"]);

    let error = Config::parse("\ngroups.pinned = ['']").unwrap_err().to_string();
    assert!(error.contains("groups.pinned") && error.contains("line 2"), "{error}");
}

#[test]
fn rows_are_found_by_name_and_a_limit_is_never_silent() {
    let (builder, clock) = manual_builder(&Registry::new());
    let monitor = builder.start().unwrap();
    assert_eq!(find(&monitor, "")["data"], json!({ "total": 0, "matches": 0, "rows": [] }));
    let _nodes = follow(&monitor, &clock);
    let row = json!({
        "group": "orders/7", "labels": {}, "node": "1", "role": "follower", "term": 4, "leader": "2",
        "last_index": 9, "commit_index": 8, "last_applied": 8, "conditions": [], "followers": [],
    });
    let found = find(&monitor, "name=orders/7&limit=1");
    assert_eq!(found["data"], json!({ "total": 120, "matches": 11, "rows": [row] }));
    assert_eq!(names(&find(&monitor, "name=17")), ["orders/17", "orders/117"]);
    for (query, count, is_cut) in [
        ("", 100, true),
        ("group=orders/7", 1, false),
        ("group=orders/", 0, false),
        ("limit=119", 119, true),
        ("limit=120", 120, false),
        ("limit=0&condition=all", 120, false),
        ("condition=troubled", 0, false),
    ] {
        let found = find(&monitor, query);
        assert_eq!((names(&found).len(), found["warnings"].is_array()), (count, is_cut), "{query}");
    }
    for (query, advice) in [
        ("condition=stuck", "all, troubled, no_quorum"),
        ("region=orders/7", "use group, name, condition, limit"),
        ("group=orders/7&name=7", "either group"),
        ("name=1&name=2", "only once"),
        ("limit=-1", "non-negative"),
    ] {
        let address = monitor.listener().unwrap().local_addr();
        let response = get(address, &format!("/api/v1/groups?{query}"));
        assert!(response.status == 400 && response.body.contains(advice), "{response:?}");
    }
}

#[test]
fn the_metrics_of_promoted_groups_are_not_missed_but_a_misspelt_one_is() {
    let rules = "groups: [{name: own, rules: [{alert: Right, expr: raft_serving == 7}, \
                 {alert: Wrong, expr: raft_servng == 7}]}]";
    let (builder, clock) = manual_builder(&Registry::new());
    let monitor =
        builder.default_rules([RuleFile::parse("own.yml", rules).unwrap()]).start().unwrap();
    let _nodes = follow(&monitor, &clock);
    monitor.rules().unwrap().read(|rules| {
        assert_eq!(Vec::from_iter(rules.notes().map(|(_, rule, _)| rule)), ["Wrong"]);
    });
}

#[test]
fn rows_need_the_credentials_of_the_listener() {
    let file = config_file("rows-token", "listener.bearer_tokens = ['secret']");
    let monitor = manual_builder(&Registry::new()).0.config_file(file).start().unwrap();
    assert_eq!(get(monitor.listener().unwrap().local_addr(), "/api/v1/groups").status, 401);
}

#[test]
fn a_program_cannot_replace_the_route() {
    let mut monitor = manual_builder(&Registry::new()).0.start_without_listener().unwrap();
    let error = monitor
        .listen(|it| it.endpoint("/api/v1/groups", |_| Ok(EndpointAnswer::json("7".to_owned()))))
        .unwrap_err();
    assert!(format!("{error:?}").contains("is a built-in route"), "{error:?}");
}
