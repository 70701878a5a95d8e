//! Paths to values in JSON: `nodes[*].cpu`.

use crate::limits::MAX_MAPPING_STEPS;
use std::fmt::{self, Write as _};
use tachometer_support::input::json::{Json, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Key(String),
    Index(usize),
    /// Each element of an array, or each member of an object.
    Wildcard,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path {
    pub(super) steps: Vec<Step>,
}

/// The member or element that a `[*]` matched.
#[derive(Clone, Debug)]
pub(super) struct Match<'a> {
    /// The member's key or the element's index. Never [`Step::Wildcard`].
    pub(super) step: Step,
    pub(super) value: Json<'a>,
}

impl Path {
    /// Parses a path. The error describes the invalid syntax and its position.
    pub(super) fn parse(text: &str) -> Result<Path, String> {
        let mut steps = Vec::new();
        // As in JSONPath, a leading `$` denotes the root.
        let mut rest = text.strip_prefix('$').unwrap_or(text);
        while !rest.is_empty() {
            let offset = text.len() - rest.len();
            let (step, remainder) = parse_step(rest, steps.is_empty())
                .map_err(|reason| format!("{text:?}, at byte {offset}: {reason}"))?;
            rest = remainder;
            steps.push(step);
            if steps.len() > MAX_MAPPING_STEPS {
                return Err(format!("{text:?} has more than {MAX_MAPPING_STEPS} steps"));
            }
        }
        Ok(Path { steps })
    }

    pub(super) fn wildcard_count(&self) -> usize {
        self.steps.iter().filter(|step| **step == Step::Wildcard).count()
    }

    /// Splits the steps into those up to and including the last `[*]`, and the rest.
    pub(super) fn split_after_last_wildcard(&self) -> (&[Step], &[Step]) {
        let last = self.steps.iter().rposition(|step| *step == Step::Wildcard);
        self.steps.split_at(last.map_or(0, |index| index + 1))
    }

    /// Formats the path, replacing each `[*]` with its match.
    pub(super) fn format_with(&self, matches: &[Match<'_>]) -> String {
        let mut out = String::new();
        let mut matches = matches.iter();
        for step in &self.steps {
            let matched = if *step == Step::Wildcard { matches.next() } else { None };
            // Writing to a string does not fail.
            let _ = write!(out, "{}", matched.map_or(step, |matched| &matched.step));
        }
        match out.strip_prefix('.') {
            Some(out) => out.to_owned(),
            None if out.is_empty() => "$".to_owned(),
            None => out,
        }
    }
}

/// Parses the step at the start of `text`, and returns it with the remaining text.
fn parse_step(text: &str, is_first: bool) -> Result<(Step, &str), &'static str> {
    if let Some(text) = text.strip_prefix("[\"") {
        let (key, rest) = text.split_once("\"]").ok_or("a name in [\"…\"] is not closed")?;
        return Ok((Step::Key(key.to_owned()), rest));
    }
    if let Some(rest) = text.strip_prefix("[*]") {
        return Ok((Step::Wildcard, rest));
    }
    if let Some(text) = text.strip_prefix('[') {
        let (index, rest) = text.split_once(']').ok_or("'[' has no matching ']'")?;
        let index =
            index.parse().map_err(|_| "expected an index, '*' or a quoted name inside []")?;
        return Ok((Step::Index(index), rest));
    }

    let text = match text.strip_prefix('.') {
        Some(text) => text,
        // Only the first name may omit the dot.
        None if is_first => text,
        None => return Err("expected '.' or '['"),
    };
    let (name, rest) = text.split_at(text.find(['.', '[', ']']).unwrap_or(text.len()));
    if name.is_empty() || rest.starts_with(']') {
        return Err("expected a name; write a name with special characters as [\"…\"]");
    }
    let step = if name == "*" { Step::Wildcard } else { Step::Key(name.to_owned()) };
    Ok((step, rest))
}

/// Calls `on_match` for every value that `steps` leads to from `value`. The second argument of
/// `on_match` is the stack `matches`, which holds what each `[*]` matched on the way to that value.
pub(super) fn walk<'a>(
    steps: &[Step],
    value: Json<'a>,
    matches: &mut Vec<Match<'a>>,
    on_match: &mut impl FnMut(Json<'a>, &[Match<'a>]) -> Result<(), String>,
) -> Result<(), String> {
    let Some((step, rest)) = steps.split_first() else { return on_match(value, matches) };
    if *step != Step::Wildcard {
        return child(value, step).map_or(Ok(()), |value| walk(rest, value, matches, on_match));
    }
    let mut visit = |step, value| {
        matches.push(Match { step, value });
        let result = walk(rest, value, matches, on_match);
        matches.pop();
        result
    };
    match value.value() {
        Value::Array(children) => {
            children.enumerate().try_for_each(|(index, value)| visit(Step::Index(index), value))
        }
        Value::Object(children) => {
            children.members().try_for_each(|(key, value)| visit(Step::Key(key.to_owned()), value))
        }
        _ => Ok(()),
    }
}

fn child<'a>(value: Json<'a>, step: &Step) -> Option<Json<'a>> {
    match step {
        Step::Key(key) => value.get(key),
        Step::Index(index) => value.as_array()?.nth(*index),
        Step::Wildcard => None,
    }
}

/// Returns the value that `steps` leads to. The steps must not contain `[*]`.
pub(super) fn look_up<'a>(value: Json<'a>, steps: &[Step]) -> Option<Json<'a>> {
    steps.iter().try_fold(value, child)
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Key(key) if key.contains(['.', '[', ']', '*']) || key.is_empty() => {
                write!(f, "[\"{key}\"]")
            }
            Step::Key(key) => write!(f, ".{key}"),
            Step::Index(index) => write!(f, "[{index}]"),
            Step::Wildcard => write!(f, "[*]"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_paths_and_rejects_invalid_ones() {
        let key = |name: &str| Step::Key(name.to_owned());
        for (text, steps) in [
            ("", vec![]),
            ("$", vec![]),
            ("a", vec![key("a")]),
            ("$.a.b", vec![key("a"), key("b")]),
            ("nodes[*].cpu", vec![key("nodes"), Step::Wildcard, key("cpu")]),
            ("[2][\"a.b\"].c", vec![Step::Index(2), key("a.b"), key("c")]),
            ("peers.*.rtt", vec![key("peers"), Step::Wildcard, key("rtt")]),
        ] {
            assert_eq!(Path::parse(text), Ok(Path { steps }), "{text}");
        }
        for (text, expected) in [
            ("a..b", "a name"),
            ("a.", "a name"),
            ("a[", "no matching ']'"),
            ("a[x]", "an index"),
            ("a[\"b", "not closed"),
            ("a]b", "a name"),
            ("a[0]b", "'.' or '['"),
            (&"a.".repeat(40), "steps"),
        ] {
            let error = Path::parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
