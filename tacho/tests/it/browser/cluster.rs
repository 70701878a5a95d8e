//! The overview of a Raft cluster, for each way in which its nodes can be labelled. The nodes run on
//! a manual clock.

use serde_json::json;
use tachometer::catalogue::raft::{NodeState, Outcome, PeerMetrics, RaftMetrics};
use tachometer::rules::RuleFile;
use tachometer::{FamilyOf, Gauge, Registry, Unregister as _};

use crate::browser::driver::{Browser, LEFT, TIMEOUT};
use crate::browser::history::StoreMetrics;
use crate::browser::{
    TIMELINE, check_phone_layout, pixels, save_screenshot, scroll_to, wait_for_nodes,
};
use crate::common::broker::Process;

const THROUGHPUT: &str = "[data-metric=throughput]";

fn gauges<const N: usize>(
    registry: &Registry,
    name: &str,
    keys: [&str; N],
) -> FamilyOf<Gauge, [String; N]> {
    registry.metric(name.to_owned(), "Identifies a node.").keys(keys).family_of().expect("a family")
}

/// One of three nodes, of which node 1 leads. Node N takes N ms to append, and lags by N seconds.
struct Node {
    id: u32,
    raft: RaftMetrics,
    /// The roles of nodes 1 to 3, as this node sees them.
    roles: [Gauge; 3],
    _followers: Vec<PeerMetrics>,
}

impl Node {
    fn start(registry: &Registry, id: u32) -> Node {
        let raft = RaftMetrics::register(registry).expect("a bundle");
        raft.running.set(1.0);
        raft.isr_size.set(if id == 1 { 3.0 } else { 0.0 });
        let roles = ["1", "2", "3"].map(|node| raft.node_state.member([node]));
        for (role, state) in
            roles.iter().zip([NodeState::Leader, NodeState::Follower, NodeState::Follower])
        {
            role.set(state.value());
        }
        let follower = |id: u32| {
            let peer = raft.peer(&id.to_string());
            peer.lag_seconds.set(id.into());
            peer
        };
        let followers = [2, 3].into_iter().filter(|_| id == 1).map(follower).collect();
        Node { id, raft, roles, _followers: followers }
    }
}

fn serve(registry: &Registry) -> Process {
    let has_health = true;
    Process::start(registry, RuleFile::parse("rules.yml", "groups: []").expect("rules"), has_health)
}

/// Records 20 writes per second, which the nodes commit in 10 entries. Node 2 is catching up.
fn run(process: &mut Process, nodes: &[Node], seconds: u32) {
    for _ in 0..seconds {
        for Node { id, raft, .. } in nodes {
            raft.entries_committed.add(if *id == 2 { 400 } else { 10 });
            raft.log_append_duration.record(u64::from(*id) * 1_000_000);
        }
        nodes[0].raft.proposals.at(Outcome::Ok).add(20);
        nodes[0].raft.commit_latency.record(4_000_000);
        process.advance(1);
    }
}

fn wait_for_text(browser: &Browser, selector: &str, text: &str) {
    browser.wait(text, |browser| browser.text(selector).filter(|found| found == text));
}

/// Starts three nodes as the targets `n1` to `n3` of a fleet, and returns them with `fleet_target_up`.
fn fleet(registry: &Registry) -> (Vec<Node>, FamilyOf<Gauge, [String; 1]>) {
    let up = gauges(registry, "fleet_target_up", ["instance"]);
    let node = |id: u32| {
        let instance = format!("n{id}");
        up.at([&instance]).set(1.0);
        Node::start(&registry.scope([("instance", &*instance)]).expect("a scope"), id)
    };
    ((1..=3).map(node).collect(), up)
}

fn kill_node_3(nodes: &mut Vec<Node>, up: &FamilyOf<Gauge, [String; 1]>) {
    nodes.pop().expect("node 3").raft.unregister();
    up.at(["n3"]).set(0.0);
    nodes[0].roles[2].set(NodeState::None.value());
}

