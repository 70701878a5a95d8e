//! Accounts for the memory that components use. A long-lived consumer (a history or a queue) has a
//! [`Claim`] with its own limit. Requests share the remainder, each through a
//! [`Reservation`]. A [`Cache`] releases its memory when a request needs it.

use crate::limits::DEFAULT_REQUESTS_BYTES;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};
use tachometer_kernel::locks;
use tachometer_kernel::sync::Ordering;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_kernel::sync::reentrancy::BusyMutexGuard;

crate::labels! {
    /// A part of the memory budget.
    #[non_exhaustive]
    pub enum MemoryPart("part") {
        /// Histories.
        History = "history",
        /// Queues for push targets and for the disk.
        Queues = "queues",
        /// Queries and responses, including scrapes.
        Requests = "requests",
    }
}

/// Requests reserve memory in steps of this many bytes.
const STEP_BYTES: usize = 256 << 10;

/// The share of the memory budget for one history or queue. Dropping it releases the share.
#[derive(Debug)]
pub struct Claim(Arc<ClaimState>);

#[derive(Debug)]
struct ClaimState {
    part: MemoryPart,
    /// The configured maximum. Like the other sizes, it is in bytes.
    max: usize,
    /// The part of `max` that the budget allows.
    limit: AtomicUsize,
    used: AtomicUsize,
}

/// The memory budget, and the claims and caches that share it.
pub(super) struct Ledger {
    /// The budget in bytes, or `None` if no budget is set.
    total: Option<usize>,
    claims: Vec<Arc<ClaimState>>,
    /// Each cache, with the [`process_tag`] of the process that registered it.
    caches: Vec<(u64, Weak<dyn Cache>)>,
}

static LEDGER: ForkLock<Ledger> =
    ForkLock::new(Ledger { total: None, claims: Vec::new(), caches: Vec::new() });

/// The memory that requests have reserved. The low bits count steps of [`STEP_BYTES`], and the high
/// bits hold the [`process_tag`] of the process that reserved them. All atomics in this file use
/// `Relaxed`, because they publish no other data.
static REQUEST_STEPS: AtomicU64 = AtomicU64::new(0);
/// The part of [`REQUEST_STEPS`] that is held by queries rather than scrapes, in the same format.
static QUERY_STEPS: AtomicU64 = AtomicU64::new(0);
/// The part of [`REQUEST_STEPS`] that is held for clients rather than rules, in the same format.
static CLIENT_STEPS: AtomicU64 = AtomicU64::new(0);
/// The size of the pool that all requests share, in bytes.
static REQUESTS_LIMIT: AtomicUsize = AtomicUsize::new(DEFAULT_REQUESTS_BYTES);

fn ledger() -> BusyMutexGuard<'static, Ledger> {
    LEDGER.lock()
}

/// The bit position of the process tag in [`REQUEST_STEPS`] and its parts.
const TAG_SHIFT: u32 = 48;

/// Returns a tag that distinguishes this process from its parent. A forked child inherits the
/// reservations of its parent's requests, which never finish in the child. Reservations with
/// another process's tag are therefore ignored.
fn process_tag() -> u64 {
    locks::forks() << TAG_SHIFT
}

/// Returns the steps in `word` if it has the tag `owner_tag`, and zero otherwise.
fn reserved_steps(word: u64, owner_tag: u64) -> u64 {
    if word >> TAG_SHIFT == owner_tag >> TAG_SHIFT { word ^ owner_tag } else { 0 }
}

/// Sets the memory budget, in bytes.
pub(super) fn set_budget(total: Option<usize>) {
    let mut ledger = ledger();
    ledger.total = total;
    ledger.distribute();
    drop(ledger);
    release_caches();
}

/// A cache that holds a [`Reservation`] for data that can be recomputed.
pub trait Cache: Send + Sync {
    /// Drops the cached data. [`Reservation::grow_to`] calls this method on any thread, so it must
    /// not wait for a thread that may be inside `Reservation::grow_to`.
    fn release(&self);
}

