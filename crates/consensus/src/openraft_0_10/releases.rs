//! Lets the adapter compile with both openraft 0.10.2 and the pre-release 0.10.0-alpha.37. They
//! differ in the type of the response to an append-entries request, and in whether the core ticks.
//!
//! 0.10.2 uses `AppendResult` for both single requests and streams, while the pre-release has a
//! different type for each. `cfg` cannot test the version of a dependency, so name resolution
//! selects the type instead. Each module that `select!` generates defines `AppendResult` as an
//! alias of the pre-release's type. An inner block then glob-imports from openraft. If openraft has
//! its own `AppendResult`, the import shadows the alias.

#![allow(dead_code, deprecated, unused_imports, reason = "each release uses a part")]

use openraft_0_10::RaftTypeConfig;
use openraft_0_10::raft::StreamAppendError;
use std::any::TypeId;
use tachometer_catalogue::raft::Rejection;

/// The response to a single request.
pub(super) type Response<C> = <C as single::Select>::AppendResult;

/// A response in a stream.
pub(super) type StreamResponse<C> = <C as streamed::Select>::AppendResult;

/// Defines `$module::Select`, whose associated type is openraft's `AppendResult` if that exists,
/// and otherwise openraft's `$fallback`.
macro_rules! select {
    ($module:ident, $fallback:ident) => {
        mod $module {
            type AppendResult<C> = openraft_0_10::raft::$fallback<C>;

            pub trait Select {
                type AppendResult;
            }

            const _: () = {
                use openraft_0_10::raft::*;

                impl<C: openraft_0_10::RaftTypeConfig> Select for C {
                    type AppendResult = AppendResult<C>;
                }
            };
        }
    };
}

select!(single, AppendEntriesResponse);
select!(streamed, StreamAppendResult);

/// Returns whether a timer wakes openraft's core even if it has nothing to do. Only the pre-release
/// does that, and it is recognized by its two distinct response types.
pub(super) fn core_ticks<C: RaftTypeConfig>() -> bool {
    TypeId::of::<Response<C>>() != TypeId::of::<StreamResponse<C>>()
}

/// Returns why a request was rejected, if it was.
pub(super) fn rejection<C: RaftTypeConfig>(response: &StreamResponse<C>) -> Option<Rejection> {
    #[allow(clippy::useless_conversion, reason = "it converts in 0.10.2")]
    let error: StreamAppendError<C> = response.as_ref().err()?.clone().into();
    Some(match error {
        StreamAppendError::Conflict(_) => Rejection::LogInconsistency,
        StreamAppendError::HigherVote(_) => Rejection::StaleTerm,
    })
}

/// Converts a single request's response into a stream response. This is a no-op in 0.10.2. The
/// pre-release's type has an inherent method of the same name, which takes precedence.
pub(super) trait IntoStreamResult<Id>: Sized {
    fn into_stream_result(self, _previous: Option<Id>, _last: Option<Id>) -> Self {
        self
    }
}

impl<Id, E> IntoStreamResult<Id> for Result<Option<Id>, E> {}
