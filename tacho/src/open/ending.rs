//! Finds out how and when a process ended, and the last time at which it was still at work.
//!
//! A process that stops or panics takes its Raft nodes down before its final snapshot. That
//! snapshot says only that they are down, which hides what was wrong while they ran.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde_json::json;
use tachometer::query::{Answer, MatchOp, Matcher, Query, Settings, Source};
use tachometer::rules::RuleFile;
use tachometer_query::is_stale;

use super::{format_time, rule_file};
use crate::time::to_ms;

/// A panic that the process outlived by more than this did not end it.
const MAX_UNWINDING_MS: i64 = 5_000;
/// The longest time between the stop of the last node and a recorded stop of the process.
const MAX_SHUTDOWN_MS: i64 = 30_000;
/// The longest pause between two steps of a shutdown. A node that stopped earlier was down while
/// the process was still at work.
const MAX_PAUSE_MS: i64 = 2_000;
/// How far back the snapshots before the end are searched.
const LOOKBACK_MS: i64 = 300_000;

/// The number of running replicas, with their own series or in the counts of shared ones.
const RUNNING: &str = "sum(raft_running{remainder=\"\"} or raft_groups{condition=\"all\"} \
                       - ignoring (condition) raft_groups{condition=\"stopped\"})";
const FAILED: &str = "sum(raft_failed)";
/// The series from which the dashboard reads the endings. Its `ending.js` has the same name.
const ENDED: &str = "tacho:process_ended:timestamp_seconds";

/// Returns the query of how many of the replicas that are left at `last_ms` are running. It does not
/// fall when a Raft group is removed, which is no step of a shutdown.
fn running_of_those_left(last_ms: i64) -> String {
    let last = from_ms(last_ms).as_secs_f64();
    format!(
        "sum((raft_running{{remainder=\"\"}} and raft_running @ {last}) \
         or raft_groups{{condition=\"all\"}} @ {last} \
         - ignoring (condition) raft_groups{{condition=\"stopped\"}})"
    )
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Manner {
    Stopped,
    /// A thread panicked at this Unix time.
    Panicked(Duration),
    /// The data just ends. That of a process that hangs or still runs looks the same.
    Killed,
    /// The process did not record its own metrics, or used an earlier release.
    Unrecorded,
}

/// The end of one history. Its times are Unix times.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ending {
    pub(crate) manner: Manner,
    /// The time of the last snapshot.
    pub(crate) time: Duration,
    /// The time of the last snapshot before the shutdown or the unwinding.
    pub(crate) last_at_work: Duration,
}

impl Ending {
    /// Reads the ending of the history `source`, whose last snapshot is at `time`.
    pub(super) fn read(source: &dyn Source, time: Duration) -> anyhow::Result<Ending> {
        let end_ms = to_ms(time);
        let panic_ms = final_panic_ms(source, end_ms)?;
        let manner = match (panic_ms, value(source, "max(tachometer_history_stopped)", end_ms)?) {
            (Some(panic_ms), _) => Manner::Panicked(from_ms(panic_ms)),
            (None, Some(0.0)) => Manner::Killed,
            (None, Some(_)) => Manner::Stopped,
            (None, None) => Manner::Unrecorded,
        };
        let longest_ms = if manner == Manner::Stopped { MAX_SHUTDOWN_MS } else { MAX_PAUSE_MS };
        let last_ms = panic_ms.unwrap_or(end_ms);
        let at_work_ms = before_shutdown_ms(source, last_ms, longest_ms)?.unwrap_or(last_ms);
        let last_at_work = if at_work_ms < end_ms { from_ms(at_work_ms) } else { time };
        Ok(Ending { manner, time, last_at_work })
    }
}

impl Manner {
    /// Returns the name in JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Manner::Stopped => "stopped",
            Manner::Panicked(_) => "panicked",
            Manner::Killed => "killed_or_running",
            Manner::Unrecorded => "unrecorded",
        }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = format_time(self.time);
        match self.manner {
            Manner::Stopped => write!(f, "the process stopped cleanly at {end}")?,
            Manner::Panicked(time) => {
                write!(f, "the process panicked at {}", format_time(time))?;
                return write!(f, ", and its data ends at {end}");
            }
            Manner::Killed => {
                write!(f, "the process was killed after {end}, unless it hangs or still runs")?;
            }
            Manner::Unrecorded => {
                write!(f, "the data ends at {end}, and does not say how the process ended")?;
            }
        }
        if self.last_at_work.as_secs() < self.time.as_secs() {
            write!(f, "; its nodes stopped after {}", format_time(self.last_at_work))?;
        }
        Ok(())
    }
}

