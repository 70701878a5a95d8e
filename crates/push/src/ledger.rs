//! Remembers, for a registry, how far each destination of deltas has been served, so that the next
//! pusher sends no increase twice.
//!
//! A target *claims* its destination before its first push, and leaves a [`Position`] when its
//! pusher stops. Until it has the claim it *stands by*, because the usual way to replace a pusher
//! starts the new one before it drops the old one.

use super::gap::Gap;
use super::protocol::Payload;
use super::route::Route;
use super::validated::ValidatedTarget;
use crate::limits::MAX_PUSH_TARGETS;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_engine::adapter::{attached_to_root, forks};
use tachometer_engine::columns::RemovedSeries;
use tachometer_engine::{Registry, Snapshot};
use tachometer_net::secret::Credential;
use tachometer_support::sync::ForkLock;

/// The most positions that a registry keeps. Each may hold a snapshot, so the oldest is forgotten.
const MAX_POSITIONS: usize = 2 * MAX_PUSH_TARGETS;

/// What a stopped pusher has sent to one destination, and what it still owed.
#[derive(Debug)]
pub(super) struct Position {
    /// The last push that was not lost.
    pub(super) last_push: Option<Push>,
    /// The payloads of that push that were neither delivered nor stored in a spool file.
    pub(super) unsent: Vec<Payload>,
    /// The removed series whose final values are in no push yet.
    pub(super) removed: RemovedSeries,
    /// The series that were removed since the pusher stopped.
    pub(super) gap: Arc<Gap>,
}

/// The input of one push.
#[derive(Clone, Debug)]
pub(super) struct Push {
    /// The engine's snapshot, before any filter.
    pub(super) snapshot: Arc<Snapshot>,
    /// The removed series of the push, if any of them took the place of a live series.
    pub(super) displacing: RemovedSeries,
}

/// Identifies a target across pushers.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Key {
    /// A hash of the address and the headers, which may be secret.
    destination: u64,
    /// The filter and the labels.
    selection: String,
    name: String,
}

impl Key {
    fn new(target: &ValidatedTarget) -> Key {
        let mut hasher = DefaultHasher::new();
        // A forked child starts afresh, because nothing there would release the parent's claims.
        forks().hash(&mut hasher);
        std::mem::discriminant(&target.route).hash(&mut hasher);
        match &target.route {
            Route::Http { url, .. } => {
                (url.authority.to_string(), &url.path, &url.query).hash(&mut hasher);
            }
            #[cfg(feature = "grpc")]
            Route::Grpc(url) => url.authority.to_string().hash(&mut hasher),
            Route::Lines(address) | Route::Datagrams { address, .. } => {
                address.to_string().hash(&mut hasher);
            }
            Route::UnixDatagrams { path, .. } => path.hash(&mut hasher),
        }
        // A header may choose a tenant, but new credentials do not make a new destination.
        let mut headers = Vec::from_iter(&target.http.headers);
        headers.retain(|header| !header.name.eq_ignore_ascii_case("authorization"));
        headers.sort_by_key(|header| header.name.to_ascii_lowercase());
        for header in headers {
            header.name.to_ascii_lowercase().hash(&mut hasher);
            match &header.secret {
                Credential::Text(text) => text.reveal().hash(&mut hasher),
                Credential::File(path) => path.hash(&mut hasher),
            }
        }
        let selection = format!("{:?} {:?}", target.settings.filter, target.settings.labels);
        Key { destination: hasher.finish(), selection, name: target.name.clone() }
    }

    /// Whether both targets send the same series to the same destination.
    fn duplicates(&self, other: &Key) -> bool {
        self.destination == other.destination && self.selection == other.selection
    }

    /// Whether this may be `other` with a changed filter or changed labels.
    fn resembles(&self, other: &Key) -> bool {
        self.destination == other.destination && self.name == other.name
    }
}

/// The claims and positions of one registry.
#[derive(Debug, Default)]
pub(super) struct Ledger(ForkLock<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The pusher and the key of each target that has a claim.
    claims: Vec<(u64, Key)>,
    /// The positions that no target has taken yet, oldest first.
    positions: VecDeque<(Key, Position)>,
}

impl Ledger {
    pub(super) fn of(registry: &Registry) -> Arc<Ledger> {
        attached_to_root(registry)
    }
}

/// Returns a number that no other pusher of this process has.
pub(super) fn new_pusher_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    // Relaxed: it publishes no other data.
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// One target's access to the ledger. Dropping it releases the claim.
#[derive(Debug)]
pub(super) struct Account {
    ledger: Arc<Ledger>,
    pusher: u64,
    key: Key,
    has_claim: bool,
}

impl Account {
    pub(super) fn new(ledger: Arc<Ledger>, pusher: u64, target: &ValidatedTarget) -> Account {
        Account { ledger, pusher, key: Key::new(target), has_claim: false }
    }

    pub(super) fn has_claim(&self) -> bool {
        self.has_claim
    }

    /// Claims the destination, and returns the position that an earlier pusher has left, if any.
    ///
    /// The claim fails while another pusher sends the same series there. If that pusher's target
    /// only has the same name, the claim fails until a push is due: if the other pusher is still
    /// running by then, it is not being replaced.
    pub(super) fn claim(&mut self, is_push_due: bool) -> Option<Position> {
        let Account { pusher, key, .. } = &*self;
        let mut entries = self.ledger.0.lock();
        let Entries { claims, positions } = &mut *entries;
        let is_blocking = |other| key.duplicates(other) || !is_push_due && key.resembles(other);
        if claims.iter().any(|(owner, other)| owner != pusher && is_blocking(other)) {
            return None;
        }
        claims.push((*pusher, key.clone()));
        let find = |fits: fn(&Key, &Key) -> bool| positions.iter().position(|it| fits(key, &it.0));
        let index =
            find(Key::eq).or_else(|| find(Key::duplicates)).or_else(|| find(Key::resembles));
        self.has_claim = true;
        positions.remove(index?).map(|(_, position)| position)
    }

    /// Leaves `position` for the next pusher, and releases the claim.
    pub(super) fn close(self, position: Position) {
        let mut entries = self.ledger.0.lock();
        let is_full = entries.positions.len() == MAX_POSITIONS;
        let forgotten = if is_full { entries.positions.pop_front() } else { None };
        entries.positions.push_back((self.key.clone(), position));
        // Dropping a snapshot can take long, and `fork` waits for the lock.
        drop(entries);
        drop(forgotten);
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let claims = &mut self.ledger.0.lock().claims;
        claims.retain(|(owner, key)| (*owner, key) != (self.pusher, &self.key));
    }
}
