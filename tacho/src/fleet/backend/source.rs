//! The query source through which a fleet's rules read its backend.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use tachometer::query::{
    Answer, Distribution, Labels, Matcher, Query, QueryError, Series, Settings, Source,
};
use tachometer_alerting::rules::status::PARTIAL_RESULT;
use tachometer_catalogue::unbundled::monitoring::{BACKEND_BLIND, BACKEND_UP};
use tachometer_query::syntax::Inspect as _;
use tachometer_query::{InstantSample, METRIC_NAME, Sample, Times, forward_source};

use crate::mirror::Mirror;

/// A backend whose queries fail at once while it is known not to respond. Otherwise each rule would
/// wait for a timeout of its own. It also provides [`BACKEND_UP`] and [`BACKEND_BLIND`].
pub(super) struct GuardedSource {
    pub(super) mirror: Mirror,
    /// It publishes nothing else, so relaxed ordering is enough.
    is_blind: AtomicBool,
    /// Why the last probe of the backend failed.
    failure: Mutex<Option<String>>,
}

impl GuardedSource {
    pub(super) fn new(mirror: Mirror) -> GuardedSource {
        GuardedSource { mirror, is_blind: AtomicBool::new(false), failure: Mutex::default() }
    }

    pub(super) fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock() = failure;
    }

    pub(super) fn set_blind(&self, is_blind: bool) {
        self.is_blind.store(is_blind, Relaxed);
    }

    fn responding(&self) -> Result<&Mirror, QueryError> {
        match self.failure.lock().clone() {
            Some(reason) => Err(QueryError::Unavailable { reason }),
            None => Ok(&self.mirror),
        }
    }
}

/// Returns the name of the series about the backend that `matchers` select.
fn own_series(matchers: &[Matcher]) -> Option<&str> {
    matchers.iter().find_map(Matcher::metric).filter(|it| [BACKEND_UP, BACKEND_BLIND].contains(it))
}

impl Source for GuardedSource {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let Some(name) = own_series(matchers) else {
            return self.responding()?.select(matchers, from_ms, to_ms);
        };
        let labels = Labels::new([(METRIC_NAME, name)]);
        if !matchers.iter().all(|matcher| matcher.matches(&labels)) {
            return Ok(Vec::new());
        }
        let value = if name == BACKEND_UP {
            self.responding().is_ok()
        } else {
            self.is_blind.load(Relaxed)
        };
        Ok(vec![Arc::new(Current(labels, f64::from(value)))])
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        _: i64,
        time_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let is_asked = matchers.iter().find_map(Matcher::metric) == Some(PARTIAL_RESULT);
        Ok((is_asked && self.mirror.partial().is_some()).then(|| {
            let labels = Labels::new([(METRIC_NAME, PARTIAL_RESULT)]);
            vec![InstantSample { labels, time_ms, value: Sample::Float(1.0) }]
        }))
    }

    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        if name == METRIC_NAME
            && let Some(own) = own_series(matchers)
        {
            return Ok(vec![own.to_owned()]);
        }
        self.responding()?.label_values(name, matchers, from_ms, to_ms)
    }

    fn evaluate(
        &self,
        query: &Query,
        times: Times,
        settings: &Settings,
    ) -> Option<Result<Answer, QueryError>> {
        if query.any_selector(|matchers, _| own_series(matchers).is_some()) {
            return None;
        }
        match self.responding() {
            Ok(backend) => backend.evaluate(query, times, settings),
            Err(error) => Some(Err(error)),
        }
    }

    forward_source!(self => self.mirror; evaluates, metadata);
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
