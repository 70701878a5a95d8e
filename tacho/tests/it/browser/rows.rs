//! The dashboard of a node whose groups share their series. The node runs on a manual clock.

use std::time::Duration;

use serde_json::{Value, json};
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Groups, Node, Probe, Role};
use tachometer::{ManualClock, Monitor, Registry};
use test_support::servers::unix_time;

use crate::browser::driver::Browser;
use crate::browser::{save_screenshot, wait_for_nodes};

const GROUPS: usize = 1_000;
const MARKUP: &str = "<img src=x>&\"";

/// Starts node 1 as the leader of all groups. The first is called [`MARKUP`].
fn lead(registry: &Registry) -> Vec<Node> {
    let groups = Groups::register(registry).expect("groups");
    let mut nodes = Vec::new();
    for number in 0..GROUPS {
        let name = if number == 0 { MARKUP.to_owned() } else { format!("orders/{number}") };
        let mut node = Probe::register(&groups.group(name)).expect("a probe").start(1);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(4, Role::Leader);
        node.committed(0);
        nodes.push(node);
    }
    nodes
}

/// Sends heartbeats for ten seconds. Node 3 does not answer in the first `silent` groups.
fn run(monitor: &Monitor, clock: &ManualClock, nodes: &mut [Node], silent: usize) {
    for _ in 0..10 {
        clock.advance(Duration::from_secs(1));
        for (number, node) in nodes.iter_mut().enumerate() {
            node.tick();
            for peer in [2, 3] {
                node.sent(peer, Rpc::AppendEntries, 0);
                if peer == 2 || number >= silent {
                    node.answered(peer, None);
                }
            }
        }
        monitor.engine().refresh();
    }
}

fn wait_for_texts(browser: &Browser, selector: &str, expected: &Value) {
    let script =
        format!("return [...document.querySelectorAll({selector:?})].map((it) => it.textContent)");
    browser.wait(&expected.to_string(), |it| (it.run(&script) == *expected).then_some(()));
}

#[test]
#[ignore = "needs Chromium"]
fn any_group_is_found_and_a_promoted_one_leads_to_its_charts() {
    let (registry, clock) = (Registry::new(), ManualClock::at(unix_time()));
    let builder = Monitor::builder().registry(&registry).manual(&clock).process_metrics(false);
    let monitor = builder.listen("127.0.0.1:0").start().expect("a monitor");
    monitor.engine().refresh();
    let browser = Browser::start(1440, 1400);
    browser.go(&format!("http://{}", monitor.listener().expect("a listener").local_addr()));
    browser.wait("the layout", |browser| browser.text("#happened .panel"));
    assert_eq!(browser.count("#rows[hidden]"), 1);

    let mut nodes = clock.drive_timers(|| lead(&registry));
    clock.drive_timers(|| run(&monitor, &clock, &mut nodes, 0));
    let counts = json!(["1,000 replicas", "0 troubled", "1,000 leading", "1,000 serving"]);
    wait_for_texts(&browser, "#rows .chip", &counts);
    let note = browser.text("#rows > p").expect("a note");
    assert!(note.starts_with("The first 50 of 1,000 matches."), "{note}");
    let members = json!([
        ["node 1", "running", "1,000", "–", "–"],
        ["node 2", "member", "–", "–", "–"],
        ["node 3", "member", "–", "–", "–"],
    ]);
    wait_for_nodes(&browser, &members);

    clock.drive_timers(|| run(&monitor, &clock, &mut nodes, 2));
    browser.click("#rows .chip[value=follower_silent]");
    wait_for_texts(&browser, "#rows tbody th", &json!(["orders/1", MARKUP]));
    assert_eq!(browser.count("#rows img"), 0);
    let states = json!(["running", "member", "silent in some groups"]);
    wait_for_texts(&browser, "#nodes .badge:not(.fault)", &states);
    save_screenshot(&browser, "page-rows.png");
    browser.click("#rows tbody button");
    wait_for_texts(&browser, "#filters .name", &json!(["group = orders/1"]));

    browser.run("document.querySelector('#rows input').focus()");
    browser.press("/777");
    wait_for_texts(&browser, "#rows > p", &json!(["No group matches."]));
    browser.click("#rows .chip[value=all]");
    let row = json!(["orders/777", "serving", "1", "leader", "1", "2: in sync · 3: in sync", "4"]);
    wait_for_texts(&browser, "#rows tbody tr > :nth-child(-n+7)", &row);
    assert_eq!(browser.count("#rows tbody button"), 0);
    assert_eq!(browser.console_errors(), Vec::<String>::new());
}
