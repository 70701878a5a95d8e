//! What waits for one target: in the order of its making, bounded in number and bytes, optionally kept in a file.
//!
//! The first is the one that is sent. While it is being sent it cannot be dropped, and stays beside the bounds: whether a
//! server has it is not known then, and it must not be both delivered and counted as lost.
//!
//! Where the file cannot be used (another process writes it, the disk is full, read-only or away), all waits in memory. Each new payload
//! tries again; then what the file has goes before what waits here, and what waits here is written down.

mod file;
pub mod record;

use super::own::Loss;
use super::protocol::{Part, Payload};
use file::SpoolFile;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tachometer_engine::diagnostics;
use tachometer_engine::resources::{Claim, Kept};
use tachometer_engine::runtime::EngineHandle;
use tachometer_log::Keeping;

#[derive(Clone, Debug)]
pub(super) struct Entry {
    number: u64,
    pub(super) payload: Arc<Payload>,
    /// `None` if an earlier process prepared it.
    pub(super) part: Option<Part>,
    /// How often the protocol gave another payload in its place.
    pub(super) replaced: u8,
    /// In the file, and what counts as its size in memory.
    bytes: usize,
    is_written: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) entries: usize,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct Spool {
    entries: VecDeque<Entry>,
    bytes: usize,
    bounds: Bounds,
    /// What it may keep: twice the bound, as what is being sent stands beside it.
    claim: Claim,
    next: u64,
    file: Option<SpoolFile>,
    /// Where the file is to be, and whether it is kept.
    place: Option<(PathBuf, Arc<Keeping>)>,
    /// Whether the first entry is being sent.
    pub(super) sending: bool,
    /// Operations on the file that failed since this was last asked for.
    pub(super) file_failures: u64,
    /// Whether a part of the file that was read was damaged, since this was last asked for.
    pub(super) is_damaged: bool,
}

impl Spool {
    pub(super) fn in_memory(bounds: Bounds) -> Spool {
        Spool {
            entries: VecDeque::new(),
            bytes: 0,
            bounds,
            claim: Claim::new(Kept::Queues, 2 * bounds.bytes),
            next: 0,
            file: None,
            place: None,
            sending: false,
            file_failures: 0,
            is_damaged: false,
        }
    }

    /// One that goes on from the file at `path`, as soon as that can be used.
    ///
    /// # Errors
    /// The file is none of ours.
    pub(super) fn in_file(bounds: Bounds, path: &Path, engine: &EngineHandle) -> io::Result<Spool> {
        let mut spool = Spool::in_memory(bounds);
        let keeping = Keeping::new("the push spool", path, engine, diagnostics::Part::Push);
        spool.place = Some((path.to_owned(), keeping));
        match spool.open() {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(error),
            _ => Ok(spool),
        }
    }

    /// Opens the file, if there is to be one and is none yet, and writes down what is only in memory.
    fn open(&mut self) -> io::Result<()> {
        if let Some((path, keeping)) = self.place.as_ref().filter(|_| self.file.is_none()) {
            let (file, contents, is_damaged) = SpoolFile::open(path).inspect_err(|error| {
                let is_away = error.kind() == ErrorKind::NotFound;
                let advice = if is_away { "; create its directory first" } else { "" };
                keeping.set(Some(format!("{error}{advice}")));
                self.file_failures += 1;
            })?;
            keeping.set(None);
            self.is_damaged |= is_damaged;
            self.next = contents.next;
            // The numbers that they had may be taken there.
            for entry in &mut self.entries {
                entry.number = self.next;
                self.next += 1;
            }
            for (at, (number, payload)) in (usize::from(self.sending)..).zip(contents.waiting) {
                let bytes = record::entry_bytes(&payload);
                self.bytes += bytes;
                let (payload, part, replaced) = (Arc::new(payload), None, 0);
                let entry = Entry { number, payload, part, replaced, bytes, is_written: true };
                self.entries.insert(at, entry);
            }
            self.file = Some(file);
        }
        for at in 0..self.entries.len() {
            if !self.entries[at].is_written {
                let (number, payload) = (self.entries[at].number, self.entries[at].payload.clone());
                self.write(number, &payload)?;
                self.entries[at].is_written = true;
            }
        }
        Ok(())
    }

    /// Writes a payload to the file, if there is one.
    fn write(&mut self, number: u64, payload: &Payload) -> io::Result<()> {
        let Some((file, (_, keeping))) = self.file.as_mut().zip(self.place.as_ref()) else {
            return Err(ErrorKind::NotFound.into());
        };
        let written = file.entry(number, payload);
        keeping.set(written.as_ref().err().map(io::Error::to_string));
        self.file_failures += u64::from(written.is_err());
        written
    }

