//! Truncated, corrupted, renamed and partly lost logs: all returned data is correct, and the damage
//! is reported.
//!
//! The *log* is the history's copy on disk. Each of its files is a *segment*, which has a header
//! and then one record for each *row* (stored snapshot) of one tier.

use crate::log::fixture::{Run, START, TIERS, TempDir, builder, flush, points, seconds, segments};
use std::path::PathBuf;
use tachometer::History;
use test_support::random::Random;

/// The size of a segment's header.
const HEADER_BYTES: usize = 53;
/// The size of the length and checksum that precede each record.
const FRAME_BYTES: usize = 8;

/// A small log of two runs that start a minute apart, with eleven snapshots each.
fn small_log() -> Vec<(PathBuf, Vec<u8>)> {
    let dir = TempDir::new();
    for run in 0..2 {
        let mut run = Run::begin(60 * run);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(11);
        flush(&history);
    }
    segments(&dir.log())
}

/// The expected values of the counter and the gauge at `second`. A run starts every 60 seconds.
fn expected_values(second: u64) -> (f64, f64) {
    let steps = (second % 60) as f64;
    (steps * (steps + 1.0) / 2.0, 10.0 * steps)
}

/// The end offsets of a segment's header and records.
fn record_ends(bytes: &[u8]) -> Vec<usize> {
    let mut ends = vec![HEADER_BYTES];
    while let Some(length) = bytes[ends[ends.len() - 1]..].first_chunk::<4>() {
        ends.push(ends[ends.len() - 1] + FRAME_BYTES + u32::from_le_bytes(*length) as usize);
    }
    ends
}

/// Reads the header flag that marks a segment of the finest tier.
fn is_finest(bytes: &[u8]) -> bool {
    bytes[32] == 1
}

/// Asserts that all values in `history` are correct, and returns the seconds that have a row.
fn check(history: &History, context: &str) -> Vec<u64> {
    let (work, levels) = (points(history, "work_total"), points(history, "level"));
    for (second, value) in &work {
        assert_eq!(*value, expected_values(*second).0, "{context}: work at {second}");
    }
    for (second, value) in &levels {
        assert_eq!(*value, expected_values(*second).1, "{context}: level at {second}");
    }
    let row_seconds: Vec<u64> = work.iter().map(|point| point.0).collect();
    for pair in row_seconds.windows(2) {
        let between = |name: &str| {
            let (from, to) = (seconds(START + pair[0]), seconds(START + pair[1]));
            history.between(name, &[], from, to).unwrap()
        };
        let (from, to) = (expected_values(pair[0]).0 as u64, expected_values(pair[1]).0 as u64);
        let same_run = pair[0] / 60 == pair[1] / 60;
        let increase = if same_run { to - from } else { to };
        assert_eq!(between("work_total").increase().unwrap(), increase, "{context}: {pair:?}");
        assert_eq!(between("size").count().unwrap(), increase, "{context}: sizes of {pair:?}");
    }
    row_seconds
}

/// Loads `files` into a history. Also returns the number of damaged segments.
fn load_segments(files: &[Vec<u8>]) -> (History, usize) {
    let files: Vec<&[u8]> = files.iter().map(|file_bytes| &file_bytes[..]).collect();
    tachometer_history::formats::history(&TIERS, 64 << 20, &files)
}

#[test]
fn an_undamaged_log_has_all_rows() {
    let files: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    assert_eq!(files.len(), 4, "a segment for each tier and run");
    let (history, damaged) = load_segments(&files);
    assert_eq!(damaged, 0);
    let expected: Vec<u64> = (1..=11).chain(61..=71).collect();
    assert_eq!(check(&history, "sound"), expected);
}

