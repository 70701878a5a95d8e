//! The 64-bit FNV-1a hash, which is the same in every process and every release.
//!
//! Its results appear in exported labels, in links to dashboards and in the seeds of tests, so they
//! must not change.

const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const PRIME: u64 = 0x0100_0000_01b3;

/// Hashes `bytes`.
#[inline]
pub const fn hash(bytes: &[u8]) -> u64 {
    extend(OFFSET_BASIS, bytes)
}

/// Continues `hash` with more bytes.
#[inline]
pub const fn extend(mut hash: u64, mut bytes: &[u8]) -> u64 {
    while let [byte, rest @ ..] = bytes {
        hash = (hash ^ *byte as u64).wrapping_mul(PRIME);
        bytes = rest;
    }
    hash
}

/// Hashes `texts` as Prometheus hashes the names and values of labels. The byte 255, which never
/// occurs in UTF-8, ends each string.
pub fn hash_texts<'a>(texts: impl Iterator<Item = &'a str>) -> u64 {
    texts.fold(OFFSET_BASIS, |hash, text| extend(extend(hash, text.as_bytes()), &[255]))
}

/// Returns [`hash_texts`] in hexadecimal.
pub fn fingerprint<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    format!("{:016x}", hash_texts(texts))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_agree_with_the_published_test_vectors() {
        assert_eq!(hash(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(hash(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(extend(hash(b"foo"), b"bar"), 0x8594_4171_f739_67e8);
        assert_eq!(hash_texts(["a", "b"].into_iter()), hash(b"a\xffb\xff"));
    }
}
