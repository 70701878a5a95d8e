//! Parses a sample line: `name{label="value",…} value [time] [# exemplar]`.

use std::borrow::Cow;

pub(crate) use tachometer_support::input::text::excerpt;

/// The maximum number of characters of an invalid value that an error message quotes.
pub(crate) const EXCERPT_CHARS: usize = 40;

#[derive(Debug, PartialEq)]
pub(super) struct Line<'a> {
    pub(super) name: Cow<'a, str>,
    /// Sorted by name. A label with an empty value is equivalent to a missing one.
    pub(super) labels: Vec<(String, String)>,
    pub(super) value: f64,
    pub(super) time_ms: Option<i64>,
}

/// The part of a line that has not been parsed yet.
struct Cursor<'a> {
    rest: &'a str,
}

/// Parses a line that is neither empty nor a comment.
pub(super) fn parse(line: &str, is_open_metrics: bool) -> Result<Line<'_>, String> {
    let mut cursor = Cursor { rest: line };
    let mut name = cursor.unquoted_name(b"_:").map(Cow::Borrowed);
    let mut labels = Vec::new();
    cursor.skip_blanks();
    if cursor.eat('{') {
        cursor.parse_labels(&mut name, &mut labels)?;
        cursor.skip_blanks();
    }
    let name = name.ok_or_else(|| cursor.expected_error("a metric name"))?;
    let value = parse_number(cursor.word()?)?;
    cursor.skip_blanks();
    let mut time_ms = None;
    if !cursor.rest.is_empty() && !cursor.rest.starts_with('#') {
        time_ms = Some(parse_timestamp(cursor.word()?, is_open_metrics)?);
        cursor.skip_blanks();
    }
    if is_open_metrics && cursor.eat('#') {
        skip_exemplar(&mut cursor)?;
    }
    if !cursor.rest.is_empty() {
        return Err(cursor.expected_error("the end of the line"));
    }
    Ok(Line { name, labels, value, time_ms })
}

/// Splits the body of a metadata comment into the metric name, which may be quoted, and the rest.
pub(super) fn split_metric_name(comment: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut cursor = Cursor { rest: comment };
    cursor.skip_blanks();
    let is_quoted = cursor.eat('"');
    let name =
        if is_quoted { cursor.quoted_string().ok()? } else { Cow::Borrowed(cursor.word().ok()?) };
    cursor.skip_blanks();
    (!name.is_empty()).then_some((name, cursor.rest))
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// Returns `text` without the blanks at its start.
pub(super) fn skip_blanks(text: &str) -> &str {
    &text[text.bytes().position(|byte| !is_blank(byte)).unwrap_or(text.len())..]
}

/// Splits `text` before its first blank.
pub(super) fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().position(is_blank).unwrap_or(text.len()))
}

impl<'a> Cursor<'a> {
    fn skip_blanks(&mut self) {
        self.rest = skip_blanks(self.rest);
    }

    /// Consumes the next character if it is `expected`, and returns whether it was.
    fn eat(&mut self, expected: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(expected) else { return false };
        self.rest = rest;
        true
    }

    /// Returns the error for input that does not continue with `what`.
    fn expected_error(&self, what: &str) -> String {
        match self.rest {
            "" => format!("expected {what}, found the end of the line"),
            rest => format!("expected {what}, found {}", excerpt(rest, 20)),
        }
    }

