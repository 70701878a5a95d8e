//! The queue of payloads for one push target. It is first in, first out, bounded in entries and
//! bytes, and optionally backed by a file.
//!
//! Only the first entry is sent. While it is in flight, it cannot be dropped and does not count
//! towards the capacity. The server may already have received the entry, so dropping it could count
//! a delivered payload as lost.
//!
//! If the file is unusable (locked by another process, or on a full, read-only or missing disk),
//! payloads are queued in memory only. The spool tries the file again whenever a payload is added.
//! Once the file opens, its payloads are queued ahead of the payloads in memory. The payloads in
//! memory are then written to the file too.

mod file;
pub mod record;

use super::metrics::DropReason;
use super::protocol::{Part, Payload};
use file::SpoolFile;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tachometer_engine::diagnostics::{self, WriteStatus};
use tachometer_engine::resources::{Claim, MemoryPart};
use tachometer_engine::runtime::EngineHandle;

/// A queued payload.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// Identifies the entry's records in the file.
    number: u64,
    pub(super) payload: Arc<Payload>,
    /// The payload's snapshot and position. `None` if an earlier process prepared the payload.
    pub(super) part: Option<Part>,
    /// How many times [`Spool::replace_first`] has replaced the payload.
    pub(super) replacements: u8,
    /// The size of the entry's record in the file, which is also used as its size in memory.
    bytes: usize,
    /// Whether the entry is in the file.
    is_written: bool,
    /// Whether [`Spool::overtake`] has put a later entry ahead of this one.
    is_overtaken: bool,
}

/// The capacity of a spool.
#[derive(Clone, Copy, Debug)]
pub(super) struct Capacity {
    pub(super) entries: usize,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct Spool {
    entries: VecDeque<Entry>,
    /// The total size of `entries`.
    bytes: usize,
    capacity: Capacity,
    /// The spool's share of the process's memory budget. The spool requests twice `capacity.bytes`,
    /// because the entry in flight does not count towards the capacity. It may be granted less.
    memory_claim: Claim,
    /// The number of the next entry.
    next_number: u64,
    file: Option<SpoolFile>,
    /// The path of the file, and the tracker that reports whether it is usable.
    location: Option<(PathBuf, Arc<WriteStatus>)>,
    /// Whether the first entry is being sent.
    pub(super) is_sending: bool,
    /// The number of failed file operations that have not been reported yet.
    pub(super) file_failures: u64,
    /// Whether the file had a corrupt part that has not been reported yet.
    pub(super) is_damaged: bool,
}

impl Spool {
    /// Creates a spool that is only in memory.
    pub(super) fn new(capacity: Capacity) -> Spool {
        Spool {
            entries: VecDeque::new(),
            bytes: 0,
            capacity,
            memory_claim: Claim::new(MemoryPart::Queues, 2 * capacity.bytes),
            next_number: 0,
            file: None,
            location: None,
            is_sending: false,
            file_failures: 0,
            is_damaged: false,
        }
    }

    /// Backs the spool with the file at `path`, and queues the payloads that the file contains. If
    /// the file cannot be opened now, the spool tries again later.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is not a spool file.
    pub(super) fn use_file(&mut self, path: &Path, engine: &EngineHandle) -> io::Result<()> {
        let write_status =
            WriteStatus::new("the push spool", path, engine, diagnostics::Part::Push);
        self.location = Some((path.to_owned(), write_status));
        match self.catch_up_file() {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(error),
            _ => Ok(()),
        }
    }

