//! Reads a Prometheus-compatible server through a copy of its recent samples of Raft nodes.
//!
//! Servers disagree about `rate`, `changes`, subqueries and NaN, and some lack functions or refuse
//! long queries. They do agree about raw samples. A [`Mirror`] fetches those with a few requests
//! (`copy`), and restores what they lack (`series`), so that this process can evaluate the queries
//! about the nodes, for each cluster at its newest sample (`delay`). All other queries go to the
//! server, as all do if the copy is too large or too slow. A server would count the nodes of an HA
//! pair twice, so the queries about those then fail.

mod copy;
mod delay;
mod series;

use std::sync::Arc;

use parking_lot::Mutex;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::query::{Answer, Matcher, Query, QueryError, Series, Settings, Source, noted};
use tachometer_diagnosis::is_of_diagnosis;
use tachometer_query::syntax::Inspect as _;
use tachometer_query::{METRIC_NAME, Times, forward_source};

use copy::{Part, SampleCopy};
use delay::{Delays, asks_for_age};

/// The most series of nodes that are copied.
const MAX_SERIES: usize = 20_000;
/// The time after which a copy that was too large is tried again.
const RETRY_MS: u64 = 600_000;

/// Finds a tachometer process, which evaluates queries exactly as this one. A scraper would add `job`.
const OWN_PROCESS: &str = r#"count({__name__=~"fleet_targets|raft_node_info", job=""})"#;

/// A client that accepts partial results.
struct Client {
    backend: Backend,
    /// The server's warning, if a result has been partial.
    warning: Mutex<Option<String>>,
}

impl Client {
    fn new(backend: Backend) -> Client {
        Client { backend, warning: Mutex::default() }
    }

    /// Returns the result of `requests`, and whether it is partial.
    fn noting<T>(&self, requests: impl FnOnce() -> T) -> (T, bool) {
        let (result, notes) = noted(requests);
        let warning = notes.warnings.into_iter().find(|text| !text.starts_with("PromQL "));
        (result, warning.map(|text| *self.warning.lock() = Some(text)).is_some())
    }

    fn query(&self, text: &str, times: Times) -> Result<Answer, BackendError> {
        let request = || match times {
            Times::Instant(time_ms) => self.backend.instant(text, Some(time_ms)),
            Times::Range { start_ms, end_ms, step_ms } => {
                self.backend.range(text, (start_ms, end_ms), step_ms)
            }
        };
        self.noting(request).0
    }

    fn count(&self, text: &str, time_ms: i64) -> Result<usize, BackendError> {
        let Answer::Vector(samples) = self.query(text, Times::Instant(time_ms))? else {
            return Ok(0);
        };
        Ok(samples.first().and_then(|sample| sample.value.as_float()).unwrap_or_default() as usize)
    }
}

enum State {
    /// Nothing has been copied yet, or there is no need.
    Direct,
    TooLarge {
        reason: String,
        since_ms: i64,
        /// The label of an HA pair whose servers both have the nodes' series.
        pair_label: Option<String>,
    },
    Copied(SampleCopy),
}

impl State {
    fn too_large(reason: String, since_ms: i64) -> State {
        State::TooLarge { reason, since_ms, pair_label: None }
    }

    /// Fails if the server would count each node twice.
    fn ensure_single(&self) -> Result<(), QueryError> {
        let State::TooLarge { reason, pair_label: Some(label), .. } = self else { return Ok(()) };
        let reason = format!(
            "each node would count twice: an HA pair with the label {label:?} scrapes the nodes, and \
             their samples cannot be copied to merge them ({reason}); read from one server of the \
             pair, or from one that removes duplicates"
        );
        Err(QueryError::Source { reason })
    }
}

pub(crate) struct Mirror {
    client: Client,
    state: Mutex<State>,
    /// Locked after `state`, if both are.
    delays: Mutex<Arc<Delays>>,
}

impl Mirror {
    pub(crate) fn new(backend: Backend) -> Mirror {
        Mirror {
            client: Client::new(backend),
            state: Mutex::new(State::Direct),
            delays: Mutex::default(),
        }
    }

    /// Fetches the samples up to `now_ms`. Queries wait meanwhile.
    pub(crate) fn refresh(&self, now_ms: i64) -> Result<(), BackendError> {
        let mut state = self.state.lock();
        // The last warning must stand until there is a complete result.
        let client = Client::new(self.client.backend.clone());
        match self.advance(&mut state, &client, now_ms) {
            Err(error) if exceeds_limit(&error) && matches!(*state, State::Direct) => {
                // It can also mean that no query works.
                client.count(OWN_PROCESS, now_ms)?;
                *state = State::too_large(error.to_string(), now_ms);
            }
            Err(error) => {
                *state = State::Direct;
                return Err(error);
            }
            Ok(()) => {}
        }
        if let State::TooLarge { pair_label, .. } = &mut *state
            && let Answer::Vector(current) =
                client.query(&copy::targets_query(), Times::Instant(now_ms))?
        {
            *pair_label = series::label_of_pair(current);
        }
        *self.client.warning.lock() = client.warning.into_inner();
        Ok(())
    }

