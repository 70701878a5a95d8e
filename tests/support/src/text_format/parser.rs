//! A strict parser for the Prometheus text format 0.0.4, written from its description
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/#text-format-details>). It shares
//! no code with the encoder, and rejects anything that the description leaves undefined.

use std::collections::HashSet;

/// One metric, whose lines must be contiguous.
#[derive(Debug, Default, PartialEq)]
pub struct Family {
    pub name: String,
    pub help: Option<String>,
    /// The type from the `TYPE` line.
    pub kind: Option<String>,
    pub samples: Vec<Sample>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub name: String,
    pub labels: Vec<(String, String)>,
    /// The unparsed text of the value.
    pub value: String,
}

type Result<T> = std::result::Result<T, String>;

/// The unparsed remainder of a line.
struct Line<'a>(&'a str);

/// Parses and validates a scrape response.
pub fn read(body: &[u8]) -> Result<Vec<Family>> {
    let body = std::str::from_utf8(body).map_err(|error| error.to_string())?;
    let mut families: Vec<Family> = Vec::new();
    if body.is_empty() {
        return Ok(families);
    }
    let lines = body.strip_suffix('\n').ok_or("the last line does not end with a line feed")?;
    for text in lines.split('\n') {
        read_line(text, &mut families).map_err(|error| format!("{error}, in {text:?}"))?;
    }
    check_unique(&families)?;
    for family in families.iter().filter(|family| family.kind.as_deref() == Some("histogram")) {
        check_histogram(family).map_err(|error| format!("{error}, in {}", family.name))?;
    }
    Ok(families)
}

fn read_line(text: &str, families: &mut Vec<Family>) -> Result<()> {
    let mut line = Line(text);
    line.skip_blanks();
    if line.0.is_empty() {
        return Ok(());
    }
    if line.consume('#') {
        return read_comment(line, families);
    }
    let sample = read_sample(line.0)?;
    let current = families.last_mut().filter(|family| family.owns(&sample.name));
    match current {
        Some(family) => family.samples.push(sample),
        None => {
            let name = sample.name.clone();
            families.push(Family { name, samples: vec![sample], ..Family::default() });
        }
    }
    Ok(())
}

fn read_comment(mut line: Line<'_>, families: &mut Vec<Family>) -> Result<()> {
    line.skip_blanks();
    let keyword = line.consume_token();
    if !["HELP", "TYPE"].contains(&keyword) {
        return Ok(());
    }
    line.skip_blanks();
    let name = line.parse_name_allowing(':')?;
    if families.last().is_none_or(|family| family.name != name) {
        families.push(Family { name: name.clone(), ..Family::default() });
    }
    let family = families.last_mut().expect("pushed above");
    if !family.samples.is_empty() {
        return Err(format!("a {keyword} line after the first sample"));
    }
    line.expect_blanks()?;
    let (field, text) = match keyword {
        "HELP" => (&mut family.help, line.unescape(None)?),
        _ => (&mut family.kind, line.parse_type()?),
    };
    match field.replace(text) {
        Some(_) => Err(format!("a second {keyword} line")),
        None => Ok(()),
    }
}

/// Parses the line of one sample.
pub fn read_sample(text: &str) -> Result<Sample> {
    let mut line = Line(text);
    let name = line.parse_name_allowing(':')?;
    line.skip_blanks();
    let mut labels = Vec::new();
    if line.consume('{') {
        line.parse_labels(&mut labels)?;
        line.skip_blanks();
    }
    let value = line.consume_token().to_owned();
    check_number(&value)?;
    line.skip_blanks();
    if !line.0.is_empty() {
        line.consume_token().parse::<i64>().map_err(|error| format!("the time stamp: {error}"))?;
        line.skip_blanks();
    }
    if !line.0.is_empty() {
        return Err(format!("{:?} after the sample", line.0));
    }
    Ok(Sample { name, labels, value })
}

/// Accepts the numbers of Go's `ParseFloat`, in the spellings that the format describes.
fn check_number(text: &str) -> Result<()> {
    let digits = text.trim_start_matches(['+', '-']);
    let is_decimal = digits.starts_with(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || ".eE+-".contains(c))
        && text.parse::<f64>().is_ok();
    if is_decimal || ["NaN", "+Inf", "-Inf"].contains(&text) {
        return Ok(());
    }
    Err(format!("{text:?} is not a number"))
}

