//! The cost of recording inside an application whose own work evicts the metrics from the CPU
//! caches.
//!
//! One step is what a consensus loop records for one write: 8 counters, 5 histograms and 2 gauges
//! of one group. Each step is timed on its own, including the time until the CPU has completed its
//! stores. The row `nothing` measures the overhead of that timing.
//!
//! This workload is the reference for changes to the recording core. Do not change it to improve a
//! result.

mod library;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bench_harness::fresh::Comparison;
use bench_harness::system::{Usage, ticks};
use bench_harness::{Result, XorShift, slow_steps};
pub use library::{Group, HISTOGRAMS, Library, Metrics, Register, Tachometer, register};

/// How many groups an application has, and how much other work it does.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub name: &'static str,
    /// The number of groups. Each step records to a randomly chosen group.
    pub groups: usize,
    /// KiB of its own memory that the application writes between two steps.
    pub work_kib: usize,
}

/// The scenarios, in the order in which they are reported.
pub const SCENARIOS: [Scenario; 3] = [
    Scenario { name: "warm", groups: 1, work_kib: 0 },
    Scenario { name: "cold", groups: 1, work_kib: 2048 },
    Scenario { name: "1000-groups", groups: 1000, work_kib: 16 },
];

/// The table's columns, each with its number of decimal places: the time of the first step, two
/// quantiles of all steps, the [`slow_steps`], the number of steps, the recording
/// thread's page faults, the growth of peak resident memory, and the other threads' share of one
/// core after their start.
const COLUMNS: [(&str, usize); 10] = [
    ("first_ns", 0),
    ("p50_ns", 0),
    ("p99_ns", 0),
    ("over_3us", 1),
    ("over_30us", 1),
    ("over_300us", 1),
    ("steps", 0),
    ("page_faults", 0),
    ("MiB", 1),
    ("background_%", 1),
];

/// A measurement ends after this time or after [`MAX_STEPS`].
const DURATION: Duration = Duration::from_secs(4);
const MAX_STEPS: usize = 400_000;
/// Other threads are measured for this long, after the application has run for as long again. Their
/// first rounds allocate, and would overstate what they cost a process that runs for days.
const BACKGROUND_DURATION: Duration = Duration::from_secs(5);
/// The clocks of a process and of its only thread differ by less than this.
const NO_BACKGROUND_SECONDS: f64 = 0.001;
/// Limits the application to 100,000 steps per second.
const STEP_INTERVAL_US: u64 = 10;
const HEAP_BYTES: usize = 256 << 20;
const CACHE_LINE_BYTES: usize = 64;
/// The number of latency values that are generated in advance.
const LATENCIES: usize = 65_536;

/// The simulated application: its memory, and the values that it records.
#[derive(Debug)]
pub struct Application {
    scenario: Scenario,
    random: XorShift,
    latencies_ns: Vec<u64>,
    heap: Vec<u8>,
    /// The offset in `heap` that was written last.
    heap_offset: usize,
}

impl Application {
    /// Allocates and touches all of the application's own memory.
    pub fn new(scenario: Scenario) -> Self {
        let mut random = XorShift(0x9E37_79B9_7F4A_7C15);
        let latencies_ns = (0..LATENCIES).map(|_| random.latency_ns()).collect();
        Self { scenario, random, latencies_ns, heap: vec![1; HEAP_BYTES], heap_offset: 0 }
    }

    /// Runs steps until `max_steps` or `duration` is reached. Calls `on_step` with the number of
    /// each step and its duration in clock ticks.
    fn run(
        &mut self,
        metrics: &mut dyn Metrics,
        max_steps: usize,
        duration: Duration,
        mut on_step: impl FnMut(usize, u64),
    ) -> Run {
        let (start, first_tick, mut steps) = (Instant::now(), ticks(), 0);
        while start.elapsed() < duration && steps < max_steps {
            while start.elapsed() < Duration::from_micros(STEP_INTERVAL_US * steps as u64) {}
            self.simulate_work();
            let values: [u64; HISTOGRAMS] = black_box(std::array::from_fn(|_| {
                self.latencies_ns[self.random.bits() as usize % LATENCIES]
            }));
            let group = black_box(self.random.bits() as usize % self.scenario.groups);
            let before = ticks();
            metrics.step(group, &values);
            on_step(steps, ticks() - before);
            steps += 1;
        }
        let seconds = start.elapsed().as_secs_f64();
        let ns_per_tick = seconds * 1e9 / (ticks() - first_tick) as f64;
        black_box(&self.heap);
        Run { steps, seconds, ns_per_tick }
    }