#[test]
fn truncation_at_any_byte_keeps_the_earlier_rows() {
    let files: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    for (index, file_bytes) in files.iter().enumerate().filter(|(_, bytes)| is_finest(bytes)) {
        let first_segment = files.iter().find(|file_bytes| is_finest(file_bytes)).unwrap();
        // The second at which this segment's run started.
        let run_start: u64 = if file_bytes == first_segment { 0 } else { 60 };
        let ends = record_ends(file_bytes);
        for cut in 0..file_bytes.len() {
            let mut files = files.clone();
            files[index].truncate(cut);
            // Leave out the coarse tier, whose rows would also be visible.
            files.retain(|file_bytes| file_bytes.len() < HEADER_BYTES || is_finest(file_bytes));
            let (history, damaged) = load_segments(&files);
            let row_seconds = check(&history, &format!("segment {index} cut at {cut}"));
            let complete_rows = ends.iter().skip(1).filter(|end| **end <= cut).count() as u64;
            let surviving_seconds: Vec<u64> =
                row_seconds.into_iter().filter(|time| time / 60 * 60 == run_start).collect();
            let expected: Vec<u64> = (run_start + 1..=run_start + complete_rows).collect();
            assert_eq!(surviving_seconds, expected, "cut at {cut}");
            assert_eq!(damaged, usize::from(!ends.contains(&cut)), "cut at {cut}");
        }
    }
}

#[test]
fn any_corrupted_byte_is_reported_and_yields_no_wrong_values() {
    let files: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    for index in 0..files.len() {
        for byte in 0..files[index].len() {
            for flip in [1, 0x80, 0xff] {
                let mut files = files.clone();
                files[index][byte] ^= flip;
                let (history, damaged) = load_segments(&files);
                let context = format!("segment {index}, byte {byte}, {flip:#x}");
                let row_seconds = check(&history, &context);
                assert_eq!(damaged, 1, "{context}");
                // An intact segment of the finest tier still provides its eleven rows.
                let has_intact = files
                    .iter()
                    .enumerate()
                    .any(|(i, file_bytes)| i != index && is_finest(file_bytes));
                assert!(!has_intact || row_seconds.len() >= 11, "{context}: {row_seconds:?}");
            }
        }
    }
}

/// These rows have valid checksums but content that the encoder never writes.
#[test]
fn truncated_rows_are_rejected_and_malformed_rows_are_harmless() {
    use tachometer_history::formats::{payloads, segment};
    let file_bytes =
        small_log().into_iter().map(|segment| segment.1).find(|file_bytes| is_finest(file_bytes));
    let rows = payloads(&file_bytes.unwrap());
    // Damage the first, second and last row. `segment` takes a step in milliseconds, whether the
    // tier is the finest, a sequence number, and the rows.
    for row in [0, 1, 10] {
        for byte in 0..rows[row].len() {
            let mut truncated = rows.clone();
            truncated[row].truncate(byte.max(1));
            assert_eq!(
                load_segments(&[segment(1_000, true, 1, &truncated)]).1,
                1,
                "row {row} cut at {byte}"
            );
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut malformed = rows.clone();
                malformed[row][byte] = value;
                let (history, _) = load_segments(&[segment(1_000, true, 1, &malformed)]);
                let _ = history.between("level", &[], seconds(0), seconds(1 << 40));
                assert!(history.bytes() < 1 << 20);
            }
        }
    }
}

