//! Measures one cell of the results table: one rival (a measured crate) in one workload. This
//! module calibrates the number of calls per lap (one timed loop), and times the laps.

use std::thread;
use std::time::Duration;

use super::lap::{LapResult, LapSync};
use super::scrape::Scraper;
use super::workload::{Kind, Workload};
use super::{Lap, Recording, Rival, processor};

/// The measurements of one lap.
pub struct Sample {
    /// Nanoseconds per call or scrape, for each thread.
    pub ns: Vec<f64>,
    /// Allocations per call or scrape, over all threads.
    pub allocations: f64,
    /// The number of preemptions during the timed calls.
    pub preemptions: u64,
}

impl Sample {
    /// Returns the mean of the threads' separately measured times.
    pub fn mean_ns(&self) -> f64 {
        self.ns.iter().sum::<f64>() / self.ns.len() as f64
    }
}

/// The state that a rival has built for a workload.
enum Subject {
    Recording(Recording),
    Scrape(Scraper),
}

/// Returns `None` if the rival does not support the workload.
fn build_subject(rival: &dyn Rival, workload: &Workload) -> Option<Subject> {
    match workload.kind {
        Kind::Counters { count } => rival.counters(count).map(Subject::Recording),
        Kind::Histogram => rival.histogram().map(Subject::Recording),
        Kind::ExactHistogram => rival.exact_histogram().map(Subject::Recording),
        Kind::Labels => rival.labels().map(Subject::Recording),
        Kind::LabelledHistogram(source) => rival.labelled_histogram(source).map(Subject::Recording),
        Kind::Gauge => rival.gauge().map(Subject::Recording),
        Kind::InProgress => rival.in_progress().map(Subject::Recording),
        Kind::Scrape { scrape_kind, format, change } => {
            Scraper::new(rival, scrape_kind, format, change).map(Subject::Scrape)
        }
    }
}

/// Returns the number of calls that fill a lap of `length`, or `None` if the rival does not support
/// the workload. For a scrape workload, also checks that the response has the latest values.
pub fn calibrate(rival: &dyn Rival, workload: &Workload, length: Duration) -> Option<usize> {
    let mut subject = build_subject(rival, workload)?;
    // Increase the calls until a trial lasts an eighth of a lap, and then extrapolate. Such a trial
    // is long enough to hide clock overhead and initial page faults, and short enough to repeat.
    let trial_length = length / 8;
    let mut calls = if workload.is_scrape() { 1 } else { 10_000 };
    loop {
        let elapsed_ns = time(&mut subject, workload, calls).mean_ns() * calls as f64;
        if elapsed_ns >= trial_length.as_nanos() as f64 {
            if let Subject::Scrape(scraper) = &mut subject {
                scraper.check();
            }
            let calls_per_lap = length.as_nanos() as f64 / elapsed_ns * calls as f64;
            return Some((calls_per_lap as usize).max(1));
        }
        calls *= 4;
    }
}

/// Builds the workload afresh and runs one lap of it.
pub fn measure(rival: &dyn Rival, workload: &Workload, calls: usize) -> Sample {
    let mut subject = build_subject(rival, workload)
        .expect("calibration showed that the rival supports the workload");
    time(&mut subject, workload, calls)
}

fn time(subject: &mut Subject, workload: &Workload, calls: usize) -> Sample {
    match subject {
        Subject::Recording(recording) => time_recording(recording, workload, calls),
        Subject::Scrape(scraper) => scraper.time(calls),
    }
}

/// Runs one lap on each of the workload's threads, and checks what a reader then sees. Each lap
/// uses new threads, because some crates let a thread register a name only once.
fn time_recording(recording: &Recording, workload: &Workload, calls: usize) -> Sample {
    let threads = workload.threads;
    let before = recording.read();
    let sync = LapSync::new(threads);
    let results: Vec<LapResult> = thread::scope(|scope| {
        let sync = &sync;
        let run = move |thread| {
            if threads > 1 {
                processor::pin_to(thread);
            }
            let mut lap = Lap::new(sync, calls);
            recording.work(&mut lap);
            lap.result()
        };
        let running: Vec<_> = (0..threads).map(|thread| scope.spawn(move || run(thread))).collect();
        running.into_iter().map(|thread| thread.join().expect("a lap does not panic")).collect()
    });
    if let (Some(before), Some(after)) = (before, recording.read()) {
        check(workload.kind, before, after, &results);
    }
    let allocations: u64 = results.iter().map(|lap| lap.allocations).sum();
    Sample {
        ns: results.iter().map(|lap| lap.elapsed.as_nanos() as f64 / calls as f64).collect(),
        allocations: allocations as f64 / (calls * threads) as f64,
        preemptions: results.iter().map(|lap| lap.preemptions).sum(),
    }
}

/// Panics unless the threads' calls explain what a reader saw `before` and `after` their laps.
fn check(kind: Kind, before: u64, after: u64, results: &[LapResult]) {
    match kind {
        Kind::Gauge => {
            let is_last_value = results.iter().any(|lap| lap.all_calls == after);
            assert!(is_last_value, "the gauge is {after}, which no thread has set last");
        }
        Kind::InProgress => assert_eq!(after, 0, "work in progress after all of it has ended"),
        _ => {
            let calls: u64 = results.iter().map(|lap| lap.all_calls).sum();
            assert_eq!(after - before, calls, "calls that a reader sees, and calls made");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;

    fn run_lap(kind: Kind, recording: &Recording) {
        time_recording(recording, &Workload { id: "", title: "", kind, threads: 1 }, 10);
    }

    #[test]
    #[should_panic(expected = "which no thread has set last")]
    fn a_gauge_that_is_not_set_fails_the_check() {
        let recording = Recording::new((), |(), lap| lap.time_numbered(&(), |(), _| {}), |()| 0);
        run_lap(Kind::Gauge, &recording);
    }

    #[test]
    #[should_panic(expected = "work in progress that a reader sees")]
    fn work_that_is_not_counted_fails_the_check() {
        Recording::in_progress((), |()| {}, |(), ()| {}, |()| 0);
    }

    #[test]
    #[should_panic(expected = "after all of it has ended")]
    fn work_that_never_ends_fails_the_check() {
        let recording = Recording::in_progress(
            AtomicU64::new(0),
            |open| _ = open.fetch_add(1, Relaxed),
            |_, ()| {},
            |open| open.load(Relaxed),
        );
        run_lap(Kind::InProgress, &recording);
    }
}
