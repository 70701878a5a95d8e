//! Looks into the directory of a history that is another process's, or was one's: without a lock, and without writing.
//!
//! The process may go on meanwhile. It appends to segments, of which so much is read as was there, and deletes old ones, which are
//! then left out.

use super::Damage;
use super::format::{self, HEADER, Header, Unfit};
use super::reading::{Opened, Piece, read_pieces};
use crate::store::Store;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tachometer_engine::{Error, Moment};
use tachometer_limits::{DEFAULT_HISTORY_TIERS, MAX_HISTORY_TIERS};
use tachometer_log::Stopped;

fn refused(path: &Path, error: &io::Error) -> Error {
    Error::Io {
        attempt: format!("read the history in {}", path.display()),
        kind: error.kind(),
        reason: error.to_string(),
    }
}

fn unfit(path: &Path, reason: &str) -> Error {
    Error::InvalidSetting { setting: "directory", reason: format!("{}: {reason}", path.display()) }
}

/// Reads all that a directory has into a store, with the tiers that it was written with.
pub(crate) fn look(
    path: &Path,
    max_bytes: usize,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(Store, Opened), Error> {
    let began = Instant::now();
    let (mut paths, mut pieces, mut opened) = (Vec::new(), Vec::new(), Opened::default());
    for entry in std::fs::read_dir(path).map_err(|error| refused(path, &error))? {
        let entry = entry.map_err(|error| refused(path, &error))?;
        if format::number_of(&entry.file_name().to_string_lossy()).is_none() {
            continue;
        }
        let file = entry.path();
        match piece(&file) {
            Ok(Ok(piece)) => {
                paths.push(file);
                pieces.push(piece);
            }
            Ok(Err(Unfit::Version(version))) => {
                let reason = format!(
                    "the history has format version {version}: upgrade this program to read it"
                );
                return Err(unfit(&file, &reason));
            }
            // The process is just making it.
            Ok(Err(Unfit::Torn)) => {}
            Ok(Err(_)) => opened.damage.push(Damage::new(file, 0..0, &"the header is damaged")),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(refused(&file, &error)),
        }
    }
    if pieces.is_empty() {
        return Err(unfit(
            path,
            "the directory contains no history; specify the history directory of a process",
        ));
    }
    let mut store = Store::new(&tiers(&pieces), max_bytes);
    let lengths: Vec<u64> = pieces.iter().map(|piece| piece.length).collect();
    opened.rows = read_pieces(&mut store, pieces, progress, |at, read| {
        // A process that lives, or was killed, ends within a record.
        if let Some(stopped) = read.stopped.filter(|why| !matches!(why, Stopped::Torn)) {
            opened.damage.push(Damage::new(paths[at].clone(), read.end..lengths[at], &stopped));
        }
    });
    if let Some(last) = store.replayed {
        let unix = Duration::from_millis(last.max(0) as u64);
        store.axis.resume(Moment { unix, elapsed: Duration::ZERO }, last);
    }
    opened.count_damage();
    opened.time = began.elapsed();
    Ok((store, opened))
}

fn piece(path: &PathBuf) -> io::Result<Result<Piece<'static>, Unfit>> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut bytes = Vec::with_capacity(HEADER);
    (&mut file).take(HEADER as u64).read_to_end(&mut bytes)?;
    let rest = Box::new(BufReader::new(file));
    Ok(Header::read(&bytes).map(|header| Piece { header, bytes, length, rest }))
}

/// Step and span of each tier, as the last segment of it has them.
fn tiers(pieces: &[Piece<'_>]) -> Vec<(i64, i64)> {
    let mut newest: Vec<&Header> = pieces.iter().map(|piece| &piece.header).collect();
    newest.sort_by_key(|header| header.number);
    let finest = newest.iter().rev().find(|header| header.finest).map(|one| (one.step, one.span));
    let (step, span) = DEFAULT_HISTORY_TIERS[0];
    let finest = finest.unwrap_or((step.as_millis() as i64, span.as_millis() as i64));
    let coarser: BTreeMap<i64, i64> =
        newest.iter().filter(|one| !one.finest).map(|one| (one.step, one.span)).collect();
    let coarser = coarser.into_iter().filter(|(step, _)| *step > finest.0);
    std::iter::once(finest).chain(coarser).take(MAX_HISTORY_TIERS).collect()
}
