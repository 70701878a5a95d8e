//! The limits of a process's control group, and the time for which the process did not run.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};
use tachometer::{Engine, Registry, facade::process};
use test_support::loopback::{NEVER, wait_for, wait_until};
use test_support::process::{current_test_command, signal};
use test_support::{manual_engine, run_isolated};

const CPU_WAIT: &str = "process_cpu_wait_seconds_total";
const PAUSED: &str = "process_paused_seconds_total";

/// The files of a process, in a temporary directory, and an engine that reads them.
struct Container {
    directory: PathBuf,
    engine: Engine,
}

/// The path of each file below `/sys/fs/cgroup`, and its text.
type Files<'a> = &'a [(&'a str, &'a str)];

/// Writes `files`, and removes those whose text is empty.
fn write_files(directory: &Path, files: Files<'_>) {
    for (path, text) in files {
        let path = directory.join("root/sys/fs/cgroup").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if text.is_empty() { fs::remove_file(path) } else { fs::write(path, text) }.unwrap();
    }
}

impl Container {
    /// `groups` is the text of the process's `cgroup` file.
    fn new(groups: &str, files: Files<'_>) -> Container {
        let name = format!("cgroup-{}-{:?}", std::process::id(), std::thread::current().id());
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        write_files(&directory, files);
        fs::write(directory.join("cgroup"), groups).unwrap();
        let registry = Registry::new();
        process::register_at(&registry, &directory).unwrap();
        Container { directory, engine: manual_engine(&registry) }
    }

    /// Changes `files`, and returns the throttled nanoseconds and the memory limit.
    fn read_after(&self, files: Files<'_>) -> (Option<u64>, Option<f64>) {
        write_files(&self.directory, files);
        let now = self.engine.refresh();
        assert!(now.counter(PAUSED).is_err(), "another process's pauses are unknown");
        (
            now.counter("process_cgroup_cpu_throttled_seconds_total").ok(),
            now.gauge("process_cgroup_memory_limit_bytes").ok(),
        )
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.directory).unwrap();
    }
}

fn read_cgroup(groups: &str, files: Files<'_>) -> (Option<u64>, Option<f64>) {
    Container::new(groups, files).read_after(&[])
}

