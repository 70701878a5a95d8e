//! The PromQL function `info`, which adds the labels of info metrics such as `target_info` to the
//! series of the same target. A target is identified by its `instance` and `job` labels.

use crate::ast::{Node, Selector};
use crate::error::{QueryError, Result};
use crate::eval::Evaluator;
use crate::labels::{Labels, METRIC_NAME};
use crate::matcher::{MatchOp, Matcher};
use crate::select::SampleField;
use crate::value::{Point, Points, Sample, StepSeries, sort_points};
use std::collections::HashMap;

/// The labels that identify a target.
const IDENTIFYING_LABELS: [&str; 2] = ["instance", "job"];

/// The info metric that is used if the second argument does not name one.
const DEFAULT_INFO_METRIC: &str = "target_info";

/// Evaluates `info`. The optional second argument selects the info metrics and the labels to add.
pub(crate) fn info(evaluator: &mut Evaluator<'_>, args: &[Node]) -> Result<Vec<StepSeries>> {
    let base = evaluator.vector(&args[0])?;
    let (name_matchers, label_matchers) = match args.get(1).map(Node::unwrap_parens) {
        Some(Node::Selector(selector)) if !selector.or_matchers.is_empty() => {
            let reason =
                "the second argument of info() cannot contain `or`; use a regular expression";
            return Err(QueryError::invalid(reason));
        }
        Some(Node::Selector(selector)) => {
            selector.matchers.iter().cloned().partition(|matcher| matcher.name() == METRIC_NAME)
        }
        Some(_) => {
            let reason = "the second argument of info() must be label matchers in braces, such as {data=~\".+\"}";
            return Err(QueryError::invalid(reason));
        }
        None => (Vec::new(), Vec::new()),
    };
    let name_matchers = complete_name_matchers(name_matchers)?;
    let is_info = |labels: &Labels| name_matchers.iter().all(|matcher| matcher.matches(labels));
    let matchers = name_matchers.iter().chain(&label_matchers).cloned().collect();
    let selector = Selector { matchers, ..Selector::default() };
    let infos = load_infos(evaluator, &selector)?;

    let mut vector: HashMap<Labels, Points> = HashMap::new();
    for series in base {
        // A series of a selected info metric is passed through unchanged.
        let is_info_series = is_info(&series.labels);
        for point in series.points {
            evaluator.count_work(1)?;
            let labels = if is_info_series {
                Some(series.labels.clone())
            } else {
                let found = infos.get(&(point.step, target(&series.labels)));
                with_info_labels(&series.labels, found.map_or(&[], Vec::as_slice), &label_matchers)?
            };
            let Some(labels) = labels else { continue };
            let points = vector.entry(labels).or_default();
            evaluator.push_point(points, point.step as usize, point.value)?;
        }
    }

    let mut vector: Vec<_> =
        vector.into_iter().map(|(labels, points)| StepSeries { labels, points }).collect();
    vector.sort_by(|a, b| a.labels.cmp(&b.labels));
    for series in &mut vector {
        sort_points(&mut series.points)?;
    }
    Ok(vector)
}

/// Adds a default to the matchers on the info metric's name. If there are no matchers, the name
/// must be [`DEFAULT_INFO_METRIC`]. If all matchers are negative (`!=` or `!~`), the name must also
/// end in `_info`.
fn complete_name_matchers(mut name_matchers: Vec<Matcher>) -> Result<Vec<Matcher>> {
    let is_positive = |matcher: &Matcher| matches!(matcher.op(), MatchOp::Equal | MatchOp::Regex);
    if name_matchers.is_empty() {
        name_matchers.push(Matcher::new(METRIC_NAME, MatchOp::Equal, DEFAULT_INFO_METRIC)?);
    } else if !name_matchers.iter().any(is_positive) {
        name_matchers.push(Matcher::new(METRIC_NAME, MatchOp::Regex, ".+_info")?);
    }
    Ok(name_matchers)
}

/// Returns the values of the labels that identify the target of a series.
fn target(labels: &Labels) -> [String; 2] {
    IDENTIFYING_LABELS.map(|name| labels.get(name).unwrap_or_default().to_owned())
}

/// For each step and target, the labels of the newest series of each info metric, and the time of
/// that series' sample in seconds.
type Infos = HashMap<(u32, [String; 2]), Vec<(Labels, f64)>>;

fn load_infos(evaluator: &mut Evaluator<'_>, selector: &Selector) -> Result<Infos> {
    let values = evaluator.instant_selector(selector, SampleField::Value)?;
    let is_float = |point: &Point| point.value.as_float().is_some();
    if !values.iter().flat_map(|series| &series.points).all(is_float) {
        return Err(QueryError::execution(
            "an info metric must have float samples, not histograms",
        ));
    }

    let mut infos = Infos::new();
    let timestamps = evaluator.instant_selector(selector, SampleField::Timestamp)?;
    for StepSeries { labels, points } in timestamps {
        let target = target(&labels);
        for Point { step, value } in points {
            let Sample::Float(time) = value else { continue };
            evaluator.request.charge(labels.bytes())?;
            let newest = infos.entry((step, target.clone())).or_default();
            match newest.iter_mut().find(|(other, _)| other.metric() == labels.metric()) {
                Some((other, other_time)) if *other_time == time => {
                    let reason =
                        format!("found duplicate series for info metric: {other}, {labels}");
                    return Err(QueryError::execution(reason));
                }
                Some(other) if other.1 < time => *other = (labels.clone(), time),
                Some(_) => {}
                None => newest.push((labels.clone(), time)),
            }
        }
    }
    Ok(infos)
}

/// Returns `labels` extended by the labels of `infos`. If there are `label_matchers`, only the
/// labels that they name are added. Existing labels are not replaced. Returns `None` if there is no
/// info series, but a matcher requires a non-empty value.
fn with_info_labels(
    labels: &Labels,
    infos: &[(Labels, f64)],
    label_matchers: &[Matcher],
) -> Result<Option<Labels>> {
    if infos.is_empty() && !label_matchers.iter().all(|matcher| matcher.matches_value("")) {
        return Ok(None);
    }
    let mut added: Vec<(&str, &str)> = Vec::new();
    for (info, _) in infos {
        for (name, value) in info.iter().filter(|(name, _)| *name != METRIC_NAME) {
            let is_selected = label_matchers.is_empty()
                || label_matchers.iter().any(|matcher| matcher.name() == name);
            if !is_selected || labels.get(name).is_some() {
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
