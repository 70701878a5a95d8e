//! Template functions: those of Go, and those that Prometheus adds.

use super::format::printf;
use super::humanize::{humanize, to_float};
use super::value::{Value, check_input_size, joined};
use super::{TemplateInputs, time};
use crate::rules::limits::MAX_TEMPLATE_BYTES;
use regex::RegexBuilder;
use std::cmp::Ordering;
use tachometer_query::{Labels, Sample, duration};

/// A function that templates can call.
#[derive(Clone, Debug)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) min_args: usize,
    pub(crate) max_args: usize,
}

/// Looks up a function by name.
pub(crate) fn find(name: &str) -> Result<Function, String> {
    const UNLIMITED: usize = usize::MAX;
    let (min_args, max_args) = match name {
        "externalURL" | "now" | "pathPrefix" => (0, 0),
        "args" | "html" | "js" | "print" | "println" | "urlquery" => (0, UNLIMITED),
        "first" | "graphLink" | "humanize" | "humanize1024" | "humanizeDuration"
        | "humanizePercentage" | "humanizeTimestamp" | "len" | "not" | "parseDuration"
        | "query" | "safeHtml" | "stripDomain" | "stripPort" | "strvalue" | "tableLink"
        | "title" | "toDuration" | "toLower" | "toTime" | "toUpper" | "urlQueryEscape"
        | "value" => (1, 1),
        "slice" => (1, 4),
        "and" | "call" | "index" | "or" | "printf" => (1, UNLIMITED),
        "ge" | "gt" | "label" | "le" | "lt" | "match" | "ne" | "sortByLabel" => (2, 2),
        "eq" => (2, UNLIMITED),
        "reReplaceAll" => (3, 3),
        _ => return Err(format!("function {name:?} not defined")),
    };
    Ok(Function { name: name.to_owned(), min_args, max_args })
}

