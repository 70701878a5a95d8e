//! Truncated, corrupted, renamed and partly lost logs: all returned data is correct, and the damage
//! is reported.

use crate::log::fixture::{Folder, Run, START, TIERS, builder, flush, points, seconds, segments};
use std::path::PathBuf;
use tachometer::History;
use test_support::random::Random;

/// The sizes of a segment header and a frame header.
const HEADER: usize = 53;
const FRAME: usize = 8;

/// A small log of two runs that start a minute apart, with eleven snapshots each.
fn small_log() -> Vec<(PathBuf, Vec<u8>)> {
    let folder = Folder::new();
    for run in 0..2 {
        let mut run = Run::begin(60 * run);
        let history = builder(&folder.log()).start(&run.engine).unwrap();
        run.steps(11);
        flush(&history);
    }
    segments(&folder.log())
}

/// The expected values of the counter and the gauge at `second`.
fn expected_values(second: u64) -> (f64, f64) {
    let generation = (second % 60) as f64;
    (generation * (generation + 1.0) / 2.0, 10.0 * generation)
}

/// The end offsets of a segment's header and records.
fn ends(bytes: &[u8]) -> Vec<usize> {
    let mut ends = vec![HEADER];
    while let Some(length) = bytes[ends[ends.len() - 1]..].first_chunk::<4>() {
        ends.push(ends[ends.len() - 1] + FRAME + u32::from_le_bytes(*length) as usize);
    }
    ends
}

fn is_finest(bytes: &[u8]) -> bool {
    bytes[32] == 1
}

/// Asserts that all values in `history` are correct, and returns the seconds that have a row.
fn check(history: &History, what: &str) -> Vec<u64> {
    let (work, levels) = (points(history, "work_total"), points(history, "level"));
    for (at, value) in &work {
        assert_eq!(*value, expected_values(*at).0, "{what}: work at {at}");
    }
    for (at, value) in &levels {
        assert_eq!(*value, expected_values(*at).1, "{what}: level at {at}");
    }
    let seen: Vec<u64> = work.iter().map(|point| point.0).collect();
    for pair in seen.windows(2) {
        let between = |name: &str| {
            let (from, to) = (seconds(START + pair[0]), seconds(START + pair[1]));
            history.between(name, &[], from, to).unwrap()
        };
        let (from, to) = (expected_values(pair[0]).0 as u64, expected_values(pair[1]).0 as u64);
        let same_run = pair[0] / 60 == pair[1] / 60;
        let increase = if same_run { to - from } else { to };
        assert_eq!(between("work_total").increase().unwrap(), increase, "{what}: {pair:?}");
        assert_eq!(between("size").count().unwrap(), increase, "{what}: sizes of {pair:?}");
    }
    seen
}

fn read(pieces: &[Vec<u8>]) -> (History, usize) {
    let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &piece[..]).collect();
    tachometer_history::formats::history(&TIERS, 64 << 20, &pieces)
}

#[test]
fn an_undamaged_log_has_all_rows() {
    let pieces: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    assert_eq!(pieces.len(), 4, "a segment for each tier and run");
    let (history, damaged) = read(&pieces);
    assert_eq!(damaged, 0);
    let expected: Vec<u64> = (1..=11).chain(61..=71).collect();
    assert_eq!(check(&history, "sound"), expected);
}

#[test]
fn truncation_at_any_byte_keeps_the_earlier_rows() {
    let pieces: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    for (at, piece) in pieces.iter().enumerate().filter(|piece| is_finest(piece.1)) {
        let run = 60 * (piece != pieces.iter().find(|piece| is_finest(piece)).unwrap()) as u64;
        let ends = ends(piece);
        for cut in 0..piece.len() {
            let mut pieces = pieces.clone();
            pieces[at].truncate(cut);
            // Leave out the coarse tier, whose rows would also be visible.
            pieces.retain(|piece| piece.len() < HEADER || is_finest(piece));
            let (history, damaged) = read(&pieces);
            let seen = check(&history, &format!("segment {at} cut at {cut}"));
            let whole = ends.iter().skip(1).filter(|end| **end <= cut).count() as u64;
            let kept: Vec<u64> = seen.into_iter().filter(|time| time / 60 * 60 == run).collect();
            assert_eq!(kept, (run + 1..=run + whole).collect::<Vec<_>>(), "cut at {cut}");
            assert_eq!(damaged, usize::from(!ends.contains(&cut)), "cut at {cut}");
        }
    }
}

