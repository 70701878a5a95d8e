//! Calls: requests whose answers take their time, and are made on threads of their own (`pool`). They are those of the query API and
//! endpoints of the host's own. What answers the API is [`Answers`], which only builds with feature `promql` have.

mod call;
mod endpoint;
mod failure;
mod form;
mod pool;

pub(crate) use call::{Call, Endpoint, Lane};
pub(crate) use endpoint::Endpoints;
pub use endpoint::{EndpointAnswer, EndpointError, EndpointRequest};
pub(crate) use failure::{Failure, left, too_late, too_many, too_many_viewers};
pub(crate) use form::Form;
pub(crate) use pool::{Job, Pool};

use crate::site::Reply;
use failure::{failed, panicked};
use std::sync::Weak;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer_limits::{
    DEFAULT_QUERY_TIME_LIMIT, HTTP_BACKEND_THREADS, HTTP_LIVE_GAP, HTTP_LIVE_TIME_LIMIT,
    HTTP_QUERY_THREADS, MAX_HTTP_QUERIES,
};

/// Whoever asked, as long as he waits for the answer; none, if nobody can leave.
pub(crate) type Asker = Option<Weak<()>>;

/// Answers the query API.
pub(crate) trait Answers: Send + Sync {
    /// The answer, within `patience`; soon a failure once `asker` is gone.
    fn answer(
        &self,
        call: &Call,
        form: &Form,
        asker: Asker,
        patience: Duration,
    ) -> Result<Reply, Failure>;

    /// How long an evaluation may take.
    fn time_limit(&self) -> Duration;

    /// Whether a server elsewhere answers, for which threads only wait.
    fn is_elsewhere(&self) -> bool;
}

#[derive(Default)]
pub(crate) struct Calls {
    api: Option<Box<dyn Answers>>,
    hosts: Endpoints,
    /// Calls that are being answered on callers' threads.
    direct: AtomicUsize,
}

impl Calls {
    pub(crate) fn new(api: Option<Box<dyn Answers>>, hosts: Endpoints) -> Calls {
        Calls { api, hosts, direct: AtomicUsize::new(0) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.api.is_none() && self.hosts.is_empty()
    }

    pub(crate) fn is_elsewhere(&self) -> bool {
        self.api.as_ref().is_some_and(|api| api.is_elsewhere())
    }

    /// How many threads a lane has.
    fn threads(&self, lane: Lane) -> usize {
        match lane {
            Lane::Queries if self.is_elsewhere() => HTTP_BACKEND_THREADS,
            Lane::Queries => HTTP_QUERY_THREADS,
            // A backend's alerts are asked for there.
            Lane::Known => 1 + usize::from(self.is_elsewhere()),
            Lane::Live => 1,
        }
    }

    /// How long a call may take in this lane, beside its own limits.
    fn patience(&self, lane: Lane, call: &Call) -> Duration {
        match lane {
            Lane::Live if !self.is_elsewhere() => HTTP_LIVE_GAP,
            _ if call.is_repeated() => HTTP_LIVE_TIME_LIMIT,
            _ => Duration::MAX,
        }
    }

    pub(crate) fn time_limit(&self) -> Duration {
        self.api.as_ref().map_or(DEFAULT_QUERY_TIME_LIMIT, |api| api.time_limit())
    }

    /// Answers on the caller's own thread; a query only, unless too many others do.
    pub(crate) fn answer_here(&self, call: &Call, asker: Asker) -> Reply {
        let answer = || self.answer(call, asker, self.patience(Lane::Queries, call));
        if call.lane() != Lane::Queries {
            return answer();
        }
        // Relaxed: a count of callers, which publishes nothing.
        let others = self.direct.fetch_add(1, Ordering::Relaxed);
        let reply = if others < MAX_HTTP_QUERIES { answer() } else { too_many() };
        self.direct.fetch_sub(1, Ordering::Relaxed);
        reply
    }

    /// Answers within `patience`; soon with an error once `asker` is gone.
    fn answer(&self, call: &Call, asker: Asker, patience: Duration) -> Reply {
        let body = if call.has_form { &call.body[..] } else { &[] };
        let form = Form::read(body, &call.query)
            .map_err(|why| Failure::bad_data(format!("error parsing form values: {why}")));
        let answer = form.and_then(|form| match (&call.endpoint, &self.api) {
            (Endpoint::Host(path), _) => self.hosts.answer(path, &form),
            (_, Some(api)) => api.answer(call, &form, asker, patience),
            (_, None) => {
                Err(EndpointError::NotFound("this listener does not serve queries".to_owned())
                    .into())
            }
        });
        answer.unwrap_or_else(|failure| failed(&failure))
    }
}
