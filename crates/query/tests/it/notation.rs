//! Parses test files in the notation of Prometheus's PromQL tests: data, queries and expected
//! results.

use std::time::Duration;
use tachometer::query::{Distribution, Labels, MatchOp, Query, STALE, Sample};
use tachometer_query::duration;
use tachometer_query::syntax::Inspect;

/// A command in a test file.
pub enum Command {
    /// Loads series whose samples are `interval_ms` apart, starting at time 0.
    Load {
        interval_ms: i64,
        /// The labels and samples of each series. `None` is a missing sample, written `_`.
        series: Vec<(Labels, Vec<Option<Sample>>)>,
        /// Whether classic histograms are also loaded as native ones (`load_with_nhcb`).
        with_native: bool,
    },
    /// Removes all loaded series.
    Clear,
    Eval(TestCase),
}

/// An instant, or a start, end and step, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum Times {
    At(i64),
    Range(i64, i64, i64),
}

/// A query and its expected result.
pub struct TestCase {
    /// The one-based line number of the `eval` command.
    pub line: usize,
    /// The query.
    pub text: String,
    pub times: Times,
    /// Whether the query must return an error.
    pub fails: bool,
    /// Whether the result must have the same order as `series`.
    pub is_ordered: bool,
    /// The start, end and step of the expected values in milliseconds, if they differ from the
    /// evaluation times.
    pub range: Option<(i64, i64, i64)>,
    /// The annotations that must be present or absent, optionally with their text.
    pub annotations: Vec<(ExpectedAnnotation, Option<String>)>,
    /// The expected scalar. A case sets only one of `number`, `text_value` and `series`.
    pub number: Option<f64>,
    /// The expected string.
    pub text_value: Option<String>,
    pub series: Vec<(Labels, Vec<Option<Sample>>)>,
}

/// An expectation that the result has, or does not have, an annotation of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedAnnotation {
    Warning,
    Info,
    NoWarning,
    NoInfo,
}

/// Parses a number of seconds, or a duration such as `5m`, into milliseconds.
fn parse_ms(text: &str) -> i64 {
    match text.parse::<f64>() {
        Ok(seconds) => (seconds * 1000.0) as i64,
        Err(_) => {
            let read = duration::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            i64::try_from(read.as_millis()).unwrap()
        }
    }
}

/// Parses a file. Any line that is not a command belongs to the preceding command.
pub fn read(text: &str) -> Vec<Command> {
    let mut commands = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let line = line.trim();
        let (command, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        match command {
            "" => {}
            _ if line.starts_with('#') => {}
            "clear" => commands.push(Command::Clear),
            "load" | "load_with_nhcb" => commands.push(Command::Load {
                interval_ms: parse_ms(rest.trim()),
                series: Vec::new(),
                with_native: command != "load",
            }),
            _ if command.starts_with("eval") => {
                commands.push(Command::Eval(parse_case(index + 1, command, rest.trim())));
            }
            _ => match commands.last_mut() {
                Some(Command::Load { series, .. }) => series.push(parse_series(line)),
                Some(Command::Eval(case)) => case.expect(line),
                _ => panic!("line {}: {line}", index + 1),
            },
        }
    }
    commands
}

/// Parses an `eval` command. `rest` is either `instant at TIME QUERY` or
/// `range from START to END step STEP QUERY`.
fn parse_case(line: usize, command: &str, rest: &str) -> TestCase {
    let word = |text: &str| {
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        (word.to_owned(), rest.trim_start().to_owned())
    };
    let (times, text) = match rest.strip_prefix("instant at ") {
        Some(rest) => {
            let (at, text) = word(rest);
            (Times::At(parse_ms(&at)), text)
        }
        None => {
            let (from, rest) = word(rest.strip_prefix("range from ").expect("instant or range"));
            let (to, rest) = word(rest.strip_prefix("to ").expect("to"));
            let (step, text) = word(rest.strip_prefix("step ").expect("step"));
            (Times::Range(parse_ms(&from), parse_ms(&to), parse_ms(&step)), text)
        }
    };
    let annotations = match command {
        "eval_warn" => vec![(ExpectedAnnotation::Warning, None)],
        "eval_info" => vec![(ExpectedAnnotation::Info, None)],
        _ => Vec::new(),
    };
    TestCase {
        line,
        text,
        times,
        fails: command == "eval_fail",
        is_ordered: command == "eval_ordered",
        range: None,
        annotations,
        number: None,
        text_value: None,
        series: Vec::new(),
    }
}

