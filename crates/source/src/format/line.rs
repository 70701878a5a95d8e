//! One line with a sample: `name{label="value",…} value [time] [# exemplar]`.

use std::borrow::Cow;

#[derive(Debug, PartialEq)]
pub(super) struct Line<'a> {
    pub(super) name: Cow<'a, str>,
    /// In the order of their names; those without a value are as good as absent.
    pub(super) labels: Vec<(String, String)>,
    pub(super) value: f64,
    pub(super) time_ms: Option<i64>,
}

struct Cursor<'a> {
    rest: &'a str,
}

/// Reads a line that is neither empty nor a comment.
///
/// # Errors
/// What is wrong.
pub(super) fn parse(line: &str, open_metrics: bool) -> Result<Line<'_>, String> {
    let mut cursor = Cursor { rest: line };
    let mut name = cursor.name(|byte| byte == b':').map(Cow::Borrowed);
    let mut labels = Vec::new();
    cursor.space();
    if cursor.take('{') {
        cursor.labels(&mut name, &mut labels)?;
        cursor.space();
    }
    let name = name.ok_or_else(|| format!("expected a metric name, found {}", cursor.found()))?;
    let value = number(cursor.word()?)?;
    cursor.space();
    let mut time_ms = None;
    if !cursor.rest.is_empty() && !cursor.rest.starts_with('#') {
        time_ms = Some(time(cursor.word()?, open_metrics)?);
        cursor.space();
    }
    if open_metrics && cursor.take('#') {
        exemplar(&mut cursor)?;
    }
    match cursor.rest.is_empty() {
        true => Ok(Line { name, labels, value, time_ms }),
        false => Err(format!("expected the end of the line, found {}", cursor.found())),
    }
}

/// The metric that a comment is about, whose name stands in quotes if it has other characters, and what is said of it.
pub(super) fn subject(comment: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut cursor = Cursor { rest: comment };
    cursor.space();
    let quoted = cursor.take('"');
    let name = if quoted { cursor.quoted().ok()? } else { Cow::Borrowed(cursor.word().ok()?) };
    cursor.space();
    (!name.is_empty()).then_some((name, cursor.rest))
}

impl<'a> Cursor<'a> {
    fn space(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t']);
    }

    fn take(&mut self, wanted: char) -> bool {
        match self.rest.strip_prefix(wanted) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    /// What there is, for a message.
    fn found(&self) -> String {
        match self.rest {
            "" => "the end of the line".to_owned(),
            rest => shown(rest, 20),
        }
    }

    /// A name without quotes.
    fn name(&mut self, also: impl Fn(u8) -> bool) -> Option<&'a str> {
        let fits = |(at, byte): (usize, u8)| {
            byte == b'_'
                || byte.is_ascii_alphabetic()
                || also(byte)
                || (at > 0 && byte.is_ascii_digit())
        };
        let end = self.rest.bytes().enumerate().position(|found| !fits(found));
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        (!name.is_empty()).then_some(name)
    }

    /// What stands up to the next space.
    fn word(&mut self) -> Result<&'a str, String> {
        let end = self.rest.find([' ', '\t']).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        match word {
            "" => Err("expected a value, found the end of the line".to_owned()),
            word => Ok(word),
        }
    }

    /// A text in quotes, the first of which was taken.
    fn quoted(&mut self) -> Result<Cow<'a, str>, String> {
        let mut is_escaped = false;
        let end = self.rest.bytes().position(|byte| {
            let ends = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            ends
        });
        let end = end.ok_or("a quoted string is not closed on its line")?;
        let (text, rest) = self.rest.split_at(end);
        self.rest = &rest[1..];
        Ok(match text.contains('\\') {
            true => Cow::Owned(unescaped(text, true)),
            false => Cow::Borrowed(text),
        })
    }

    /// Labels up to `}`, and the name, which may stand among them, in quotes.
    fn labels(
        &mut self,
        name: &mut Option<Cow<'a, str>>,
        labels: &mut Vec<(String, String)>,
    ) -> Result<(), String> {
        loop {
            self.space();
            if self.take('}') {
                break;
            }
            let quoted = self.take('"');
            let label = match quoted {
                true => self.quoted()?,
                false => match self.name(|_| false) {
                    Some(label) => Cow::Borrowed(label),
                    None => {
                        return Err(format!("expected a label or '}}', found {}", self.found()));
                    }
                },
            };
            self.space();
            if self.take('=') {
                self.space();
                if !self.take('"') {
                    let found = self.found();
                    return Err(format!("expected '\"' after {label}=, found {found}"));
                }
                let value = self.quoted()?;
                if label.is_empty() {
                    return Err("a label name must not be empty".to_owned());
                }
                labels.push((label.into_owned(), value.into_owned()));
            } else if quoted && name.is_none() && !label.is_empty() {
                *name = Some(label);
            } else {
                return Err(format!("expected '=' after label {label:?}, found {}", self.found()));
            }
            self.space();
            if !self.take(',') && !self.rest.starts_with('}') {
                return Err(format!("expected ',' or '}}', found {}", self.found()));
            }
        }
        labels.sort_by(|a, b| a.0.cmp(&b.0));
        if let Some(pair) = labels.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(format!("label {:?} occurs twice", pair[0].0));
        }
        Ok(())
    }
}

/// Checks what follows `#`; nobody keeps it.
fn exemplar(cursor: &mut Cursor<'_>) -> Result<(), String> {
    cursor.space();
    if !cursor.take('{') {
        return Err(format!("expected '{{' of an exemplar after '#', found {}", cursor.found()));
    }
    // A name in quotes has no place in an exemplar.
    cursor.labels(&mut Some(Cow::Borrowed("")), &mut Vec::new())?;
    cursor.space();
    number(cursor.word()?)?;
    cursor.space();
    if !cursor.rest.is_empty() {
        time(cursor.word()?, true)?;
        cursor.space();
    }
    Ok(())
}

/// A number as Prometheus writes and reads it.
pub(super) fn number(word: &str) -> Result<f64, String> {
    // What Rust's own parser takes beyond that are words.
    let sane = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    let value = word.parse().ok().filter(|_| sane);
    value.ok_or_else(|| format!("expected a number, found {}", shown(word, 40)))
}

/// A time: milliseconds, in OpenMetrics seconds.
fn time(word: &str, open_metrics: bool) -> Result<i64, String> {
    let ms = match open_metrics {
        false => word.parse().ok(),
        // Far beyond any time, and well within what the type holds.
        true => number(word)
            .ok()
            .map(|s| (s * 1e3).round())
            .filter(|ms| ms.abs() < 1e18)
            .map(|ms| ms as i64),
    };
    ms.ok_or_else(|| format!("expected a timestamp, found {}", shown(word, 40)))
}

/// The beginning of a text, for a message.
pub(crate) fn shown(text: &str, characters: usize) -> String {
    format!("{:?}", text.chars().take(characters).collect::<String>())
}

/// Without backslashes: one and `n` is the end of a line; quotes are escaped in labels and OpenMetrics. Prometheus leaves what
/// it does not know as it stands.
pub(super) fn unescaped(text: &str, quotes: bool) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(next) = rest.next() {
        match (next, rest.clone().next()) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('\\')) => out.push('\\'),
            ('\\', Some('"')) if quotes => out.push('"'),
            _ => {
                out.push(next);
                continue;
            }
        }
        rest.next();
    }
    out
}
