//! Resolves a hostname within a deadline, and caches the result until a request fails or the result
//! expires.
//!
//! The system resolver cannot be interrupted, so each lookup runs on its own thread. A `Resolver`
//! has at most one lookup in progress. If the process can start no thread, the caller's thread does
//! the lookup: missing a deadline is better than sending nothing during such an incident.

use super::socket::Deadline;
use super::{Failure, FailureKind};
use crate::url::Authority;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::runtime::spawn_thread;
use tachometer_support::worker::Mailbox;

/// How long addresses are cached if no request fails. Failures alone do not reveal that a host has
/// moved, because sending UDP to its old address still succeeds.
const MAX_AGE: Duration = Duration::from_secs(30);

/// Returns the addresses of a hostname and port.
pub type Lookup = dyn Fn(&str, u16) -> io::Result<Vec<SocketAddr>> + Send + Sync;

pub(super) struct Resolver {
    authority: Authority,
    /// `None` for the system resolver.
    lookup: Option<Arc<Lookup>>,
    /// Woken when a lookup ends.
    state: Mailbox<State>,
}

struct State {
    /// The addresses from the last lookup, or the reason why it failed.
    result: Result<Vec<SocketAddr>, String>,
    /// The time until which `result` may be reused.
    expires_at: Option<Instant>,
    /// Whether a lookup is in progress.
    is_resolving: bool,
    /// The address to try first. It is not an index, because each lookup may give another order.
    preferred: Option<SocketAddr>,
}

impl State {
    /// Returns the index of the preferred address in `addresses`, or 0 if it is not among them.
    fn first_index(&self, addresses: &[SocketAddr]) -> usize {
        addresses.iter().position(|&address| Some(address) == self.preferred).unwrap_or(0)
    }
}

impl Resolver {
    pub(super) fn new(authority: Authority, lookup: Option<Arc<Lookup>>) -> Resolver {
        let state = State {
            result: Ok(Vec::new()),
            expires_at: None,
            is_resolving: false,
            preferred: None,
        };
        Resolver { authority, lookup, state: Mailbox::new(state) }
    }

    /// Returns at least one address, in the order in which to try them.
    pub(super) fn addresses(&self, deadline: Deadline) -> Result<Vec<SocketAddr>, Failure> {
        if let Ok(address) = self.authority.host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, self.authority.port)]);
        }
        let to_failure = |reason: &dyn std::fmt::Display| {
            let message = format!("the hostname could not be resolved: {reason}");
            Failure::new(FailureKind::Resolve, message)
        };
        let mut state = self.state.lock();
        if state.expires_at.is_none_or(|expires_at| expires_at <= Instant::now()) {
            if !state.is_resolving {
                state.is_resolving = true;
                drop(state);
                if spawn_thread("tachometer-dns", self.lookup_task()).is_err() {
                    self.lookup_task()();
                }
                state = self.state.lock();
            }
            state = self.state.wait_while(state, Some(deadline.0), |state| state.is_resolving);
            if state.is_resolving {
                return Err(to_failure(&"the timeout expired"));
            }
        }

        let mut addresses = state.result.clone().map_err(|reason| to_failure(&reason))?;
        if addresses.is_empty() {
            return Err(to_failure(&"it has no address"));
        }
        let first_index = state.first_index(&addresses);
        addresses.rotate_left(first_index);
        Ok(addresses)
    }

    /// Makes later connections begin with `address`, so that they do not wait for a dead one.
    pub(super) fn prefer(&self, address: SocketAddr) {
        self.state.lock().preferred = Some(address);
    }

    /// Makes the next connection resolve the name again. With `moves_on`, that connection also
    /// tries another address first, so that a broken server does not hide the others.
    pub(super) fn invalidate(&self, moves_on: bool) {
        let mut state = self.state.lock();
        state.expires_at = None;
        if moves_on && let Ok(addresses) = &state.result {
            let next = addresses.get(state.first_index(addresses) + 1).or(addresses.first());
            state.preferred = next.copied();
        }
    }

    /// Returns a function that looks up the hostname and stores the result in `state`.
    fn lookup_task(&self) -> impl FnOnce() + Send + use<> {
        let lookup = self.lookup.clone();
        let state = self.state.clone();
        let Authority { host, port } = self.authority.clone();
        move || {
            let run_lookup = || match &lookup {
                Some(lookup) => lookup(&host, port),
                None => Ok((&*host, port).to_socket_addrs()?.collect()),
            };
            let result = catch_unwind(AssertUnwindSafe(run_lookup))
                .unwrap_or_else(|_| Err(io::Error::other("the resolver panicked")));
            let is_usable = result.as_ref().is_ok_and(|addresses| !addresses.is_empty());
            state.update(|state| {
                state.expires_at = is_usable.then(|| Instant::now() + MAX_AGE);
                state.result = result.map_err(|error| error.to_string());
                state.is_resolving = false;
            });
        }
    }
}
