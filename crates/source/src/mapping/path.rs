//! Paths to values in JSON: `nodes[*].cpu`.

use std::fmt::{self, Write as _};
use tachometer_input::json::{Json, Value};
use tachometer_limits::MAX_MAPPING_STEPS;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Key(String),
    Index(usize),
    /// Each element of an array, or each member of an object.
    Each,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path(pub(super) Vec<Step>);

/// The member or element that a `[*]` stands for.
#[derive(Clone, Debug)]
pub(super) struct Match<'a> {
    /// Its key or index.
    pub(super) step: Step,
    pub(super) value: Json<'a>,
}

impl Path {
    /// # Errors
    /// What is wrong.
    pub(super) fn parse(text: &str) -> Result<Path, String> {
        let mut steps = Vec::new();
        // The root may be named, as in JSONPath.
        let mut rest = text.strip_prefix('$').unwrap_or(text);
        while !rest.is_empty() {
            let at = text.len() - rest.len();
            let wrong = |what: &str| format!("{text:?}, at byte {at}: {what}");
            let step;
            (step, rest) = if let Some(quoted) = rest.strip_prefix("[\"") {
                let end = quoted.split_once("\"]");
                let (key, behind) = end.ok_or_else(|| wrong("a name in [\"…\"] is not closed"))?;
                (Step::Key(key.to_owned()), behind)
            } else if let Some(inside) = rest.strip_prefix('[') {
                let (index, behind) =
                    inside.split_once(']').ok_or_else(|| wrong("'[' has no matching ']'"))?;
                let number = |_| wrong("expected an index, '*' or a quoted name inside []");
                match index {
                    "*" => (Step::Each, behind),
                    index => (Step::Index(index.parse().map_err(number)?), behind),
                }
            } else {
                let named = match rest.strip_prefix('.') {
                    Some(named) => named,
                    // Only the first may go without.
                    None if steps.is_empty() => rest,
                    None => return Err(wrong("expected '.' or '['")),
                };
                let end = named.find(['.', '[', ']']).unwrap_or(named.len());
                let (name, behind) = named.split_at(end);
                if name.is_empty() || behind.starts_with(']') {
                    let what = "expected a name; write a name with special characters as [\"…\"]";
                    return Err(wrong(what));
                }
                let step = if name == "*" { Step::Each } else { Step::Key(name.to_owned()) };
                (step, behind)
            };
            steps.push(step);
            if steps.len() > MAX_MAPPING_STEPS {
                return Err(format!("{text:?} has more than {MAX_MAPPING_STEPS} steps"));
            }
        }
        Ok(Path(steps))
    }

    pub(super) fn everywheres(&self) -> usize {
        self.0.iter().filter(|step| **step == Step::Each).count()
    }

    /// The steps up to the last `[*]`, with it, and those behind.
    pub(super) fn split(&self) -> (&[Step], &[Step]) {
        let last = self.0.iter().rposition(|step| *step == Step::Each);
        self.0.split_at(last.map_or(0, |at| at + 1))
    }

    /// This path with `matches` in the place of each `[*]`.
    pub(super) fn at(&self, matches: &[Match<'_>]) -> String {
        let mut out = String::new();
        let mut matches = matches.iter();
        for step in &self.0 {
            let one = if *step == Step::Each { matches.next() } else { None };
            // Writing to a string does not fail.
            let _ = write!(out, "{}", one.map_or(step, |one| &one.step));
        }
        match out.strip_prefix('.') {
            Some(out) => out.to_owned(),
            None if out.is_empty() => "$".to_owned(),
            None => out,
        }
    }
}

/// Calls `each` with every value that is there behind `steps`, and what each `[*]` stood for.
pub(super) fn walk<'a>(
    steps: &[Step],
    value: Json<'a>,
    matches: &mut Vec<Match<'a>>,
    each: &mut impl FnMut(Json<'a>, &[Match<'a>]) -> Result<(), String>,
) -> Result<(), String> {
    let Some((step, rest)) = steps.split_first() else { return each(value, matches) };
    if *step != Step::Each {
        return down(value, step).map_or(Ok(()), |value| walk(rest, value, matches, each));
    }
    let mut visit = |step, value| {
        matches.push(Match { step, value });
        let walked = walk(rest, value, matches, each);
        matches.pop();
        walked
    };
    match value.value() {
        Value::Array(all) => {
            all.enumerate().try_for_each(|(at, value)| visit(Step::Index(at), value))
        }
        Value::Object(all) => {
            all.members().try_for_each(|(key, value)| visit(Step::Key(key.to_owned()), value))
        }
        _ => Ok(()),
    }
}

fn down<'a>(value: Json<'a>, step: &Step) -> Option<Json<'a>> {
    match step {
        Step::Key(key) => value.get(key),
        Step::Index(index) => value.as_array()?.nth(*index),
        Step::Each => None,
    }
}

/// The value behind `steps`, none of which is `[*]`.
pub(super) fn follow<'a>(value: Json<'a>, steps: &[Step]) -> Option<Json<'a>> {
    steps.iter().try_fold(value, down)
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Key(key) if key.contains(['.', '[', ']', '*']) || key.is_empty() => {
                write!(f, "[\"{key}\"]")
            }
            Step::Key(key) => write!(f, ".{key}"),
            Step::Index(index) => write!(f, "[{index}]"),
            Step::Each => write!(f, "[*]"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_read_or_refused() {
        let key = |name: &str| Step::Key(name.to_owned());
        for (text, steps) in [
            ("", vec![]),
            ("$", vec![]),
            ("a", vec![key("a")]),
            ("$.a.b", vec![key("a"), key("b")]),
            ("nodes[*].cpu", vec![key("nodes"), Step::Each, key("cpu")]),
            ("[2][\"a.b\"].c", vec![Step::Index(2), key("a.b"), key("c")]),
            ("peers.*.rtt", vec![key("peers"), Step::Each, key("rtt")]),
        ] {
            assert_eq!(Path::parse(text), Ok(Path(steps)), "{text}");
        }
        for (text, said) in [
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
            assert!(error.contains(said), "{text}: {error}");
        }
    }
}
