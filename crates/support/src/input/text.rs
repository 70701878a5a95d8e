//! Decodes text files, which may have a byte order mark, and truncates strings.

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

/// Converts the contents of a file to UTF-8 according to their byte order mark, and removes the
/// mark. Windows PowerShell redirects output to files in UTF-16.
///
/// Text without a UTF-16 mark is not validated, so the result may be invalid UTF-8.
pub fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let (text, to_unit): (_, fn([u8; 2]) -> u16) = match bytes {
        [0xFF, 0xFE, text @ ..] if !text.is_empty() => (text, u16::from_le_bytes),
        [0xFE, 0xFF, text @ ..] if !text.is_empty() => (text, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, text @ ..] | text => return Cow::Borrowed(text),
    };
    let units = text.chunks(2).map(|pair| to_unit([pair[0], *pair.get(1).unwrap_or(&0)]));
    Cow::Owned(String::from_utf16_lossy(&Vec::from_iter(units)).into_bytes())
}
