//! `tacho config` and `tacho raft --config`: settings take effect, errors name the file, line and
//! key, and no output or response contains a secret.

use crate::common::command::interrupt;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use test_support::loopback::{free_address, wait};

/// A marker that occurs in every secret.
const SECRET: &str = "hunter2";

/// Builds a command from whitespace-separated arguments, followed by `file`.
fn tacho(line: &str, file: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    command.args(line.split_whitespace()).arg(file);
    command
}

/// Runs a command, asserts that it printed no secret, and returns its result and output.
fn run(mut command: Command) -> (Output, String) {
    let output = command.output().expect("the command runs");
    let printed = [&output.stdout[..], &output.stderr[..]].concat();
    let printed = String::from_utf8(printed).expect("text");
    assert!(!printed.contains(SECRET), "{printed}");
    (output, printed)
}

/// Starts a server that accepts every request. Returns its URL, and a channel that receives the
/// text of each request in lowercase.
fn server() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    let (requests, received) = mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            let (mut text, mut chunk) = (Vec::new(), [0; 4096]);
            let request_len = loop {
                let read = stream.read(&mut chunk).expect("a request");
                text.extend_from_slice(&chunk[..read]);
                let Some(end) = text.windows(4).position(|bytes| bytes == b"\r\n\r\n") else {
                    assert!(read > 0, "a request has a head");
                    continue;
                };
                let head = String::from_utf8_lossy(&text[..end]).to_ascii_lowercase();
                let body_len = head.lines().find_map(|line| line.strip_prefix("content-length: "));
                let body_len: usize = body_len.expect("a length").parse().expect("a number");
                break end + 4 + body_len;
            };
            while text.len() < request_len {
                let read = stream.read(&mut chunk).expect("a body");
                text.extend_from_slice(&chunk[..read]);
            }
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("the response is sent");
            // The test may already have dropped the receiver.
            let _ = requests.send(String::from_utf8_lossy(&text).to_ascii_lowercase());
        }
    });
    (url, received)
}

#[test]
fn check_validates_referenced_secrets_and_files() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tacho.toml");
    let password = folder.path().join("password");
    let text = format!(
        "[engine]\ninterval = \"2s\"\nlabels = {{ node = \"n1\" }}\n\
         [recording]\nsample_every = 16\nprecision = {{ \"raft_*\" = 1 }}\n\
         [listener]\nprefix = \"/internal\"\nbearer_tokens = [\"{SECRET}-token\"]\n\
         allow = [\"127.0.0.0/8\"]\n\
         [listener.users]\nann = {{ file = {password:?} }}\n\
         [targets.store]\ntype = \"victoria-metrics\"\nurl = \"http://store:8428?k={SECRET}\"\n\
         bearer_token = {{ env = \"TACHO_TEST_STORE_TOKEN\" }}\n"
    );
    std::fs::write(&file, &text).expect("the file is written");
    std::fs::write(&password, format!("{SECRET}\n")).expect("the file is written");
    let check = |environment: &[(&str, &str)]| {
        let mut command = tacho("config check", &file);
        command.envs(environment.iter().copied());
        run(command)
    };
    let token = ("TACHO_TEST_STORE_TOKEN", "hunter2-store");
    let (output, printed) = check(&[token]);
    assert!(output.status.success(), "{printed}");
    let expected_parts = [
        "tacho.toml is valid",
        "engine: a snapshot every 2s, node=\"n1\"",
        "recording: 2 significant figures, 1 for raft_*; 50000 series per family; sampled metrics record one event in 16",
        "listener: http://127.0.0.1:9464/internal/metrics; accepts the user ann, whose password is in the file",
        "accepts a token that is in the configuration; from 127.0.0.0/8",
        "push: the last flush takes at most 5s",
        "target store: victoria-metrics at http://store:8428?********, every 10s, token in the variable TACHO_TEST_STORE_TOKEN",
    ];
    for expected in expected_parts {
        assert!(printed.contains(expected), "{expected} in {printed}");
    }
    let (_, printed) = check(&[token, ("TACHOMETER_ENGINE_INTERVAL", "3s")]);
    assert!(printed.contains("a snapshot every 3s"), "{printed}");
    assert!(
        printed.contains("overridden by the environment: TACHOMETER_ENGINE_INTERVAL"),
        "{printed}"
    );

    let assert_fails = |environment: &[(&str, &str)], expected: &str| {
        let (output, printed) = check(environment);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        assert!(printed.contains(expected), "{expected} in {printed}");
        assert!(!printed.contains("is valid") && !printed.contains("panicked"), "{printed}");
    };
    assert_fails(
        &[],
        "tacho.toml, line 16, column 1: `targets.store.bearer_token`: cannot read the secret in the variable",
    );
    assert_fails(
        &[token, ("TACHOMETER_TARGETS_STORE_JOB", SECRET)],
        "the variable TACHOMETER_TARGETS_STORE_JOB",
    );
    assert_fails(
        &[token, ("TACHOMETER_LISTENER_USERS", SECRET)],
        "the variable TACHOMETER_LISTENER_USERS",
    );
    std::fs::remove_file(&password).expect("the file is there");
    assert_fails(
        &[token],
        "tacho.toml, line 12, column 1: `listener.users.ann`: cannot read the secret in the file",
    );
    std::fs::write(&password, "").expect("the file is written");
    assert_fails(&[token], "is empty");
    std::fs::write(&file, text.replace("[engine]", "[engine")).expect("the file is written");
    assert_fails(&[token], "tacho.toml, line 1");
    let text =
        format!("{text}[listener.tls]\ncertificate = \"/no/such.crt\"\nkey = \"/no/such.key\"\n");
    std::fs::write(&file, text).expect("the file is written");
    std::fs::write(&password, SECRET).expect("the file is written");
    assert_fails(
        &[token],
        "line 17, column 11: `listener.tls`: cannot read the TLS certificate /no/such.crt",
    );
}

