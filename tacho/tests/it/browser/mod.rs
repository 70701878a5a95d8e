//! Tests the dashboard in Chromium. The test in this file runs a real cluster whose leaders are
//! killed. The submodules test other setups, and share the helpers in this file.
//!
//! With `PAGE_SCREENSHOTS=FOLDER`, the tests save screenshots in that directory.

mod backend;
mod cluster;
mod controls;
mod driver;
mod ending;
mod fleet;
mod groups;
mod history;
mod labels;
mod layout;
mod navigation;
mod rows;
mod sentences;
mod service;
mod slowest;
mod state;
mod timeline;
mod validators;

use std::path::PathBuf;
use std::time::Duration;

use crate::common::running::{Cluster, rules};
use driver::{Browser, DOWN, ENTER, LEFT, TAB};
use serde_json::{Value, json};
use test_support::loopback::free_address;

const TIMELINE: &str = "[data-metric=raft_node_state]";
const LATENCY: &str = "[data-metric=raft_commit_latency_seconds]";
/// The flag for a load that leaves CPU time for the browser.
const LIGHT_LOAD: &str = "--rate=200";

/// Returns `Some` if the dashboard is in `state`: `live`, `stale`, `gone` or `past`.
fn is_in_state(browser: &Browser, state: &str) -> Option<()> {
    (browser.run("return document.body.dataset.state") == state).then_some(())
}

fn wait_for_state(browser: &Browser, state: &str) {
    browser.wait(&format!("state {state}"), |browser| is_in_state(browser, state));
}

/// Scrolls to the dashboard's panels, which only load while they are visible, and waits for them.
fn wait_for_panels(browser: &Browser) {
    browser.wait("panels", |browser| {
        scroll_to(browser, "#panels");
        (browser.count("#panels canvas") >= 6).then_some(())
    });
}

/// Scrolls an element to the top, if it exists. Do this in each poll for a panel's content: a panel
/// only loads while it is visible, and alerts or a new layout can move it out of view.
fn scroll_to(browser: &Browser, selector: &str) {
    browser.run(&format!("document.querySelector({selector:?})?.scrollIntoView()"));
}

/// Returns the text of each element that matches `selector` and is displayed.
fn visible_texts(browser: &Browser, selector: &str) -> Value {
    browser.run(&format!(
        "return [...document.querySelectorAll({selector:?})].filter((one) => one.checkVisibility()).map((one) => one.textContent)"
    ))
}

/// Waits until [`visible_texts`] are the `expected` ones.
fn wait_for_texts(browser: &Browser, selector: &str, expected: &[&str]) {
    browser.wait(&format!("{expected:?} in {selector}"), |browser| {
        (visible_texts(browser, selector) == json!(expected)).then_some(())
    });
}

/// Waits until the table of nodes has the `expected` rows of cells. Durations in milliseconds are
/// rounded, because they come from a histogram.
fn wait_for_nodes(browser: &Browser, expected: &Value) {
    let script = "return [...document.querySelectorAll('#nodes tbody tr')].map((row) => [...row.children].map((cell) => \
                  cell.textContent.replace(/[\\d.]+(?= ms)/g, Math.round)))";
    browser.wait(&expected.to_string(), |browser| (browser.run(script) == *expected).then_some(()));
}

/// Saves a screenshot if `PAGE_SCREENSHOTS` is set.
fn save_screenshot(browser: &Browser, name: &str) {
    let Some(folder) = std::env::var_os("PAGE_SCREENSHOTS") else { return };
    browser.run("scrollTo(0, 0)");
    // Wait for one update, so that hover states and new charts are fully drawn.
    std::thread::sleep(Duration::from_millis(1500));
    let file = PathBuf::from(folder).join(name);
    std::fs::write(&file, decode_base64(&browser.screenshot())).expect("the picture is written");
}

