//! A strict OpenMetrics 1.0 text parser, written from the specification
//! (<https://prometheus.io/docs/specs/om/open_metrics_spec/>). It shares no code with the encoder.

use std::collections::{BTreeMap, BTreeSet};

pub type Labels = BTreeMap<String, String>;
type Result<T> = std::result::Result<T, String>;

/// One metric, with its metadata and samples.
#[derive(Debug, Default)]
pub struct Family {
    pub name: String,
    /// The text of the `TYPE` line, or empty if there was none.
    pub kind: String,
    pub unit: Option<String>,
    pub help: Option<String>,
    pub samples: Vec<Sample>,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub name: String,
    pub labels: Labels,
    pub value: f64,
    pub exemplar: Option<Exemplar>,
}

#[derive(Clone, Debug)]
pub struct Exemplar {
    pub labels: Labels,
    pub value: f64,
    /// In Unix seconds.
    pub time: f64,
}

/// Parses and validates a scrape response.
pub fn read(body: &[u8]) -> Result<Vec<Family>> {
    let body = std::str::from_utf8(body).map_err(|error| error.to_string())?;
    let lines = body.strip_suffix("# EOF\n").ok_or("no # EOF at the end")?;
    let mut families: Vec<Family> = Vec::new();
    for line in lines.split_inclusive('\n') {
        let line = line.strip_suffix('\n').ok_or("the last line does not end")?;
        read_line(line, &mut families).map_err(|error| format!("{error}, in {line:?}"))?;
    }
    let mut reserved_names = BTreeSet::new();
    for family in &families {
        check(family, &mut reserved_names)
            .map_err(|error| format!("{error}, in {}", family.name))?;
    }
    Ok(families)
}

fn read_line(line: &str, families: &mut Vec<Family>) -> Result<()> {
    let Some(metadata) = line.strip_prefix("# ") else {
        let family = families.last_mut().ok_or("a sample before the first family")?;
        family.samples.push(read_sample(line)?);
        return Ok(());
    };
    let (keyword, rest) = metadata.split_once(' ').ok_or("no keyword")?;
    let (name, text) = rest.split_once(' ').ok_or("nothing after the name")?;
    if families.last().is_none_or(|family| family.name != name) {
        check_name(name, ":")?;
        families.push(Family { name: name.to_owned(), ..Family::default() });
    }
    let family = families.last_mut().ok_or("pushed above")?;
    if !family.samples.is_empty() {
        return Err("metadata after samples".to_owned());
    }
    let is_duplicate = match keyword {
        "TYPE" => !std::mem::replace(&mut family.kind, text.to_owned()).is_empty(),
        "UNIT" => family.unit.replace(text.to_owned()).is_some(),
        "HELP" => family.help.replace(unescape(text, None)?.0).is_some(),
        _ => return Err("an unknown keyword".to_owned()),
    };
    if is_duplicate { Err(format!("a second {keyword}")) } else { Ok(()) }
}

/// Checks that `name` consists of letters, digits, underscores and `extra_chars`, and does not
/// start with a digit.
fn check_name(name: &str, extra_chars: &str) -> Result<()> {
    let is_valid = |(i, c): (usize, char)| {
        c == '_'
            || c.is_ascii_alphabetic()
            || extra_chars.contains(c)
            || i > 0 && c.is_ascii_digit()
    };
    if !name.is_empty() && name.char_indices().all(is_valid) {
        Ok(())
    } else {
        Err(format!("name {name:?}"))
    }
}

/// Unescapes `text` up to the first unescaped `end`, or all of `text` if `end` is `None`. Returns
/// the result and the remaining text.
fn unescape(text: &str, end: Option<char>) -> Result<(String, &str)> {
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            c if end == Some(c) => return Ok((out, chars.as_str())),
            '"' => return Err("a quote that is not escaped".to_owned()),
            '\\' => out.push(match chars.next() {
                Some('n') => '\n',
                Some(c @ ('\\' | '"')) => c,
                other => return Err(format!("{other:?} after a backslash")),
            }),
            c => out.push(c),
        }
    }
    if end.is_none() { Ok((out, "")) } else { Err("a text does not end".to_owned()) }
}

/// Parses the labels that follow `{`, and returns them with the text after `}`.
fn read_labels(mut rest: &str) -> Result<(Labels, &str)> {
    let mut labels = Labels::new();
    loop {
        let (name, after) = rest.split_once("=\"").ok_or("no label")?;
        check_name(name, "")?;
        let (value, after) = unescape(after, Some('"'))?;
        if labels.insert(name.to_owned(), value).is_some() {
            return Err(format!("label {name} twice"));
        }
        match after.strip_prefix(',') {
            Some(next) => rest = next,
            None => return Ok((labels, after.strip_prefix('}').ok_or("no end of labels")?)),
        }
    }
}

fn read_number(text: &str) -> Result<f64> {
    match text {
        "NaN" => Ok(f64::NAN),
        "+Inf" => Ok(f64::INFINITY),
        "-Inf" => Ok(f64::NEG_INFINITY),
        _ if text.chars().all(|c| c.is_ascii_digit() || "+-.eE".contains(c)) => {
            text.parse().map_err(|error| format!("{text:?}: {error}"))
        }
        _ => Err(format!("{text:?} is not a number")),
    }
}

fn read_sample(line: &str) -> Result<Sample> {
    let (name, rest) = line.split_at(line.find(['{', ' ']).ok_or("no value")?);
    check_name(name, ":")?;
    let (series_labels, rest) = match rest.strip_prefix('{') {
        Some(rest) => read_labels(rest)?,
        None => (Labels::new(), rest),
    };
    let rest = rest.strip_prefix(' ').ok_or("no blank before the value")?;
    let (value, exemplar) = match rest.split_once(" # {") {
        Some((value, rest)) => (value, Some(read_exemplar(rest)?)),
        None => (rest, None),
    };
    Ok(Sample {
        name: name.to_owned(),
        labels: series_labels,
        value: read_number(value)?,
        exemplar,
    })
}

