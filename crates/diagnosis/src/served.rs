//! Are a group's clients served? The bundles share the [rule](tachometer_catalogue::served) that
//! decides it.

use crate::evidence::Evidence;
use crate::latency::move_limit;
use crate::{Run, Samples};
use tachometer_catalogue::served::{OUTAGE_SHARE, groups_and_canaries, requests_elsewhere, share};
use tachometer_catalogue::thresholds::{DEFAULT_LATENCY, FAILED_SHARE};
use tachometer_query::syntax::Inspect as _;
use tachometer_query::{Query, QueryError};
use tachometer_support::late::WINDOW_INTERVALS;

/// Returns the share of requests that suffer, for each operation of a group and for each canary, if
/// it is large enough for a page. Unlike the page, this does not wait to see whether it lasts.
pub(crate) fn unserved(evidence: &Evidence, run: Run<'_>) -> Result<Samples, QueryError> {
    let mut lately = suffering_shares(evidence, 15, run)?;
    if !lately.is_empty() {
        let minute = suffering_shares(evidence, 60, run)?;
        lately.retain(|(labels, share)| {
            *share > OUTAGE_SHARE
                || minute.iter().any(|(same, share)| same == labels && *share > FAILED_SHARE)
        });
    }
    Ok(lately)
}

fn suffering_shares(
    evidence: &Evidence,
    seconds: u64,
    run: Run<'_>,
) -> Result<Samples, QueryError> {
    let shortest = u64::from(WINDOW_INTERVALS) * evidence.interval.seconds as u64;
    let seconds = seconds.max(shortest);
    let window = format!("{seconds}s");
    let nodes = evidence.roster.roles.nodes();
    let [groups, canaries] = groups_and_canaries(&window);
    let of_groups = evidence.roster.has_remainder().then(|| requests_elsewhere(&nodes, seconds));
    let mut shares = Vec::new();
    for (requests, elsewhere) in [(groups, of_groups), (canaries, None)] {
        let all = requests.all(elsewhere, &nodes, &window);
        let text = share(&requests.suffering(&nodes, &window), &all);
        shares.extend(run(&expecting(evidence.limits.request, &text)?)?);
    }
    Ok(shares)
}

/// Returns `query` with the default latency limit replaced by `latency`, in the same way as in the
/// alert rules.
pub(crate) fn expecting(latency: f64, query: &str) -> Result<String, QueryError> {
    let mut root = Query::parse(query)?.root().clone();
    move_limit(&mut root, DEFAULT_LATENCY, latency);
    Ok(root.to_string())
}
