//! Append-only files of framed, checksummed records, and their recovery.
//!
//! The history's files, the on-disk queues of push targets and `tacho`'s Raft log use this format.
//! Each of them defines its own file header, record contents and sync policy. After the file
//! header, every record has this layout, where LE means little-endian:
//!
//! ```text
//! length of the payload: u32 LE │ CRC-32: u32 LE │ payload, never empty
//! ```
//!
//! A crash or power failure can interrupt a write, so a file is valid only up to its first
//! incomplete or corrupt record. [`scan`] finds that position, and [`LogFile::open`] truncates the
//! file there and resumes. Nothing after the damage is read, because the boundaries of later
//! records are unknown.
//!
//! Files that are replaced as a whole are written through a [`StagedFile`].

#![warn(missing_docs)]

mod file;
mod owner;
mod record;
mod staged;
#[cfg_attr(unix, path = "system/unix.rs")]
#[cfg_attr(windows, path = "system/windows.rs")]
mod system;

pub use file::{LockedFile, LogFile, lock_owner, open_or_create};
pub use owner::{WriteLock, is_transient, with_suffix};
pub use record::{Checksum, HEADER_BYTES, ScanResult, StopReason, push, scan, seal};
pub use staged::StagedFile;
pub use system::{create_private_directory, private_file_options, sync_directory};
