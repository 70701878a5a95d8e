//! Lets background tasks, such as fault injection, run periodically and stop when the run ends.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use crate::timeline::Timeline;

/// The parts of a run that its background tasks share.
#[derive(Clone, Debug)]
pub struct RunContext {
    /// Where the tasks record what they did, such as injecting a fault.
    pub timeline: Arc<Timeline>,
    /// Changes when the run is over.
    pub stopped: watch::Receiver<bool>,
}

impl RunContext {
    /// Returns a ticker that first fires after one `period`. A late tick delays the following ones.
    pub fn ticker(&self, period: Duration) -> Ticker {
        let mut ticks = tokio::time::interval_at(Instant::now() + period, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ticker { ticks, stopped: self.stopped.clone() }
    }
}

/// Ticks at a fixed period until the run ends.
#[derive(Debug)]
pub struct Ticker {
    ticks: Interval,
    stopped: watch::Receiver<bool>,
}

impl Ticker {
    /// Waits for the next tick. Returns `false` if the run has ended.
    pub async fn wait_for_tick(&mut self) -> bool {
        tokio::select! {
            // A dropped sender also ends the run.
            _ = self.stopped.changed() => false,
            _ = self.ticks.tick() => true,
        }
    }
}

/// The background tasks of a run.
pub type Tasks = JoinSet<anyhow::Result<()>>;
