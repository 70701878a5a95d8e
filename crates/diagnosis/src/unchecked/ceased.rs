//! Requests that have ceased. Either the clients have left or they cannot get through, and only a canary can tell.

use crate::{Run, Samples};
use tachometer_query::{Labels, QueryError};

pub(super) const ADD_CANARY: &str = "no node can tell whether its clients get through. To make that a page, add a canary: \
                          a section [canary.NAME] in the configuration.";

/// The requests within an hour after which a minute without any is worth a mention.
const STEADY_REQUESTS: u32 = 100;

/// Some requests of each service.
pub(super) struct Traffic {
    /// Selects their counters.
    pub counters: String,
    /// The labels to sum over.
    pub without: String,
}

impl Traffic {
    fn within(&self, window: &str) -> String {
        format!("sum without ({}) (increase({}[{window}]))", self.without, self.counters)
    }

    /// Returns the PromQL for those of the last minute. With rare scrapes, that has too few samples.
    pub fn lately(&self) -> String {
        format!("({} or {})", self.within("1m"), self.within("4m"))
    }

    /// Returns the PromQL for the services that have none of these requests now, but had many `earlier` ones.
    pub fn has_ceased(&self, earlier: &Traffic) -> String {
        format!("{} == 0 and {} > {STEADY_REQUESTS}", self.lately(), earlier.within("1h"))
    }
}

/// Returns how many of the `services` have no canary.
pub(super) fn without_canary(
    mut services: Samples,
    nodes: &str,
    run: Run<'_>,
) -> Result<usize, QueryError> {
    if !services.is_empty() {
        let canaries = run(&format!(
            "group without (canary, result, job, {nodes}) (canary_requests_total{{canary!=\"\"}})"
        ))?;
        services.retain(|(service, _)| !canaries.iter().any(|(canary, _)| covers(canary, service)));
    }
    Ok(services.len())
}

/// Whether no label of a canary says that it is for another group.
fn covers(canary: &Labels, group: &Labels) -> bool {
    canary.iter().all(|(name, value)| group.get(name).is_none_or(|own| own == value))
}
