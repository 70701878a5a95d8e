//! However a process ends, its last updates reach the push targets, the history and the handlers
//! of notifications, and it ends with the status that it would have without a monitor.

use super::config_file;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{ExitStatus, abort, exit};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::notify::Callback;
use tachometer::rules::RuleFile;
use tachometer::{Counter, History, Monitor, MonitorBuilder};
use test_support::loopback::{free_address, hang, refusing_address, wait_until};
use test_support::process::current_test_command;
use test_support::push::fake::{FakeServer, send_text};
use test_support::push::real::{RealServer, get};

static FAILURES: Counter = Counter::new("failures_total", "Failures.");

const RULES: &str = "groups: [{name: g, rules: [{alert: Failed, expr: failures_total > 0}]}]";

/// In the child process, returns how it should end, and the builder of its monitor.
fn child() -> Option<(String, MonitorBuilder)> {
    let ending = std::env::var("TEST_ENDING").ok()?;
    // SAFETY: reads only the limit that it is given.
    unsafe { libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }) };
    let builder = Monitor::builder().config_file(std::env::var("TEST_CONFIG").unwrap());
    Some((ending, builder.rules(RuleFile::parse("job.yml", RULES).unwrap())))
}

/// Starts a monitor, and takes its only snapshot before the end of the process.
fn start(builder: MonitorBuilder) -> &'static Monitor {
    FAILURES.register().unwrap();
    let monitor = builder.start_without_listener().unwrap().keep_running();
    monitor.engine().refresh();
    monitor
}

/// Runs the calling test in a child process with these `settings`. `name` names its directory.
fn run_child(name: &str, ending: &str, settings: &str) -> ExitStatus {
    let config =
        config_file(&format!("exit-{name}"), &format!("engine.interval = '1h'\n{settings}"));
    let mut command = current_test_command();
    let output = command.env("TEST_ENDING", ending).env("TEST_CONFIG", config).output().unwrap();
    eprintln!("{ending}: {}", String::from_utf8_lossy(&output.stderr));
    output.status
}

/// Returns the settings of a target that gets no push before the end of the process.
fn target(kind: &str, url: &str, flush_within: &str) -> String {
    let format = if kind == "http" { ", format = 'text'" } else { "" };
    format!(
        "push.flush_within = '{flush_within}'\n\
         targets.a = {{ type = '{kind}', url = '{url}', proxy = '', interval = '1h'{format} }}\n"
    )
}

fn stored_failures(directory: &Path) -> u64 {
    let history = History::builder().directory(directory).open().unwrap();
    history.window("failures_total", &[], Duration::from_secs(600)).unwrap().increase().unwrap()
}

