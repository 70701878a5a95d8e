//! Uses the dashboard to find a stalled write among many real Raft groups, both while they run and
//! in their history after `kill -9`.

use std::time::Duration;

use serde_json::Value;

use crate::browser::driver::Browser;
use crate::browser::{check_phone_layout, save_screenshot};
use crate::common::command::tacho;
use crate::common::running::Cluster;
use crate::common::scrape::get;

const PANEL: &str = "[data-metric=raft_write_duration_seconds]";
/// The shortest stage that counts as a stall. A stall takes 300 ms, and the margin allows for the
/// difference between the timer's clock and the engine's.
const STALL_SECONDS: f64 = 0.29;

/// A stalled write to `demo/0`, the Raft group in which stalls are injected.
#[derive(Debug)]
struct Write {
    node: String,
    id: String,
    /// The time at which the write finished, in seconds since the Unix epoch.
    end: f64,
}

/// Returns the latest write that stalled in `stage` on one of `nodes`, according to `server`.
fn stalled_write(server: &Cluster, stage: &str, nodes: &[String]) -> Option<Write> {
    // An overloaded server may refuse the request.
    let Ok((200, body)) = get(server.address, "/api/v1/slowest?limit=0") else { return None };
    let response: Value = serde_json::from_str(&body).expect("JSON");
    let stalled = |write: &Value| {
        let node = format!("node {}", write["labels"]["replica"].as_str()?);
        let stage =
            write["stages"].as_array()?.iter().find(|candidate| candidate["name"] == stage)?;
        let is_stalled = write["labels"]["group"] == "demo/0"
            && nodes.contains(&node)
            && stage["duration"].as_f64()? > STALL_SECONDS;
        let end = write["start"].as_f64()? + write["duration"].as_f64()?;
        is_stalled.then_some(Write { node, id: write["id"].as_str()?.to_owned(), end })
    };
    let all = response["data"].as_array().expect("a list").iter().filter_map(stalled);
    all.max_by(|a, b| a.end.total_cmp(&b.end))
}

/// Returns the nodes that the cluster's log reports as stalled. Only the leader is stalled, but
/// there can be several such nodes, because the leader can change on a busy machine.
fn stalled_nodes(cluster: &Cluster) -> Vec<String> {
    let node = |line: &String| {
        let (before, _) = line.split_once(", the leader of demo/0, stalls")?;
        Some(format!("node {}", before.rsplit(' ').next()?))
    };
    cluster.process.log().iter().filter_map(node).collect()
}

/// Whether the list has a row for `write`, with a bar and a description of its stall.
fn is_listed(browser: &Browser, stage: &str, Write { node, id, .. }: &Write) -> bool {
    let script = format!(
        "return [...document.querySelectorAll('{PANEL} .slowest:not(.preview) tbody tr')].map((row) => {{
           const part = row.querySelector('[data-stage={stage}]');
           return [row.querySelector('.place').textContent, row.querySelector('.id').textContent,
             part.title, part.getBoundingClientRect().width];
         }})"
    );
    // A row is `[place, id, title of the stage's bar, width of that bar]`.
    let is_stalled = |row: &Value| {
        let time = row[2].as_str()?.strip_prefix(&stage.replace('_', " "))?;
        let (number, unit) = time.trim().split_once(' ')?;
        let seconds = number.parse::<f64>().ok()? / if unit == "ms" { 1e3 } else { 1.0 };
        let is_write = row[0] == format!("{node} demo/0") && row[1] == **id;
        Some(is_write && row[3].as_f64()? > 0.0 && seconds >= STALL_SECONDS)
    };
    browser.run(&script).as_array().expect("rows").iter().any(|row| is_stalled(row) == Some(true))
}

