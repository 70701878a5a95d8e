//! `/api/v1/groups`: the rows of this process's Raft groups that share their series.

use super::parameters::limit;
use super::serialize::to_json;
use super::{Api, ApiError, Form, JsonResult, excerpt, warn_if_truncated};
use crate::json::{Value, list, map, object};
use tachometer_catalogue::raft::rows::group_directory;
use tachometer_catalogue::raft::rows::{Follower, Row, STATES, Search, TROUBLES};

/// The number of rows to list if there is no `limit` parameter.
const DEFAULT_LIMIT: usize = 100;
/// The most rows in one response, whatever its `limit`.
const MAX_LIMIT: usize = 10_000;
const PARAMETERS: [&str; 4] = ["group", "name", "condition", "limit"];

impl Api {
    pub(super) fn groups(&self, form: &Form) -> JsonResult {
        let search = parse_search(form)?;
        let Some(registry) = self.engine.registry() else {
            let reason = "the metrics engine of this process was stopped";
            return Err(ApiError::new("unavailable", reason));
        };
        let found = group_directory(&registry).find(search);
        warn_if_truncated(found.matches, search.limit);
        let rows = list(found.rows.iter().map(row_json));
        to_json(object! { "total": found.total, "matches": found.matches, "rows": rows })
    }
}

fn parse_search(form: &Form) -> Result<Search<'_>, ApiError> {
    // A filter that is ignored would return rows that were not asked for.
    for (name, _) in form.pairs() {
        if !PARAMETERS.contains(&name) {
            let (name, known) = (excerpt(name), PARAMETERS.join(", "));
            return Err(ApiError::bad_data(format!("unknown parameter {name}; use {known}")));
        }
        if form.all(name).count() > 1 {
            return Err(ApiError::parameter(name, "it can be given only once"));
        }
    }

    let known = [&["all", "troubled"][..], &TROUBLES, &STATES].concat();
    let condition = form.first("condition").unwrap_or("all");
    if !known.contains(&condition) {
        let reason = format!("{} is not one of {}", excerpt(condition), known.join(", "));
        return Err(ApiError::parameter("condition", reason));
    }
    let limit = if form.first("limit").is_some() { limit(form)? } else { DEFAULT_LIMIT };
    let (whole, part) = (form.first("group"), form.first("name"));
    if whole.is_some() && part.is_some() {
        let reason = "give either group, for a whole name, or name, for a part of one";
        return Err(ApiError::parameter("group", reason));
    }
    Ok(Search {
        name: whole.or(part).unwrap_or_default(),
        is_exact: whole.is_some(),
        condition: (condition != "all").then_some(condition),
        limit: limit.min(MAX_LIMIT),
    })
}

fn row_json(row: &Row) -> impl Value {
    object! {
        "group": row.group.as_str(),
        "labels": map(row.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))),
        "node": row.node.as_deref(),
        "role": row.role,
        "term": row.term,
        "leader": row.leader.as_deref(),
        "last_index": row.last_index,
        "commit_index": row.commit_index,
        "last_applied": row.last_applied,
        "conditions": list(row.conditions.iter().copied()),
        "followers": list(row.followers.iter().map(follower_json)),
    }
}

fn follower_json(follower: &Follower) -> impl Value {
    object! {
        "node": follower.node.as_str(),
        "matched_index": follower.matched_index,
        "silence": follower.silence,
    }
}
