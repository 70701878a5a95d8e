//! The protobuf wire format (<https://protobuf.dev/programming-guides/encoding/>), for the field
//! types of the data model.

use super::{Child, List, MetricType, TypeField, metric_type};
use std::io;
use tachometer_support::varint;

// The wire types. A field's key is `field_number << 3 | wire_type`.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;

/// The value of a field, as it was read.
pub(crate) enum RawValue<'a> {
    Varint(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

/// A message that can be written and read field by field.
pub(crate) trait Message: Default {
    fn write_fields(&self, out: &mut Vec<u8>);
    /// Stores `raw` in the field `number`. Ignores an unknown field, and returns `None` if a known
    /// field is malformed.
    fn read_field(&mut self, number: u64, raw: RawValue<'_>) -> Option<()>;
}

/// One value of a field. `number` is the field's number, and `read` returns `None` if the value is
/// malformed.
pub(crate) trait Value: Sized {
    fn write(&self, number: u64, out: &mut Vec<u8>);
    fn read(raw: RawValue<'_>) -> Option<Self>;
}

/// A field, which is optional or repeated.
pub(crate) trait Field {
    fn write(&self, number: u64, out: &mut Vec<u8>);
    fn read(&mut self, raw: RawValue<'_>) -> Option<()>;
}

pub(crate) fn encode(message: &impl Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.write_fields(&mut bytes);
    bytes
}

/// Appends `bytes`, prefixed with their length.
pub(crate) fn write_delimited(bytes: &[u8], out: &mut Vec<u8>) {
    varint::put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads the rest of `input` into `message`.
pub(crate) fn merge_from(message: &mut impl Message, input: &mut impl io::Read) -> io::Result<()> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    let malformed = || io::Error::new(io::ErrorKind::InvalidData, "malformed Prometheus message");
    merge(message, &bytes).ok_or_else(malformed)
}

/// Reads the fields in `bytes` into `message`. Returns `None` if the bytes are malformed.
fn merge(message: &mut impl Message, mut bytes: &[u8]) -> Option<()> {
    while !bytes.is_empty() {
        let key = varint::take(&mut bytes).ok()?;
        let raw = match key & 7 {
            VARINT => RawValue::Varint(varint::take(&mut bytes).ok()?),
            FIXED_64 => RawValue::Fixed(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
            DELIMITED => {
                let len = usize::try_from(varint::take(&mut bytes).ok()?).ok()?;
                RawValue::Bytes(bytes.split_off(..len)?)
            }
            // No known field has this wire type, so skip the value.
            FIXED_32 => {
                bytes.split_off(..4)?;
                continue;
            }
            _ => return None,
        };
        message.read_field(key >> 3, raw)?;
    }
    Some(())
}

impl Value for u64 {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        varint::put(out, number << 3 | VARINT);
        varint::put(out, *self);
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        if let RawValue::Varint(value) = raw { Some(value) } else { None }
    }
}

impl Value for i64 {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        (*self as u64).write(number, out);
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        u64::read(raw).map(|value| value as i64)
    }
}

impl Value for TypeField {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        (metric_type(*self) as u64).write(number, out);
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        MetricType::from_number(u64::read(raw)?.try_into().ok()?).map(MetricType::into_field)
    }
}

impl Value for f64 {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        varint::put(out, number << 3 | FIXED_64);
        out.extend_from_slice(&self.to_le_bytes());
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        if let RawValue::Fixed(bits) = raw { Some(f64::from_bits(bits)) } else { None }
    }
}

impl Value for String {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        varint::put(out, number << 3 | DELIMITED);
        write_delimited(self.as_bytes(), out);
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        let RawValue::Bytes(bytes) = raw else { return None };
        str::from_utf8(bytes).ok().map(str::to_owned)
    }
}

impl<M: Message> Value for M {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        varint::put(out, number << 3 | DELIMITED);
        write_delimited(&encode(self), out);
    }

    fn read(raw: RawValue<'_>) -> Option<Self> {
        let RawValue::Bytes(bytes) = raw else { return None };
        let mut message = M::default();
        merge(&mut message, bytes).map(|()| message)
    }
}

impl<V: Value> Field for Option<V> {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        if let Some(value) = self {
            value.write(number, out);
        }
    }

    fn read(&mut self, raw: RawValue<'_>) -> Option<()> {
        V::read(raw).map(|value| *self = Some(value))
    }
}

impl<V: Value> Field for Child<V> {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        if let Some(value) = &self.0 {
            V::write(value, number, out);
        }
    }

    fn read(&mut self, raw: RawValue<'_>) -> Option<()> {
        V::read(raw).map(|value| self.0 = Some(Box::new(value)))
    }
}

impl<V: Value> Field for List<V> {
    fn write(&self, number: u64, out: &mut Vec<u8>) {
        for value in self.iter() {
            value.write(number, out);
        }
    }

    fn read(&mut self, raw: RawValue<'_>) -> Option<()> {
        V::read(raw).map(|value| self.push(value))
    }
}