/// Opens the dashboard and finds `write` with at most two clicks. The first click is on the write's
/// time in the heat map. The second, on "Show more", is needed only if a busy machine made ten
/// other writes even slower.
///
/// The test cannot read the time axis, so it corrects the click position by the difference between
/// the write's time and the selected time.
fn find(browser: &Browser, server: &Cluster, stage: &str, write: &Write) {
    // On a busy machine, rows of alerts about the lack of CPU push the chart out of the window.
    let show_chart = format!(
        "scrollTo(0, 0); document.querySelector('{PANEL} .chart')?.scrollIntoView({{ block: 'nearest' }})"
    );
    let reset_view = format!(
        "document.querySelector('{PANEL} [data-tool=slowest][aria-expanded=true]')?.click(); {show_chart}"
    );
    let selected_time =
        "const found = /slowest=.*=(\\d+)-(\\d+)/.exec(decodeURIComponent(location.hash));
                         return found && (Number(found[1]) + Number(found[2])) / 2";
    let seconds = format!("return Number(document.querySelector('{PANEL}').dataset.seconds)");
    browser.go(&server.dashboard_url());
    let previewed = format!("{PANEL} .preview tbody tr");
    browser.wait("three writes before any click", |browser| {
        browser.run(&show_chart);
        (browser.count(&previewed) == 3).then_some(())
    });
    let mut position = 1.0_f64;
    browser.wait(&format!("{write:?} in the list"), |browser| {
        browser.run(&reset_view);
        position = position.clamp(0.002, 0.998);
        browser.click_at(&format!("{PANEL} .u-over"), position)?;
        // The click misses if a new alert has just moved the chart.
        position +=
            (write.end - browser.run(selected_time).as_f64()?) / browser.run(&seconds).as_f64()?;
        let result = format!("{PANEL} .slowest:not(.preview) :is(table, .note, .error)");
        browser.wait("the list", |browser| browser.text(&result));
        if !is_listed(browser, stage, write) {
            browser.run(&format!("document.querySelector('{PANEL} .slowest .more')?.click()"));
        }
        is_listed(browser, stage, write).then_some(())
    });
}

/// Runs `tacho raft --stall` with `stall`, and checks that the dashboard finds a write that stalled
/// in `stage`. Then kills the process, and checks the same in `tacho open`.
fn check_stall(browser: &Browser, groups: u32, stall: &str, stage: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let (history, config) = (folder.path().join("history"), folder.path().join("tacho.toml"));
    let text = format!("[history]\ndirectory = {:?}\n", history.display().to_string());
    std::fs::write(&config, text).expect("a file");
    // The clients write to the groups in turn, so `demo/0` has one write per second.
    let line = format!("raft --groups {groups} --rate {groups} --stall {stall} --log memory");
    let mut command = tacho(&line);
    let cluster =
        Cluster::spawn(command.args(["--listen", "127.0.0.1:0", "--config"]).arg(&config));
    let open = || Cluster::spawn(tacho("open --listen 127.0.0.1:0").arg(&history));
    let stalled_write_in =
        |server: &Cluster| stalled_write(server, stage, &stalled_nodes(&cluster));

    let write = browser.wait("a stalled write", |_| stalled_write_in(&cluster));
    find(browser, &cluster, stage, &write);
    save_screenshot(browser, &format!("slowest-{stall}.png"));
    browser.go("about:blank");

    // Another thread writes the history to disk, so wait for that before killing the process.
    let write = browser.wait("a stalled write on disk", |_| stalled_write_in(&open()));
    drop(cluster);
    let opened = open();
    find(browser, &opened, stage, &write);
    save_screenshot(browser, &format!("slowest-{stall}-opened.png"));
    check_phone_layout(browser, "slowest-phone.png");
    browser.go("about:blank");
}

fn check_both_stalls(groups: u32) {
    // Many groups are slow on a busy machine.
    let browser = Browser::start(1440, 1000).with_timeout(Duration::from_secs(300));
    check_stall(&browser, groups, "disk", "log_write");
    check_stall(&browser, groups, "apply", "apply");
}

/// With 120 histograms (three replicas in each group), the dashboard treats the heat map as a panel
/// with many series, as it does with 1,000 groups.
#[test]
#[ignore = "needs Chromium"]
fn two_clicks_find_a_stalled_write_among_40_groups() {
    check_both_stalls(40);
}

/// Only for optimized builds, because an unoptimized build cannot start this many groups on a busy
/// machine. `./check stalls` runs this test.
#[test]
#[ignore = "needs Chromium"]
#[cfg(not(debug_assertions))]
fn two_clicks_find_a_stalled_write_among_1000_groups() {
    check_both_stalls(1_000);
}