#[test]
fn a_run_applies_its_configuration() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tacho.toml");
    let socket = folder.path().join("metrics.sock");
    let (url, requests) = server();
    let text = format!(
        "[engine]\ninterval = \"100ms\"\n\
         [recording]\nsample_every = 1\ndefault_precision = 1\n\
         [listener]\naddress = \"unix:{}\"\nprefix = \"/internal\"\nbearer_tokens = [\"{SECRET}-page\"]\n\
         [targets.store]\ntype = \"http\"\nurl = \"{url}/pages\"\nformat = \"text\"\ninterval = \"100ms\"\n\
         bearer_token = \"{SECRET}-store\"\n",
        socket.display()
    );
    std::fs::write(&file, text).expect("the file is written");
    let mut command = tacho("raft --clients 4 --log memory --for 90s --json --config", &file);
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().expect("the command runs");

    let request = requests.recv_timeout(Duration::from_secs(60)).expect("a push");
    let (head, _) = request.split_once("\r\n\r\n").expect("a head");
    assert!(head.starts_with("post /pages http/1.1"), "{head}");
    assert!(head.contains(&format!("authorization: bearer {SECRET}-store")), "{head}");
    let get = |path: &str, token: &str| {
        let mut stream =
            std::os::unix::net::UnixStream::connect(&socket).expect("the listener is running");
        let request = format!("GET {path} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("the request is sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("the response is read");
        assert!(!response.contains(SECRET), "{response}");
        response
    };
    assert!(get("/internal/metrics", "guess").starts_with("HTTP/1.1 401"));
    let token = format!("{SECRET}-page");
    wait(|| {
        let body = get("/internal/metrics", &token);
        let is_count_line = |line: &&str| line.starts_with("raft_commit_latency_seconds_count{");
        let has_commits = body.lines().filter(is_count_line).any(|line| !line.ends_with(" 0"));
        let has_push =
            body.contains("tachometer_push_sent_total{") && body.contains("target=\"store\"");
        if has_commits && has_push { Ok(()) } else { Err(body) }
    });
    assert!(get("/internal/stats", &token).contains("\"authentication\""));

    interrupt(&child);
    let output = child.wait_with_output().expect("the process exits");
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{err}");
    assert!(!out.contains(SECRET) && !err.contains(SECRET), "{out}{err}");
    assert!(
        err.contains(&format!("metrics at /internal/metrics on the socket {}", socket.display())),
        "{err}"
    );
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    let facts = summary["engine"].as_array().expect("facts");
    let pushed = facts.iter().find(|fact| fact["name"] == "pushed to store").expect("a target");
    assert!(pushed["value"].as_str().is_some_and(|value| value.ends_with(" sent")), "{pushed}");
    // With `sample_every = 1`, every write is timed, so the count covers all acknowledged writes.
    let rows = summary["distributions"].as_array().expect("rows");
    let commit =
        rows.iter().find(|row| row["name"] == "proposal to commit, sampled").expect("a row");
    assert!(commit["count"].as_u64() >= summary["acknowledged"].as_u64(), "{summary}");
    assert!(!socket.exists());
}

#[test]
fn listen_flag_keeps_the_configured_credentials() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tacho.toml");
    let text = format!("[listener]\nenabled = false\nbearer_tokens = [\"{SECRET}\"]\n");
    std::fs::write(&file, text).expect("the file is written");
    let address = free_address();
    let line = format!("raft --clients 4 --log memory --for 90s --listen {address} --config");
    let mut command = tacho(&line, &file);
    let command = command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().expect("the command runs");
    let mut stream =
        test_support::loopback::wait_for("the listener", || TcpStream::connect(address).ok());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the response is read");
    assert!(response.starts_with("HTTP/1.1 401"), "{response}");
    child.kill().expect("the process is running");
    child.wait().expect("the process exits");
}

#[test]
#[ignore = "slow"]
fn alerts_have_the_configured_external_labels() {
    for line in ["raft --clients 1 --log memory --for 90s", "fleet --interval 1s"] {
        let folder = tempfile::tempdir().expect("a folder");
        let rules = "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]";
        std::fs::write(folder.path().join("rules.yml"), rules).expect("the file is written");
        let (url, requests) = server();
        let text = format!(
            "[rules]\nfiles = ['rules.yml']\nexternal_labels = {{ region = 'north' }}\n\
             [notify.pager]\ntype = 'alertmanager'\nurls = ['{url}']\n"
        );
        let file = folder.path().join("tacho.toml");
        std::fs::write(&file, text).expect("the file is written");
        let mut command = tacho(&format!("{line} --listen off --config"), &file);
        let mut child = command.stdout(Stdio::null()).spawn().expect("the command runs");
        let request = requests.recv_timeout(Duration::from_secs(60));
        child.kill().expect("the process is running");
        child.wait().expect("the process exits");
        let request = request.expect("an alert");
        assert!(request.contains(r#""region":"north""#), "{line}: {request}");
    }
}

#[test]
fn an_invalid_process_wide_setting_is_reported_with_its_key_and_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tacho.toml");
    for (key, value) in [("peaks.window", "'0s'"), ("budget.memory", "1")] {
        std::fs::write(&file, format!("{key} = {value}")).expect("the file is written");
        let (output, printed) =
            run(tacho("raft --log memory --for 1s --listen off --config", &file));
        assert!(!output.status.success());
        assert!(printed.contains(key) && printed.contains("tacho.toml"), "{printed}");
    }
}
