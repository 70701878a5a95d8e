//! Computes the cost of metrics from a profiled run and its control run.
//!
//! A hook is code that records metrics. Hooks are marked, so that the profiler can tell when a
//! thread is inside one.
//!
//! In the instrumented run, a share `m` of the CPU time is in marked hooks or engine threads. Some
//! of that time is spent even without metrics: setting the marks, and library calls inside a marked
//! section. The control run has the same marks but records no metrics, and its marked share is `c`.
//!
//! The unmarked work is the same in both runs. It takes `1 - m` of the instrumented run's CPU time
//! and `1 - c` of the control run's, so metrics multiply the CPU time by `(1 - c) / (1 - m)`. Only
//! shares are compared, so the machine's speed may differ between runs.

use serde::Serialize;

/// The number of batches in a run. The variation between batches gives the confidence interval.
pub const BATCHES: usize = 20;

/// The 97.5th percentile of Student's t-distribution with `BATCHES - 1` degrees of freedom.
const T_QUANTILE: f64 = 2.093;

/// The measurements of one time slice of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Batch {
    pub operations: f64,
    pub elapsed_seconds: f64,
    /// The CPU time of the process, excluding busy polling.
    pub cpu_seconds: f64,
    /// The part of `cpu_seconds` that was spent in marked hooks.
    pub hook_seconds: f64,
    /// The part of `hook_seconds` that was spent in the adapter.
    pub adapter_seconds: f64,
    /// The part of `cpu_seconds` that was spent on the engine's threads.
    pub engine_seconds: f64,
    /// The number of profiler samples.
    pub samples: f64,
    pub clock_reads: f64,
}

/// The batches of one run, with or without metrics.
#[derive(Clone, Copy, Debug)]
pub struct Run(pub [Batch; BATCHES]);

impl Run {
    /// Returns the sum of `field` over all batches.
    pub fn total(&self, field: impl Fn(&Batch) -> f64) -> f64 {
        self.0.iter().map(field).sum()
    }

    /// Returns the share of CPU time outside hooks and engine, and its relative standard error.
    fn unmarked_share(&self) -> (f64, f64) {
        let unmarked =
            |batch: &Batch| batch.cpu_seconds - batch.hook_seconds - batch.engine_seconds;
        let share = self.total(unmarked) / self.total(|batch| batch.cpu_seconds);
        // The share is a ratio of two sums, so its error is estimated from how far each batch's
        // unmarked time is from the time that the overall share predicts.
        let squares = self.total(|batch| (unmarked(batch) - share * batch.cpu_seconds).powi(2));
        let count = BATCHES as f64;
        (share, (squares * count / (count - 1.0)).sqrt() / self.total(unmarked))
    }
}

/// The cost of metrics. Times are CPU nanoseconds per operation.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Cost {
    /// Operations per second in the instrumented run.
    pub per_second: f64,
    /// The time that the process would need without metrics: the denominator of all shares.
    pub baseline_ns: f64,
    /// The time in hooks, after `calibration_ns` has been subtracted.
    pub hooks_ns: f64,
    /// The part of `hooks_ns` that is in the adapter. It is zero for a cluster without one.
    pub adapter_ns: f64,
    /// The rest of `hooks_ns`, which is in the demo's own hooks.
    pub demo_ns: f64,
    /// The time in marked sections that is spent even without metrics, according to the control
    /// run.
    pub calibration_ns: f64,
    pub engine_ns: f64,
    /// The CPU time of the hooks and the engine, as a share of `baseline_ns`.
    pub overhead: f64,
    /// The 95 % confidence interval of `overhead`.
    pub interval: (f64, f64),
    /// The share of one core that the hooks and the engine use.
    pub core_share: f64,
    /// The number of times that the cluster under test reads the clock, per operation.
    pub clock_reads: f64,
    /// The time that `clock_reads` take in a tight loop, which is a lower bound for `hooks_ns`.
    pub floor_ns: f64,
    /// The number of profiler samples in the instrumented run.
    pub samples: u64,
    /// The number of profiler samples in the control run.
    pub control_samples: u64,
}

