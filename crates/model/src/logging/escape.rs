//! Escapes characters that a terminal or a log viewer would act on instead of showing them.
//!
//! The escapes are those of JSON: `\n`, `\r`, `\t` and `\u001b`. A JSON text that is escaped with
//! [`escape_lines`] therefore still parses to the same value. Backslashes stay as they are, so
//! escaping twice changes nothing.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Whether `c` is a C0 or C1 control, DEL, a bidirectional control, or a line or paragraph
/// separator.
pub fn needs_escape(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes `text` so that it stays on one line.
pub fn escape(text: &str) -> Cow<'_, str> {
    escape_if(text, needs_escape)
}

/// Like [`escape`], but keeps line feeds and tabs.
pub fn escape_lines(text: &str) -> Cow<'_, str> {
    escape_if(text, |c| needs_escape(c) && !matches!(c, '\n' | '\t'))
}

fn escape_if(text: &str, should_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&should_escape) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            c if !should_escape(c) => out.push(c),
            '\n' | '\r' | '\t' => out.extend(c.escape_default()),
            // Writing to a string cannot fail.
            c => _ = write!(out, "\\u{:04x}", u32::from(c)),
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_other_text_is_kept() {
        let text = "\x1b[2J\0\x7f\u{9b}\u{202e}\u{2066}\u{2028}\r\n\t µs 日本 \\";
        let expected = r"\u001b[2J\u0000\u007f\u009b\u202e\u2066\u2028\r\n\t µs 日本 \";
        assert_eq!(escape(text), expected);
        assert_eq!(escape(expected), expected);
        assert_eq!(escape_lines("a\r\n\tb\x07"), "a\\r\n\tb\\u0007");
    }
}