/// Registers `cache` to be released whenever a request would otherwise be refused. The registration
/// ends when the cache is dropped.
pub fn register_cache(cache: Weak<dyn Cache>) {
    let mut ledger = ledger();
    ledger.caches.retain(|(_, cache)| cache.strong_count() > 0);
    ledger.caches.push((process_tag(), cache));
}

fn release_caches() {
    // Skip caches inherited through `fork`: they may be locked, and their memory does not count in
    // this process.
    let in_this_process =
        |(tag, cache): &(u64, Weak<dyn Cache>)| (*tag == process_tag()).then(|| cache.clone());
    let caches: Vec<_> = ledger().caches.iter().filter_map(in_this_process).collect();
    for cache in caches.iter().filter_map(Weak::upgrade) {
        cache.release();
    }
}

/// Adds `steps` to `counter` unless the total would exceed `limit` bytes.
fn try_reserve(counter: &AtomicU64, steps: u64, limit: usize) -> bool {
    let owner_tag = process_tag();
    let add_steps = |word| {
        let steps = reserved_steps(word, owner_tag) + steps;
        (steps <= (limit / STEP_BYTES) as u64).then_some(owner_tag + steps)
    };
    counter.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add_steps).is_ok()
}

/// Releases the `steps` that the process with the tag `owner_tag` reserved in `counter`. Does
/// nothing if `counter` now has another tag.
fn unreserve(counter: &AtomicU64, steps: u64, owner_tag: u64) {
    let subtract_steps = |word| (word >> TAG_SHIFT == owner_tag >> TAG_SHIFT).then(|| word - steps);
    let _ = counter.fetch_update(Ordering::Relaxed, Ordering::Relaxed, subtract_steps);
}

impl Ledger {
    /// Distributes the budget. Each claim gets its configured size, scaled down if the claims of
    /// its kind together exceed their part of the budget: half for histories, and a quarter for
    /// queues. Requests get the rest.
    fn distribute(&self) {
        let mut claimed = 0;
        for (part, divisor) in [(MemoryPart::History, 2), (MemoryPart::Queues, 4)] {
            let claims = || self.claims.iter().filter(|claim| claim.part == part);
            let requested: u128 = claims().map(|claim| claim.max as u128).sum();
            let available = self.total.map_or(u128::MAX, |total| (total / divisor) as u128);
            for claim in claims() {
                let limit = if requested <= available {
                    claim.max
                } else {
                    (claim.max as u128 * available / requested) as usize
                };
                claim.limit.store(limit, Ordering::Relaxed);
                claimed = limit.saturating_add(claimed);
            }
        }
        let remaining = self.total.map(|total| total - claimed);
        let remaining =
            remaining.unwrap_or_else(|| super::cgroup::within_cgroup(DEFAULT_REQUESTS_BYTES));
        REQUESTS_LIMIT.store(remaining, Ordering::Relaxed);
    }
}

impl Claim {
    /// Claims up to `max` bytes for `part`. The budget may allow less.
    pub fn new(part: MemoryPart, max: usize) -> Claim {
        let claim =
            ClaimState { part, max, limit: AtomicUsize::new(max), used: AtomicUsize::new(0) };
        let claim = Arc::new(claim);
        let mut ledger = ledger();
        ledger.claims.push(claim.clone());
        ledger.distribute();
        Claim(claim)
    }

    /// Returns the number of bytes that the owner may currently use.
    pub fn limit(&self) -> usize {
        self.0.limit.load(Ordering::Relaxed)
    }

    /// Reports the number of bytes in use.
    pub fn set_used(&self, bytes: usize) {
        self.0.used.store(bytes, Ordering::Relaxed);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut ledger = ledger();
        ledger.claims.retain(|claim| !Arc::ptr_eq(claim, &self.0));
        ledger.distribute();
    }
}

