//! Compares the process metrics with direct reads of /proc, and tests missing or malformed files.

use std::fs;
use std::hint::black_box;
use std::path::Path;
use std::sync::Barrier;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tachometer::{Registry, facade::process};
use test_support::loopback::wait_for;
use test_support::process::cpu_time;
use test_support::run_isolated;
use test_support::{manual_engine, manual_engine_with_own_metrics, render_text, text_format};

/// Returns the number on the line of `/proc/self/status` that starts with `name`.
fn status(name: &str) -> f64 {
    let text = fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find(|line| line.starts_with(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn a_requested_snapshot_has_current_values() {
    run_isolated(|| {
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let interval = Duration::from_millis(10);
        let engine = tachometer::Engine::builder().registry(&registry).interval(interval).start();
        let engine = engine.unwrap();
        let open_fds =
            |snapshot: &tachometer::Snapshot| snapshot.gauge("process_open_fds").unwrap();
        let cpu_ns = |snapshot: &tachometer::Snapshot| {
            snapshot.counter("process_cpu_seconds_total").unwrap()
        };
        let threads = |snapshot: &tachometer::Snapshot| snapshot.gauge("process_threads").unwrap();
        for _ in 0..3 {
            // The threads of the previous iteration may not have exited yet.
            let before = wait_for("few threads", || {
                Some(engine.refresh()).filter(|now| threads(now) < 21.0)
            });
            let files: Vec<_> = (0..50).map(|_| fs::File::open("/dev/null").unwrap()).collect();
            // Expect only 20 of the 50 files, because other threads may open and close files too.
            assert!(open_fds(&engine.refresh()) >= open_fds(&before) + 20.0);
            drop(files);
            let barrier = Barrier::new(21);
            std::thread::scope(|scope| {
                for _ in 0..20 {
                    scope.spawn(|| barrier.wait());
                }
                let now = threads(&engine.refresh());
                barrier.wait();
                assert!(now >= 21.0, "20 spawned threads and this thread, but found {now}");
            });
            // Values that are not read from a file are refreshed in every snapshot.
            let has_used_more_cpu = |now: &tachometer::Snapshot| {
                black_box((0..100_000).sum::<u64>());
                cpu_ns(now) > cpu_ns(&before)
            };
            engine.wait_for(Duration::from_secs(60), has_used_more_cpu).unwrap();
        }
    });
}

#[test]
fn values_match_the_kernel() {
    run_isolated(|| {
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let engine = manual_engine(&registry);
        let before_snapshot = cpu_time();
        let first = engine.refresh();
        let after_snapshot = cpu_time();
        let files: Vec<_> = (0..20).map(|_| fs::File::open("/dev/null").unwrap()).collect();
        let memory = black_box(vec![1_u8; 64 << 20]);
        while cpu_time() - after_snapshot < Duration::from_millis(200) {
            black_box(memory[..1 << 16].iter().map(|&byte| u64::from(byte)).sum::<u64>());
        }
        std::thread::sleep(Duration::from_millis(1));
        let now = engine.refresh();

        let cpu = now.since(&first).counter("process_cpu_seconds_total").unwrap();
        // The loop used at least 200 ms. Allow an error of 40 ms, because the kernel may round user
        // and system time to ticks of 10 ms, in each of the two readings.
        let allowed =
            Duration::from_millis(160)..cpu_time() - before_snapshot + Duration::from_millis(40);
        assert!(allowed.contains(&Duration::from_nanos(cpu)), "{cpu} ns is not in {allowed:?}");
        let resident = now.gauge("process_resident_memory_bytes").unwrap();
        let difference = resident - status("VmRSS:") * 1024.0;
        assert!(difference.abs() < (8 << 20) as f64, "{difference} bytes from another reading");
        let virtual_memory = now.gauge("process_virtual_memory_bytes").unwrap();
        let difference = virtual_memory - status("VmSize:") * 1024.0;
        assert!(difference.abs() < (256 << 20) as f64, "{difference} bytes from another reading");
        let grown = resident - first.gauge("process_resident_memory_bytes").unwrap();
        assert!(grown > (48 << 20) as f64, "64 MiB were written: {grown}");
        let opened =
            now.gauge("process_open_fds").unwrap() - first.gauge("process_open_fds").unwrap();
        assert!((opened - 20.0).abs() <= 8.0, "{opened} more open files; other tests open some");
        let limit = fs::read_to_string("/proc/self/limits").unwrap();
        let limit = limit.lines().find(|line| line.starts_with("Max open files")).unwrap();
        let limit: f64 = limit.split_whitespace().nth(3).unwrap().parse().unwrap();
        assert_eq!(now.gauge("process_max_fds").unwrap(), limit);
        assert!((now.gauge("process_threads").unwrap() - status("Threads:")).abs() <= 2.0);
        let started = now.gauge("process_start_time_seconds").unwrap();
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        assert!(
            (-5.0..600.0).contains(&(wall - started)),
            "started at {started}, now it is {wall}"
        );
        let faults = now.since(&first).counter("process_minor_page_faults_total").unwrap();
        assert!(faults > 0, "64 MiB were touched");
        let voluntary = [("kind", "voluntary")];
        let switches = |snapshot: &tachometer::Snapshot| {
            snapshot.counter_with("process_context_switches_total", &voluntary).unwrap()
        };
        assert!(switches(&now) > switches(&first), "sleeping is a voluntary switch");
        drop(files);

        let samples = text_format::parse(&render_text(&engine));
        let exported = text_format::value(&samples, "process_cpu_seconds_total", &[]).unwrap();
        assert!(exported.parse::<f64>().unwrap() < 3600.0, "seconds, not nanoseconds: {exported}");
    });
}

#[test]
fn counters_match_the_kernel_over_many_snapshots() {
    run_isolated(|| {
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let engine = manual_engine(&registry);
        for _ in 0..50 {
            engine.refresh();
        }
        let now = engine.refresh().counter("process_minor_page_faults_total").unwrap();
        let text = fs::read_to_string("/proc/self/stat").unwrap();
        let (_, fields) = text.rsplit_once(')').unwrap();
        // The number of minor faults is the eighth field after the process name.
        let direct: u64 = fields.split_whitespace().nth(7).unwrap().parse().unwrap();
        assert!(now <= direct && direct - now < 50_000, "{now}, then {direct}");
    });
}

#[test]
fn a_missing_proc_directory_exports_no_series() {
    run_isolated(|| {
        let registry = Registry::new();
        process::register_at(&registry, Path::new("/nonexistent/proc/self")).unwrap();
        assert_eq!(render_text(&manual_engine(&registry)), "");
    });
}

#[test]
fn malformed_and_deleted_files_affect_only_their_own_series() {
    run_isolated(|| {
        let directory =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("proc-{}", std::process::id()));
        let process_directory = directory.join("1");
        fs::create_dir_all(process_directory.join("net")).unwrap();
        // The name contains a parenthesis. The fields include 22 major faults, 100 + 50 ticks of
        // CPU time, 7 threads and 4096 bytes of virtual memory.
        let stat = "1 (a) b\u{fffd}) S 1 1 1 0 -1 4194560 11 0 22 0 100 50 0 0 20 0 7 0 300 4096 2";
        fs::write(process_directory.join("stat"), stat).unwrap();
        fs::write(directory.join("stat"), "cpu 1 2\nbtime 1000\n").unwrap();
        fs::write(process_directory.join("limits"), "Max open files unlimited unlimited files\n")
            .unwrap();
        // `read_bytes` is not a number, and `OutOctets` has no value.
        fs::write(process_directory.join("io"), "read_bytes: x\nwrite_bytes: 77\n").unwrap();
        let netstat = "TcpExt: A\nTcpExt: 1\nIpExt: X InOctets OutOctets\nIpExt: 1 5\n";
        fs::write(process_directory.join("net/netstat"), netstat).unwrap();
        let registry = Registry::new();
        process::register_at(&registry, &process_directory).unwrap();
        let engine = manual_engine_with_own_metrics(&registry);
        let now = engine.refresh();
        let samples = text_format::parse(&render_text(&engine));
        let exported = |name: &str| text_format::value(&samples, name, &[]).map(str::to_owned);
        assert_eq!(exported("process_threads").as_deref(), Some("7"));
        assert_eq!(exported("process_max_fds").as_deref(), Some("+Inf"));
        assert_eq!(exported("process_minor_page_faults_total").as_deref(), Some("11"));
        assert_eq!(exported("process_start_time_seconds").as_deref(), Some("1003"));
        assert_eq!(exported("process_major_page_faults_total").as_deref(), Some("22"));
        assert_eq!(exported("process_disk_written_bytes_total").as_deref(), Some("77"));
        assert_eq!(exported("process_network_receive_bytes_total").as_deref(), Some("5"));
        assert_eq!(exported("process_virtual_memory_bytes").as_deref(), Some("4096"));
        let absent = [
            "process_disk_read_bytes_total",
            "process_network_transmit_bytes_total",
            "process_open_fds",
            "process_resident_memory_bytes",
        ];
        for name in absent {
            assert_eq!(exported(name), None, "{name}");
        }
        // 150 ticks of 10 ms are 1.5 seconds. The counter is in nanoseconds.
        assert!(now.counter("process_cpu_seconds_total").unwrap() > 1_000_000_000);

        for malformed in ["1 (a)", "1 (a) \n", " (a) S", "1 ) (a", "1é(a) S", "1 (a)é"] {
            fs::write(process_directory.join("stat"), malformed).unwrap();
            assert!(engine.refresh().gauge("process_threads").unwrap().is_nan(), "{malformed}");
        }

        fs::remove_dir_all(&directory).unwrap();
        let after = engine.refresh();
        assert!(after.gauge("process_threads").unwrap().is_nan());
        assert_eq!(after.counter("process_disk_written_bytes_total").unwrap(), 77);
        assert_eq!(after.counter("tachometer_callback_panics_total").unwrap(), 0);

        // A counter that cannot be read ends, and continues with the total once it can.
        assert!(engine.refresh().counter("process_disk_written_bytes_total").is_err());
        fs::create_dir_all(&process_directory).unwrap();
        fs::write(process_directory.join("io"), "write_bytes: 99\n").unwrap();
        assert_eq!(engine.refresh().counter("process_disk_written_bytes_total"), Ok(99));
        fs::remove_dir_all(&directory).unwrap();
    });
}

#[test]
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn counters_continue_or_end_after_the_process_drops_its_privileges() {
    use std::io::Write as _;
    run_isolated(|| {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let path = directory.join(format!("written-{}", std::process::id()));
        let mut file = fs::File::create(&path).unwrap();
        fs::remove_file(path).unwrap();
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let engine = manual_engine(&registry);
        let first = engine.refresh();
        let written = || {
            // SAFETY: a `rusage` consists of integers, and the call writes only to it.
            unsafe {
                let mut usage: libc::rusage = std::mem::zeroed();
                libc::getrusage(libc::RUSAGE_SELF, &mut usage);
                usage.ru_oublock as u64 * 512
            }
        };
        let has_new_root = std::os::unix::fs::chroot(directory).is_ok();
        // SAFETY: neither call takes a pointer. Only root can make the first.
        unsafe {
            libc::setuid(65_534);
            libc::prctl(libc::PR_SET_DUMPABLE, 0);
        }
        file.write_all(&black_box(vec![7; 8 << 20])).unwrap();

        let (least, now, most) = (written(), engine.refresh(), written());
        if first.counter("process_disk_written_bytes_total").is_ok() {
            let exported = now.counter("process_disk_written_bytes_total").unwrap();
            assert!((least..=most).contains(&exported), "{exported} is not in {least}..={most}");
        }
        assert!(now.since(&first).counter("process_minor_page_faults_total").unwrap() > 0);
        if has_new_root {
            wait_for("the end of a counter that only /proc has", || {
                engine.refresh().counter("process_cpu_wait_seconds_total").err()
            });
        }
    });
}

#[test]
fn a_panic_before_a_snapshot_is_counted_and_stops_nothing() {
    run_isolated(|| {
        let registry = Registry::new();
        registry.before_snapshots(|| panic!("on purpose"));
        let late = registry.counter("late_total", "Late.").unwrap();
        registry.before_snapshots(move || late.inc());
        let engine = manual_engine_with_own_metrics(&registry);
        assert_eq!(
            engine.refresh().counter("late_total").unwrap(),
            1,
            "counted in the same snapshot"
        );
        let now = engine.refresh();
        assert_eq!(now.counter("late_total").unwrap(), 2);
        assert_eq!(now.counter("tachometer_callback_panics_total").unwrap(), 1);
    });
}

#[test]
fn forking_is_safe_while_the_process_is_read() {
    use std::sync::atomic::{AtomicBool, Ordering};
    use test_support::forked::{ChildExit, run_forked};
    run_isolated(|| {
        let registry = Registry::new();
        process::register(&registry).unwrap();
        let (engine, is_done) = (manual_engine(&registry), AtomicBool::new(false));
        let is_refreshing = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _stop = test_support::causality::SetOnDrop(&is_done);
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    engine.refresh();
                    is_refreshing.store(true, Ordering::Relaxed);
                }
            });
            // `fork` waits only for the engine's threads to start, and not for this one.
            test_support::loopback::wait_until("the thread has started", || {
                is_refreshing.load(Ordering::Relaxed)
            });
            for _ in 0..20 {
                let exit = run_forked(|| drop(manual_engine(&registry).refresh()));
                assert_eq!(exit, ChildExit::Returned);
            }
        });
    });
}

#[test]
fn a_metric_of_the_application_is_not_shared_with_the_built_in_one() {
    use opentelemetry::metrics::MeterProvider as _;
    use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
    const NAME: &str = "process_minor_page_faults_total";
    for (way, is_first) in (0..4).flat_map(|way| [(way, false), (way, true)]) {
        let registry = Registry::new();
        let recorder = Recorder::new(&registry).unwrap();
        let meter = MeterProvider::new(&registry).unwrap().meter("test");
        if !is_first {
            process::register(&registry).unwrap();
        }
        match way {
            0 => registry.counter(NAME, "Ours.").unwrap().add(7),
            1 => metrics::with_local_recorder(&recorder, || metrics::counter!(NAME).increment(7)),
            2 => meter.u64_counter(NAME).build().add(7, &[]),
            _ => registry.scope([("a", "b")]).unwrap().counter(NAME, "Ours.").unwrap().add(7),
        }
        process::register(&registry).unwrap();
        let now = test_support::manual_engine(&registry).refresh();
        assert_eq!(now.counter(NAME), Ok(7), "way {way}, first: {is_first}");
    }
}
