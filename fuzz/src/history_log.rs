//! Fuzzes the loading of a persisted history. On disk, a history is a log of segment files, which
//! consist of checksummed rows. Each segment belongs to one tier (one time resolution).
//!
//! The inputs are arbitrary segments, valid segments with arbitrary rows, and a valid log that was
//! then corrupted. Loading the corrupted log must report the damage, and must not yield a value
//! that was never recorded.

use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;
use tachometer::query::{MatchOp, Matcher, Series, Source};
use tachometer::{Counter, Engine, FamilyOf, History, ManualClock, Registry, SummarySettings};
use tachometer_history::formats;

/// The time at which the valid log starts, in Unix seconds.
const START_SECONDS: u64 = 1_700_000_000;
/// The resolution and the retention of each tier of the history, in milliseconds.
const TIERS: [(i64, i64); 2] = [(1_000, 60_000), (5_000, 3_600_000)];
/// The history's memory limit, in bytes.
const MEMORY_LIMIT: usize = 128 << 10;

/// The segments to read.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// Arbitrary bytes.
    Raw(Vec<Vec<u8>>),
    /// Segments of arbitrary rows with valid checksums. The flag says whether a segment belongs to
    /// the finest tier.
    Checksummed(Vec<(bool, Vec<Vec<u8>>)>),
    /// A valid log with modified rows and recomputed checksums.
    Edited(Vec<RowEdit>),
    /// A valid log with one corrupted segment, which the index selects.
    Corrupted(u8, Corruption),
}

/// A change to one byte of a row.
#[derive(Arbitrary, Debug)]
pub struct RowEdit {
    segment: u8,
    row: u8,
    /// The offset of the byte in the row.
    offset: u16,
    /// A mask of the bits to invert.
    mask: u8,
    /// Bytes to insert at `offset`.
    inserted: Vec<u8>,
}

#[derive(Arbitrary, Debug)]
pub enum Corruption {
    /// Truncates the segment to this length.
    Truncate(u16),
    /// Inverts bits of one byte, given by its offset and a mask.
    Flip(u16, u8),
    /// Appends these bytes.
    Append(Vec<u8>),
    /// The segment is left out.
    Missing,
    /// The segment appears twice.
    Duplicated,
}

/// The values of the counter `work_total` and the gauge `level`, by Unix time in milliseconds.
type ExpectedSamples = BTreeMap<i64, (f64, f64)>;

/// Returns the segments of a valid log that two consecutive engines wrote, and the values that the
/// engines recorded.
fn valid_log() -> &'static (Vec<Vec<u8>>, ExpectedSamples) {
    static VALID_LOG: OnceLock<(Vec<Vec<u8>>, ExpectedSamples)> = OnceLock::new();
    VALID_LOG.get_or_init(|| {
        let directory =
            std::env::temp_dir().join(format!("tachometer-fuzz-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&directory);
        let mut expected = ExpectedSamples::new();
        for restart in 0..2 {
            let registry = Registry::new();
            let clock = ManualClock::at(Duration::from_secs(START_SECONDS + 100 * restart));
            let engine = Engine::builder().registry(&registry).manual(&clock).start();
            let engine = engine.expect("a new registry");
            let mut builder = History::builder().directory(&directory);
            for (resolution_ms, retention_ms) in TIERS {
                let resolution = Duration::from_millis(resolution_ms as u64);
                builder = builder.tier(resolution, Duration::from_millis(retention_ms as u64));
            }
            let _history = builder.start(&engine).expect("an unused directory");
            let work = registry.counter("work_total", "Work.").expect("a counter");
            let level = registry.gauge("level", "Level.").expect("a gauge");
            let size = registry.histogram("size", "Size.").expect("a histogram");
            let keys =
                registry.metric("keys_total", "By key.").expire_after(Duration::from_secs(2));
            let keys: FamilyOf<Counter, [String; 1]> =
                keys.keys(["key"]).family_of().expect("a family");
            let spent = registry.metric("spent_total", "Money.").float_counter();
            let spent = spent.expect("a float counter");
            let score = registry.metric("score", "Scores.").float_histogram(&[-1.0, 0.5]);
            let score = score.expect("a float histogram");
            let median = SummarySettings::new().quantiles(&[0.5]);
            let pause = registry.summary("pause_seconds", "Pauses.", median).expect("a summary");
            for step in 1..=12 {
                spent.add(0.25);
                score.record(step as f64 / 2.0 - 2.0);
                pause.record(0.5);
                work.add(step);
                level.set(step as f64 / 4.0);
                size.record_n(step * 100, step);
                keys.at([["a", "b", "c"][step as usize / 4 % 3]]).inc();
                clock.advance(Duration::from_secs(1));
                engine.refresh();
                let time_ms = (START_SECONDS + 100 * restart + step) as i64 * 1_000;
                let work_total = (step * (step + 1) / 2) as f64;
                expected.insert(time_ms, (work_total, step as f64 / 4.0));
            }
        }
        let entries = std::fs::read_dir(&directory).expect("the directory exists");
        let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "history"));
        paths.sort();
        let segments = paths.iter().map(|path| std::fs::read(path).expect("a file")).collect();
        let _ = std::fs::remove_dir_all(&directory);
        (segments, expected)
    })
}

