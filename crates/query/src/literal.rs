//! Parses Go string literals, which are used in PromQL and in templates.

/// Parses the string literal at the start of `input`. Returns its value, and the number of bytes
/// that it occupies in `input`, including the quotes. Escape sequences are not interpreted between
/// backticks.
pub fn unquote(input: &str) -> Result<(String, usize), String> {
    let unterminated = || "unterminated quoted string".to_owned();
    let quote = input.chars().next().ok_or_else(unterminated)?;
    if quote == '`' {
        let end = input[1..].find('`').ok_or_else(unterminated)?;
        return Ok((input[1..=end].to_owned(), end + 2));
    }
    let mut out = Vec::new();
    let mut chars = input.char_indices().skip(1);
    while let Some((offset, c)) = chars.next() {
        match c {
            '\n' => break,
            '\\' => {
                let Some((_, escaped)) = chars.next() else { break };
                // Parses the number in an escape sequence. Its digits are `first_digit`, which was
                // already consumed, followed by the next `digit_count` characters.
                let mut code = |first_digit: &str, digit_count: usize, radix: u32| {
                    let digits = chars.by_ref().take(digit_count).map(|(_, c)| c);
                    let digits: String = first_digit.chars().chain(digits).collect();
                    // `from_str_radix` accepts a leading sign, but Go does not.
                    let code = u32::from_str_radix(&digits, radix).ok();
                    let code = code.filter(|_| !digits.starts_with('+'));
                    code.ok_or_else(|| format!("invalid escape \\{escaped}{digits}"))
                };
                match escaped {
                    'a' => out.push(b'\x07'),
                    'b' => out.push(b'\x08'),
                    't' => out.push(b'\t'),
                    'n' => out.push(b'\n'),
                    'v' => out.push(b'\x0b'),
                    'f' => out.push(b'\x0c'),
                    'r' => out.push(b'\r'),
                    '\\' => out.push(b'\\'),
                    // A hexadecimal (`\xc3`) or octal (`\303`) escape is a single byte, which may
                    // be part of a multi-byte character.
                    'x' => out.push(code("", 2, 16)? as u8),
                    '0'..='3' => out.push(code(&escaped.to_string(), 2, 8)? as u8),
                    'u' | 'U' => {
                        let code = code("", if escaped == 'u' { 4 } else { 8 }, 16)?;
                        let c = char::from_u32(code)
                            .ok_or_else(|| format!("invalid escape \\{escaped}{code:x}"))?;
                        out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                    }
                    other if other == quote => out.push(other as u8),
                    other => return Err(format!("invalid escape \\{other}")),
                }
            }
            c if c == quote => {
                let invalid = |_| "the escape sequences do not form valid UTF-8";
                return Ok((String::from_utf8(out).map_err(invalid)?, offset + 1));
            }
            c => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Err(unterminated())
}
