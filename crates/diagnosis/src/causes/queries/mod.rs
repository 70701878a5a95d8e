//! The PromQL queries that fill in the [`Evidence`]. This file has the expressions that they share.

mod followers;
mod processes;
mod requests;
mod standing;
mod storage;

use super::evidence::{Evidence, Replica};
use crate::Run;
use crate::latency::guarded_comparison;
use tachometer_query::{Labels, QueryError};

/// The ranges over which rates are taken. The first one that holds two samples is used.
const WINDOWS: [&str; 3] = ["15s", "50s", "2m"];
/// The share of the time that operations must fill so that their 99th percentile is more than chance.
pub(crate) const FREQUENT_SHARE: f64 = 0.1;

/// Joins the expressions for each of [`WINDOWS`].
pub(crate) fn recent(expression: impl Fn(&str) -> String) -> String {
    format!("({})", WINDOWS.map(expression).join(" or "))
}

fn rate(counter: &str) -> String {
    recent(|window| format!("rate({counter}[{window}])"))
}

/// Returns a query for the series of `gauge` that exceeded `limit` in one of their last few samples.
fn lately_above(gauge: &str, limit: f64) -> String {
    format!(
        "(max_over_time({gauge}[20s]) > {limit} \
         or max_over_time({gauge}[50s]) > {limit} unless count_over_time({gauge}[20s]) > 2)"
    )
}

/// Returns a query for the growth of a counter within `window`, which `increase` would extrapolate.
fn growth(counter: &str, window: &str) -> String {
    format!("({counter} - min_over_time({counter}[{window}]))")
}

/// Returns a query for a quantile of a native or classic histogram in `range`, such as `[1m]`. `histogram`
/// may end with label matchers.
pub(crate) fn quantile_in(quantile: f64, histogram: &str, range: &str) -> String {
    let (name, matchers) = histogram.split_at(histogram.find('{').unwrap_or(histogram.len()));
    format!(
        "(histogram_quantile({quantile}, rate({histogram}{range})) \
         or histogram_quantile({quantile}, rate({name}_bucket{matchers}{range})))"
    )
}

/// Returns a query for the values of `quantile` that exceed `limit` by a count, not by interpolation.
pub(crate) fn beyond(quantile: &str, limit: f64) -> String {
    match guarded_comparison(quantile, limit) {
        Some(guarded) => format!("({guarded})"),
        None => format!("{quantile} > {limit}"),
    }
}

/// Returns a query for a recent quantile. With `is_earlier`, it is for the window before.
fn quantile_of(quantile: f64, histogram: &str, is_earlier: bool) -> String {
    recent(|window| {
        let offset = if is_earlier { format!(" offset {window}") } else { String::new() };
        quantile_in(quantile, histogram, &format!("[{window}]{offset}"))
    })
}

fn quantile(quantile: f64, histogram: &str) -> String {
    quantile_of(quantile, histogram, false)
}

/// Returns a query for the rate of a histogram's `sum` or `count`.
pub(crate) fn rate_in(part: &str, histogram: &str, window: &str) -> String {
    change_in("rate", part, histogram, window)
}

/// Returns a query that applies `function` to the `sum` or `count` of a native or classic histogram.
fn change_in(function: &str, part: &str, histogram: &str, window: &str) -> String {
    format!(
        "(histogram_{part}({function}({histogram}[{window}])) or {function}({histogram}_{part}[{window}]))"
    )
}

fn rate_of(part: &str, histogram: &str) -> String {
    recent(|window| rate_in(part, histogram, window))
}

/// Returns a query for the share of errors, by peer, among the requests whose `rpc` passes `test`.
fn error_share(test: &str, rate: &str, window: &str) -> String {
    let sum = format!("sum without (rpc, result) ({rate}(raft_rpc_requests_total{{rpc{test}");
    format!("{sum}, result=\"error\"}}[{window}]) > 0) / {sum}}}[{window}]))")
}

impl Evidence {
    /// Calls `set` with each sample of a query and the replica that it comes from.
    pub fn of_replica(
        &mut self,
        run: Run<'_>,
        query: &str,
        set: impl Fn(&mut Replica, &Labels, f64),
    ) -> Result<(), QueryError> {
        for (labels, value) in run(query)? {
            if let Some(replica) = self.replica_mut(&labels) {
                set(replica, &labels, value);
            }
        }
        Ok(())
    }

    pub fn read_replicas(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.read_standing(run)?;
        self.read_storage(run)?;
        self.read_chains(run)?;
        self.read_requests(run)?;
        self.discount_pauses();
        self.read_followers(run)?;
        self.read_counts(run)
    }
}