/// Calls a function. The caller has checked the number of arguments.
pub(crate) fn call(
    name: &str,
    args: &[Value],
    inputs: &TemplateInputs<'_>,
) -> Result<Value, String> {
    let text = |index: usize| -> Result<&str, String> {
        match &args[index] {
            Value::Text(text) => Ok(text),
            other => Err(wrong_type("string", other)),
        }
    };
    let with_context = |reason: String| format!("error calling {name}: {reason}");
    // These functions only select or rearrange values, so they accept a query result of any size.
    let keeps_values = matches!(
        name,
        "and" | "args" | "first" | "index" | "len" | "not" | "or" | "slice" | "sortByLabel"
    );
    if !keeps_values {
        check_input_size(args).map_err(with_context)?;
    }
    let result = match name {
        // The caller implements short-circuiting, and only calls this function if no earlier
        // argument has decided the result. The result is then the last argument.
        "and" | "or" => Ok(args[args.len() - 1].clone()),
        "print" => Ok(Value::Text(print(args))),
        "println" => Ok(Value::Text(joined(args) + "\n")),
        "printf" => Ok(Value::Text(printf(text(0)?, &args[1..]))),
        "html" => Ok(Value::Text(escape_html(&print(args)))),
        "urlquery" => Ok(Value::Text(escape_url_query(&print(args)))),
        "js" => Ok(Value::Text(escape_js(&print(args)))),
        // Templates have no function values, so this always fails.
        "call" => Err(match &args[0] {
            Value::Nil => "call of nil".to_owned(),
            other => format!("non-function of type {}", other.type_name()),
        }),
        "not" => Ok(Value::Bool(!args[0].is_true())),
        "eq" | "ne" | "lt" | "le" | "gt" | "ge" => compare(name, args).map(Value::Bool),
        "len" => match &args[0] {
            Value::Text(text) => Ok(Value::Int(text.len() as i64)),
            Value::List(items) => Ok(Value::Int(items.len() as i64)),
            Value::Map(labels) => Ok(Value::Int(labels.len() as i64)),
            Value::Args(args) => Ok(Value::Int(args.len() as i64)),
            other => Err(format!("len of type {}", other.type_name())),
        },
        "index" => args[1..].iter().try_fold(args[0].clone(), |value, key| index(&value, key)),
        "slice" => slice(args),
        "query" => (inputs.query)(text(0)?).map(|samples| {
            let items = samples.into_iter().map(|item| Value::Sample(item.labels, item.value));
            Value::List(items.collect())
        }),
        "first" => {
            let first = list(&args[0])?.first().cloned();
            first.ok_or_else(|| "first() called on vector with no elements".to_owned())
        }
        "label" => Ok(label(sample(&args[1])?.0, text(0)?)),
        "strvalue" => Ok(label(sample(&args[0])?.0, "__value__")),
        "value" => Ok(sample(&args[0])?.1.into()),
        "sortByLabel" => {
            let label_name = text(0)?;
            let mut items = Vec::from_iter(list(&args[1])?.iter().map(|item| match item {
                Value::Sample(labels, _) => (labels.get(label_name).unwrap_or_default(), item),
                _ => ("", item),
            }));
            items.sort_by_key(|(key, _)| *key);
            Ok(Value::List(items.into_iter().map(|(_, item)| item.clone()).collect()))
        }
        "args" => {
            let named = args.iter().enumerate().map(|(i, arg)| (format!("arg{i}"), arg.clone()));
            Ok(Value::Args(named.collect()))
        }
        "now" => Ok(Value::Float(inputs.now_ms as f64 / 1e3)),
        "toTime" => to_float(&args[0]).and_then(time::from_seconds).map(Value::Time),
        "toDuration" => {
            to_float(&args[0]).map(|seconds| Value::DurationPointer((seconds * 1e9) as i64))
        }
        "urlQueryEscape" => Ok(Value::Text(escape_url_query(text(0)?))),
        "title" => Ok(Value::Text(title(text(0)?))),
        "toUpper" => Ok(Value::Text(text(0)?.to_uppercase())),
        "toLower" => Ok(Value::Text(text(0)?.to_lowercase())),
        "safeHtml" => Ok(Value::Text(text(0)?.to_owned())),
        "match" => regex(text(0)?).and_then(|regex| Ok(Value::Bool(regex.is_match(text(1)?)))),
        "reReplaceAll" => regex(text(0)?)
            .and_then(|regex| replace_all(&regex, text(2)?, text(1)?).map(Value::Text)),
        "stripPort" => Ok(Value::Text(split_host_port(text(0)?).0.to_owned())),
        "stripDomain" => Ok(Value::Text(strip_domain(text(0)?))),
        "parseDuration" => {
            let text = text(0)?;
            let (sign, span) = text.strip_prefix('-').map_or((1.0, text), |span| (-1.0, span));
            duration::parse(span).map(|span| Value::Float(sign * span.as_secs_f64()))
        }
        "externalURL" => Ok(Value::Text(inputs.external_url.to_owned())),
        "pathPrefix" => {
            let url = inputs.external_url;
            let path = url.split_once("://").map_or(url, |(_, rest)| rest);
            Ok(Value::Text(path.find('/').map_or("", |position| &path[position..]).to_owned()))
        }
        "graphLink" | "tableLink" => {
            let tab = if name == "graphLink" { 0 } else { 1 };
            Ok(Value::Text(format!("/graph?g0.expr={}&g0.tab={tab}", escape_url_query(text(0)?))))
        }

        // The remaining functions are `humanize` and its variants.
        _ => to_float(&args[0]).and_then(|value| humanize(name, value)).map(Value::Text),
    };
    result.map_err(with_context)
}

/// Returns the error message for the argument `found`, which should have had the Go type `kind`.
pub(super) fn wrong_type(kind: &str, found: &Value) -> String {
    format!("wrong type for value; expected {kind}; got {}", found.type_name())
}

fn list(value: &Value) -> Result<&[Value], String> {
    match value {
        Value::List(items) => Ok(items),
        other => Err(wrong_type("template.queryResult", other)),
    }
}

fn sample(value: &Value) -> Result<(&Labels, &Sample), String> {
    match value {
        Value::Sample(labels, value) => Ok((labels, value)),
        other => Err(wrong_type("*template.sample", other)),
    }
}

/// Returns a label's value, or the empty string.
pub(super) fn label(labels: &Labels, name: &str) -> Value {
    Value::Text(labels.get(name).unwrap_or_default().to_owned())
}

