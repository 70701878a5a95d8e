//! Loads all segments of a directory into a store, and creates the writer for new ones.

use super::decode::{Decoder, Names, Row};
use super::directory::{Directory, SegmentFile};
use super::format::{self, HEADER, Header};
use super::replay::Replay;
use super::writer::{TierFiles, Writer};
use super::{Damage, Log, LogSettings};
use crate::limits::{HISTORY_SEGMENT_BYTES, HISTORY_SEGMENTS};
use crate::store::Store;
use std::io::{BufReader, Read};
use std::time::{Duration, Instant};
use tachometer_records::{Scanned, Stopped};
use tachometer_support::limits::{HISTORY_SPAN_SEGMENTS, MAX_HISTORY_DAMAGE};

/// The outcome of loading a directory.
#[derive(Debug, Default)]
pub(crate) struct LoadReport {
    pub(crate) damage: Vec<Damage>,
    /// The total number of damaged segments and of skipped bytes, including the entries that were
    /// dropped from `damage` to limit its length.
    pub(crate) damaged: usize,
    pub(crate) damaged_bytes: u64,
    pub(crate) rows: u64,
    pub(crate) time: Duration,
}

impl LoadReport {
    /// Totals the damage, then truncates the list to its limit.
    pub(super) fn count_damage(&mut self) {
        self.damaged = self.damage.len();
        self.damaged_bytes = self.damage.iter().map(|damage| damage.bytes).sum();
        self.damage.truncate(MAX_HISTORY_DAMAGE);
    }
}

/// Loads a directory into the empty `store`, and attaches a log that appends to the same directory.
/// Returns `None` if `is_cancelled` cancels the loading.
pub(super) fn load_directory(
    store: &mut Store,
    mut directory: Directory,
    settings: &LogSettings,
    is_cancelled: &dyn Fn() -> bool,
) -> Option<(LoadReport, Writer)> {
    let start = Instant::now();
    let mut load_report =
        LoadReport { damage: std::mem::take(&mut directory.damage), ..LoadReport::default() };
    let tiers: Vec<(i64, i64)> = store.tiers.iter().map(|tier| (tier.step, tier.span)).collect();
    // The extra last entry collects segments of tiers that this history does not have.
    let mut files: Vec<TierFiles> =
        tiers.iter().chain([&(0, 0)]).map(|&(step, span)| TierFiles::new(step, span)).collect();
    let mut encoders: Vec<_> = tiers.iter().map(|_| super::Encoder::default()).collect();
    let mut replay = Replay::new(store);
    // Load coarse tiers first. Segments of unknown tiers come before those, and are read only to
    // find their last timestamp.
    for tier in (0..files.len()).rev() {
        let is_in_tier = |found: &SegmentFile| tier_of(&found.header, &tiers) == tier;
        for mut found in directory.segment_files.extract_if(.., |found| is_in_tier(found)) {
            let length = found.segment.bytes;
            let target = (tier < tiers.len()).then_some((&mut replay, tier));
            let (last, scanned) =
                read(BufReader::new(&found.file), &found.bytes, length, target, &mut |_| {
                    is_cancelled()
                });
            if is_cancelled() {
                return None;
            }
            found.segment.last = last.unwrap_or(i64::MAX);
            if let Some(stopped) = scanned.stopped {
                let file = found.segment.path.clone();
                load_report.damage.push(Damage::new(file, scanned.end..length, &stopped));
                // Discard the partial record at the end.
                if matches!(stopped, Stopped::Torn) && found.file.set_len(scanned.end).is_ok() {
                    found.segment.bytes = scanned.end;
                }
            }
            files[tier].segments.push_back(found.segment);
        }
    }
    if let Some(others) = files.last_mut() {
        others.segments.extend(directory.unreadable.drain(..));
    }
    load_report.count_damage();
    load_report.rows = replay.rows;
    replay.resume(|tier, id, start_time, is_start_unknown| {
        encoders[tier].remember(id, start_time, is_start_unknown)
    });
    for segment in files.iter_mut().flat_map(|tier| &mut tier.segments) {
        segment.last = store.axis.without_gaps(segment.last);
    }
    load_report.time = start.elapsed();
    let writer = Writer {
        queue: settings.queue.clone(),
        directory: directory.path,
        tiers: files,
        next_number: directory.next_number,
        run: settings.run,
        disk_bytes: settings.disk_bytes,
        _lock: directory.lock,
    };
    let mut state = settings.queue.lock();
    writer.report(&mut state.counts);
    state.last_error = None;
    drop(state);
    let (min, max) = HISTORY_SEGMENT_BYTES;
    store.log = Some(Log {
        encoders,
        max_durations: tiers.iter().map(|tier| (tier.1 / HISTORY_SPAN_SEGMENTS).max(1)).collect(),
        segment_bytes: ((settings.disk_bytes / HISTORY_SEGMENTS) as usize).clamp(min, max),
        queue: settings.queue.clone(),
    });
    Some((load_report, writer))
}

