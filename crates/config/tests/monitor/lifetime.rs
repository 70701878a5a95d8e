//! The messages that a monitor logs when it starts and when it is dropped.

use super::{config_file, manual_builder};
use std::time::{Duration, Instant};
use tachometer::{Monitor, MonitorBuilder, Registry};
use test_support::process::isolated_stderr;

#[test]
fn start_logs_the_url_of_the_dashboard_or_else_of_the_metrics() {
    let Some(log) = isolated_stderr(|| {
        for settings in ["", "listener.prefix = '/internal'", "listener.page = false"] {
            let builder =
                manual_builder(&Registry::new()).0.config_file(config_file("url", settings));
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

const WARNING: &str = "the monitor was dropped right after it started";

fn builder(address: &str) -> MonitorBuilder {
    Monitor::builder().registry(&Registry::new()).listen(address)
}

#[test]
#[cfg(target_os = "linux")]
fn only_a_monitor_that_is_dropped_early_without_stop_logs_a_warning() {
    use std::fs;
    use std::os::fd::{AsFd as _, AsRawFd as _};
    test_support::run_isolated(|| {
        let kept: &'static Monitor = builder("127.0.0.1:0").start().unwrap().keep_running();
        assert!(super::body(kept, "/metrics").contains("process_"));

        // Redirect standard error to a file, so that this process can wait for the warning.
        let redirect = |to: i32| {
            // SAFETY: `dup2` takes no pointers, and nothing in this process owns descriptor 2.
            assert_eq!(unsafe { libc::dup2(to, 2) }, 2);
        };
        let path = config_file("dropped-log", "");
        let original = std::io::stderr().as_fd().try_clone_to_owned().unwrap();
        let file = fs::File::create(&path).unwrap();
        redirect(file.as_raw_fd());
        let log = || fs::read_to_string(&path).unwrap();

        // Stop one monitor, fail to start another, and drop a third. Only the drop logs a warning.
        builder("127.0.0.1:0").start().unwrap().stop();
        let used_address = kept.listener().unwrap().local_addr().to_string();
        builder(&used_address).start().unwrap_err();
        let _ = builder("127.0.0.1:0").start().unwrap();
        // Each delayed warning has a thread named `tachometer-drop`. Wait until none is left.
        test_support::loopback::wait_until("all delayed warnings", || {
            let mut names = fs::read_dir("/proc/self/task")
                .unwrap()
                .filter_map(|task| fs::read_to_string(task.ok()?.path().join("comm")).ok());
            log().contains(WARNING) && !names.any(|name| name.trim() == "tachometer-drop")
        });
        redirect(original.as_raw_fd());
        assert_eq!(log().matches(WARNING).count(), 1, "{}", log());
    });
}

#[test]
fn a_program_that_exits_right_after_the_drop_logs_no_warning() {
    let started = Instant::now();
    let Some(log) = isolated_stderr(|| drop(builder("127.0.0.1:0").start().unwrap())) else {
        return;
    };
    // The warning is logged if the process is still running a second after the drop, which can
    // happen on a loaded machine.
    assert!(!log.contains(WARNING) || started.elapsed() >= Duration::from_secs(1), "{log}");
}
