//! Parsed JSON documents that use at most 2.5 times the size of their text in memory.
//!
//! `serde_json::Value` takes about 700 bytes for the 8 bytes of `{"a":0},`. A [`Document`] is one
//! buffer instead, in which each value is a tag byte and then:
//!
//! | value | bytes after the tag |
//! |---|---|
//! | `null`, `true`, `false` | none |
//! | integer | its magnitude as a varint |
//! | float | 8, little-endian |
//! | string | its length as a varint, then UTF-8 |
//! | array, object | the length of the content as 4 bytes, then the items, or alternating keys and values |
//!
//! Skipping a value takes constant time, so a lookup is linear in the number of siblings. As with
//! `serde_json::Value`, if several members have the same key, the last one wins.

mod build;

use serde_json::Number;
use std::fmt;

// The tag bytes.
const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const UNSIGNED: u8 = 3;
const NEGATIVE: u8 = 4;
const FLOAT: u8 = 5;
const STRING: u8 = 6;
const ARRAY: u8 = 7;
const OBJECT: u8 = 8;

/// A parsed JSON text.
#[derive(Debug)]
pub struct Document {
    /// The top-level value, encoded as the module documentation describes.
    bytes: Vec<u8>,
    /// The number of values, including keys.
    values: usize,
}

/// A JSON syntax error and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// The line, starting at 1.
    pub line: usize,
    /// The column, starting at 1.
    pub column: usize,
    /// A description of the problem.
    pub reason: String,
}

/// A value of a [`Document`]. `Display` writes it as compact JSON.
#[derive(Clone, Copy, Debug)]
pub struct Json<'a>(&'a [u8]);

/// The content of a [`Json`] value.
#[derive(Clone, Debug)]
pub enum Value<'a> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number.
    Number(Number),
    /// A string.
    String(&'a str),
    /// An array.
    Array(Items<'a>),
    /// An object.
    Object(Object<'a>),
}

/// An iterator over the items of an array.
#[derive(Clone, Debug, Default)]
pub struct Items<'a>(&'a [u8]);

/// The members of an object.
#[derive(Clone, Copy, Debug)]
pub struct Object<'a>(&'a [u8]);

impl Document {
    /// Parses `text`, which must be plain UTF-8.
    ///
    /// # Errors
    /// Returns an error if `text` is not JSON, or is nested more than 128 levels deep.
    pub fn parse(text: &[u8]) -> Result<Document, SyntaxError> {
        build::document(text).map_err(|error| {
            let message = error.to_string();
            let reason = message.rsplit_once(" at line ").map_or(&*message, |(reason, _)| reason);
            SyntaxError { line: error.line(), column: error.column(), reason: reason.to_owned() }
        })
    }

    /// Returns the top-level value.
    pub fn root(&self) -> Json<'_> {
        Json(&self.bytes)
    }

    /// Returns the number of values, including keys.
    pub fn values(&self) -> usize {
        self.values
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at line {} column {}", self.reason, self.line, self.column)
    }
}

impl std::error::Error for SyntaxError {}

impl<'a> Json<'a> {
    /// Decodes the value.
    pub fn value(self) -> Value<'a> {
        let rest = &self.0[1..];
        match self.0[0] {
            NULL => Value::Null,
            tag @ (FALSE | TRUE) => Value::Bool(tag == TRUE),
            UNSIGNED => Value::Number(read_varint(rest).0.into()),
            NEGATIVE => Value::Number((read_varint(rest).0 as i64).wrapping_neg().into()),
            FLOAT => {
                let float = f64::from_le_bytes(*rest.first_chunk().expect("a float has 8 bytes"));
                Number::from_f64(float).map_or(Value::Null, Value::Number)
            }
            STRING => {
                Value::String(str::from_utf8(self.string_bytes()).expect("copied from a str"))
            }
            // The content of an array or object follows its 4-byte length.
            ARRAY => Value::Array(Items(&rest[4..])),
            _ => Value::Object(Object(&rest[4..])),
        }
    }

    /// Returns `true` if the value is `null`.
    pub fn is_null(self) -> bool {
        self.0[0] == NULL
    }

    /// Returns `true` if `self` and `other` refer to the same position in the same document.
    pub fn is_same(self, other: Json<'_>) -> bool {
        std::ptr::eq(self.0, other.0)
    }

    /// Returns the value if it is a boolean.
    pub fn as_bool(self) -> Option<bool> {
        matches!(self.0[0], FALSE | TRUE).then_some(self.0[0] == TRUE)
    }

    /// Returns the value if it is a number.
    pub fn as_number(self) -> Option<Number> {
        if let Value::Number(number) = self.value() { Some(number) } else { None }
    }

    /// Returns the value if it is a string.
    pub fn as_str(self) -> Option<&'a str> {
        if let Value::String(text) = self.value() { Some(text) } else { None }
    }

    /// Returns the elements if the value is an array.
    pub fn as_array(self) -> Option<Items<'a>> {
        // The content follows the tag and the 4-byte length.
        (self.0[0] == ARRAY).then(|| Items(&self.0[5..]))
    }

    /// Returns the members if the value is an object.
    pub fn as_object(self) -> Option<Object<'a>> {
        (self.0[0] == OBJECT).then(|| Object(&self.0[5..]))
    }

    /// Returns the member `key`, or `None` if it is missing or this is not an object.
    pub fn get(self, key: &str) -> Option<Json<'a>> {
        self.as_object()?.get(key)
    }

    /// Returns the UTF-8 bytes of a string value.
    fn string_bytes(self) -> &'a [u8] {
        let rest = &self.0[1..];
        &rest[read_varint(rest).1..]
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Json<'a>;

    fn next(&mut self) -> Option<Json<'a>> {
        let (&tag, rest) = self.0.split_first()?;
        let length = match tag {
            NULL | FALSE | TRUE => 0,
            UNSIGNED | NEGATIVE => read_varint(rest).1,
            FLOAT => 8,
            STRING => {
                let (length, prefix_bytes) = read_varint(rest);
                prefix_bytes + length as usize
            }
            _ => {
                4 + u32::from_le_bytes(*rest.first_chunk().expect("a length has 4 bytes")) as usize
            }
        };
        let (value, rest) = self.0.split_at(1 + length);
        self.0 = rest;
        Some(Json(value))
    }
}

