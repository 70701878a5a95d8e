//! Splits a query into tokens.

use crate::ast::Position;
use crate::duration;
use crate::error::{QueryError, Result};
use crate::limits::{MAX_QUERY_BYTES, MAX_QUERY_OPERATIONS};
use std::fmt::Display;
use tachometer_engine::declare::scan::{is_of_name, quoted};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A name, a keyword, or an operator such as `and`.
    Word,
    /// A number or a duration.
    Number,
    /// A string literal, including its quotes.
    Text,
    Symbol,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub(super) kind: TokenKind,
    pub(super) text: &'a str,
    pub(super) position: Position,
}

/// The two-character symbols come first, so that `<=` is not read as `<` followed by `=`. The
/// operators `</` and `>/` trim histograms.
const SYMBOLS: [&str; 26] = [
    "</", ">/", "==", "!=", "<=", ">=", "=~", "!~", "=", "<", ">", "+", "-", "*", "/", "%", "^",
    "(", ")", "{", "}", "[", "]", ",", "@", ":",
];

/// Splits a query into tokens. This enforces the limits on the query's length and its number of
/// operations, which determine the time and stack space of later stages.
pub(super) fn tokens(text: &str) -> Result<Vec<Token<'_>>> {
    if text.len() > MAX_QUERY_BYTES {
        return Err(QueryError::TooMany {
            what: "bytes in a query",
            limit: MAX_QUERY_BYTES as u64,
            advice: "split it into several queries",
        });
    }

    let mut out = Vec::new();
    let mut rest = text;
    let mut position = Position::default();
    let mut operations = 0;
    // Symbols inside braces belong to matchers, so they do not count as operations. Inside
    // brackets, as in `[5m:1m]`, a colon is a separator. Elsewhere it can start a metric name.
    let (mut in_braces, mut in_brackets) = (false, false);
    while let Some(first) = rest.chars().next() {
        if first == '#' || first.is_whitespace() {
            let end = if first == '#' { rest.find(['\n', '\r']) } else { Some(first.len_utf8()) };
            let (skipped, after) = rest.split_at(end.unwrap_or(rest.len()));
            position = position.after(skipped);
            rest = after;
            continue;
        }

        let (kind, length) = match first {
            '"' | '\'' | '`' => (TokenKind::Text, quoted(rest)),
            '0'..='9' | '.' => (TokenKind::Number, number_length(rest)),
            ':' if in_brackets => (TokenKind::Symbol, 1),
            _ if is_of_name(first) => {
                (TokenKind::Word, rest.find(|c| !is_of_name(c)).unwrap_or(rest.len()))
            }
            _ => match SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
                Some(symbol) => (TokenKind::Symbol, symbol.len()),
                None => return Err(error_at(position, format!("unexpected character {first:?}"))),
            },
        };
        let token = Token { kind, text: &rest[..length], position };

        match token.text {
            "{" | "}" => in_braces = token.text == "{",
            "[" | "]" => in_brackets = token.text == "[",
            _ => {}
        }
        let is_operation = match kind {
            TokenKind::Symbol => !in_braces && !matches!(token.text, ")" | "}" | "]" | "," | ":"),
            TokenKind::Word => {
                ["and", "or", "unless", "atan2", "offset"].iter().any(|op| token.is(op))
            }
            _ => false,
        };
        operations += usize::from(is_operation);
        if operations > MAX_QUERY_OPERATIONS {
            return Err(QueryError::TooMany {
                what: "operators, calls and parentheses in a query",
                limit: MAX_QUERY_OPERATIONS as u64,
                advice: "split it into several queries, or use regular expressions instead of chains of `or`",
            });
        }
        out.push(token);
        position = position.after(token.text);
        rest = &rest[length..];
    }

    let end = out.last().map_or(Position::default(), |last| last.position.after(last.text));
    out.push(Token { kind: TokenKind::End, text: "the end", position: end });
    Ok(out)
}

/// Returns the length of the numeric token at the start of `rest`. The token can contain units,
/// hexadecimal digits or an exponent. A sign is only part of the token in an exponent: `1e-3`.
fn number_length(rest: &str) -> usize {
    let bytes = rest.as_bytes();
    let is_hex = matches!(bytes, [b'0', b'x' | b'X', ..]);
    let is_part = |&index: &usize| match bytes[index] {
        b'+' | b'-' => !is_hex && index > 0 && matches!(bytes[index - 1], b'e' | b'E'),
        byte => byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_'),
    };
    (0..bytes.len()).take_while(is_part).count()
}

impl Token<'_> {
    /// Returns `true` if this is the given symbol or keyword. Keywords ignore case.
    pub(super) fn is(&self, text: &str) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::Symbol)
            && self.text.eq_ignore_ascii_case(text)
    }

    /// Parses a number, or a duration as seconds.
    pub(super) fn seconds(&self) -> Option<f64> {
        self.number().or_else(|| Some(duration::parse_millis(self.text)? as f64 / 1000.0))
    }

    /// Parses a number as Go does: `0x1F`, `1e3`, `1_000`, or octal with a leading zero.
    fn number(&self) -> Option<f64> {
        let digits = self.text.replace('_', "");
        if let Some(hex) = digits.strip_prefix("0x").or(digits.strip_prefix("0X")) {
            return u64::from_str_radix(hex, 16).ok().map(|number| number as f64);
        }
        let octal = digits.strip_prefix('0').and_then(|rest| u64::from_str_radix(rest, 8).ok());
        octal.map(|number| number as f64).or_else(|| digits.parse().ok())
    }

    /// Returns a parse error at this token.
    pub(super) fn error(&self, reason: impl Display) -> QueryError {
        error_at(self.position, reason)
    }
}

/// Returns a parse error in the format of Prometheus, which editors use to mark the position.
fn error_at(position: Position, reason: impl Display) -> QueryError {
    QueryError::invalid(format!("{position}: parse error: {reason}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn positions_count_lines_and_characters() {
        let tokens = super::tokens("a # é\n 'é' `x\ny` b # end\n").unwrap();
        let positions: Vec<_> = tokens.iter().map(|token| token.position.to_string()).collect();
        assert_eq!(positions, ["1:1", "2:2", "2:6", "3:4", "3:5"]);
    }
}
