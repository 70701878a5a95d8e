//! The measurements of one trial: a timed run of a cluster under load.

use std::time::Duration;

use super::Round;
use crate::text::rate;
use crate::usage::CpuTime;

/// The result of one trial.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    /// The throughput, in operations per second.
    pub per_second: f64,
    /// The CPU time per operation, excluding busy polling.
    cpu_ns: f64,
    /// The average number of cores in use, including busy polling.
    cores: f64,
    /// The share of one core that the engine's threads used. `None` if the engine has no threads,
    /// or their CPU time is unknown.
    pub engine_share: Option<f64>,
}

impl Trial {
    pub fn from_segments(segments: &[Segment]) -> Self {
        let elapsed = segments.iter().map(|segment| segment.elapsed).sum();
        let operations = segments.iter().map(|segment| segment.operations).sum();
        let useful: Duration =
            segments.iter().map(|segment| segment.cpu_time.without_polling()).sum();
        let process: Duration = segments.iter().map(|segment| segment.cpu_time.process).sum();
        let engine: Option<Duration> = segments.iter().map(|segment| segment.cpu_time.engine).sum();
        let share = |time: Duration| time.div_duration_f64(elapsed);
        Self {
            per_second: rate(operations, elapsed),
            cpu_ns: useful.as_nanos() as f64 / operations.max(1) as f64,
            cores: share(process),
            engine_share: engine.map(share),
        }
    }

    /// Estimates what the trial would have measured without the engine's threads.
    ///
    /// The engine's CPU time is subtracted from the time per operation. The throughput is raised,
    /// because the cluster would have used the freed CPU time. If `is_paced` is set, the load has a
    /// fixed rate, so the throughput stays the same.
    pub fn without_engine(self, is_paced: bool) -> Self {
        let engine_cores = self.engine_share.unwrap_or(0.0);
        let engine_fraction = if is_paced { 0.0 } else { engine_cores / self.cores };
        Self {
            per_second: self.per_second / (1.0 - engine_fraction),
            cpu_ns: self.cpu_ns - 1e9 * engine_cores / self.per_second,
            ..self
        }
    }
}

/// Builds a round from the averages of the trials with and without metrics.
pub fn average_round(with_metrics: &[Trial], baseline: &[Trial]) -> Round {
    let mean = |trials: &[Trial], field: fn(&Trial) -> f64| {
        trials.iter().map(field).sum::<f64>() / trials.len() as f64
    };
    let engine_share = with_metrics.iter().map(|trial| trial.engine_share).sum::<Option<f64>>();
    Round {
        with_metrics: mean(with_metrics, |trial| trial.per_second),
        without_metrics: mean(baseline, |trial| trial.per_second),
        with_metrics_ns: mean(with_metrics, |trial| trial.cpu_ns),
        without_metrics_ns: mean(baseline, |trial| trial.cpu_ns),
        engine_share: engine_share.map(|sum| sum / with_metrics.len() as f64),
    }
}

/// An uninterrupted part of a trial.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    pub operations: u64,
    pub elapsed: Duration,
    /// The CPU time that the process used during the segment.
    pub cpu_time: CpuTime,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engines_cpu_time_is_subtracted_from_paused_trials() {
        let trial = Trial { per_second: 990.0, cpu_ns: 1e6, cores: 2.0, engine_share: Some(0.02) };
        let baseline = trial.without_engine(false);
        // The engine used 1 % of the two cores, so 990 is 99 % of the throughput without it.
        assert!((baseline.per_second - 1000.0).abs() < 1e-9, "{baseline:?}");
        // The 990 operations of one second took 0.99 s of CPU time, of which the engine used 20 ms.
        assert!((baseline.cpu_ns * 990.0 - 0.97e9).abs() < 1.0, "{baseline:?}");
        // Paced clients would not have sent more operations.
        assert_eq!(trial.without_engine(true).per_second, trial.per_second);
    }

    #[test]
    fn each_side_is_averaged_over_its_own_trials() {
        let trial = |per_second, engine_share| Trial {
            per_second,
            cpu_ns: 1e4 / per_second,
            cores: 1.0,
            engine_share,
        };
        let with_metrics = [trial(10.0, Some(0.25)), trial(20.0, Some(0.75))];
        let baseline = [10.0, 20.0, 40.0, 50.0].map(|rate| trial(rate, None));
        let expected = Round {
            with_metrics: 15.0,
            without_metrics: 30.0,
            with_metrics_ns: 750.0,
            without_metrics_ns: 487.5,
            engine_share: Some(0.5),
        };
        assert_eq!(average_round(&with_metrics, &baseline), expected);
    }
}
