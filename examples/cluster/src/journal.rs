//! A file of records that survives a crash. Each record is one line of JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::spawn_blocking;

#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: Arc<File>,
}

impl Journal {
    /// Opens or creates the file, and returns its records. Discards a last line that a crash cut
    /// short, which was never acknowledged.
    pub fn open<T: DeserializeOwned>(path: PathBuf) -> io::Result<(Self, Vec<T>)> {
        let mut file = File::options().read(true).append(true).create(true).open(&path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let complete = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        file.set_len(complete as u64)?;
        file.sync_data()?;
        sync_directory_of(&path)?;
        let records = serde_json::Deserializer::from_slice(&bytes[..complete]).into_iter();
        let records = records
            .collect::<Result<_, _>>()
            .map_err(|error| io::Error::other(format!("{} is damaged: {error}", path.display())))?;
        Ok((Self { path, file: Arc::new(file) }, records))
    }

    /// Adds `records`, and returns when they are durable.
    pub async fn append(&mut self, records: &[impl Serialize]) -> io::Result<()> {
        let (file, bytes) = (self.file.clone(), encode(records)?);
        spawn_blocking(move || write_durably(&file, &bytes)).await?
    }

    /// Replaces all records. A crash leaves either the old records or the new ones.
    pub async fn replace(&mut self, records: &[impl Serialize]) -> io::Result<()> {
        let (path, bytes) = (self.path.clone(), encode(records)?);
        let replace = move || -> io::Result<File> {
            let temporary = path.with_extension("new");
            let file = File::create(&temporary)?;
            write_durably(&file, &bytes)?;
            fs::rename(&temporary, &path)?;
            sync_directory_of(&path)?;
            Ok(file)
        };
        self.file = Arc::new(spawn_blocking(replace).await??);
        Ok(())
    }
}

fn encode(records: &[impl Serialize]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for record in records {
        serde_json::to_writer(&mut bytes, record)?;
        bytes.push(b'\n');
    }
    Ok(bytes)
}

fn write_durably(mut file: &File, bytes: &[u8]) -> io::Result<()> {
    file.write_all(bytes)?;
    file.sync_data()
}

/// Makes the file's name durable. Only Unix can open a directory for this.
fn sync_directory_of(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(directory) if cfg!(unix) => File::open(directory)?.sync_all(),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_torn_record_is_discarded() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("journal");
        fs::write(&path, "1\n2\n3")?;
        let (mut journal, records) = Journal::open::<u32>(path.clone())?;
        assert_eq!(records, [1, 2]);
        journal.append(&[4]).await?;
        assert_eq!(Journal::open::<u32>(path.clone())?.1, [1, 2, 4]);
        journal.replace(&[5]).await?;
        journal.append(&[6]).await?;
        assert_eq!(Journal::open::<u32>(path)?.1, [5, 6]);
        Ok(())
    }
}
