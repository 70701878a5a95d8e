//! Reads protobuf messages field by field (<https://protobuf.dev/programming-guides/encoding/>).
//!
//! There is no schema: callers select fields by number and skip unknown ones, as the format
//! requires.

use tachometer_support::varint;

/// An iterator over the fields of a message. It stops at the first malformed field, which
/// [`Fields::end`] reports.
#[derive(Clone, Debug)]
pub struct Fields<'a> {
    rest: &'a [u8],
    error: Option<String>,
}

/// One field of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field<'a> {
    /// The field number.
    pub number: u64,
    /// The value.
    pub value: Value<'a>,
    /// The whole field, tag included.
    pub raw: &'a [u8],
}

/// The value of a field, by wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A variable-length integer.
    Varint(u64),
    /// Eight bytes.
    Fixed64(u64),
    /// Four bytes. The value is discarded, because no supported message uses this wire type.
    Fixed32,
    /// A string or a nested message.
    Bytes(&'a [u8]),
}

impl<'a> Field<'a> {
    /// Returns the payload if this is the length-delimited field `number`.
    pub fn bytes(self, number: u64) -> Option<&'a [u8]> {
        if self.number == number { self.value.bytes().ok() } else { None }
    }

    /// Returns the value if this is the integer field `number`.
    pub fn uint(self, number: u64) -> Option<u64> {
        if self.number == number { self.value.uint().ok() } else { None }
    }
}

impl<'a> Value<'a> {
    /// Returns an unsigned integer.
    pub fn uint(self) -> Result<u64, String> {
        match self {
            Value::Varint(value) => Ok(value),
            other => Err(other.type_error("a number")),
        }
    }

    /// Returns a `sint32` or `sint64`.
    pub fn sint(self) -> Result<i64, String> {
        self.uint().map(from_zigzag)
    }

    /// Returns a floating-point number.
    pub fn double(self) -> Result<f64, String> {
        match self {
            Value::Fixed64(bits) => Ok(f64::from_bits(bits)),
            other => Err(other.type_error("a double")),
        }
    }

    /// Returns a string or a nested message.
    pub fn bytes(self) -> Result<&'a [u8], String> {
        match self {
            Value::Bytes(bytes) => Ok(bytes),
            other => Err(other.type_error("a string or a message")),
        }
    }

    /// Returns a UTF-8 string.
    pub fn text(self) -> Result<String, String> {
        let text = std::str::from_utf8(self.bytes()?).map_err(|_| "a string is not valid UTF-8")?;
        Ok(text.to_owned())
    }

    /// Appends the values of a repeated `sint64` field, packed or not.
    pub fn sints(self, out: &mut Vec<i64>) -> Result<(), String> {
        if let Value::Varint(value) = self {
            out.push(from_zigzag(value));
            return Ok(());
        }
        let mut packed = self.bytes()?;
        while !packed.is_empty() {
            out.push(from_zigzag(varint::take(&mut packed)?));
        }
        Ok(())
    }

    /// Appends the values of a repeated `double` field, packed or not.
    pub fn doubles(self, out: &mut Vec<f64>) -> Result<(), String> {
        if let Value::Fixed64(bits) = self {
            out.push(f64::from_bits(bits));
            return Ok(());
        }
        let (doubles, rest) = self.bytes()?.as_chunks::<8>();
        out.extend(doubles.iter().map(|double| f64::from_le_bytes(*double)));
        if !rest.is_empty() {
            return Err("the length of the packed doubles is not a multiple of 8".to_owned());
        }
        Ok(())
    }

    fn type_error(self, expected: &str) -> String {
        let found = match self {
            Value::Varint(_) => "a number",
            Value::Fixed64(_) => "64 bits",
            Value::Fixed32 => "32 bits",
            Value::Bytes(_) => "bytes",
        };
        format!("expected {expected}, found {found}")
    }
}

