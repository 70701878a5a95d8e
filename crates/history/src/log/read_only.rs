//! Loads the history directory of another process, running or not, without locking or writing.
//!
//! The process may keep running meanwhile. Rows that it appends after a segment was opened are
//! ignored, and so are segments that it deletes before they are opened.

use super::Damage;
use super::directory::invalid_directory;
use super::format::{self, HEADER, Header, HeaderError};
use super::load::{LoadReport, SegmentReader, load_segments};
use crate::store::Store;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tachometer_engine::{Error, Moment};
use tachometer_records::Stopped;
use tachometer_support::limits::{DEFAULT_HISTORY_TIERS, MAX_HISTORY_TIERS};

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
    let (mut paths, mut segments, mut load_report) =
        (Vec::new(), Vec::new(), LoadReport::default());
    for entry in std::fs::read_dir(path).map_err(|error| io_error(path, &error))? {
        let entry = entry.map_err(|error| io_error(path, &error))?;
        if format::number_of(&entry.file_name().to_string_lossy()).is_none() {
            continue;
        }
        let file = entry.path();
        match open_segment(&file) {
            Ok(Ok(segment)) => {
                paths.push(file);
                segments.push(segment);
            }
            Ok(Err(HeaderError::Version(version))) => {
                let reason = format!(
                    "the history has format version {version}: upgrade this program to read it"
                );
                return Err(invalid_directory(&file, &reason));
            }
            // The process is still creating the file.
            Ok(Err(HeaderError::Torn)) => {}
            Ok(Err(_)) => {
                load_report.damage.push(Damage::new(file, 0..0, &"the header is damaged"))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(io_error(&file, &error)),
        }
    }
    if segments.is_empty() {
        return Err(invalid_directory(
            path,
            "the directory contains no history; specify the history directory of a process",
        ));
    }
    let mut store = Store::new(&tiers(&segments), max_bytes);
    let lengths: Vec<u64> = segments.iter().map(|segment| segment.length).collect();
    load_report.rows = load_segments(&mut store, segments, progress, |index, scanned| {
        // A partial last record is normal if the process is running or was killed.
        if let Some(stopped) = scanned.stopped.filter(|reason| !matches!(reason, Stopped::Torn)) {
            load_report.damage.push(Damage::new(
                paths[index].clone(),
                scanned.end..lengths[index],
                &stopped,
            ));
        }
    });
    if let Some(last) = store.replayed {
        let unix = Duration::from_millis(last.max(0) as u64);
        store.axis.resume(Moment { unix, elapsed: Duration::ZERO }, last);
    }
    load_report.count_damage();
    load_report.time = start.elapsed();
    Ok((store, load_report))
}

fn open_segment(path: &PathBuf) -> io::Result<Result<SegmentReader<'static>, HeaderError>> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut bytes = Vec::with_capacity(HEADER);
    (&mut file).take(HEADER as u64).read_to_end(&mut bytes)?;
    let rest = Box::new(BufReader::new(file));
    Ok(Header::read(&bytes).map(|header| SegmentReader { header, bytes, length, rest }))
}

/// The step and span of each tier, taken from its newest segment.
fn tiers(segments: &[SegmentReader<'_>]) -> Vec<(i64, i64)> {
    let mut headers: Vec<&Header> = segments.iter().map(|segment| &segment.header).collect();
    headers.sort_by_key(|header| header.number);
    let finest =
        headers.iter().rev().find(|header| header.finest).map(|header| (header.step, header.span));
    let (step, span) = DEFAULT_HISTORY_TIERS[0];
    let finest = finest.unwrap_or((step.as_millis() as i64, span.as_millis() as i64));
    let coarser: BTreeMap<i64, i64> = headers
        .iter()
        .filter(|header| !header.finest)
        .map(|header| (header.step, header.span))
        .collect();
    let coarser = coarser.into_iter().filter(|(step, _)| *step > finest.0);
    std::iter::once(finest).chain(coarser).take(MAX_HISTORY_TIERS).collect()
}
