//! Finds a stalled write among 1,000 real Raft groups, while they run and after `kill -9`.

use std::time::Duration;

use serde_json::Value;

use crate::browser::driver::Browser;
use crate::browser::{check_phone_layout, save_screenshot};
use crate::common::command::tacho;
use crate::common::page::get;
use crate::common::running::Cluster;

const PANEL: &str = "[data-metric=raft_write_duration_seconds]";
/// The number of columns in the heat map of so many groups.
const COLUMNS: u32 = 10;
/// A stall takes 300 ms. This allows for the difference between the timer's clock and the engine's.
const STALL_SECONDS: f64 = 0.29;

/// The node and ID of each stalled write that `server` has kept.
fn stalled_writes(server: &Cluster, stage: &str, nodes: &[String]) -> Vec<(String, String)> {
    // An overloaded server may refuse the request.
    let Ok((200, body)) = get(server.address, "/api/v1/slowest?limit=0") else { return Vec::new() };
    let response: Value = serde_json::from_str(&body).expect("JSON");
    let stalled = |write: &Value| {
        let node = format!("node {}", write["labels"]["replica"].as_str()?);
        let stage = write["stages"].as_array()?.iter().find(|one| one["name"] == stage)?;
        let is_stalled = write["labels"]["group"] == "demo/0"
            && nodes.contains(&node)
            && stage["duration"].as_f64()? > STALL_SECONDS;
        is_stalled.then_some((node, write["id"].as_str()?.to_owned()))
    };
    response["data"].as_array().expect("a list").iter().filter_map(stalled).collect()
}

/// The nodes that the cluster says it has stalled. On a busy machine the leader can change.
fn stalled_nodes(cluster: &Cluster) -> Vec<String> {
    let node = |line: &String| {
        let (before, _) = line.split_once(", the leader of demo/0, stalls")?;
        Some(format!("node {}", before.rsplit(' ').next()?))
    };
    cluster.log().iter().filter_map(node).collect()
}

/// Whether the list has a row for one of `writes`, with a bar and a description of its stall.
fn is_listed(browser: &Browser, stage: &str, writes: &[(String, String)]) -> bool {
    let script = format!(
        "return [...document.querySelectorAll('{PANEL} tbody tr')].map((row) => {{
           const part = row.querySelector('[data-stage={stage}]');
           return [row.querySelector('.place').textContent, row.querySelector('.id').textContent,
             part.title, part.getBoundingClientRect().width];
         }})"
    );
    let is_stalled = |row: &Value| {
        let (name, time) = row[2].as_str()?.split_at_checked(stage.len())?;
        let (number, unit) = time.trim().split_once(' ')?;
        let seconds = number.parse::<f64>().ok()? / if unit == "ms" { 1e3 } else { 1.0 };
        let is_write =
            |(node, id): &(String, String)| row[0] == format!("{node} demo/0") && row[1] == **id;
        let is_drawn = name == stage.replace('_', " ") && row[3].as_f64()? > 0.0;
        Some(writes.iter().any(is_write) && is_drawn && seconds >= STALL_SECONDS)
    };
    browser.run(&script).as_array().expect("rows").iter().any(|row| is_stalled(row) == Some(true))
}

/// Opens the dashboard and finds one of `writes` with at most two clicks: on a column of the heat
/// map and, if a busy machine made ten other writes even slower, on "Show more".
fn find(browser: &Browser, server: &Cluster, stage: &str, writes: &[(String, String)]) {
    browser.go(&server.page());
    let mut columns = (0..COLUMNS).rev().cycle();
    browser.wait(&format!("one of {writes:?}"), |browser| {
        browser.run(&format!("document.querySelector('{PANEL} [data-tool=slowest][aria-expanded=true]')?.click(); scrollTo(0, 0)"));
        let column = f64::from(columns.next()?);
        browser.click_at(&format!("{PANEL} .u-over"), (column + 0.5) / f64::from(COLUMNS))?;
        // The click misses if a new alert has just moved the chart.
        browser.text(&format!("{PANEL} .slowest:not([hidden])"))?;
        let result = format!("{PANEL} .slowest :is(table, .note, .error)");
        browser.wait("the list", |browser| browser.text(&result));
        if !is_listed(browser, stage, writes) {
            browser.run(&format!("document.querySelector('{PANEL} .slowest .more')?.click()"));
        }
        is_listed(browser, stage, writes).then_some(())
    });
}

fn check_stall(browser: &Browser, stall: &str, stage: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let (history, config) = (folder.path().join("history"), folder.path().join("tacho.toml"));
    let text = format!("[history]\ndirectory = {:?}\n", history.display().to_string());
    std::fs::write(&config, text).expect("a file");
    // The clients write to the groups in turn, so `demo/0` has a write every two seconds.
    let line = "raft --groups 1000 --log memory --clients 8 --rate 500 --listen 127.0.0.1:0";
    let cluster = Cluster::spawn(tacho(line).args(["--stall", stall, "--config"]).arg(&config));
    let open = || Cluster::spawn(tacho("open --listen 127.0.0.1:0").arg(&history));
    let kept_by = |server: &Cluster| {
        let writes = stalled_writes(server, stage, &stalled_nodes(&cluster));
        (!writes.is_empty()).then_some(writes)
    };

    let writes = browser.wait("a stalled write", |_| kept_by(&cluster));
    find(browser, &cluster, stage, &writes);
    save_screenshot(browser, &format!("slowest-{stall}.png"));
    browser.go("about:blank");

    // The history reaches the disk on another thread.
    let writes = browser.wait("a stalled write on disk", |_| kept_by(&open()));
    drop(cluster);
    let opened = open();
    find(browser, &opened, stage, &writes);
    save_screenshot(browser, &format!("slowest-{stall}-opened.png"));
    check_phone_layout(browser, "slowest-phone.png");
    browser.go("about:blank");
}

#[test]
#[ignore = "needs Chromium"]
fn two_clicks_find_the_node_and_stage_of_a_stalled_write_among_1000_groups() {
    // An unoptimized build with this many groups is slow on a busy machine.
    let browser = Browser::start(1440, 1000).with_timeout(Duration::from_secs(300));
    check_stall(&browser, "disk", "log_write");
    check_stall(&browser, "apply", "apply");
}
