//! The dashboard of a process with many Raft groups. The process runs on a manual clock.

use std::time::Duration;

use serde_json::json;
use tachometer::Registry;
use tachometer::catalogue::raft::{Outcome, RaftMetrics, RaftOperationMetrics};
use tachometer::rules::RuleFile;

use crate::browser::driver::{Browser, ENTER};
use crate::browser::{TIMELINE, save_screenshot, wait_for_nodes};
use crate::common::broker::{Broker, Process};

const LAG: &str = "[data-metric=raft_follower_lag_seconds]";
const COMMITTED: &str = "[data-metric=raft_entries_committed_total]";
const NODE: &str = ".alert[data-node='node 3']";
/// The height of a small laptop's browser window, in pixels.
const FIRST_SCREEN_HEIGHT: u32 = 600;

/// Returns the text of an element, if the whole element is visible without scrolling in a window of
/// [`FIRST_SCREEN_HEIGHT`].
fn on_first_screen(browser: &Browser, selector: &str) -> Option<String> {
    let script = format!(
        "const element = document.querySelector({selector:?});
         return element?.checkVisibility() && element.getBoundingClientRect().bottom + scrollY <= {FIRST_SCREEN_HEIGHT}
           ? element.textContent : null"
    );
    browser.run(&script).as_str().map(str::to_owned)
}

/// Waits until the first entry of the legend of `panel` contains all of `parts`.
fn wait_for_first_entry(browser: &Browser, panel: &str, parts: &[&str]) {
    browser.wait(&format!("{parts:?} first in {panel}"), |browser| {
        // Panels above it can still grow, and only a visible one is drawn.
        browser.run(&format!("document.querySelector('{panel}').scrollIntoView()"));
        let first = browser.text(&format!("{panel} .legend li"))?;
        parts.iter().all(|part| first.contains(part)).then_some(())
    });
}