impl Cost {
    pub fn new(instrumented: &Run, control: &Run, clock_read_ns: f64) -> Self {
        let (share, error) = instrumented.unmarked_share();
        let (control_share, control_error) = control.unmarked_share();
        // The unmarked work is the same in both runs, so total CPU time is inversely proportional
        // to the unmarked share.
        let factor = control_share / share;
        let overhead = factor - 1.0;
        let margin = T_QUANTILE * factor * error.hypot(control_error);

        let operations = instrumented.total(|batch| batch.operations);
        let mean = |field: fn(&Batch) -> f64| instrumented.total(field) / operations;
        let baseline_ns = 1e9 * mean(|batch| batch.cpu_seconds) / factor;
        let calibration_ns = baseline_ns * (1.0 - control_share);
        let hooks_ns = 1e9 * mean(|batch| batch.hook_seconds) - calibration_ns;
        // The adapter's sections are calibrated by the same sections of the control run.
        let control_adapter_share =
            control.total(|batch| batch.adapter_seconds) / control.total(|batch| batch.cpu_seconds);
        let adapter_ns =
            1e9 * mean(|batch| batch.adapter_seconds) - baseline_ns * control_adapter_share;
        let per_second = 1.0 / mean(|batch| batch.elapsed_seconds);
        let clock_reads = mean(|batch| batch.clock_reads);
        Self {
            per_second,
            baseline_ns,
            hooks_ns,
            adapter_ns,
            demo_ns: hooks_ns - adapter_ns,
            calibration_ns,
            engine_ns: 1e9 * mean(|batch| batch.engine_seconds),
            overhead,
            interval: (overhead - margin, overhead + margin),
            core_share: overhead * baseline_ns * per_second / 1e9,
            clock_reads,
            floor_ns: clock_reads * clock_read_ns,
            samples: instrumented.total(|batch| batch.samples) as u64,
            control_samples: control.total(|batch| batch.samples) as u64,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// An operation takes 10,000 ns, of which 40 are marked as the adapter's and 10 as the demo's.
    /// Metrics add 55 ns in the adapter, 25 ns in the demo's hooks and 20 ns in the engine. The
    /// machine is half as fast during the control run.
    pub fn known_cost() -> Cost {
        let instrumented = Batch {
            operations: 1e5,
            elapsed_seconds: 2.0,
            cpu_seconds: 1.01,
            hook_seconds: 0.013,
            adapter_seconds: 0.0095,
            engine_seconds: 0.002,
            samples: 250.0,
            clock_reads: 2e5,
        };
        let control = Batch {
            cpu_seconds: 2.0,
            hook_seconds: 0.01,
            adapter_seconds: 0.008,
            engine_seconds: 0.0,
            ..instrumented
        };
        Cost::new(&Run([instrumented; BATCHES]), &Run([control; BATCHES]), 15.0)
    }

    #[test]
    fn recovers_a_known_cost() {
        let cost = known_cost();
        for (actual, expected) in [
            (cost.baseline_ns, 10_000.0),
            (cost.hooks_ns, 80.0),
            (cost.adapter_ns, 55.0),
            (cost.demo_ns, 25.0),
            (cost.calibration_ns, 50.0),
            (cost.engine_ns, 20.0),
            (cost.overhead, 0.01),
            (cost.interval.0, 0.01),
            (cost.interval.1, 0.01),
            (cost.core_share, 0.005),
            (cost.floor_ns, 30.0),
        ] {
            assert!((actual / expected - 1.0).abs() < 1e-9, "{expected} in {cost:?}");
        }
    }

    #[test]
    fn interval_has_95_percent_coverage() {
        let mut state = 7_u64;
        let mut simulate = |samples: u32, share: f64| {
            Run(std::array::from_fn(|_| {
                let mut hits = 0;
                for _ in 0..samples {
                    // A linear congruential generator. Its top 53 bits are a uniform fraction.
                    state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    hits += u32::from(((state >> 11) as f64) < share * (1_u64 << 53) as f64);
                }
                let hook_seconds = f64::from(hits) / f64::from(samples);
                Batch {
                    operations: 1.0,
                    elapsed_seconds: 1.0,
                    cpu_seconds: 1.0,
                    hook_seconds,
                    ..Batch::default()
                }
            }))
        };
        let (mut covered, trials) = (0, 1_000);
        for _ in 0..trials {
            // Metrics add 1 % to a baseline of which 0.5 % is marked.
            // As in a real measurement, the control run has half as many samples.
            let cost = Cost::new(&simulate(375, 0.015 / 1.01), &simulate(188, 0.005), 0.0);
            covered += u32::from((cost.interval.0..=cost.interval.1).contains(&0.01));
        }
        let coverage = f64::from(covered) / f64::from(trials);
        assert!((coverage - 0.955).abs() < 0.025, "{coverage}");
    }
}