impl<'a> Object<'a> {
    /// Returns the value of `key`.
    pub fn get(self, key: &str) -> Option<Json<'a>> {
        let matches = self.pairs().filter(|(name, _)| name.string_bytes() == key.as_bytes());
        matches.last().map(|(_, value)| value)
    }

    /// Returns the members sorted by key, without duplicate keys.
    pub fn members(self) -> impl ExactSizeIterator<Item = (&'a str, Json<'a>)> {
        let member_at = move |offset: u32| {
            Object(&self.0[offset as usize..]).pairs().next().expect("a member starts there")
        };
        // Sort 4-byte offsets to save memory. A member can be as short as 5 bytes of text, and a
        // pair of slices would take several times as much.
        let mut next_offset = 0;
        let offset_of = |(key, value): (Json<'_>, Json<'_>)| {
            let start = next_offset;
            next_offset += (key.0.len() + value.0.len()) as u32;
            start
        };
        let mut offsets: Vec<u32> = self.pairs().map(offset_of).collect();
        // Among equal keys, the last member sorts first, so it is the one that deduplication keeps.
        offsets.sort_unstable_by_key(|&offset| {
            (member_at(offset).0.string_bytes(), std::cmp::Reverse(offset))
        });
        offsets.dedup_by_key(|offset| member_at(*offset).0.string_bytes());
        offsets
            .into_iter()
            .map(member_at)
            .map(|(key, value)| (key.as_str().unwrap_or_default(), value))
    }

    /// Returns the number of members, including repeated keys.
    pub fn count(self) -> usize {
        self.pairs().count()
    }

    /// Returns each key and its value in document order, including repeated keys.
    fn pairs(self) -> impl Iterator<Item = (Json<'a>, Json<'a>)> {
        let mut items = Items(self.0);
        std::iter::from_fn(move || items.next().zip(items.next()))
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        match self.value() {
            Value::Null => f.write_str("null"),
            Value::Bool(value) => write!(f, "{value}"),
            Value::Number(number) => write!(f, "{number}"),
            Value::String(text) => write!(f, "{}", serde_json::Value::from(text)),
            Value::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_str("]")
            }
            Value::Object(object) => {
                f.write_str("{")?;
                for (index, (key, value)) in object.members().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), serde_json::Value::from(key))?;
                }
                f.write_str("}")
            }
        }
    }
}

/// Decodes the varint at the start of `bytes`. Returns its value and its length in bytes.
fn read_varint(bytes: &[u8]) -> (u64, usize) {
    let mut rest = bytes;
    let value = crate::varint::take(&mut rest).expect("a document has only valid varints");
    (value, bytes.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_agree_with_serde_json() {
        let long = format!("[\"{}\",1]", "é".repeat(200));
        for text in [
            "null",
            "[true,false,null,[],{},[[{}]]]",
            "[0,127,128,-1,-0,0.1,1e300,-9223372036854775808,18446744073709551615,18446744073709551616]",
            r#"{"":"","a":1,"a":{"x":[2]},"b":"\u0000\n\"\ud83d\ude00"}"#,
            &long,
        ] {
            let expected: serde_json::Value = serde_json::from_str(text).unwrap();
            let document = Document::parse(text.as_bytes()).unwrap();
            assert_eq!(document.root().to_string(), expected.to_string());
        }
    }

    #[test]
    fn members_are_sorted_and_the_last_duplicate_wins() {
        let document = Document::parse(br#"{"b":1,"a":2,"b":3}"#).unwrap();
        let root = document.root();
        assert_eq!(root.to_string(), r#"{"a":2,"b":3}"#);
        assert_eq!(root.get("b").and_then(Json::as_number), Some(3.into()));
        assert!(root.get("c").is_none());
        // The object, three keys and three numbers.
        assert_eq!(document.values(), 7);
    }

    #[test]
    fn dense_texts_take_at_most_two_and_a_half_times_their_size() {
        for item in ["0", "[]", "{}", "\"\"", "0.0", "[[[[]]]]", r#"{"a":0}"#] {
            let text = format!("[{}0]", format!("{item},").repeat(1_000));
            let document = Document::parse(text.as_bytes()).unwrap();
            assert!(2 * document.bytes.len() <= 5 * text.len(), "{item}");
        }
    }

    #[test]
    fn errors_have_a_position() {
        let error = Document::parse(b"[1,\r\n2] x").unwrap_err();
        assert_eq!(error.to_string(), "trailing characters at line 2 column 4");
        let error = Document::parse("[".repeat(100_000).as_bytes()).unwrap_err();
        assert_eq!(error.reason, "recursion limit exceeded");
    }
}