/// Memory that one request has reserved from the pool that all requests share. Dropping it releases
/// the memory.
#[derive(Debug, Default)]
pub struct Reservation {
    /// The size of the reservation, in steps of [`STEP_BYTES`].
    steps: u64,
    /// The part of `steps` that counts in [`QUERY_STEPS`].
    query_steps: u64,
    /// The part of `steps` that counts in [`CLIENT_STEPS`].
    client_steps: u64,
    /// The [`process_tag`] of the process that made the reservation.
    owner_tag: u64,
}

impl Reservation {
    /// Grows the reservation to a total of `bytes`, releasing caches if necessary. If the memory is
    /// not available, returns the request's limit in bytes as the error.
    ///
    /// `quarters` is the request's priority:
    ///
    /// - 4 for a scrape. Scrapes and the queries of clients together must fit in three quarters of
    ///   the pool, so that rules always have one.
    /// - 3 for a rule's query, and 2 for a client's. All queries together must fit in that many
    ///   quarters, so that scrapes always have one. Queries and scrapes together may use one more.
    pub fn grow_to(&mut self, bytes: usize, quarters: usize) -> Result<(), usize> {
        let owner_tag = process_tag();
        if self.owner_tag != owner_tag {
            // The reservation is new, or was inherited through `fork`. Start from zero.
            *self = Reservation { steps: 0, query_steps: 0, client_steps: 0, owner_tag };
        }
        let extra_steps = (bytes.div_ceil(STEP_BYTES) as u64).saturating_sub(self.steps);
        if extra_steps == 0 {
            return Ok(());
        }

        let quarter = REQUESTS_LIMIT.load(Ordering::Relaxed) / 4;
        let limit = quarter * quarters.min(3);
        let query_steps = if quarters < 4 { extra_steps } else { 0 };
        let client_steps = if quarters != 3 { extra_steps } else { 0 };
        let parts = [
            (&QUERY_STEPS, query_steps, limit),
            (&CLIENT_STEPS, client_steps, 3 * quarter),
            (&REQUEST_STEPS, extra_steps, quarter * (quarters + 1).min(4)),
        ];
        for (index, &(counter, steps, part_limit)) in parts.iter().enumerate() {
            if steps == 0 || try_reserve(counter, steps, part_limit) {
                continue;
            }
            // Caches hold only scrape responses, which do not count in `QUERY_STEPS`.
            if index > 0 {
                release_caches();
            }
            if !try_reserve(counter, steps, part_limit) {
                for &(counter, steps, _) in &parts[..index] {
                    unreserve(counter, steps, owner_tag);
                }
                return Err(limit);
            }
        }
        self.steps += extra_steps;
        self.query_steps += query_steps;
        self.client_steps += client_steps;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        unreserve(&REQUEST_STEPS, self.steps, self.owner_tag);
        unreserve(&QUERY_STEPS, self.query_steps, self.owner_tag);
        unreserve(&CLIENT_STEPS, self.client_steps, self.owner_tag);
    }
}

/// The current memory usage and its limits.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemoryUsage {
    /// The limit for all parts together, in bytes.
    pub limit: usize,
    /// Each part, with the bytes that it uses and its limit.
    pub parts: [(MemoryPart, usize, usize); 3],
}

impl MemoryUsage {
    /// Returns the current values.
    pub fn now() -> MemoryUsage {
        let ledger = ledger();
        let usage = |part| {
            let claims = || ledger.claims.iter().filter(|claim| claim.part == part);
            let sum = |field: fn(&ClaimState) -> &AtomicUsize| {
                claims().map(|claim| field(claim).load(Ordering::Relaxed)).sum::<usize>()
            };
            (part, sum(|claim| &claim.used), sum(|claim| &claim.limit))
        };
        let steps = reserved_steps(REQUEST_STEPS.load(Ordering::Relaxed), process_tag());
        let requests_limit = REQUESTS_LIMIT.load(Ordering::Relaxed);
        let requests = (MemoryPart::Requests, steps as usize * STEP_BYTES, requests_limit);
        let parts = [usage(MemoryPart::History), usage(MemoryPart::Queues), requests];
        let limit = ledger.total.unwrap_or_else(|| parts.iter().map(|&(_, _, limit)| limit).sum());
        MemoryUsage { limit, parts }
    }
}
