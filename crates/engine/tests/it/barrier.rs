//! The engine stays correct without `membarrier`, and reports which mode it uses.
//!
//! A snapshot normally synchronizes with recording threads through Linux's `membarrier` system
//! call. In the alternative mode, each update executes a memory fence. The tests cover a process
//! that is configured to use fences, a sandbox that forbids `membarrier` from the start, and a
//! sandbox that forbids it later, which makes the engine fall back to fences.
//!
//! The mode is process-wide, so each test runs in its own process.
#![cfg(target_os = "linux")]

use std::num::NonZeroU32;
use std::time::Duration;
use tachometer::{Engine, Error, Mode, ProcessSettings, Registry, barrier_mode};
use test_support::random::Random;
use test_support::run_isolated;
use test_support::{causality, conservation, render_text, stress_duration, text_format};

fn fast_engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).interval(Duration::from_millis(1)).start().unwrap()
}

/// Checks that the engine reports the fence mode, and that its guarantees hold: snapshots are
/// causal, groups are atomic, and no update is lost.
fn check_fence_mode() {
    let registry = Registry::new();
    let engine = fast_engine(&registry);
    assert_eq!(barrier_mode(), Mode::Fence);
    causality::run_token_workload(&engine, &registry, stress_duration() / 3);
    let group_threads = 2;
    causality::run_group_workload(&engine, &registry, group_threads, stress_duration() / 3);
    let samples = text_format::parse(&render_text(&engine));
    let info = text_format::value(&samples, "tachometer_info", &[("barrier", "fence")]);
    assert_eq!(info, Some("1"), "the mode must be exported");
    let sampled = registry.histogram("sampled", "One in many.").unwrap();
    let one_in = NonZeroU32::new(10).unwrap();
    for _ in 0..1_000 {
        sampled.start_sampled(one_in).stop();
    }
    assert!(engine.refresh().histogram("sampled").unwrap().count() > 0);
    let registry = Registry::new();
    let (threads, concurrency, rounds) = (200, 4, 100);
    conservation::run(&fast_engine(&registry), &registry, threads, concurrency, rounds);
}

#[test]
#[ignore = "slow"]
fn fences_can_be_selected_explicitly() {
    run_isolated(|| {
        ProcessSettings::new().barrier(Mode::Fence).apply().unwrap();
        check_fence_mode();
    });
}

#[test]
#[ignore = "slow"]
fn a_sandbox_without_membarrier_uses_fences() {
    run_isolated(|| {
        forbid_membarrier(libc::EPERM);
        let error = ProcessSettings::new().barrier(Mode::Membarrier).apply().unwrap_err();
        let Error::InvalidSetting { setting: "barrier", .. } = &error else { panic!("{error:?}") };
        assert!(error.to_string().contains("the system has no membarrier()"), "{error}");
        check_fence_mode();
    });
}

#[test]
#[ignore = "slow"]
fn a_kernel_without_membarrier_uses_fences() {
    run_isolated(|| {
        forbid_membarrier(libc::ENOSYS);
        check_fence_mode();
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "membarrier is never used")]
fn selecting_another_mode_fails_once_one_is_in_use() {
    run_isolated(|| {
        assert_eq!(barrier_mode(), Mode::Membarrier, "this kernel has membarrier");
        ProcessSettings::new()
            .barrier(Mode::Membarrier)
            .apply()
            .expect("this mode is already in use");
        let error = ProcessSettings::new().barrier(Mode::Fence).apply().unwrap_err();
        assert!(error.to_string().contains("another mode is already in use"), "{error}");
        let registry = Registry::new();
        let text = render_text(&fast_engine(&registry));
        let samples = text_format::parse(&text);
        let info = text_format::value(&samples, "tachometer_info", &[("barrier", "membarrier")]);
        assert_eq!(info, Some("1"));
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "membarrier is never used")]
fn losing_membarrier_after_startup_falls_back_to_fences() {
    let logged = test_support::process::isolated_stderr(|| {
        let registry = Registry::new();
        let metrics = conservation::Metrics::new(&registry);
        // A manual engine takes snapshots on this thread, so the first call to `refresh` after
        // `forbid_membarrier` is the one that finds the system call unavailable.
        let engine = test_support::manual_engine_with_own_metrics(&registry);
        let mut random = Random::new(1);
        let mut expected_totals = conservation::record(&metrics, &mut random, 1_000);
        let before_sandbox = engine.refresh();
        assert!(before_sandbox.is_complete());
        expected_totals.check(&before_sandbox);
        forbid_membarrier(libc::EPERM);
        expected_totals.add(conservation::record(&metrics, &mut random, 10));
        let in_sandbox = engine.refresh();
        assert!(in_sandbox.is_complete());
        assert_eq!(barrier_mode(), Mode::Fence);
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..3)
                .map(|seed| {
                    let metrics = &metrics;
                    let rounds = if cfg!(debug_assertions) { 20_000 } else { 100_000 };
                    let record =
                        move || conservation::record(metrics, &mut Random::new(100 + seed), rounds);
                    scope.spawn(record)
                })
                .collect();
            while threads.iter().any(|thread| !thread.is_finished()) {
                assert!(engine.refresh().is_complete());
            }
            for thread in threads {
                expected_totals.add(thread.join().unwrap());
            }
        });
        let last = engine.stop();
        expected_totals.check(&last);
        assert_eq!(last.counter("tachometer_incomplete_cuts_total"), Ok(0));
    });
    if let Some(logged) = logged {
        assert_eq!(logged.matches("no longer allows membarrier()").count(), 1, "{logged}");
    }
}

/// Makes `membarrier` fail with `error` on every thread of the process, now and later.
fn forbid_membarrier(error: i32) {
    let statement = |code, k| libc::sock_filter { code, jt: 0, jf: 0, k };
    let syscall_number_offset = 0; // in `struct seccomp_data`
    let call = libc::SYS_membarrier as u32;
    // Load the number of the system call. If it is `membarrier`, return `error`. Otherwise skip one
    // instruction (`jf: 1`) and allow the call.
    let mut filter = [
        statement((libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, syscall_number_offset),
        libc::sock_filter {
            jt: 0,
            jf: 1,
            ..statement((libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16, call)
        },
        statement(libc::BPF_RET as u16, libc::SECCOMP_RET_ERRNO | error as u32),
        statement(libc::BPF_RET as u16, libc::SECCOMP_RET_ALLOW),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: this only drops a privilege.
    let prctl_result = unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) };
    assert_eq!(prctl_result, 0, "{}", std::io::Error::last_os_error());
    // SAFETY: a valid program of four instructions, which the kernel copies.
    let seccomp_result = unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            libc::SECCOMP_FILTER_FLAG_TSYNC,
            &raw const program,
        )
    };
    assert_eq!(seccomp_result, 0, "{}", std::io::Error::last_os_error());
    // SAFETY: takes no pointers.
    let refused = unsafe { libc::syscall(libc::SYS_membarrier, libc::MEMBARRIER_CMD_QUERY, 0, 0) };
    assert_eq!((refused, std::io::Error::last_os_error().raw_os_error()), (-1, Some(error)));
}
