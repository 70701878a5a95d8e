//! The cost of metrics relative to one baseline: a cluster that records no metrics.

use std::fmt;

use anyhow::bail;
use serde::Serialize;

use super::estimate::Estimate;
use super::median;
use crate::system::Descriptor;
use crate::text::format_integer;

/// One measurement of the cluster with metrics and of the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Round {
    /// The throughput with metrics, in operations per second.
    pub with_metrics: f64,
    /// The baseline's throughput.
    pub without_metrics: f64,
    /// The process's CPU time per operation with metrics, in nanoseconds. On a busy machine it
    /// varies less than throughput.
    pub with_metrics_ns: f64,
    /// The baseline's CPU time per operation.
    pub without_metrics_ns: f64,
    /// The share of one core used by the engine's threads, if the operating system reports it.
    pub engine_share: Option<f64>,
}

impl Round {
    /// Throughput with metrics divided by the baseline's.
    pub fn ratio(&self) -> f64 {
        self.with_metrics / self.without_metrics
    }

    /// CPU time per operation with metrics divided by the baseline's.
    pub fn cpu_ratio(&self) -> f64 {
        self.with_metrics_ns / self.without_metrics_ns
    }

    /// The CPU time that metrics add to each operation.
    pub fn extra_ns(&self) -> f64 {
        self.with_metrics_ns - self.without_metrics_ns
    }

    /// The share of one core that metrics use at `rate` operations per second: the fixed cost of
    /// the engine's threads plus the cost of recording each operation.
    fn share_at(&self, rate: f64) -> Option<f64> {
        let engine_share = self.engine_share?;
        // The extra time per operation includes the engine's threads, so subtract their part.
        let recording_ns = self.extra_ns() - 1e9 * engine_share / self.with_metrics;
        Some(engine_share + recording_ns * rate / 1e9)
    }
}

/// The share of one core that metrics use at a given rate.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct CoreShare {
    /// The rate, in operations per second.
    pub per_second: f64,
    /// The extra CPU time per operation, multiplied by the rate.
    pub extra_share: f64,
    /// Like `extra_share`, but counts the engine's threads as a fixed cost that does not grow with
    /// the rate. `None` if their CPU time is unknown.
    pub median_share: Option<f64>,
}

/// The result of all rounds against one baseline.
#[derive(Clone, Debug, Serialize)]
pub struct Cost {
    pub rounds: Vec<Round>,
    /// Throughput with metrics divided by the baseline's.
    pub throughput: Estimate,
    /// CPU time per operation with metrics divided by the baseline's.
    #[serde(rename = "processor")]
    pub cpu_time: Estimate,
    /// The median of the rounds' throughput ratios. The next two fields are their extremes.
    pub median_ratio: f64,
    #[serde(rename = "least_ratio")]
    pub min_ratio: f64,
    #[serde(rename = "greatest_ratio")]
    pub max_ratio: f64,
    pub median_with_metrics_ns: f64,
    pub median_without_metrics_ns: f64,
    /// The CPU time that metrics add to each operation.
    pub median_extra_ns: f64,
    /// The share of one core used by the engine's threads, if the operating system reports it.
    pub median_engine_share: Option<f64>,
    /// The cost under a load of `Descriptor::reference_rate` operations per second. `None` if the
    /// cluster has busy-polling threads, whose CPU time does not scale with the rate.
    #[serde(rename = "stated")]
    pub at_reference_rate: Option<CoreShare>,
}

impl Cost {
    pub(super) fn new(rounds: Vec<Round>, reference_rate: Option<f64>) -> anyhow::Result<Self> {
        if rounds.is_empty() {
            bail!("ended before the first round was complete; nothing to compare");
        }
        let median_of = |figure: fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
        let median_if_known = |figure: &dyn Fn(&Round) -> Option<f64>| {
            rounds.iter().map(figure).collect::<Option<_>>().map(median)
        };
        let ratios = || rounds.iter().map(Round::ratio);
        let median_extra_ns = median_of(Round::extra_ns);
        let at_reference_rate = reference_rate.map(|rate| CoreShare {
            per_second: rate,
            extra_share: median_extra_ns * rate / 1e9,
            median_share: median_if_known(&|round| round.share_at(rate)),
        });
        Ok(Self {
            throughput: Estimate::from_ratios(ratios()),
            cpu_time: Estimate::from_ratios(rounds.iter().map(Round::cpu_ratio)),
            median_ratio: median_of(Round::ratio),
            min_ratio: ratios().fold(f64::INFINITY, f64::min),
            max_ratio: ratios().fold(f64::NEG_INFINITY, f64::max),
            median_with_metrics_ns: median_of(|round| round.with_metrics_ns),
            median_without_metrics_ns: median_of(|round| round.without_metrics_ns),
            median_extra_ns,
            median_engine_share: median_if_known(&|round| round.engine_share),
            at_reference_rate,
            rounds,
        })
    }

    /// Writes the estimates as indented lines.
    pub(super) fn write(&self, f: &mut fmt::Formatter<'_>, descriptor: &Descriptor) -> fmt::Result {
        let Descriptor { operation, operations, .. } = descriptor;
        let Self { median_ratio, min_ratio, max_ratio, median_extra_ns, .. } = self;
        writeln!(f, "  throughput ratio: {}", self.throughput)?;
        writeln!(f, "    rounds: median {median_ratio:.4}, from {min_ratio:.4} to {max_ratio:.4}")?;
        let with = self.median_with_metrics_ns;
        let without = self.median_without_metrics_ns;
        writeln!(f, "  CPU time ratio: {}", self.cpu_time)?;
        writeln!(
            f,
            "    rounds: median {median_extra_ns:+.1} ns per {operation} \
             (medians {with:.1} with, {without:.1} without)"
        )?;
        let Some(at_reference_rate) = self.at_reference_rate else { return Ok(()) };
        let rate = format_integer(at_reference_rate.per_second as u64);
        let extra = 100.0 * at_reference_rate.extra_share;
        write!(f, "  at {rate} {operations}/s: {extra:+.4} % of one core")?;
        if let Some(share) = at_reference_rate.median_share {
            write!(f, ", or {:+.4} % with the engine's threads as a fixed cost", 100.0 * share)?;
        }
        writeln!(f)
    }
}