/// The index of a segment's tier, or `tiers.len()` if no tier matches.
fn tier_of(header: &Header, tiers: &[(i64, i64)]) -> usize {
    if header.finest {
        return 0;
    }
    let coarser = tiers.iter().skip(1).position(|tier| tier.0 == header.step);
    coarser.map_or(tiers.len(), |index| index + 1)
}

/// Reads a segment's rows into a tier, or discards them if `into` is `None`. Returns the time of
/// the last row and the outcome of the scan.
///
/// `is_cancelled` is called with the size of each row before it is read, and stops the reading by
/// returning `true`.
fn read(
    from: impl Read,
    header: &[u8],
    length: u64,
    mut into: Option<(&mut Replay<'_>, usize)>,
    is_cancelled: &mut dyn FnMut(usize) -> bool,
) -> (Option<i64>, Scanned) {
    let (mut decoder, mut row, mut last) = (Decoder::default(), Row::default(), None);
    let (mut ids, mut unused_names) = (Vec::new(), Names::default());
    let scanned = format::rows(from, header, length, |bytes| {
        if is_cancelled(bytes.len()) {
            return Err("reading was cancelled");
        }
        match &mut into {
            Some((replay, tier)) => {
                decoder.read(bytes, &mut replay.resolver.names, &mut row)?;
                replay.row(*tier, &mut ids, bytes, &mut row)?;
            }
            None => {
                decoder.read(bytes, &mut unused_names, &mut row)?;
                for named in &row.named {
                    unused_names.shared_labels(&bytes[named.labels.clone()])?;
                }
            }
        }
        last = Some(row.time);
        Ok(())
    });
    (last, scanned)
}

/// A read-only segment: its parsed and encoded header, its total length, and a reader for its rows.
pub(super) struct SegmentReader<'a> {
    pub(super) header: Header,
    pub(super) bytes: Vec<u8>,
    pub(super) length: u64,
    pub(super) rest: Box<dyn Read + 'a>,
}

/// Loads segments into the empty `store`, and returns the number of rows. Calls `stopped` with the
/// index and scan outcome of each damaged segment, and `progress` with the numbers of bytes read so
/// far and in total.
pub(super) fn load_segments(
    store: &mut Store,
    mut readers: Vec<SegmentReader<'_>>,
    progress: &mut dyn FnMut(u64, u64),
    mut stopped: impl FnMut(usize, Scanned),
) -> u64 {
    let tiers: Vec<(i64, i64)> = store.tiers.iter().map(|tier| (tier.step, tier.span)).collect();
    let mut replay = Replay::new(store);
    let (mut done, total) = (0, readers.iter().map(|reader| reader.length).sum());
    let mut order: Vec<usize> = (0..readers.len()).collect();
    order.sort_by_key(|index| readers[*index].header.number);
    for tier in (0..tiers.len()).rev() {
        for &index in &order {
            let SegmentReader { header, bytes, length, rest } = &mut readers[index];
            if tier_of(header, &tiers) == tier {
                let end = done + *length;
                let mut report = |row_bytes: usize| {
                    done = end.min(done + row_bytes as u64);
                    progress(done, total);
                    false
                };
                let (_, scanned) =
                    read(rest, bytes, *length, Some((&mut replay, tier)), &mut report);
                done = end;
                if scanned.stopped.is_some() {
                    stopped(index, scanned);
                }
            }
        }
    }
    let rows = replay.rows;
    replay.finish();
    store.enforce_memory_limit();
    progress(total, total);
    rows
}

/// Loads in-memory segments, and returns the number of damaged ones. For tests and fuzz targets.
pub(crate) fn load_slices(store: &mut Store, segments: &[&[u8]]) -> usize {
    let parse = |segment: &&'_ [u8]| {
        let header = Header::read(&segment[..segment.len().min(HEADER)]).ok()?;
        let (bytes, length) = (segment[..HEADER].to_vec(), segment.len() as u64);
        Some((header, bytes, length))
    };
    let readers = segments.iter().filter_map(|segment| {
        let (header, bytes, length) = parse(segment)?;
        Some(SegmentReader { header, bytes, length, rest: Box::new(&segment[HEADER..]) })
    });
    let readers: Vec<SegmentReader<'_>> = readers.collect();
    let mut damaged = segments.len() - readers.len();
    load_segments(store, readers, &mut |_, _| {}, |_, _| damaged += 1);
    damaged
}