/// Returns a file with a rule for each named ending, which records its manner and its time.
pub(super) fn recording_rules(endings: &[(String, Ending)]) -> anyhow::Result<Option<RuleFile>> {
    let mut rules = Vec::new();
    for (name, ending) in endings {
        let time = match ending.manner {
            Manner::Panicked(time) => time,
            _ => ending.time,
        };
        rules.push(json!({
            "record": ENDED,
            "expr": format!("vector({})", time.as_secs_f64()),
            "labels": { "history": name, "how": ending.manner.name() },
        }));
    }
    rule_file("endings", rules)
}

/// Returns the time of the first snapshot that counts a panic shortly before `end_ms`.
fn final_panic_ms(source: &dyn Source, end_ms: i64) -> anyhow::Result<Option<i64>> {
    let samples = samples(source, "tachometer_history_panics_total", end_ms)?;
    let counts = Vec::from_iter(samples.into_iter().filter(|(_, count)| !is_stale(*count)));
    let mut panic_ms = None;
    let mut previous = None;
    for (time_ms, count) in counts {
        match previous {
            // Another process has taken over the directory.
            Some(previous) if count < previous => panic_ms = None,
            // A history that begins with a count is that of a process that panicked at once.
            _ if count > previous.unwrap_or(0.0) && end_ms - time_ms <= MAX_UNWINDING_MS => {
                panic_ms = panic_ms.or(Some(time_ms));
            }
            _ => {}
        }
        previous = Some(count);
    }
    Ok(panic_ms)
}

/// Returns the time of the last snapshot before the nodes were shut down, if none runs at `last_ms`
/// and the last one stopped at most `longest_ms` earlier.
fn before_shutdown_ms(
    source: &dyn Source,
    last_ms: i64,
    longest_ms: i64,
) -> anyhow::Result<Option<i64>> {
    let count = |query: &str, time_ms| {
        Ok::<_, anyhow::Error>(value(source, query, time_ms)?.unwrap_or(0.0))
    };
    if count(RUNNING, last_ms)? > 0.0 {
        return Ok(None);
    }
    let samples = samples(source, "raft_running", last_ms)?;
    let times = BTreeSet::from_iter(samples.into_iter().map(|(time_ms, _)| time_ms));
    let running_of_those_left = running_of_those_left(last_ms);
    // The latest snapshot with the most of those so far, and the snapshot after the current one.
    let (mut found_ms, mut most) = (None, 0.0);
    let mut later_ms = last_ms;
    for &time_ms in times.range(..last_ms).rev() {
        let is_too_early = match found_ms {
            // Only a snapshot in between shows a pause. Snapshots may be rare, or late.
            Some(found_ms) => found_ms - time_ms > MAX_PAUSE_MS && later_ms != found_ms,
            None => last_ms - later_ms > longest_ms,
        };
        if is_too_early {
            break;
        }
        let running = count(&running_of_those_left, time_ms)?;
        if count(RUNNING, time_ms)? > 0.0 && (found_ms.is_none() || running > most) {
            (found_ms, most) = (Some(time_ms), running);
        }
        later_ms = time_ms;
    }
    // A node that has stopped with an error is the fault, and perhaps the reason for the shutdown.
    match found_ms {
        Some(time_ms) if count(FAILED, last_ms)? > count(FAILED, time_ms)? => Ok(None),
        found_ms => Ok(found_ms),
    }
}

/// Returns the recent samples of all series of the metric `name`, in order of time.
fn samples(source: &dyn Source, name: &str, end_ms: i64) -> anyhow::Result<Vec<(i64, f64)>> {
    let from_ms = end_ms - LOOKBACK_MS;
    let matchers = [Matcher::new("__name__", MatchOp::Equal, name)?];
    let mut samples = Vec::new();
    for series in source.select(&matchers, from_ms, end_ms)? {
        series.floats(from_ms, end_ms, &mut samples);
    }
    samples.sort_by_key(|(time_ms, _)| *time_ms);
    Ok(samples)
}

/// Evaluates a query that has at most one result.
fn value(source: &dyn Source, query: &str, time_ms: i64) -> anyhow::Result<Option<f64>> {
    match Query::parse(query)?.instant(source, time_ms, &Settings::default())? {
        Answer::Vector(samples) => Ok(samples.first().and_then(|sample| sample.value.as_float())),
        _ => Ok(None),
    }
}

