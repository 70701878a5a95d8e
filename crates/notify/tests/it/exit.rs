//! A process that ends by `std::process::exit`: what it recorded last is delivered, and nobody holds it up.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tachometer::notify::{Notifier, Webhook};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, History, Pusher, Registry, Target, TextEncoder};
use test_support::by_hand;
use test_support::loopback::hang;
use test_support::loopback::wait_until;
use test_support::push::fake::Fake;

const HOUR: Duration = Duration::from_secs(3_600);
const RULES: &str = "groups: [{name: g, rules: [{alert: High, expr: level > 5}]}]";

/// Runs this test again in a process that is told where the server and the folder are; its exit code.
fn ended(server: &Fake, folder: &Path) -> Option<i32> {
    let mut process = test_support::process::this_test();
    process.env("TACHOMETER_TEST_URL", server.url());
    process.env("TACHOMETER_TEST_FOLDER", folder).status().unwrap().code()
}

/// In that process: the folder, the registry, an engine that makes no snapshot by itself, and a pusher.
fn host() -> Option<(PathBuf, String, Registry, Engine, Pusher)> {
    let url = std::env::var("TACHOMETER_TEST_URL").ok()?;
    let folder = std::env::var("TACHOMETER_TEST_FOLDER").unwrap().into();
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).interval(HOUR).start().unwrap();
    let target = Target::http(&url, TextEncoder::new()).every(HOUR);
    let pusher = Pusher::builder(&engine).target("t", target).flush_within(HOUR).start().unwrap();
    Some((folder, url, registry, engine, pusher))
}

#[test]
fn the_last_interval_arrives_everywhere() {
    if let Some((folder, url, registry, engine, _pusher)) = host() {
        let history = History::builder().directory(folder.join("history")).start(&engine).unwrap();
        let hook = Webhook::new(url);
        let notifier = Notifier::builder(&engine).handler("hook", hook).start().unwrap();
        let _manager = RuleManager::builder()
            .file(RuleFile::parse("rules.yml", RULES).unwrap())
            .observer(Arc::new(notifier))
            .state_file(folder.join("state"))
            .start(&engine, &history)
            .unwrap();
        registry.gauge("level", "A level.").unwrap().set(9.0);
        std::process::exit(if engine.shutdown(HOUR) { 7 } else { 8 });
    }
    let folder =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("exit-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let server = Fake::good("127.0.0.1:0");
    assert_eq!(ended(&server, &folder), Some(7));
    assert_eq!(server.values("level"), [9]);
    assert!(server.requests().iter().any(|one| one.body.contains("\"alertname\":\"High\"")));
    let state = std::fs::read_to_string(folder.join("state")).unwrap();
    assert!(state.contains("\"state\":\"firing\""), "{state}");
    let engine = by_hand(&Registry::new());
    let history = History::builder().directory(folder.join("history")).start(&engine).unwrap();
    wait_until("its history", || history.kept().is_some());
    drop(history);
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
fn a_server_that_says_nothing_does_not_keep_the_process() {
    if let Some((.., engine, _pusher)) = host() {
        std::process::exit(if engine.shutdown(Duration::from_millis(100)) { 7 } else { 8 });
    }
    let server = Fake::answering("127.0.0.1:0", |_, _| hang());
    assert_eq!(ended(&server, Path::new("/")), Some(8));
}