    /// Parses a name of letters, digits and `valid_symbols`. It must not start with a digit.
    fn unquoted_name(&mut self, valid_symbols: &[u8]) -> Option<&'a str> {
        if self.rest.starts_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        let is_valid = |byte: &u8| byte.is_ascii_alphanumeric() || valid_symbols.contains(byte);
        let (name, rest) = self.rest.split_at(self.rest.bytes().take_while(is_valid).count());
        self.rest = rest;
        (!name.is_empty()).then_some(name)
    }

    /// Consumes the text up to the next blank.
    fn word(&mut self) -> Result<&'a str, String> {
        let (word, rest) = split_word(self.rest);
        self.rest = rest;
        match word {
            "" => Err("expected a value, found the end of the line".to_owned()),
            word => Ok(word),
        }
    }

    /// Parses a quoted string whose opening quote has been consumed.
    fn quoted_string(&mut self) -> Result<Cow<'a, str>, String> {
        let mut is_escaped = false;
        let end = self.rest.bytes().position(|byte| {
            let is_closing_quote = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_closing_quote
        });
        let end = end.ok_or("a quoted string is not closed on its line")?;
        let (text, rest) = self.rest.split_at(end);
        self.rest = &rest[1..];
        if !text.contains('\\') {
            return Ok(Cow::Borrowed(text));
        }
        let allow_escaped_quotes = true;
        Ok(Cow::Owned(unescape(text, allow_escaped_quotes)))
    }

    /// Parses labels up to `}` into `labels`. If `name` is `None`, a quoted metric name may appear
    /// among the labels, as in `{"http.requests",code="200"}`, and is stored in `name`.
    fn parse_labels(
        &mut self,
        name: &mut Option<Cow<'a, str>>,
        labels: &mut Vec<(String, String)>,
    ) -> Result<(), String> {
        loop {
            self.skip_blanks();
            if self.eat('}') {
                break;
            }
            let is_quoted = self.eat('"');
            let label = if is_quoted {
                self.quoted_string()?
            } else if let Some(label) = self.unquoted_name(b"_") {
                Cow::Borrowed(label)
            } else {
                return Err(self.expected_error("a label or '}'"));
            };
            self.skip_blanks();
            if self.eat('=') {
                self.skip_blanks();
                if !self.eat('"') {
                    return Err(self.expected_error(&format!("'\"' after {label}=")));
                }
                let value = self.quoted_string()?;
                if label.is_empty() {
                    return Err("a label name must not be empty".to_owned());
                }
                labels.push((label.into_owned(), value.into_owned()));
            } else if is_quoted && name.is_none() && !label.is_empty() {
                *name = Some(label);
            } else {
                return Err(self.expected_error(&format!("'=' after label {label:?}")));
            }
            self.skip_blanks();
            if !self.eat(',') && !self.rest.starts_with('}') {
                return Err(self.expected_error("',' or '}'"));
            }
        }
        labels.sort_by(|a, b| a.0.cmp(&b.0));
        check_unique_names(labels)
    }
}

/// Returns an error if two of the sorted `labels` have the same name.
pub(super) fn check_unique_names(labels: &[(String, String)]) -> Result<(), String> {
    match labels.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(pair) => Err(format!("label {:?} occurs twice", pair[0].0)),
        None => Ok(()),
    }
}

/// Validates and discards the exemplar after `#`.
fn skip_exemplar(cursor: &mut Cursor<'_>) -> Result<(), String> {
    cursor.skip_blanks();
    if !cursor.eat('{') {
        return Err(cursor.expected_error("'{' of an exemplar after '#'"));
    }
    // Pass a placeholder name so that a quoted metric name is rejected.
    cursor.parse_labels(&mut Some(Cow::Borrowed("")), &mut Vec::new())?;
    cursor.skip_blanks();
    parse_number(cursor.word()?)?;
    cursor.skip_blanks();
    if !cursor.rest.is_empty() {
        // Only OpenMetrics has exemplars.
        let is_open_metrics = true;
        parse_timestamp(cursor.word()?, is_open_metrics)?;
        cursor.skip_blanks();
    }
    Ok(())
}

/// Parses a number in Prometheus syntax.
pub(super) fn parse_number(word: &str) -> Result<f64, String> {
    word.parse().map_err(|_| format!("expected a number, found {}", excerpt(word, EXCERPT_CHARS)))
}

/// Parses a timestamp into milliseconds. OpenMetrics writes seconds, and the Prometheus text format
/// writes milliseconds.
fn parse_timestamp(word: &str, is_open_metrics: bool) -> Result<i64, String> {
    let ms = if is_open_metrics {
        let ms = parse_number(word).ok().map(|seconds| (seconds * 1e3).round());
        // The limit is far beyond any real timestamp, and fits in an `i64`.
        ms.filter(|ms| ms.abs() < 1e18).map(|ms| ms as i64)
    } else {
        word.parse().ok()
    };
    ms.ok_or_else(|| format!("expected a timestamp, found {}", excerpt(word, EXCERPT_CHARS)))
}

/// Resolves the escapes `\n` and `\\`. If `allow_escaped_quotes` is set, also resolves `\"`, which
/// is an escape in label values and in OpenMetrics help texts. Unknown escapes are left unchanged,
/// as in Prometheus.
pub(super) fn unescape(text: &str, allow_escaped_quotes: bool) -> String {
    if !text.contains('\\') {
        return text.to_owned();
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(next) = rest.next() {
        match (next, rest.clone().next()) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('\\')) => out.push('\\'),
            ('\\', Some('"')) if allow_escaped_quotes => out.push('"'),
            _ => {
                out.push(next);
                continue;
            }
        }
        rest.next();
    }
    out
}