impl TestCase {
    /// Parses one of the lines that follow an `eval` command, and adds its expectation to the case.
    fn expect(&mut self, line: &str) {
        let Some(expected) = line.strip_prefix("expect ") else {
            match line.parse::<f64>() {
                Ok(number) => self.number = Some(number),
                Err(_) if line.starts_with("expected_fail") => {}
                Err(_) => self.series.push(parse_series(line)),
            }
            return;
        };
        let (what, rest) = expected.split_once(char::is_whitespace).unwrap_or((expected, ""));
        let text = rest.trim().strip_prefix("msg:").map(|text| text.trim().to_owned());
        match what {
            "fail" => self.fails = true,
            "ordered" => self.is_ordered = true,
            "warn" => self.annotations.push((ExpectedAnnotation::Warning, text)),
            "info" => self.annotations.push((ExpectedAnnotation::Info, text)),
            "no_warn" => self.annotations.push((ExpectedAnnotation::NoWarning, None)),
            "no_info" => self.annotations.push((ExpectedAnnotation::NoInfo, None)),
            "string" => self.text_value = Some(rest.trim().trim_matches(['"', '`']).to_owned()),
            "range" => {
                let words: Vec<_> = rest.split_ascii_whitespace().collect();
                let ["vector", "from", from, "to", to, "step", step] = words[..] else {
                    panic!("{rest}")
                };
                self.range = Some((parse_ms(from), parse_ms(to), parse_ms(step)));
            }
            other => panic!("expect {other}"),
        }
    }
}

/// Parses a series: its name, labels and samples.
fn parse_series(line: &str) -> (Labels, Vec<Option<Sample>>) {
    // The name and labels end at the first whitespace outside quotes and braces.
    let mut quote = None;
    let mut depth = 0;
    let end = line.char_indices().find(|&(_, c)| {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'' | '`') => quote = Some(c),
            (None, '{') => depth += 1,
            (None, '}') => depth -= 1,
            _ => {}
        }
        quote.is_none() && depth == 0 && c.is_whitespace()
    });
    let (name, samples) = line.split_at(end.map_or(line.len(), |(at, _)| at));
    let labels = match name {
        "{}" => Labels::empty(),
        name => {
            let query = Query::parse(name).unwrap_or_else(|error| panic!("{name}: {error}"));
            let matchers = query.matchers().expect("labels of a series");
            assert!(matchers.iter().all(|matcher| matcher.op() == MatchOp::Equal), "{name}");
            Labels::new(matchers.iter().map(|matcher| (matcher.name(), matcher.value())))
        }
    };
    (labels, parse_values(samples))
}

/// Parses a list of samples, such as `1 _ 2+3x4 stale {{count:1}}`.
fn parse_values(text: &str) -> Vec<Option<Sample>> {
    let (mut rest, mut values) = (text.trim(), Vec::new());
    while !rest.is_empty() {
        let mut depth = 0;
        let end = rest.find(|c: char| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            depth == 0 && c.is_whitespace()
        });
        let (term, remainder) = rest.split_at(end.unwrap_or(rest.len()));
        expand_term(term, &mut values);
        rest = remainder.trim_start();
    }
    values
}

