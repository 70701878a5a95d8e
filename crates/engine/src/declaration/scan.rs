//! Helpers for tokenizing PromQL expressions that contain dashboard variables, which a PromQL
//! parser would reject.

/// Returns `true` if `c` is allowed in a metric name.
pub fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Returns the length in bytes of the quoted string at the start of `rest`, including its quotes.
/// If the string is not terminated, returns the length of `rest`.
pub fn quoted(rest: &str) -> usize {
    let mut chars = rest.char_indices();
    let Some((_, quote)) = chars.next() else { return 0 };
    let mut escaped = false;
    for (index, c) in chars {
        match c {
            _ if escaped => escaped = false,
            // A string in backticks has no escapes.
            '\\' if quote != '`' => escaped = true,
            c if c == quote => return index + c.len_utf8(),
            _ => {}
        }
    }
    rest.len()
}
