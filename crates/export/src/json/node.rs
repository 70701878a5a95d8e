//! JSON values that track their path, so that errors can report a location.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::str::FromStr;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::diagnostics::escape;
use tachometer_engine::limits::MAX_JSON_COUNT;
use tachometer_support::input::json::{Document, Json};
use tachometer_support::input::text::utf8;

use crate::limits::{MAX_JSON_BYTES, MAX_JSON_MEMBERS};

/// A value in a JSON document, with the path that leads to it.
#[derive(Debug)]
pub struct Node<'a> {
    value: Json<'a>,
    parent: Option<&'a Node<'a>>,
    segment: PathSegment<'a>,
    /// The kind of document, such as "JSON snapshot", for error messages.
    document_kind: &'static str,
}

#[derive(Debug)]
enum PathSegment<'a> {
    Root,
    Field(&'a str),
    Item(usize),
}

impl fmt::Display for Node<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent {
            write!(f, "{parent}")?;
        }
        match self.segment {
            PathSegment::Root => f.write_str("$"),
            PathSegment::Field(name) => write!(f, ".{}", escape(name)),
            PathSegment::Item(index) => write!(f, "[{index}]"),
        }
    }
}

/// A writer that keeps the first 40 characters and fails on any more.
struct Excerpt(String);

impl fmt::Write for Excerpt {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut chars = text.chars();
        self.0.extend(chars.by_ref().take(40 - self.0.chars().count()));
        if chars.next().is_some() { Err(fmt::Error) } else { Ok(()) }
    }
}

/// Parses a JSON document of up to [`MAX_JSON_BYTES`]. `what` names the document in errors.
pub fn parse(input: &[u8], what: &'static str) -> Result<Document, Error> {
    let unreadable = |at: String, reason| Error::Unreadable { what, at, reason };
    if input.len() > MAX_JSON_BYTES {
        let reason =
            format!("the document has {} bytes, but the limit is {MAX_JSON_BYTES}", input.len());
        return Err(unreadable("its end".to_owned(), reason));
    }
    Document::parse(&utf8(input)).map_err(|error| {
        unreadable(format!("line {} column {}", error.line, error.column), error.reason)
    })
}

impl<'a> Node<'a> {
    /// Returns the root of `document`. `document_kind` names the document in errors.
    pub fn root(document: &'a Document, document_kind: &'static str) -> Node<'a> {
        Node { value: document.root(), parent: None, segment: PathSegment::Root, document_kind }
    }
}