/// If one of a run's segments is partly or wholly lost, the series continue in the next segment.
#[test]
fn increases_across_a_damaged_segment_are_correct() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    for _ in 0..11 {
        run.steps(10);
        flush(&history);
    }
    drop(history);
    let total = |second: u64| second * (second + 1) / 2;
    let all_segments = segments(&dir.log());
    let finest_indices: Vec<usize> =
        (0..all_segments.len()).filter(|at| is_finest(&all_segments[*at].1)).collect();
    assert!(
        finest_indices.len() >= 6,
        "a segment is an eighth of the span: {}",
        finest_indices.len()
    );
    let files: Vec<_> = all_segments.into_iter().map(|segment| segment.1).collect();
    let mut random = Random::new(7);
    for &index in &finest_indices[..finest_indices.len() - 1] {
        let mut files: Vec<_> = files.clone();
        let byte = HEADER_BYTES + random.below((files[index].len() - HEADER_BYTES) as u64) as usize;
        files[index][byte] ^= 1;
        files.retain(|file_bytes| is_finest(file_bytes));
        let (history, damaged) = load_segments(&files);
        assert_eq!(damaged, 1);
        let row_seconds: Vec<u64> =
            points(&history, "work_total").iter().map(|point| point.0).collect();
        assert!(row_seconds.len() < 110 && row_seconds.last() == Some(&110), "{row_seconds:?}");
        let gap = row_seconds.windows(2).find(|pair| pair[1] != pair[0] + 1);
        // Losing the first segment leaves no gap: the rows just start later.
        let (from, to) = gap.map_or((row_seconds[0], row_seconds[1]), |gap| (gap[0], gap[1]));
        let between = |name: &str| {
            history.between(name, &[], seconds(START + from), seconds(START + to)).unwrap()
        };
        let increase = total(to) - total(from);
        assert_eq!(between("work_total").increase().unwrap(), increase, "{from} to {to}");
        assert_eq!(between("size").count().unwrap(), increase, "{from} to {to}");
        let squares = (from + 1..=to).map(|at| u128::from(at * at)).sum::<u128>();
        assert_eq!(between("size").sum().unwrap(), squares, "{from} to {to}");
    }
}

#[test]
fn damage_is_reported_with_its_offset_and_torn_files_are_repaired() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(11);
    drop((history, run));
    let all_segments = segments(&dir.log());
    let (path, bytes) = all_segments.iter().find(|segment| is_finest(&segment.1)).unwrap();
    let ends = record_ends(bytes);
    // Truncated within the eighth row.
    std::fs::write(path, &bytes[..ends[7] + 3]).unwrap();
    // Starts a history. Returns the seconds that have a row, and the damage that it reports.
    let open = || {
        let run = Run::begin(1_000);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        (check(&history, "torn"), history.damage().to_vec())
    };
    let (row_seconds, damage) = open();
    // Ignore the later row that only the coarse tier contains.
    assert_eq!(
        row_seconds.iter().copied().filter(|at| *at <= 7).collect::<Vec<_>>(),
        [1, 2, 3, 4, 5, 6, 7]
    );
    assert_eq!(damage.len(), 1);
    assert_eq!((&damage[0].file, damage[0].offset, damage[0].bytes), (path, ends[7] as u64, 3));
    let message = damage[0].to_string();
    assert!(
        message.contains("ends in the middle of a record") && message.contains("byte"),
        "{message}"
    );
    assert_eq!(
        std::fs::read(path).unwrap(),
        bytes[..ends[7]],
        "truncated after the last complete row"
    );
    assert_eq!(open().1, []);
    // A flipped bit in the third row.
    let mut flipped = bytes.clone();
    flipped[ends[2] + FRAME_BYTES] ^= 4;
    std::fs::write(path, &flipped).unwrap();
    for _ in 0..2 {
        let (_, damage) = open();
        assert_eq!(damage.len(), 1, "the file is not repaired");
        assert_eq!(
            (damage[0].offset, damage[0].bytes),
            (ends[2] as u64, (bytes.len() - ends[2]) as u64)
        );
        assert!(damage[0].reason.contains("checksum"), "{}", damage[0].reason);
    }
    // An unrelated file, and then a truncated header.
    std::fs::write(path, "#!/bin/sh\n").unwrap();
    assert!(open().1[0].reason.contains("not a history segment"));
    std::fs::write(path, &bytes[..20]).unwrap();
    assert!(open().1[0].reason.contains("header is truncated"));
    assert!(!path.exists(), "a file without rows is deleted");
    assert_eq!(open().1, []);
    // An intact segment that is restored under another segment's name.
    std::fs::write(path.with_file_name("000000000999-1000ms.history"), bytes).unwrap();
    assert!(open().1[0].reason.contains("does not match the segment number"));
}
