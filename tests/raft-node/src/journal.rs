//! A file of records that survives a crash. Each record is one line of JSON.

use crate::protocol::to_line;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::PathBuf;

#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: File,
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
        let records = serde_json::Deserializer::from_slice(&bytes[..complete]).into_iter();
        let records = records
            .collect::<Result<_, _>>()
            .map_err(|error| io::Error::other(format!("{} is damaged: {error}", path.display())))?;
        let journal = Self { path, file };
        journal.file.sync_data()?;
        journal.sync_directory()?;
        Ok((journal, records))
    }

    /// Adds `records`, and returns when they are durable.
    pub fn append(&mut self, records: &[impl Serialize]) -> io::Result<()> {
        let lines = records.iter().map(to_line).collect::<io::Result<Vec<_>>>()?;
        let result = self.file.write_all(&lines.concat()).and_then(|()| self.file.sync_data());
        result.map_err(|error| io::Error::other(format!("{}: {error}", self.path.display())))
    }

    /// Replaces all records. A crash leaves either the old records or the new ones.
    pub fn replace(&mut self, records: &[impl Serialize]) -> io::Result<()> {
        let temporary = self.path.with_extension("new");
        self.file = File::create(&temporary)?;
        self.append(records)?;
        fs::rename(&temporary, &self.path)?;
        self.sync_directory()
    }

    /// Makes the file's name durable. Only Unix can open a directory for this.
    fn sync_directory(&self) -> io::Result<()> {
        match self.path.parent() {
            Some(directory) if cfg!(unix) => File::open(directory)?.sync_all(),
            _ => Ok(()),
        }
    }
}
