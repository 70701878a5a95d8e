//! The dashboard of a cluster that keeps no history of its own. A real Prometheus scrapes the
//! cluster in the text format, evaluates the rules and serves the queries.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::browser::driver::Browser;
use crate::browser::{
    LATENCY, LIGHT_LOAD, TIMELINE, check_elections, check_latency, check_phone_layout,
    check_query_box, pixels_between, save_screenshot, scroll_to, set_theme, wait_for_panels,
    wait_for_state,
};
use crate::common::running::{Cluster, election_rule, raft_rules};
use test_support::loopback::wait_until;
use test_support::servers::{Server, first_event};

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
        write("shipped.yml", &raft_rules());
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

/// Checks that the listener makes an update from instant queries. No dashboard may have been open.
fn check_that_an_update_needs_no_ranges(cluster: &Cluster, prometheus: &Server) {
    let path = "/api/v1/live?range=300&step=5&query=rate(raft_proposals_total%5B$window%5D)\
                &heatmap=sum(increase(raft_commit_latency_seconds_bucket%5B$window%5D))by(le)";
    let instants_before = request_count(prometheus, "/api/v1/query");
    let update: Value = serde_json::from_str(&first_event(cluster.address, path)).expect("JSON");
    assert_eq!(update["data"]["gap"].as_f64(), Some(5.0), "{update}");
    wait_until("instant queries", || request_count(prometheus, "/api/v1/query") > instants_before);
    assert_eq!(request_count(prometheus, "/api/v1/query_range"), 0.0, "range queries");
}

/// Takes over the dashboard's clock and updates, so that no update can be late.
///
/// 1. The time stands still until the panels have loaded and a real update has all their values.
/// 2. That update is replayed for a simulated minute, and once more after a minute without any.
///    This is one task, so no timer, response or change of layout can intervene. `replayed` has
///    the result.
/// 3. From then on, the dashboard gets only the updates that began after the backend had stopped,
///    in which every query fails.
const CONTROL_UPDATES: &str = "
  const modules = ['api', 'panel', 'state'].map((name) => import(`./page/${name}.js`));
  return Promise.all(modules).then(([{ Live }, { Panel }, { change }]) => {
    const { hear } = Live.prototype;
    const { load, wanted } = Panel.prototype;
    const known = new Set();
    Panel.prototype.wanted = function () { known.add(this); return wanted.call(this); };
    let clock = performance.now();
    performance.now = () => clock;
    let first;
    Live.prototype.hear = function (text, parameters) {
      const { status, data } = JSON.parse(text);
      if (!data) return;
      const deliver = (seconds, answered = parameters) => {
        // The data are as old as they get just before the next update.
        const update = { ...data, time: first.time + seconds, spacing: first.spacing, age: data.gap };
        hear.call(this, JSON.stringify({ status, data: update }), answered);
      };
      const answers = [...data.values, ...data.heatmaps];
      if (window.replayed) {
        if (answers.every(({ error }) => error)) deliver(0);
        return;
      }
      if (answers.some(({ error }) => error)) return;
      // Choosing a range loads all panels up to the same time.
      if (!first) change({ range: 300 });
      first ??= data;
      deliver(0);
      const panels = [...known].filter((panel) => panel.isShown && panel.element.isConnected);
      // If the first update repeats the dashboard's time, no panel has begun to load, and none is known yet.
      if (panels.length === 0) return;
      const asked = new Set(parameters.values());
      const isReady = (panel) => !panel.isDue && Object.values(panel.wanted()).flat().every((query) => asked.has(query));
      if (document.querySelector('.panel:not([aria-busy=false])') || !panels.every(isReady)) return;

      const loads = [];
      // A failure must show which of the reasons for loading applied.
      Panel.prototype.load = function (options) {
        const { isDue, isLarge, holeEnd, refillAt, loaded } = this;
        const reasons = { options, isDue, isLarge, holeEnd, pause: refillAt - clock, loaded, view: this.view() };
        loads.push({ title: this.spec.title, ...reasons });
      };
      for (let seconds = 5; seconds <= 60; seconds += 5) {
        clock += 5000;
        deliver(seconds);
      }
      const loaded = loads.splice(0);
      const current = panels.filter(({ frame }) => frame.times.at(-1) === first.time + 60).length;
      clock += 60000;
      deliver(120);
      window.replayed = { panels: panels.length, loaded, current, refilled: loads.length };
      // Return the rest of the dashboard to a time for which the backend has data.
      deliver(0, new URLSearchParams());
      Panel.prototype.load = load;
    };
  })";

/// Checks that panels follow a backend's updates, and load a range only if they have missed some.
fn check_that_only_missed_updates_load_ranges(browser: &Browser) {
    browser.run(CONTROL_UPDATES);
    let replayed = browser.wait("an update for the loaded panels", |browser| {
        let replayed = browser.run("return window.replayed");
        replayed.is_object().then_some(replayed)
    });
    let all = replayed["panels"].as_u64().expect("a number");
    assert!(all >= 6, "{replayed}");
    assert_eq!(replayed, json!({ "panels": all, "loaded": [], "current": all, "refilled": all }));
}

#[test]
#[ignore = "needs Chromium and Prometheus"]
fn dashboard_works_with_a_prometheus_backend() {
    let folder = tempfile::tempdir().expect("a folder");
    let prometheus = prometheus();
    let cluster = cluster(folder.path(), &prometheus);
    let browser = Browser::start(1440, 1200);
    // The dashboard reloads its panels if the estimate of the scrape interval changes. That is the
    // median time between samples, so wait for enough of them to outweigh a failed scrape.
    browser.wait("ten scrapes", |_| {
        let path = "/api/v1/query?query=count_over_time(raft_running%5B1m%5D)%3E%3D10";
        prometheus.http_request("GET", path, "", b"").1.contains("replica").then_some(())
    });
    check_that_an_update_needs_no_ranges(&cluster, &prometheus);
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

    // Alerts and banners move the panels, and a panel that comes into view loads. So use a window
    // in which all panels stay visible, and leave the invalid query behind.
    let tall = json!({ "width": 1440, "height": 5000, "deviceScaleFactor": 1, "mobile": false });
    browser.cdp("Emulation.setDeviceMetricsOverride", &tall);
    browser.go("about:blank");
    browser.go(&cluster.dashboard_url());
    wait_for_panels(&browser);
    // After a scrape that has timed out, Prometheus has no nodes until the next.
    browser.wait("three nodes", |browser| (browser.count("#nodes tbody tr") == 3).then_some(()));
    check_that_only_missed_updates_load_ranges(&browser);
    wait_for_state(&browser, "live");

    browser.wait("no loads", |browser| (browser.count("[aria-busy=true]") == 0).then_some(()));
    drop(prometheus);
    wait_for_state(&browser, "stale");
    browser.wait("a banner", |browser| {
        browser.text("#stale").filter(|text| text.contains("cannot be reached"))
    });
    assert!(browser.count(".panel canvas") >= 6, "the panels keep their data");
}