/// Go's `fmt.Sprint`, which adds a space between two arguments if neither is a string.
fn print(args: &[Value]) -> String {
    let mut out = String::new();
    let mut follows_text = true;
    for arg in args {
        let is_text = matches!(arg, Value::Text(_));
        if !is_text && !follows_text {
            out.push(' ');
        }
        out += &arg.to_text();
        follows_text = is_text;
    }
    out
}

/// Implements `eq`, `ne`, `lt`, `le`, `gt` and `ge`. `eq` is true if the first argument equals any
/// later argument.
fn compare(name: &str, args: &[Value]) -> Result<bool, String> {
    let is_equality = matches!(name, "eq" | "ne");
    let order = |a: &Value, b: &Value| match (a, b) {
        (
            Value::Int(a) | Value::MonthOrWeekday(a, _),
            Value::Int(b) | Value::MonthOrWeekday(b, _),
        ) => Ok(a.partial_cmp(b)),
        (Value::Time(a), Value::Time(b)) if is_equality => Ok(a.partial_cmp(b)),
        (Value::Duration(a), Value::Duration(b)) => Ok(a.partial_cmp(b)),
        (Value::Float(a), Value::Float(b)) => Ok(a.partial_cmp(b)),
        (Value::Text(a), Value::Text(b)) => Ok(a.partial_cmp(b)),
        (Value::Bool(a), Value::Bool(b)) if is_equality => Ok(a.partial_cmp(b)),
        (Value::Bool(_), Value::Bool(_)) => Err("invalid type for comparison".to_owned()),
        (Value::Nil, Value::Nil) if is_equality => Ok(Some(Ordering::Equal)),
        (Value::Map(_) | Value::List(_), _) | (_, Value::Map(_) | Value::List(_))
            if is_equality =>
        {
            Err("non-comparable type".to_owned())
        }
        _ => Err("incompatible types for comparison".to_owned()),
    };
    if name == "eq" {
        for other in &args[1..] {
            if order(&args[0], other)? == Some(Ordering::Equal) {
                return Ok(true);
            }
        }
        return Ok(false);
    }
    let ordering = order(&args[0], &args[1])?;
    Ok(match name {
        "ne" => ordering != Some(Ordering::Equal),
        "lt" => ordering == Some(Ordering::Less),
        "le" => ordering.is_some_and(Ordering::is_le),
        // Go defines `gt` and `ge` as the negations of `le` and `lt`, so both are true for NaN.
        "gt" => !ordering.is_some_and(Ordering::is_le),
        _ => ordering != Some(Ordering::Less),
    })
}

fn index(value: &Value, key: &Value) -> Result<Value, String> {
    let found = match (value, key) {
        (Value::Map(labels), Value::Text(name)) => return Ok(label(labels, name)),
        (Value::Args(args), Value::Text(name)) => {
            return Ok(args.get(name).cloned().unwrap_or(Value::Nil));
        }
        (Value::List(items), Value::Int(position)) => items.get(*position as usize).cloned(),
        (Value::Text(text), Value::Int(position)) => {
            text.as_bytes().get(*position as usize).map(|byte| Value::Int(i64::from(*byte)))
        }
        (Value::Map(_) | Value::Args(_) | Value::List(_) | Value::Text(_), key) => {
            return Err(format!("cannot index with type {}", key.type_name()));
        }
        (other, _) => return Err(format!("can't index item of type {}", other.type_name())),
    };
    found.ok_or_else(|| format!("index out of range: {}", key.to_text()))
}

fn slice(args: &[Value]) -> Result<Value, String> {
    let length = match &args[0] {
        Value::Text(_) if args.len() > 3 => return Err("cannot 3-index slice a string".to_owned()),
        Value::Text(text) => text.len(),
        Value::List(items) => items.len(),
        other => return Err(format!("can't slice item of type {}", other.type_name())),
    };
    let bound = |index: usize, default: usize| match args.get(index) {
        None => Ok(default),
        Some(Value::Int(position)) => {
            let in_range = usize::try_from(*position).ok().filter(|position| *position <= length);
            in_range.ok_or_else(|| format!("index out of range: {position}"))
        }
        Some(other) => Err(format!("cannot index slice/array with type {}", other.type_name())),
    };

    // The third index sets the capacity of the result, which has no other effect.
    let (from, to, capacity) = (bound(1, 0)?, bound(2, length)?, bound(3, length)?);
    for (lower, upper) in [(from, to), (to, capacity)] {
        if lower > upper {
            return Err(format!("invalid slice index: {lower} > {upper}"));
        }
    }
    Ok(match &args[0] {
        Value::List(items) => Value::List(items[from..to].into()),
        text => {
            let text = text.to_text();
            Value::Text(String::from_utf8_lossy(&text.as_bytes()[from..to]).into_owned())
        }
    })
}

