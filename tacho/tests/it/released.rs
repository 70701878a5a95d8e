//! The commands, flags and archives of each release keep working: see `tests/released/README.md`.
//! A release is named by its commit hash, such as `018ab02`.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use clap::{Arg, Command, CommandFactory, Parser as _};
use serde_json::Value;
use tacho::cli::Cli;

use crate::common::command::{output, tacho};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released");

/// Appends a line for each command, each flag with its default, and each possible value.
fn describe(command: &Command, path: &str, lines: &mut Vec<String>) {
    lines.push(path.to_owned());
    for arg in command.get_arguments().filter(|arg| arg.get_id() != "help") {
        let line = format!("{path} {}", usage(arg));
        let default: Vec<_> =
            arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        let is_flag = !arg.get_action().takes_values();
        let default = if is_flag || default.is_empty() {
            String::new()
        } else {
            format!(" [{}]", default.join(" "))
        };
        lines.push(line.clone() + &default);
        let values = if is_flag { Vec::new() } else { arg.get_possible_values() };
        lines.extend(values.iter().map(|value| format!("{line}: {}", value.get_name())));
    }
    for command in command.get_subcommands().filter(|command| command.get_name() != "help") {
        describe(command, &format!("{path} {}", command.get_name()), lines);
    }
}

/// Formats an argument as in a usage line.
fn usage(arg: &Arg) -> String {
    let name = arg.get_long().map(|name| format!("--{name}"));
    if !arg.get_action().takes_values() {
        return name.unwrap_or_default();
    }
    let value = arg.get_value_names().map_or("VALUE", |names| names[0].as_str());
    let is_optional = arg.get_num_args().is_some_and(|count| count.min_values() == 0);
    let value = if is_optional { format!("[{value}]") } else { format!("<{value}>") };
    name.map_or(value.clone(), |name| format!("{name} {value}"))
}

/// Checks the file `list` in `tests/released`. Each command or flag in it must still exist, and
/// each example command line, which starts with `$`, must still parse.
fn assert_accepted(list: &str) {
    let list = std::fs::read_to_string(format!("{RELEASED}/{list}")).expect("a frozen list");
    let mut command = <Cli as CommandFactory>::command();
    command.build();
    let mut current = Vec::new();
    describe(&command, "tacho", &mut current);
    let is_missing = |line: &&str| match line.strip_prefix("$ ") {
        Some(line) => Cli::try_parse_from(line.split_whitespace()).is_err(),
        None => !current.iter().any(|current_line| current_line == line),
    };
    let missing: Vec<&str> = list.lines().filter(is_missing).collect();
    assert!(missing.is_empty(), "{missing:#?} are missing from:\n{}", current.join("\n"));
}

#[test]
fn commands_of_7d59e481_are_accepted() {
    assert_accepted("lists/commands.txt");
}

#[test]
fn commands_of_018ab02_are_accepted() {
    assert_accepted("018ab02/lists/commands.txt");
}

#[test]
fn commands_of_7362652c_are_accepted() {
    assert_accepted("7362652c/lists/commands.txt");
}

#[test]
fn commands_of_8fec224c_are_accepted() {
    assert_accepted("8fec224c/lists/commands.txt");
}

#[test]
fn commands_of_01cf7474_are_accepted() {
    assert_accepted("01cf7474/lists/commands.txt");
}

#[test]
fn commands_of_f51e27e1_are_accepted() {
    assert_accepted("f51e27e1/lists/commands.txt");
}

#[test]
fn commands_of_c2d01f54_are_accepted() {
    assert_accepted("c2d01f54/lists/commands.txt");
}

#[test]
fn commands_of_90aa8470_are_accepted() {
    assert_accepted("90aa8470/lists/commands.txt");
}

#[test]
fn released_alerts_are_generated() {
    let folder = tempfile::tempdir().expect("a folder");
    let (result, _, err) = output(tacho("generate rules --out").arg(folder.path()));
    assert!(result.status.success(), "{err}");
    let read = |path| std::fs::read_to_string(path).expect("text");
    let files = folder.path().read_dir().expect("a folder");
    let rules: String = files.map(|file| read(file.expect("a file").path())).collect();
    let list = ["01cf7474", "f51e27e1", "c2d01f54"]
        .map(|release| read(format!("{RELEASED}/{release}/lists/alerts.txt").into()))
        .concat();
    let missing: Vec<_> =
        list.lines().filter(|name| !rules.contains(&format!("alert: {name}\n"))).collect();
    assert!(missing.is_empty(), "{missing:?} are missing");
}

