//! The cost of recording in five kinds of application, called shapes: a thread that records without
//! a pause, a steady load on 200 groups, a skewed load on 10,000 groups, and two whose call sites
//! look up their labels. A group is a set of series with the same label values.
//!
//! One step records 3 counters, 2 histograms and a gauge of one group. The column `cpu_ns` is the
//! mean duration of a step plus the other threads' CPU time per step, so it includes any work that
//! a library moves to a background thread.
//!
//! These workloads are a reference for changes to the recording core. Do not change them to improve
//! a result.

mod library;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bench_harness::fresh::Comparison;
use bench_harness::system::{Usage, ticks};
use bench_harness::{Result, XorShift, slow_steps};
pub use library::{
    COUNTERS, GAUGE, HISTOGRAMS, LABELS, Library, Metrics, Register, StepMetrics, Tachometer,
    bounds_seconds, register,
};

/// The groups of an application, its pace, and how it finds its series.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub name: &'static str,
    /// The number of groups. Each step records to one group, chosen log-uniformly, so a few groups
    /// are hot.
    pub groups: usize,
    /// KiB of its own memory that the application writes between two steps.
    pub work_kib: usize,
    /// Microseconds from one step to the next. Zero means no pause.
    pub interval_us: u64,
    pub steps: usize,
    /// Whether each update looks up its label values, instead of using a handle.
    pub looks_up: bool,
}

const fn shape(
    name: &'static str,
    groups: usize,
    work_kib: usize,
    interval_us: u64,
    steps: usize,
) -> Shape {
    Shape { name, groups, work_kib, interval_us, steps, looks_up: false }
}

/// The shapes, in the order in which they are reported.
pub const SHAPES: [Shape; 5] = [
    shape("saturated", 20, 0, 0, 20_000_000),
    shape("steady-200", 200, 4, 5, 700_000),
    shape("skewed-10000", 10_000, 8, 10, 400_000),
    Shape { looks_up: true, ..shape("labels-warm", 30, 0, 5, 600_000) },
    Shape { looks_up: true, ..shape("labels-2000", 2_000, 16, 10, 300_000) },
];

/// The table's columns, each with its number of decimal places: two quantiles of the step
/// duration, the [`slow_steps`], the number of steps, the CPU time per step of
/// other threads and of all threads, the recording thread's page faults, and the growth of peak
/// resident memory.
const COLUMNS: [(&str, usize); 10] = [
    ("p50_ns", 0),
    ("p99_ns", 0),
    ("over_3us", 1),
    ("over_30us", 1),
    ("over_300us", 1),
    ("steps", 0),
    ("other_cpu_ns", 0),
    ("cpu_ns", 0),
    ("page_faults", 0),
    ("MiB", 1),
];

const HEAP_BYTES: usize = 128 << 20;
const CACHE_LINE_BYTES: usize = 64;
/// The number of values that are generated in advance.
const VALUES: usize = 65_536;
/// The number of group choices that are generated in advance.
const GROUP_CHOICES: usize = 1 << 20;
/// A thread that records continuously is timed in batches of this many steps, so that reading
/// the clock does not limit the rate of steps.
const STEPS_PER_BATCH: usize = 1_000;
/// The time between registration and the first step, in which the first snapshot is taken.
const SETTLE_TIME: Duration = Duration::from_millis(1_200);

/// The simulated application: its memory, and the groups and values that it records.
#[derive(Debug)]
pub struct Application {
    shape: Shape,
    values_ns: Vec<u64>,
    /// The group that each step records to, chosen in advance.
    group_choices: Vec<u32>,
    heap: Vec<u8>,
    /// The offset in `heap` that was written last.
    heap_offset: usize,
    next_step: usize,
}

impl Application {
    /// Allocates and touches all of the application's own memory.
    pub fn new(shape: Shape) -> Self {
        let mut random = XorShift(0x2545_F491_4F6C_DD1D);
        let mut uniform = || random.uniform();
        // A bimodal distribution (cache hits and disk writes) that spans five orders of magnitude.
        let value = |_| {
            if uniform() < 0.8 {
                (2e3 * 30f64.powf(uniform())) as u64
            } else {
                (1e6 * 100f64.powf(uniform())) as u64
            }
        };
        let values_ns = (0..VALUES).map(value).collect();
        let count = shape.groups as u32;
        let group = |_| (f64::from(count + 1).powf(uniform()) as u32 - 1).min(count - 1);
        let group_choices = (0..GROUP_CHOICES).map(group).collect();
        Self {
            shape,
            values_ns,
            group_choices,
            heap: vec![1; HEAP_BYTES],
            heap_offset: 0,
            next_step: 0,
        }
    }

    /// The number of steps that are timed together.
    fn steps_per_batch(&self) -> usize {
        if self.shape.interval_us == 0 { STEPS_PER_BATCH } else { 1 }
    }

