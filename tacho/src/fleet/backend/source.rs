//! The query source through which a fleet's rules read its backend.

use std::sync::Arc;

use parking_lot::Mutex;
use tachometer::Backend;
use tachometer::query::{
    Answer, Distribution, Labels, Matcher, Query, QueryError, Series, Settings, Source,
};
use tachometer_query::syntax::Inspect as _;
use tachometer_query::{METRIC_NAME, Times, forward_source};

/// The series that says whether the backend responds: 1 or 0. Only the fleet's rules can read it.
pub(super) const BACKEND_UP: &str = "fleet_backend_up";

/// A backend whose queries fail at once while it is known not to respond. Otherwise each rule would
/// wait for a timeout of its own. It also provides [`BACKEND_UP`].
pub(super) struct GuardedSource {
    backend: Backend,
    /// Why the last probe of the backend failed.
    failure: Mutex<Option<String>>,
}

impl GuardedSource {
    pub(super) fn new(backend: Backend) -> GuardedSource {
        GuardedSource { backend, failure: Mutex::default() }
    }

    pub(super) fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock() = failure;
    }

    fn responding(&self) -> Result<&Backend, QueryError> {
        match self.failure.lock().clone() {
            Some(reason) => Err(QueryError::Unavailable { reason }),
            None => Ok(&self.backend),
        }
    }
}

fn selects_up(matchers: &[Matcher]) -> bool {
    matchers.iter().any(|matcher| matcher.metric() == Some(BACKEND_UP))
}

impl Source for GuardedSource {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        if !selects_up(matchers) {
            return self.responding()?.select(matchers, from_ms, to_ms);
        }
        let labels = Labels::new([(METRIC_NAME, BACKEND_UP)]);
        if !matchers.iter().all(|matcher| matcher.matches(&labels)) {
            return Ok(Vec::new());
        }
        Ok(vec![Arc::new(Current(labels, f64::from(self.responding().is_ok())))])
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        if name == METRIC_NAME && selects_up(matchers) {
            return Ok(vec![BACKEND_UP.to_owned()]);
        }
        self.responding()?.label_values(name, matchers, from_ms, to_ms)
    }

    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        if query.any_selector(|matchers, _| selects_up(matchers)) {
            return None;
        }
        match self.responding() {
            Ok(backend) => backend.evaluate(query, times, settings),
            Err(error) => Some(Err(error)),
        }
    }

    forward_source!(self => self.backend; evaluates, metadata);
}

/// A series with one sample, at the end of whichever range is read.
struct Current(Labels, f64);

impl Series for Current {
    fn labels(&self) -> &Labels {
        &self.0
    }

    fn floats(&self, _: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.push((to_ms, self.1));
    }

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}
