//! Decodes the line-based formats, as their documentation describes them. Only the text formats and
//! CSV unescape their labels.

use super::{Field, Point, QUANTILES, Type};
use crate::text_format;
use std::collections::BTreeSet;

pub fn text(body: &[u8]) -> Vec<Point> {
    let mut points = Vec::new();
    for family in text_format::read(body).unwrap() {
        let kind = declared_type(family.kind.as_deref().unwrap_or_default());
        for sample in family.samples {
            let value = sample.number();
            points.push(Point { value, ..Point::new(&sample.name, sample.labels, kind) });
        }
    }
    points
}

/// Leaves out the `_created` samples, and expects no exemplars.
pub fn openmetrics(body: &[u8]) -> Vec<Point> {
    let mut points = Vec::new();
    for family in crate::openmetrics::read(body).unwrap() {
        let (kind, created) = (declared_type(&family.kind), family.name + "_created");
        for sample in family.samples.into_iter().filter(|sample| sample.name != created) {
            assert!(sample.exemplar.is_none(), "{sample:?}");
            let series = Point::new(&sample.name, Vec::from_iter(sample.labels), kind);
            points.push(Point { value: sample.value, ..series });
        }
    }
    points
}

fn declared_type(name: &str) -> Type {
    match name {
        "counter" => Type::Counter,
        "gauge" => Type::Gauge,
        "histogram" => Type::Histogram,
        "summary" => Type::Summary,
        _ => Type::Unknown,
    }
}

/// Decodes lines of the form `name,tag=value field=1i,field=2.5 time`. The suffix `i` marks an
/// integer.
pub fn influx(body: &[u8]) -> Vec<Point> {
    let (mut points, mut keys) = (Vec::new(), BTreeSet::new());
    for line in checked_text(body).split_terminator('\n') {
        let [key, fields, time] = split_unescaped(line, ' ')[..] else { panic!("{line:?}") };
        assert!(keys.insert(key), "{key} appears twice");
        let key = split_unescaped(key, ',');
        let labels = Vec::from_iter(key[1..].iter().map(|tag| {
            let [name, value] = split_unescaped(tag, '=')[..] else { panic!("{line:?}") };
            label((name, value))
        }));
        let names = BTreeSet::from_iter(labels.iter().map(|label| label.0.as_str()));
        // InfluxDB reserves the tag name `time`.
        assert!(names.len() == labels.len() && !names.contains("time"), "{line:?}");
        let series = Point { time: time.to_owned(), ..Point::new(key[0], labels, Type::Unknown) };
        for (name, value) in fields.split(',').map(|field| field.split_once('=').unwrap()) {
            let digits = value.strip_suffix('i');
            assert!(digits.is_none_or(|digits| digits.parse::<i64>().is_ok()), "{line:?}");
            let point = series.with(statistic(name, digits.unwrap_or(value)));
            points.push(Point { is_integer: digits.is_some(), ..point });
        }
    }
    points
}

/// Decodes lines of the form `name.statistic;tag=value number time`. A bucket has the name and the
/// label `le` that it has in Prometheus.
pub fn graphite(body: &[u8]) -> Vec<Point> {
    let (mut points, mut paths) = (Vec::new(), BTreeSet::new());
    for line in checked_text(body).split_terminator('\n') {
        // Split at any whitespace, as Graphite's receiver, Carbon, does.
        let parts = Vec::from_iter(line.split_whitespace());
        let [path, value, time] = parts[..] else { panic!("{line:?}") };
        assert!(path.is_ascii() && paths.insert(path), "{path} appears twice");
        let mut parts = path.split(';');
        let name = parts.next().unwrap().replace(".bucket", "_bucket");
        let labels = Vec::from_iter(parts.map(|tag| label(tag.split_once('=').unwrap())));
        for (label, value) in &labels {
            // Graphite reserves the tag name `name`, and forbids `~` at the start of a value.
            assert!(label != "name", "{line:?}");
            assert!(!value.starts_with('~') && has_valid_escapes(value), "{line:?}");
        }
        let (name, field) = name.split_once('.').unwrap_or((&name, "value"));
        let series = Point { time: time.to_owned(), ..Point::new(name, labels, Type::Unknown) };
        points.push(series.with(statistic(field, value)));
    }
    points
}