#[test]
#[ignore = "needs Chromium"]
fn a_stopped_node_of_1000_groups_is_named_on_the_first_screen_within_15_seconds() {
    let mut broker = Broker::start(1_000);
    // Unoptimized queries over this many series are slow on a busy machine.
    let browser = Browser::start(1440, 1840).with_timeout(Duration::from_secs(300));
    browser.go(&broker.process.url());
    browser.wait_for_health("healthy");
    browser.wait("the first panel", |browser| browser.text(&format!("{TIMELINE} .legend li")));

    // The process is node 1. It leads every third group, so it notices in 334 groups that node 3
    // has stopped.
    broker.stop_node_3();
    broker.run(3);
    browser.wait_for_health("pending");
    let pending = format!("{NODE}[data-kind=pending] .line");
    let row = browser.wait("a pending row", |browser| on_first_screen(browser, &pending));
    assert!(row.contains("pending") && row.contains("334 groups"), "{row}");

    for _ in 0..3 {
        broker.run(3);
    }
    wait_for_first_entry(&browser, LAG, &[Broker::WORST_GROUP, "12 s"]);
    // The clock does not advance after this step, which is too short to reload a large panel.
    broker.run(3);
    wait_for_first_entry(&browser, LAG, &[Broker::WORST_GROUP, "15 s"]);
    browser.run("scrollTo(0, 0)");
    assert_eq!(broker.seconds_since_stop(), 15);
    let firing = format!("{NODE}[data-kind=firing][data-alert=RaftFollowerLag] .line");
    let row = browser.wait("a firing row", |browser| on_first_screen(browser, &firing));
    assert!(row.contains("node 3") && row.contains("334 groups"), "{row}");
    assert_eq!(browser.count(".alert"), 1);
    browser.wait_for_health("warning");
    assert_eq!(browser.text("#health .chip.warning").as_deref(), Some("consensus warning"));
    assert_eq!(browser.text("#health .why").as_deref(), Some(""));

    let nodes = json!([
        ["node 1", "running", "334", "–", "–"],
        ["node 2", "running", "666", "0 s", "–"],
        ["node 3", "unreachable", "0", "15 s", "–"],
    ]);
    wait_for_nodes(&browser, &nodes);
    assert!(on_first_screen(&browser, "#nodes tbody").is_some());

    // The event log has one row for each rule and node, however many groups are affected.
    let events = "return [...document.querySelectorAll('#happened .events li')].map((row) => \
                  [...row.children].slice(1).map((cell) => cell.textContent)).sort()";
    let expected = json!([
        ["node 3", "RaftFollowerLag started firing · in more than 3 groups · reported by node 1"],
        [
            "node 3",
            "RaftFollowerSilent started firing · in more than 3 groups · reported by node 1"
        ],
    ]);
    browser.wait("the event log", |browser| (browser.run(events) == expected).then_some(()));

    wait_for_first_entry(&browser, TIMELINE, &["node 3", "none"]);
    wait_for_first_entry(&browser, LAG, &[Broker::WORST_GROUP, "follower 3", "15 s"]);
    // Each of the 334 groups that node 1 leads has two followers.
    let portion = browser.text(&format!("{LAG} .portion"));
    assert_eq!(portion.as_deref(), Some("The 8 highest of 668 series:"));
    // Group N commits 10 + N % 97 entries per second, which adds up to 56,995.
    browser.wait("the total of all groups", |browser| {
        browser.text(&format!("{COMMITTED} .figure")).filter(|text| text == "total 57 k/s")
    });
    // The chart draws that total too.
    assert_eq!(browser.text(&format!("{COMMITTED} .legend")).as_deref(), Some("total57 k/s"));
    let names =
        "return [...document.querySelectorAll('.name, .node')].map((one) => one.textContent)";
    let names = browser.run(names).to_string();
    assert!(names.contains("node 1") && !names.contains("replica"), "{names}");
    let height = browser.run("return document.documentElement.scrollHeight");
    assert!(height.as_u64().is_some_and(|pixels| pixels < 3_000), "{height}");
    save_screenshot(&browser, "groups.png");

    // A search restricts the panels and the alerts to one group.
    let search = |text: &str| {
        browser.run("scrollTo(0, 0)");
        browser.wait("the search box", |browser| on_first_screen(browser, "#group"));
        browser.run("document.getElementById('group').focus(); document.activeElement.select()");
        browser.press(&format!("{text}{ENTER}"));
    };
    let wait_for_heading = |text: &str| {
        browser.wait(text, |browser| browser.text("#alerts h2").filter(|found| found == text));
    };
    search("333");
    wait_for_heading("1 firing in orders/333");
    wait_for_first_entry(&browser, LAG, &["follower 3", "14 s"]);
    assert_eq!(browser.count(&format!("{LAG} .legend li")), 2);
    save_screenshot(&browser, "groups-search.png");
    search("orders/1");
    wait_for_heading("No alerts in orders/1 (1 more in other groups)");
    search("payments");
    browser.wait("a message", |browser| {
        let message = browser.run("return document.getElementById('group').validationMessage");
        (message == "No group matches \"payments\".").then_some(())
    });
}

