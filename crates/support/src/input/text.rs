//! Decodes text files, which may have a byte order mark, be in UTF-16, or use any system's line
//! endings. Also truncates and hashes strings.

use std::borrow::Cow;

/// Returns the longest prefix of `text` that fits in `max_bytes` and ends between characters.
pub fn truncate(text: &str, max_bytes: usize) -> &str {
    let end = (0..=max_bytes.min(text.len())).rev().find(|&end| text.is_char_boundary(end));
    &text[..end.unwrap_or(0)]
}

/// Returns at most the first `max_chars` characters of `text`.
pub fn first_chars(text: &str, max_chars: usize) -> &str {
    text.char_indices().nth(max_chars).map_or(text, |(end, _)| &text[..end])
}

/// Quotes at most the first `max_chars` characters of `text`, for an error message.
pub fn excerpt(text: &str, max_chars: usize) -> String {
    format!("{:?}", first_chars(text, max_chars))
}

/// Decodes the contents of a text file.
///
/// # Errors
/// If the text is in an unsupported encoding, returns a message with the line number and advice.
pub fn decoded(bytes: &[u8]) -> Result<String, String> {
    String::from_utf8(utf8(bytes).into_owned()).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = 1 + before.iter().filter(|&&byte| byte == b'\n').count();
        format!("line {line} is not valid UTF-8; save the file as UTF-8")
    })
}

/// Converts text to UTF-8 according to its byte order mark, and removes the mark. If the text has
/// no `\n`, each `\r` is taken as a line ending and replaced by `\n`.
///
/// Text without a UTF-16 mark is not validated, so the result may be invalid UTF-8.
pub fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let utf16 = |decode: fn([u8; 2]) -> u16, bytes: &[u8]| {
        let units: Vec<u16> =
            bytes.chunks(2).map(|pair| decode([pair[0], *pair.get(1).unwrap_or(&0)])).collect();
        Cow::Owned(String::from_utf16_lossy(&units).into_bytes())
    };
    let text = match bytes {
        [0xEF, 0xBB, 0xBF, text @ ..] => Cow::Borrowed(text),
        [0xFF, 0xFE, text @ ..] if !text.is_empty() => utf16(u16::from_le_bytes, text),
        [0xFE, 0xFF, text @ ..] if !text.is_empty() => utf16(u16::from_be_bytes, text),
        text => Cow::Borrowed(text),
    };
    if text.contains(&b'\n') || !text.contains(&b'\r') {
        text
    } else {
        text.iter().map(|&byte| if byte == b'\r' { b'\n' } else { byte }).collect()
    }
}

/// Finds the first typographic quote or space, and returns its line number and the character. Word
/// processors substitute such characters for the ASCII ones.
pub fn find_typographic_char(text: &str) -> Option<(usize, char)> {
    // No-break, zero-width and narrow no-break spaces, followed by curly quotes.
    const TYPOGRAPHIC: [char; 8] = [
        '\u{a0}', '\u{200b}', '\u{202f}', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}',
        '\u{201e}',
    ];
    let mut lines = text.lines().zip(1..);
    lines.find_map(|(line, line_number)| {
        Some((line_number, line.chars().find(|c| TYPOGRAPHIC.contains(c))?))
    })
}
