//! The limits of a process's control group, and the time for which the process did not run.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tachometer::{Engine, Registry, facade::process};
use test_support::loopback::{NEVER, wait_until};
use test_support::process::{current_test_command, signal};
use test_support::{manual_engine, run_isolated};

const PAUSED: &str = "process_paused_seconds_total";

/// Returns the throttled nanoseconds and the memory limit of a process whose `cgroup` file is
/// `groups`. `files` are relative to its `/sys/fs/cgroup`.
fn read_cgroup(groups: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<f64>) {
    let name = format!("cgroup-{}", std::process::id());
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let mount = directory.join("root/sys/fs/cgroup");
    fs::create_dir_all(&mount).unwrap();
    fs::write(directory.join("cgroup"), groups).unwrap();
    for (path, text) in files {
        fs::create_dir_all(mount.join(path).parent().unwrap()).unwrap();
        fs::write(mount.join(path), text).unwrap();
    }
    let registry = Registry::new();
    process::register_at(&registry, &directory).unwrap();
    let now = manual_engine(&registry).refresh();
    fs::remove_dir_all(&directory).unwrap();
    assert!(now.counter(PAUSED).is_err(), "another process's pauses are unknown");
    (
        now.counter("process_cgroup_cpu_throttled_seconds_total").ok(),
        now.gauge("process_cgroup_memory_limit_bytes").ok(),
    )
}

#[test]
fn throttling_and_the_memory_limit_include_the_enclosing_groups() {
    let version_2 = [
        ("pod/app/cpu.stat", "usage_usec 9\nnr_throttled 3\nthrottled_usec 1500\n"),
        ("pod/app/memory.max", "max\n"),
        ("pod/cpu.stat", "throttled_usec 500\n"),
        ("pod/memory.max", "1024\n"),
        ("pod/other/cpu.stat", "throttled_usec 70000\n"),
        ("pod/other/memory.max", "1\n"),
        ("cpu.stat", "usage_usec 9\n"),
        ("memory.max", "4096\n"),
    ];
    assert_eq!(read_cgroup("0::/pod/app\n", &version_2), (Some(2_000_000), Some(1024.0)));

    // In a namespace, the process's group is the root.
    let root = [("cpu.stat", "throttled_usec 7\n"), ("memory.max", "max\n")];
    assert_eq!(read_cgroup("0::/\n", &root), (Some(7_000), Some(f64::INFINITY)));
    // The root's limits do not apply to a process outside the namespace.
    assert_eq!(read_cgroup("0::/../other\n", &root), (None, None));

    let groups = "5:cpuset:/x\n4:cpu,cpuacct:/docker/a\n3:memory:/docker/a\n0::/\n";
    let version_1 = [
        ("cpu/docker/a/cpu.stat", "nr_throttled 3\nthrottled_time 1500\n"),
        ("memory/docker/a/memory.limit_in_bytes", "2048\n"),
        ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
    ];
    assert_eq!(read_cgroup(groups, &version_1), (Some(1_500), Some(2048.0)));
    // A container without a namespace has its own group mounted at the root.
    let mounted = [("cpu/cpu.stat", "throttled_time 9\n"), version_1[2]];
    assert_eq!(read_cgroup(groups, &mounted), (Some(9), Some(f64::INFINITY)));

    let malformed = [("cpu.stat", "throttled_usec x\n"), ("memory.max", "\n")];
    assert_eq!(read_cgroup("nonsense\n0::/\n", &malformed), (None, None));
}

#[test]
fn the_first_snapshot_after_a_stop_has_the_pause_but_not_the_time_between_snapshots() {
    const CHILD: &str = "TEST_PAUSED_CHILD";
    const STOP: Duration = Duration::from_millis(1_500);
    if std::env::var_os(CHILD).is_some() {
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let engine = Engine::builder().registry(&registry).interval(NEVER).start().unwrap();
        for _ in std::io::stdin().lines() {
            println!("\npaused {}", engine.refresh().counter(PAUSED).unwrap());
        }
        return;
    }
    let mut command = current_test_command();
    command.env(CHILD, "1").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut read_paused = || {
        let nanos = lines.find_map(|line| line.unwrap().strip_prefix("paused ")?.parse().ok());
        Duration::from_nanos(nanos.expect("the child reports its pauses"))
    };
    let started = Instant::now();
    writeln!(input).unwrap();
    let before = read_paused();

    // The child runs for this time, but takes no snapshot.
    std::thread::sleep(STOP);
    signal(&child, libc::SIGSTOP);
    wait_until("every thread of the child to stop", || {
        let mut tasks = fs::read_dir(format!("/proc/{}/task", child.id())).unwrap();
        tasks.all(|task| {
            let stat = fs::read_to_string(task.unwrap().path().join("stat"));
            stat.is_ok_and(|stat| stat.contains(") T "))
        })
    });
    // The request is already waiting when the child continues.
    writeln!(input).unwrap();
    std::thread::sleep(STOP);
    signal(&child, libc::SIGCONT);
    let paused = read_paused() - before;
    // A pause is measured to within 100 ms.
    let expected = STOP - Duration::from_millis(100)..started.elapsed() - STOP / 2;
    drop(input);
    child.wait().unwrap();
    assert!(expected.contains(&paused), "{paused:?} is not in {expected:?}");
}

#[test]
fn pauses_are_watched_only_while_an_engine_runs() {
    run_isolated(|| {
        let is_watching = || {
            let tasks = fs::read_dir("/proc/self/task").unwrap();
            let mut names =
                tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("comm")).ok());
            // Linux truncates names to 15 bytes.
            names.any(|name| name.trim() == "tachometer-paus")
        };
        let registry = Registry::new();
        process::register(&registry).unwrap();
        for _ in 0..2 {
            wait_until("no thread watches", || !is_watching());
            let engine = manual_engine(&registry);
            assert!(engine.refresh().counter(PAUSED).is_ok());
            wait_until("a thread watches", is_watching);
            engine.stop();
        }
    });
}