    /// Opens the file if it is configured but not yet open, and writes the entries that are only in
    /// memory.
    fn catch_up_file(&mut self) -> io::Result<()> {
        if let (None, Some((path, write_status))) = (&self.file, &self.location) {
            let (file, contents, is_damaged) = SpoolFile::open(path).inspect_err(|error| {
                let is_missing = error.kind() == ErrorKind::NotFound;
                let advice = if is_missing { "; create its directory first" } else { "" };
                write_status.set(Some(format!("{error}{advice}")));
                self.file_failures += 1;
            })?;
            write_status.set(None);
            self.is_damaged |= is_damaged;

            self.next_number = contents.next_number;
            // Renumber the entries in memory, because the file may already use their numbers.
            for entry in &mut self.entries {
                entry.number = self.next_number;
                self.next_number += 1;
            }
            // The file's payloads go to the front of the queue, but behind an entry in flight.
            let first_index = usize::from(self.is_sending);
            for (index, (number, payload)) in (first_index..).zip(contents.queued_payloads) {
                let bytes = record::entry_bytes(&payload);
                self.bytes += bytes;
                let payload = Arc::new(payload);
                let entry = Entry {
                    number,
                    payload,
                    part: None,
                    replacements: 0,
                    bytes,
                    is_written: true,
                    is_overtaken: false,
                };
                self.entries.insert(index, entry);
            }
            self.file = Some(file);
        }

        for index in 0..self.entries.len() {
            if !self.entries[index].is_written {
                let Entry { number, payload, .. } = self.entries[index].clone();
                self.write(number, &payload)?;
                self.entries[index].is_written = true;
            }
        }
        Ok(())
    }

    /// Writes a payload to the file. Fails with `NotFound` if no file is open.
    fn write(&mut self, number: u64, payload: &Payload) -> io::Result<()> {
        let (Some(file), Some((_, write_status))) = (&mut self.file, &self.location) else {
            return Err(ErrorKind::NotFound.into());
        };
        let result = file.append_entry(number, payload);
        write_status.set(result.as_ref().err().map(io::Error::to_string));
        self.file_failures += u64::from(result.is_err());
        result
    }

