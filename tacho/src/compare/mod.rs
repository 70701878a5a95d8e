//! Measures the cost of metrics by running the same load on a cluster with metrics and on two
//! baselines. A cluster's probe is its instrumentation: the hooks that record its metrics.
//!
//! - **No probe**: a separate cluster without instrumentation, while no engine runs. This captures
//!   the whole cost, but the difference between two clusters can exceed the cost of metrics.
//! - **Paused probe**: the instrumented cluster itself with recording paused. This is less noisy,
//!   but it misses the cost of the paused hooks, and the cost of the engine's threads is only
//!   estimated.
//!
//! A comparison consists of rounds. Each round runs several timed trials and yields one ratio per
//! baseline, and [`Estimate`](estimate::Estimate) combines the rounds. The `schedule` module
//! describes the order of the trials.

mod build_profile;
mod cost;
pub mod estimate;
mod schedule;
mod trial;

use std::fmt;

use serde::Serialize;

pub use self::build_profile::Build;
pub use self::cost::{CoreShare, Cost, Round};
pub use self::schedule::StallCounts;
pub(crate) use self::schedule::start_and_warm_up;
use self::schedule::{Rounds, TrialRunner};
use crate::summary::Setup;
use crate::system::{Descriptor, Flags, SampledLatency, System};
use crate::text::format_integer;
pub use tacho_bench::median;

/// The result of `--compare`.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    #[serde(flatten)]
    pub setup: Setup,
    pub build: Build,
    /// The latencies that are timed for only a sample of the operations.
    pub sampled: Vec<SampledLatency>,
    /// The number of trials in which no operation completed.
    pub stalled: StallCounts,
    /// The cost relative to the same cluster with its probe paused.
    #[serde(flatten)]
    pub paused: Cost,
    /// The cost relative to a cluster that has no probe.
    pub no_probe: Cost,
}

impl Comparison {
    fn new(setup: Setup, sampled: Vec<SampledLatency>, rounds: Rounds) -> anyhow::Result<Self> {
        Ok(Self {
            paused: Cost::new(rounds.paused, setup.descriptor.reference_rate)?,
            no_probe: Cost::new(rounds.no_probe, setup.descriptor.reference_rate)?,
            stalled: rounds.stalled,
            build: Build::CURRENT,
            sampled,
            setup,
        })
    }

