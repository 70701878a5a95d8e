//! An engine with a history and a manual clock, and reproducible random values to record.

use bench_workloads::fresh;
use std::path::Path;
use std::time::Duration;
use tachometer::{Engine, History, ManualClock, Registry};

/// A random number generator that gives the same sequence in every run.
pub struct Random(pub u64);

impl Random {
    /// Returns a uniform number from 0 to 1, using xorshift64*.
    pub fn next(&mut self) -> f64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns an approximately standard normal number.
    pub fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.next()).sum::<f64>() - 6.0
    }

    /// Returns a lognormal latency around 400 µs, in nanoseconds.
    pub fn latency(&mut self) -> u64 {
        (400_000.0 * (0.5 * self.normal()).exp()) as u64
    }
}

pub struct Fixture {
    pub registry: Registry,
    clock: ManualClock,
    pub engine: Engine,
    pub history: History,
}

/// Starts an engine and a history. With a `directory`, the history is also written to disk.
pub fn fixture_with(self_monitoring: bool, directory: Option<&Path>) -> Fixture {
    let registry = Registry::new();
    // This time is a multiple of 15 s, the interval between the history's long-term rows.
    let clock = ManualClock::at(Duration::from_secs(1_700_000_010));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(self_monitoring);
    let engine = builder.start().expect("the registry has no other engine");
    let builder = History::builder().max_bytes(4 << 30).disk_bytes(16 << 30);
    let builder = match directory {
        Some(directory) => builder.directory(directory),
        None => builder,
    };
    let history = builder.start(&engine).expect("default settings");
    Fixture { registry, clock, engine, history }
}

pub fn fixture() -> Fixture {
    fixture_with(false, None)
}

impl Fixture {
    /// Advances the clock by `duration`, and takes a snapshot.
    pub fn step(&self, duration: Duration) {
        self.clock.advance(duration);
        self.engine.refresh();
    }

    /// Takes a day of snapshots: 5,760 of them, 15 s apart. Calls `update` with the number of each
    /// snapshot before taking it. Returns the peak memory during the last 480 snapshots, in which
    /// two blocks of 240 rows grow and are compressed.
    pub fn run_day(&self, mut update: impl FnMut(u64)) -> MemoryUse {
        let initial_bytes = self.history.bytes();
        let mut peak = MemoryUse { history: 0, resident: 0 };
        for step in 0..5_760 {
            update(step);
            self.step(Duration::from_secs(15));
            if step >= 5_760 - 480 {
                peak.history = peak.history.max(self.history.bytes() - initial_bytes);
                peak.resident = peak.resident.max(fresh::resident_bytes());
            }
        }
        peak
    }
}

pub struct MemoryUse {
    /// The bytes that the history accounts for, without allocator overhead.
    pub history: usize,
    /// The resident bytes of the whole process.
    pub resident: u64,
}
