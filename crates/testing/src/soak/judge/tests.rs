//! Judges seeded series with one measurement per second.

use super::*;
use crate::Random;

const SEEDS: u64 = 100;
const LEAK: &str = "resident memory kept growing";
const MIB: f64 = 1_048_576.0;
const LIMITS: Limits = Limits {
    window: Duration::from_secs(10),
    warm_up: Duration::from_secs(60),
    p99: Some(Duration::from_millis(15)),
    error_rate: Some(0.01),
    memory_growth: Some(Growth::Share(0.2)),
};

/// The behaviour of a system in one second.
#[derive(Clone, Copy)]
struct Second {
    succeeded: u64,
    failed: u64,
    p99_ms: f64,
    mebibytes: f64,
}

const HEALTHY: Second = Second { succeeded: 1_000, failed: 1, p99_ms: 10.0, mebibytes: 100.0 };

/// Returns the length of a run in seconds.
fn length(seed: u64) -> u64 {
    600 + Random::stream(seed, "noise", 0).below(3_000)
}

/// Judges a run of 10 to 60 minutes, with noise in latency and memory. `system` gets the second and
/// the share of the run that has passed.
fn run(seed: u64, system: impl Fn(u64, f64) -> Second) -> SoakReport {
    let mut random = Random::stream(seed, "noise", 1);
    let seconds = length(seed);
    let mut judge = Judge::new(LIMITS);
    let (mut previous, mut window) = (SoakWindow::default(), SoakWindow::default());
    for second in 1..=seconds {
        let at = Duration::from_secs(second);
        let now = system(second, second as f64 / seconds as f64);
        let p99 = Duration::from_secs_f64(now.p99_ms * (0.9 + 0.2 * random.unit()) / 1e3);
        let bytes = ((now.mebibytes + random.normal()) * MIB) as u64;
        judge.add_progress(at, now.succeeded > 0);
        judge.add_memory(at, bytes);
        window = window.merge(SoakWindow {
            start: window.end,
            end: at,
            succeeded: now.succeeded,
            failed: now.failed,
            p99: Some(p99),
            resident_bytes: Some(bytes),
        });
        if at - window.start == LIMITS.window {
            judge.add_window(window);
            previous = window;
            window = SoakWindow { start: at, end: at, ..SoakWindow::default() };
        }
    }
    judge.finish(window, &previous.merge(window))
}

fn with_memory(mebibytes: f64) -> Second {
    Second { mebibytes, ..HEALTHY }
}

fn sawtooth(second: u64, period: u64) -> f64 {
    (second % period) as f64 / period as f64
}

#[track_caller]
fn assert_passes(seed: u64, system: impl Fn(u64, f64) -> Second) {
    let report = run(seed, system);
    assert!(report.failures().is_empty(), "seed {seed}: {:?}", report.failures());
    report.assert_passed();
}

#[track_caller]
fn assert_fails(seed: u64, message: &str, system: impl Fn(u64, f64) -> Second) {
    let report = run(seed, system);
    let failures = report.failures();
    assert!(failures.len() == 1 && failures[0].contains(message), "seed {seed}: {failures:?}");
}

#[test]
fn a_stall_fails_once_it_lasts_a_window_wherever_it_starts() {
    for seed in 0..SEEDS {
        let start = Random::new(seed).below(580);
        let stall = |length: u64| {
            move |second: u64, _: f64| {
                let is_stalled = second > start && second <= start + length;
                if is_stalled { Second { succeeded: 0, failed: 0, ..HEALTHY } } else { HEALTHY }
            }
        };
        assert_passes(seed, stall(9));
        let message = format!("no operation succeeded from {start}.0 s to {}.0 s", start + 10);
        assert_fails(seed, &message, stall(10));
    }
}

#[test]
fn a_latency_that_doubles_gradually_fails() {
    for seed in 0..SEEDS {
        assert_fails(seed, "the 99th percentile of latency is 15.", |_, share| Second {
            p99_ms: 10.0 * (1.0 + share),
            ..HEALTHY
        });
    }
}