/// Loads the segments. Returns the history and the number of damaged segments.
fn read(segments: &[Vec<u8>]) -> (History, usize) {
    let segments: Vec<&[u8]> = segments.iter().map(|segment| &segment[..]).collect();
    formats::history(&TIERS, MEMORY_LIMIT, &segments)
}

/// Formats every series with its samples, for comparison.
fn dump(history: &History) -> Vec<String> {
    // The time range covers every sample, but is narrow enough that arithmetic cannot overflow.
    let select = |matchers: &[Matcher]| {
        history
            .select(matchers, i64::MIN / 4, i64::MAX / 4)
            .expect("an in-memory history is readable")
    };
    let mut series = select(&[]);
    // The buckets and the sum of the float histogram `score` are selected by name.
    for part in ["score_bucket", "score_sum"] {
        series.extend(select(&[Matcher::new("__name__", MatchOp::Equal, part).expect("a name")]));
    }
    let describe = |series: &std::sync::Arc<dyn Series>| {
        let mut floats = Vec::new();
        let mut histograms = Vec::new();
        series.floats(i64::MIN / 4, i64::MAX / 4, &mut floats);
        series.histograms(i64::MIN / 4, i64::MAX / 4, &mut histograms);
        let sample_count =
            series.increase(i64::MIN / 4, i64::MAX / 4).map(|increase| increase.samples);
        format!("{:?} {floats:?} {} {sample_count:?}", series.labels(), histograms.len())
    };
    let mut dump: Vec<String> = series.iter().map(describe).collect();
    dump.sort();
    dump
}

/// Checks that arbitrary segments load deterministically and within the memory limit.
fn check_arbitrary(segments: &[Vec<u8>]) {
    let (history, damaged_count) = read(segments);
    assert!(history.bytes() <= MEMORY_LIMIT, "{} bytes", history.bytes());
    let (again, damaged_count_again) = read(segments);
    assert_eq!((dump(&history), damaged_count), (dump(&again), damaged_count_again));
}

/// Returns whether a segment ends at a row boundary.
fn is_intact(segment: &[u8]) -> bool {
    // A segment has a header of 53 bytes, and each row a header of 8.
    let rows = formats::payloads(segment);
    segment.len() >= 53 && 53 + rows.iter().map(|row| 8 + row.len()).sum::<usize>() == segment.len()
}

