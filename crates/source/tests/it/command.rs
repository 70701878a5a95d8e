//! Tests of `CommandSource`: output, failures and timeouts.

use std::fs;
use std::path::Path;
use std::time::Duration;
use tachometer::source::{
    CommandSource, Mapping, MetricMapping, PollLimits, Sample, SampleKind, Samples, Source,
    SourceError,
};
use test_support::loopback::wait_until;

/// Returns the default limits with the timeout `time`.
fn limits(time: Duration) -> PollLimits {
    let mut limits = PollLimits::default();
    limits.time = time;
    limits
}

/// Returns a source that runs the script `text` through `/bin/sh`. A `CommandSource` uses no shell
/// by itself.
fn script(text: &str) -> CommandSource {
    CommandSource::new("script", "/bin/sh", ["-c", text]).unwrap()
}

fn poll(text: &str, time: Duration) -> Result<Samples, SourceError> {
    script(text).poll(&limits(time))
}

const LONG_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn parses_command_output() {
    let text = "echo talking >&2; echo '# TYPE a gauge'; echo 'a{b=\"c\"} 2'";
    let samples = poll(text, LONG_TIMEOUT).unwrap();
    assert_eq!(samples.families[0].kind, SampleKind::Gauge);
    assert_eq!(samples.get("a", &[("b", "c")]).and_then(Sample::as_number), Some(2.0));
    let mapping = Mapping::new([MetricMapping::new("a", SampleKind::Gauge, "x.y")]).unwrap();
    let mut json = script("echo '{\"x\":{\"y\":3}}'").mapping(mapping);
    let samples = json.poll(&limits(LONG_TIMEOUT)).unwrap();
    assert_eq!(samples.get("a", &[]).and_then(Sample::as_number), Some(3.0));
    // Arguments are passed without expansion.
    let mut echo = CommandSource::new("echo", "/bin/echo", ["a{b=\"$HOME *\"}", "1"]).unwrap();
    assert!(echo.poll(&limits(LONG_TIMEOUT)).unwrap().get("a", &[("b", "$HOME *")]).is_some());
    // Writing more to stderr than a pipe holds does not block the command.
    assert!(poll("head -c 300000 /dev/zero >&2; echo 'a 1'", LONG_TIMEOUT).is_ok());
}

#[test]
fn errors_describe_the_failure() {
    let error_of = |text| poll(text, LONG_TIMEOUT).unwrap_err();
    let error = error_of("echo 'a 1'; echo first >&2; echo no such disk >&2; exit 3");
    let message = error.to_string();
    assert!(message.contains("3") && message.ends_with(": no such disk"), "{message}");
    assert_eq!(error.reason(), "failed");
    assert!(error_of("kill -9 $$").to_string().contains("signal: 9"));
    let error = error_of("echo; echo 'b c'");
    assert!(matches!(error, SourceError::Malformed { line: Some(2), .. }), "{error}");
    let mut limits = limits(LONG_TIMEOUT);
    limits.bytes = 100_000;
    let error = script("cat /dev/zero").poll(&limits).unwrap_err();
    assert_eq!(error, SourceError::TooLarge { limit: 100_000 });
    let no_arguments: [&str; 0] = [];
    let mut missing = CommandSource::new("missing", "/no/such/program", no_arguments).unwrap();
    let error = missing.poll(&limits).unwrap_err();
    assert!(
        matches!(&error, SourceError::Unreachable { reason } if reason.contains("/no/such")),
        "{error}"
    );
    let mut line = CommandSource::new("line", "/bin/echo -p hunter2", no_arguments).unwrap();
    let error = line.poll(&limits).unwrap_err().to_string();
    assert!(error.starts_with("/bin/echo… cannot be run"), "{error}");
    for relative in ["", "echo", "./echo"] {
        let error = CommandSource::new("r", relative, no_arguments).unwrap_err().to_string();
        assert!(error.contains("absolute"), "{error}");
    }
}

#[test]
fn what_a_failing_command_prints_is_only_logged() {
    use tachometer_engine::runtime::EngineExt as _;
    let stderr = test_support::process::isolated_stderr(|| {
        for (text, problem) in [
            ("echo postgres://u:hunter2@db >&2; exit 2", "the command ended with exit status: 2"),
            ("echo 'password hunter2'", "line 1 is invalid"),
        ] {
            let fixture = crate::Fixture::with_own_metrics();
            fixture.add(script(text));
            fixture.sources.poll_all();
            fixture.engine.refresh();
            let exposition = fixture.exposition();
            assert!(exposition.contains(&format!("problem=\"{problem}\"")), "{exposition}");
            assert!(!exposition.contains("hunter2"), "{exposition}");
            let degradation = fixture.engine.handle().degradations().remove(0);
            assert_eq!(degradation.what, format!("source \"script\": {problem}; see the log"));
        }
    });
    let Some(stderr) = stderr else { return };
    assert!(stderr.contains("exit status: 2: postgres://u:hunter2@db"), "{stderr}");
    assert!(stderr.contains("line 1: expected a number, found \"hunter2\""), "{stderr}");
}

