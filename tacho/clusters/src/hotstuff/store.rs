//! A replica's in-memory store for the block tree and the application's state.
//!
//! Like a disk, the store survives a restart of its replica. hotstuff_rs leaves pruning to the
//! store, so committing the block at height `h` removes the block at `h - RETAINED_BLOCKS`.

use std::sync::Arc;

use hashbrown::HashMap;
use hotstuff_rs::block_tree::pluggables::{KVGet, KVGetError, KVStore, Key, WriteBatch};
use hotstuff_rs::block_tree::variables as keys;
use hotstuff_rs::types::data_types::{CryptoHash, Data};
use parking_lot::{RwLock, RwLockReadGuard};

use super::config::RETAINED_BLOCKS;
use super::probe::Probe;

/// The size of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub bytes: u64,
    /// The size of the application's committed state.
    pub state_bytes: u64,
    /// The number of accounts in that state.
    pub accounts: u64,
}

#[derive(Debug, Default)]
struct Entries {
    map: HashMap<Vec<u8>, Vec<u8>, foldhash::fast::RandomState>,
    size: Size,
}

impl Entries {
    fn insert(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.remove(&key);
        let bytes = (key.len() + value.len()) as u64;
        self.size.bytes += bytes;
        if key.starts_with(&keys::COMMITTED_APP_STATE) {
            self.size.state_bytes += bytes;
            self.size.accounts += 1;
        }
        self.map.insert(key, value);
    }

    fn remove(&mut self, key: &[u8]) {
        let Some(value) = self.map.remove(key) else { return };
        let bytes = (key.len() + value.len()) as u64;
        self.size.bytes -= bytes;
        if key.starts_with(&keys::COMMITTED_APP_STATE) {
            self.size.state_bytes -= bytes;
            self.size.accounts -= 1;
        }
    }

    /// Removes the committed block at `height`, if it exists.
    fn remove_block(&mut self, height: u64) {
        // hotstuff_rs stores each field of a block, and each part of its data, under its own key.
        let height_key = keys::concat(&keys::BLOCK_AT_HEIGHT, &height.to_le_bytes());
        let Some(hash) = self.map.get(&height_key).cloned() else { return };
        let block_prefix = keys::concat(&keys::BLOCKS, &hash);
        let field_key = |field: &[u8]| keys::concat(&block_prefix, field);
        let data_prefix = field_key(&keys::BLOCK_DATA);
        let length = self.map.get(&field_key(&keys::BLOCK_DATA_LEN));
        let length =
            length.and_then(|bytes| Some(u32::from_le_bytes(bytes.as_slice().try_into().ok()?)));
        let data_keys =
            (0..length.unwrap_or(0)).map(|index| keys::concat(&data_prefix, &index.to_le_bytes()));
        let fields =
            [keys::BLOCK_HEIGHT, keys::BLOCK_JUSTIFY, keys::BLOCK_DATA_HASH, keys::BLOCK_DATA_LEN];
        let children_key = keys::concat(&keys::BLOCK_TO_CHILDREN, &hash);
        let block_keys: Vec<Vec<u8>> = fields
            .iter()
            .map(|field| field_key(field))
            .chain(data_keys)
            .chain([children_key, height_key])
            .collect();
        for key in &block_keys {
            self.remove(key);
        }
    }
}

/// A key-value store. Clones share their data.
#[derive(Clone, Debug)]
pub struct Store {
    entries: Arc<RwLock<Entries>>,
    probe: Probe,
}

impl Store {
    /// Creates an empty store that reports its writes through `probe`.
    pub fn new(probe: Probe) -> Self {
        Self { entries: Arc::default(), probe }
    }

    pub fn size(&self) -> Size {
        self.entries.read().size
    }
}

impl KVGet for Store {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.entries.read().map.get(key).cloned()
    }

    fn block_data(&self, block: &CryptoHash) -> Result<Option<Data>, KVGetError> {
        read_block_data(self, block)
    }
}

impl KVStore for Store {
    type WriteBatch = Batch;
    type Snapshot<'a> = Snapshot<'a>;

    fn write(&mut self, batch: Batch) {
        self.probe.report(|validator| validator.append_began());
        let mut entries = self.entries.write();
        for (key, value) in batch.0 {
            let Some(value) = value else {
                entries.remove(&key);
                continue;
            };
            let pruned =
                committed_height(&key).and_then(|height| height.checked_sub(RETAINED_BLOCKS));
            entries.insert(key, value);
            if let Some(height) = pruned {
                entries.remove_block(height);
            }
        }
        drop(entries);
        self.probe.report(|validator| validator.append_ended());
    }

    fn clear(&mut self) {
        *self.entries.write() = Entries::default();
    }

    fn snapshot<'b>(&'b self) -> Snapshot<'b> {
        Snapshot { entries: self.entries.read() }
    }
}

/// A consistent view of the store, which blocks writers while it exists.
#[derive(Debug)]
pub struct Snapshot<'a> {
    entries: RwLockReadGuard<'a, Entries>,
}

