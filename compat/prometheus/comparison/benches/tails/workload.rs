//! The shapes of the hot loop, and the measurement of one library in one shape.

use crate::libraries;
use crate::system::{interrupts, pin};
use bench_workloads::system::{Usage, ticks};
use std::hint::black_box;
use std::thread;
use std::time::{Duration, Instant};

/// The groups of an application and the pace of its loop.
#[derive(Clone, Copy)]
pub struct Shape {
    pub name: &'static str,
    /// The number of groups. Each step records to a randomly chosen one.
    groups: usize,
    /// KiB of its own memory that the application writes between two steps.
    work_kib: usize,
    /// Microseconds from one step to the next.
    interval_us: u64,
    /// The length of the measurement.
    seconds: u64,
    /// Whether a second thread records in the same series, on the other CPU. It takes the place of
    /// the scraper.
    has_second_thread: bool,
    /// Whether the loop works only for the first [`BURST_US`] of every [`BURST_PERIOD_US`].
    has_bursts: bool,
}

const WARM: Shape = Shape {
    name: "warm",
    groups: 1,
    work_kib: 0,
    interval_us: 10,
    seconds: 4,
    has_second_thread: false,
    has_bursts: false,
};

pub const SHAPES: [Shape; 5] = [
    WARM,
    Shape { name: "cold", work_kib: 1024, interval_us: 100, seconds: 6, ..WARM },
    Shape { name: "500-groups", groups: 500, work_kib: 16, ..WARM },
    Shape { name: "two-threads", groups: 4, interval_us: 2, has_second_thread: true, ..WARM },
    Shape { name: "bursts", groups: 20, work_kib: 16, seconds: 18, has_bursts: true, ..WARM },
];

/// The heading and the decimal places of each figure that [`measure`] returns.
pub const COLUMNS: [(&str, usize); 8] = [
    ("p50_ns", 0),
    ("p99_ns", 0),
    ("p99.9_ns", 0),
    ("p99.99_ns", 0),
    ("faults", 0),
    ("interrupts", 1),
    ("cpu_%", 1),
    ("first_faults", 0),
];

const BURST_US: u64 = 300_000;
const BURST_PERIOD_US: u64 = 6_000_000;
const WARM_UP_SECONDS: u64 = 3;
/// The time between registration and the first step, in which the first snapshot is taken.
const SETTLE_TIME: Duration = Duration::from_millis(1_200);
const HEAP_BYTES: usize = 128 << 20;
const CACHE_LINE_BYTES: usize = 64;
/// The number of steps whose values are generated in advance.
const INPUTS: usize = 16_384;
const LOOP_CPU: usize = 1;
const OTHER_CPU: usize = 0;

struct XorShift(u64);

impl XorShift {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    /// A log-normal latency with a median of 50 µs.
    fn latency_ns(&mut self) -> u64 {
        let normal = (0..12).map(|_| self.next() as f64 / u64::MAX as f64).sum::<f64>() - 6.0;
        (50_000.0 * (0.8 * normal).exp()) as u64
    }
}

/// Measures a library in a shape. It leaves threads running, so call it once in a process.
pub fn measure(library: &str, shape: Shape) -> [f64; COLUMNS.len()] {
    let Shape { groups, work_kib, interval_us, seconds, .. } = shape;
    let mut random = XorShift(0x9E37_79B9_7F4A_7C15);
    let inputs: Vec<[u64; 5]> =
        (0..INPUTS).map(|_| std::array::from_fn(|_| random.latency_ns())).collect();
    // Fill with nonzero values, so that the pages are resident.
    let (mut heap, mut heap_offset) = (vec![1_u8; HEAP_BYTES], 0);
    let mut step_ticks = vec![1_u32; (seconds * 1_000_000 / interval_us) as usize];

    pin(OTHER_CPU);
    let (step, scrape) = black_box(libraries::register(library, groups));
    let is_prepared = library == "prepared";
    let prepare = move || {
        if is_prepared {
            tachometer::prepare_thread().unwrap();
        }
    };
    if shape.has_second_thread {
        let (step, inputs) = (step.clone(), inputs.clone());
        thread::spawn(move || {
            prepare();
            let began = Instant::now();
            for number in 0.. {
                while began.elapsed() < Duration::from_micros(interval_us * number as u64) {}
                step(number % groups, &inputs[number % inputs.len()]);
            }
        });
    } else {
        thread::spawn(move || {
            loop {
                thread::sleep(Duration::from_secs(1));
                scrape();
            }
        });
    }
    pin(LOOP_CPU);
    prepare();
    thread::sleep(SETTLE_TIME);

    // Runs the loop for `seconds`, and returns the number of steps.
    let mut run = |seconds: u64, step_ticks: &mut [u32]| {
        let (began, mut due_us, mut steps) = (Instant::now(), 0_u64, 0);
        while began.elapsed() < Duration::from_secs(seconds) && steps < step_ticks.len() {
            if shape.has_bursts && due_us % BURST_PERIOD_US >= BURST_US {
                due_us = due_us.next_multiple_of(BURST_PERIOD_US);
            }
            if due_us >= seconds * 1_000_000 {
                break;
            }
            while began.elapsed() < Duration::from_micros(due_us) {}
            for _ in 0..work_kib * 1024 / CACHE_LINE_BYTES {
                heap_offset = (heap_offset + CACHE_LINE_BYTES) % HEAP_BYTES;
                heap[heap_offset] = heap[heap_offset].wrapping_add(1);
            }
            let (group, values) =
                black_box((random.next() as usize % groups, inputs[steps % inputs.len()]));
            let before = ticks();
            step(group, &values);
            step_ticks[steps] = (ticks() - before) as u32;
            (steps, due_us) = (steps + 1, due_us + interval_us);
        }
        while began.elapsed() < Duration::from_secs(seconds) {}
        steps
    };
    let faults_at_start = Usage::of_thread().page_faults;
    run(WARM_UP_SECONDS, &mut step_ticks);
    let first_faults = (Usage::of_thread().page_faults - faults_at_start) as f64;

    let interrupts_before = interrupts(LOOP_CPU);
    let (process_before, thread_before) = (Usage::of_process(), Usage::of_thread());
    let (began, first_tick) = (Instant::now(), ticks());
    let steps = run(seconds, &mut step_ticks);
    let elapsed = began.elapsed().as_secs_f64();
    let ns_per_tick = elapsed * 1e9 / (ticks() - first_tick) as f64;
    let (process, thread) = (Usage::of_process(), Usage::of_thread());
    let interrupts_per_second = (interrupts(LOOP_CPU) - interrupts_before) / elapsed;
    black_box(&heap);

    step_ticks[..steps].sort_unstable();
    let quantile = |q: f64| f64::from(step_ticks[(q * steps as f64) as usize]) * ns_per_tick;
    let other_seconds = (process.cpu_seconds - process_before.cpu_seconds)
        - (thread.cpu_seconds - thread_before.cpu_seconds);
    [
        quantile(0.5),
        quantile(0.99),
        quantile(0.999),
        quantile(0.9999),
        (thread.page_faults - thread_before.page_faults) as f64,
        interrupts_per_second,
        other_seconds.max(0.0) / elapsed * 100.0,
        first_faults,
    ]
}