fn decode_base64(base64: &str) -> Vec<u8> {
    let value = |byte: u8| match byte {
        b'A'..=b'Z' => byte - b'A',
        b'a'..=b'z' => byte - b'a' + 26,
        b'0'..=b'9' => byte - b'0' + 52,
        b'+' => 62,
        _ => 63,
    };
    let bytes: Vec<u8> = base64.bytes().filter(|byte| *byte != b'=').collect();
    let decode_chunk = |part: &[u8]| {
        let joined = part.iter().fold(0_u32, |all, byte| all << 6 | u32::from(value(*byte)));
        let bits = joined << (6 * (4 - part.len()));
        bits.to_be_bytes()[1..part.len()].to_vec()
    };
    bytes.chunks(4).flat_map(decode_chunk).collect()
}

/// Counts the pixels in a panel's canvas that are close to the colour of the CSS variable `name`.
fn pixels(browser: &Browser, panel: &str, name: &str) -> u64 {
    pixels_between(browser, panel, [name; 2])
}

/// Counts the nearly opaque pixels that are close to a blend of two such colours, with more of the second.
fn pixels_between(browser: &Browser, panel: &str, names: [&str; 2]) -> u64 {
    let script = format!(
        "const canvas = document.querySelector('{panel} canvas'); if (!canvas) return 0;
         const [from, to] = {names:?}.map((name) => {{
           const wanted = Number.parseInt(getComputedStyle(document.documentElement).getPropertyValue(`--${{name}}`).trim().slice(1), 16);
           return [wanted >> 16, wanted >> 8 & 255, wanted & 255];
         }});
         const blends = [0.7, 0.8, 0.9, 1].map((share) => from.map((part, index) => part + share * (to[index] - part)));
         const {{ data }} = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
         let found = 0;
         for (let at = 0; at < data.length; at += 4)
           if (data[at + 3] > 200 && blends.some((parts) => parts.every((part, index) => Math.abs(part - data[at + index]) < 12))) found += 1;
         return found"
    );
    browser.run(&script).as_u64().expect("a number")
}

/// Checks that an election appears on the timeline, and as an alert that fires and resolves.
fn check_elections(browser: &Browser) {
    let event = browser.wait("an election on the timeline", |browser| {
        scroll_to(browser, TIMELINE);
        let text = browser.text(&format!("{TIMELINE} .events li"))?;
        (text.contains("term") && text.contains("leader")).then_some(text)
    });
    assert!(event.contains('→'), "{event}");
    // The canvas must also show each node's role, and a mark at the election.
    browser.wait("the roles and the mark of an election", |browser| {
        scroll_to(browser, TIMELINE);
        let colours = [("mark", 20), ("role-leader", 100), ("role-follower", 100)];
        colours.iter().all(|(name, least)| pixels(browser, TIMELINE, name) > *least).then_some(())
    });
    let alert = |kind: &str| format!(".alert[data-alert=ElectionHeld][data-kind={kind}]");
    browser.wait("an alert that fires", |browser| browser.text(&alert("firing")));
    let resolved =
        browser.wait("an alert that resolves", |browser| browser.text(&alert("resolved")));
    assert!(resolved.contains("An election was held"), "{resolved}");
}

/// Checks the latency heat map and its quantiles.
fn check_latency(browser: &Browser) {
    // Read both at once, because the panel is replaced if the process registers more metrics.
    let texts = format!(
        "return ['.figure', '.legend'].map((part) => document.querySelector(`{LATENCY} ${{part}}`)?.textContent)"
    );
    let (figure, legend) = browser.wait("a figure of the latency", |browser| {
        scroll_to(browser, LATENCY);
        let texts = browser.run(&texts);
        let (figure, legend) = (texts[0].as_str()?.to_owned(), texts[1].as_str()?.to_owned());
        (figure.starts_with("p99 ") && !figure.contains('–')).then_some((figure, legend))
    });
    assert!(figure.ends_with('s'), "{figure}");
    assert!(["p50", "p99", "p99.9"].iter().all(|name| legend.contains(name)), "{legend}");
    assert_eq!(browser.count(&format!("{LATENCY} [data-alert=RaftCommitLatencyHigh]")), 1);
}

