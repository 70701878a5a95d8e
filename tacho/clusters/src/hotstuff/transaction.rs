//! Transactions, which set an account's value, and their encoding.

use hotstuff_rs::types::crypto_primitives::{CryptoHasher, Digest};
use hotstuff_rs::types::data_types::CryptoHash;
use hotstuff_rs::types::data_types::{Data, Datum};

/// The value of an account.
pub type Value = [u8; 16];

/// Sets `account` to `value`. An account's transactions are ordered by `nonce`, and a repeated
/// transaction has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub account: u64,
    pub nonce: u64,
    pub value: Value,
}

/// The encoded size of a transaction's fields: 8 bytes each for the account and the nonce, and 16
/// for the value.
const BODY_BYTES: usize = 32;

/// The encoded size of a transaction: its fields, followed by their CRC-32.
pub const TRANSACTION_BYTES: usize = BODY_BYTES + 4;

impl Transaction {
    /// Encodes the transaction for a block.
    pub fn encode(&self) -> [u8; TRANSACTION_BYTES] {
        let mut bytes = [0; TRANSACTION_BYTES];
        bytes[..8].copy_from_slice(&self.account.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.nonce.to_le_bytes());
        bytes[16..BODY_BYTES].copy_from_slice(&self.value);
        let checksum = crc32fast::hash(&bytes[..BODY_BYTES]);
        bytes[BODY_BYTES..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// The inverse of [`Transaction::encode`]. Returns `None` for invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, checksum) = bytes.split_at_checked(BODY_BYTES)?;
        if checksum != crc32fast::hash(body).to_le_bytes() {
            return None;
        }
        let number =
            |offset: usize| Some(u64::from_le_bytes(body[offset..offset + 8].try_into().ok()?));
        Some(Self { account: number(0)?, nonce: number(8)?, value: body[16..].try_into().ok()? })
    }
}

/// Returns an account's key in the application's state.
pub fn account_key(account: u64) -> [u8; 8] {
    account.to_le_bytes()
}

/// Encodes an account's state: the last nonce and the value.
pub fn account_state(transaction: &Transaction) -> Vec<u8> {
    [transaction.nonce.to_le_bytes().as_slice(), &transaction.value].concat()
}

/// Decodes the nonce and value that [`account_state`] encoded. Returns `None` for invalid input.
pub fn read_account(state: &[u8]) -> Option<(u64, Value)> {
    let (nonce, value) = state.split_first_chunk()?;
    Some((u64::from_le_bytes(*nonce), value.try_into().ok()?))
}

/// Returns the block data for `transactions`, and its hash.
pub fn block_data(transactions: &[Transaction]) -> (Data, CryptoHash) {
    let data = Data::new(
        transactions.iter().map(|transaction| Datum::new(transaction.encode().to_vec())).collect(),
    );
    let hash = data_hash(&data);
    (data, hash)
}

/// The hash that a block with `data` must have.
pub fn data_hash(data: &Data) -> CryptoHash {
    let mut hasher = CryptoHasher::new();
    for datum in data.iter() {
        hasher.update((datum.bytes().len() as u64).to_le_bytes());
        hasher.update(datum.bytes());
    }
    CryptoHash::new(hasher.finalize().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_round_trip_and_corruption_is_rejected() {
        let transaction = Transaction { account: 7, nonce: 9, value: [3; 16] };
        let bytes = transaction.encode();
        assert_eq!(Transaction::decode(&bytes), Some(transaction));
        for offset in 0..bytes.len() {
            let mut damaged = bytes;
            damaged[offset] ^= 1;
            assert_eq!(Transaction::decode(&damaged), None, "byte {offset}");
        }
        assert_eq!(Transaction::decode(&bytes[1..]), None);
        assert_eq!(Transaction::decode(&[]), None);
        assert_eq!(read_account(&account_state(&transaction)), Some((9, [3; 16])));
        assert_eq!(read_account(&[1, 2]), None);
    }

    #[test]
    fn the_hash_depends_on_part_boundaries() {
        let data = |parts: &[&[u8]]| {
            Data::new(parts.iter().map(|part| Datum::new(part.to_vec())).collect())
        };
        assert_eq!(data_hash(&data(&[b"ab", b"c"])), data_hash(&data(&[b"ab", b"c"])));
        assert_ne!(data_hash(&data(&[b"ab", b"c"])), data_hash(&data(&[b"a", b"bc"])));
    }
}
