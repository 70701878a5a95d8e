//! Clients that put the event store under load. They send requests over real connections, and count
//! them by method, route and response status.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use ureq::http::Request;

/// The minimum number of rounds for each client.
const MIN_ROUNDS: u64 = 100;

pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The labels under which a request should be counted: method, route template and status.
pub type RequestLabels = (&'static str, &'static str, u16);

/// A client and the counts of its requests.
pub struct Client {
    agent: ureq::Agent,
    base_url: String,
    pub counts: BTreeMap<RequestLabels, u64>,
}

impl Client {
    pub fn new(base_url: String) -> Client {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .allow_non_standard_methods(true)
            .timeout_global(Some(Duration::from_secs(30)));
        Client { agent: config.build().into(), base_url, counts: BTreeMap::new() }
    }

    /// Sends a request for `path`, and counts it under the route template `route`. Returns the
    /// status and body of the response.
    pub fn request(
        &mut self,
        method: &'static str,
        route: &'static str,
        path: &str,
        body: &str,
    ) -> Result<(u16, String), Error> {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.base_url));
        let mut response = match method {
            // Send a length even for an empty body. If it were chunked, the server could respond
            // before the body ends and close the connection.
            "POST" => self.agent.run(request.body(body.to_owned())?)?,
            _ => self.agent.run(request.body(())?)?,
        };
        let status = response.status().as_u16();
        let response_body = response.body_mut().read_to_string()?;
        // The server counts a nonstandard method, such as `BREW`, as `other`.
        let method = if method == "BREW" { "other" } else { method };
        *self.counts.entry((method, route, status)).or_default() += 1;
        Ok((status, response_body))
    }

    /// Sends rounds of requests until `end`, and returns their counts. `number` identifies this
    /// client, which writes to an entity of its own.
    pub fn work(
        mut self,
        number: u64,
        end: Instant,
    ) -> Result<BTreeMap<RequestLabels, u64>, Error> {
        const EVENTS: &str = "/api/v1/events";
        let entity = format!("order-{number}");
        let entity_path = |action: &str| format!("/api/v1/entities/{entity}/{action}");
        let total_path = entity_path("total");
        let snapshots_path = entity_path("snapshots");
        self.request(
            "POST",
            "/api/v1/schemas/{subject}",
            "/api/v1/schemas/placed",
            "[\"amount\"]",
        )?;
        for round in 0_u64.. {
            let amount = (round * 37 + number) % 1_000;
            let placed =
                format!("{{\"type\":\"placed\",\"entity\":\"{entity}\",\"amount\":{amount}}}");
            let (_, count) = self.request("POST", EVENTS, EVENTS, &placed)?;
            let shipped = format!("{{\"type\":\"shipped\",\"entity\":\"{entity}\"}}");
            self.request("POST", EVENTS, EVENTS, &shipped)?;
            self.request("GET", "/api/v1/entities/{entity}/total", &total_path, "")?;
            self.request("GET", EVENTS, &format!("{EVENTS}?entity={entity}"), "")?;
            if round % 16 == 0 {
                self.send_rare_requests(round, &entity, &snapshots_path, count.parse::<u64>()?)?;
            }
            // On a slow machine, continue past `end` until every kind of request has been sent.
            if round >= MIN_ROUNDS && Instant::now() >= end {
                break;
            }
        }
        Ok(self.counts)
    }

    /// Sends the less frequent requests, including invalid ones. `event_count` is a number of
    /// events that the store has already reached.
    fn send_rare_requests(
        &mut self,
        round: u64,
        entity: &str,
        snapshots_path: &str,
        event_count: u64,
    ) -> Result<(), Error> {
        const EVENTS: &str = "/api/v1/events";
        const LISTEN: &str = "/api/v1/listen/{from}";
        let without_amount = format!("{{\"type\":\"placed\",\"entity\":\"{entity}\"}}");
        self.request("POST", EVENTS, EVENTS, &without_amount)?;
        self.request("POST", EVENTS, EVENTS, "no event")?;
        self.request("GET", EVENTS, &format!("{EVENTS}?type=shipped"), "")?;
        self.request("GET", EVENTS, EVENTS, "")?;
        self.request("POST", "/api/v1/entities/{entity}/snapshots", snapshots_path, "")?;
        self.request("POST", "/api/v1/replays/{projection}", "/api/v1/replays/totals", "")?;
        self.request("POST", "/api/v1/replays/{projection}", "/api/v1/replays/none", "")?;
        self.request("POST", "/api/v1/compactions", "/api/v1/compactions", "")?;
        // The first subscription is answered at once. The second starts too far ahead, and fails.
        self.request("GET", LISTEN, &format!("/api/v1/listen/{}", event_count - 1), "")?;
        self.request("GET", LISTEN, "/api/v1/listen/1000000000", "")?;
        // Neither an unknown route nor an unknown method may create a series.
        self.request("GET", "unmatched", &format!("/nowhere/{entity}/{round}"), "")?;
        self.request("BREW", EVENTS, EVENTS, "")?;
        Ok(())
    }
}