#[test]
fn any_corrupted_byte_is_reported_and_yields_no_wrong_values() {
    let pieces: Vec<_> = small_log().into_iter().map(|segment| segment.1).collect();
    for at in 0..pieces.len() {
        for byte in 0..pieces[at].len() {
            for flip in [1, 0x80, 0xff] {
                let mut pieces = pieces.clone();
                pieces[at][byte] ^= flip;
                let (history, damaged) = read(&pieces);
                let what = format!("segment {at}, byte {byte}, {flip:#x}");
                let seen = check(&history, &what);
                assert_eq!(damaged, 1, "{what}");
                // The other segments are unaffected.
                let others =
                    pieces.iter().enumerate().any(|(i, piece)| i != at && is_finest(piece));
                assert!(!others || seen.len() >= 11, "{what}: {seen:?}");
            }
        }
    }
}

/// These rows have valid checksums but content that the encoder never writes.
#[test]
fn truncated_rows_are_rejected_and_malformed_rows_are_harmless() {
    use tachometer_history::formats::{payloads, segment};
    let piece = small_log().into_iter().map(|segment| segment.1).find(|piece| is_finest(piece));
    let rows = payloads(&piece.unwrap());
    for at in [0, 1, 10] {
        for byte in 0..rows[at].len() {
            let mut cut = rows.clone();
            cut[at].truncate(byte.max(1));
            assert_eq!(read(&[segment(1_000, true, 1, &cut)]).1, 1, "row {at} cut at {byte}");
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut other = rows.clone();
                other[at][byte] = value;
                let (history, _) = read(&[segment(1_000, true, 1, &other)]);
                let _ = history.between("level", &[], seconds(0), seconds(1 << 40));
                assert!(history.bytes() < 1 << 20);
            }
        }
    }
}

/// If one of a run's segments is partly or wholly lost, the series continue after it.
#[test]
fn increases_across_a_damaged_segment_are_correct() {
    let folder = Folder::new();
    let mut run = Run::begin(0);
    let history = builder(&folder.log()).start(&run.engine).unwrap();
    for _ in 0..11 {
        run.steps(10);
        flush(&history);
    }
    drop(history);
    let total = |second: u64| second * (second + 1) / 2;
    let all = segments(&folder.log());
    let fine: Vec<usize> = (0..all.len()).filter(|at| is_finest(&all[*at].1)).collect();
    assert!(fine.len() >= 6, "a segment is an eighth of the span: {}", fine.len());
    let pieces: Vec<_> = all.into_iter().map(|segment| segment.1).collect();
    let mut random = Random::new(7);
    for &at in &fine[..fine.len() - 1] {
        let mut pieces: Vec<_> = pieces.clone();
        let byte = HEADER + random.below((pieces[at].len() - HEADER) as u64) as usize;
        pieces[at][byte] ^= 1;
        pieces.retain(|piece| is_finest(piece));
        let (history, damaged) = read(&pieces);
        assert_eq!(damaged, 1);
        let seen: Vec<u64> = points(&history, "work_total").iter().map(|point| point.0).collect();
        assert!(seen.len() < 110 && seen.last() == Some(&110), "{seen:?}");
        let gap = seen.windows(2).find(|pair| pair[1] != pair[0] + 1);
        // Losing the first segment leaves no gap: the rows just start later.
        let (from, to) = gap.map_or((seen[0], seen[1]), |gap| (gap[0], gap[1]));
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
    let folder = Folder::new();
    let mut run = Run::begin(0);
    let history = builder(&folder.log()).start(&run.engine).unwrap();
    run.steps(11);
    drop((history, run));
    let all = segments(&folder.log());
    let (path, bytes) = all.iter().find(|segment| is_finest(&segment.1)).unwrap();
    let ends = ends(bytes);
    // Truncated within the eighth row.
    std::fs::write(path, &bytes[..ends[7] + 3]).unwrap();
    let open = || {
        let run = Run::begin(1_000);
        let history = builder(&folder.log()).start(&run.engine).unwrap();
        (check(&history, "torn"), history.damage().to_vec())
    };
    let (seen, damage) = open();
    // The coarse tier has the tenth second.
    assert_eq!(
        seen.iter().copied().filter(|at| *at <= 7).collect::<Vec<_>>(),
        [1, 2, 3, 4, 5, 6, 7]
    );
    assert_eq!(damage.len(), 1);
    assert_eq!((&damage[0].file, damage[0].offset, damage[0].bytes), (path, ends[7] as u64, 3));
    let shown = damage[0].to_string();
    assert!(shown.contains("ends in the middle of a record") && shown.contains("byte"), "{shown}");
    assert_eq!(
        std::fs::read(path).unwrap(),
        bytes[..ends[7]],
        "truncated after the last complete row"
    );
    assert_eq!(open().1, []);
    // A flipped bit in the third row.
    let mut flipped = bytes.clone();
    flipped[ends[2] + FRAME] ^= 4;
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
    // Restored under another segment's name.
    std::fs::write(path.with_file_name("000000000999-1000ms.history"), bytes).unwrap();
    assert!(open().1[0].reason.contains("does not match the segment number"));
}
