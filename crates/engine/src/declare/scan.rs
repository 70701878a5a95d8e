//! Helpers for tokenizing PromQL expressions that contain dashboard variables, which a PromQL
//! parser would reject.

/// Returns `true` if `c` is allowed in a metric name.
pub fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Returns the length in bytes of the quoted string at the start of `rest`, including its quotes.
pub fn quoted(rest: &str) -> usize {
    let mut letters = rest.char_indices();
    let Some((_, quote)) = letters.next() else { return 0 };
    let mut escaped = false;
    for (at, letter) in letters {
        match letter {
            _ if escaped => escaped = false,
            '\\' if quote != '`' => escaped = true,
            letter if letter == quote => return at + letter.len_utf8(),
            _ => {}
        }
    }
    rest.len()
}