#[test]
fn ignoring_sigchld_is_not_reported_as_a_timeout() {
    test_support::run_isolated(|| {
        // SAFETY: no handler is installed.
        unsafe { libc::signal(libc::SIGCHLD, libc::SIG_IGN) };
        let error = poll("echo 'a 1'", LONG_TIMEOUT).unwrap_err();
        assert_eq!(error.reason(), "failed", "{error}");
        assert!(error.to_string().contains("must not ignore SIGCHLD"), "{error}");
    });
}

/// Waits until the `sleep` whose ID is in `file` has exited, and removes the file.
fn wait_for_end_of_sleep(file: &Path) {
    let sleep_pid = fs::read_to_string(file).unwrap().trim().to_owned();
    // The process has exited if it is missing, if it is a zombie (state `Z`), or if another program
    // has reused its ID.
    wait_until("the background process to exit", || {
        let stat = fs::read_to_string(format!("/proc/{sleep_pid}/stat"));
        stat.map_or(true, |stat| stat.contains(") Z ") || !stat.contains("(sleep)"))
    });
    fs::remove_file(file).unwrap();
}

#[test]
fn run_command_ends_at_the_exit_and_kills_what_is_left() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = folder.join(format!("run-command-{}", std::process::id()));
    let text = format!("sleep 3600 & echo $! > {}; echo no leader >&2; exit 3", file.display());
    let error = tachometer_source::run_command(&mut script(&text), LONG_TIMEOUT, None).unwrap_err();
    assert!(error.to_string().ends_with("3: no leader"), "{error}");
    wait_for_end_of_sleep(&file);
}

#[test]
fn run_command_finds_the_expected_text_anywhere_in_the_output() {
    let run = |text| tachometer_source::run_command(&mut script(text), LONG_TIMEOUT, Some("café"));
    for text in [
        "echo un café",
        // The first read ends within a character.
        r"printf '\377caf\303'; sleep 0.1; printf '\251'",
        "head -c 3000000 /dev/zero; echo café",
        "echo café; head -c 3000000 /dev/zero",
    ] {
        assert_eq!(run(text), Ok(()), "{text}");
    }
    for text in ["true", "echo hunter2", "echo café >&2", "printf caf; sleep 0.1; echo fé"] {
        let expected = "the command exited with 0, but its standard output lacks `expected_text`";
        assert_eq!(run(text).unwrap_err().to_string(), expected, "{text}");
    }
    assert!(run("echo café; exit 3").unwrap_err().to_string().ends_with(": 3"));
}

#[test]
fn timeout_kills_the_process_group() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = folder.join(format!("command-{}", std::process::id()));
    // The script starts a background process, and writes that process's ID to `file`.
    let text = format!("sleep 3600 & echo $! > {0}.part; mv {0}.part {0}; wait", file.display());
    // The timeout leaves the script time to write the file.
    let error = poll(&text, Duration::from_secs(3)).unwrap_err();
    assert_eq!(error, SourceError::TimedOut { limit: Duration::from_secs(3) });
    wait_for_end_of_sleep(&file);
    // The first command closes stdout but keeps running. The second exits, but its child keeps
    // stdout open.
    for text in ["exec >&-; sleep 3600", "(sleep 3600 &)"] {
        let error = poll(text, Duration::from_millis(300)).unwrap_err();
        assert!(matches!(error, SourceError::TimedOut { .. }), "{text}: {error}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_command_does_not_inherit_the_blocked_signals_of_its_thread() {
    // A shell may reset the mask itself, so run `sed` directly and let it read its own mask.
    let arguments = ["-n", r#"s/^SigBlk:\s*\(.*\)/blocked{mask="\1"} 1/p"#, "/proc/self/status"];
    let mut source = CommandSource::new("mask", "/bin/sed", arguments).unwrap();
    let poll = move || source.poll(&limits(LONG_TIMEOUT)).unwrap();
    // `spawn_thread` blocks asynchronous signals on the new thread.
    let samples = tachometer_engine::runtime::spawn_thread("poll", poll).unwrap().join().unwrap();
    assert!(samples.get("blocked", &[("mask", "0000000000000000")]).is_some(), "{samples:?}");
}
