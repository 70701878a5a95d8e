//! The log handler's format, and its behaviour with failing writers.

use super::node::{node_with, recording_callback};
use std::io::{self, Write};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use tachometer::limits::MAX_NOTIFY_LINE_BYTES;
use tachometer::notify::Log;
use tachometer::rules::RuleSettings;
use test_support::loopback::{WAIT_TIMEOUT, wait_until};

const RULES: &str = r#"
groups:
- name: raft
  rules:
  - alert: NoLeader
    expr: leader == 0
    annotations:
      summary: "no leader in {{ $labels.group }}"
      text: "two\nlines, a \"quote\", a \x1b[31m and a \\"
      empty: '{{ "" }}'
      equal: a=b
"#;

/// A writer that accepts at most `max_write` bytes per call. A call fails if `fails` returns `true`
/// for its number, counted from 1.
#[derive(Clone)]
struct MockWriter {
    written: Arc<Mutex<Vec<u8>>>,
    max_write: usize,
    fails: Arc<dyn Fn(usize) -> bool + Send + Sync>,
    calls: usize,
}

fn mock_writer(
    max_write: usize,
    fails: impl Fn(usize) -> bool + Send + Sync + 'static,
) -> MockWriter {
    MockWriter { written: Arc::default(), max_write, fails: Arc::new(fails), calls: 0 }
}

impl MockWriter {
    fn text(&self) -> String {
        String::from_utf8(self.written.lock().unwrap().clone()).unwrap()
    }
}

impl Write for MockWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.calls += 1;
        if (self.fails)(self.calls) {
            return Err(io::Error::other("no room"));
        }
        let accepted = &bytes[..bytes.len().min(self.max_write)];
        self.written.lock().unwrap().extend(accepted);
        Ok(accepted.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn each_change_is_one_escaped_line() {
    let mut node = node_with(RULES, RuleSettings::default());
    // 2023-11-14T22:13:20.250Z. Each step adds one second.
    node.now_ms = 1_700_000_000_250;
    let writer = mock_writer(usize::MAX, |_| false);
    let notifier = node.notifier().handler("log", Log::to(writer.clone())).start().unwrap();
    node.step(&notifier, &["a b"]);
    node.step(&notifier, &[]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let rest = r#"labels.group="a b" annotations.equal="a=b" annotations.summary="no leader in a b" annotations.text="two\nlines, a \"quote\", a \u001b[31m and a \\""#;
    let since = "since=2023-11-14T22:13:21.250Z value=0";
    let expected = format!(
        "time=2023-11-14T22:13:21.250Z alert=NoLeader state=firing from=pending group=raft {since} {rest}\n\
         time=2023-11-14T22:13:22.250Z alert=NoLeader state=resolved from=firing group=raft {since} {rest}\n"
    );
    assert_eq!(writer.text(), expected);
}

#[test]
fn failed_write_resumes_where_it_stopped() {
    let mut node = node_with(RULES, RuleSettings::default());
    // Accepts seven bytes at a time, and fails two calls out of three.
    let writer = mock_writer(7, |call| call % 3 != 0);
    let log = Log::to(writer.clone()).retry(Duration::from_millis(10), Duration::from_millis(10));
    let notifier = node.notifier().handler("log", log).start().unwrap();
    let (callback, _) = recording_callback();
    // A second notifier writes the same alert to a writer that never fails, for comparison.
    let reference = mock_writer(usize::MAX, |_| false);
    let reference_notifier =
        node.notifier().handler("log", Log::to(reference.clone())).handler("x", callback);
    let reference_notifier = reference_notifier.start().unwrap();
    node.step(&notifier, &["a"]);
    let evaluation = tachometer::rules::Evaluation::default();
    tachometer::rules::RuleObserver::evaluated(
        &reference_notifier,
        node.now_ms,
        &evaluation,
        &node.rules,
    );
    assert!(reference_notifier.shutdown(WAIT_TIMEOUT).is_complete());
    wait_until("the whole line", || writer.text() == reference.text());
    let status = notifier.status()[0].clone();
    assert_eq!((status.dropped, status.sent <= 1), (0, true));
    assert!(node.metric("tachometer_notify_failures_total", "log", Some("write")) > 10.0);
}

#[test]
fn blocked_writer_does_not_delay_other_handlers() {
    let mut node = node_with(RULES, RuleSettings::default());
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    // Each write blocks until the test sends on `release`.
    let blocking = mock_writer(usize::MAX, move |_| released.lock().unwrap().recv().is_err());
    let (callback, received) = recording_callback();
    let notifier = node.notifier().handler("log", Log::to(blocking.clone()));
    let notifier = notifier.handler("mine", callback).start().unwrap();
    for _ in 0..5 {
        node.step(&notifier, &["a"]);
        node.step(&notifier, &[]);
    }
    wait_until("all calls", || received.lock().unwrap().len() == 10);
    assert_eq!((blocking.text().as_str(), notifier.status()[0].waiting), ("", 10));
    for _ in 0..10 {
        release.send(()).unwrap();
    }
    wait_until("all lines", || blocking.text().lines().count() == 10);
}

#[test]
fn long_lines_are_truncated() {
    let long = "x".repeat(MAX_NOTIFY_LINE_BYTES);
    let text = RULES.replace("equal: a=b", &format!("long: {long}"));
    let mut node = node_with(&text, RuleSettings::default());
    let writer = mock_writer(usize::MAX, |_| false);
    let notifier = node.notifier().handler("log", Log::to(writer.clone())).start().unwrap();
    node.step(&notifier, &["a"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    assert!(writer.text().ends_with("labels.group=a cut=true\n"), "{}", writer.text());
}

#[test]
fn names_and_values_have_no_raw_control_characters() {
    let rules = r#"groups: [{name: g, rules: [{alert: A, expr: leader == 0, annotations: {"k\e\n": "v\u202e\x9b"}}]}]"#;
    let mut node = node_with(rules, RuleSettings::default());
    let writer = mock_writer(usize::MAX, |_| false);
    let notifier = node.notifier().handler("log", Log::to(writer.clone())).start().unwrap();
    node.step(&notifier, &["a"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let text = writer.text();
    assert!(text.ends_with(" annotations.k\\u001b\\n=\"v\\u202e\\u009b\"\n"), "{text}");
}
