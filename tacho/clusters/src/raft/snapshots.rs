//! Stores a node's latest snapshot in memory, and also in a file if the log is on disk.
//!
//! openraft purges the log up to a snapshot, so a complete snapshot must always exist. The file is
//! therefore synced under a temporary name and then renamed.
//!
//! Saving a snapshot that is older than the stored one does nothing. This matters when a node stops
//! while it is building a snapshot: the build could finish after the restart, and would otherwise
//! overwrite a newer snapshot.
//!
//! The file's layout is:
//!
//! ```text
//! CRC-32 of what follows: u32 LE │ SnapshotMeta, postcard │ state
//! ```

use std::fs::{self, File};
use std::io::{self, Cursor, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::LogIdOptionExt;
use parking_lot::Mutex;
use tachometer_records::sync_directory;

use super::types::{Snapshot, SnapshotMeta};

const FILE: &str = "snapshot";
const TEMPORARY_FILE: &str = "snapshot.new";

/// A stored snapshot.
#[derive(Clone, Debug)]
pub struct StoredSnapshot {
    pub meta: SnapshotMeta,
    /// The encoded state of the state machine.
    pub state: Arc<[u8]>,
}

impl StoredSnapshot {
    /// Converts this to openraft's type.
    pub fn to_snapshot(&self) -> Snapshot {
        let state = Box::new(Cursor::new(self.state.to_vec()));
        Snapshot { meta: self.meta.clone(), snapshot: state }
    }
}

/// A node's latest snapshot.
#[derive(Debug, Default)]
pub struct Snapshots {
    latest: Mutex<Option<StoredSnapshot>>,
    /// The directory of the snapshot file, or `None` if the snapshot is only in memory.
    folder: Option<PathBuf>,
}

impl Snapshots {
    /// Reads the snapshot in `folder`, if there is one. Blocks on disk I/O.
    pub fn on_disk(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let latest = match fs::read(folder.join(FILE)) {
            Ok(bytes) => Some(decode(&bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        Ok(Self { latest: Mutex::new(latest), folder: Some(folder.to_path_buf()) })
    }

    pub fn latest(&self) -> Option<StoredSnapshot> {
        self.latest.lock().clone()
    }

    /// Stores `snapshot`, unless a newer one is stored. Blocks on disk I/O.
    pub fn save(&self, snapshot: StoredSnapshot) -> io::Result<()> {
        let mut latest = self.latest.lock();
        let index = |meta: &SnapshotMeta| meta.last_log_id.index();
        if latest.as_ref().is_some_and(|stored| index(&stored.meta) > index(&snapshot.meta)) {
            return Ok(());
        }
        if let Some(folder) = &self.folder {
            write(folder, &snapshot)?;
        }
        *latest = Some(snapshot);
        Ok(())
    }
}

fn write(folder: &Path, snapshot: &StoredSnapshot) -> io::Result<()> {
    let meta = postcard::to_stdvec(&snapshot.meta).map_err(io::Error::other)?;
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(&meta);
    checksum.update(&snapshot.state);
    let temporary = folder.join(TEMPORARY_FILE);
    let mut file = File::create(&temporary)?;
    file.write_all(&checksum.finalize().to_le_bytes())?;
    file.write_all(&meta)?;
    file.write_all(&snapshot.state)?;
    file.sync_all()?;
    fs::rename(temporary, folder.join(FILE))?;
    sync_directory(folder)
}

fn decode(bytes: &[u8]) -> io::Result<StoredSnapshot> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the snapshot file is damaged");
    let (checksum, rest) = bytes.split_first_chunk::<4>().ok_or_else(damaged)?;
    if crc32fast::hash(rest) != u32::from_le_bytes(*checksum) {
        return Err(damaged());
    }
    let (meta, state) = postcard::take_from_bytes(rest).map_err(|_| damaged())?;
    Ok(StoredSnapshot { meta, state: state.into() })
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, LogId};

    use super::*;

    fn stored(index: u64, state: &[u8]) -> StoredSnapshot {
        let last_log_id = Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let meta =
            SnapshotMeta { last_log_id, snapshot_id: index.to_string(), ..Default::default() };
        StoredSnapshot { meta, state: state.into() }
    }

    #[test]
    fn the_latest_snapshot_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let snapshots = Snapshots::on_disk(folder.path()).unwrap();
        assert!(snapshots.latest().is_none());
        snapshots.save(stored(7, b"seven")).unwrap();
        snapshots.save(stored(9, b"nine")).unwrap();
        snapshots.save(stored(8, b"late")).unwrap();
        let found = Snapshots::on_disk(folder.path()).unwrap().latest().unwrap();
        assert_eq!(found.meta, stored(9, b"").meta);
        assert_eq!(&*found.state, b"nine");
    }

    #[test]
    fn a_damaged_file_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        Snapshots::on_disk(folder.path()).unwrap().save(stored(1, b"state")).unwrap();
        let path = folder.path().join(FILE);
        let mut bytes = fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&path, bytes).unwrap();
        let error = Snapshots::on_disk(folder.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