fn regex(pattern: &str) -> Result<regex::Regex, String> {
    let limit = tachometer_query::limits::MAX_QUERY_REGEX_BYTES;
    let regex = RegexBuilder::new(pattern).size_limit(limit).dfa_size_limit(limit).build();
    regex.map_err(|error| format!("regular expression {pattern:?}: {error}"))
}

/// Replaces each match in `text`, and fails as soon as the result becomes too long.
fn replace_all(regex: &regex::Regex, text: &str, replacement: &str) -> Result<String, String> {
    let too_long = || Err(format!("the output is longer than {MAX_TEMPLATE_BYTES} bytes"));
    let reference_count = replacement.matches('$').count();
    let (mut out, mut end) = (String::new(), 0);
    for captures in regex.captures_iter(text) {
        let whole = captures.get(0).expect("group 0 is the match");
        // Each reference can insert the whole match. Most insert only a part, so allow a margin.
        let max_inserted = whole.len().saturating_mul(reference_count);
        if out.len() > MAX_TEMPLATE_BYTES || max_inserted > 256 * MAX_TEMPLATE_BYTES {
            return too_long();
        }
        out += &text[end..whole.start()];
        captures.expand(replacement, &mut out);
        end = whole.end();
    }
    out += &text[end..];
    if out.len() > MAX_TEMPLATE_BYTES { too_long() } else { Ok(out) }
}

/// Capitalizes each word. A single punctuation mark between letters, as in `host.name` and `don't`,
/// does not end a word.
fn title(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut is_in_word, mut follows_punctuation) = (false, false);
    for c in text.chars() {
        let is_punctuation = matches!(c, '.' | ':' | '\'' | '·' | '‘' | '’');
        is_in_word &= !(follows_punctuation && is_punctuation);
        follows_punctuation = is_punctuation;
        if (c.is_lowercase() || c.is_uppercase()) && !is_in_word {
            out.extend(c.to_uppercase());
            is_in_word = true;
        } else {
            out.push(c);
            is_in_word &= c.is_alphanumeric() || c == '_' || is_punctuation;
        }
    }
    out
}

/// Splits an address into its host and its port. The port keeps its leading colon.
fn split_host_port(text: &str) -> (&str, &str) {
    match text.rsplit_once(':') {
        Some((host, _)) if host.starts_with('[') && host.ends_with(']') => {
            (&host[1..host.len() - 1], &text[host.len()..])
        }

        // Several colons indicate an IPv6 address without a port.
        Some((host, _)) if !host.contains([':', '[', ']']) => (host, &text[host.len()..]),
        _ => (text, ""),
    }
}

/// Converts `a.example.com:80` to `a:80`. IP addresses are returned unchanged.
fn strip_domain(text: &str) -> String {
    let (host, port) = split_host_port(text);
    if host.parse::<std::net::IpAddr>().is_ok() {
        return text.to_owned();
    }
    host.split('.').next().unwrap_or_default().to_owned() + port
}

fn escape_html(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('"', "&#34;").replace('\'', "&#39;");
    text.replace('<', "&lt;").replace('>', "&gt;").replace('\0', "\u{fffd}")
}

/// Escapes text for a JavaScript string.
fn escape_js(text: &str) -> String {
    let needs_unicode_escape = |c| {
        matches!(c, '<' | '>' | '&' | '=' | '\0'..' ' | '\u{80}'..='\u{a0}' | '\u{ad}')
            || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202f}' | '\u{feff}')
    };
    let escaped = text.chars().map(|c| match c {
        '\\' | '\'' | '"' => format!("\\{c}"),
        c if needs_unicode_escape(c) => format!("\\u{:04X}", u32::from(c)),
        c => c.to_string(),
    });
    escaped.collect()
}

fn escape_url_query(text: &str) -> String {
    let encoded = text.bytes().map(|byte| match byte {
        b' ' => "+".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    });
    encoded.collect()
}