/// `01cf7474/programs/incident.rs` in `tests/released` describes the history.
#[test]
fn an_incident_recorded_by_01cf7474_is_diagnosed() {
    let history = format!("{RELEASED}/01cf7474/data/incident/history");
    let (result, out, err) = output(tacho("diagnose --json").arg(history));
    assert_eq!(result.status.code(), Some(1), "{out}{err}");
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(report["status"], "faulty", "{out}");
    assert_eq!(report["replicas"], 3, "{out}");
    assert_eq!(report["groups"], 1, "{out}");
    assert_eq!(report["faults"][0]["node"], "1", "{out}");
    assert_eq!(report["faults"][0]["cause"], "disk", "{out}");
}

/// `f51e27e1/programs/unserved.rs` in `tests/released` describes the history.
#[test]
fn failed_requests_recorded_by_f51e27e1_are_a_fault() {
    let history = format!("{RELEASED}/f51e27e1/data/unserved/history");
    let (result, out, err) = output(tacho("diagnose --json").arg(history));
    assert_eq!(result.status.code(), Some(1), "{out}{err}");
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(report["status"], "faulty", "{out}");
}

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // An error means that the child has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn an_archive_packed_by_018ab02_opens() {
    assert_archive_opens("018ab02");
}

#[test]
fn an_archive_packed_by_7362652c_opens() {
    assert_archive_opens("7362652c");
}

#[test]
fn an_archive_packed_by_8fec224c_opens() {
    assert_archive_opens("8fec224c");
}

#[test]
fn an_archive_packed_by_041370af_opens() {
    assert_archive_opens("041370af");
}

#[test]
fn an_archive_packed_by_01cf7474_opens() {
    assert_archive_opens("01cf7474");
}

#[test]
fn an_archive_packed_by_f51e27e1_opens() {
    assert_archive_opens("f51e27e1");
}

#[test]
fn an_archive_packed_by_c2d01f54_opens() {
    assert_archive_opens("c2d01f54");
}

#[test]
fn an_archive_packed_by_90aa8470_opens() {
    assert_archive_opens("90aa8470");
}

/// Opens the archive that `release` packed, and queries it. `programs/files.rs` in `tests/released`
/// describes its contents.
fn assert_archive_opens(release: &str) {
    let mut command = tacho("open --listen 127.0.0.1:0 --rules off");
    command.arg(format!("{RELEASED}/{release}/data/history.tar.gz"));
    let mut open = KillOnDrop(command.stderr(Stdio::piped()).spawn().expect("tacho starts"));
    let mut lines = BufReader::new(open.0.stderr.take().expect("a pipe")).lines();
    let mut log = String::new();
    let url = loop {
        let line = lines.next().unwrap_or_else(|| panic!("tacho exited:\n{log}")).expect("text");
        if let Some(start) = line.find("http://") {
            break line[start..].trim_end_matches('/').to_owned();
        }
        log += &format!("{line}\n");
    };

    let value = |query: &str, second: u64| {
        let request = ureq::get(format!("{url}/api/v1/query")).query("query", query);
        let response = request.query("time", (1_700_000_000 + second).to_string()).call();
        let body = response.expect("a response").body_mut().read_to_string().expect("text");
        let body: Value = serde_json::from_str(&body).expect("JSON");
        body["data"]["result"][0]["value"][1].clone()
    };
    // Three processes wrote the history in turn. Their last snapshots were taken 90, 7,510 and
    // 7,645 seconds after the Unix time 1,700,000,000.
    assert_eq!(value("level{node='n1'}", 90), "900");
    assert_eq!(value("level{node='n1'}", 7_510), "3100");
    assert_eq!(value("level{node='n1'}", 7_645), "450");
    assert_eq!(value("work_total", 7_645), "1035");
    assert_eq!(value("histogram_count(commit_latency_seconds)", 7_645), "1035");
    assert_eq!(value("sent_bytes_total{peer='always'}", 7_645), "4500");
}
