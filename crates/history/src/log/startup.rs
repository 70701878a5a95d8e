//! Loads a locked directory, and starts writing to it as early as possible.
//!
//! A new row depends on the old ones: it must be later than they are, and each coarser tier still
//! lacks the last step of the previous process. The newest segments of each tier are enough for
//! that. So a large log is loaded in two passes:
//!
//! 1. The newest segments are loaded into the *recent* store, which serves readers and writes the
//!    new rows from then on.
//! 2. All segments are loaded into another store, which then takes over. Between two of its rows,
//!    the thread writes those of the recent store.

use super::directory::Directory;
use super::load::{LoadReport, SegmentReader, replay};
use super::writer::{Content, Segment, TierFiles, UNKNOWN_TIME, Writer};
use super::{Log, LogSettings, Role};
use crate::owner::StoreOwner;
use crate::store::Store;
use std::sync::Arc;
use std::time::Instant;
use tachometer_records::StopReason;

/// A directory that is being loaded into the store of `owner`.
#[derive(Debug)]
pub(crate) struct Startup {
    owner: Arc<StoreOwner>,
    /// The segments of earlier processes, in the order of their creation.
    segments: Vec<SegmentReader>,
    report: LoadReport,
    pub(crate) writer: Writer,
}

impl Startup {
    pub(crate) fn new(owner: Arc<StoreOwner>, directory: Directory, settings: LogSettings) -> Self {
        let Directory { lock, segments, unreadable, next_number, report } = directory;
        let store = empty_store(&owner);
        let files = store.tiers().iter().map(|tier| TierFiles::new(tier.step_ms, tier.span_ms));
        // The last entry collects the segments that match no tier. Its step and span are unused.
        let mut tiers = Vec::from_iter(files.chain([TierFiles::new(0, 0)]));
        let unmatched = store.tiers().len();
        for segment in &segments {
            let file = Segment::new(segment.path.clone(), segment.length, segment.header.span_ms);
            tiers[segment.tier(&store).unwrap_or(unmatched)].segments.push_back(file);
        }
        tiers[unmatched].segments.extend(unreadable);
        let writer =
            Writer { settings, tiers, next_number, last_sync: Instant::now(), _lock: lock };
        Startup { owner, segments, report, writer }
    }

    /// Whether the history has stopped, and no snapshot needs the rest of the loading.
    fn is_cancelled(owner: &StoreOwner, settings: &LogSettings) -> bool {
        let should_stop = settings.queue.lock().should_stop;
        should_stop && !owner.has_unwritten_snapshots()
    }

    /// Makes the first pass, with at least `bytes` of the finest tier.
    ///
    /// The pass is left out if the other segments are no larger than `bytes`, because loading
    /// everything is then nearly as quick. [`Startup::load_all`] reports any damage.
    pub(crate) fn load_recent(&mut self, bytes: u64) {
        // Without a backlog, the directory was opened late and its rows are not read.
        if self.owner.lock().backlog.is_none() {
            return;
        }
        let (mut store, settings) = (empty_store(&self.owner), &self.writer.settings);
        let Some(mut segments) = self.reopen_recent(&store, bytes) else { return };
        let mut log = Log::new(&store, settings, Role::Recent);
        let proceed = &mut |_| !Startup::is_cancelled(&self.owner, settings);
        let Some(replay) = replay(&mut store, &mut segments, proceed) else { return };
        replay.resume(&mut log.encoders);
        store.set_sink(Box::new(log));
        self.writer.update_stats(&mut settings.queue.lock().stats);
        self.owner.adopt_recent(store);
    }

    /// Opens the segments of the first pass a second time. They have the last row of each tier.
    fn reopen_recent(&self, store: &Store, bytes: u64) -> Option<Vec<SegmentReader>> {
        let total_bytes: u64 = self.segments.iter().map(|segment| segment.length).sum();
        if total_bytes <= 2 * bytes {
            return None;
        }
        let mut recent = Vec::new();
        for tier in 0..store.tiers().len() {
            let mut missing_bytes = if tier == 0 { bytes } else { 0 };
            let mut has_row = false;
            for segment in self.segments.iter().rev().filter(|it| it.tier(store) == Some(tier)) {
                if has_row && missing_bytes == 0 {
                    break;
                }
                has_row = has_row || SegmentReader::reopen(&segment.path).ok()?.has_row();
                missing_bytes = missing_bytes.saturating_sub(segment.length);
                recent.push(SegmentReader::reopen(&segment.path).ok()?);
            }
        }
        let recent_bytes: u64 = recent.iter().map(|segment| segment.length).sum();
        (!recent.is_empty() && total_bytes > recent_bytes + bytes).then_some(recent)
    }

    /// Makes the second pass, and returns the writer for the rows that follow. Returns `None` if
    /// the history has stopped and all of its rows are written.
    pub(crate) fn load_all(self) -> Option<Writer> {
        let Startup { owner, mut segments, mut report, mut writer } = self;
        let start = Instant::now();
        let is_writing = owner.lock().has_sink();
        let mut store = empty_store(&owner);
        let role = if is_writing { Role::Standby } else { Role::Loaded };
        let mut log = Log::new(&store, &writer.settings, role);
        let replay = replay(&mut store, &mut segments, &mut |_| {
            let is_cancelled = Startup::is_cancelled(&owner, &writer.settings);
            if is_writing {
                writer.catch_up();
            }
            !is_cancelled
        })?;
        report.rows = replay.rows;
        replay.resume(&mut log.encoders);
        store.set_sink(Box::new(log));
        describe_files(&mut writer.tiers, segments, &store, &mut report);
        report.time = start.elapsed();

        let mut state = writer.settings.queue.lock();
        writer.update_stats(&mut state.stats);
        if !is_writing {
            // The directory may have failed to open at first.
            state.last_error = None;
        }
        drop(state);
        owner.adopt(store, report);
        Some(writer)
    }
}

/// Returns an empty store with the settings of the current one.
fn empty_store(owner: &StoreOwner) -> Store {
    let store = owner.lock();
    let tiers: Vec<_> = store.tiers().iter().map(|tier| (tier.step_ms, tier.span_ms)).collect();
    Store::new(&tiers, store.max_bytes())
}

/// Adds what loading has found out about `segments` to the writer's list of files and to `report`.
fn describe_files(
    tiers: &mut [TierFiles],
    segments: Vec<SegmentReader>,
    store: &Store,
    report: &mut LoadReport,
) {
    let unmatched = tiers.len() - 1;
    for segment in segments {
        if let Some(stopped) = &segment.stopped {
            report.record_damage(&segment.path, segment.read_until, segment.length, stopped);
        }
        // The writer may have deleted the file meanwhile.
        let files = &mut tiers[segment.tier(store).unwrap_or(unmatched)].segments;
        let Some(file) = files.iter_mut().find(|file| file.path == segment.path) else { continue };
        // Discard the partial record at the end.
        if matches!(segment.stopped, Some(StopReason::Torn))
            && segment.reader.set_len(segment.read_until).is_ok()
        {
            file.bytes = segment.read_until;
        }
        // A segment without a readable row has no known age.
        file.last_time = store.timeline().without_gaps(segment.last_time.unwrap_or(UNKNOWN_TIME));
        // A damaged segment is left as it is for inspection.
        if segment.has_large_metric && file.bytes == segment.read_until {
            file.content = Content::Large;
        }
    }
    // The writer deletes from the front, and these segments have different spans or no age.
    let expiry = |segment: &Segment| segment.last_time.saturating_add(segment.span_ms);
    tiers[unmatched].segments.make_contiguous().sort_by_key(expiry);
}