    fn advance(&self, state: &mut State, client: &Client, now_ms: i64) -> Result<(), BackendError> {
        match state {
            // This shows whether the server can read its storage.
            State::TooLarge { since_ms, .. } if now_ms.abs_diff(*since_ms) < RETRY_MS => {
                return client.count(OWN_PROCESS, now_ms).map(drop);
            }
            // Series that have ended stay in the copy for a while.
            State::Copied(copy) if copy.len() <= 2 * MAX_SERIES => {
                copy.advance(client, now_ms)?;
                // Partial results may have left holes.
                if !copy.has_holes || client.warning.lock().is_some() {
                    return Ok(());
                }
            }
            _ => {}
        }
        *state = State::Direct;
        if client.count(OWN_PROCESS, now_ms)? > 0 {
            return Ok(());
        }
        let count = client.count(&format!("count({})", copy::node_selector()), now_ms)?;
        *state = if count > MAX_SERIES {
            State::too_large(
                format!("they have {count} series, and the limit is {MAX_SERIES}"),
                now_ms,
            )
        } else {
            State::Copied(SampleCopy::fetch(client, now_ms, count)?)
        };
        Ok(())
    }

    /// Finds out how late each cluster's samples were at the last refresh. Queries then make up for that.
    pub(crate) fn measure_delays(&self, cluster_labels: &[String]) {
        if let State::Copied(copy) = &*self.state.lock() {
            let mut delays = self.delays.lock();
            *delays = Arc::new(delays.next(copy, cluster_labels));
        }
    }

    /// Says so if a result has been partial, in the last refresh or since.
    pub(crate) fn partial(&self) -> Option<String> {
        let warning = self.client.warning.lock().clone()?;
        Some(format!("{} returned a partial result: {warning}", self.client.backend.address()))
    }

    /// Says so if the nodes have too many samples to copy.
    pub(crate) fn exceeded_limit(&self) -> Option<String> {
        let State::TooLarge { reason, .. } = &*self.state.lock() else { return None };
        Some(format!(
            "The samples of the nodes cannot be copied ({reason}), so the server evaluates all \
             queries. Samples that arrive late are not judged."
        ))
    }

    pub(crate) fn has_copy(&self) -> bool {
        matches!(*self.state.lock(), State::Copied(_))
    }

    /// Whether `query` is about the nodes. Only their targets are copied, so the operator's `up == 0`
    /// must go to the server.
    fn is_about_nodes(query: &Query) -> bool {
        let mut selectors = query.selectors();
        // A rule that reads its own alerts fetches those when it needs them.
        selectors
            .retain(|(matchers, _)| matchers.iter().find_map(Matcher::metric) != Some("ALERTS"));
        let parts = selectors.into_iter().map(|(matchers, ms)| Part::of(matchers, ms));
        let parts: Option<Vec<_>> = parts.collect();
        parts.is_some_and(|parts| parts.contains(&Part::Nodes) || is_of_diagnosis(query))
    }
}

fn selects_nodes(matchers: &[Matcher]) -> bool {
    Part::of(matchers, 0) == Some(Part::Nodes)
}

/// Whether a smaller request might succeed. Servers answer 422 to a query that exceeds their limits, and
/// gateways 504 to one that takes too long.
fn exceeds_limit(error: &BackendError) -> bool {
    match error {
        BackendError::TooLarge { .. }
        | BackendError::Answered { status: 422, .. }
        | BackendError::Denied { status: 504, .. } => true,
        _ => error.kind() == "timeout",
    }
}

/// A mirror's samples, moved by these delays.
struct View<'a> {
    mirror: &'a Mirror,
    delays: Arc<Delays>,
}

impl Source for View<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let (client, delay_ms) = (&self.mirror.client, self.delays.longest_ms());
        let copied = match &mut *self.mirror.state.lock() {
            State::Copied(copy) => {
                copy.select(client, matchers, from_ms.saturating_sub(delay_ms))?
            }
            state if selects_nodes(matchers) => state.ensure_single().map(|()| None)?,
            _ => None,
        };
        match copied {
            Some(all) if delay_ms == 0 => Ok(all),
            Some(all) => Ok(all.into_iter().map(|series| self.delays.apply(series)).collect()),
            None => client.backend.select(matchers, from_ms, to_ms),
        }
    }
}

impl Source for Mirror {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let delays = self.delays.lock().clone();
        View { mirror: self, delays }.select(matchers, from_ms, to_ms)
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        if name == METRIC_NAME && selects_nodes(matchers) && self.has_copy() {
            let all = self.select(matchers, from_ms, to_ms)?;
            let metric = all.first().and_then(|series| series.labels().metric());
            return Ok(Vec::from_iter(metric.map(str::to_owned)));
        }
        self.client.backend.label_values(name, matchers, from_ms, to_ms)
    }

    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        let is_about_nodes = Mirror::is_about_nodes(query);
        if is_about_nodes && self.has_copy() {
            let delays = self.delays.lock().clone();
            if delays.longest_ms() == 0 {
                return None;
            }
            // One view serves the whole query, although a refresh may change the delays meanwhile.
            let delays = if asks_for_age(query) { Arc::default() } else { delays };
            let view = View { mirror: self, delays };
            return Some(match times {
                Times::Instant(time_ms) => query.instant(&view, time_ms, settings),
                Times::Range { start_ms, end_ms, step_ms } => {
                    query.range(&view, (start_ms, end_ms), step_ms, settings)
                }
            });
        }
        // A query that also reads other metrics would count the nodes twice as well.
        if (is_about_nodes || query.any_selector(|matchers, _| selects_nodes(matchers)))
            && let Err(error) = self.state.lock().ensure_single()
        {
            return Some(Err(error));
        }
        let evaluate = || self.client.backend.evaluate(query, times, settings);
        match self.client.noting(evaluate) {
            // As a source, the backend rejects a partial result.
            (_, true) => Some(self.client.query(query.text(), times).map_err(Into::into)),
            (answer, false) => answer,
        }
    }

    forward_source!(self => self.client.backend; evaluates, label_names, metadata);
}

/// Applies `work` to all `items` at once, each on its own thread.
pub(crate) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(|| work(item))));
        let results = threads.into_iter().map(|thread| thread.join());
        results.map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}