/// Checks the query box, using only the keyboard.
fn check_query_box(browser: &Browser) {
    browser.press("/");
    assert_eq!(browser.run("return document.activeElement.id"), "query");
    browser.press("raft_commit_ind");
    browser.wait("a name to complete", |browser| {
        (browser.text("#suggestions [role=option]")? == "raft_commit_index").then_some(())
    });
    browser.press(&format!("{DOWN}{ENTER}"));
    assert_eq!(browser.run("return document.activeElement.value"), "raft_commit_index");
    browser.press("{repl");
    browser.wait("a label to complete", |browser| {
        (browser.text("#suggestions [role=option]")? == "replica").then_some(())
    });
    browser.press(&format!("{TAB}=\""));
    browser.wait("values to complete", |browser| {
        (browser.count("#suggestions [role=option]") == 3).then_some(())
    });
    browser.press(&format!("2\"}}{ENTER}"));
    browser.wait("an answer", |browser| (browser.count("#answer tbody tr") == 1).then_some(()));
    browser.wait("a chart of the answer", |browser| {
        (browser.count("#answer canvas") == 1).then_some(())
    });
    assert!(
        browser
            .run("return location.hash")
            .as_str()
            .is_some_and(|hash| hash.contains("q=raft_commit_index"))
    );
    // An invalid query shows an error with a caret.
    browser.run(
        "document.getElementById('query').value = ''; document.getElementById('query').focus()",
    );
    browser.press(&format!("rate(x[){ENTER}"));
    let error = browser.wait("an error", |browser| browser.text("#answer .error"));
    assert!(error.contains("rate(x[)\n") && error.ends_with("   ^"), "{error}");
}

/// Checks that filters change the selectors of an expression and nothing else.
fn check_selector_filters(browser: &Browser) {
    // In the expected expressions below, `F` stands for this matcher.
    let matcher = r#"node=~"|a\"b\\.1""#;
    for (text, filtered) in [
        ("a", "a{F}"),
        (
            "a{} / on (node) group_left b offset 5m > bool 1e-3",
            "a{F} / on (node) group_left b{F} offset 5m > bool 1e-3",
        ),
        (
            r#"sum by (le) (rate(a{b="}{",c=~'x'}[5m:1s]))"#,
            r#"sum by (le) (rate(a{F,b="}{",c=~'x'}[5m:1s]))"#,
        ),
        (
            "sum(rate(a[1m])) without (q) and b @ end()",
            "sum(rate(a{F}[1m])) without (q) and b{F} @ end()",
        ),
        ("time() - inf + r:x:y", "time() - inf + r:x:y{F}"),
    ] {
        let script = format!(
            "return import('/page/promql.js').then((promql) => promql.filtered({}, {{node: 'a\"b.1'}}))",
            json!(text)
        );
        assert_eq!(browser.run(&script), filtered.replace('F', matcher), "{text}");
    }
}

/// Sets a filter by mouse and a range by keyboard, and checks that the URL restores both.
fn check_filters_and_links(browser: &Browser, url: &str) {
    let button = "[data-metric=raft_entries_committed_total] .legend button";
    wait_for_panels(browser);
    // Count and click in one script, because a reload can empty the legend between two.
    let click_second = |is_shift_down: bool| {
        let script = format!(
            "const all = document.querySelectorAll({button:?});
             return all.length === 3 && all[1].dispatchEvent(new MouseEvent('click', {{ shiftKey: {is_shift_down} }}))"
        );
        browser.wait("three series", |browser| (browser.run(&script) == true).then_some(()));
    };
    click_second(false);
    // A click isolates one series in this panel, and a second click restores the rest.
    browser.wait("one series", |browser| (browser.count(button) == 1).then_some(()));
    assert_eq!(browser.count("#filters .chip"), 0);
    browser.click(button);
    // A shift-click filters all panels. This panel then has one series, and no legend buttons.
    click_second(true);
    browser.wait("a filter", |browser| (browser.count("#filters .chip") == 1).then_some(()));
    browser.wait("only one series", |browser| (browser.count(button) == 0).then_some(()));
    // A query that a busy process refuses is retried. One that the filter has broken keeps failing.
    browser.wait("the other panels", |browser| {
        (browser.count("[aria-busy=true], .panel .error") == 0).then_some(())
    });
    browser.run("document.querySelector('[data-range=\"900\"]').focus()");
    browser.press(ENTER);
    let pressed = "[data-range=\"900\"][aria-pressed=true]";
    browser.wait("another range", |browser| (browser.count(pressed) == 1).then_some(()));
    // The browser's back and forward buttons restore each range.
    browser.run("history.back()");
    browser.wait("the range before", |browser| (browser.count(pressed) == 0).then_some(()));
    browser.run("history.forward()");
    browser.wait("another range again", |browser| (browser.count(pressed) == 1).then_some(()));
    let link = browser.run("return location.href").as_str().expect("an address").to_owned();
    assert!(link.contains("range=900") && link.contains("filter=replica"), "{link}");
    // Opening the link afresh restores the same view.
    browser.go("about:blank");
    browser.go(&link);
    wait_for_state(browser, "live");
    assert_eq!((browser.count(pressed), browser.count("#filters .chip")), (1, 1));
    browser.go("about:blank");
    browser.go(url);
    wait_for_state(browser, "live");
}

