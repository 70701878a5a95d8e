//! Each message goes to the application's logger exactly once. The logger may record metrics, take
//! snapshots, block or panic.
#![cfg(all(feature = "log", feature = "tracing"))]

use std::fmt::{Debug, Write as _};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tachometer::{Counter, Engine, group};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};

const TIMEOUT: Duration = Duration::from_secs(60);

static ENGINE: OnceLock<Engine> = OnceLock::new();
static LINES: Counter = Counter::new("lines_total", "Lines that were logged.");
static REFUSED: Counter = Counter::new("refused_total", "Its name is taken.");

/// A logger for both `log` and `tracing`. It holds a lock for each line, and records and reads
/// metrics while holding the lock. It sends each line to the test as `(source, message)`, where the
/// source is the backend, target and level, such as "log tachometer WARN".
struct Logger(Mutex<Sender<(String, String)>>);

impl Logger {
    fn new() -> (Logger, Receiver<(String, String)>) {
        let (send, lines) = channel();
        (Logger(Mutex::new(send)), lines)
    }

    fn write(&self, source: String, line: String) {
        let lines = self.0.lock().unwrap();
        LINES.inc();
        if let Some(engine) = ENGINE.get() {
            assert!(engine.refresh().counter("lines_total").unwrap() > 0);
        }
        lines.send((source, line)).unwrap();
    }
}

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }
    fn log(&self, record: &log::Record<'_>) {
        self.write(
            format!("log {} {}", record.target(), record.level()),
            record.args().to_string(),
        );
    }
    fn flush(&self) {}
}

/// Collects the text of a `tracing` event.
struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, _: &Field, value: &dyn Debug) {
        write!(self.0, "{value:?}").unwrap();
    }
}

impl tracing::Subscriber for Logger {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }
    fn event(&self, event: &tracing::Event<'_>) {
        let (mut message, metadata) = (Message(String::new()), event.metadata());
        event.record(&mut message);
        self.write(format!("tracing {} {}", metadata.target(), metadata.level()), message.0);
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// Runs `body` in its own process, and asserts that tachometer writes nothing to standard error.
fn without_stderr_output(body: impl FnOnce()) {
    if let Some(stderr) = test_support::process::isolated_stderr(body) {
        assert!(!stderr.contains("tachometer: "), "{stderr}");
    }
}

/// Causes two problems: it uses a rejected metric inside a group of updates, and keeps the group
/// open so that snapshots are delayed. Asserts that both are logged through `backend`.
fn assert_problems_are_logged(backend: &str, lines: &Receiver<(String, String)>) {
    let assert_next_line = |level: &str, expected_text: &str| {
        let (source, line) = lines.recv_timeout(TIMEOUT).unwrap();
        assert!(
            source == format!("{backend} tachometer {level}") && line.contains(expected_text),
            "{source} {line}"
        );
    };
    test_support::occupy_name("refused_total");
    let interval = Duration::from_millis(20);
    let engine = Engine::builder().interval(interval).cut_timeout(Duration::from_millis(1));
    ENGINE.set(engine.start().unwrap()).unwrap();
    let open = group();
    open.add(&REFUSED, 1);
    // Different threads log the two problems, so the lines may arrive in either order.
    let mut both = [lines.recv_timeout(TIMEOUT).unwrap(), lines.recv_timeout(TIMEOUT).unwrap()];
    both.sort();
    let [(error, refused), (warning, delayed)] = both;
    assert_eq!(error, format!("{backend} tachometer ERROR"));
    assert!(refused.starts_with("the metric \"refused_total\" is refused: "), "{refused}");
    assert_eq!(warning, format!("{backend} tachometer WARN"));
    assert!(delayed.starts_with("snapshots are incomplete because these threads"), "{delayed}");
    drop(open);
    assert_next_line("INFO", "threads no longer delay snapshots");
}

#[test]
fn messages_go_to_the_log_crate() {
    without_stderr_output(|| {
        let (logger, lines) = Logger::new();
        log::set_logger(Box::leak(Box::new(logger))).unwrap();
        log::set_max_level(log::LevelFilter::Info);
        assert_problems_are_logged("log", &lines);
    });
}

#[test]
fn a_tracing_subscriber_takes_precedence_over_the_log_crate() {
    without_stderr_output(|| {
        let (logger, log_lines) = Logger::new();
        log::set_logger(Box::leak(Box::new(logger))).unwrap();
        log::set_max_level(log::LevelFilter::Info);
        let (subscriber, lines) = Logger::new();
        tracing::subscriber::set_global_default(subscriber).unwrap();
        assert_problems_are_logged("tracing", &lines);
        ENGINE.get().unwrap().stop();
        assert!(log_lines.try_recv().is_err(), "each line is logged once");
    });
}

#[test]
fn stop_waits_for_a_slow_logger_and_survives_its_panic() {
    struct SlowLogger(Mutex<Sender<String>>);
    impl log::Log for SlowLogger {
        fn enabled(&self, _: &log::Metadata<'_>) -> bool {
            true
        }
        fn log(&self, record: &log::Record<'_>) {
            std::thread::sleep(Duration::from_millis(20));
            let line = record.args().to_string();
            self.0.lock().unwrap().send(line.clone()).unwrap();
            assert!(!line.contains("first_total"), "a logger may panic");
        }
        fn flush(&self) {}
    }
    without_stderr_output(|| {
        let (send, lines) = channel();
        log::set_logger(Box::leak(Box::new(SlowLogger(Mutex::new(send))))).unwrap();
        log::set_max_level(log::LevelFilter::Info);
        let engine = Engine::builder().start().unwrap();
        static FIRST: Counter = Counter::new("first_total", "Its name is taken.");
        ["first_total", "refused_total"].into_iter().for_each(test_support::occupy_name);
        FIRST.inc();
        assert!(lines.recv_timeout(TIMEOUT).unwrap().contains("first_total"));
        REFUSED.inc();
        engine.stop();
        assert!(lines.try_recv().unwrap().contains("refused_total"));
    });
}

#[test]
fn a_log_line_has_no_raw_control_characters() {
    use tachometer_engine::diagnostics::{Level, log_message};
    let log = || log_message(Level::Warn, "a\x1b[2J\u{202e}\nb");
    if let Some(stderr) = test_support::process::isolated_stderr(log) {
        assert_eq!(stderr, "tachometer: a\\u001b[2J\\u202e\\nb\n");
    }
}