    /// Why what waits is only in memory, although it has a file.
    pub(super) fn trouble(&self) -> Option<String> {
        self.place.as_ref()?.1.trouble()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The entry that is sent, or is to be sent next.
    pub(super) fn first(&self) -> Option<&Entry> {
        self.entries.front()
    }

    /// How many bytes may wait.
    fn most(&self) -> usize {
        self.claim.limit() / 2
    }

    /// Whether a payload that this process prepared waits.
    pub(super) fn has_own(&self) -> bool {
        self.entries.iter().any(|entry| entry.part.is_some())
    }

    /// Whether one that this process prepared is being sent.
    pub(super) fn is_sending_own(&self) -> bool {
        self.sending && self.first().is_some_and(|entry| entry.part.is_some())
    }

    /// Adds a payload at the end. Returns what does not stay, and why.
    pub(super) fn push(&mut self, payload: Payload, part: Part) -> Vec<(Option<Part>, Loss)> {
        if record::entry_bytes(&payload) > self.most() {
            return vec![(Some(part), Loss::TooLarge)];
        }
        // Without the file it waits in memory all the same.
        let _ = self.open();
        let entry = self.entry(payload, Some(part), 0);
        self.entries.push_back(entry);
        self.shrink()
    }

    /// A payload with the next number, which is written to the file.
    fn entry(&mut self, payload: Payload, part: Option<Part>, replaced: u8) -> Entry {
        let (number, bytes) = (self.next, record::entry_bytes(&payload));
        self.next += 1;
        self.bytes += bytes;
        let is_written = self.write(number, &payload).is_ok();
        Entry { number, payload: Arc::new(payload), part, replaced, bytes, is_written }
    }

    /// Drops the oldest until the rest fits.
    pub(super) fn shrink(&mut self) -> Vec<(Option<Part>, Loss)> {
        let mut dropped = Vec::new();
        let kept = usize::from(self.sending);
        let apart = if self.sending { self.entries[0].bytes } else { 0 };
        while self.entries.len() - kept > self.bounds.entries || self.bytes - apart > self.most() {
            let Some(entry) = self.entries.remove(kept) else { break };
            self.settle(&entry);
            dropped.push((entry.part, Loss::Full));
        }
        self.claim.hold(self.bytes);
        dropped
    }

    /// Takes the first out: it was delivered, or is given up.
    pub(super) fn pop(&mut self) -> Option<Entry> {
        self.sending = false;
        let entry = self.entries.pop_front()?;
        self.settle(&entry);
        Some(entry)
    }

    /// Puts another payload in place of the first.
    pub(super) fn replace(&mut self, payload: Payload) {
        self.sending = false;
        let Some(old) = self.entries.pop_front() else { return };
        // First the new one, so that no crash loses both. Only in the file it comes behind those that wait.
        let new = self.entry(payload, old.part, old.replaced.saturating_add(1));
        self.entries.push_front(new);
        self.settle(&old);
    }

    /// Takes bytes off the first one's body: they were delivered.
    pub(super) fn cut(&mut self, bytes: usize) {
        let Some(first) = self.first() else { return };
        let mut payload = Payload::clone(&first.payload);
        payload.body.drain(..bytes.min(payload.body.len()));
        self.replace(payload);
    }

    fn settle(&mut self, entry: &Entry) {
        self.bytes -= entry.bytes;
        self.claim.hold(self.bytes);
        if let Some(file) = &mut self.file {
            let waiting = self.entries.iter().map(|entry| (entry.number, &*entry.payload));
            let failed = file.settled(entry.number).is_err();
            // An empty file says it as well.
            let untidy = file.tidy(self.bytes, waiting).is_err();
            self.file_failures += u64::from(untidy || failed && self.bytes > 0);
        }
    }

    /// The end: what waits in memory alone is taken out; what is in a file stays there, on the disk.
    pub(super) fn close(&mut self) -> Vec<Entry> {
        let _ = self.open();
        if let Some(file) = &mut self.file {
            self.file_failures += u64::from(file.log.sync().is_err());
        }
        let (kept, lost): (Vec<_>, _) = self.entries.drain(..).partition(|one| one.is_written);
        self.bytes = kept.iter().map(|entry| entry.bytes).sum();
        self.entries = kept.into();
        lost
    }
}
