//! Variable-length integers (LEB128): seven bits per byte, lowest first, with the top bit set in
//! every byte but the last. Protobuf, the history's files and parsed JSON documents use them.

/// Returns the number of bytes that [`put`] writes for `value`.
#[inline]
pub const fn len(value: u64) -> usize {
    // Divides the bit length by seven and rounds up, using a multiplication and a shift.
    ((63 - (value | 1).leading_zeros()) as usize * 9 + 73) / 64
}

/// Appends `value` to `out`.
#[inline]
pub fn put(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Like [`put`], but for 128 bits.
#[inline]
pub fn put_wide(out: &mut Vec<u8>, mut value: u128) {
    while value > u128::from(u64::MAX) {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    put(out, value as u64);
}

/// Consumes a varint from the start of `bytes`.
///
/// # Errors
/// Returns the reason if the varint is incomplete or too large. The bytes read are still consumed.
#[inline(always)]
pub fn take(bytes: &mut &[u8]) -> Result<u64, &'static str> {
    take_short(bytes).map_or_else(|| take_long(bytes, 64).map(|value| value as u64), Ok)
}

/// Like [`take`], but for 128 bits.
#[inline(always)]
pub fn take_wide(bytes: &mut &[u8]) -> Result<u128, &'static str> {
    take_short(bytes).map_or_else(|| take_long(bytes, 128), |value| Ok(value.into()))
}

/// Consumes a varint of up to 63 bits. Returns `None` and consumes nothing if the varint is longer
/// or incomplete.
#[inline(always)]
pub fn take_short(bytes: &mut &[u8]) -> Option<u64> {
    if let [byte @ 0..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Some(u64::from(*byte));
    }
    let mut value = 0;
    for (index, &byte) in bytes.iter().take(9).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            *bytes = &bytes[index + 1..];
            return Some(value);
        }
    }
    None
}

/// Consumes a varint of up to `bits` bits.
#[cold]
fn take_long(bytes: &mut &[u8], bits: u32) -> Result<u128, &'static str> {
    let mut value = 0u128;
    for shift in (0..bits).step_by(7) {
        let &byte = bytes.split_off_first().ok_or("the data ends in the middle of a number")?;
        let part = u128::from(byte & 0x7f);
        if bits - shift < 7 && part >> (bits - shift) != 0 {
            break;
        }
        value |= part << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err("a number is too large")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_every_length_are_read_back() {
        let mut bytes = Vec::new();
        put(&mut bytes, 300);
        assert_eq!(bytes, [0xAC, 0x02]);
        for value in (0..128).flat_map(|bit| [1u128 << bit, u128::MAX >> bit]).chain([0]) {
            bytes.clear();
            put_wide(&mut bytes, value);
            let length = (128 - (value | 1).leading_zeros() as usize).div_ceil(7);
            assert_eq!(bytes.len(), length);
            bytes.push(7);

            let mut rest = &bytes[..];
            assert_eq!((take_wide(&mut rest), rest), (Ok(value), &[7][..]));
            let narrow = u64::try_from(value).map_err(|_| "a number is too large");
            assert_eq!(take(&mut &bytes[..]), narrow);
            assert!(narrow.map(len).ok().is_none_or(|len| len == length));
            let cut = take_wide(&mut &bytes[..length - 1]);
            assert_eq!(cut, Err("the data ends in the middle of a number"));
        }
    }
}