fn is_blank(c: char) -> bool {
    c == ' ' || c == '\t'
}

impl<'a> Line<'a> {
    fn skip_blanks(&mut self) {
        self.0 = self.0.trim_start_matches(is_blank);
    }

    /// Consumes one or more blanks.
    fn expect_blanks(&mut self) -> Result<()> {
        if !self.0.starts_with(is_blank) {
            return Err(format!("no blank before {:?}", self.0));
        }
        self.skip_blanks();
        Ok(())
    }

    /// Consumes `c` if it is the next character, and returns whether it was.
    fn consume(&mut self, c: char) -> bool {
        let rest = self.0.strip_prefix(c);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// Consumes and returns the text up to the next blank.
    fn consume_token(&mut self) -> &'a str {
        let (token, rest) = self.0.split_at(self.0.find(is_blank).unwrap_or(self.0.len()));
        self.0 = rest;
        token
    }

    /// Parses a name of letters, digits, underscores and `extra_char`. Pass `':'` for a metric
    /// name. A label name has no extra character, so pass `'_'`, which is allowed anyway.
    fn parse_name_allowing(&mut self, extra_char: char) -> Result<String> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == extra_char;
        let (name, rest) = self.0.split_at(self.0.find(|c| !is_allowed(c)).unwrap_or(self.0.len()));
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(format!("no name at {:?}", self.0));
        }
        self.0 = rest;
        Ok(name.to_owned())
    }

    /// Parses the type at the end of a `TYPE` line.
    fn parse_type(&mut self) -> Result<String> {
        let kind = self.consume_token();
        self.skip_blanks();
        let is_valid = ["counter", "gauge", "histogram", "summary", "untyped"].contains(&kind);
        if is_valid && self.0.is_empty() { Ok(kind.to_owned()) } else { Err("no type".to_owned()) }
    }

    /// Consumes and unescapes the text up to `end`, or the rest of the line if `end` is `None`.
    fn unescape(&mut self, end: Option<char>) -> Result<String> {
        let mut text = String::new();
        let mut chars = self.0.chars();
        while let Some(c) = chars.next() {
            match (c, end) {
                (c, Some(end)) if c == end => {
                    self.0 = chars.as_str();
                    return Ok(text);
                }
                ('\\', _) => text.push(match chars.next() {
                    Some('\\') => '\\',
                    Some('n') => '\n',
                    Some('"') if end.is_some() => '"',
                    other => return Err(format!("{other:?} after a backslash")),
                }),
                (c, _) => text.push(c),
            }
        }
        self.0 = chars.as_str();
        match end {
            None => Ok(text),
            Some(end) => Err(format!("no {end}")),
        }
    }

    /// Parses the labels between `{`, which is already consumed, and `}`.
    fn parse_labels(&mut self, labels: &mut Vec<(String, String)>) -> Result<()> {
        loop {
            self.skip_blanks();
            if self.consume('}') {
                return Ok(());
            }
            let name = self.parse_name_allowing('_')?;
            self.skip_blanks();
            if !self.consume('=') {
                return Err("no = after a label's name".to_owned());
            }
            self.skip_blanks();
            if !self.consume('"') {
                return Err("no \" before a label's value".to_owned());
            }
            let value = self.unescape(Some('"'))?;
            if labels.iter().any(|label| label.0 == name) {
                return Err(format!("label {name} twice"));
            }
            labels.push((name, value));
            self.skip_blanks();
            if !self.consume(',') && !self.0.starts_with('}') {
                return Err("no comma between labels".to_owned());
            }
        }
    }
}

impl Sample {
    /// Returns the value as a number.
    pub fn number(&self) -> f64 {
        self.value.parse().expect("the parser has checked the value")
    }
}