/// Checks keyboard navigation to the panels, through the controls and into a chart.
fn check_keyboard_navigation(browser: &Browser) {
    wait_for_panels(browser);
    let timeline = format!("{TIMELINE} canvas");
    browser.wait("a timeline", |browser| (browser.count(&timeline) == 1).then_some(()));
    browser.run("document.activeElement.blur(); scrollTo(0, 0)");
    browser.press(TAB);
    assert_eq!(browser.run("return document.activeElement.className"), "skip");
    browser.press(ENTER);
    assert_eq!(browser.run("return document.activeElement.id"), "panels");
    browser.press(TAB);
    let focus = "const at = document.activeElement; return [at.getAttribute('role'), at.getAttribute('aria-label')]";
    let label = browser.run(focus);
    assert!(label[1].as_str().is_some_and(|label| label.starts_with("Role: ")), "{label}");
    let outline = browser.run("return getComputedStyle(document.activeElement).outlineStyle");
    assert_ne!(outline, "none");
    let cursor_time = format!("{TIMELINE} .at");
    browser.press(LEFT);
    browser.wait("the time at the cursor", |browser| {
        browser.text(&cursor_time).filter(|text| text.contains(':'))
    });
    // Every control needs an accessible name, and every image an alternative text.
    let nameless = "return [...document.querySelectorAll('button, input, a, [tabindex=\"0\"]')].filter((one) => \
                    !(one.textContent.trim() || one.ariaLabel || one.labels?.length || one.placeholder)).length \
                    + [...document.querySelectorAll('img:not([alt])')].length";
    assert_eq!(browser.run(nameless), 0);
    browser.press(TAB);
    let section = ".section[data-section='raft/Replication']";
    browser.run(&format!("document.querySelector(\"{section} summary\").focus()"));
    browser.press(ENTER);
    browser.wait("a section that unfolds", |browser| {
        scroll_to(browser, section);
        (browser.count(&format!("{section} canvas")) > 2).then_some(())
    });
    browser.run("document.activeElement.click()");
}

/// Checks that nothing overflows at the width of a phone.
fn check_phone_layout(browser: &Browser, screenshot: &str) {
    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": true });
    browser.cdp("Emulation.setDeviceMetricsOverride", &phone);
    browser.run("scrollTo(0, 0)");
    browser.wait("charts as wide as a phone", |browser| {
        let widest = "return Math.max(document.documentElement.scrollWidth, \
                      ...[...document.querySelectorAll('canvas')].filter((one) => one.checkVisibility()).map((one) => one.getBoundingClientRect().right))";
        (browser.run(widest).as_f64()? <= 390.0).then_some(())
    });
    let overflowing = "return [...document.querySelectorAll('body *')].filter((one) => one.checkVisibility() && one.getBoundingClientRect().right > 391 \
                 && !one.closest('.table, #sections, canvas, .u-wrap, .skip, .question')).map((one) => one.outerHTML.slice(0, 120))";
    assert_eq!(browser.run(overflowing), json!([]));
    let clipped = "const list = document.querySelector('.alerts'); return list ? list.scrollHeight - list.clientHeight : 0";
    assert_eq!(browser.run(clipped), 0, "pixels of the alerts are cut off");
    save_screenshot(browser, screenshot);
    browser.cdp("Emulation.clearDeviceMetricsOverride", &json!({}));
}