impl Node<'_> {
    fn child<'b>(&'b self, segment: PathSegment<'b>, value: Json<'b>) -> Node<'b> {
        Node { value, parent: Some(self), segment, document_kind: self.document_kind }
    }

    /// Creates an error at this node's path.
    pub fn error(&self, reason: impl Into<String>) -> Error {
        Error::Unreadable { what: self.document_kind, at: self.to_string(), reason: reason.into() }
    }

    /// Creates an error reporting that `what` was expected here.
    pub fn expected(&self, what: &str) -> Error {
        let mut excerpt = Excerpt(String::new());
        let ellipsis = if write!(excerpt, "{}", self.value).is_err() { "…" } else { "" };
        self.error(format!("{what} was expected, not {}{ellipsis}", escape(&excerpt.0)))
    }

    /// Returns a required member of an object.
    pub fn field<'b>(&'b self, name: &'b str) -> Result<Node<'b>, Error> {
        let object = self.value.as_object().ok_or_else(|| self.expected("an object"))?;
        let value =
            object.get(name).ok_or_else(|| self.error(format!("the field {name:?} is missing")))?;
        Ok(self.child(PathSegment::Field(name), value))
    }

    /// Returns a member of an object, or `None` if it is absent or `null`.
    pub fn optional<'b>(&'b self, name: &'b str) -> Option<Node<'b>> {
        self.field(name).ok().filter(|node| !node.value.is_null())
    }

    /// Returns the elements of an array.
    pub(crate) fn items(&self) -> Result<impl Iterator<Item = Node<'_>>, Error> {
        let items = self.value.as_array().ok_or_else(|| self.expected("a list"))?;
        Ok(items.enumerate().map(|(index, value)| self.child(PathSegment::Item(index), value)))
    }

    /// Reads each element of an array.
    pub fn read_items<T>(
        &self,
        read: impl Fn(Node<'_>) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        self.items()?.map(read).collect()
    }

    /// Returns a string.
    pub fn text(&self) -> Result<&str, Error> {
        self.value.as_str().ok_or_else(|| self.expected("a string"))
    }

    /// Returns a boolean.
    pub fn boolean(&self) -> Result<bool, Error> {
        self.value.as_bool().ok_or_else(|| self.expected("true or false"))
    }

    fn as_u64(&self) -> Option<u64> {
        self.value.as_number()?.as_u64()
    }

    /// Reads an integer that is written as a number or as a string of digits. `number` is this
    /// node's value if it is a JSON number that fits in `T`. `what` describes the expected value in
    /// errors.
    fn integer<T: FromStr>(&self, number: Option<T>, what: &str) -> Result<T, Error> {
        let text = || self.value.as_str().and_then(|text| text.parse().ok());
        number.or_else(text).ok_or_else(|| self.expected(what))
    }

    /// Returns an unsigned integer, written as a number or a string.
    pub fn unsigned(&self) -> Result<u64, Error> {
        self.integer(self.as_u64(), "an integer from 0 to 2^64-1 (as a number or a string)")
    }

    /// Returns a signed integer, written as a number or a string.
    pub(crate) fn signed(&self) -> Result<i64, Error> {
        let number = self.value.as_number().and_then(|number| number.as_i64());
        self.integer(number, "an integer from -2^63 to 2^63-1 (as a number or a string)")
    }

    /// Returns a number, which may be written as `"NaN"`, `"+Inf"` or `"-Inf"`.
    pub fn float(&self) -> Result<f64, Error> {
        let number = self.value.as_number().and_then(|number| number.as_f64());
        match self.value.as_str() {
            Some("NaN") => Ok(f64::NAN),
            Some("+Inf") => Ok(f64::INFINITY),
            Some("-Inf") => Ok(f64::NEG_INFINITY),
            Some(_) => Err(self.expected("a number, \"NaN\", \"+Inf\" or \"-Inf\"")),
            None => number.ok_or_else(|| self.expected("a number")),
        }
    }

    /// Returns a histogram's sum. It is an error if the sum exceeds [`MAX_JSON_COUNT`] × 2⁶⁴,
    /// because each recorded value is below 2⁶⁴.
    pub(crate) fn histogram_sum(&self) -> Result<u128, Error> {
        let number = self.as_u64().map(u128::from);
        let sum = self.integer(number, "a non-negative integer (as a number or a string)")?;
        let max = u128::from(MAX_JSON_COUNT) << 64;
        if sum > max { Err(self.error(format!("the value exceeds {max}"))) } else { Ok(sum) }
    }

    /// Returns a duration, written in nanoseconds as a number or a string.
    pub fn time(&self) -> Result<Duration, Error> {
        const NANOS_PER_SECOND: u128 = 1_000_000_000;
        let nanos = self.integer(self.as_u64().map(u128::from), "nanoseconds, as a string,")?;
        let seconds =
            u64::try_from(nanos / NANOS_PER_SECOND).map_err(|_| self.expected("a time"))?;
        Ok(Duration::new(seconds, (nanos % NANOS_PER_SECOND) as u32))
    }

    /// Reads each member of an object.
    pub fn entries<T>(
        &self,
        read: impl Fn(Node<'_>) -> Result<T, Error>,
    ) -> Result<BTreeMap<String, T>, Error> {
        let object = self.value.as_object().ok_or_else(|| self.expected("an object"))?;
        if object.count() > MAX_JSON_MEMBERS {
            return Err(self.error(format!("the value has more than {MAX_JSON_MEMBERS} members")));
        }
        let mut entries = BTreeMap::new();
        for (name, value) in object.members() {
            entries.insert(name.to_owned(), read(self.child(PathSegment::Field(name), value))?);
        }
        Ok(entries)
    }

    /// Returns the members of an object whose values are strings, sorted by name.
    pub(crate) fn string_pairs(&self) -> Result<Vec<(String, String)>, Error> {
        let string_pairs = self.entries(|node| Ok(node.text()?.to_owned()))?;
        Ok(string_pairs.into_iter().collect())
    }
}
