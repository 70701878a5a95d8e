//! Sends the queries of a diagnosis in a few rounds, instead of one after another.
//!
//! The diagnosis chooses its queries by the results of earlier ones. So it runs repeatedly: a query
//! without a result yet counts as empty, and is sent after the run. The last run has all its results.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;
use tachometer::query::{Answer, Query, QueryError, Settings, Source};
use tachometer_query::{Times, forward_source};

use crate::mirror::in_parallel;

/// The most queries in flight. Prometheus evaluates 20 at once by default.
const MAX_CONCURRENT: usize = 16;

struct Round<'a> {
    source: &'a dyn Source,
    time_ms: i64,
    answers: HashMap<String, Answer>,
    wanted: Mutex<BTreeMap<String, Query>>,
}

/// Returns what `read` would return for `source`, of which it asks instant queries at `time_ms`.
pub(super) fn in_rounds<T>(
    source: &dyn Source,
    time_ms: i64,
    settings: &Settings,
    read: impl Fn(&dyn Source) -> Result<T, QueryError>,
) -> Result<T, QueryError> {
    let mut round = Round { source, time_ms, answers: HashMap::new(), wanted: Mutex::default() };
    loop {
        let result = read(&round);
        let wanted = Vec::from_iter(std::mem::take(round.wanted.get_mut()).into_values());
        if wanted.is_empty() {
            return result;
        }
        for queries in wanted.chunks(MAX_CONCURRENT) {
            let send = |query: &Query| query.instant(source, time_ms, settings);
            for (query, answer) in queries.iter().zip(in_parallel(queries, send)) {
                // The server may only have been too busy for so many at once.
                let answer = answer.or_else(|_| send(query))?;
                round.answers.insert(query.text().to_owned(), answer);
            }
        }
    }
}

impl Source for Round<'_> {
    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        if times != Times::Instant(self.time_ms) {
            return self.source.evaluate(query, times, settings);
        }
        Some(Ok(self.answers.get(query.text()).cloned().unwrap_or_else(|| {
            self.wanted.lock().insert(query.text().to_owned(), query.clone());
            Answer::Vector(Vec::new())
        })))
    }

    forward_source!(self => self.source; select, evaluates);
}
