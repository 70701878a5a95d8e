//! Real clusters that a real Prometheus scrapes, and whose rules it evaluates: every query of every panel returns data, and every
//! alert fires on an injected fault. What does neither is listed by name, with the reason, and a list that is
//! wrong fails.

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

/// How long anything that a test waits for may take on a machine that does much else.
const LIMIT: Duration = Duration::from_secs(120);

/// The window of rates, as the server's scrapes have it: see [`server`].
const WINDOW: &str = "10s";

/// Alerts or queries that nothing makes speak, each with the reason.
type Silent = &'static [(&'static str, &'static str)];

async fn until(what: &str, mut look: impl AsyncFnMut() -> Result<(), String>) {
    let began = Instant::now();
    while let Err(seen) = look().await {
        assert!(began.elapsed() < LIMIT, "waited in vain until {what}: {seen}");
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
        match alerts.iter().all(|alert| fired.contains(*alert)) {
            true => Ok(()),
            false => Err(format!("{fired:?} fired")),
        }
    })
    .await;
    // Shown when the test fails, or is not captured: where its time goes.
    println!("{alerts:?} fired after {:.1} s", began.elapsed().as_secs_f64());
}

/// Waits until an alert that there are no samples fires, now that there are none. It may have before there were any.
async fn absence_fires(server: SocketAddr, alert: &str) {
    let query = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
    until(&format!("{alert} fires"), async || match results(server, &query) {
        Ok(found) if !found.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

/// Waits until all queries of all panels of `bundles` have given something, but for those that hold one of `silent`.
async fn panels_return_data(server: SocketAddr, bundles: &[Bundle], silent: Silent) {
    let dashboards: Vec<Value> =
        generate::grafana(bundles).iter().map(Dashboard::to_json).collect();
    let mut open = Open::of(&dashboards, WINDOW);
    assert!(open.len() > 60, "{} queries", open.len());
    let names: Vec<&str> = silent.iter().map(|(name, _)| *name).collect();
    let wanted = open.with(&names);
    for (name, why) in silent {
        assert!(wanted.iter().any(|query| query.contains(name)), "{name} is on no panel: {why}");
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

/// Every alert of `bundles` has fired, but for those of `silent`. Whether one about stale data has is not looked at: a server that
/// scrapes ends the series of whoever does not answer, so that none is stale, unless the whole machine stood still, server and all.
fn all_but_silent_fired(server: SocketAddr, bundles: &[Bundle], silent: Silent) {
    let is_looked_at = |name: &String| !name.ends_with("DataStale");
    let fired = fired(server);
    let alerts: BTreeSet<String> =
        bundles.iter().flat_map(Bundle::alerts).map(|alert| alert.name.to_owned()).collect();
    let silent: BTreeSet<String> = silent.iter().map(|(name, _)| (*name).to_owned()).collect();
    let never = alerts.difference(&fired).filter(|name| is_looked_at(name));
    let never: BTreeSet<String> = never.cloned().collect();
    assert_eq!(never, silent, "never fired, and listed as such");
}
