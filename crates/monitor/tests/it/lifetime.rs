//! The messages that a monitor logs when it starts and when it is dropped.

use super::{body, config_file, manual};
use tachometer::{Monitor, Registry};
use test_support::process::stderr_of;

#[test]
fn start_logs_the_url_of_the_dashboard_or_else_of_the_metrics() {
    let Some(log) = stderr_of(|| {
        for settings in ["", "listener.prefix = '/internal'", "listener.page = false"] {
            let builder = manual(&Registry::new()).0.config_file(config_file("url", settings));
            let monitor = builder.start().unwrap();
            eprintln!("bound {}", monitor.listener().unwrap().local_addr());
        }
    }) else {
        return;
    };
    let addresses = Vec::from_iter(log.lines().filter_map(|line| line.strip_prefix("bound ")));
    let logged = Vec::from_iter(log.lines().filter_map(|line| line.strip_prefix("tachometer: ")));
    let expected = [
        format!("dashboard at http://{}/", addresses[0]),
        format!("dashboard at http://{}/internal/", addresses[1]),
        format!("metrics at http://{}/metrics", addresses[2]),
    ];
    assert_eq!(logged, expected);
}

#[test]
fn only_a_monitor_that_is_dropped_early_without_stop_logs_a_warning() {
    let Some(log) = stderr_of(|| {
        let builder = |address: &str| Monitor::builder().registry(&Registry::new()).listen(address);
        let kept: &'static Monitor = builder("127.0.0.1:0").start().unwrap().keep_running();
        assert!(body(kept, "/metrics").contains("process_"));
        builder("127.0.0.1:0").start().unwrap().stop();
        let taken = kept.listener().unwrap().local_addr().to_string();
        builder(&taken).start().unwrap_err();
        eprintln!("dropping");
        let _ = builder("127.0.0.1:0").start().unwrap();
    }) else {
        return;
    };
    let (before, after) = log.split_once("dropping").unwrap();
    let warnings =
        |log: &str| log.matches("the monitor was dropped right after it started").count();
    assert_eq!((warnings(before), warnings(after)), (0, 1), "{log}");
}
