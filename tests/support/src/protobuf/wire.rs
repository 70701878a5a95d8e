//! The protobuf wire format: varints, and messages whose fields are consumed one by one.

use super::Result;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Value<'a> {
    Varint(u64),
    /// A 64-bit value, such as the bits of a `double`.
    Fixed(u64),
    Bytes(&'a [u8]),
}

/// The fields of a message that have not been consumed yet.
#[derive(Debug)]
pub struct Message<'a> {
    /// The name of the message type, for errors.
    name: &'static str,
    /// The field number and value of each field, in wire order.
    fields: Vec<(u64, Value<'a>)>,
}

/// Removes a varint from the start of `bytes`. Fails unless it has the shortest possible encoding.
pub fn varint(bytes: &mut &[u8]) -> Result<u64> {
    let mut value = 0u64;
    for index in 0..10 {
        let (&byte, rest) = bytes.split_first().ok_or("a truncated varint")?;
        *bytes = rest;
        value |= u64::from(byte & 0x7F) << (7 * index);
        if byte < 0x80 {
            return if byte == 0 && index > 0 {
                Err("a number with needless bytes".to_owned())
            } else {
                Ok(value)
            };
        }
    }
    Err("a number of more than ten bytes".to_owned())
}

/// Removes and returns the first `len` bytes of `bytes`.
pub fn take<'a>(bytes: &mut &'a [u8], len: u64) -> Result<&'a [u8]> {
    let len = usize::try_from(len).map_err(|error| error.to_string())?;
    let (taken, rest) = bytes.split_at_checked(len).ok_or("a truncated field")?;
    *bytes = rest;
    Ok(taken)
}

/// Decodes protobuf's `sint` encoding: 0, 1, 2, 3 become 0, -1, 1, -2.
pub fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

impl<'a> Message<'a> {
    /// Splits `bytes` into the fields of a message of the type `name`.
    pub fn read(name: &'static str, mut bytes: &'a [u8]) -> Result<Message<'a>> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            // A key is `field_number << 3 | wire_type`.
            let key = varint(&mut bytes)?;
            let value = match key & 7 {
                0 => Value::Varint(varint(&mut bytes)?),
                1 => Value::Fixed(u64::from_le_bytes(
                    take(&mut bytes, 8)?.try_into().map_err(|_| "eight bytes")?,
                )),
                2 => {
                    let len = varint(&mut bytes)?;
                    Value::Bytes(take(&mut bytes, len)?)
                }
                other => return Err(format!("{name} has a field of wire type {other}")),
            };
            fields.push((key >> 3, value));
        }
        Ok(Message { name, fields })
    }

    /// Removes and returns every value of the field `number`.
    fn take_all(&mut self, number: u64) -> Vec<Value<'a>> {
        let has_number = |field: &mut (u64, Value<'a>)| field.0 == number;
        self.fields.extract_if(.., has_number).map(|field| field.1).collect()
    }

    /// Removes and returns the value of the field `number`. Fails if the field is repeated.
    fn take_one(&mut self, number: u64) -> Result<Option<Value<'a>>> {
        match self.take_all(number)[..] {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    fn unexpected_field<T>(&self, number: u64, value: Value<'_>) -> Result<T> {
        Err(format!("field {number} of {} is {value:?}", self.name))
    }

    pub fn uint(&mut self, number: u64) -> Result<Option<u64>> {
        match self.take_one(number)? {
            None => Ok(None),
            Some(Value::Varint(value)) => Ok(Some(value)),
            Some(other) => self.unexpected_field(number, other),
        }
    }

    pub fn sint(&mut self, number: u64) -> Result<i64> {
        Ok(self.uint(number)?.map_or(0, zigzag))
    }

    pub fn double(&mut self, number: u64) -> Result<Option<f64>> {
        match self.take_one(number)? {
            None => Ok(None),
            Some(Value::Fixed(bits)) => Ok(Some(f64::from_bits(bits))),
            Some(other) => self.unexpected_field(number, other),
        }
    }

    fn bytes(&mut self, number: u64) -> Result<Vec<&'a [u8]>> {
        let values = self.take_all(number).into_iter();
        values
            .map(|value| match value {
                Value::Bytes(bytes) => Ok(bytes),
                other => self.unexpected_field(number, other),
            })
            .collect()
    }

    pub fn texts(&mut self, number: u64) -> Result<Vec<String>> {
        let texts = self.bytes(number)?.into_iter();
        texts.map(|b| String::from_utf8(b.to_vec()).map_err(|error| error.to_string())).collect()
    }

    pub fn text(&mut self, number: u64) -> Result<String> {
        let mut texts = self.texts(number)?;
        match texts.len() {
            0 | 1 => Ok(texts.pop().unwrap_or_default()),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    pub fn messages(&mut self, number: u64, name: &'static str) -> Result<Vec<Message<'a>>> {
        self.bytes(number)?.into_iter().map(|bytes| Message::read(name, bytes)).collect()
    }

    pub fn message(&mut self, number: u64, name: &'static str) -> Result<Option<Message<'a>>> {
        let mut messages = self.messages(number, name)?;
        match messages.len() {
            0 | 1 => Ok(messages.pop()),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    /// Consumes a packed repeated field, which holds consecutive varints.
    pub fn packed(&mut self, number: u64) -> Result<Vec<u64>> {
        let mut values = Vec::new();
        for mut bytes in self.bytes(number)? {
            while !bytes.is_empty() {
                values.push(varint(&mut bytes)?);
            }
        }
        Ok(values)
    }

    /// Fails if any field has not been consumed.
    pub fn check_all_consumed(self) -> Result<()> {
        match self.fields.first() {
            None => Ok(()),
            Some((number, value)) => self.unexpected_field(*number, *value),
        }
    }
}
