//! The dashboard of a cluster that keeps no history of its own. A real Prometheus scrapes the
//! cluster in the text format, evaluates the rules and serves the queries.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::browser::driver::Browser;
use crate::browser::{
    LATENCY, LIGHT_LOAD, TIMELINE, check_elections, check_latency, check_phone_layout,
    check_query_box, pixels_between, save_screenshot, scroll_to, set_theme, wait_for_panels,
    wait_for_state,
};
use crate::common::running::{BUILT_IN_RULES, Cluster, election_rule};
use test_support::servers::Server;

const CONFIG: &str = "
global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
rule_files: [shipped.yml, rules.yml]
scrape_configs:
- job_name: raft
  file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]
";

/// Starts a Prometheus that scrapes the targets listed in `targets.json` in its directory.
fn prometheus() -> Server {
    Server::start_with_ready_path("browser-backend", 1, "/-/ready", |folder, ports| {
        let write = |name: &str, text: &str| {
            std::fs::write(folder.join(name), text).expect("the file is written");
        };
        write("prometheus.yml", CONFIG);
        write("targets.json", "[]");
        write("rules.yml", &election_rule("4s"));
        std::fs::copy(BUILT_IN_RULES, folder.join("shipped.yml")).expect("the file is copied");
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", folder.join("prometheus.yml").display()))
            .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
            .arg(format!("--web.listen-address={}", ports[0]));
        command
    })
}

/// Starts a cluster that forwards its queries to `prometheus`, and adds the cluster as a target.
fn cluster(folder: &Path, prometheus: &Server) -> Cluster {
    let config = folder.join("tacho.toml");
    let text = format!("[history]\nenabled = false\nbackend = \"http://{}\"\n", prometheus.address);
    std::fs::write(&config, text).expect("the file is written");
    let arguments = ["--config".to_owned(), config.display().to_string(), LIGHT_LOAD.to_owned()];
    let cluster = Cluster::start("127.0.0.1:0", "9s", &arguments);
    let targets = json!([{ "targets": [cluster.address.to_string()] }]).to_string();
    // Rename the file into place, so that Prometheus never reads it half written.
    let temporary_file = prometheus.folder.join("new");
    let targets_file = prometheus.folder.join("targets.json");
    std::fs::write(&temporary_file, targets)
        .and_then(|()| std::fs::rename(&temporary_file, targets_file))
        .expect("written");
    cluster
}

/// Returns the number of requests that Prometheus has served on `handler`.
fn request_count(prometheus: &Server, handler: &str) -> f64 {
    let (_, body) = prometheus.http_request("GET", "/metrics", "", b"");
    let count = |line: &str| {
        let line = line.strip_prefix("prometheus_http_requests_total{")?;
        let (labels, value) = line.split_once("} ")?;
        labels.contains(&format!("handler=\"{handler}\"")).then(|| value.parse::<f64>().ok())?
    };
    body.lines().filter_map(count).sum()
}

/// Keeps in `calm` the times of the updates since the dashboard last had a reason to load a panel: a
/// late, missed or failed update, another scrape interval, or other panels.
const WATCH_UPDATES: &str = "
    const parse = JSON.parse;
    let before = null;
    window.calm = [];
    JSON.parse = (text) => {
      const json = parse(text);
      const tick = json.data;
      if (!tick?.heatmaps) return json;
      const panels = [...document.querySelectorAll('.panel')].filter((panel) => panel.checkVisibility());
      const now = performance.now() / 1000;
      const hasFailed = [...tick.values, ...tick.heatmaps].some(({ error }) => error);
      const isCalm = before?.isSettled && now - before.now + before.tick.age < 2.5 * tick.gap
        && tick.spacing === before.tick.spacing
        && !hasFailed && !before.hasFailed
        && panels.length === before.panels.length && panels.every((panel, at) => panel === before.panels[at])
        && !document.querySelector('.panel:not([aria-busy=false]), .panel .chart .error');
      if (!isCalm) calm.length = 0;
      else if (calm.at(-1) !== tick.time) calm.push(tick.time);
      const update = before = { tick, panels, now, hasFailed };
      // This runs once the dashboard has the update. Its timer for loads fires before this one.
      queueMicrotask(() => {
        if (document.querySelector('[data-hole-end]')) calm.length = 0;
        setTimeout(() => { update.isSettled = true; }, 200);
      });
      return json;
    };";

