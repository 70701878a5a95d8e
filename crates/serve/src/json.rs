//! Writes JSON: what the listener says about itself, and the answers of the query API.

use std::fmt::Write as _;
use std::time::Duration;
use tachometer_limits::MAX_HTTP_ANSWER_BYTES;

/// A text that grows with each value.
pub(super) struct Json {
    pub(super) text: String,
    /// From how many bytes on the rest of a list is left out.
    pub(super) most: usize,
    /// Whether one was.
    pub(super) is_cut: bool,
}

/// What can be written. A function writes what it likes.
pub(super) trait Value {
    fn write(self, out: &mut Json);
}

impl Json {
    pub(super) fn of(value: impl Value) -> Json {
        Json::within(MAX_HTTP_ANSWER_BYTES, value)
    }

    /// As [`Json::of`], with lists of about so many bytes at most.
    pub(super) fn within(most: usize, value: impl Value) -> Json {
        let mut out = Json { text: String::with_capacity(256), most, is_cut: false };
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

    /// A comma, unless the list or object has just begun: no value ends like that.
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
        while !out.is_cut
            && let Some(item) = items.next()
        {
            out.separate();
            item.write(out);
            out.is_cut |= out.text.len() > out.most;
        }
        out.text.push(']');
    }
}

/// A value that is JSON already.
pub(super) fn raw(text: impl AsRef<str>) -> impl Value {
    move |out: &mut Json| out.text.push_str(text.as_ref())
}

impl<F: FnOnce(&mut Json)> Value for F {
    fn write(self, out: &mut Json) {
        self(out);
    }
}

macro_rules! as_it_is_shown {
    ($($kind:ty),+) => {
        $(impl Value for $kind {
            fn write(self, out: &mut Json) {
                // Writing to a string does not fail.
                let _ = write!(out.text, "{self}");
            }
        })+
    };
}

as_it_is_shown!(bool, i32, u64, usize);

impl Value for f64 {
    /// Not a number and infinity, which JSON does not have, are written as null.
    fn write(self, out: &mut Json) {
        raw(if self.is_finite() { self.to_string() } else { "null".to_owned() }).write(out);
    }
}

impl Value for Duration {
    /// Seconds.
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
    fn texts_are_escaped_and_what_is_no_number_is_null() {
        let text = "a \"b\" \\ \n \u{1} ü";
        let json = Json::of(object(|out| {
            let none = None::<bool>;
            out.field("text", text).field("numbers", list([0.25, f64::NAN])).field("none", none);
            out.field("{", list(["[", "{"])).field("empty", object(|out| out)).field("whole", 1_u64)
        }));
        let wanted = r#"{"text":"a \"b\" \\ \n \u0001 ü","numbers":[0.25,null],"none":null,"{":["[","{"],"empty":{},"whole":1}"#;
        assert_eq!(json.text, wanted);
    }
}
