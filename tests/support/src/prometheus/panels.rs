//! Runs the panel queries of generated dashboards against a real Prometheus.

use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

/// Returns a dashboard's queries as Grafana would send them, with default variables and rates over
/// `window`.
pub fn queries(dashboard: &Value, window: &str) -> Vec<String> {
    let rows = dashboard["panels"].as_array().expect("rows");
    // A top-level panel can be a row that contains further panels.
    let nested_panels = rows.iter().filter_map(|row| row["panels"].as_array()).flatten();
    let targets =
        rows.iter().chain(nested_panels).filter_map(|panel| panel["targets"].as_array()).flatten();
    let expressions = targets.map(|target| target["expr"].as_str().expect("an expression"));
    let expanded = expressions.map(|text| {
        text.replace("$__rate_interval", window).replace("$instance", ".*").replace("$group", ".*")
    });
    expanded.collect()
}

/// Sends a GET request and parses the response as JSON.
pub fn get_json(address: SocketAddr, path: &str) -> Option<Value> {
    let mut stream = TcpStream::connect(address).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()
}

/// Returns the series of an instant query.
pub fn instant_query(address: SocketAddr, query: &str) -> Result<Vec<Value>, String> {
    let encoded = crate::servers::percent_encoded(query);
    let mut response =
        get_json(address, &format!("/api/v1/query?query={encoded}")).ok_or("no response")?;
    match response["data"]["result"].take() {
        Value::Array(series) => Ok(series),
        _ => Err(response.to_string()),
    }
}

/// The dashboard queries that have not returned data yet.
pub struct PendingQueries(BTreeSet<String>);

impl PendingQueries {
    /// Collects all queries of `dashboards`, with rates over `window`.
    pub fn from_dashboards<'a>(
        dashboards: impl IntoIterator<Item = &'a Value>,
        window: &str,
    ) -> PendingQueries {
        PendingQueries(
            dashboards.into_iter().flat_map(|dashboard| queries(dashboard, window)).collect(),
        )
    }

    /// Returns the number of remaining queries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the remaining queries that contain any of `texts`.
    pub fn containing(&self, texts: &[&str]) -> BTreeSet<String> {
        let contains_any = |query: &&String| texts.iter().any(|text| query.contains(text));
        self.0.iter().filter(contains_any).cloned().collect()
    }

    /// Runs the remaining queries, removes each query that returns data, and returns the rest.
    /// Panics if Prometheus rejects a query.
    pub fn poll(&mut self, address: SocketAddr) -> &BTreeSet<String> {
        self.0.retain(|query| match instant_query(address, query) {
            Ok(series) => series.is_empty(),
            Err(error) if error == "no response" => true,
            Err(error) => panic!("{query}: {error}"),
        });
        &self.0
    }
}
