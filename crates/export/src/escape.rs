//! Escaping for JSON strings and Prometheus text, and hexadecimal encoding.

/// Writes `text` as a JSON string, quotes included, piece by piece by calling `push`.
pub fn json_string(text: &str, mut push: impl FnMut(&str)) {
    push("\"");
    let mut from = 0;
    for (at, byte) in text.bytes().enumerate() {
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
        push(&text[from..at]);
        push(escaped);
        from = at + 1;
    }
    push(&text[from..]);
    push("\"");
}

/// Appends `text` as a JSON string.
pub(crate) fn json(out: &mut Vec<u8>, text: &str) {
    json_string(text, |part| out.extend_from_slice(part.as_bytes()));
}

/// Escapes backslashes and newlines, as in Prometheus help text. If `quotes` is set, also escapes
/// double quotes, as in a label value.
pub(crate) fn prometheus(out: &mut Vec<u8>, text: &str, quotes: bool) {
    for &byte in text.as_bytes() {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'"' if quotes => out.extend_from_slice(b"\\\""),
            byte => out.push(byte),
        }
    }
}

/// Writes `bytes` as lower-case hexadecimal, two digits per byte.
pub fn hex(out: &mut [u8], bytes: &[u8]) {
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
