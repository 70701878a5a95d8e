//! Ready-made metric bundles for consensus engines (Raft and HotStuff-2) and related systems: event
//! stores, mixnets, machines and processes. Applications use this crate as `tachometer::catalogue`.
//!
//! A bundle is a struct of metric handles that is independent of the library being instrumented.
//! Dashboard panels, alerts and documentation are generated from the bundle's declaration (see
//! [`declare`](tachometer_engine::declare)).
//!
//! The functions in this crate are `#[inline]`, so they are compiled in the calling crate and an
//! application pays only for the bundles that it uses.

#![warn(missing_docs)]

pub mod canary;
#[doc(hidden)]
pub mod charts;
#[doc(hidden)]
pub mod continuity;
pub mod deployment;
pub mod event_store;
pub mod fleet;
pub mod hotstuff2;
pub mod http;
#[doc(hidden)]
pub mod labels;
#[doc(hidden)]
pub mod meaning;
pub mod mixnet;
pub mod node;
pub mod process;
#[doc(hidden)]
pub mod pushgateway;
pub mod raft;
#[doc(hidden)]
pub mod served;
pub mod system;
#[doc(hidden)]
pub mod thresholds;
#[doc(hidden)]
pub mod unbundled;

use tachometer_engine::declare::Bundle;

/// Returns the declarations of all bundles, each with its default prefix.
///
/// ```
/// let raft = &tachometer::catalogue::declarations()[0];
/// assert_eq!((raft.title(), raft.prefix()), ("Raft", "raft_"));
/// ```
#[inline]
pub fn declarations() -> Vec<Bundle> {
    let mut all = raft::counts::raft_group_bundles();
    all.push(raft::RaftGroupsMetrics::declaration());
    all.extend(hotstuff2::HotStuffMetrics::declarations());
    all.extend([
        hotstuff2::ParticipationMetrics::declaration(),
        event_store::EventStoreMetrics::declaration(),
        event_store::ControlPlaneMetrics::declaration(),
        node::NodeMetrics::declaration(),
        deployment::DeploymentMetrics::declaration(),
        mixnet::MixnetMetrics::declaration(),
        system::SystemMetrics::declaration(),
        process::ProcessMetrics::declaration(),
        process::StarvationMetrics::declaration(),
        fleet::FleetMetrics::declaration(),
        canary::CanaryMetrics::declaration(),
        http::HttpMetrics::declaration(),
        event_store::RouteMetrics::declaration(),
        event_store::EventStoreConditionMetrics::declaration(),
    ]);
    all
}

/// Returns PromQL for a per-series quantile of a histogram over `window`. The left side of the `or`
/// matches in-process and native histograms, and the right side matches classic histograms that
/// were scraped as text. `histogram` may end with label matchers.
fn quantile_query(quantile: &str, histogram: &str, window: &str) -> String {
    let (name, matchers) = histogram.split_at(histogram.find('{').unwrap_or(histogram.len()));
    format!(
        "histogram_quantile({quantile}, rate({histogram}[{window}])) \
         or histogram_quantile({quantile}, rate({name}_bucket{matchers}[{window}]))"
    )
}