    /// Runs on, and returns the share of one core that the process's other threads take.
    fn background_share(&mut self, metrics: &mut dyn Metrics) -> f64 {
        let seconds = || Usage::of_process().cpu_seconds - Usage::of_thread().cpu_seconds;
        if seconds() < NO_BACKGROUND_SECONDS {
            return 0.0;
        }
        self.run(metrics, usize::MAX, BACKGROUND_DURATION, |_, _| {});
        let before = seconds();
        let run = self.run(metrics, usize::MAX, BACKGROUND_DURATION, |_, _| {});
        ((seconds() - before) / run.seconds).max(0.0)
    }

    /// Simulates the application's own work: writes one byte in each cache line of the next
    /// `work_kib` KiB of the heap.
    fn simulate_work(&mut self) {
        let (heap, mut heap_offset) = (&mut self.heap[..], self.heap_offset);
        for _ in 0..self.scenario.work_kib * 1024 / CACHE_LINE_BYTES {
            heap_offset = (heap_offset + CACHE_LINE_BYTES) % HEAP_BYTES;
            heap[heap_offset] = heap[heap_offset].wrapping_add(1);
        }
        self.heap_offset = heap_offset;
    }
}

/// The totals of one call to [`Application::run`].
struct Run {
    steps: usize,
    seconds: f64,
    ns_per_tick: f64,
}

/// Measures each library in each scenario, and prints the medians of three fresh processes.
pub fn compare(libraries: &[(&str, Register)]) -> Result {
    let scenarios = &SCENARIOS.map(|scenario| (scenario.name, scenario));
    Comparison { columns: COLUMNS, scenarios, libraries, rounds: 3 }
        .run(|scenario, register| Some(measure(scenario, register)))
}

/// Measures one library in one scenario. Memory and page faults are only valid in a fresh process.
///
/// # Panics
///
/// If the library's histograms have lost a recorded value.
fn measure(scenario: Scenario, register: Register) -> [f64; 10] {
    let mut application = Application::new(scenario);
    // Fill with a nonzero value, so that the pages are resident before memory is measured.
    let mut step_ticks = black_box(vec![1_u32; MAX_STEPS]);
    let peak_before_kib = Usage::of_process().peak_resident_kib;
    let mut metrics = black_box(register(scenario.groups));
    let faults_before = Usage::of_thread().page_faults;
    let run = application
        .run(&mut *metrics, MAX_STEPS, DURATION, |step, ticks| step_ticks[step] = ticks as u32);
    let (process, thread) = (Usage::of_process(), Usage::of_thread());

    if let Some(observations) = metrics.observations() {
        assert_eq!(observations, (run.steps * HISTOGRAMS) as u64, "values in the histograms");
    }
    let step_ticks = &mut step_ticks[..run.steps];
    let first_ns = f64::from(step_ticks[0]) * run.ns_per_tick;
    step_ticks.sort_unstable();
    let quantile =
        |q: f64| f64::from(step_ticks[(q * run.steps as f64) as usize]) * run.ns_per_tick;
    let [over_3us, over_30us, over_300us] = slow_steps(step_ticks, run.ns_per_tick);
    [
        first_ns,
        quantile(0.5),
        quantile(0.99),
        over_3us,
        over_30us,
        over_300us,
        run.steps as f64,
        (thread.page_faults - faults_before) as f64,
        (process.peak_resident_kib - peak_before_kib) as f64 / 1024.0,
        application.background_share(&mut *metrics) * 100.0,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_records_five_values() {
        let scenario = Scenario { name: "small", groups: 3, work_kib: 1 };
        let mut metrics = register::<Tachometer>(scenario.groups);
        Application::new(scenario).run(&mut *metrics, 40, Duration::MAX, |_, _| {});
        assert_eq!(metrics.observations(), Some(200));
    }
}
