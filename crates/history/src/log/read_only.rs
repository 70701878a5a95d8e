//! Loads the history directory of another process, running or not, without locking or writing.
//!
//! The other process may keep writing during the load. The loader reads each segment file only up
//! to the length that the file had when it was opened. A segment that is deleted before the loader
//! opens it is skipped.

use super::directory::invalid_directory;
use super::format::{self, HeaderError};
use super::load::{LoadReport, SegmentReader, replay};
use crate::limits::{DEFAULT_HISTORY_TIERS, MAX_HISTORY_TIERS};
use crate::store::Store;
use crate::store::loading::Loader;
use crate::store::timeline::millis;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::time::Instant;
use tachometer_engine::Error;
use tachometer_records::StopReason;

fn io_error(path: &Path, error: &io::Error) -> Error {
    Error::Io {
        attempt: format!("read the history in {}", path.display()),
        kind: error.kind(),
        reason: error.to_string(),
    }
}

/// Loads a directory into a new store, with the tiers that the directory was written with. Calls
/// `progress` with the numbers of bytes read so far and in total.
pub(crate) fn load_read_only(
    path: &Path,
    max_bytes: usize,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(Store, LoadReport), Error> {
    let start = Instant::now();
    let mut segments = Vec::new();
    let mut report = LoadReport::default();
    for entry in std::fs::read_dir(path).map_err(|error| io_error(path, &error))? {
        let entry = entry.map_err(|error| io_error(path, &error))?;
        if format::number_of(&entry.file_name().to_string_lossy()).is_none() {
            continue;
        }
        let path = entry.path();
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            opened => opened.map_err(|error| io_error(&path, &error))?,
        };
        let length = file.metadata().map_err(|error| io_error(&path, &error))?.len();
        match SegmentReader::new(&path, file, length).map_err(|error| io_error(&path, &error))? {
            Ok(segment) => segments.push(segment),
            Err(error @ HeaderError::Version(_)) => return Err(invalid_directory(&path, error)),
            // The other process is still creating the file.
            Err(HeaderError::Torn) => {}
            Err(error) => report.record_damage(&path, 0, length, &error),
        }
    }
    if segments.is_empty() {
        let reason =
            "the directory contains no history; specify the history directory of a process";
        return Err(invalid_directory(path, reason));
    }

    segments.sort_by_key(|segment| segment.header.number);
    let mut store = Store::new(&tiers(&segments), max_bytes);
    report.rows = load_segments(&mut store, &mut segments, progress);
    for segment in &segments {
        match &segment.stopped {
            // A partial last record is normal if the process is running or was killed.
            None | Some(StopReason::Torn) => {}
            Some(stopped) => {
                report.record_damage(&segment.path, segment.read_until, segment.length, stopped);
            }
        }
    }

    Loader::new(&mut store).stop_clock();
    report.time = start.elapsed();
    Ok((store, report))
}

/// Loads the segments that match a tier of the empty `store`, and removes all other segments from
/// `segments`. Returns the number of rows loaded.
pub(crate) fn load_segments(
    store: &mut Store,
    segments: &mut Vec<SegmentReader<impl Read>>,
    progress: &mut dyn FnMut(u64, u64),
) -> u64 {
    segments.retain(|segment| segment.tier(store).is_some());
    let total = segments.iter().map(|segment| segment.length).sum();
    let mut report_progress = |bytes_read| {
        progress(bytes_read, total);
        true
    };
    let Some(mut replay) = replay(store, segments, &mut report_progress) else { return 0 };
    replay.finish();
    let rows = replay.rows;
    drop(replay);
    store.enforce_memory_limit();
    progress(total, total);
    rows
}

/// Returns the step (resolution) and span (retention) of each tier in milliseconds, finest first.
/// Both come from the tier's newest segment. `segments` must be sorted by number.
fn tiers(segments: &[SegmentReader]) -> Vec<(i64, i64)> {
    let (step, span) = DEFAULT_HISTORY_TIERS[0];
    let mut finest = (millis(step), millis(span));
    let mut coarser = BTreeMap::new();
    for SegmentReader { header, .. } in segments {
        if header.is_finest {
            finest = (header.step_ms, header.span_ms);
        } else {
            coarser.insert(header.step_ms, header.span_ms);
        }
    }
    let coarser = coarser.into_iter().filter(|(step_ms, _)| *step_ms > finest.0);
    std::iter::once(finest).chain(coarser).take(MAX_HISTORY_TIERS).collect()
}
