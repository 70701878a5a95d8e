//! A small JSON writer for status pages and query API responses.
//!
//! Unlike `serde_json`, this writer stops at a size limit and formats numbers as Prometheus does.
//! It also spares the `http` feature a dependency.

use crate::limits::MAX_HTTP_ANSWER_BYTES;
use std::fmt::Write as _;
use std::time::Duration;

/// An output buffer for JSON.
pub(super) struct Json {
    pub(super) text: String,
    /// Lists are truncated once the text exceeds this many bytes.
    pub(super) max_bytes: usize,
    /// Whether a list was truncated.
    pub(super) is_truncated: bool,
}

/// A value that can be written as JSON. Closures implement it to write arbitrary text.
pub(super) trait Value {
    fn write(self, out: &mut Json);

    /// Whether an object leaves out a field with this value.
    fn is_omitted(&self) -> bool {
        false
    }
}

/// Serializes a value that is known to be small.
pub(super) fn to_string(value: impl Value) -> String {
    let mut out = Json::new(MAX_HTTP_ANSWER_BYTES);
    value.write(&mut out);
    out.text
}

impl Json {
    /// Returns a buffer that truncates lists after about `max_bytes` bytes.
    pub(super) fn new(max_bytes: usize) -> Json {
        Json { text: String::with_capacity(256), max_bytes, is_truncated: false }
    }

    /// Adds a field to the object that is being written.
    pub(super) fn field(&mut self, name: &str, value: impl Value) {
        if !value.is_omitted() {
            self.begin_field(name);
            value.write(self);
        }
    }

    // Keep one copy, instead of one for each field.
    #[inline(never)]
    fn begin_field(&mut self, name: &str) {
        self.separate();
        name.write(self);
        self.text.push(':');
    }

    /// Writes a comma, unless a list or object was just opened. Checking the last character is
    /// enough, because no complete value ends with `{` or `[`.
    pub(super) fn separate(&mut self) {
        if !self.text.ends_with(['{', '[']) {
            self.text.push(',');
        }
    }
}

/// An object with the given fields. The values are evaluated when the object is written, and
/// variables are captured by move. A final `; ..rest` adds the fields that `rest` writes, as in
/// `object! { "a": 1; ..fields(pairs) }`.
macro_rules! object {
    ($($name:literal: $value:expr),* $(,)? $(; ..$rest:expr)?) => {
        move |out: &mut $crate::json::Json| {
            out.text.push('{');
            $(out.field($name, $value);)*
            $($crate::json::Value::write($rest, out);)?
            out.text.push('}');
        }
    };
}

pub(super) use object;

/// Writes names and values as fields of the enclosing object.
pub(super) fn fields<'a>(pairs: impl IntoIterator<Item = (&'a str, impl Value)>) -> impl Value {
    |out: &mut Json| {
        for (name, value) in pairs {
            out.field(name, value);
        }
    }
}

/// An object with the given names and values.
pub(super) fn map<'a>(pairs: impl IntoIterator<Item = (&'a str, impl Value)>) -> impl Value {
    object! { ; ..fields(pairs) }
}

/// Wraps the value of a field, so that the field is left out if the value is `None`. Without this
/// wrapper, `None` is written as null.
pub(super) fn omit_if_none(value: Option<impl Value>) -> impl Value {
    struct Optional<T>(Option<T>);

    impl<T: Value> Value for Optional<T> {
        fn write(self, out: &mut Json) {
            self.0.write(out);
        }

        fn is_omitted(&self) -> bool {
            self.0.is_none()
        }
    }

    Optional(value)
}

/// A list of `items`, which is truncated once the output exceeds its size limit.
pub(super) fn list(items: impl IntoIterator<Item = impl Value>) -> impl Value {
    |out: &mut Json| {
        out.text.push('[');
        let mut items = items.into_iter();
        while !out.is_truncated
            && let Some(item) = items.next()
        {
            out.separate();
            item.write(out);
            out.is_truncated |= out.text.len() > out.max_bytes;
        }
        out.text.push(']');
    }
}

/// A value that is already serialized.
pub(super) fn raw(text: impl AsRef<str>) -> impl Value {
    move |out: &mut Json| out.text.push_str(text.as_ref())
}

impl<F: FnOnce(&mut Json)> Value for F {
    fn write(self, out: &mut Json) {
        self(out);
    }
}

macro_rules! impl_value_via_display {
    ($($kind:ty),+) => {
        $(impl Value for $kind {
            fn write(self, out: &mut Json) {
                // Writing to a string does not fail.
                let _ = write!(out.text, "{self}");
            }
        })+
    };
}

impl_value_via_display!(bool, i32, i64, u64, usize);

impl Value for f64 {
    /// Writes NaN and infinity as null, because JSON cannot represent them.
    fn write(self, out: &mut Json) {
        raw(if self.is_finite() { self.to_string() } else { "null".to_owned() }).write(out);
    }
}

impl Value for Duration {
    /// Writes the duration in seconds.
    fn write(self, out: &mut Json) {
        self.as_secs_f64().write(out);
    }
}

impl Value for &str {
    fn write(self, out: &mut Json) {
        tachometer_export::escape::json_string(self, |part| out.text.push_str(part));
    }
}

impl Value for String {
    fn write(self, out: &mut Json) {
        self.as_str().write(out);
    }
}

impl<T: Value> Value for Option<T> {
    fn write(self, out: &mut Json) {
        match self {
            Some(value) => value.write(out),
            None => out.text.push_str("null"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_strings_and_writes_nan_as_null() {
        let text = "a \"b\" \\ \n \u{1} ü";
        let json = to_string(object! {
            "text": text,
            "numbers": list([0.25, f64::NAN]),
            "none": None::<bool>,
            "omitted": omit_if_none(None::<bool>),
            "{": list(["[", "{"]),
            "empty": map([("none", omit_if_none(None::<bool>))]);
            ..fields([("whole", 1_u64)])
        });
        let expected = r#"{"text":"a \"b\" \\ \n \u0001 ü","numbers":[0.25,null],"none":null,"{":["[","{"],"empty":{},"whole":1}"#;
        assert_eq!(json, expected);
    }
}