#[test]
#[ignore = "needs Chromium"]
fn a_fleet_has_a_row_for_each_node_even_if_it_is_dead() {
    let registry = Registry::new();
    let (mut nodes, up) = fleet(&registry);
    let targets = gauges(&registry, "fleet_target_node", ["instance", "node"]);
    for id in ["1", "2", "3"] {
        targets.at([&format!("n{id}"), id]).set(1.0);
    }
    // A target that is not a Raft node has no row.
    up.at(["proxy"]).set(0.0);
    let mut process = serve(&registry);
    run(&mut process, &nodes, 40);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let mut expected = json!([
        ["node 1 n1", "leader", "1", "–", "1 ms"],
        ["node 2 n2", "follower", "0", "2 s", "2 ms"],
        ["node 3 n3", "follower", "0", "3 s", "3 ms"],
    ]);
    wait_for_nodes(&browser, &expected);
    // A legend's text has no separators.
    let legend = format!("#overview {THROUGHPUT} .legend");
    wait_for_text(&browser, &legend, "writes20/sfailed writes0/sentries10/s");
    browser.wait("the latency", |browser| browser.text("#overview .heatmap:has(canvas)"));

    // The charts begin with the first of the 40 samples, unless a range is chosen.
    let wait_for_span = |seconds: u32| {
        let selector = format!("{THROUGHPUT}[data-seconds='{seconds}']");
        browser.wait(&selector, |browser| browser.text(&selector));
    };
    wait_for_span(39);
    browser.click("[data-range='300']");
    wait_for_span(300);
    assert_eq!(browser.run("return location.hash"), "#range=300");
    browser.click("#fit");
    wait_for_span(39);

    // Each node has one lane, although all three report on it.
    let lanes = format!("{TIMELINE} .legend");
    scroll_to(&browser, TIMELINE);
    wait_for_text(&browser, &lanes, "node 1leadernode 2followernode 3follower");
    browser.run(&format!("document.querySelector('{TIMELINE} .chart').focus()"));
    browser.press(LEFT);

    kill_node_3(&mut nodes, &up);
    run(&mut process, &nodes, 10);
    expected[2] = json!(["node 3 n3", "down", "–", "3 s", "–"]);
    wait_for_nodes(&browser, &expected);
    // The chart is rebuilt with the dead node first, and keeps its cursor.
    browser.wait("node 3 first", |browser| {
        browser.text(&lanes).filter(|text| text.starts_with("node 3"))
    });
    let cursor_time = browser.text(&format!("{TIMELINE} .at")).expect("an element");
    assert!(cursor_time.contains(':'), "{cursor_time:?}");
    // The cursor's time depends on which updates arrived, and can be from before the node died.
    let press_end = format!(
        "document.querySelector('{TIMELINE} .chart').dispatchEvent(new KeyboardEvent('keydown', {{ key: 'End' }}))"
    );
    browser.wait("the latest roles", |browser| {
        browser.run(&press_end);
        browser.text(&lanes).filter(|text| text == "node 3nonenode 1leadernode 2follower")
    });
    save_screenshot(&browser, "fleet.png");
    check_phone_layout(&browser, "fleet-phone.png");
    browser.run("location.hash = new URLSearchParams({ q: 'raft_running{instance=\"n3\"}' })");
    browser.wait("the past of the dead node", |browser| {
        scroll_to(browser, "#answer");
        browser.text("#answer:has(canvas) .found").filter(|text| text.starts_with("0 series"))
    });
    assert_eq!(browser.console_errors(), [""; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn nodes_keep_their_ids_if_their_targets_have_a_node_label() {
    let process = serve(&Registry::new());
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let script = "return Promise.all(['members', 'nodes', 'timeline'].map((name) => import(`/page/${name}.js`))).then((modules) => {
        const { membersOf, learnIds, nodesOf, oneRowPerNode } = Object.assign({}, ...modules);
        const ids = ['1', '2'];
        const target = (id) => ({ instance: `n${id}`, node: `worker-${id}` });
        const facts = ids.flatMap((id) => [{ ...target(id), fact: 'id', exported_node: id }, { instance: `n${id}`, fact: 'running' }]);
        learnIds(membersOf(facts.map((metric) => ({ metric, value: [0, '1'] }))));
        const rows = ids.flatMap((id) => ids.map((other) => ({ labels: { ...target(id), exported_node: other }, values: [id] })));
        return [nodesOf(target('2')).reporter, ...oneRowPerNode(rows, Number).map(({ labels, values }) => [labels, values])];
    })";
    let expected = json!(["node 2 on n2", [{ "node": "1" }, ["1"]], [{ "node": "2" }, ["2"]]]);
    assert_eq!(browser.run(script), expected);
}

#[test]
#[ignore = "needs Chromium"]
fn ids_and_memberships_decide_which_labels_separate_clusters() {
    let browser = Browser::start(1440, 1000);
    // Each cluster is written as the label's value on each of its nodes.
    for (label, clusters) in [
        ("zone", &["aaa", "bbb"][..]),
        ("env", &["aaa", "bbb"]),
        ("colour", &["aaa", "bbb"]),
        ("zone", &["aab"]),
        ("region", &["abc"]),
        ("serial", &["abc"]),
    ] {
        let registry = Registry::new();
        let (mut nodes, mut expected) = (Vec::new(), Vec::new());
        for (term, values) in (1..).zip(clusters) {
            let rows =
                [(1, "leader", "1", "–"), (2, "follower", "0", "2 s"), (3, "follower", "0", "3 s")];
            for ((id, state, leads, lag), value) in rows.into_iter().zip(values.chars()) {
                let instance = format!("{value}{id}");
                let scope =
                    registry.scope([("instance", &*instance), (label, &*value.to_string())]);
                let scope = scope.expect("a scope");
                let node = Node::start(&scope, id);
                node.raft.current_term.set(f64::from(term));
                nodes.push(node);
                gauges(&scope, "raft_node_info", ["node"]).at([&id.to_string()]).set(1.0);
                let cluster =
                    if clusters.len() > 1 { format!(" · {value}") } else { String::new() };
                let name = format!("node {id} {instance}{cluster}");
                expected.push(json!([name, state, leads, lag, format!("{id} ms")]));
            }
        }
        let mut process = serve(&registry);
        run(&mut process, &nodes, 40);
        browser.go(&process.url());
        let legend = format!("writes20/sfailed writes0/sentries{}/s", 10 * clusters.len());
        wait_for_text(&browser, &format!("#overview {THROUGHPUT} .legend"), &legend);
        wait_for_nodes(&browser, &json!(expected));
        browser.wait("a lane for each node", |browser| {
            scroll_to(browser, TIMELINE);
            (browser.count(&format!("{TIMELINE} .legend li")) == nodes.len() as u64).then_some(())
        });
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_says_so_while_it_cannot_read_the_roles_of_labels() {
    let registry = Registry::new();
    let (nodes, _up) = fleet(&registry);
    let mut process = serve(&registry);
    run(&mut process, &nodes, 10);
    let browser = Browser::start(1440, 1000).with_timeout(2 * TIMEOUT);
    // The request is held, and never answered.
    browser.cdp("Fetch.enable", &json!({ "patterns": [{ "urlPattern": "*/page/roles*" }] }));
    browser.go(&process.url());
    let warning = browser.wait("a warning", |browser| browser.text("#unknown-roles:not([hidden])"));
    assert!(warning.starts_with("Totals and tables may be wrong"), "{warning}");
    browser.cdp("Fetch.disable", &json!({}));
    browser.wait("its end", |browser| browser.text("#unknown-roles[hidden]"));
}

#[test]
#[ignore = "needs Chromium"]
fn a_dead_node_does_not_get_the_lag_of_its_namesake_in_another_cluster() {
    let registry = Registry::new();
    let up = gauges(&registry, "fleet_target_up", ["instance"]);
    let targets = gauges(&registry, "fleet_target_node", ["instance", "node"]);
    for instance in ["a1", "a2", "a3", "b3", "c2"] {
        up.at([instance]).set(f64::from(instance < "a3"));
        targets.at([instance, &instance[1..]]).set(1.0);
    }
    // The cluster of `c2` is not remembered.
    let known = gauges(&registry, "raft:node_known:timestamp_seconds", ["instance", "env"]);
    for instance in ["a3", "b3"] {
        known.at([instance, &instance[..1]]).set(1.0);
    }
    let nodes = [1, 2].map(|id| {
        let scope = registry.scope([("instance", &*format!("a{id}")), ("env", "a")]);
        Node::start(&scope.expect("a scope"), id)
    });
    let mut process = serve(&registry);
    run(&mut process, &nodes, 40);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let expected = json!([
        ["node 2 c2", "down", "–", "–", "–"],
        ["node 1 a1 · a", "leader", "1", "–", "1 ms"],
        ["node 2 a2 · a", "follower", "0", "2 s", "2 ms"],
        ["node 3 a3 · a", "down", "–", "3 s", "–"],
        ["node 3 b3 · b", "down", "–", "–", "–"],
    ]);
    wait_for_nodes(&browser, &expected);
}

#[test]
#[ignore = "needs Chromium"]
fn each_election_has_the_terms_and_the_leaders_of_its_own_group() {
    for label in ["group", "env"] {
        let registry = Registry::new();
        let mut nodes = Vec::new();
        for (value, id) in ["1", "2", "3"].into_iter().flat_map(|it| [(it, 1), (it, 2), (it, 3)]) {
            let scope = registry.scope([(label, value), ("replica", &*id.to_string())]);
            nodes.push(Node::start(&scope.expect("a scope"), id));
        }
        let mut process = serve(&registry);
        // The term and the leader of each group. The last two hold their elections together.
        for groups in [[(1.0, 1), (4.0, 1), (8.0, 2)], [(1.0, 1), (5.0, 2), (9.0, 3)]] {
            for (index, Node { raft, roles, .. }) in nodes.iter().enumerate() {
                let (term, leader) = groups[index / 3];
                raft.current_term.set(term);
                for (id, role) in (1..).zip(roles) {
                    role.set(
                        if id == leader { NodeState::Leader } else { NodeState::Follower }.value(),
                    );
                }
            }
            run(&mut process, &nodes, 20);
        }
        let browser = Browser::start(1440, 1840);
        browser.go(&process.url());
        let script = format!(
            "return [...document.querySelectorAll('{TIMELINE} .events span')].map((one) => one.textContent).sort()"
        );
        let expected = json!([
            format!("{label} 2 · term 4 → 5 · leader node 1 → node 2 · within 1 s"),
            format!("{label} 3 · term 8 → 9 · leader node 2 → node 3 · within 1 s"),
        ]);
        browser.wait("both elections", |browser| (browser.run(&script) == expected).then_some(()));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_chart_is_reloaded_after_its_live_query_has_failed() {
    let registry = Registry::new();
    let (nodes, _up) = fleet(&registry);
    let mut process = serve(&registry);
    run(&mut process, &nodes, 40);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let legend = format!("#overview {THROUGHPUT} .legend");
    wait_for_text(&browser, &legend, "writes20/sfailed writes0/sentries10/s");

    // From now on, every query in an update fails, as it does on a process that is overloaded.
    browser.run(
        "const parse = JSON.parse;
        JSON.parse = (text) => {
          const json = parse(text);
          json.data?.values?.fill({ error: 'timed out' });
          window.hasQueries ||= json.data?.values?.length > 0;
          return json;
        };",
    );
    browser.wait("an update", |browser| {
        browser.run("return window.hasQueries").as_bool()?.then_some(())
    });
    for _ in 0..60 {
        nodes[0].raft.proposals.at(Outcome::Ok).add(10);
        run(&mut process, &nodes, 1);
    }
    wait_for_text(&browser, &legend, "writes30/sfailed writes0/sentries10/s");
}

#[test]
#[ignore = "needs Chromium"]
fn a_fleet_without_node_ids_has_a_row_for_each_instance() {
    let registry = Registry::new();
    let (mut nodes, up) = fleet(&registry);
    let mut process = serve(&registry);
    run(&mut process, &nodes, 10);
    kill_node_3(&mut nodes, &up);
    run(&mut process, &nodes, 10);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let expected = json!([
        ["n1", "running", "1", "–", "1 ms"],
        ["n2", "running", "0", "–", "2 ms"],
        ["n3", "down", "–", "–", "–"],
    ]);
    wait_for_nodes(&browser, &expected);

    // The rows are no longer current once a query goes without an answer.
    browser.run(
        "const fetch = window.fetch;
        window.fetch = (url, options) =>
          url.pathname.endsWith('/query') ? new Promise(() => {}) : fetch(url, options);",
    );
    browser.wait("an overdue answer", |browser| {
        run(&mut process, &nodes, 1);
        browser.text("#nodes .error")
    });
    wait_for_nodes(&browser, &json!([]));
}

#[test]
#[ignore = "needs Chromium"]
fn one_node_shows_itself_and_what_it_knows_of_its_peers() {
    let registry = Registry::new();
    // The node starts after the page has been laid out for another bundle, as in a fleet.
    StoreMetrics::register(&registry).expect("a bundle");
    let mut process = serve(&registry);
    process.advance(1);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    browser.wait("the other bundle", |browser| browser.text("[data-bundle=store]"));
    let nodes = [Node::start(&registry, 1)];
    gauges(&registry, "raft_node_info", ["node"]).at(["1"]).set(1.0);
    let ages = gauges(&registry, "raft_operations_oldest_age_seconds", ["operation"]);
    nodes[0].roles[2].set(NodeState::None.value());
    run(&mut process, &nodes, 10);
    let mut expected = json!([
        ["node 1", "leader", "1", "–", "1 ms"],
        ["node 2", "follower", "0", "2 s", "–"],
        ["node 3", "unreachable", "0", "3 s", "–"],
    ]);
    wait_for_nodes(&browser, &expected);

    // The latency of the finished writes says nothing about a disk that hangs.
    ages.at(["log_write"]).set(7.0);
    process.advance(1);
    expected[0][4] = json!("stuck 7 s");
    wait_for_nodes(&browser, &expected);

    // A stopped node knows nothing about its peers.
    ages.at(["log_write"]).set(0.0);
    nodes[0].raft.running.set(0.0);
    nodes[0].raft.current_leader.set(-1.0);
    nodes[0].roles.iter().for_each(|role| role.set(NodeState::None.value()));
    process.advance(1);
    wait_for_nodes(&browser, &json!([["node 1", "stopped", "0", "–", "1 ms"]]));
}

#[test]
#[ignore = "needs Chromium"]
fn the_overview_agrees_with_the_diagnosis() {
    let rules = "groups: [{name: g, rules: [{alert: Slow, expr: vector(1), labels: {severity: warning}, annotations: {\
                 action: Check the RPCs., diagnosis: Node 2 (n2) has a slow disk., diagnosis_cause: disk, \
                 diagnosis_node: '2', diagnosis_instance: n2}}]}]";
    let registry = Registry::new();
    let (nodes, _up) = fleet(&registry);
    let ids = gauges(&registry, "raft_node_info", ["instance", "node"]);
    for id in ["1", "2", "3"] {
        ids.at([&format!("n{id}"), id]).set(1.0);
    }
    let has_health = true;
    let rules = RuleFile::parse("rules.yml", rules).expect("rules");
    let mut process = Process::start(&registry, rules, has_health);
    run(&mut process, &nodes, 30);
    // One append in a thousand is slow.
    (0..1_000).for_each(|_| nodes[1].raft.log_append_duration.record(2_000_000));
    nodes[1].raft.log_append_duration.record(16_000_000);
    // A candidate's higher term does not depose the leader.
    for (node, term) in nodes.iter().zip([2.0, 2.0, 9.0]) {
        node.raft.current_term.set(term);
    }
    run(&mut process, &nodes, 2);
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    let mut expected = json!([
        ["node 1 n1", "leader", "1", "–", "1 msmedian 1 ms"],
        ["node 2 n2", "followerat fault: disk", "0", "2 s", "16 msmedian 2 ms"],
        ["node 3 n3", "follower", "0", "3 s", "3 msmedian 3 ms"],
    ]);
    wait_for_nodes(&browser, &expected);
    wait_for_text(&browser, ".chip.warning:last-child", "storage warning");
    let advice = browser.text(".alert .action").expect("a row");
    assert!(advice.starts_with("Check the disk"), "{advice}");
    let log = "[data-metric=ALERTS]";
    browser.wait("a warning", |browser| (pixels(browser, log, "warn") > 100).then_some(()));
    assert_eq!(pixels(&browser, log, "bad"), 0);

    // Node 3 wins, and node 1 does not notice.
    nodes[2].raft.isr_size.set(2.0);
    nodes[2].roles[2].set(NodeState::Leader.value());
    process.advance(1);
    expected[0] = json!(["node 1 n1", "former leader", "0", "–", "1 msmedian 1 ms"]);
    expected[2] = json!(["node 3 n3", "leader", "1", "3 s", "3 msmedian 3 ms"]);
    wait_for_nodes(&browser, &expected);
    gauges(&registry, "raft_loop_stalled_seconds", ["instance"]).at(["n1"]).set(9.0);
    nodes[0].raft.current_term.set(9.0);
    process.advance(1);
    expected[0][1] = json!("stuck");
    wait_for_nodes(&browser, &expected);
    save_screenshot(&browser, "diagnosed.png");
}

#[test]
#[ignore = "needs Chromium"]
fn each_restart_of_a_crash_loop_is_an_event() {
    let registry = Registry::new();
    let started = gauges(&registry, "process_start_time_seconds", ["instance"]);
    let mut process = serve(&registry);
    for _ in 0..7 {
        started.at(["n3"]).set(process.now() as f64);
        (0..10).for_each(|_| process.advance(1));
    }
    let browser = Browser::start(1440, 1000);
    browser.go(&process.url());
    browser.wait("six events", |browser| {
        (browser.count("#happened .events li[data-time]") == 6).then_some(())
    });
}
