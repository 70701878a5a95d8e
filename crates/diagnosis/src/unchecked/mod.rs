//! What is missing to tell whether clients are served. A rule that lacks its input never proves health.

mod ceased;
pub(crate) mod groups;
pub(crate) mod late;
pub(crate) mod routes;

use super::Run;
use super::roster::Roster;
use tachometer_query::QueryError;

/// Returns what cannot be checked, each with the call, the series or the setting that would show it.
/// `late` is the [sentence](late::sentence) about late samples.
pub(super) fn all(
    roster: &Roster,
    latency: f64,
    late: Option<String>,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::from_iter(roster.ambiguity.clone());
    sentences.extend(groups::missing(0, run)?);
    if routes::has_services(run)? {
        sentences.extend(routes::unchecked(run)?);
        sentences.extend(routes::unvisited(&roster.roles.nodes(), run)?);
    }
    sentences.extend(groups::unchecked(roster, latency, run)?);
    sentences.extend(late);
    Ok(sentences)
}

/// Returns the sentence for a `gap` that `count` services of one kind have, unless there are none.
fn in_services(count: usize, service: &str, gap: &str) -> Option<String> {
    match count {
        0 => None,
        1 => Some(format!("In 1 {service}, {gap}")),
        _ => Some(format!("In {count} {service}s, {gap}")),
    }
}
