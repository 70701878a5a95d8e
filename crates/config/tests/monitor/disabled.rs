//! With `enabled = false`, a monitor starts nothing.

use super::config_file;
use std::time::Duration;
use tachometer::health::{CheckOutcome, HealthState};
use tachometer::{Monitor, Registry};
use test_support::process::{current_test_command, isolated_stderr, run_isolated_with};

#[cfg(target_os = "linux")]
fn threads_and_files() -> [usize; 2] {
    ["/proc/self/task", "/proc/self/fd"].map(|path| std::fs::read_dir(path).unwrap().count())
}

#[test]
#[cfg(target_os = "linux")]
fn a_disabled_monitor_has_no_thread_listener_or_file_and_says_so_once() {
    let Some(log) = isolated_stderr(|| {
        let directory = config_file("disabled", "").with_file_name("history");
        let text = format!(
            "enabled = false\nhistory.directory = {directory:?}\nrules.files = ['missing.yml']\n\
             listener.bearer_tokens = [{{ file = 'missing' }}]"
        );
        let (file, registry) = (config_file("disabled-config", &text), Registry::new());
        let before = threads_and_files();
        let second = Duration::from_secs(1);
        let builder = Monitor::builder().registry(&registry).config_file(file).health(move |it| {
            it.check("disk", "space", second, second, || CheckOutcome::critical("full"))
        });
        let mut monitor = builder.listen("127.0.0.1:0").start().unwrap();
        monitor.listen(|listener| listener).unwrap();
        assert_eq!(threads_and_files(), before);
        assert!(monitor.listener().is_none() && monitor.history().is_none());
        let report = monitor.health().report();
        assert_eq!((report.status, report.ready), (HealthState::Healthy, true));
        assert!(report.unchecked[0].contains("disabled"), "{report:?}");

        // Without a running engine, a registry does not keep the series that are removed.
        assert!(!monitor.engine().is_running());
        let jobs = monitor.engine().registry().counter("jobs_total", "Jobs.").unwrap();
        jobs.add(3);
        assert_eq!(registry.counter("jobs_total", "Jobs.").unwrap().value(), 3);

        assert!(monitor.stop());
        drop(monitor);
        assert_eq!((threads_and_files(), directory.exists()), (before, false));
    }) else {
        return;
    };
    let logged = Vec::from_iter(log.lines().filter(|line| line.starts_with("tachometer: ")));
    assert!(matches!(logged[..], [line] if line.contains("`enabled = false`")), "{log}");
}

#[test]
fn the_environment_disables_the_monitor() {
    let mut command = current_test_command();
    command.env("TACHOMETER_ENABLED", "false");
    run_isolated_with(command, || {
        assert!(tachometer::start("127.0.0.1:0").unwrap().listener().is_none());
    });
}
