//! The page of a cluster that keeps no history: a real Prometheus scrapes it as text, evaluates the rules, and answers.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::browser::driver::Browser;
use crate::browser::{
    LATENCY, TIMELINE, asks, fits_a_phone, pixels, sees_elections, sees_latency, set_theme,
    take_picture, wait_for_state,
};
use crate::common::running::{Cluster, RULES, SHIPPED};
use test_support::servers::Server;

const CONFIG: &str = "
global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
rule_files: [shipped.yml, rules.yml]
scrape_configs:
- job_name: raft
  file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]
";

/// Scrapes whom `targets.json` in its folder names.
fn prometheus() -> Server {
    Server::start_with("browser-backend", 1, "/-/ready", |folder, ports| {
        let write = |name: &str, text: &str| {
            std::fs::write(folder.join(name), text).expect("it is written");
        };
        write("prometheus.yml", CONFIG);
        write("targets.json", "[]");
        write("rules.yml", RULES);
        std::fs::copy(SHIPPED, folder.join("shipped.yml")).expect("it is copied");
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", folder.join("prometheus.yml").display()))
            .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
            .arg(format!("--web.listen-address={}", ports[0]));
        command
    })
}

/// A cluster whose queries `prometheus` answers, and whom it scrapes.
fn cluster(folder: &Path, prometheus: &Server) -> Cluster {
    let config = folder.join("tacho.toml");
    let text = format!("[history]\nenabled = false\nbackend = \"http://{}\"\n", prometheus.address);
    std::fs::write(&config, text).expect("it is written");
    let arguments = ["--config".to_owned(), config.display().to_string()];
    let cluster = Cluster::start("127.0.0.1:0", "9s", &arguments);
    let targets = json!([{ "targets": [cluster.address.to_string()] }]).to_string();
    // At once: half a file is not read.
    let (new, place) = (prometheus.folder.join("new"), prometheus.folder.join("targets.json"));
    std::fs::write(&new, targets).and_then(|()| std::fs::rename(&new, place)).expect("written");
    cluster
}

/// How often Prometheus was asked, by what.
fn asked(prometheus: &Server, handler: &str) -> f64 {
    let (_, page) = prometheus.ask("GET", "/metrics", "", b"");
    let count = |line: &str| {
        let line = line.strip_prefix("prometheus_http_requests_total{")?;
        let (labels, value) = line.split_once("} ")?;
        labels.contains(&format!("handler=\"{handler}\"")).then(|| value.parse::<f64>().ok())?
    };
    page.lines().filter_map(count).sum()
}

#[test]
#[ignore = "needs Chromium and Prometheus"]
fn the_page_shows_what_a_prometheus_answers() {
    let folder = tempfile::tempdir().expect("a folder");
    let prometheus = prometheus();
    let cluster = cluster(folder.path(), &prometheus);
    let browser = Browser::start(1440, 1200);
    browser.go(&cluster.page());
    set_theme(&browser, "light");
    wait_for_state(&browser, "live");
    browser.wait("panels", |browser| (browser.count(".panel canvas") >= 6).then_some(()));
    sees_latency(&browser);
    // Cells as well: the buckets came as text.
    browser.wait("cells of a heat map", |browser| {
        (pixels(browser, LATENCY, "heat-hot") > 10).then_some(())
    });
    sees_elections(&browser);
    assert!(browser.count(&format!("{TIMELINE} canvas")) == 1);
    take_picture(&browser, "backend-light.png");
    set_theme(&browser, "dark");
    take_picture(&browser, "backend-dark.png");
    asks(&browser);
    fits_a_phone(&browser, "backend-phone.png");
    let complaints = browser.complaints();
    let complaints: Vec<_> = complaints
        .iter()
        .filter(|one| !one.contains("status of 400") && !one.contains("willReadFrequently"))
        .collect();
    assert!(complaints.is_empty(), "on the console: {complaints:?}");

    // Once there is all that is in view, ranges are not asked for again.
    let count = || ["/api/v1/query_range", "/api/v1/query"].map(|path| asked(&prometheus, path));
    std::thread::sleep(Duration::from_secs(2));
    browser.wait("all ranges", |browser| (browser.count("[aria-busy=true]") == 0).then_some(()));
    let before = count();
    std::thread::sleep(Duration::from_secs(11));
    let after = count();
    assert_eq!(after[0] - before[0], 0.0, "ranges");
    assert!(after[1] > before[1], "the newest values are asked for");
    wait_for_state(&browser, "live");

    drop(prometheus);
    wait_for_state(&browser, "stale");
    let banner = browser.text("#stale").expect("a banner");
    assert!(banner.contains("cannot be reached"), "{banner}");
    assert!(browser.count(".panel canvas") >= 6, "what was there stays");
}
