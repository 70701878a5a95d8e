//! Loads a locked directory, and starts writing to it as early as possible.
//!
//! A new row depends on the old ones: it must be later than they are, and each coarser tier still
//! lacks the last step of the previous process. So a large log has three stores in turn, each of
//! which serves readers and writes the new rows until the next takes over:
//!
//! 1. An empty store needs only the time of the last row, and writes only the finest tier.
//! 2. The *recent* store gets the newest segments of each tier in a first pass, and writes all tiers.
//! 3. The loaded store gets all segments in a second pass.
//!
//! Between two loaded rows, the thread writes the new ones.
//!
//! A *run* is the rows of one registry. If a process is killed before its first pass ends, the
//! coarser tiers lack both its run and the last step of the previous one. The next process derives
//! those rows from the finest tier before it loads anything else.

use super::directory::Directory;
use super::load::{LoadReport, SegmentReader, replay};
use super::replay::Replay;
use super::writer::{Content, Segment, TierFiles, UNKNOWN_TIME, Writer};
use super::{Log, LogSettings, Role};
use crate::owner::StoreOwner;
use crate::store::Store;
use crate::store::loading::Loader;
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

    /// Starts to write the finest tier, unless the log has at most `small_bytes` or the disk is full.
    pub(crate) fn start_writing(&mut self, small_bytes: u64) {
        // A run that continues has no end that `finish_killed_runs` could find.
        let is_new_run =
            self.owner.lock().backlog.as_ref().is_some_and(|it| !it.start.is_same_registry);
        if !is_new_run || self.total_bytes() <= small_bytes {
            return;
        }
        let mut store = empty_store(&self.owner);
        // Only loading shows which segments can be thinned. Making space for a new segment of each
        // tier before then would delete the coarser tiers instead.
        let row_bytes = self.newest_first(&store, 0).find_map(SegmentReader::find_first_row_bytes);
        let needed_bytes = row_bytes.unwrap_or(0) * store.tiers().len() as u64;
        if self.writer.bytes() + needed_bytes > self.writer.settings.disk_bytes {
            return;
        }
        let last_times = (0..store.tiers().len()).map(|tier| self.last_time(&store, tier));
        let Some(last_time) = last_times.flatten().max() else { return };
        Loader::new(&mut store).skip_rows_until(last_time);
        let settings = &self.writer.settings;
        store.set_sink(Box::new(Log::new(&store, settings, Role::Recent, 0..1)));
        self.writer.update_stats(&mut settings.queue.lock().stats);
        self.owner.adopt_recent(store);
    }

    /// Writes a row to the coarser tiers for the end of each run that they lack. The last run is
    /// left to the store that continues it.
    pub(crate) fn finish_killed_runs(&mut self) {
        let store = empty_store(&self.owner);
        let finest = Vec::from_iter(self.newest_first(&store, 0));
        let last_times = (1..store.tiers().len()).map(|tier| self.last_time(&store, tier));
        let last_times = Vec::from_iter(last_times);
        let (Some(&(mut earliest)), Some(&latest)) =
            (last_times.iter().min(), last_times.iter().max())
        else {
            return;
        };
        let ends = (1..finest.len())
            .filter(|&index| {
                finest[index].header.registry_id != finest[index - 1].header.registry_id
            })
            .map(|index| {
                (
                    finest[index].header.number,
                    finest[index..].iter().find_map(|it| it.find_last_time()),
                )
            });
        // A tier cannot get a row before its last one.
        let ends = Vec::from_iter(ends.take_while(|(_, time)| *time >= latest));
        for (number, time) in ends.into_iter().rev() {
            if time > earliest && self.finish_run(number, earliest).is_none() {
                return;
            }
            earliest = time;
        }
    }

    /// Writes the coarser rows for the run that ends with the segment `last_number`. All coarser
    /// tiers are complete up to `complete_until`. Returns `None` if the segments cannot be loaded.
    fn finish_run(&mut self, last_number: u64, complete_until: Option<i64>) -> Option<()> {
        let mut store = empty_store(&self.owner);
        let (mut segments, coarser) = (Vec::new(), 1..store.tiers().len());
        for tier in 0..coarser.end {
            let newest_first = self.newest_first(&store, tier);
            for segment in newest_first.filter(|it| tier > 0 || it.header.number <= last_number) {
                segments.push(SegmentReader::reopen(&segment.path).ok()?);
                let time = segment.find_last_time();
                if time.is_some() && (tier > 0 || time <= complete_until) {
                    break;
                }
            }
        }
        let mut log = Log::new(&store, &self.writer.settings, Role::Recent, coarser.clone());
        self.replay(&mut store, &mut segments)?.resume(&mut log.encoders);
        store.set_sink(Box::new(log));
        store.finish_steps();
        self.writer.catch_up();
        for file in self.writer.tiers[coarser].iter().filter_map(|files| files.segments.back()) {
            if self.segments.iter().all(|segment| segment.path != file.path) {
                self.segments.push(SegmentReader::reopen(&file.path).ok()?);
            }
        }
        Some(())
    }

    fn total_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.length).sum()
    }

    fn newest_first<'a>(
        &'a self,
        store: &'a Store,
        tier: usize,
    ) -> impl Iterator<Item = &'a SegmentReader> {
        self.segments.iter().rev().filter(move |segment| segment.tier(store) == Some(tier))
    }

    /// Returns the time of the last row that earlier processes wrote to a tier of `store`.
    fn last_time(&self, store: &Store, tier: usize) -> Option<i64> {
        self.newest_first(store, tier).find_map(SegmentReader::find_last_time)
    }

    /// Loads `segments` into `store`, and meanwhile writes the new rows. Returns `None` if the
    /// history has stopped, and no snapshot needs the rest of the loading.
    fn replay<'a>(
        &mut self,
        store: &'a mut Store,
        segments: &mut [SegmentReader],
    ) -> Option<Replay<'a>> {
        let Startup { owner, writer, .. } = self;
        let is_writing = owner.lock().has_sink();
        replay(store, segments, &mut |_| {
            let should_stop = writer.settings.queue.lock().should_stop;
            let is_cancelled = should_stop && !owner.has_unwritten_snapshots();
            if is_writing {
                writer.catch_up();
            }
            !is_cancelled
        })
    }

    /// Returns the log of a `store` that will take over from the current one.
    fn next_log(&self, store: &Store, role: Role) -> Log {
        let tiers = self.owner.lock().kept_tiers()..store.tiers().len();
        Log::new(store, &self.writer.settings, role, tiers)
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
        let mut store = empty_store(&self.owner);
        let Some(mut segments) = self.reopen_recent(&store, bytes) else { return };
        let mut log = self.next_log(&store, Role::Recent);
        let Some(replay) = self.replay(&mut store, &mut segments) else { return };
        replay.resume(&mut log.encoders);
        store.set_sink(Box::new(log));
        self.writer.update_stats(&mut self.writer.settings.queue.lock().stats);
        self.owner.adopt_recent(store);
    }

    /// Opens the segments of the first pass a second time. They have the last row of each tier.
    fn reopen_recent(&self, store: &Store, bytes: u64) -> Option<Vec<SegmentReader>> {
        let total_bytes = self.total_bytes();
        if total_bytes <= 2 * bytes {
            return None;
        }
        let mut recent = Vec::new();
        for tier in 0..store.tiers().len() {
            let mut missing_bytes = if tier == 0 { bytes } else { 0 };
            let mut has_row = false;
            for segment in self.newest_first(store, tier) {
                if has_row && missing_bytes == 0 {
                    break;
                }
                has_row = has_row || segment.find_last_time().is_some();
                missing_bytes = missing_bytes.saturating_sub(segment.length);
                recent.push(SegmentReader::reopen(&segment.path).ok()?);
            }
        }
        let recent_bytes: u64 = recent.iter().map(|segment| segment.length).sum();
        (!recent.is_empty() && total_bytes > recent_bytes + bytes).then_some(recent)
    }

    /// Makes the second pass, and returns the writer for the rows that follow. Returns `None` if
    /// the history has stopped and all of its rows are written.
    pub(crate) fn load_all(mut self) -> Option<Writer> {
        let start = Instant::now();
        let is_writing = self.owner.lock().has_sink();
        let (mut store, mut segments) =
            (empty_store(&self.owner), std::mem::take(&mut self.segments));
        let mut log = self.next_log(&store, Role::Loaded);
        let replay = self.replay(&mut store, &mut segments)?;
        let Startup { owner, mut report, mut writer, .. } = self;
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
