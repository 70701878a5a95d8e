//! `tacho query` as a user runs it, against a listener with a history in this process.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tachometer::query::Settings;
use tachometer::{Engine, History, Listener, ListenerBuilder, ManualClock, Registry, Unit};
use test_support::loopback::free_address;

/// The Unix time at which the history starts: 2023-11-14T22:13:20Z.
const START: u64 = 1_700_000_000;
/// The Unix time at which the history ends: 2023-11-14T22:18:20Z.
const NOW: u64 = START + 300;

/// A listener that serves five minutes of history.
///
/// `commits_total` rises by 2 per second on node `n1`. On `node 2`, it rises by 4 per second in the
/// second half only, so both series end at 600. `wait_seconds` records 1 ms every second.
struct Fixture {
    _engine: Engine,
    listener: Listener,
}

impl Fixture {
    fn new(builder: impl FnOnce(ListenerBuilder) -> ListenerBuilder) -> Fixture {
        Fixture::with_bind(builder, |builder, engine| {
            builder.bind(engine, "127.0.0.1:0").expect("a port")
        })
    }

    fn with_bind(
        builder: impl FnOnce(ListenerBuilder) -> ListenerBuilder,
        bind: impl FnOnce(ListenerBuilder, &Engine) -> Listener,
    ) -> Fixture {
        let registry = Registry::new();
        let commits = |node: &str| {
            let metric =
                registry.metric("commits_total", "Commits.").label("node", node.to_owned());
            metric.counter().expect("a counter")
        };
        let (one, two) = (commits("n1"), commits("node 2"));
        let wait = registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        let wait = wait.histogram().expect("a histogram");
        let clock = ManualClock::at(Duration::from_secs(START));
        let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
        let engine = engine.start().expect("its own registry");
        let history = History::builder().start(&engine).expect("default settings");
        for second in 0..300 {
            one.add(2);
            two.add(second / 150 * 4);
            wait.record(1_000_000);
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        let settings = Settings { clock: Arc::new(clock), ..Settings::default() };
        let builder = builder(Listener::builder().query(Arc::new(history), settings));
        let listener = bind(builder, &engine);
        Fixture { _engine: engine, listener }
    }

    fn url(&self) -> String {
        format!("http://{}", self.listener.local_addr())
    }
}

fn tacho(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    command.arg("query").args(arguments).env_remove("TACHO_TOKEN");
    command
}

/// Runs a command and returns its exit code, standard output and standard error.
fn run(mut command: Command) -> (i32, String, String) {
    let Output { status, stdout, stderr } = command.output().expect("the command runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (status.code().expect("an exit code"), text(stdout), text(stderr))
}

/// Creates a temporary directory, which the caller must remove.
fn folder(name: &str) -> PathBuf {
    let folder =
        PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("a folder");
    folder
}

#[test]
fn series_are_shown_in_rows() {
    let fixture = Fixture::new(|builder| builder);
    let url = fixture.url();
    let run_query = |expression: &str, at: &str| {
        let (code, out, err) = run(tacho(&[expression, "--url", &url, "--at", at]));
        assert_eq!((code, &*err), (0, ""), "{expression}: {out}");
        out
    };
    // Query two and a half seconds after the last snapshot.
    let out = run_query("commits_total", &format!("{}.5", NOW + 2));
    let expected = "SERIES                        VALUE     AGE\n\
                  commits_total{node=\"n1\"}        600  2.50 s\n\
                  commits_total{node=\"node 2\"}    600  2.50 s\n";
    let mut lines: Vec<_> = out.lines().collect();
    lines[1..].sort_unstable();
    assert_eq!(lines.join("\n") + "\n", expected);
    let now = NOW.to_string();
    let out = run_query("sum(rate(commits_total[1m]))", &now);
    assert_eq!(out, "SERIES  VALUE\n{}          6\n");
    assert_eq!(run_query("scalar(sum(commits_total)) / 7", &now), "171.429\n");
    assert_eq!(run_query("\"a text\"", &now), "a text\n");
    let (code, out, err) = run(tacho(&["nothing", "--url", &url, "--at", &now]));
    assert_eq!((code, &*err), (0, "note: no series named nothing exists in this time range\n"));
    assert!(out.contains("no series match at 2023-11-14T22:18:20"), "{out}");
    // 1 ms is a bound, so quantiles lie between it and the start of its bucket, 999,424 ns.
    let out = run_query("histogram_quantile(0.5, rate(wait_seconds[1m]))", &now);
    assert!(out.contains("0.000999712"), "{out}");
    assert!(run_query("wait_seconds", &now).contains("count 300, sum 0.3, p50 0.00"), "{out}");
    // Unix seconds and RFC 3339 give the same result.
    assert_eq!(
        run_query("sum(commits_total)", "2023-11-14T22:18:20Z"),
        run_query("sum(commits_total)", &now)
    );
}

#[test]
fn default_time_is_the_end_of_the_data() {
    // The data is years old, as in a directory served by `tacho open`.
    let fixture = Fixture::new(|builder| builder);
    let url = fixture.url();
    let run_query = |arguments: &[&str]| run(tacho(&[&["--url", &*url], arguments].concat()));
    let p99 = "histogram_quantile(0.99, rate(wait_seconds[30s]))";
    let (code, out, err) = run_query(&[p99]);
    assert_eq!((code, &*err), (0, ""), "{out}");
    assert!(out.contains("0.000999994"), "{out}");
    let (_, out, err) = run_query(&["commits_total", "--range", "1m"]);
    assert!(err.is_empty() && out.contains(" 600 ") && out.contains(" 61 "), "{out}{err}");
    // An empty result names the time at which the data ends.
    let (_, out, err) = run_query(&[p99, "--at", "2026-12-21T08:00:00Z"]);
    assert_eq!(err, "note: wait_seconds has no samples in this time range\n");
    assert!(out.contains("the data ends at 2023-11-14T22:18:20.000Z"), "{out}");
}

#[test]
fn ranges_are_shown_as_bars() {
    let fixture = Fixture::new(|builder| builder);
    let (url, now) = (fixture.url(), NOW.to_string());
    let run_query = |arguments: &[&str]| {
        let line = [&["rate(commits_total[30s])", "--url", &url, "--at", &now], arguments].concat();
        let (code, out, err) = run(tacho(&line));
        assert_eq!((code, &*err), (0, ""), "{out}");
        out
    };
    let out = run_query(&["--range", "4m", "--step", "30s"]);
    let lines: Vec<_> = out.lines().collect();
    assert!(lines[0].contains("FIRST") && lines[0].contains("POINTS"), "{out}");
    assert!(lines[1].contains("node=\"n1\"") && lines[1].contains(" 9  ▄▄▄▄▄▄▄▄▄"), "{out}");
    assert!(lines[2].contains("node=\"node 2\"") && lines[2].contains("  0 "), "{out}");
    assert!(lines[2].contains('▁') && lines[2].ends_with("████"), "{out}");
    // The default is 60 steps, which gives 61 points.
    assert!(run_query(&["--range", "1m"]).contains(" 61  "));
    let json = run_query(&["--range", "4m", "--step", "30s", "--json"]);
    let json: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["resultType"], "matrix");
    assert_eq!(json["result"][0]["values"].as_array().expect("values").len(), 9);
    assert_eq!(json["result"][0]["values"][8][0].as_f64(), Some(NOW as f64));
}

#[test]
fn results_can_be_json() {
    let fixture = Fixture::new(|builder| builder);
    let (url, now) = (fixture.url(), NOW.to_string());
    for (expression, kind) in [
        ("commits_total", "vector"),
        ("1/0", "scalar"),
        ("\"a\"", "string"),
        ("wait_seconds", "vector"),
    ] {
        let (code, out, _) = run(tacho(&[expression, "--url", &url, "--at", &now, "--json"]));
        assert_eq!(code, 0, "{out}");
        let json: Value = serde_json::from_str(&out).expect("JSON");
        assert_eq!(json["resultType"], kind, "{out}");
    }
    let (_, out, _) = run(tacho(&["commits_total", "--url", &url, "--at", &now, "--json"]));
    let json: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(json["result"][0]["value"][1], "600");
    assert_eq!(json["result"][0]["metric"]["__name__"], "commits_total");
}

#[test]
fn errors_suggest_a_fix() {
    let fixture = Fixture::new(|builder| builder);
    let url = fixture.url();
    let (code, out, err) = run(tacho(&["sum(rate(commits_total[5m])", "--url", &url]));
    assert_eq!((code, &*out), (1, ""), "{err}");
    assert!(
        err.contains("  sum(rate(commits_total[5m])\n                             ^\n"),
        "{err}"
    );
    let (code, _, err) = run(tacho(&[
        // This expression parses but cannot be evaluated, so its error has no caret.
        "label_replace(commits_total, \"\", \"\", \"\", \"\")",
        "--url",
        &url,
        "--at",
        &NOW.to_string(),
    ]));
    assert!(code == 1 && !err.contains('^') && err.len() > 10, "{err}");

    let unresponsive = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = unresponsive.local_addr().expect("its address");
    let (code, _, err) =
        run(tacho(&["up", "--url", &format!("http://{address}"), "--timeout", "300ms"]));
    assert!(code == 1 && err.contains("300ms") && err.contains("--timeout"), "{err}");
    let address = free_address();
    let (code, _, err) = run(tacho(&["up", "--url", &format!("http://{address}")]));
    assert!(code == 1 && err.contains(&address.to_string()) && err.contains("--url"), "{err}");

    let engine = Engine::builder().registry(&Registry::new()).start().expect("an engine");
    let plain = Listener::bind(&engine, "127.0.0.1:0").expect("a port");
    let (code, _, err) = run(tacho(&["up", "--url", &format!("http://{}", plain.local_addr())]));
    assert!(code == 1 && err.contains("history"), "{err}");
    assert!(!err.contains("panicked") && !err.contains("backtrace"), "{err}");
}

#[test]
fn a_wrong_command_line_is_a_usage_error() {
    for (arguments, word) in [
        (&[][..], "EXPR"),
        (&["up", "--url", "nowhere"], "http://"),
        (&["up", "--url", "http://user:password@a"], "--url"),
        (&["up", "--at", "yesterday"], "--at"),
        (&["up", "--at", "1e99"], "--at"),
        (&["up", "--range", "0s"], "--range"),
        (&["up", "--range", "200years"], "--range"),
        (&["up", "--step", "15s"], "--range"),
        (&["up", "--timeout", "soon"], "--timeout"),
    ] {
        let (code, out, err) = run(tacho(arguments));
        assert_eq!((code, &*out), (2, ""), "{arguments:?}: {err}");
        assert!(err.contains(word), "{arguments:?}: {err}");
    }
}

#[test]
fn a_token_authenticates_queries() {
    let fixture = Fixture::new(|builder| builder.bearer_token("s3cret"));
    let (url, now) = (fixture.url(), NOW.to_string());
    let line = ["sum(commits_total)", "--url", &url, "--at", &now];
    let (code, _, err) = run(tacho(&line));
    assert!(code == 1 && err.contains("--token-file") && err.contains("TACHO_TOKEN"), "{err}");
    let mut command = tacho(&line);
    command.env("TACHO_TOKEN", "s3cret");
    assert_eq!(run(command).0, 0);
    let folder = folder("query-token");
    let file = folder.join("token");
    std::fs::write(&file, "s3cret\n").expect("the file is written");
    let mut command = tacho(&line);
    command.arg("--token-file").arg(&file).env("TACHO_TOKEN", "another");
    assert_eq!(run(command).0, 0);
    let mut command = tacho(&line);
    command.arg("--token-file").arg(folder.join("none"));
    let (code, _, err) = run(command);
    assert!(code == 1 && err.contains("none") && !err.contains("s3cret"), "{err}");
    std::fs::remove_dir_all(&folder).expect("the folder is removed");
}

#[test]
fn queries_work_over_a_unix_socket() {
    let folder = folder("query-socket");
    let path = folder.join("t.sock");
    let bind = |builder: ListenerBuilder, engine: &Engine| {
        builder.bind_unix(engine, &path).expect("a socket")
    };
    let _fixture = Fixture::with_bind(|builder| builder, bind);
    let url = format!("unix:{}", path.display());
    let (code, out, err) =
        run(tacho(&["sum(commits_total)", "--url", &url, "--at", &NOW.to_string()]));
    assert!(code == 0 && out.contains("1200"), "{out}{err}");
    std::fs::remove_dir_all(&folder).expect("the folder is removed");
}
