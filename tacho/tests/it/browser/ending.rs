//! The dashboard of `tacho open` says how and when a process ended, apart from what was wrong with it.

use std::path::Path;

use serde_json::json;
use tachometer::config::Config;
use tachometer::{Monitor, Registry};
use test_support::run_isolated;

use crate::browser::driver::Browser;
use crate::browser::{check_phone_layout, save_screenshot, wait_for_texts};
use crate::common::command::tacho;
use crate::common::running::Cluster;
use crate::post_mortem::write_history;

const ENDINGS: &str = "#endings li";

fn start_browser() -> Browser {
    let browser = Browser::start(1440, 900);
    browser.cdp("Emulation.setTimezoneOverride", &json!({ "timezoneId": "UTC" }));
    browser
}

/// Shows the `directories` in the browser, for as long as the result is kept.
fn open(browser: &Browser, directories: &[&Path]) -> Cluster {
    let server = Cluster::spawn(tacho("open --listen 127.0.0.1:0").args(directories));
    browser.go(&server.dashboard_url());
    server
}

#[test]
#[ignore = "needs Chromium"]
fn a_stop_and_a_kill_are_shown_apart_from_the_fault_and_its_group() {
    const GROUP: &str = "topic=payments, partition=1";
    const STOPPED: &str = "The process stopped cleanly at 2023-11-14 22:14:01.";
    const KILLED: &str =
        "The process was killed after 2023-11-14 22:14:00, unless it hangs or still runs.";

    let folder = tempfile::tempdir().expect("a folder");
    let [stopped, killed] = ["a", "b"].map(|name| folder.path().join(name));
    write_history(&stopped, "stopped");
    write_history(&killed, "killed_or_running");
    let browser = start_browser();
    for (directory, sentence) in [(&stopped, STOPPED), (&killed, KILLED)] {
        let _server = open(&browser, &[directory]);
        wait_for_texts(&browser, ENDINGS, &[sentence]);
        let note = browser.text("#endings .quiet").expect("a note");
        assert!(note.contains("2023-11-14 22:14:00"), "{note}");
        wait_for_texts(&browser, ".alert .line .quiet", &[&format!("in {GROUP}")]);
        let diagnosis = browser.text(".alert .diagnosis").expect("a diagnosis");
        assert!(diagnosis.contains("disk"), "{diagnosis}");
        // The series that carries the ending is not one of the application's.
        assert_eq!(browser.count("[data-section='other/tacho']"), 0);
        save_screenshot(&browser, "ended.png");

        browser.click(".alert .said .link");
        wait_for_texts(&browser, "#filters .name", &["topic = payments", "partition = 1"]);
        assert_eq!(browser.run("return document.getElementById('group').value"), GROUP);
    }

    let _server = open(&browser, &[&stopped, &killed]);
    wait_for_texts(&browser, ENDINGS, &[&format!("b: {KILLED}"), &format!("a: {STOPPED}")]);
    check_phone_layout(&browser, "ended-phone.png");
}

#[test]
#[ignore = "needs Chromium"]
fn a_panic_is_shown_although_the_process_was_healthy() {
    // The panic hook is process-wide.
    run_isolated(|| {
        let folder = tempfile::tempdir().expect("a folder");
        let text = format!("engine.interval = '1h'\nhistory.directory = {:?}", folder.path());
        let config = Config::parse(&text).expect("settings");
        let builder = Monitor::builder().config(config).process_metrics(false);
        let builder = builder.registry(&Registry::new());
        let run = move || {
            let _monitor = builder.start_without_listener().expect("the monitor starts");
            panic!("a bug");
        };
        assert!(std::thread::spawn(run).join().is_err());

        let browser = start_browser();
        let _server = open(&browser, &[folder.path()]);
        wait_for_texts(&browser, "#endings strong", &["The process panicked"]);
        wait_for_texts(&browser, "#alerts h2", &["No alerts"]);
    });
}