impl<'a> Fields<'a> {
    /// Iterates over the fields of `message`.
    pub fn new(message: &'a [u8]) -> Fields<'a> {
        Fields { rest: message, error: None }
    }

    /// Returns an error if iteration stopped at a malformed field.
    pub fn end(self) -> Result<(), String> {
        self.error.map_or(Ok(()), Err)
    }

    fn read_field(&mut self) -> Result<Field<'a>, String> {
        let field_start = self.rest;
        let tag = varint::take(&mut self.rest)?;
        // The low three bits of a tag are the wire type, and the higher bits are the field number.
        let value = match tag & 7 {
            0 => Value::Varint(varint::take(&mut self.rest)?),
            1 => {
                let mut bytes = [0; 8];
                bytes.copy_from_slice(consume(&mut self.rest, 8)?);
                Value::Fixed64(u64::from_le_bytes(bytes))
            }
            2 => Value::Bytes(delimited(&mut self.rest)?),
            5 => consume(&mut self.rest, 4).map(|_| Value::Fixed32)?,
            // Deprecated groups and undefined wire types.
            other => return Err(format!("field {} has wire type {other}", tag >> 3)),
        };
        let raw = &field_start[..field_start.len() - self.rest.len()];
        Ok(Field { number: tag >> 3, value, raw })
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Field<'a>;

    fn next(&mut self) -> Option<Field<'a>> {
        if self.rest.is_empty() || self.error.is_some() {
            return None;
        }
        self.read_field().map_err(|error| self.error = Some(error)).ok()
    }
}

/// Consumes a length-prefixed payload from the start of `bytes`.
pub fn delimited<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], String> {
    let len = varint::take(bytes)?;
    consume(bytes, len)
}

/// Consumes `len` bytes from the start of `bytes`.
fn consume<'a>(bytes: &mut &'a [u8], len: u64) -> Result<&'a [u8], String> {
    let prefix = usize::try_from(len).ok().and_then(|len| bytes.split_off(..len));
    prefix.ok_or_else(|| format!("a field declares {len} bytes, but only {} remain", bytes.len()))
}

fn from_zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Wire as _;

    #[test]
    fn fields_round_trip() {
        let mut message = Vec::new();
        message.uint(1, u64::MAX);
        message.double(2, 0.5);
        message.bytes(3, b"text");
        message.message(70_000, |out| out.sint(1, -150));
        let fields: Vec<Field<'_>> = Fields::new(&message).collect();
        assert_eq!(fields.len(), 4);
        let first = fields[0];
        assert_eq!((first.uint(1), first.uint(2), first.bytes(1)), (Some(u64::MAX), None, None));
        assert_eq!((fields[1].number, fields[1].value.double()), (2, Ok(0.5)));
        let raw: Vec<u8> = fields.iter().flat_map(|field| field.raw.to_vec()).collect();
        assert_eq!(raw, message);
        assert_eq!(fields[2].bytes(3), Some(&b"text"[..]));
        let inner = fields[3].bytes(70_000).unwrap();
        assert_eq!(Fields::new(inner).next().unwrap().value.sint(), Ok(-150));
    }

    #[test]
    fn a_malformed_field_ends_the_iteration() {
        // The faults are, in order: a missing value, a truncated payload, a truncated varint, a
        // group, a truncated 64-bit value, a varint beyond 64 bits, and a length of `u64::MAX`.
        for (message, valid_fields) in [
            (&b"\x08\x01\x08"[..], 1),
            (b"\x08\x01\x12\x05abc", 1),
            (b"\x08\x80", 0),
            (b"\x0b\x08\x01\x0c", 0),
            (b"\x09abc", 0),
            (b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", 0),
            (b"\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01abc", 0),
        ] {
            let mut fields = Fields::new(message);
            assert_eq!(fields.by_ref().count(), valid_fields, "{message:?}");
            assert!(fields.end().is_err(), "{message:?}");
        }
    }
}