    /// Runs `steps` steps, and calls `on_batch` with the duration of each batch in clock ticks.
    /// Returns the length of one tick in nanoseconds.
    fn run(
        &mut self,
        metrics: &mut dyn Metrics,
        steps: usize,
        mut on_batch: impl FnMut(u64),
    ) -> f64 {
        let (start, first_tick, steps_per_batch) =
            (Instant::now(), ticks(), self.steps_per_batch());
        for done in (0..steps).step_by(steps_per_batch) {
            while start.elapsed() < Duration::from_micros(self.shape.interval_us * done as u64) {}
            self.simulate_work();
            let (first, len) = (self.next_step, steps_per_batch.min(steps - done));
            // Fetch the first input before the clock starts, so that a batch of one step times only
            // the recording.
            let input = black_box(self.input(first));
            let before = ticks();
            metrics.step(input.0, input.1);
            for step in first + 1..first + len {
                let (group, values) = self.input(step);
                metrics.step(group, values);
            }
            on_batch(ticks() - before);
            self.next_step += len;
        }
        black_box(&self.heap);
        start.elapsed().as_secs_f64() * 1e9 / (ticks() - first_tick) as f64
    }

    /// Returns the group and the two histogram values of step number `step`.
    fn input(&self, step: usize) -> (usize, [u64; 2]) {
        let values = [self.values_ns[step % VALUES], self.values_ns[(step * 7 + 1) % VALUES]];
        (self.group_choices[step % GROUP_CHOICES] as usize, values)
    }

    /// Simulates the application's own work: writes one byte in each cache line of the next
    /// `work_kib` KiB of the heap.
    fn simulate_work(&mut self) {
        for _ in 0..self.shape.work_kib * 1024 / CACHE_LINE_BYTES {
            self.heap_offset = (self.heap_offset + CACHE_LINE_BYTES) % HEAP_BYTES;
            self.heap[self.heap_offset] = self.heap[self.heap_offset].wrapping_add(1);
        }
    }
}

/// Measures each library in each shape, and prints the medians of three fresh processes.
pub fn compare(libraries: &[(&str, Register)]) -> Result {
    let scenarios = &SHAPES.map(|shape| (shape.name, shape));
    Comparison { columns: COLUMNS, scenarios, libraries, rounds: 3 }.run(measure)
}

/// Measures one library in one shape. Returns `None` if the library does not support the shape.
///
/// # Panics
///
/// If the library's histograms have lost a recorded value.
fn measure(shape: Shape, register: Register) -> Option<[f64; 10]> {
    let mut application = Application::new(shape);
    let steps_per_batch = application.steps_per_batch();
    // Fill with a nonzero value, so that the pages are resident before memory is measured.
    let mut batch_ticks = black_box(vec![1_u32; shape.steps.div_ceil(steps_per_batch)]);
    batch_ticks.clear();
    let peak_before_kib = Usage::of_process().peak_resident_kib;
    let mut metrics = black_box(register(shape)?);
    std::thread::sleep(SETTLE_TIME);
    let (process_before, thread_before) = (Usage::of_process(), Usage::of_thread());
    let ns_per_tick =
        application.run(&mut *metrics, shape.steps, |ticks| batch_ticks.push(ticks as u32));
    let (process, thread) = (Usage::of_process(), Usage::of_thread());

    if let Some(observations) = metrics.observations() {
        assert_eq!(observations, 2 * shape.steps as u64, "values in the histograms");
    }
    batch_ticks.sort_unstable();
    let step_ns = |ticks: u32| f64::from(ticks) * ns_per_tick / steps_per_batch as f64;
    let quantile = |q: f64| step_ns(batch_ticks[(q * batch_ticks.len() as f64) as usize]);
    // Leave the slowest 0.01 % of batches out of the mean, because they are mostly preemptions.
    let trimmed = &batch_ticks[..(batch_ticks.len() * 9_999).div_ceil(10_000)];
    let mean_ns = trimmed.iter().copied().map(step_ns).sum::<f64>() / trimmed.len() as f64;
    let other_seconds = (process.cpu_seconds - process_before.cpu_seconds)
        - (thread.cpu_seconds - thread_before.cpu_seconds);
    let other_ns = other_seconds.max(0.0) * 1e9 / shape.steps as f64;
    // The time of a batch does not say how many of its steps were slow.
    let [over_3us, over_30us, over_300us] = match steps_per_batch {
        1 => slow_steps(&batch_ticks, ns_per_tick),
        _ => [f64::NAN; 3],
    };
    Some([
        quantile(0.5),
        quantile(0.99),
        over_3us,
        over_30us,
        over_300us,
        shape.steps as f64,
        other_ns,
        mean_ns + other_ns,
        (thread.page_faults - thread_before.page_faults) as f64,
        (process.peak_resident_kib - peak_before_kib) as f64 / 1024.0,
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_records_two_values() {
        for (looks_up, interval_us) in [(false, 0), (true, 1)] {
            let shape = Shape { looks_up, ..shape("small", 3, 1, interval_us, 1_500) };
            let mut metrics = register::<Tachometer<true>>(shape).unwrap();
            Application::new(shape).run(&mut *metrics, 1_500, |_| {});
            assert_eq!(metrics.observations(), Some(3_000));
        }
    }
}
