//! What a replica keeps over a reboot. A node prints it as it dies between two turns of its loop, when all that it
//! has sent is in its log.

use crate::Result;
use protobuf::Message as _;
use raft::Raft;
use raft::eraftpb::{Entry, HardState};
use raft::storage::MemStorage;

/// The encoded hard state, and the encoded entries.
pub type Saved = (Vec<u8>, Vec<Vec<u8>>);

pub fn save(raft: &Raft<MemStorage>) -> Result<Saved> {
    let mut entries = Vec::new();
    for entry in raft.raft_log.all_entries() {
        entries.push(entry.write_to_bytes()?);
    }
    Ok((raft.hard_state().write_to_bytes()?, entries))
}

pub fn restore(storage: &MemStorage, (state, entries): &Saved) -> Result {
    let mut storage = storage.wl();
    for entry in entries {
        storage.append(&[Entry::parse_from_bytes(entry)?])?;
    }
    storage.set_hardstate(HardState::parse_from_bytes(state)?);
    Ok(())
}
