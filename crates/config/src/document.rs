//! Deserializes a parsed TOML document, with little generated code.
//!
//! The `toml` crate compiles a struct's visitor four times: for tables, arrays, dates and spans.
//! For the whole schema, that is several hundred KB. The deserializer here walks the tables itself,
//! always through [`Entries`], and leaves all other values to `toml`.

use super::Config;
use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeSeed, Expected, MapAccess, Unexpected, Visitor};
use serde::{Deserialize as _, Deserializer};
use std::convert::Infallible;
use std::fmt;
use std::ops::Range;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

/// A syntax error, or a key or value that does not match the schema.
#[derive(Debug)]
pub(super) struct TomlError {
    pub(super) message: String,
    pub(super) span: Option<Range<usize>>,
}

/// Boxed, because visitors have code to move an error for each of their fields.
type Error = Box<TomlError>;

pub(super) fn to_config(document: &DeTable<'_>) -> Result<Config, Error> {
    Config::deserialize(Node(&unplaced(DeValue::Table(document.clone()))))
}

/// Wraps a key or a value that is not in the document's text.
pub(super) fn unplaced<T>(item: T) -> Spanned<T> {
    Spanned::new(0..0, item)
}

/// A value in the document.
#[derive(Clone, Copy)]
struct Node<'de>(&'de Spanned<DeValue<'de>>);

impl<'de> Node<'de> {
    fn to_toml(self) -> ValueDeserializer<'de> {
        self.0.clone().into()
    }

    /// Returns the entries of a table. As usual with serde, an array can stand for a struct, and
    /// then has the values of its `fields` in order.
    fn entries(self, fields: &[&'de str], expected: &dyn Expected) -> Result<Entries<'de>, Error> {
        let mut entries = Vec::new();
        match self.0.get_ref() {
            DeValue::Table(table) => {
                for (key, value) in table {
                    entries.push((Spanned::new(key.span(), &**key.get_ref()), Node(value)));
                }
            }
            DeValue::Array(values) if !fields.is_empty() => {
                for (field, value) in fields.iter().zip(values) {
                    entries.push((unplaced(*field), Node(value)));
                }
            }
            DeValue::Datetime(_) => {
                return Err(de::Error::invalid_type(Unexpected::Other("date or time"), expected));
            }
            _ => {
                let Err(error) = self.deserialize_any(Reject(expected));
                return Err(error);
            }
        }
        Ok(Entries { entries, position: 0 })
    }
}

impl<'de> Deserializer<'de> for Node<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        Ok(self.to_toml().deserialize_any(visitor)?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        Ok(self.to_toml().deserialize_enum(name, variants, visitor)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = self.entries(&[], &visitor)?;
        visitor.visit_map(entries)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let entries = self.entries(fields, &visitor)?;
        visitor.visit_map(entries)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple tuple_struct identifier ignored_any
    }
}

/// The keys and values of a table, and the position of the next one to visit.
struct Entries<'de> {
    entries: Vec<(Spanned<&'de str>, Node<'de>)>,
    position: usize,
}

impl<'de> MapAccess<'de> for Entries<'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some((key, _)) = self.entries.get(self.position) else { return Ok(None) };
        let result = seed.deserialize(StrDeserializer::new(key.get_ref()));
        result.map(Some).map_err(|error| placed(error, key.span()))
    }

    // Keep one copy for each type, instead of one for each field.
    #[inline(never)]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (_, value) = self.entries[self.position];
        self.position += 1;
        seed.deserialize(value).map_err(|error| placed(error, value.0.span()))
    }
}

/// A visitor that accepts nothing, and so yields serde's error for a value of the wrong type.
struct Reject<'a>(&'a dyn Expected);

impl Visitor<'_> for Reject<'_> {
    type Value = Infallible;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Gives `error` this span, unless it has that of an inner key or value.
fn placed(mut error: Error, span: Range<usize>) -> Error {
    error.span.get_or_insert(span);
    error
}

impl From<toml::de::Error> for Error {
    fn from(error: toml::de::Error) -> Error {
        Box::new(TomlError { message: error.message().to_owned(), span: error.span() })
    }
}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        Box::new(TomlError { message: message.to_string(), span: None })
    }
}

impl fmt::Display for TomlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for TomlError {}