/// Parses an exemplar from the text that follows `# {`.
fn read_exemplar(rest: &str) -> Result<Exemplar> {
    let (labels, rest) = read_labels(rest)?;
    let (value, time) = rest
        .strip_prefix(' ')
        .and_then(|rest| rest.split_once(' '))
        .ok_or("an exemplar without value or time")?;
    let length: usize = labels.iter().map(|(k, v)| k.chars().count() + v.chars().count()).sum();
    // The specification limits an exemplar's label names and values to 128 characters in total.
    if length <= 128 {
        Ok(Exemplar { labels, value: read_number(value)?, time: read_number(time)? })
    } else {
        Err(format!("an exemplar's labels of {length} characters"))
    }
}

/// Validates a family and adds its names to `reserved_names`, which must not contain them yet.
fn check(family: &Family, reserved_names: &mut BTreeSet<String>) -> Result<()> {
    let suffixes: &[&str] = match family.kind.as_str() {
        "counter" => &["_total", "_created"],
        "histogram" => &["_bucket", "_count", "_sum", "_created"],
        "summary" => &["", "_count", "_sum", "_created"],
        "info" => &["_info"],
        "gauge" | "stateset" | "unknown" => &[""],
        other => return Err(format!("type {other:?}")),
    };
    for suffix in suffixes.iter().chain([&""]).collect::<BTreeSet<_>>() {
        if !reserved_names.insert(format!("{}{suffix}", family.name)) {
            return Err(format!("the name with {suffix:?} belongs to another family too"));
        }
    }
    if let Some(unit) = &family.unit
        && !family.name.ends_with(&format!("_{unit}"))
    {
        return Err(format!("the name does not end in the unit {unit}"));
    }
    let mut seen_samples = BTreeSet::new();
    let mut seen_series = BTreeSet::new();
    let mut current_series = None;
    for sample in &family.samples {
        let suffix = sample.name.strip_prefix(&family.name).filter(|end| suffixes.contains(end));
        let suffix = suffix.ok_or_else(|| format!("a sample {} in it", sample.name))?;
        if !seen_samples.insert((&sample.name, &sample.labels)) {
            return Err(format!("{}{:?} twice", sample.name, sample.labels));
        }
        check_value(family, suffix, sample)?;
        // To identify the series, remove the label that distinguishes the samples within it.
        let mut series_labels = sample.labels.clone();
        match family.kind.as_str() {
            "stateset" => {
                drop(series_labels.remove(&family.name).ok_or("a state without its label")?)
            }
            "histogram" if suffix == "_bucket" => drop(series_labels.remove("le").ok_or("no le")?),
            "summary" if suffix.is_empty() => {
                drop(series_labels.remove("quantile").ok_or("no quantile")?)
            }
            _ => {}
        }
        if current_series.as_ref() != Some(&series_labels)
            && !seen_series.insert(series_labels.clone())
        {
            return Err(format!("the lines of {series_labels:?} are not contiguous"));
        }
        current_series = Some(series_labels);
    }
    if family.kind == "histogram" { check_histograms(family) } else { Ok(()) }
}

fn check_value(family: &Family, suffix: &str, sample: &Sample) -> Result<()> {
    let value = sample.value;
    let is_valid = match (family.kind.as_str(), suffix) {
        ("info", _) => value == 1.0,
        ("stateset", _) => value == 0.0 || value == 1.0,
        ("histogram", "_bucket" | "_count") => value >= 0.0 && value.fract() == 0.0,
        ("summary", "") => value >= 0.0 || value.is_nan(),
        ("counter" | "histogram" | "summary", _) => value >= 0.0,
        _ => true,
    };
    let may_have_exemplar = ["_bucket", "_total"].contains(&suffix);
    if is_valid && (may_have_exemplar || sample.exemplar.is_none()) {
        Ok(())
    } else {
        Err(format!("{sample:?}"))
    }
}

/// Checks that the bounds and counts of each histogram ascend, that its last bucket equals its
/// count, and that each exemplar lies within its bucket.
fn check_histograms(family: &Family) -> Result<()> {
    let mut previous_bound = None;
    let mut previous_count = 0.0;
    for sample in &family.samples {
        match &sample.name[family.name.len()..] {
            "_bucket" => {
                let le = read_number(&sample.labels["le"])?;
                // A canonical bound is written as a float or as `+Inf`, never as a bare integer.
                let is_canonical = sample.labels["le"].contains(['.', 'e', 'I']);
                let lower_bound = previous_bound.unwrap_or(f64::NEG_INFINITY);
                if !is_canonical || le < 0.0 || le <= lower_bound || sample.value < previous_count {
                    return Err(format!("bucket {:?} of {} values", sample.labels, sample.value));
                }
                // Allow a small error, because the bound and the exemplar were rounded to floats.
                let tolerance = |bound: f64| bound.abs() * 1e-9;
                if let Some(exemplar) = &sample.exemplar
                    && (exemplar.value > le + tolerance(le)
                        || exemplar.value < lower_bound - tolerance(lower_bound))
                {
                    return Err(format!("{exemplar:?} is not between {lower_bound} and {le}"));
                }
                previous_bound = Some(le);
                previous_count = sample.value;
            }
            "_count" => {
                if previous_bound != Some(f64::INFINITY) || previous_count != sample.value {
                    return Err("the last bucket differs from the count".to_owned());
                }
                previous_bound = None;
                previous_count = 0.0;
            }
            _ => {}
        }
    }
    Ok(())
}
