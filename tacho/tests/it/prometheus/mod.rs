//! Prometheus scrapes real clusters and evaluates their rules. Every panel's queries must return
//! data, and every alert must fire on an injected fault. Exceptions are listed with a reason, and
//! an outdated list fails the test.

mod hotstuff;
mod raft;
mod server;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use tachometer::declare::Bundle;
use tachometer::generate::{self, Dashboard};
use test_support::prometheus::panels::{Open, results};

/// The timeout for waiting on a condition, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The rate window, which suits the scrape interval of [`server`].
const WINDOW: &str = "10s";

/// The names of alerts that never fire or of metrics that have no data, each with the reason. These
/// are called "silent".
type Exceptions = &'static [(&'static str, &'static str)];

async fn until(what: &str, mut probe: impl AsyncFnMut() -> Result<(), String>) {
    let began = Instant::now();
    while let Err(state) = probe().await {
        assert!(began.elapsed() < TIMEOUT, "timed out waiting until {what}: {state}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// The alerts that have fired since the server started.
fn fired(server: SocketAddr) -> BTreeSet<String> {
    let query = "count by (alertname) (max_over_time(ALERTS{alertstate=\"firing\"}[15m]))";
    let found = results(server, query).unwrap_or_default();
    found.iter().filter_map(|one| Some(one["metric"]["alertname"].as_str()?.to_owned())).collect()
}

/// Waits until all of `alerts` have fired.
async fn wait_for_alerts(server: SocketAddr, alerts: &[&str]) {
    let began = Instant::now();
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
    println!("{alerts:?} fired after {:.1} s", began.elapsed().as_secs_f64());
}

/// Waits until an absence alert is firing now. It may also have fired before the first scrape, so
/// its history proves nothing.
async fn wait_for_absence_alert(server: SocketAddr, alert: &str) {
    let query = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
    until(&format!("{alert} fires"), async || match results(server, &query) {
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
    let mut open = Open::of(&dashboards, WINDOW);
    assert!(open.len() > 60, "{} queries", open.len());
    let names: Vec<&str> = silent.iter().map(|(name, _)| *name).collect();
    let wanted = open.with(&names);
    for (name, reason) in silent {
        assert!(wanted.iter().any(|query| query.contains(name)), "{name} is on no panel: {reason}");
    }
    until("every panel has data", async || match open.poll(server) {
        remaining if *remaining == wanted => Ok(()),
        remaining => {
            let [without_data, with_data] =
                [remaining.difference(&wanted), wanted.difference(remaining)]
                    .map(|queries| queries.cloned().collect::<Vec<_>>());
            Err(format!("no data: {without_data:#?}; unexpected data: {with_data:#?}"))
        }
    })
    .await;
}

/// Asserts that every alert of `bundles` has fired, except those in `silent`. Stale data alerts are
/// ignored: Prometheus ends the series of an unresponsive target, so they only fire if the whole
/// machine pauses.
fn assert_alerts_fired(server: SocketAddr, bundles: &[Bundle], silent: Exceptions) {
    let is_checked = |name: &String| !name.ends_with("DataStale");
    let fired = fired(server);
    let alerts: BTreeSet<String> =
        bundles.iter().flat_map(Bundle::alerts).map(|alert| alert.name.to_owned()).collect();
    let silent: BTreeSet<String> = silent.iter().map(|(name, _)| (*name).to_owned()).collect();
    let never = alerts.difference(&fired).filter(|name| is_checked(name));
    let never: BTreeSet<String> = never.cloned().collect();
    assert_eq!(never, silent, "the alerts that never fired must be those listed as silent");
}
