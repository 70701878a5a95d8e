//! Schedules a client's operations: back to back, or at random times that a seed determines.

use std::time::{Duration, Instant};

use tachometer::testing::{Arrivals, ClosedLoop, LoopClient, OpenLoop, Random, Values};

/// An endless schedule of one client's operations.
#[derive(Debug)]
pub struct Schedule {
    started_at: Instant,
    load: Load,
}

#[derive(Debug)]
enum Load {
    /// Operations are due at random times, regardless of when earlier ones finish.
    Open(Box<OpenLoop>),
    /// Each operation starts as soon as the previous one has finished.
    Closed(Box<LoopClient>),
}

/// One operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledOperation {
    /// The scheduled start, from which latency is measured, or `None` to start immediately.
    pub due: Option<Instant>,
    /// A random number, which the workload uses as a key or a value.
    pub payload: u64,
}

impl Schedule {
    /// Creates the schedule for one client. `clients` is the number of clients, and `rate` is their
    /// combined number of operations per second. Without a `rate`, operations run back to back.
    pub fn new(
        seed: u64,
        client_index: u64,
        clients: u32,
        rate: Option<f64>,
        payloads: Values,
    ) -> Result<Self, tachometer::Error> {
        let load = match rate {
            Some(rate) => {
                let client_seed = Random::stream(seed, "client", client_index).next_u64();
                let arrivals = Arrivals::poisson(rate / f64::from(clients.max(1)))?;
                Load::Open(Box::new(OpenLoop::new(client_seed, arrivals, payloads)))
            }
            None => {
                let pause_ns = Values::fixed(0);
                let load = ClosedLoop::new(seed, pause_ns, payloads);
                Load::Closed(Box::new(load.client(client_index)))
            }
        };
        Ok(Self { started_at: Instant::now(), load })
    }

    /// The next operation.
    pub fn next_operation(&mut self) -> ScheduledOperation {
        // Both iterators are infinite, so the fallbacks are never used.
        match &mut self.load {
            Load::Open(load) => {
                let next = load.next();
                let at = next.map_or(Duration::MAX, |next| next.at);
                let due = self.started_at.checked_add(at).unwrap_or(self.started_at);
                ScheduledOperation { due: Some(due), payload: next.map_or(0, |next| next.value) }
            }
            Load::Closed(client) => ScheduledOperation {
                due: None,
                payload: client.next().map_or(0, |step| step.value),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_determined_by_the_seed() {
        let operations = |seed, rate| {
            let values = Values::uniform(0, 1_000).unwrap();
            let mut schedule = Schedule::new(seed, 3, 4, rate, values).unwrap();
            let started_at = schedule.started_at;
            let operation = |operation: ScheduledOperation| {
                (operation.due.map(|due| due - started_at), operation.payload)
            };
            (0..100).map(|_| operation(schedule.next_operation())).collect::<Vec<_>>()
        };
        for rate in [None, Some(400.0)] {
            assert_eq!(operations(7, rate), operations(7, rate));
            assert_ne!(operations(7, rate), operations(8, rate));
        }
        assert!(operations(7, None).iter().all(|(due, _)| due.is_none()));
        // Each of the four clients has a rate of 100 per second, so 100 operations take about 1 s.
        let last = operations(7, Some(400.0))[99].0.unwrap();
        assert!((0.6..1.5).contains(&last.as_secs_f64()), "100 a second: {last:?}");
    }
}