pub fn csv(body: &[u8]) -> Vec<Point> {
    let (mut points, mut keys) = (Vec::new(), BTreeSet::new());
    // The first row is the header.
    for row in &parse_csv(checked_text(body))[1..] {
        let [_time, name, _type, _unit, labels, field, value] = &row[..] else { panic!("{row:?}") };
        assert!(keys.insert(&row[1..6]), "{row:?} appears twice");
        let labels = text_format::read_sample(&format!("any{{{labels}}} 0")).unwrap().labels;
        points.push(Point::new(name, labels, Type::Unknown).with(statistic(field, value)));
    }
    points
}

pub fn statsd(body: &[u8]) -> Vec<Point> {
    checked_text(body).split_terminator('\n').map(statsd_line).collect()
}

/// Decodes a line such as `name:0.5|h|@0.1|#tag:value`.
pub fn statsd_line(line: &str) -> Point {
    let (name, rest) = line.split_once(':').expect("a value");
    let mut parts = rest.split('|');
    let value = parts.next().expect("a value").parse().expect("a number");
    let kind = match parts.next().expect("a type") {
        "c" => Type::Counter,
        "g" => Type::Gauge,
        "h" => Type::Histogram,
        _ => Type::Unknown,
    };
    let mut point = Point { value, rate: 1.0, ..Point::new(name, Vec::new(), kind) };
    for part in parts {
        match part.split_at(1) {
            ("@", rate) => point.rate = rate.parse().expect("a rate"),
            ("#", tags) => {
                point.labels.extend(tags.split(',').map(|tag| label(tag.split_once(':').unwrap())));
            }
            _ => panic!("{line:?}"),
        }
    }
    point
}

fn label((name, value): (&str, &str)) -> (String, String) {
    assert!(!name.is_empty() && !value.is_empty(), "the tag {name:?} is {value:?}");
    (name.to_owned(), value.to_owned())
}

/// Parses a statistic of a series, such as `count` or `le_0.5`, and its value.
fn statistic(name: &str, value: &str) -> (Field, f64) {
    let quantile = QUANTILES.iter().find(|quantile| quantile.0 == name);
    let field = match (name, name.strip_prefix("le_"), quantile) {
        ("value", ..) => Field::Value,
        ("count", ..) => Field::Count,
        ("sum", ..) => Field::Sum,
        ("min", ..) => Field::Min,
        ("max", ..) => Field::Max,
        (_, Some(bound), _) => Field::Bucket(bound.parse().expect("a bound")),
        (_, _, Some((_, q))) => Field::Quantile(*q),
        _ => panic!("unknown statistic {name}"),
    };
    (field, value.parse().expect("a number"))
}

/// Returns `output` as text, after checking that it ends with a complete line.
fn checked_text(output: &[u8]) -> &str {
    let text = std::str::from_utf8(output).expect("UTF-8");
    assert!(text.is_empty() || text.ends_with('\n'), "the last line is ended");
    text
}

/// Splits at each `separator` that no backslash precedes.
fn split_unescaped(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut from = 0;
    let mut is_escaped = false;
    for (offset, c) in text.char_indices() {
        if c == separator && !is_escaped {
            parts.push(&text[from..offset]);
            from = offset + 1;
        }
        is_escaped = c == '\\';
    }
    parts.push(&text[from..]);
    parts
}

/// Returns whether two hexadecimal digits follow each `%`.
fn has_valid_escapes(value: &str) -> bool {
    let hex = |part: &str| part.len() >= 2 && part.bytes().take(2).all(|b| b.is_ascii_hexdigit());
    value.split('%').skip(1).all(hex)
}

/// Parses CSV records according to RFC 4180.
fn parse_csv(output: &str) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    let mut row = Vec::new();
    let mut field = String::new();
    let mut chars = output.chars().peekable();
    let mut in_quotes = false;
    while let Some(c) = chars.next() {
        match c {
            '"' if in_quotes && chars.peek() == Some(&'"') => field.extend(chars.next()),
            '"' => in_quotes = !in_quotes,
            c if in_quotes => field.push(c),
            ',' => row.push(std::mem::take(&mut field)),
            '\r' => {
                assert_eq!(chars.next(), Some('\n'));
                row.push(std::mem::take(&mut field));
                rows.push(std::mem::take(&mut row));
            }
            '\n' => panic!("a line feed without a carriage return"),
            c => field.push(c),
        }
    }
    assert!(!in_quotes && row.is_empty() && field.is_empty());
    rows
}