    /// Returns the reason why the configured file cannot be used, if any.
    pub(super) fn file_error(&self) -> Option<String> {
        let (_, write_status) = self.location.as_ref()?;
        write_status.last_error()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the entry that is in flight or will be sent next.
    pub(super) fn first(&self) -> Option<&Entry> {
        self.entries.front()
    }

    /// Returns the maximum size of the queued entries, excluding the entry in flight. It is less
    /// than `capacity.bytes` if the memory budget is tight.
    fn max_bytes(&self) -> usize {
        // The other half of the claim is for the entry in flight.
        self.memory_claim.limit() / 2
    }

    /// Returns whether any queued payload was prepared by this process.
    pub(super) fn has_entries_from_this_process(&self) -> bool {
        self.entries.iter().any(|entry| entry.part.is_some())
    }

    /// Returns whether a payload prepared by this process is in flight.
    pub(super) fn is_sending_entry_from_this_process(&self) -> bool {
        self.is_sending && self.first().is_some_and(|entry| entry.part.is_some())
    }

    /// Appends a payload. Returns the payloads that were dropped, with the reasons.
    pub(super) fn push(&mut self, payload: Payload, part: Part) -> Vec<(Option<Part>, DropReason)> {
        if record::entry_bytes(&payload) > self.max_bytes() {
            return vec![(Some(part), DropReason::TooLarge)];
        }
        // If the file cannot be opened, the payload is still queued in memory.
        let _ = self.catch_up_file();
        let entry = self.new_entry(payload, Some(part), 0);
        self.entries.push_back(entry);
        self.drop_excess()
    }

    /// Assigns the next number to a payload and writes it to the file.
    fn new_entry(&mut self, payload: Payload, part: Option<Part>, replacements: u8) -> Entry {
        let number = self.next_number;
        self.next_number += 1;
        let bytes = record::entry_bytes(&payload);
        self.bytes += bytes;
        let is_written = self.write(number, &payload).is_ok();
        Entry {
            number,
            payload: Arc::new(payload),
            part,
            replacements,
            bytes,
            is_written,
            is_overtaken: false,
        }
    }

    /// Drops the oldest entries until the rest fit. Returns the dropped payloads, with the reasons.
    pub(super) fn drop_excess(&mut self) -> Vec<(Option<Part>, DropReason)> {
        let mut dropped = Vec::new();
        let in_flight_count = usize::from(self.is_sending);
        let in_flight_bytes = if self.is_sending { self.entries[0].bytes } else { 0 };
        while self.entries.len() - in_flight_count > self.capacity.entries
            || self.bytes - in_flight_bytes > self.max_bytes()
        {
            let Some(entry) = self.entries.remove(in_flight_count) else { break };
            self.record_removal(&entry);
            dropped.push((entry.part, DropReason::Full));
        }
        self.memory_claim.set_used(self.bytes);
        dropped
    }

    /// Removes the first entry after it was delivered or dropped.
    pub(super) fn pop(&mut self) -> Option<Entry> {
        self.is_sending = false;
        let entry = self.entries.pop_front()?;
        self.record_removal(&entry);
        Some(entry)
    }

    /// Puts the entry behind the first `count` ahead of them, until
    /// [`restore_order`](Self::restore_order).
    pub(super) fn overtake(&mut self, count: usize) {
        if let Some(later) = self.entries.remove(count) {
            self.entries.range_mut(..count).for_each(|entry| entry.is_overtaken = true);
            self.entries.push_front(later);
        }
    }

    /// Makes the overtaken entries the first again, and returns their number.
    pub(super) fn restore_order(&mut self) -> usize {
        let mut count = 0;
        while let Some(index) = self.entries.iter().rposition(|entry| entry.is_overtaken)
            && let Some(entry) = self.entries.remove(index)
        {
            self.entries.push_front(Entry { is_overtaken: false, ..entry });
            count += 1;
        }
        count
    }

    /// Returns whether the entries take at most half of the capacity.
    pub(super) fn is_half_empty(&self) -> bool {
        self.len() <= self.capacity.entries / 2 && self.bytes <= self.max_bytes() / 2
    }

    /// Returns the parts of the payloads that this process has prepared, in order.
    pub(super) fn parts_mut(&mut self) -> impl Iterator<Item = &mut Part> {
        self.entries.iter_mut().filter_map(|entry| entry.part.as_mut())
    }

    /// Returns the generation of the oldest snapshot that this process has a payload queued for.
    pub(super) fn oldest_generation(&self) -> Option<u64> {
        self.entries.iter().filter_map(|entry| Some(entry.part?.generation)).min()
    }

    /// Replaces the payload of the first entry.
    pub(super) fn replace_first(&mut self, payload: Payload) {
        self.is_sending = false;
        let Some(old) = self.entries.pop_front() else { return };
        // Write the new entry first, so that a crash cannot lose both. The new entry stays first in
        // memory, but comes after the other entries in the file.
        let new = self.new_entry(payload, old.part, old.replacements.saturating_add(1));
        self.entries.push_front(new);
        self.record_removal(&old);
    }

    /// Removes the start of the first entry's body after a partial delivery. `bytes` is the number
    /// of bytes that were delivered.
    pub(super) fn trim_first(&mut self, bytes: usize) {
        if bytes > 0
            && let Some(first) = self.first()
        {
            let mut payload = Payload::clone(&first.payload);
            payload.body.drain(..bytes.min(payload.body.len()));
            self.replace_first(payload);
        }
    }

    /// Releases the memory budget of an entry that has left the queue, and records its removal in
    /// the file.
    fn record_removal(&mut self, entry: &Entry) {
        self.bytes -= entry.bytes;
        self.memory_claim.set_used(self.bytes);
        if let Some(file) = &mut self.file {
            let queued = self.entries.iter().map(|entry| (entry.number, &*entry.payload));
            let append_failed = file.append_removal(entry.number).is_err();
            // A failed append is harmless if the queue is empty, because `compact` then empties the
            // file.
            let compact_failed = file.compact(self.bytes, queued).is_err();
            self.file_failures += u64::from(compact_failed || (append_failed && self.bytes > 0));
        }
    }

    /// Syncs the file, and removes and returns the entries that are only in memory.
    pub(super) fn close(&mut self) -> Vec<Entry> {
        let _ = self.catch_up_file();
        if let Some(file) = &mut self.file {
            self.file_failures += u64::from(file.log.sync().is_err());
        }
        let (in_file, only_in_memory): (Vec<_>, _) =
            self.entries.drain(..).partition(|entry| entry.is_written);
        self.bytes = in_file.iter().map(|entry| entry.bytes).sum();
        self.entries = in_file.into();
        only_in_memory
    }
}