/// Appends the samples of one term. For example, `2+3x4` is 2 followed by four increments of 3.
fn expand_term(text: &str, out: &mut Vec<Option<Sample>>) {
    let (value, repeats) = match text.rsplit_once('x') {
        Some((value, count)) if count.parse::<usize>().is_ok() => (value, count.parse().unwrap()),
        _ => (text, 0),
    };
    if value == "_" {
        out.extend((0..repeats.max(1)).map(|_| None));
    } else if value == "stale" {
        out.push(Some(Sample::Float(STALE)));
    } else if value.starts_with("{{") {
        let (first, step) = value.split_once("}}").unwrap();
        let mut histogram = parse_histogram(first.trim_start_matches("{{"));
        out.push(Some(Sample::Histogram(histogram.clone().into())));
        let is_addition = step.starts_with('+');
        let step = (!step.is_empty())
            .then(|| parse_histogram(step[1..].trim_start_matches("{{").trim_end_matches("}}")));
        for _ in 0..repeats {
            match &step {
                Some(step) if is_addition => histogram.add(step),
                Some(step) => histogram.sub(step),
                None => {}
            }
            out.push(Some(Sample::Histogram(histogram.clone().into())));
        }
    } else {
        // Find the sign of the increment, skipping a leading sign and the sign of an exponent.
        let operator = value.char_indices().skip(1).find(|&(at, c)| {
            matches!(c, '+' | '-') && !matches!(value.as_bytes()[at - 1], b'e' | b'E')
        });
        let (first, step) = match operator.filter(|_| repeats > 0) {
            Some((at, _)) => (&value[..at], value[at..].parse::<f64>().unwrap()),
            None => (value, 0.0),
        };
        let first: f64 = first.parse().unwrap_or_else(|_| panic!("{text} is no number"));
        let all = (0..=repeats).map(|n| if n == 0 { first } else { first + step * n as f64 });
        out.extend(all.map(|value| Some(Sample::Float(value))));
    }
}

/// Parses a histogram, such as `schema:0 count:4 sum:5 buckets:[1 2 1] offset:1`.
fn parse_histogram(text: &str) -> Distribution {
    let (mut rest, mut fields) = (text.trim(), Vec::new());
    while let Some((name, remainder)) = rest.split_once(':') {
        let end = if remainder.starts_with('[') { remainder.find(']').unwrap() + 1 } else { 0 };
        let end = end + remainder[end..].find(' ').unwrap_or(remainder.len() - end);
        let (value, remainder) = remainder.split_at(end);
        fields.push((name.trim(), value));
        rest = remainder.trim_start();
    }
    let field = |name: &str| fields.iter().find(|(other, _)| *other == name).map(|(_, text)| *text);
    let number = |name: &str| field(name).map_or(0.0, |text| text.parse::<f64>().unwrap());
    let list = |name: &str| -> Vec<f64> {
        let text = field(name).unwrap_or("[]").trim_matches(['[', ']']);
        text.split_ascii_whitespace().map(|number| number.parse().unwrap()).collect()
    };
    let indexed = |name: &str, offset: &str| {
        let first = number(offset) as i32;
        list(name).into_iter().enumerate().map(move |(at, count)| (first + at as i32, count))
    };
    let (count, sum) = (number("count"), number("sum"));
    // Prometheus uses schema -53 for custom bucket bounds.
    let histogram = if number("schema") == -53.0 {
        let counts = std::iter::repeat_n(0.0, number("offset") as usize).chain(list("buckets"));
        Distribution::custom(count, sum, list("custom_values"), counts)
    } else {
        let zero = (number("z_bucket_w"), number("z_bucket"));
        let (positive, negative) = (indexed("buckets", "offset"), indexed("n_buckets", "n_offset"));
        Distribution::exponential(count, sum, number("schema") as i32, zero, positive, negative)
    };
    if field("counter_reset_hint") == Some("gauge") { histogram.gauge() } else { histogram }
}

/// Returns the time of the sample at `index` in a `load` command.
pub fn sample_time(interval_ms: i64, index: usize) -> i64 {
    interval_ms * index as i64
}

/// The default lookback period of Prometheus.
pub const LOOKBACK: Duration = Duration::from_secs(300);
