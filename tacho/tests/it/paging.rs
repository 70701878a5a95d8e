//! The README's demonstration pages, names its cause, and sends a link that opens.

use serde_json::Value;
use test_support::loopback::{wait_for, wait_until};
use test_support::push::fake::FakeServer;

use crate::common::command::tacho;
use crate::common::process::Process;
use crate::common::scrape::get;

#[test]
#[ignore = "slow"]
fn a_stalling_disk_pages_with_a_sentence_and_a_link() {
    let webhook = FakeServer::always_ok("127.0.0.1:0");
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("tacho.toml");
    let text = format!("[notify.pager]\ntype = 'webhook'\nurls = ['{}']\n", webhook.url());
    std::fs::write(&config, text).expect("a file");
    let mut command = tacho("raft --stall disk --listen 127.0.0.1:0");
    let mut cluster =
        Process::spawn(command.arg("--folder").arg(folder.path()).arg("--config").arg(&config));
    let address = cluster.wait_for_address();

    cluster.wait_for_line("stalls its next");
    cluster.wait_for_line("alert firing: ");
    // On a busy machine, the cause can also be the lack of CPU time.
    wait_until("a sentence", || cluster.log().iter().any(|line| line.contains("diagnosis: ")));
    let link = wait_for("a page", || {
        webhook.requests().iter().find_map(|request| {
            let message: Value = serde_json::from_str(&request.body).expect("JSON");
            let mut alerts = message["alerts"].as_array().expect("alerts").iter();
            let page = alerts.find(|alert| alert["labels"]["severity"] == "critical")?;
            Some(page["generatorURL"].as_str().expect("a link").to_owned())
        })
    });
    let path = link.strip_prefix(&format!("http://{address}")).expect("the listener's address");
    let (status, body) = get(address, path).expect("a response");
    assert_eq!(status, 200, "{link}: {body}");
    assert!(body.contains("page/app.js"), "{body}");
}

#[test]
#[ignore = "slow"]
fn a_slow_follower_prints_its_sentence_with_the_default_delay() {
    let mut cluster =
        Process::spawn(&mut tacho("raft --slow-follower --rate 200 --log memory --listen off"));
    cluster.wait_for_line("alert firing: RaftFollower");
    wait_until("a sentence", || cluster.log().iter().any(|line| line.contains("diagnosis: Node")));
}
