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

/// Alerts that never fire or queries that have no data, each with the reason.
type Silent = &'static [(&'static str, &'static str)];

async fn until(what: &str, mut look: impl AsyncFnMut() -> Result<(), String>) {
    let began = Instant::now();
    while let Err(seen) = look().await {
        assert!(began.elapsed() < TIMEOUT, "timed out waiting until {what}: {seen}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// The alerts that have fired since the server began.
fn fired(server: SocketAddr) -> BTreeSet<String> {
    let query = "count by (alertname) (max_over_time(ALERTS{alertstate=\"firing\"}[15m]))";
    let found = results(server, query).unwrap_or_default();
    found.iter().filter_map(|one| Some(one["metric"]["alertname"].as_str()?.to_owned())).collect()
}

/// Waits until all of `alerts` have fired.
async fn fire(server: SocketAddr, alerts: &[&str]) {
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
async fn absence_fires(server: SocketAddr, alert: &str) {
    let query = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
    until(&format!("{alert} fires"), async || match results(server, &query) {
        Ok(found) if !found.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

/// Waits until every panel query of `bundles` has returned data, except those that mention a metric
/// in `silent`.
async fn panels_return_data(server: SocketAddr, bundles: &[Bundle], silent: Silent) {
    let dashboards: Vec<Value> =
        generate::grafana(bundles).iter().map(Dashboard::to_json).collect();
    let mut open = Open::of(&dashboards, WINDOW);
    assert!(open.len() > 60, "{} queries", open.len());
    let names: Vec<&str> = silent.iter().map(|(name, _)| *name).collect();
    let wanted = open.with(&names);
    for (name, reason) in silent {
        assert!(wanted.iter().any(|query| query.contains(name)), "{name} is on no panel: {reason}");
    }
    until("every panel has data", async || match open.ask(server) {
        left if *left == wanted => Ok(()),
        left => {
            let [nothing, something] = [left.difference(&wanted), wanted.difference(left)]
                .map(|queries| queries.cloned().collect::<Vec<_>>());
            Err(format!("nothing comes of {nothing:#?}; and listed as silent are {something:#?}"))
        }
    })
    .await;
}

/// Asserts that every alert of `bundles` has fired, except those in `silent`. Stale data alerts are
/// ignored: Prometheus ends the series of an unresponsive target, so they only fire if the whole
/// machine pauses.
fn all_but_silent_fired(server: SocketAddr, bundles: &[Bundle], silent: Silent) {
    let is_checked = |name: &String| !name.ends_with("DataStale");
    let fired = fired(server);
    let alerts: BTreeSet<String> =
        bundles.iter().flat_map(Bundle::alerts).map(|alert| alert.name.to_owned()).collect();
    let silent: BTreeSet<String> = silent.iter().map(|(name, _)| (*name).to_owned()).collect();
    let never = alerts.difference(&fired).filter(|name| is_checked(name));
    let never: BTreeSet<String> = never.cloned().collect();
    assert_eq!(never, silent, "never fired, and listed as such");
}
