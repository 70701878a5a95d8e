//! Append-only files of framed, checksummed records, and their recovery.
//!
//! The history's segments, the pusher's spools and `tacho`'s Raft log are such files. What their records mean, what stands
//! before the first one, and when they are synced is theirs.
//!
//! ```text
//! length of the payload: u32 LE │ CRC-32: u32 LE │ payload, never empty
//! ```
//!
//! A process can be killed, and a machine lose power, in the middle of a write. So a file counts up to its first record that
//! is not whole and sound: [`scan`] finds that place, and [`LogFile::open`] cuts the file there and goes on. Nothing behind
//! damage is read, as it cannot be trusted to begin where a record does.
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

pub use file::{Locked, LogFile, open_or_create};
pub use owner::{Keeping, Owner, beside, may_pass, troubles};
pub use record::{Checksum, FRAME, Scanned, Stopped, push, scan, seal};
pub use staged::StagedFile;
pub use system::{create_private_folder, sync_folder};