impl Family {
    /// Whether a sample of this name belongs to the family.
    fn owns(&self, sample: &str) -> bool {
        let suffixes: &[&str] = match self.kind.as_deref() {
            Some("histogram") => &["_bucket", "_sum", "_count"],
            Some("summary") => &["", "_sum", "_count"],
            _ => &[""],
        };
        sample.strip_prefix(&self.name).is_some_and(|suffix| suffixes.contains(&suffix))
    }
}

/// Checks that each metric's lines are contiguous, and that no two samples have the same name and
/// labels.
fn check_unique(families: &[Family]) -> Result<()> {
    let mut names = HashSet::new();
    let mut series = HashSet::new();
    for family in families {
        if !names.insert(&family.name) {
            return Err(format!("the lines of {} are not contiguous", family.name));
        }
        for Sample { name, labels, .. } in &family.samples {
            let mut labels = labels.clone();
            labels.sort();
            if !series.insert((name, labels.clone())) {
                return Err(format!("{name}{labels:?} twice"));
            }
        }
    }
    Ok(())
}

/// The samples of a histogram with one label set.
#[derive(Debug, Default)]
pub struct Histogram {
    pub labels: Vec<(String, String)>,
    /// Upper bounds, and how many values are at or below each.
    pub buckets: Vec<(f64, u64)>,
    pub sum: String,
    pub count: u64,
}

fn check_histogram(family: &Family) -> Result<()> {
    for histogram in histograms(family)? {
        let (bounds, counts): (Vec<f64>, Vec<u64>) = histogram.buckets.iter().copied().unzip();
        if !bounds.is_sorted_by(|a, b| a < b) {
            return Err(format!("bounds do not ascend: {bounds:?}"));
        }
        if !counts.is_sorted() {
            return Err(format!("counts fall: {counts:?}"));
        }
        if histogram.buckets.last() != Some(&(f64::INFINITY, histogram.count)) {
            return Err("the +Inf bucket differs from the count".to_owned());
        }
    }
    Ok(())
}

/// Returns the histograms of a family, in output order.
pub fn histograms(family: &Family) -> Result<Vec<Histogram>> {
    let parse_count =
        |value: &str| value.parse::<u64>().map_err(|error| format!("{value}: {error}"));
    let mut all: Vec<Histogram> = Vec::new();
    let mut label_sets = HashSet::new();
    // The indexes in `all` of the histograms whose sum or count has been read.
    let mut has_sum = HashSet::new();
    let mut has_count = HashSet::new();
    for Sample { name, labels, value } in &family.samples {
        let (le, other_labels): (Vec<_>, Vec<_>) =
            labels.iter().cloned().partition(|label| label.0 == "le");
        if all.last().is_none_or(|histogram| histogram.labels != other_labels) {
            if !label_sets.insert(other_labels.clone()) {
                return Err("the lines of a histogram are not contiguous".to_owned());
            }
            all.push(Histogram { labels: other_labels, ..Histogram::default() });
        }
        let index = all.len() - 1;
        match (&name[family.name.len()..], &le[..]) {
            ("_bucket", [(_, bound)]) => {
                check_number(bound)?;
                let bound = bound.parse().map_err(|error| format!("{bound}: {error}"))?;
                all[index].buckets.push((bound, parse_count(value)?));
            }
            ("_sum", []) if has_sum.insert(index) => all[index].sum.clone_from(value),
            ("_count", []) if has_count.insert(index) => all[index].count = parse_count(value)?,
            _ => return Err(format!("{name}{labels:?} is not a line of a histogram")),
        }
    }
    if has_sum.len() == all.len() && has_count.len() == all.len() {
        Ok(all)
    } else {
        Err("a histogram lacks its sum or its count".to_owned())
    }
}

/// Multiplies a decimal number by `unit`, a power of ten, without rounding. Returns `None` if
/// `text` has an exponent, or more decimal places than `unit` has zeros.
pub fn parse_scaled(text: &str, unit: u64) -> Option<i128> {
    let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let places = unit.ilog10() as usize;
    let is_exact =
        fraction.len() <= places && digits.chars().all(|c| c.is_ascii_digit() || c == '.');
    let padded = format!("{whole}{fraction:0<places$}");
    if is_exact { Some(sign * padded.parse::<i128>().ok()?) } else { None }
}