#[test]
#[ignore = "needs Chromium"]
fn charts_that_add_up_many_groups_read_only_what_is_new_and_keep_the_rest() {
    const HEAT_MAP: &str = "#overview .heatmap";
    const THROUGHPUT: &str = "#overview [data-metric=throughput]";

    let registry = Registry::new();
    let register = |group: usize| {
        let scope = registry.scope([("group", &*group.to_string()), ("replica", "1")]);
        let scope = scope.expect("a scope");
        let raft = RaftMetrics::register(&scope).expect("a bundle");
        (raft, RaftOperationMetrics::register(&scope).expect("a bundle"))
    };
    let groups: Vec<_> = (0..120).map(register).collect();
    let rules = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).expect("rules");
    let mut process = Process::start(&registry, rules, false);
    let url = process.url();
    // Each group has `writes` writes per second, which take as many milliseconds.
    let mut run = |snapshots: usize, writes: u64| {
        for _ in 0..snapshots {
            for (raft, operations) in &groups {
                raft.entries_committed.add(3 * writes);
                raft.proposals.at(Outcome::Ok).add(3 * writes);
                operations.write_duration.record(Duration::from_millis(writes));
            }
            process.advance(3);
        }
        process.now()
    };
    run(30, 1);
    let browser = Browser::start(1440, 1000).with_timeout(Duration::from_secs(300));
    browser.go(&format!("{url}/#range=300"));
    // The figures read like "p99 2.01 ms" and "writes 240/s".
    let wait_for_writes = |writes: f64| {
        for (panel, expected) in [(HEAT_MAP, writes), (THROUGHPUT, 120.0 * writes)] {
            browser.wait(&format!("{expected} in {panel}"), |browser| {
                let figure = browser.text(&format!("{panel} .figure"))?;
                let value: f64 = figure.split([' ', '/']).nth(1)?.parse().ok()?;
                ((value / expected - 1.0).abs() < 0.02).then_some(())
            });
        }
    };
    wait_for_writes(1.0);
    browser.run(
        "const send = fetch;
         window.reads = [];
         window.fetch = (url, options) => {
           const query = options.body?.get('query') ?? '';
           if (options.body?.has('start') && /^sum\\((increase.raft_write_duration|rate.raft_proposals)/.test(query)) {
             reads.push({ query, start: Number(options.body.get('start')), end: Number(options.body.get('end')) });
           }
           return send(url, options);
         }",
    );
    // Returns the seconds that each query covered. A figure can be right before its panel has read
    // the last snapshot, so this waits for both queries of each panel to reach it.
    let mut update = |writes: u64| -> Vec<f64> {
        let now = run(5, writes);
        let script = format!(
            "const current = new Set(reads.filter(({{ end }}) => end >= {now}).map(({{ query }}) => query));
             const isBusy = document.querySelector('#overview [aria-busy=true]');
             return current.size < 4 || isBusy ? null : reads.splice(0).map(({{ start, end }}) => end - start)"
        );
        let spans =
            browser.wait("an update", |browser| serde_json::from_value(browser.run(&script)).ok());
        wait_for_writes(writes as f64);
        spans
    };
    // After a first update, the dashboard knows how far apart the samples are.
    update(2);
    let spans = update(4);
    assert!(spans.iter().all(|seconds| *seconds <= 15.0), "{spans:?}");

    // Forty points back, the charts still have what they read first.
    for panel in [HEAT_MAP, THROUGHPUT] {
        browser.run(&format!(
            "for (const key of ['End', ...Array(4).fill('ArrowLeft')]) {{
               document.querySelector('{panel} .chart').dispatchEvent(new KeyboardEvent('keydown', {{ key, shiftKey: true }}));
             }}"
        ));
    }
    wait_for_writes(1.0);

    // Whatever the step and the interval of the updates, the columns cover all of the time.
    browser.run(
        "Promise.all(['heatmap', 'plan', 'chart'].map((name) => import(`./page/${name}.js`))).then(([{ Columns }, { timesOf }, { Frame }]) => {
           const gaps = [];
           for (let step = 1; step <= 120; step += 1) {
             for (const interval of [5, 7, 15]) {
               const columns = new Columns(step);
               for (let to = 0; to < 600; to += interval) {
                 const { start, end } = timesOf({ from: to - interval + step, to, step }, true);
                 columns.append(new Frame(start, end, step).times, { columns: [] }, 600);
               }
               const times = columns.all.map(({ time }) => time);
               if (times.length < 5 || times.some((time, at) => time - times[at - 1] > step)) gaps.push([step, interval]);
             }
           }
           window.gaps = gaps;
         })",
    );
    let gaps =
        browser.wait("the gaps", |browser| browser.run("return window.gaps").as_array().cloned());
    assert!(gaps.is_empty(), "{gaps:?}");
}