/// Runs a child that counts one failure, and checks that every destination learns of it.
fn assert_delivers(ending: &str) -> ExitStatus {
    let [store, pager] = [(); 2].map(|()| FakeServer::always_ok("127.0.0.1:0"));
    let directory = config_file(&format!("exit-data-{ending}"), "").with_file_name("history");
    let settings = format!(
        "{}history.directory = {directory:?}\n\
         notify.pager = {{ type = 'webhook', urls = ['{}'], proxy = '' }}",
        target("http", &store.url(), "2m"),
        pager.url()
    );
    let status = run_child(ending, ending, &settings);
    assert_eq!(store.values("failures_total"), [1], "{ending}");
    assert_eq!(stored_failures(&directory), 1, "{ending}");
    let is_paged = pager.requests().iter().any(|it| it.body.contains(r#""alertname":"Failed""#));
    assert!(is_paged, "{ending}");
    status
}

#[test]
fn an_exit_delivers_the_last_updates() {
    /// Counts the failure while the thread-locals of the exiting thread are destroyed.
    struct CountOnDrop;
    impl Drop for CountOnDrop {
        fn drop(&mut self) {
            FAILURES.inc();
        }
    }
    thread_local!(static LOCAL: CountOnDrop = const { CountOnDrop });

    if let Some((ending, builder)) = child() {
        let monitor = start(builder);
        if ending == "thread-local" {
            LOCAL.with(|_| ());
            exit(3);
        }
        FAILURES.inc();
        match &*ending {
            "return" => return,
            "stop" => assert!(monitor.stop()),
            "collector" => {
                let registry = monitor.engine().registry();
                static IS_FIRST_CALL: AtomicBool = AtomicBool::new(true);
                registry.before_snapshots(|| {
                    if IS_FIRST_CALL.swap(false, Ordering::SeqCst) {
                        exit(3);
                    }
                });
                monitor.engine().refresh();
                hang();
            }
            _ => {}
        }
        exit(3);
    }
    assert_eq!(assert_delivers("return").code(), Some(0));
    for ending in ["exit", "stop", "collector"] {
        assert_eq!(assert_delivers(ending).code(), Some(3), "{ending}");
    }
    // Other C libraries run no thread-local destructors in `exit`.
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        assert_eq!(assert_delivers("thread-local").code(), Some(3));
    }
}

#[test]
fn a_panic_delivers_what_the_hook_counts_whenever_it_was_installed() {
    if let Some((ending, builder)) = child() {
        let (aborts, replaces) = (ending.ends_with("abort"), ending.contains("alone"));
        let install_hook = || {
            let previous = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |info| {
                if !replaces {
                    previous(info);
                }
                FAILURES.inc();
                // This is what `panic = "abort"` does after the hooks.
                if aborts {
                    abort();
                }
            }));
        };
        if ending.starts_with("first") {
            install_hook();
        }
        start(builder);
        if ending.starts_with("last") {
            install_hook();
        }
        panic!("this panic is part of the test");
    }
    for order in ["first", "last", "last-alone"] {
        assert_eq!(assert_delivers(&format!("{order}-unwind")).code(), Some(101));
        assert_eq!(assert_delivers(&format!("{order}-abort")).signal(), Some(libc::SIGABRT));
    }
}

#[test]
fn a_caught_panic_stops_nothing_and_the_handler_of_a_crash_reporter_still_runs() {
    extern "C" fn report(_: libc::c_int) {
        // SAFETY: takes no pointers.
        unsafe { libc::_exit(9) }
    }
    extern "C" fn panic_without_unwinding() {
        panic!("this panic is part of the test");
    }
    if let Some((ending, builder)) = child() {
        let handler = report as extern "C" fn(libc::c_int);
        // SAFETY: the handler is async-signal-safe.
        unsafe { libc::signal(libc::SIGABRT, handler as libc::sighandler_t) };
        let monitor = start(builder);
        std::panic::catch_unwind(|| panic!("this panic is part of the test")).unwrap_err();
        assert!(monitor.engine().is_running());
        FAILURES.inc();
        if ending == "reported-panic" {
            panic_without_unwinding();
        }
        abort();
    }
    assert_eq!(assert_delivers("reported-panic").code(), Some(9));
    // An abort without a panic is not delayed by a flush.
    let store = FakeServer::always_ok("127.0.0.1:0");
    let status = run_child("plain-abort", "abort", &target("http", &store.url(), "2m"));
    assert_eq!((status.code(), store.requests().len()), (Some(9), 0));
}

#[test]
fn the_exit_of_a_forked_child_leaves_the_parents_monitor_alone() {
    if let Some((_, builder)) = child() {
        start(builder);
        let mut status = 0;
        // SAFETY: the child only exits, and `waitpid` writes only to `status`.
        unsafe {
            match libc::fork() {
                0 => libc::exit(4),
                forked => assert_eq!(libc::waitpid(forked, &mut status, 0), forked),
            }
        }
        FAILURES.inc();
        exit(libc::WEXITSTATUS(status));
    }
    assert_eq!(assert_delivers("fork").code(), Some(4));
}

#[test]
#[cfg(target_os = "linux")]
fn an_exit_at_the_limit_on_threads_still_pushes() {
    if let Some((_, builder)) = child() {
        start(builder);
        // SAFETY: the pointer is valid for the call.
        unsafe {
            libc::setrlimit(libc::RLIMIT_NPROC, &libc::rlimit { rlim_cur: 1, rlim_max: 1 });
            // The limit does not apply to root.
            libc::setuid(65_534);
        }
        assert!(std::thread::Builder::new().spawn(|| ()).is_err(), "the limit applies");
        FAILURES.inc();
        exit(3);
    }
    let store = FakeServer::always_ok("127.0.0.1:0");
    let status = run_child("threads", "exit", &target("http", &store.url(), "2m"));
    assert_eq!((status.code(), store.values("failures_total")), (Some(3), vec![1]));
}

