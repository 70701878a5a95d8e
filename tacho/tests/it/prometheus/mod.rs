//! Prometheus scrapes real clusters and evaluates their rules. Every panel's queries must return
//! data, and every alert must fire on an injected fault. Exceptions are listed with a reason, and
//! an outdated list fails the test.

mod generated;
mod hotstuff;
mod raft;
mod server;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use tachometer::declare::Bundle;
use tachometer::generate::{self, Dashboard};
use test_support::prometheus::panels::{PendingQueries, instant_query};

/// The timeout for waiting on a condition, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The rate window, which spans several scrape intervals of the Prometheus in [`server`].
const WINDOW: &str = "10s";

/// Pairs of a name and a reason, for the alerts that are expected never to fire or the metrics that
/// are expected to have no data. The functions below call such alerts and metrics "silent".
type Exceptions = &'static [(&'static str, &'static str)];

/// Polls `probe` until it returns `Ok`. An `Err` describes the current state, for the message of a
/// timeout.
async fn until(what: &str, mut probe: impl AsyncFnMut() -> Result<(), String>) {
    let started_at = Instant::now();
    while let Err(state) = probe().await {
        assert!(started_at.elapsed() < TIMEOUT, "timed out waiting until {what}: {state}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// The alerts that have fired since the server started.
fn fired(server: SocketAddr) -> BTreeSet<String> {
    let query = "count by (alertname) (max_over_time(ALERTS{alertstate=\"firing\"}[15m]))";
    let found = instant_query(server, query).unwrap_or_default();
    found
        .iter()
        .filter_map(|series| Some(series["metric"]["alertname"].as_str()?.to_owned()))
        .collect()
}

/// Waits until all of `alerts` have fired.
async fn wait_for_alerts(server: SocketAddr, alerts: &[&str]) {
    let started_at = Instant::now();
    until(&format!("{alerts:?} fire"), async || {
        let fired = fired(server);
        if alerts.iter().all(|alert| fired.contains(*alert)) {
            Ok(())
        } else {
            Err(format!("{fired:?} fired"))
        }
    })
    .await;
    // This shows where the time went if the test fails or runs with `--nocapture`.
    println!("{alerts:?} fired after {:.1} s", started_at.elapsed().as_secs_f64());
}

/// Waits until an alert about absent data is firing now. An earlier firing would prove nothing,
/// because such an alert may also fire before the first scrape.
async fn wait_for_absence_alert(server: SocketAddr, alert: &str) {
    let query = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
    until(&format!("{alert} fires"), async || match instant_query(server, &query) {
        Ok(found) if !found.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

/// Waits until every panel query of `bundles` has returned data, except those that mention a metric
/// in `silent`.
async fn wait_for_panel_data(server: SocketAddr, bundles: &[Bundle], silent: Exceptions) {
    let dashboards: Vec<Value> =
        generate::grafana(bundles).iter().map(Dashboard::to_json).collect();
    // The queries that have not returned data yet.
    let mut pending = PendingQueries::from_dashboards(&dashboards, WINDOW);
    assert!(pending.len() > 60, "{} queries", pending.len());
    let names: Vec<&str> = silent.iter().map(|(name, _)| *name).collect();
    let silent_queries = pending.containing(&names);
    for (name, reason) in silent {
        let is_on_a_panel = silent_queries.iter().any(|query| query.contains(name));
        assert!(is_on_a_panel, "{name} is on no panel: {reason}");
    }
    until("every panel has data", async || match pending.poll(server) {
        remaining if *remaining == silent_queries => Ok(()),
        remaining => {
            let [without_data, with_data] =
                [remaining.difference(&silent_queries), silent_queries.difference(remaining)]
                    .map(|queries| queries.cloned().collect::<Vec<_>>());
            Err(format!("no data: {without_data:#?}; unexpected data: {with_data:#?}"))
        }
    })
    .await;
}

/// Asserts that every alert of `bundles` has fired, except those in `silent`.
///
/// Alerts about stale data are ignored. Prometheus ends the series of an unresponsive target, so
/// these alerts fire only if the whole machine pauses.
fn assert_alerts_fired(server: SocketAddr, bundles: &[Bundle], silent: Exceptions) {
    let is_checked = |name: &String| !name.ends_with("DataStale");
    let fired = fired(server);
    let alerts: BTreeSet<String> =
        bundles.iter().flat_map(Bundle::alerts).map(|alert| alert.name.to_owned()).collect();
    let silent: BTreeSet<String> = silent.iter().map(|(name, _)| (*name).to_owned()).collect();
    let unfired = alerts.difference(&fired).filter(|name| is_checked(name));
    let unfired: BTreeSet<String> = unfired.cloned().collect();
    assert_eq!(unfired, silent, "the alerts that never fired must be those listed as silent");
}
