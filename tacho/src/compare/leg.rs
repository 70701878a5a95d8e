//! The measurements of one leg: a timed trial of a cluster under load.

use std::time::Duration;

use super::Round;
use crate::text::rate;
use crate::usage::CpuTime;

/// The result of one leg.
#[derive(Clone, Copy, Debug)]
pub struct Leg {
    pub per_second: f64,
    /// CPU time per operation.
    processor_ns: f64,
    /// The average number of cores in use, including busy polling.
    processors: f64,
    /// `None` if the engine has no threads, or their CPU time is unknown.
    pub engine_share: Option<f64>,
}

impl Leg {
    pub fn of(pieces: &[Piece]) -> Self {
        let took = pieces.iter().map(|piece| piece.took).sum();
        let done = pieces.iter().map(|piece| piece.done).sum();
        let needed: Duration = pieces.iter().map(|piece| piece.used.needed()).sum();
        let process: Duration = pieces.iter().map(|piece| piece.used.process).sum();
        let engine: Option<Duration> = pieces.iter().map(|piece| piece.used.engine).sum();
        let share = |time: Duration| time.div_duration_f64(took);
        Self {
            per_second: rate(done, took),
            processor_ns: needed.as_nanos() as f64 / done.max(1) as f64,
            processors: share(process),
            engine_share: engine.map(share),
        }
    }

    /// Estimates the leg without the engine's threads. Unless the load is paced, the cluster would
    /// have used their CPU time.
    pub fn without_engine(self, is_paced: bool) -> Self {
        let engine = self.engine_share.unwrap_or(0.0);
        let used = if is_paced { 0.0 } else { engine / self.processors };
        Self {
            per_second: self.per_second / (1.0 - used),
            processor_ns: self.processor_ns - 1e9 * engine / self.per_second,
            ..self
        }
    }
}

/// Averages the legs on each side of a comparison.
pub fn round(with: &[Leg], without: &[Leg]) -> Round {
    let mean =
        |legs: &[Leg], of: fn(&Leg) -> f64| legs.iter().map(of).sum::<f64>() / legs.len() as f64;
    let engine_share = with.iter().map(|leg| leg.engine_share).sum::<Option<f64>>();
    Round {
        with_metrics: mean(with, |leg| leg.per_second),
        without_metrics: mean(without, |leg| leg.per_second),
        with_metrics_ns: mean(with, |leg| leg.processor_ns),
        without_metrics_ns: mean(without, |leg| leg.processor_ns),
        engine_share: engine_share.map(|sum| sum / with.len() as f64),
    }
}

/// An uninterrupted part of a leg.
#[derive(Clone, Copy, Debug)]
pub struct Piece {
    pub done: u64,
    pub took: Duration,
    pub used: CpuTime,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engines_cpu_time_is_subtracted_from_paused_legs() {
        let leg =
            Leg { per_second: 990.0, processor_ns: 1e6, processors: 2.0, engine_share: Some(0.02) };
        let without = leg.without_engine(false);
        assert!((without.per_second - 1000.0).abs() < 1e-9, "{without:?}");
        // The engine used 0.02 s of the 0.99 s.
        assert!((without.processor_ns * 990.0 - 0.97e9).abs() < 1.0, "{without:?}");
        // Paced clients would not have done more.
        assert_eq!(leg.without_engine(true).per_second, leg.per_second);
    }

    #[test]
    fn each_side_is_averaged_over_its_own_legs() {
        let leg = |per_second, engine_share| Leg {
            per_second,
            processor_ns: 1e4 / per_second,
            processors: 1.0,
            engine_share,
        };
        let with = [leg(10.0, Some(0.25)), leg(20.0, Some(0.75))];
        let without = [10.0, 20.0, 40.0, 50.0].map(|rate| leg(rate, None));
        let expected = Round {
            with_metrics: 15.0,
            without_metrics: 30.0,
            with_metrics_ns: 750.0,
            without_metrics_ns: 487.5,
            engine_share: Some(0.5),
        };
        assert_eq!(round(&with, &without), expected);
    }
}