#[test]
fn a_burst_of_errors_fails_although_the_whole_run_is_within_the_limit() {
    for seed in 0..SEEDS {
        let burst = 1 + Random::new(seed).below(600);
        assert_fails(seed, " operations failed from ", |second, _| {
            if second == burst { Second { failed: 200, ..HEALTHY } } else { HEALTHY }
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_steady_leak_fails() {
    for seed in 0..SEEDS {
        let period = 5 + Random::new(seed).below(60);
        assert_fails(seed, LEAK, |_, share| with_memory(100.0 + 30.0 * share));
        // It starts late.
        assert_fails(seed, LEAK, |_, share| with_memory(100.0 + 100.0 * (share - 0.7).max(0.0)));
        // It is under a sawtooth.
        assert_fails(seed, LEAK, |second, share| {
            with_memory(100.0 + 60.0 * share + 50.0 * sawtooth(second, period))
        });
        // It follows a spike.
        assert_fails(seed, LEAK, |second, share| {
            with_memory(if second == 100 { 500.0 } else { 100.0 + 30.0 * share })
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_leak_is_found_beside_peaks_dips_steps_and_restarts() {
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        let at = random.unit();
        let size = [50.0, 100.0, 400.0][seed as usize % 3];
        let leak = |share: f64| 100.0 + size * share;
        // Peaks and dips are at the start, at the end or in between.
        let first = [60, length(seed) - 70, 60 + random.below(length(seed) - 130)];
        let first = first[seed as usize / 3 % 3];
        assert_fails(seed, LEAK, |second, share| {
            let is_peak = (first..=first + 70).contains(&second);
            with_memory(leak(share) + if is_peak { 120.0 } else { 0.0 })
        });
        assert_fails(seed, LEAK, |second, share| {
            with_memory(if (first + 50..=first + 70).contains(&second) {
                30.0
            } else {
                leak(share)
            })
        });
        assert_fails(seed, LEAK, |_, share| {
            with_memory(leak(share) + if share > at { 20.0 } else { 0.0 })
        });
        // A restart frees what has leaked.
        assert_fails(seed, LEAK, |_, share| {
            with_memory(leak(1.5 * if share > at { share - at } else { share }))
        });
        // The allocator takes memory in a few large pieces.
        let pieces = (4 + random.below(10)) as f64;
        assert_fails(seed, LEAK, |_, share| {
            with_memory(leak((share * pieces + at).floor() / pieces))
        });
    }
}

#[test]
fn the_measured_growth_is_that_of_the_leak() {
    for seed in 0..SEEDS {
        let per_run = [0.0, 5.0, 15.0, 100.0][seed as usize % 4];
        let report = run(seed, |second, share| {
            let peak = if (300..320).contains(&second) { 200.0 } else { 0.0 };
            with_memory(100.0 + per_run * share + peak)
        });
        let expected = per_run * (1.0 - 60.0 / length(seed) as f64);
        let measured = report.memory_growth_bytes().unwrap() as f64 / MIB;
        assert!((measured - expected).abs() < 2.0 + 0.05 * expected, "seed {seed}: {report}");
    }
}

#[test]
#[ignore = "slow"]
fn peaks_dips_and_a_slow_step_pass() {
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        let (at, width) = (random.unit(), random.unit());
        for (start, level) in [(0.0, 250.0), (at, 250.0), (0.9, 250.0), (at, 50.0), (0.9, 50.0)] {
            assert_passes(seed, |_, share| {
                with_memory(if (start..=start + 0.1).contains(&share) { level } else { 100.0 })
            });
        }
        assert_passes(seed, |_, share| {
            with_memory(100.0 + 100.0 * ((share - at) / (0.09 * width)).clamp(0.0, 1.0))
        });
    }
}

#[test]
fn memory_is_unchecked_unless_its_readings_cover_the_run() {
    let unchecked = |end: u64, has_reading: fn(u64) -> bool| {
        let mut judge = Judge::new(LIMITS);
        for second in (1..=end).filter(|second| has_reading(*second)) {
            judge.add_memory(Duration::from_secs(second), 100 << 20);
        }
        let rest = SoakWindow { end: Duration::from_secs(end), ..SoakWindow::default() };
        judge.finish(rest, &rest).unchecked().concat()
    };
    assert!(unchecked(74, |_| true).contains("it needs 16 readings"));
    assert_eq!(unchecked(75, |_| true), "");
    assert_eq!(unchecked(600, |second| second % 30 == 0), "");
    assert!(unchecked(600, |second| second <= 300).contains("no reading for 300.0s"));
    assert!(unchecked(600, |second| second >= 300).contains("no reading for 240.0s"));
    assert!(unchecked(600, |second| !(201..400).contains(&second)).contains("for 200.0s"));
}

#[test]
fn a_leak_within_the_limit_passes() {
    for seed in 0..SEEDS {
        assert_passes(seed, |_, share| with_memory(100.0 + 12.0 * share));
    }
}

#[test]
fn a_sawtooth_passes() {
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        // The time after the warm-up holds two teeth or more.
        let longest = (length(seed) - 60) / 2;
        let (period, phase) = ((5 + random.below(400)).min(longest - 10), random.below(400));
        assert_passes(seed, |second, _| {
            with_memory(100.0 + 100.0 * sawtooth(second + phase, period))
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_plateau_passes() {
    for seed in 0..SEEDS {
        let share_at = Random::new(seed).unit();
        // A rise that ends in the first half of the run.
        assert_passes(seed, |_, share| {
            with_memory(50.0 + 150.0 * (2.0 * share / share_at).min(1.0))
        });
        // A cache that fills ever more slowly.
        assert_passes(seed, |_, share| with_memory(200.0 - 150.0 * (-8.0 * share).exp()));
        // A single step at any time.
        assert_passes(seed, |_, share| with_memory(if share < share_at { 100.0 } else { 200.0 }));
    }
}

#[test]
fn a_value_equal_to_its_limit_passes() {
    let at_limit = SoakWindow { succeeded: 99, failed: 1, p99: LIMITS.p99, ..Default::default() };
    assert_eq!((LIMITS.check_p99(&at_limit), LIMITS.check_error_rate(&at_limit)), (None, None));
    let limits = Limits { memory_growth: Some(Growth::Bytes(20 << 20)), ..Limits::default() };
    assert_eq!(limits.check_growth(100 << 20, 20 << 20), None);
    assert_eq!(
        limits.check_growth(100 << 20, 21 << 20).unwrap(),
        "resident memory kept growing after the warm-up, by 21.0 MiB from 100.0 MiB; the limit is \
         20.0 MiB"
    );
}

#[test]
fn a_long_run_keeps_its_totals_and_its_worst_window() {
    let mut judge = Judge::new(LIMITS);
    let count = 5 * MAX_SOAK_WINDOWS as u32;
    for number in 0..count {
        let (start, end) = (LIMITS.window * number, LIMITS.window * (number + 1));
        let p99 = Some(Duration::from_millis(if number == 9 { 99 } else { 1 }));
        judge.add_progress(end, true);
        judge.add_window(SoakWindow { start, end, succeeded: 1, p99, ..SoakWindow::default() });
        assert_eq!(judge.has_failed(), number >= 9);
    }
    let report = judge.finish(SoakWindow::default(), &SoakWindow::default());
    let windows = report.windows();
    assert_eq!(windows.len(), count as usize / 8);
    assert!(windows.iter().all(|window| window.succeeded == 8));
    assert_eq!((windows[1].start.as_secs(), windows[1].p99), (80, Some(Duration::from_millis(99))));
    assert!(report.unchecked()[0].starts_with("memory growth was not checked"));
}
