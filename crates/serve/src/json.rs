//! A small JSON writer for status pages and query API responses.

use std::fmt::Write as _;
use std::time::Duration;
use tachometer_support::limits::MAX_HTTP_ANSWER_BYTES;

/// An output buffer for JSON.
pub(super) struct Json {
    pub(super) text: String,
    /// Lists are truncated once the text exceeds this many bytes.
    pub(super) max: usize,
    /// Whether a list was truncated.
    pub(super) is_truncated: bool,
}

/// A value that can be written as JSON. Closures implement it to write arbitrary text.
pub(super) trait Value {
    fn write(self, out: &mut Json);
}

impl Json {
    pub(super) fn from_value(value: impl Value) -> Json {
        Json::with_limit(MAX_HTTP_ANSWER_BYTES, value)
    }

    /// Like [`Json::from_value`], but truncates lists after about `max` bytes.
    pub(super) fn with_limit(max: usize, value: impl Value) -> Json {
        let mut out = Json { text: String::with_capacity(256), max, is_truncated: false };
        value.write(&mut out);
        out
    }

    /// Adds a field to the object that is being written.
    pub(super) fn field(&mut self, name: &str, value: impl Value) -> &mut Json {
        self.separate();
        name.write(self);
        self.text.push(':');
        value.write(self);
        self
    }

    /// Writes a comma, unless a list or object was just opened. Checking the last character is
    /// enough, because no complete value ends with `{` or `[`.
    pub(super) fn separate(&mut self) {
        if !self.text.ends_with(['{', '[']) {
            self.text.push(',');
        }
    }
}

pub(super) fn object(fields: impl FnOnce(&mut Json) -> &mut Json) -> impl Value {
    |out: &mut Json| {
        out.text.push('{');
        fields(out);
        out.text.push('}');
    }
}

pub(super) fn list(items: impl IntoIterator<Item = impl Value>) -> impl Value {
    |out: &mut Json| {
        out.text.push('[');
        let mut items = items.into_iter();
        while !out.is_truncated
            && let Some(item) = items.next()
        {
            out.separate();
            item.write(out);
            out.is_truncated |= out.text.len() > out.max;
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

impl_value_via_display!(bool, i32, u64, usize);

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
        let json = Json::from_value(object(|out| {
            let none = None::<bool>;
            out.field("text", text).field("numbers", list([0.25, f64::NAN])).field("none", none);
            out.field("{", list(["[", "{"])).field("empty", object(|out| out)).field("whole", 1_u64)
        }));
        let expected = r#"{"text":"a \"b\" \\ \n \u0001 ü","numbers":[0.25,null],"none":null,"{":["[","{"],"empty":{},"whole":1}"#;
        assert_eq!(json.text, expected);
    }
}