#[test]
fn a_flush_or_an_exit_repeats_a_page_that_was_refused() {
    if let Some((ending, builder)) = child() {
        let monitor = start(builder);
        FAILURES.inc();
        wait_until("the refusal", || {
            monitor.engine().refresh();
            monitor.notifier().unwrap().status().iter().any(|handler| handler.dropped > 0)
        });
        if ending == "flush" {
            // SAFETY: takes no pointers.
            unsafe { libc::_exit(monitor.flush().into()) };
        }
        exit(1);
    }
    for ending in ["flush", "exit"] {
        let pager = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
            let status = if number == 0 { 404 } else { 200 };
            send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
        });
        let settings = format!(
            "rules.interval = '10ms'\n\
             notify.pager = {{ type = 'webhook', urls = ['{}'], proxy = '' }}",
            pager.url()
        );
        assert_eq!(run_child(&format!("refused-{ending}"), ending, &settings).code(), Some(1));
        let pages = pager.requests().into_iter().filter(|it| it.body.contains(r#":"Failed""#));
        assert_eq!(pages.count(), 2, "{ending}");
    }
}

#[test]
fn a_daemon_takes_over_the_files_of_its_parent() {
    if let Some((_, builder)) = child() {
        start(builder);
        // SAFETY: the parent only exits, as in `daemon`, and a child may start a monitor.
        unsafe {
            if libc::fork() != 0 {
                libc::_exit(0);
            }
        }
        start(child().unwrap().1);
        FAILURES.add(3);
        exit(0);
    }
    let folder = test_support::http::tools::folder("monitor-daemon-files");
    let (history, state) = (folder.join("history"), folder.join("alerts.json"));
    let settings = format!("history.directory = {history:?}\nrules.state_file = {state:?}\n");
    // This also waits for the daemon, which shares the pipes.
    run_child("daemon", "exit", &settings);
    assert_eq!(stored_failures(&history), 3);
    assert!(std::fs::read_to_string(state).unwrap().contains("Failed"));
}

#[test]
fn an_exit_from_a_notification_handler_still_pushes() {
    if let Some((_, builder)) = child() {
        let monitor = start(builder.notify("exit", Callback::new(|_| exit(3))));
        FAILURES.inc();
        monitor.engine().refresh();
        return hang();
    }
    let store = FakeServer::always_ok("127.0.0.1:0");
    let status = run_child("handler", "exit", &target("http", &store.url(), "5s"));
    assert_eq!((status.code(), store.values("failures_total")), (Some(3), vec![1]));
}

#[test]
fn a_target_that_refuses_or_hangs_does_not_keep_the_process_alive() {
    if let Some((_, builder)) = child() {
        start(builder);
        exit(3);
    }
    let hanging = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    let refusing = format!("http://{}", refusing_address());
    for (url, flush_within) in [(refusing, "1h"), (hanging.url(), "100ms")] {
        let status = run_child("down", "exit", &target("http", &url, flush_within));
        assert_eq!(status.code(), Some(3));
    }
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_the_result_of_each_job() {
    if let Some((count, builder)) = child() {
        start(builder);
        FAILURES.add(count.parse::<u64>().unwrap());
        exit(1);
    }
    let address = free_address();
    let data = config_file("exit-victoria-data", "").with_file_name("data");
    let data = format!("-storageDataPath={}", data.display());
    let listen = format!("-httpListenAddr={address}");
    let _server = RealServer::start("victoria-metrics", &[&listen, &data], address, "/health");
    let settings = target("victoria-metrics", &format!("http://{address}"), "2m");
    for count in ["3", "40", "500"] {
        assert_eq!(run_child("victoria", count, &settings).code(), Some(1));
    }
    let mut stored = Vec::new();
    wait_until("the samples", || {
        get(address, "/internal/force_flush");
        let values =
            |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["values"].take();
        let export = get(address, "/api/v1/export?match[]=failures_total");
        stored = export.lines().map(|line| values(line).to_string()).collect();
        stored.len() == 3
    });
    stored.sort();
    assert_eq!(stored, ["[3]", "[40]", "[500]"]);
}
