//! What a monitor logs when it starts and when it is dropped.

use super::{config_file, manual};
use tachometer::Registry;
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
