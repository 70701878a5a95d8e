//! Tests `tacho` with hostile inputs (expansion bombs, control characters, byte order marks) and
//! with failing writes.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use flate2::{Compression, write::GzEncoder};
use serde_json::{Value, json};
use tachometer::testing::artifact::Artifact;
use tempfile::tempdir;

/// Text with a terminal escape sequence, other control characters, and a right-to-left override.
const HOSTILE: &str = "a\x1b[2J\u{9b}\x7f\u{202e}\r\nb";
/// [`HOSTILE`] as `tacho` must print it.
const ESCAPED: &str = r"a\u001b[2J\u009b\u007f\u202e\r\nb";

/// Runs `tacho` in `directory` after the shell commands `setup`. Returns the exit code, and
/// standard output and error together.
fn run_after(setup: &str, directory: &Path, line: &str) -> (Option<i32>, String) {
    let script = format!("{setup}\nexec \"$0\" {line} 2>&1");
    let mut shell = Command::new("sh");
    let output = shell
        .args(["-c", &script, env!("CARGO_BIN_EXE_tacho")])
        .current_dir(directory)
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

fn run_ok(directory: &Path, line: &str) -> String {
    let (code, text) = run_after("", directory, line);
    assert_eq!(code, Some(0), "{line}: {text}");
    text
}

/// Asserts that the command fails with `reason` when limited to 512 MiB of address space.
fn assert_refused(directory: &Path, line: &str, reason: &str) {
    let (code, text) = run_after("ulimit -v 524288", directory, line);
    assert!(code == Some(1) && text.contains(reason), "{line}: {code:?} {text:.500}");
}

fn assert_no_controls(text: &str) {
    let is_raw = |c: char| c.is_control() && c != '\n' || c == '\u{202e}';
    assert!(!text.contains(is_raw), "{text:?}");
}

/// Returns the sorted names of the files in `directory`.
fn names(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Serves what `respond` returns for each request line, until the process ends. Returns the URL.
pub fn server(respond: impl Fn(&str) -> (u16, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().map(Result::unwrap) {
            let mut reader = BufReader::new(&stream);
            let lines = (&mut reader).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| {
                line.to_lowercase().strip_prefix("content-length: ")?.parse().ok()
            });
            reader.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            let (status, body) = respond(&head[0]);
            let head = format!(
                "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            let _ = (&stream).write_all((head + &body).as_bytes());
        }
    });
    url
}

#[test]
#[ignore = "slow"]
fn files_that_expand_are_refused_within_bounded_memory() {
    let directory = tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
    let rule =
        format!("  - &r {{alert: A, expr: up, annotations: {{s: {}}}}}\n", "x".repeat(500_000));
    // 8,000 YAML aliases of a 500 kB rule would expand to 4 GB.
    write("r.yml", &format!("groups:\n- name: g\n  rules:\n{rule}{}", "  - *r\n".repeat(8_000)));
    write("c.toml", "[rules]\nfiles = [\"r.yml\"]\n");
    assert_refused(directory.path(), "config check c.toml", "the file expands to more than");
    write("a.json", &format!("{{\"x\":[{}0]}}", "{\"a\":0},".repeat(2_000_000)));
    assert_refused(directory.path(), "artifact show a.json", "the field \"format\" is missing");
}

#[test]
fn endless_files_are_refused() {
    let directory = tempdir().unwrap();
    for config in [
        "[rules]\nfiles = [\"/dev/zero\"]",
        "[history]\nbackend = \"http://127.0.0.1:1\"\nbackend_token = { file = \"/dev/zero\" }",
        "[listener]\naddress = \"127.0.0.1:0\"\n[listener.tls]\ncertificate = \"/dev/zero\"\nkey = \"/dev/zero\"",
    ] {
        fs::write(directory.path().join("c.toml"), config).unwrap();
        assert_refused(directory.path(), "config check c.toml", "the file is larger than");
    }
    assert_refused(directory.path(), "config check /dev/zero", "the file is longer than");
    assert_refused(directory.path(), "artifact show /dev/zero", "the file is too large");
}

#[test]
fn archives_that_expand_are_refused_before_they_are_unpacked() {
    let directory = tempdir().unwrap();
    for (kind, reason) in [
        (tar::EntryType::Regular, "unpacks to more than 2147483648 bytes"),
        (tar::EntryType::GNULongName, "header is larger than 1048576 bytes"),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_path("1.history").unwrap();
        header.set_entry_type(kind);
        header.set_size(4 << 30);
        header.set_cksum();
        let mut archive = GzEncoder::new(Vec::new(), Compression::fast());
        archive.write_all(header.as_bytes()).unwrap();
        archive.write_all(&vec![b'a'; 2 << 20]).unwrap();
        fs::write(directory.path().join("a.tgz"), archive.finish().unwrap()).unwrap();
        assert_refused(directory.path(), "open a.tgz --listen off", reason);
    }
}

#[test]
#[ignore = "slow"]
fn responses_that_expand_are_refused_within_bounded_memory() {
    let filler = "{\"a\":0},".repeat(2_000_000);
    let url = server(move |_| {
        (
            200,
            format!(
                r#"{{"status":"success","data":{{"resultType":"vector","result":[{{"x":[{filler}0]}}]}}}}"#
            ),
        )
    });
    assert_refused(Path::new("."), &format!("query up --url {url}"), "missing field `metric`");
    let url = server(|_| (200, format!(r#"{{"data":[{}0]}}"#, "0,".repeat(1 << 20))));
    assert_refused(Path::new("."), &format!("top --once {url}"), "JSON values, but the limit is");
}

#[test]
fn artifacts_are_shown_with_control_characters_escaped() {
    let directory = tempdir().unwrap();
    let builder = Artifact::builder(HOSTILE).run_id(HOSTILE).fact(HOSTILE, HOSTILE);
    let artifact = builder.create(directory.path().join("a.json")).unwrap();
    artifact.event(HOSTILE, HOSTILE);
    artifact.fail(HOSTILE).unwrap();
    // `count` is the number of hostile texts that the command prints. `diff` prints no events, but
    // prints each run's name, ID, error and fact value separately.
    for (line, count) in [("artifact show a.json", 7), ("artifact diff --all a.json a.json", 9)] {
        let text = run_ok(directory.path(), line);
        assert_no_controls(&text);
        assert_eq!(text.matches(ESCAPED).count(), count, "{text}");
    }
}

#[test]
fn responses_are_shown_escaped_and_json_keeps_their_text() {
    let metric = json!({"__name__": HOSTILE, HOSTILE: "v"});
    let data = json!({"resultType": "vector", "result": [{"metric": metric, "value": [1, "2"]}]});
    let body = json!({"status": "success", "data": data}).to_string();
    let url = server(move |_| (200, body.clone()));
    let text = run_ok(Path::new("."), &format!("query up --url {url}"));
    assert!(text.contains(&format!("{ESCAPED}{{{ESCAPED}=\"v\"}}")), "{text}");
    let text = run_ok(Path::new("."), &format!("query up --json --url {url}"));
    assert_no_controls(&text);
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["result"][0]["metric"], metric);

    let error = json!({"status": "error", "errorType": "execution", "error": HOSTILE});
    let url = server(move |_| (422, error.to_string()));
    assert_refused(Path::new("."), &format!("query up --url {url}"), ESCAPED);
}

#[test]
fn top_shows_no_control_characters() {
    let labels = json!({"alertname": HOSTILE, "severity": "critical"});
    let alert = json!({"labels": labels, "annotations": {"summary": HOSTILE}, "state": "firing"});
    let url = server(move |request| match request {
        _ if request.contains("/alerts") => (200, json!({"data": {"alerts": [alert]}}).to_string()),
        _ => (
            200,
            json!({"data": [{"title": HOSTILE, "sections": [{"title": "", "panels": []}]}]})
                .to_string(),
        ),
    });
    let text = run_ok(Path::new("."), &format!("top --once {url}"));
    assert_no_controls(&text);
    assert!(text.contains("a[2J"), "{text}");
}

#[test]
fn alerts_of_a_run_are_printed_with_control_characters_escaped() {
    let directory = tempdir().unwrap();
    let rule =
        r#"{alert: A, expr: vector(1), annotations: {summary: "a\e[2J\x9b\x7f\u202e\r\nb"}}"#;
    fs::write(directory.path().join("r.yml"), format!("groups: [{{name: g, rules: [{rule}]}}]"))
        .unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tacho"));
    command.args("raft --log memory --rate 10 --for 2m --listen off --rules r.yml".split(' '));
    let mut run =
        command.current_dir(&directory).stderr(std::process::Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(run.stderr.take().unwrap()).lines().map(Result::unwrap);
    let alert = lines.find(|line| line.contains("alert firing"));
    run.kill().unwrap();
    run.wait().unwrap();
    assert!(alert.as_ref().is_some_and(|line| line.ends_with(ESCAPED)), "{alert:?}");
}

#[test]
fn errors_show_file_contents_escaped() {
    let directory = tempdir().unwrap();
    fs::write(directory.path().join("c.toml"), "[rules]\nfiles = [\"r.yml\"]").unwrap();
    fs::write(directory.path().join("r.yml"), "\u{feff}x: 1 # \u{202e}\u{9b}2J\r\n").unwrap();
    let (code, text) = run_after("", directory.path(), "config check c.toml");
    assert_no_controls(&text);
    assert!(code == Some(1) && text.contains("\n  x: 1 # \\u202e\\u009b2J\n  ^\n"), "{text}");
}

#[test]
fn an_artifact_with_a_byte_order_mark_is_read_and_replaced() {
    let directory = tempdir().unwrap();
    let path = directory.path().join("a.json");
    Artifact::builder("first").create(&path).unwrap().pass().unwrap();
    let expected = run_ok(directory.path(), "artifact show a.json");
    let windows = format!("\u{feff}{}", fs::read_to_string(&path).unwrap().replace('\n', "\r\n"));
    fs::write(&path, windows).unwrap();
    assert_eq!(run_ok(directory.path(), "artifact show a.json"), expected);
    Artifact::builder("second").create(&path).unwrap().pass().unwrap();
    assert!(run_ok(directory.path(), "artifact show a.json").starts_with("second: passed\n"));
}

/// Makes every write to a file fail.
const DISK_FULL: &str = "trap '' XFSZ; ulimit -f 0";

#[test]
fn a_failed_pack_leaves_nothing_and_can_be_retried() {
    let directory = tempdir().unwrap();
    let (directory, line) = (directory.path(), "artifact pack history out.tgz");
    assert_eq!(run_after("", directory, line).0, Some(1));
    assert_eq!(names(directory), [""; 0]);
    fs::create_dir(directory.join("history")).unwrap();
    fs::write(directory.join("history/1.history"), "segment").unwrap();
    assert_eq!(run_after(DISK_FULL, directory, line).0, Some(1));
    assert_eq!(names(directory), ["history"]);
    assert!(run_ok(directory, line).starts_with("out.tgz: 1 segments"));
    assert_eq!(names(directory), ["history", "out.tgz"]);
    fs::write(directory.join("out.tgz"), "mine").unwrap();
    assert_refused(directory, line, "File exists");
    assert_eq!(fs::read_to_string(directory.join("out.tgz")).unwrap(), "mine");
}

#[test]
fn a_failed_generate_keeps_the_old_files() {
    let directory = tempdir().unwrap();
    let (directory, line) = (directory.path(), "generate rules --bundle raft --out .");
    fs::write(directory.join("raft.yml"), "old").unwrap();
    assert_eq!(run_after(DISK_FULL, directory, line).0, Some(1));
    assert_eq!(names(directory), ["raft.yml"]);
    assert_eq!(fs::read_to_string(directory.join("raft.yml")).unwrap(), "old");
    run_ok(directory, line);
    assert!(fs::read_to_string(directory.join("raft.yml")).unwrap().contains("RaftNoLeader"));
}

#[test]
fn a_soak_that_cannot_write_its_artifact_leaves_nothing() {
    let directory = tempdir().unwrap();
    let line = "soak --workload record --for 1s --artifact a.json";
    let (code, text) = run_after(DISK_FULL, directory.path(), line);
    assert!(code == Some(1) && text.contains("write the artifact"), "{text}");
    assert_eq!(names(directory.path()), [""; 0]);
}

#[test]
fn a_very_long_label_does_not_widen_the_other_rows() {
    let series = |label: &str| json!({"metric": {"l": label}, "value": [1, "2"]});
    let data =
        json!({"resultType": "vector", "result": [series(&"x".repeat(70_000)), series("y")]});
    let url = server(move |_| (200, json!({"status": "success", "data": data}).to_string()));
    let text = run_ok(Path::new("."), &format!("query up --url {url}"));
    // The first column is padded to at most 512 characters.
    assert_eq!(text.lines().last(), Some(&*format!("{:512}      2", "{l=\"y\"}")));
}
