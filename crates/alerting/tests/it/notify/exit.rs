//! A process that calls `std::process::exit` delivers its last updates, and an unresponsive server
//! cannot keep it from exiting.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tachometer::notify::{Notifier, Webhook};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, History, Pusher, Registry, Target, TextEncoder};
use test_support::loopback::hang;
use test_support::loopback::wait_until;
use test_support::manual_engine;
use test_support::push::fake::FakeServer;

const HOUR: Duration = Duration::from_secs(3_600);
/// The child's exit code if its shutdown completed. The test harness never uses this code.
const FLUSHED: i32 = 7;
/// The child's exit code if its shutdown timed out.
const NOT_FLUSHED: i32 = 8;
const RULES: &str = "groups: [{name: g, rules: [{alert: High, expr: level > 5}]}]";

/// Reruns this test in a child process with the given server and directory. Returns its exit code.
fn run_child(server: &FakeServer, folder: &Path) -> Option<i32> {
    let mut process = test_support::process::current_test_command();
    process.env("TACHOMETER_TEST_URL", server.url());
    process.env("TACHOMETER_TEST_FOLDER", folder).status().unwrap().code()
}

/// In the child process, starts a pusher and an engine that takes no periodic snapshot during the
/// test. Returns the directory and URL that the parent passed, followed by the started components.
/// Returns `None` in the parent.
fn child_setup() -> Option<(PathBuf, String, Registry, Engine, Pusher)> {
    let url = std::env::var("TACHOMETER_TEST_URL").ok()?;
    let folder = std::env::var("TACHOMETER_TEST_FOLDER").unwrap().into();
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).interval(HOUR).start().unwrap();
    let target = Target::http(&url, TextEncoder::new()).every(HOUR);
    let pusher = Pusher::builder(&engine).target("t", target).flush_within(HOUR).start().unwrap();
    Some((folder, url, registry, engine, pusher))
}

#[test]
fn updates_just_before_exit_reach_every_destination() {
    if let Some((folder, url, registry, engine, _pusher)) = child_setup() {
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
        std::process::exit(if engine.shutdown(HOUR) { FLUSHED } else { NOT_FLUSHED });
    }
    let folder =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("exit-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let server = FakeServer::always_ok("127.0.0.1:0");
    assert_eq!(run_child(&server, &folder), Some(FLUSHED));
    assert_eq!(server.values("level"), [9]);
    assert!(
        server.requests().iter().any(|request| request.body.contains("\"alertname\":\"High\""))
    );
    let state = std::fs::read_to_string(folder.join("state")).unwrap();
    assert!(state.contains("\"state\":\"firing\""), "{state}");
    let engine = manual_engine(&Registry::new());
    let history = History::builder().directory(folder.join("history")).start(&engine).unwrap();
    wait_until("the history to load", || history.kept().is_some());
    drop(history);
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
fn unresponsive_server_does_not_block_exit() {
    if let Some((.., engine, _pusher)) = child_setup() {
        std::process::exit(if engine.shutdown(Duration::from_millis(100)) {
            FLUSHED
        } else {
            NOT_FLUSHED
        });
    }
    let server = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    assert_eq!(run_child(&server, Path::new("/")), Some(NOT_FLUSHED));
}