/// Judges the first calm stretch of updates that is long enough, whatever it has queried.
fn check_that_updates_need_no_ranges(browser: &Browser, prometheus: &Server) {
    browser.run(WATCH_UPDATES);
    // The counts of requests after each of the calm updates.
    let mut counts: Vec<(Value, [f64; 2])> = Vec::new();
    browser.wait("four calm updates", |browser| {
        let calm = browser.run("return calm");
        let calm = calm.as_array().expect("times");
        counts.retain(|(time, _)| calm.contains(time));
        let latest = calm.last()?;
        if counts.iter().any(|(time, _)| time == latest) {
            return None;
        }
        // This update shows that it was still calm at the last count.
        if counts.len() == 3 {
            return Some(());
        }
        let paths = ["/api/v1/query_range", "/api/v1/query"];
        counts.push((latest.clone(), paths.map(|path| request_count(prometheus, path))));
        None
    });
    let [ranges_before, instants_before] = counts[0].1;
    let [ranges_after, instants_after] = counts[2].1;
    assert_eq!(ranges_after, ranges_before, "range queries");
    assert!(instants_after > instants_before, "no instant queries");
}

#[test]
#[ignore = "needs Chromium and Prometheus"]
fn dashboard_works_with_a_prometheus_backend() {
    let folder = tempfile::tempdir().expect("a folder");
    let prometheus = prometheus();
    let cluster = cluster(folder.path(), &prometheus);
    // A calm stretch takes 25 seconds, and any late update starts it again.
    let browser = Browser::start(1440, 1200).with_timeout(Duration::from_secs(300));
    // The dashboard reloads its panels if the estimate of the scrape interval changes. That is the
    // median time between samples, so wait for enough of them to outweigh a failed scrape.
    browser.wait("ten scrapes", |_| {
        let path = "/api/v1/query?query=count_over_time(raft_running%5B1m%5D)%3E%3D10";
        prometheus.http_request("GET", path, "", b"").1.contains("replica").then_some(())
    });
    browser.go(&cluster.dashboard_url());
    set_theme(&browser, "light");
    wait_for_state(&browser, "live");
    wait_for_panels(&browser);
    check_latency(&browser);
    // The heat map must also work with classic buckets from the text format.
    browser.wait("cells of a heat map", |browser| {
        scroll_to(browser, LATENCY);
        // The marks of the quantiles can cover the hottest cell.
        (pixels_between(browser, LATENCY, ["heat-cold", "heat-hot"]) > 10).then_some(())
    });
    check_elections(&browser);
    browser.wait("one timeline", |browser| {
        scroll_to(browser, TIMELINE);
        (browser.count(&format!("{TIMELINE} canvas")) == 1).then_some(())
    });
    save_screenshot(&browser, "backend-light.png");
    set_theme(&browser, "dark");
    save_screenshot(&browser, "backend-dark.png");
    check_query_box(&browser);
    check_phone_layout(&browser, "backend-phone.png");
    // The invalid query of `check_query_box` logs a 400, and reading pixels logs a warning.
    let console_errors = browser.console_errors();
    let console_errors: Vec<_> = console_errors
        .iter()
        .filter(|error| !error.contains("status of 400") && !error.contains("willReadFrequently"))
        .collect();
    assert!(console_errors.is_empty(), "on the console: {console_errors:?}");

    // Once the visible panels have loaded, the dashboard sends no more range queries. Alerts move
    // the panels below them, and a panel that comes into view loads the time that it has missed. So
    // use a window in which all panels stay visible.
    let tall = json!({ "width": 1440, "height": 5000, "deviceScaleFactor": 1, "mobile": false });
    browser.cdp("Emulation.setDeviceMetricsOverride", &tall);
    browser.go("about:blank");
    browser.go(&cluster.dashboard_url());
    wait_for_panels(&browser);
    check_that_updates_need_no_ranges(&browser, &prometheus);
    wait_for_state(&browser, "live");
    // After a scrape that has timed out, Prometheus has no nodes until the next.
    browser.wait("three nodes", |browser| (browser.count("#nodes tbody tr") == 3).then_some(()));

    // If a load or only a part of an update fails, those panels show their errors. So pass on only
    // the updates that fail entirely, and let the dashboard's timer for loads fire.
    browser.run(
        "return import('./page/api.js').then(({ Live }) => {
           const { hear } = Live.prototype;
           Live.prototype.hear = function (text, parameters) {
             const { values = [], heatmaps = [] } = JSON.parse(text).data ?? {};
             if ([...values, ...heatmaps].every(({ error }) => error)) hear.call(this, text, parameters);
           };
           return new Promise((done) => setTimeout(done, 200));
         })",
    );
    browser.wait("no loads", |browser| (browser.count("[aria-busy=true]") == 0).then_some(()));
    drop(prometheus);
    wait_for_state(&browser, "stale");
    browser.wait("a banner", |browser| {
        browser.text("#stale").filter(|text| text.contains("cannot be reached"))
    });
    assert!(browser.count(".panel canvas") >= 6, "the panels keep their data");
}