    fn write_rounds(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Descriptor { operation, operations, .. } = self.setup.descriptor;
        let per_second = format!("{operations}/s");
        let cpu = format!("CPU ns per {operation}");
        writeln!(f, "{:5}{per_second:>54}{cpu:>36}", "")?;
        writeln!(
            f,
            "round     metrics    no probe    ratio      paused    ratio     metrics    no probe      paused"
        )?;
        let rate = |per_second: f64| format_integer(per_second as u64);
        let rounds = self.no_probe.rounds.iter().zip(&self.paused.rounds);
        for (number, (no_probe, paused)) in (1..).zip(rounds) {
            write!(f, "{number:>5}{:>12}", rate(paused.with_metrics))?;
            for round in [no_probe, paused] {
                write!(f, "{:>12}{:>9.4}", rate(round.without_metrics), round.ratio())?;
            }
            write!(f, "{:>12.1}", paused.with_metrics_ns)?;
            writeln!(
                f,
                "{:>12.1}{:>12.1}",
                no_probe.without_metrics_ns, paused.without_metrics_ns
            )?;
        }
        if self.stalled != StallCounts::default() {
            let StallCounts { with_metrics, paused, no_probe } = self.stalled;
            writeln!(
                f,
                "rounds were repeated because some trials acknowledged no {operation}: \
                 {with_metrics} with metrics, {no_probe} with no probe, {paused} paused"
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}", self.setup, self.build)?;
        self.write_rounds(f)?;
        writeln!(
            f,
            "with metrics ÷ no probe (a separate cluster, no instrumentation, no engine):"
        )?;
        self.no_probe.write(f, &self.setup.descriptor)?;
        writeln!(f, "with metrics ÷ paused probe (the same cluster, engine CPU time subtracted):")?;
        self.paused.write(f, &self.setup.descriptor)?;
        if let Some(engine) = self.paused.median_engine_share {
            writeln!(f, "the engine's threads use {:.4} % of one core", 100.0 * engine)?;
        }
        // A system lacks a reference rate only if it has busy-polling threads.
        let has_busy_polling = self.setup.descriptor.reference_rate.is_none();
        if has_busy_polling {
            writeln!(f, "CPU time excludes busy polling")?;
        }
        let sampled: Vec<_> = self.sampled.iter().map(SampledLatency::to_string).collect();
        writeln!(f, "latencies timed: {}", sampled.join("; "))
    }
}

/// Runs all rounds. If the process is interrupted, reports the rounds that are complete.
pub async fn compare<S: System>(args: &S::Args) -> anyhow::Result<Comparison> {
    let runner = TrialRunner::<S>::new(args)?;
    let sampled = args.sampled(S::sampled_latencies(runner.sample_every()));
    Comparison::new(args.setup(), sampled, runner.run().await?)
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use clap::Parser;

    use super::*;
    use crate::cli::Cli;
    use crate::raft::cluster::Cluster;

    /// Builds a comparison whose rounds have the throughput `ratios` against the paused probe. The
    /// cluster with no probe is 25 % faster than the paused one, and uses 100 ns less CPU time per
    /// operation.
    fn comparison(ratios: &[f64]) -> anyhow::Result<Comparison> {
        let rounds_with_baseline = |without_metrics, without_metrics_ns| {
            let round = |ratio: &f64| Round {
                with_metrics: 1e5 * ratio,
                without_metrics,
                with_metrics_ns: 907.5,
                without_metrics_ns,
                engine_share: Some(0.0005),
            };
            ratios.iter().map(round).collect()
        };
        let paused = rounds_with_baseline(1e5, 900.0);
        let no_probe = rounds_with_baseline(1.25e5, 800.0);
        Comparison::new(
            Cli::parse_from(["tacho"]).raft.setup(),
            Cluster::sampled_latencies(NonZeroU32::new(4).unwrap()),
            Rounds { paused, no_probe, stalled: StallCounts::default() },
        )
    }

    #[test]
    fn reports_the_median_and_the_spread() {
        let spread = |ratios| {
            let cost = comparison(ratios).unwrap().paused;
            (cost.min_ratio, cost.median_ratio, cost.max_ratio)
        };
        assert_eq!(spread(&[0.99, 1.01, 0.98]), (0.98, 0.99, 1.01));
        assert_eq!(spread(&[0.75, 1.25]), (0.75, 1.0, 1.25));
        assert_eq!(spread(&[0.5]), (0.5, 0.5, 0.5));
    }

    #[test]
    fn reports_both_baselines_and_the_sampling_rates() {
        let text = comparison(&[0.99, 1.01, 0.98]).unwrap().to_string();
        let (_, rest) = text.split_once("with metrics ÷ no probe").unwrap();
        let (no_probe, paused) = rest.split_once("with metrics ÷ paused probe").unwrap();
        for (section, expected) in [
            // This baseline is 25 % faster, so each ratio is divided by 1.25.
            (no_probe, "median 0.7920, from 0.7840 to 0.8080"),
            (no_probe, "+107.5 ns per write (medians 907.5 with, 800.0 without)"),
            (no_probe, "at 10,000 writes/s: +0.1075 % of one core, or +0.1524 %"),
            (paused, "median 0.9900, from 0.9800 to 1.0100"),
            (paused, "CPU time ratio: 1.0083 (too few rounds"),
            (paused, "+7.5 ns per write (medians 907.5 with, 900.0 without)"),
            // The engine's threads account for 5 of the 7.5 ns.
            (paused, "at 10,000 writes/s: +0.0075 % of one core, or +0.0524 %"),
            (paused, "the engine's threads use 0.0500 % of one core"),
            (paused, "latencies timed: commit 1 in 4; client write 1 in 4;"),
        ] {
            assert!(section.contains(expected), "{expected:?} is missing in:\n{text}");
        }
    }

    #[test]
    fn json_keeps_the_paused_baseline_at_the_top_level() {
        let json = serde_json::to_value(comparison(&[1.0]).unwrap()).unwrap();
        for (cost, ratio, ns) in [(&json, 1.0, 900.0), (&json["no_probe"], 0.8, 800.0)] {
            assert_eq!(cost["median_ratio"], ratio);
            assert_eq!(cost["median_without_metrics_ns"], ns);
            assert_eq!(cost["rounds"][0]["without_metrics_ns"], ns);
            assert_eq!(cost["stated"]["per_second"], 1e4);
        }
        assert_eq!(json["sampled"][0], serde_json::json!({ "latency": "commit", "one_in": 4 }));
    }

    #[test]
    fn median_handles_odd_even_and_empty_inputs() {
        assert_eq!(median(vec![3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), 2.5);
        assert!(median(Vec::new()).is_nan());
    }

    #[test]
    fn reports_repeated_rounds() {
        let mut result = comparison(&[1.0]).unwrap();
        assert!(!result.to_string().contains("repeated"));
        result.stalled.no_probe = 1;
        assert!(
            result.to_string().contains("0 with metrics, 1 with no probe, 0 paused"),
            "{result}"
        );
    }

    #[test]
    fn no_complete_round_is_an_error() {
        let error = comparison(&[]).unwrap_err();
        assert!(error.to_string().contains("first round"), "{error}");
    }
}
