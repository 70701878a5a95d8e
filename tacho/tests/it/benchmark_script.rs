//! Tests that `benches/run` measures only on an idle machine.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use crate::common::command::output;

/// Runs a copy of the script for the results `history` and `scrapes`, with mock benchmarks. In each of
/// its sleeps, the CPUs are idle for the next of `idle_percents`, and then for none of the time.
/// Returns its exit code, its errors, and the results that it wrote.
fn measure(idle_percents: &[u32]) -> (Option<i32>, String, Vec<String>) {
    let folder = tempfile::tempdir().expect("a folder");
    let binaries = folder.path().join("benchmark-binaries");
    fs::create_dir(&binaries).expect("a folder");
    fs::write(binaries.join("build.txt"), "").expect("a file");
    for name in ["history", "scrapes"] {
        // Without input, the shell exits at once.
        symlink("/bin/bash", binaries.join(name)).expect("a link");
    }
    // The machine has been idle for a long time. Each sleep removes one line.
    let (mut busy, mut idle, mut lines) = (0, 1_000_000, String::new());
    for percent in idle_percents.iter().chain(&[0; 30]) {
        lines += &format!("cpu  {busy} 0 0 {idle} 0 0 0 0 0 0\n");
        (busy, idle) = (busy + 100 - percent, idle + percent);
    }
    fs::write(folder.path().join("stat"), lines).expect("a file");
    let script = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../benches/run"));
    let script = script.expect("the script").replace("/proc/stat", "stat");

    fs::create_dir(folder.path().join("benches")).expect("a folder");
    let mut command = Command::new("bash");
    command.arg("-c").arg(format!("sleep() {{ sed -i 1d stat; }}\n{script}"));
    command.args(["benches/run", "measure", "history", "scrapes"]).current_dir(&folder);
    command.env("CARGO_TARGET_DIR", ".").stdin(Stdio::null());
    let (output, _, err) = output(command);
    let read = |name| fs::read_to_string(folder.path().join("benches/results").join(name)).ok();
    (
        output.status.code(),
        err,
        ["history.txt", "scrapes.txt"].into_iter().filter_map(read).collect(),
    )
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn each_result_waits_for_an_idle_machine_or_is_refused() {
    let (code, err, results) = measure(&[0, 89, 97, 50, 90]);
    assert_eq!((code, results.len()), (Some(0), 2), "{err}");
    assert!(results[0].contains("idle before the run: 97 %"), "{results:?}");
    assert!(results[1].contains("idle before the run: 90 %"), "{results:?}");

    let (code, err, results) = measure(&[100]);
    assert_eq!((code, results.len()), (Some(1), 1), "{err}");
    assert!(
        err.contains("are 0 % idle") && err.ends_with("benches/run measure scrapes\n"),
        "{err}"
    );

    let (code, err, results) = measure(&[50; 10]);
    assert_eq!((code, results.len()), (Some(1), 0), "{err}");
    assert!(err.contains("are 50 % idle") && err.ends_with("measure history scrapes\n"), "{err}");
}
