//! The syntax that several formats share: JSON strings and lists, Prometheus labels, and
//! hexadecimal numbers.

/// Passes `text` to `push` as a JSON string, including the quotes, in several pieces.
pub fn json_string(text: &str, mut push: impl FnMut(&str)) {
    push("\"");
    let mut start = 0;
    for (index, byte) in text.bytes().enumerate() {
        let code;
        let escaped = match byte {
            b'"' => "\\\"",
            b'\\' => "\\\\",
            b'\n' => "\\n",
            0..0x20 | 0x7F => {
                code = format!("\\u{byte:04x}");
                &code
            }
            _ => continue,
        };
        push(&text[start..index]);
        push(escaped);
        start = index + 1;
    }
    push(&text[start..]);
    push("\"");
}

/// Appends `text` as a JSON string.
#[inline]
pub(crate) fn json(out: &mut Vec<u8>, text: &str) {
    json_string(text, |part| out.extend_from_slice(part.as_bytes()));
}

/// Writes `items`, separated by commas.
#[inline]
pub(crate) fn comma_separated<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(&mut Vec<u8>, T),
) {
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write(out, item);
    }
}

/// Writes `name="value",name="value"`, as in Prometheus text.
pub(crate) fn prometheus_labels<'a>(
    out: &mut Vec<u8>,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) {
    comma_separated(out, labels, |out, (name, value)| {
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(b"=\"");
        prometheus_value(out, value);
        out.push(b'"');
    });
}

/// Appends `text` and escapes its backslashes and newlines, as in Prometheus help text.
pub(crate) fn prometheus_help(out: &mut Vec<u8>, text: &str) {
    prometheus(out, text, false);
}

/// Like [`prometheus_help`], but also escapes double quotes, as in a Prometheus label value.
#[inline]
pub(crate) fn prometheus_value(out: &mut Vec<u8>, text: &str) {
    prometheus(out, text, true);
}

fn prometheus(out: &mut Vec<u8>, text: &str, escape_quotes: bool) {
    for &byte in text.as_bytes() {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'"' if escape_quotes => out.extend_from_slice(b"\\\""),
            byte => out.push(byte),
        }
    }
}

/// Writes `bytes` as lower-case hexadecimal, two digits per byte.
#[inline]
pub(crate) fn hex(out: &mut [u8], bytes: &[u8]) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for (pair, byte) in out.chunks_exact_mut(2).zip(bytes) {
        pair[0] = DIGITS[usize::from(byte >> 4)];
        pair[1] = DIGITS[usize::from(byte & 15)];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_strings_are_escaped() {
        let mut out = Vec::new();
        json(&mut out, "a \"b\" \\ \n \u{1}\u{7f} ü");
        assert_eq!(String::from_utf8(out).unwrap(), r#""a \"b\" \\ \n \u0001\u007f ü""#);
    }
}