#[test]
fn throttling_and_the_memory_limit_include_the_enclosing_groups() {
    let version_2 = [
        ("pod/app/cpu.stat", "usage_usec 9\nnr_throttled 3\nthrottled_usec 1500\n"),
        ("pod/app/memory.max", "max\n"),
        ("pod/cpu.stat", "usage_usec 9\nthrottled_usec 500\n"),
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
fn version_1_has_the_memory_limit_of_a_hidden_parent() {
    let limit = |own: &str, inherited: &str| {
        let stat = format!("rss 4096\nhierarchical_memory_limit {inherited}\n");
        let files = [("memory/memory.limit_in_bytes", own), ("memory/memory.stat", &stat)];
        read_cgroup("4:memory:/ecs/task/container\n", &files).1
    };
    let unlimited = "9223372036854771712";
    assert_eq!(limit(unlimited, "536870912"), Some(536_870_912.0));
    assert_eq!(limit(unlimited, unlimited), Some(f64::INFINITY));
}

#[test]
fn hybrid_mode_has_each_controller_in_its_own_version() {
    let files = [
        ("cpu/app/cpu.stat", "throttled_time 7\n"),
        ("unified/app/cpu.stat", "usage_usec 9\n"),
        ("unified/app/memory.max", "2048\n"),
    ];
    assert_eq!(read_cgroup("2:cpu,cpuacct:/app\n0::/app\n", &files), (Some(7), Some(2048.0)));
    let files = [
        ("memory/app/memory.limit_in_bytes", "1024\n"),
        ("unified/app/cpu.stat", "throttled_usec 7\n"),
    ];
    assert_eq!(read_cgroup("2:memory:/app\n0::/app\n", &files), (Some(7_000), Some(1024.0)));
}

/// Returns the text of `cpu.stat` in version 2, for times in microseconds.
fn cpu_stat(usage: u64, throttled: u64) -> String {
    format!("usage_usec {usage}\nthrottled_usec {throttled}\n")
}

#[test]
fn an_ancestors_throttling_is_shared_by_cpu_time() {
    let start = [("pod/app/cpu.stat", "usage_usec 0\n"), ("pod/cpu.stat", &cpu_stat(0, 0))];
    let container = Container::new("0::/pod/app\n", &start);
    let throttled_after = |own_usage: u64, usage, throttled| {
        let (own, pod) = (format!("usage_usec {own_usage}\n"), cpu_stat(usage, throttled));
        container.read_after(&[("pod/app/cpu.stat", &own), ("pod/cpu.stat", &pod)]).0
    };
    assert_eq!(throttled_after(0, 1_000, 800), Some(0), "only a sibling ran");
    assert_eq!(throttled_after(1_000, 2_000, 1_600), Some(800_000), "only the process ran");
    assert_eq!(throttled_after(1_250, 3_000, 2_400), Some(1_000_000), "it had a quarter");
    drop(container);

    let version_1 = [
        ("cpu/pod/app/cpu.stat", "throttled_time 5\n"),
        ("cpu/pod/app/cpuacct.usage", "100\n"),
        ("cpu/pod/cpu.stat", "throttled_time 700\n"),
        ("cpu/pod/cpuacct.usage", "1000\n"),
    ];
    assert_eq!(read_cgroup("2:cpu,cpuacct:/pod/app\n", &version_1).0, Some(75));
}

#[test]
fn throttling_is_counted_once_if_a_file_is_unreadable_or_the_process_moves() {
    let (own, pod) = ("pod/app/cpu.stat", "pod/cpu.stat");
    let start = [(own, &*cpu_stat(10, 1)), (pod, &cpu_stat(10, 100))];
    let container = Container::new("0::/pod/app\n", &start);
    let micros_after = |files: Files<'_>| container.read_after(files).0.unwrap() / 1_000;
    assert_eq!(micros_after(&[]), 101);
    assert_eq!(micros_after(&[(own, &cpu_stat(20, 2)), (pod, "")]), 102);
    assert_eq!(micros_after(&[(pod, &cpu_stat(20, 110))]), 112);
    assert_eq!(micros_after(&[(own, ""), (pod, &cpu_stat(40, 130))]), 112);
    assert_eq!(micros_after(&[(own, &cpu_stat(30, 3))]), 123);

    fs::write(container.directory.join("cgroup"), "0::/other\n").unwrap();
    assert_eq!(micros_after(&[("other/cpu.stat", &cpu_stat(50, 9_000))]), 123);
    assert_eq!(micros_after(&[("other/cpu.stat", &cpu_stat(60, 9_005))]), 128);
}

#[test]
fn a_groups_local_throttling_includes_hidden_ancestors_and_replaces_the_estimate() {
    for (groups, directory, key, ns) in
        [("0::/\n", "", "throttled_usec", 1_000), ("2:cpu:/\n", "cpu/", "throttled_time", 1)]
    {
        let [stat, local] = ["cpu.stat", "cpu.stat.local"].map(|name| format!("{directory}{name}"));
        let text = |time: u64| format!("{key} {time}\n");
        let container = Container::new(groups, &[(&stat, &text(0)), (&local, &text(1))]);
        let after = |files: Files<'_>| container.read_after(files).0.unwrap() / ns;
        assert_eq!(after(&[(&local, &text(8))]), 8, "only a hidden limit");
        assert_eq!(after(&[(&stat, &text(2)), (&local, &text(10))]), 10, "its own limit");
        assert_eq!(after(&[(&stat, &text(5)), (&local, "")]), 10, "unreadable");
        assert_eq!(after(&[(&local, &text(13))]), 13);
    }
}

#[test]
fn the_wait_for_a_cpu_is_counted_once_while_threads_come_and_go() {
    let container = Container::new("0::/\n", &[("cpu.stat", "usage_usec 0\n")]);
    assert!(container.engine.refresh().counter(CPU_WAIT).is_err());
    let write = |thread: u32, text: &str| {
        let directory = container.directory.join(format!("task/{thread}"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("schedstat"), text).unwrap();
    };
    let start = || {
        let registry = Registry::new();
        process::register_at(&registry, &container.directory).unwrap();
        manual_engine(&registry)
    };
    write(1, "0 0 0\n");
    assert!(start().refresh().counter(CPU_WAIT).is_err(), "the kernel keeps no statistics");

    write(1, "7 100 1\n");
    write(2, "7 2000 1\n");
    let engine = start();
    let mut previous = 0;
    let mut next_total = || {
        let total = || engine.refresh().counter(CPU_WAIT).ok().filter(|total| *total != previous);
        previous = wait_for("another reading", total);
        previous
    };
    assert_eq!(next_total(), 2_100);
    fs::remove_dir_all(container.directory.join("task/2")).unwrap();
    write(3, "7 30 1\n");
    assert_eq!(next_total(), 2_130, "a thread has ended, and another has begun");
    write(1, "");
    write(3, "7 4 1\n");
    assert_eq!(next_total(), 2_134, "a file is unreadable, and an ID is used again");
    write(1, "9 105 2\n");
    assert_eq!(next_total(), 2_139);
}

#[test]
fn the_wait_for_a_cpu_matches_the_kernel() {
    run_isolated(|| {
        let waited = || -> u64 {
            let files = fs::read_dir("/proc/self/task")
                .unwrap()
                .map(|task| fs::read_to_string(task.unwrap().path().join("schedstat")).unwrap());
            files.map(|text| text.split(' ').nth(1).unwrap().parse::<u64>().unwrap()).sum()
        };
        let before = waited();
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let engine = manual_engine(&registry);
        let total = engine.refresh().counter(CPU_WAIT).unwrap();
        assert!((before..=waited()).contains(&total), "{total} after {before}");
    });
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