fn set_theme(browser: &Browser, theme: &str) {
    let features = json!([{ "name": "prefers-color-scheme", "value": theme }]);
    browser.cdp("Emulation.setEmulatedMedia", &json!({ "features": features }));
    let script = "return document.documentElement.dataset.theme";
    browser.wait("the theme", |browser| (browser.run(script) == theme).then_some(()));
}

#[test]
#[ignore = "needs Chromium"]
fn dashboard_shows_a_cluster_and_reports_its_loss() {
    let folder = tempfile::tempdir().expect("a folder");
    let address = free_address().to_string();
    let arguments = [rules(folder.path(), "4s"), vec![LIGHT_LOAD.to_owned()]].concat();
    let cluster = Cluster::start(&address, "9s", &arguments);
    let url = cluster.dashboard_url();
    let browser = Browser::start(1440, 1200);
    browser.go(&url);
    set_theme(&browser, "light");
    wait_for_state(&browser, "live");
    wait_for_panels(&browser);
    check_latency(&browser);
    check_elections(&browser);
    browser.wait("one leader among three nodes", |browser| {
        let leaders = browser.text("#nodes tbody")?.matches("leader1").count();
        (leaders == 1 && browser.count("#nodes tbody tr") == 3).then_some(())
    });
    save_screenshot(&browser, "page-light.png");
    set_theme(&browser, "dark");
    save_screenshot(&browser, "page-dark.png");
    check_query_box(&browser);
    check_selector_filters(&browser);
    check_filters_and_links(&browser, &url);
    check_keyboard_navigation(&browser);
    check_phone_layout(&browser, "page-phone.png");

    // The invalid query of `check_query_box` logs a 400, and reading pixels logs a warning.
    let is_expected =
        |entry: &String| entry.contains("status of 400") || entry.contains("willReadFrequently");
    let console_errors: Vec<String> =
        browser.console_errors().into_iter().filter(|entry| !is_expected(entry)).collect();
    assert_eq!(console_errors, [""; 0], "on the console");
    let requested = browser.requested_urls();
    // Ignore the browser's internal start page.
    let is_internal = |entry: &&String| {
        ["chrome:", "about:", "data:"].iter().any(|scheme| entry.starts_with(scheme))
    };
    let requested: Vec<String> =
        requested.into_iter().filter(|entry| !is_internal(&entry)).collect();
    assert!(
        requested.len() > 20 && requested.iter().all(|entry| entry.starts_with(&url)),
        "{requested:?}"
    );

    // Suspend the process, resume it, kill it, and start a new one.
    cluster.process.signal(libc::SIGSTOP);
    wait_for_state(&browser, "stale");
    // If the last update was already old, the banner first says so.
    browser.wait("a banner", |browser| {
        browser.text("#stale").filter(|text| text.contains("No data has arrived since"))
    });
    cluster.process.signal(libc::SIGCONT);
    wait_for_state(&browser, "live");
    drop(cluster);
    wait_for_state(&browser, "gone");
    assert!(browser.text("#state").is_some_and(|text| text == "no response"));
    browser
        .run("for (const panel of document.querySelectorAll('.panel')) panel.dataset.old = true");
    let _cluster = Cluster::start(&address, "9s", &arguments);
    wait_for_state(&browser, "live");
    // The restarted process has a new history, which the dashboard must load in full.
    browser.wait("new panels", |browser| (browser.count(".panel[data-old]") == 0).then_some(()));
    wait_for_panels(&browser);
    check_latency(&browser);
    let console_errors = browser.console_errors();
    assert!(console_errors.iter().all(|entry| entry.contains("net::ERR_")), "{console_errors:?}");
}
