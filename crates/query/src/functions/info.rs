//! `info`: gives series the labels of info metrics about the same target, such as `target_info`.

use super::super::error::{QueryError, Result};
use super::super::eval::Evaluation;
use super::super::labels::{Labels, METRIC_NAME};
use super::super::matcher::{MatchOp, Matcher};
use super::super::plan::{Node, Selector};
use super::super::value::{Line, Point, Points, Sample, assemble};
use std::collections::HashMap;

/// The labels that say which target a series is of.
const TARGET: [&str; 2] = ["instance", "job"];

/// What is asked for where the second argument names no metric.
const USUAL: &str = "target_info";

pub(crate) fn info(evaluation: &mut Evaluation<'_>, args: &[Node]) -> Result<Vec<Line>> {
    let base = evaluation.vector(&args[0])?;
    let (names, data) = match args.get(1).map(Node::bare) {
        Some(Node::Selector(selector)) => {
            let all = selector.matchers.iter().cloned();
            all.partition(|matcher| matcher.name() == METRIC_NAME)
        }
        Some(_) => {
            let reason = "the second argument of info() must be label matchers in braces, such as {data=~\".+\"}";
            return Err(QueryError::invalid(reason));
        }
        None => (Vec::new(), Vec::new()),
    };
    let names = named(names)?;
    let is_info = |labels: &Labels| names.iter().all(|matcher| matcher.matches(labels));
    let matchers = names.iter().chain(&data).cloned().collect();
    let selector = Selector { matchers, ..Selector::default() };
    let infos = infos_at(evaluation, &selector)?;
    let mut lines: HashMap<Labels, Points> = HashMap::new();
    for line in base {
        let is_info = is_info(&line.labels);
        for point in line.points {
            evaluation.worked(1)?;
            let labels = match is_info {
                true => Some(line.labels.clone()),
                false => {
                    let found = infos.get(&(point.step, target(&line.labels)));
                    enriched(&line.labels, found.map_or(&[], Vec::as_slice), &data)?
                }
            };
            let Some(labels) = labels else { continue };
            evaluation.push(lines.entry(labels).or_default(), point.step as usize, point.value)?;
        }
    }
    let mut lines: Vec<_> =
        lines.into_iter().map(|(labels, points)| Line { labels, points }).collect();
    lines.sort_by(|a, b| a.labels.cmp(&b.labels));
    lines.iter_mut().for_each(|line| line.points.sort_by_key(|point| point.step));
    if lines.iter().any(|line| line.points.windows(2).any(|pair| pair[0].step == pair[1].step)) {
        return Err(super::super::value::same_labels());
    }
    assemble(lines)
}

/// The conditions on an info metric's name: what only excludes some leaves all others that end as such do.
fn named(mut names: Vec<Matcher>) -> Result<Vec<Matcher>> {
    let says_which = |matcher: &Matcher| matches!(matcher.op(), MatchOp::Equal | MatchOp::Regex);
    if names.is_empty() {
        names.push(Matcher::new(METRIC_NAME, MatchOp::Equal, USUAL)?);
    } else if !names.iter().any(says_which) {
        names.push(Matcher::new(METRIC_NAME, MatchOp::Regex, ".+_info")?);
    }
    Ok(names)
}

fn target(labels: &Labels) -> [String; 2] {
    TARGET.map(|name| labels.get(name).unwrap_or_default().to_owned())
}

/// The info series of each target at each step: of each metric the newest.
type Infos = HashMap<(u32, [String; 2]), Vec<(Labels, f64)>>;

fn infos_at(evaluation: &mut Evaluation<'_>, selector: &Selector) -> Result<Infos> {
    let values = evaluation.instant(selector, false)?;
    let is_number = |point: &Point| point.value.as_float().is_some();
    if !values.iter().flat_map(|line| &line.points).all(is_number) {
        return Err(QueryError::execution(
            "an info metric must have float samples, not histograms",
        ));
    }
    let mut infos = Infos::new();
    for Line { labels, points } in evaluation.instant(selector, true)? {
        let target = target(&labels);
        for Point { step, value } in points {
            let Sample::Float(time) = value else { continue };
            evaluation.request.take(labels.bytes())?;
            let others = infos.entry((step, target.clone())).or_default();
            match others.iter_mut().find(|(other, _)| other.metric() == labels.metric()) {
                Some((other, at)) if *at == time => {
                    let reason =
                        format!("found duplicate series for info metric: {other}, {labels}");
                    return Err(QueryError::execution(reason));
                }
                Some(other) if other.1 < time => *other = (labels.clone(), time),
                Some(_) => {}
                None => others.push((labels.clone(), time)),
            }
        }
    }
    Ok(infos)
}

/// The labels with those of info series, as far as `data` asks for them; `None` if one must be there that is not.
fn enriched(labels: &Labels, infos: &[(Labels, f64)], data: &[Matcher]) -> Result<Option<Labels>> {
    if infos.is_empty() && !data.iter().all(|matcher| matcher.matches_value("")) {
        return Ok(None);
    }
    let mut added: Vec<(&str, &str)> = Vec::new();
    for (info, _) in infos {
        for (name, value) in info.iter().filter(|(name, _)| *name != METRIC_NAME) {
            let is_asked = data.is_empty() || data.iter().any(|matcher| matcher.name() == name);
            if !is_asked || labels.get(name).is_some() {
                continue;
            }
            match added.iter().find(|(other, _)| *other == name) {
                Some((_, other)) if *other != value => {
                    return Err(QueryError::execution(format!("conflicting label: {name}")));
                }
                Some(_) => {}
                None => added.push((name, value)),
            }
        }
    }
    Ok(Some(Labels::new(labels.iter().chain(added))))
}
