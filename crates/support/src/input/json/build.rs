//! Builds a [`Document`] as `serde_json` parses the text. The parent module describes the encoding.

use super::{ARRAY, Document, FALSE, FLOAT, Json, NEGATIVE, NULL, OBJECT, STRING, TRUE, UNSIGNED};
use serde_core::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// If the application enables `serde_json/arbitrary_precision`, a float arrives as a map with one
/// entry, which has this key and the float's digits as its value.
const NUMBER_KEY: &[u8] = b"$serde_json::private::Number";

pub(super) fn document(text: &[u8]) -> serde_json::Result<Document> {
    let mut document = Document { bytes: Vec::with_capacity(text.len()), values: 0 };
    let mut parser = serde_json::Deserializer::from_slice(text);
    Appender(&mut document).deserialize(&mut parser)?;
    parser.end()?;
    Ok(document)
}

/// Appends one value to a document.
struct Appender<'a>(&'a mut Document);

impl Appender<'_> {
    fn push_tagged(&mut self, tag: u8, content: &[u8]) {
        self.0.bytes.push(tag);
        self.0.bytes.extend_from_slice(content);
    }

    fn push_varint(&mut self, tag: u8, number: u64) {
        self.0.bytes.push(tag);
        crate::varint::put(&mut self.0.bytes, number);
    }

    /// Starts an array or an object with a 4-byte placeholder for its length, and returns the
    /// offset of its content.
    fn open(&mut self, tag: u8) -> usize {
        self.push_tagged(tag, &[0; 4]);
        self.0.bytes.len()
    }

    /// Ends the array or object whose content is at `start`, by filling in its length.
    fn close<E: Error>(self, start: usize) -> Result<(), E> {
        let length = u32::try_from(self.0.bytes.len() - start);
        let length = length.map_err(|_| E::custom("the document is too large"))?;
        self.0.bytes[start - 4..start].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Appender<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        self.0.values += 1;
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Appender<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(mut self) -> Result<(), E> {
        self.push_tagged(NULL, &[]);
        Ok(())
    }

    fn visit_bool<E>(mut self, value: bool) -> Result<(), E> {
        self.push_tagged(if value { TRUE } else { FALSE }, &[]);
        Ok(())
    }

    fn visit_u64<E>(mut self, value: u64) -> Result<(), E> {
        self.push_varint(UNSIGNED, value);
        Ok(())
    }

    fn visit_i64<E>(mut self, value: i64) -> Result<(), E> {
        self.push_varint(if value < 0 { NEGATIVE } else { UNSIGNED }, value.unsigned_abs());
        Ok(())
    }

    fn visit_f64<E>(mut self, value: f64) -> Result<(), E> {
        self.push_tagged(FLOAT, &value.to_le_bytes());
        Ok(())
    }

    fn visit_str<E>(mut self, text: &str) -> Result<(), E> {
        self.push_varint(STRING, text.len() as u64);
        self.0.bytes.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        let start = self.open(ARRAY);
        while items.next_element_seed(Appender(self.0))?.is_some() {}
        self.close(start)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<(), A::Error> {
        let tag_offset = self.0.bytes.len();
        let start = self.open(OBJECT);
        let mut is_first = true;
        while members.next_key_seed(Appender(self.0))?.is_some() {
            if is_first && Json(&self.0.bytes[start..]).string_bytes() == NUMBER_KEY {
                // This map stands for a float, so replace the started object by the number.
                self.0.bytes.truncate(tag_offset);
                let digits: String = members.next_value()?;
                return self.visit_f64(digits.parse().map_err(A::Error::custom)?);
            }
            members.next_value_seed(Appender(self.0))?;
            is_first = false;
        }
        self.close(start)
    }
}