/// Corrupts the segment at `index` of the valid log, and checks what the log then returns.
fn check_corrupted(index: u8, corruption: &Corruption) {
    let (valid_log, expected) = valid_log();
    let index = usize::from(index) % valid_log.len();
    let mut segments = valid_log.clone();
    // Whether damage must be reported, or `None` if either result is acceptable.
    let mut expect_damage = None;
    let length = segments[index].len();
    match corruption {
        Corruption::Truncate(new_length) => {
            segments[index].truncate(usize::from(*new_length) % length);
            expect_damage = Some(!is_intact(&segments[index]));
        }
        Corruption::Flip(byte, mask) => {
            segments[index][usize::from(*byte) % length] ^= mask;
            expect_damage = Some(*mask != 0);
        }
        Corruption::Append(appended) => {
            segments[index].extend_from_slice(appended);
            expect_damage = Some(!is_intact(&segments[index]));
        }
        Corruption::Missing => drop(segments.remove(index)),
        Corruption::Duplicated => {
            let copy = segments[index].clone();
            segments.push(copy);
        }
    }
    let (history, damaged_count) = read(&segments);
    if let Some(expect_damage) = expect_damage {
        assert_eq!(damaged_count > 0, expect_damage, "{corruption:?} of segment {index}");
    }
    // `spent_total` grows by 0.25 per snapshot, so it has the same values as the gauge `level`.
    for (name, is_work_total) in [("work_total", true), ("level", false), ("spent_total", false)] {
        let end = Duration::from_secs(2 * START_SECONDS);
        let Ok(window) = history.between(name, &[], Duration::ZERO, end) else { continue };
        let points = window.series().next().expect("a series").points();
        for (time, actual) in points {
            let Some(actual) = actual else { continue };
            let time_ms = time.as_millis() as i64;
            let &(work, level) = expected.get(&time_ms).expect("a snapshot was taken at this time");
            assert_eq!(actual, if is_work_total { work } else { level }, "{name} at {time:?}");
        }
        if is_work_total {
            // Each of the two runs adds 1 + 2 + … + 12 = 78. No increment may be counted twice.
            assert!(window.increase().expect("a counter") <= 2 * 78);
        }
    }
    if let Ok(window) = history.window("size", &[], Duration::from_secs(3_000)) {
        let histogram = window.histogram().expect("a histogram");
        assert!(histogram.count() <= 2 * 78, "{histogram:?}");
        // The largest value is 1,200, and its bucket ends at 1,207.
        assert!(histogram.max().is_none_or(|max| max <= 1_207), "{histogram:?}");
    }
    if let Ok(window) = history.window("score", &[], Duration::from_secs(3_000)) {
        let histogram = window.histogram().expect("a histogram");
        let explicit = histogram.explicit().expect("a float histogram");
        assert_eq!(explicit.bounds(), [-1.0, 0.5]);
        let [low, high] = explicit.cumulative() else { panic!("{explicit:?}") };
        // Each of the two runs records the 12 values -1.5, -1.0, …, 4.0. Two are at most -1 and
        // five are at most 0.5. The negative values sum to -3, and the positive ones to 18.
        assert!(*low <= 2 * 2 && *high <= 2 * 5 && explicit.count() <= 2 * 12, "{explicit:?}");
        assert!((2.0 * -3.0..=2.0 * 18.0).contains(&explicit.sum()), "{explicit:?}");
    }
}

/// Runs one input.
pub fn run(plan: &Plan) {
    match plan {
        Plan::Raw(segments) => check_arbitrary(segments),
        Plan::Checksummed(contents) => {
            let segments = contents.iter().zip(1..).map(|((is_finest, rows), number)| {
                let rows: Vec<_> = rows.iter().filter(|row| !row.is_empty()).cloned().collect();
                formats::segment(if *is_finest { 1_000 } else { 5_000 }, *is_finest, number, &rows)
            });
            check_arbitrary(&segments.collect::<Vec<_>>());
        }
        Plan::Edited(edits) => {
            let mut payloads: Vec<_> =
                valid_log().0.iter().map(|bytes| formats::payloads(bytes)).collect();
            for RowEdit { segment, row, offset, mask, inserted } in edits {
                let count = payloads.len();
                let rows = &mut payloads[usize::from(*segment) % count];
                let count = rows.len();
                let row = &mut rows[usize::from(*row) % count];
                let offset = usize::from(*offset) % row.len();
                row[offset] ^= mask;
                row.splice(offset..offset, inserted.iter().copied());
            }
            let segments =
                payloads.iter().zip(&valid_log().0).zip(1..).map(|((rows, original), number)| {
                    // Byte 32 of the header says whether the segment belongs to the finest tier.
                    let is_finest = original[32] == 1;
                    formats::segment(if is_finest { 1_000 } else { 5_000 }, is_finest, number, rows)
                });
            check_arbitrary(&segments.collect::<Vec<_>>());
        }
        Plan::Corrupted(index, corruption) => check_corrupted(*index, corruption),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random_inputs::run_random_inputs;

    #[test]
    fn random_inputs_agree_with_their_oracles() {
        run_random_inputs(3_000, 200, run);
    }
}