fn from_ms(time_ms: i64) -> Duration {
    Duration::from_millis(time_ms.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use tachometer_query::STALE;
    use test_support::promql::memory::MemorySource;

    use super::*;

    const END: i64 = 100;

    /// Returns a history with a sample each second. Each series has its name, its first value, and
    /// the second from which it has the opposite value.
    fn history(series: &[(&str, bool, i64)]) -> MemorySource {
        let mut source = MemorySource::default();
        for (number, &(name, first, change)) in series.iter().enumerate() {
            let sample = |second| (second * 1_000, f64::from(first == (second < change)));
            let labels = [("__name__", name), ("replica", &number.to_string())];
            source = source.with(&labels, &Vec::from_iter((0..=END).map(sample)));
        }
        source
    }

    #[test]
    fn only_the_shutdown_itself_is_left_out() {
        let stops = |second| ("raft_running", true, second);
        let panics = |second| ("tachometer_history_panics_total", false, second);
        let fails = |second| ("raft_failed", false, second);
        let stopped = ("tachometer_history_stopped", false, END);
        let killed = ("tachometer_history_stopped", false, END + 1);
        let cases: [(&[_], _, _); 12] = [
            (&[stops(100), stopped], "stopped", 99),
            (&[stops(80), stopped], "stopped", 79),
            (&[stops(96), stops(97), stops(99), stopped], "stopped", 95),
            // These nodes were down while the process was at work.
            (&[stops(90), stops(100), stopped], "stopped", 99),
            (&[stops(60), stopped], "stopped", 100),
            (&[stops(99), stops(101), stopped], "stopped", 100),
            (&[stops(90), killed], "killed_or_running", 100),
            (&[stops(99), fails(99), stopped], "stopped", 100),
            // Unwinding makes a node fail, but the panic came first.
            (&[stops(100), fails(100), panics(99), stopped], "panicked", 99),
            (&[stops(101), panics(100), killed], "panicked", 100),
            (&[stops(100), panics(50), stopped], "stopped", 99),
            (&[stops(100)], "unrecorded", 99),
        ];
        for (series, manner, at_work) in cases {
            let ending = Ending::read(&history(series), from_ms(END * 1_000)).unwrap();
            let found = (ending.manner.name(), ending.last_at_work.as_secs());
            assert_eq!(found, (manner, at_work), "{series:?}");
        }
    }

    #[test]
    fn the_time_between_two_snapshots_is_no_pause_of_the_shutdown() {
        let mut source = MemorySource::default();
        for (replica, values) in [("1", [1.0, 1.0, 0.0, 0.0]), ("2", [1.0, 1.0, 1.0, 0.0])] {
            let times_ms = [15, 10, 5, 0].map(|before| (END - before) * 1_000).into_iter();
            let labels = [("__name__", "raft_running"), ("replica", replica)];
            source = source.with(&labels, &Vec::from_iter(times_ms.zip(values)));
        }
        let ending = Ending::read(&source, from_ms(END * 1_000)).unwrap();
        assert_eq!(ending.last_at_work.as_secs(), 90);
    }

    #[test]
    fn the_replacement_of_a_group_is_no_step_of_the_shutdown() {
        let running = |group| [("__name__", "raft_running"), ("group", group)];
        let shared = |condition| [("__name__", "raft_groups"), ("condition", condition)];
        // These are the values of the last six seconds.
        let cases: [(&[_], _); 3] = [
            (
                &[
                    (running("removed"), [1.0, 1.0, 1.0, 0.0, STALE, STALE]),
                    (running("created"), [STALE, 1.0, 1.0, 1.0, 1.0, 0.0]),
                ],
                99,
            ),
            (
                &[
                    // The times of the snapshots are those of this metric.
                    (running("pinned"), [1.0, 1.0, 1.0, 1.0, 0.0, 0.0]),
                    (shared("all"), [3.0, 4.0, 4.0, 3.0, 3.0, 3.0]),
                    (shared("stopped"), [0.0, 0.0, 0.0, 0.0, 1.0, 3.0]),
                ],
                98,
            ),
            (&[(running("unregistered"), [1.0, 1.0, 1.0, 1.0, 0.0, STALE])], 98),
        ];
        for (series, at_work) in cases {
            let mut source = MemorySource::default();
            for (labels, values) in series {
                let times_ms = (END - 5..=END).map(|second| second * 1_000);
                source = source.with(labels, &Vec::from_iter(times_ms.zip(*values)));
            }
            let ending = Ending::read(&source, from_ms(END * 1_000)).unwrap();
            assert_eq!(ending.last_at_work.as_secs(), at_work, "{series:?}");
        }
    }
}