impl KVGet for Snapshot<'_> {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.entries.map.get(key).cloned()
    }

    fn block_data(&self, block: &CryptoHash) -> Result<Option<Data>, KVGetError> {
        read_block_data(self, block)
    }
}

/// Replaces the default implementation of [`KVGet::block_data`]. In hotstuff_rs 0.4, that
/// implementation consumes the parts of the block's data while it checks them, and so returns no
/// data.
fn read_block_data(store: &impl KVGet, block: &CryptoHash) -> Result<Option<Data>, KVGetError> {
    let Some(length) = store.block_data_len(block)? else { return Ok(None) };
    let parts: Option<Vec<_>> =
        (0..length.int()).map(|index| store.block_datum(block, index)).collect();
    let missing = || KVGetError::ValueExpectedButNotFound { key: Key::BlockData { block: *block } };
    Ok(Some(Data::new(parts.ok_or_else(missing)?)))
}

/// Changes that are applied atomically and in order. Each is a key and its new value, or `None` to
/// delete the key.
#[derive(Debug)]
pub struct Batch(Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl WriteBatch for Batch {
    fn new() -> Self {
        Self(Vec::new())
    }

    fn set(&mut self, key: &[u8], value: &[u8]) {
        self.0.push((key.to_vec(), Some(value.to_vec())));
    }

    fn delete(&mut self, key: &[u8]) {
        self.0.push((key.to_vec(), None));
    }
}

/// If `key` is the entry that hotstuff_rs writes when it commits a block, returns that block's
/// height.
fn committed_height(key: &[u8]) -> Option<u64> {
    let height = key.strip_prefix(&keys::BLOCK_AT_HEIGHT)?;
    Some(u64::from_le_bytes(height.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use borsh::BorshSerialize;

    use super::*;

    /// Stores a block with the data `parts` as committed at `height`, as hotstuff_rs does.
    fn commit(store: &mut Store, height: u64, parts: &[&[u8]]) -> CryptoHash {
        let mut hash = [7; 32];
        hash[..8].copy_from_slice(&height.to_le_bytes());
        let block = keys::concat(&keys::BLOCKS, &hash);
        let mut batch = Batch::new();
        batch.set(&keys::concat(&block, &keys::BLOCK_HEIGHT), &height.to_le_bytes());
        let length = (parts.len() as u32).try_to_vec().expect("bytes");
        batch.set(&keys::concat(&block, &keys::BLOCK_DATA_LEN), &length);
        let data = keys::concat(&block, &keys::BLOCK_DATA);
        for (index, part) in (0_u32..).zip(parts) {
            batch.set(&keys::concat(&data, &index.try_to_vec().expect("bytes")), part);
        }
        batch.set(&keys::concat(&keys::BLOCK_AT_HEIGHT, &height.to_le_bytes()), &hash);
        store.write(batch);
        CryptoHash::new(hash)
    }

    #[test]
    fn block_data_round_trips() {
        let mut store = Store::new(Probe::default());
        let hash = commit(&mut store, 0, &[b"one", b"two"]);
        let parts = |data: Option<Data>| -> Vec<Vec<u8>> {
            data.expect("the value exists").iter().map(|datum| datum.bytes().clone()).collect()
        };
        let data = store.block_data(&hash).expect("the read succeeds");
        assert_eq!(parts(data), [b"one", b"two"]);
        let data = store.snapshot().block_data(&hash).expect("the read succeeds");
        assert_eq!(parts(data), [b"one", b"two"]);
        assert!(store.block_data(&CryptoHash::new([1; 32])).expect("no error").is_none());
    }

    #[test]
    fn pruning_removes_all_keys_of_a_block() {
        let mut store = Store::new(Probe::default());
        commit(&mut store, 0, &[b"one", b"two"]);
        let block_bytes = store.size().bytes;
        commit(&mut store, RETAINED_BLOCKS - 1, &[b"one", b"two"]);
        assert_eq!(store.size().bytes, 2 * block_bytes);
        // This commit adds one block and prunes the block at height 0.
        commit(&mut store, RETAINED_BLOCKS, &[b"one", b"two"]);
        assert_eq!(store.size().bytes, 2 * block_bytes);
    }

    #[test]
    fn size_tracks_writes_and_deletes() {
        let mut store = Store::new(Probe::default());
        let account = keys::concat(&keys::COMMITTED_APP_STATE, b"a");
        let write = |store: &mut Store, value: Option<&[u8]>| {
            let mut batch = Batch::new();
            match value {
                Some(value) => batch.set(&account, value),
                None => batch.delete(&account),
            }
            store.write(batch);
        };
        write(&mut store, Some(b"12345"));
        // The key takes 2 bytes: a one-byte prefix and the `a`.
        assert_eq!(store.size(), Size { bytes: 7, state_bytes: 7, accounts: 1 });
        write(&mut store, Some(b"123"));
        assert_eq!(store.size(), Size { bytes: 5, state_bytes: 5, accounts: 1 });
        write(&mut store, None);
        write(&mut store, None);
        assert_eq!(store.size(), Size::default());
    }
}
