//! Who has registered what, so that a component can be unregistered while its replacement, which has
//! the same series, lives on.
//!
//! An [`Owner`] is made for each call of [`Registry::scope`](super::Registry::scope), for each bundle
//! or struct that is registered, and for each [shared](super::attached::shared) value. It *claims*
//! every item that is registered through it, new or not: series, families, collectors and attached
//! values. An owner exists while it has a view or a handle, and then leaves its claims to the scope
//! that it was made from.
//!
//! | Unregistering | Releases | And ends, unless |
//! |---|---|---|
//! | A handle or a family | Its owner's claim of that item | Another owner claims the item, and neither is nested in the other |
//! | A scope | All claims of the scope and of the owners nested in it | A *peer* claims the item: another scope with the same labels that still has a view, or a value that such a scope shares |
//!
//! A scope that has never registered anything spares nothing, because it can only have been made
//! to name the labels. Neither does a handle without an owner.
//!
//! Claims are read and written only under the registry's lock, which orders the atomics here.

use super::pruning::Pruning;
use super::registration::Registration;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use tachometer_model::layout::{Labels, next_id};

/// The number of claims that are kept without looking for dead ones.
const MIN_CLAIMS_TO_PRUNE: usize = 8;

/// An owner, as its views of the registry hold it.
#[derive(Debug)]
pub(super) struct Owner {
    holder: Arc<Holder>,
    /// A nested view counts as a view of the outer scope.
    _outer: Option<Arc<Owner>>,
}

/// An owner, as its handles hold it.
#[derive(Debug)]
pub(crate) struct Holder(Arc<Identity>);

/// An owner, as its claims hold it.
#[derive(Debug)]
struct Identity {
    labels: Labels,
    outer: Option<Arc<Identity>>,
    is_shared_value: bool,
    views: Weak<Owner>,
    views_and_handles: Weak<Holder>,
    has_registered: AtomicBool,
    /// The claims that are older than this [ID](next_id) are released, also those of nested owners.
    released_at: AtomicU64,
}

impl Holder {
    pub(super) fn has_only_labels_of(&self, scope: &Labels) -> bool {
        self.0.labels.iter().all(|label| scope.contains(label))
    }
}

impl Identity {
    /// Returns this owner and those that it is nested in.
    fn lineage(self: &Arc<Self>) -> impl Iterator<Item = &Arc<Identity>> {
        std::iter::successors(Some(self), |identity| identity.outer.as_ref())
    }

    fn is_within(self: &Arc<Self>, outer: &Arc<Identity>) -> bool {
        self.lineage().any(|other| Arc::ptr_eq(other, outer))
    }

    fn has_views(&self) -> bool {
        self.views.strong_count() > 0
    }
}

impl Owner {
    pub(super) fn new(labels: Labels, outer: Option<Arc<Owner>>) -> Arc<Owner> {
        Owner::create(labels, outer, false)
    }

    /// Returns the owner of what a value registers that the scopes with `labels` share.
    pub(super) fn of_shared_value(labels: Labels) -> Arc<Owner> {
        Owner::create(labels, None, true)
    }

    fn create(labels: Labels, outer: Option<Arc<Owner>>, is_shared_value: bool) -> Arc<Owner> {
        Arc::new_cyclic(|views| {
            let holder = Arc::new_cyclic(|holder| {
                Holder(Arc::new(Identity {
                    labels,
                    outer: outer.as_ref().map(|outer| outer.identity().clone()),
                    is_shared_value,
                    views: views.clone(),
                    views_and_handles: holder.clone(),
                    has_registered: AtomicBool::new(false),
                    released_at: AtomicU64::new(0),
                }))
            });
            Owner { holder, _outer: outer }
        })
    }

    fn identity(&self) -> &Arc<Identity> {
        &self.holder.0
    }

    pub(super) fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    pub(super) fn has_registered(&self) -> bool {
        self.identity().has_registered.load(Relaxed)
    }

    /// Releases all claims of this owner and of those that are nested in it.
    pub(super) fn release(&self) {
        self.identity().released_at.store(next_id(), Relaxed);
    }
}

/// Which claims keep an item from ending.
#[derive(Clone, Copy, Debug)]
pub(super) enum SparedBy<'a> {
    /// Those of any owner.
    Any,
    /// Those of the peers of a released scope with these labels.
    Peers(&'a Labels),
    /// Those of owners that neither contain this one nor are nested in it. A shared value acts for the
    /// scopes that use it, so it keeps nothing from them.
    OthersThan(&'a Holder),
    /// Those of another scope with the labels of this owner, or of a scope that it is nested in.
    TwinsOf(&'a Owner),
}

impl SparedBy<'_> {
    fn includes(self, owner: &Arc<Identity>) -> bool {
        let mut scopes = owner.lineage().filter(|scope| scope.has_views());
        match self {
            SparedBy::Any => true,
            SparedBy::Peers(labels) => scopes.any(|scope| {
                scope.labels == *labels
                    || scope.is_shared_value && labels.iter().all(|it| scope.labels.contains(it))
            }),
            SparedBy::OthersThan(Holder(own)) => {
                let is_nested = owner.is_within(own) || own.is_within(owner);
                !is_nested && (own.is_shared_value || !owner.is_shared_value)
            }
            SparedBy::TwinsOf(own) => scopes.any(|scope| {
                let own = own.identity();
                let is_twin = |it: &Arc<Identity>| it.labels == scope.labels && !it.is_shared_value;
                !scope.is_shared_value && !own.is_within(scope) && own.lineage().any(is_twin)
            }),
        }
    }
}

#[derive(Debug)]
struct Claim {
    made_by: Arc<Identity>,
    /// An [ID](next_id) from the time of the claim.
    made_at: u64,
}

impl Claim {
    /// Returns the owner that has the claim now, if any.
    fn owner(&self) -> Option<&Arc<Identity>> {
        if self.made_by.lineage().any(|it| it.released_at.load(Relaxed) > self.made_at) {
            return None;
        }
        self.made_by.lineage().find(|it| it.views_and_handles.strong_count() > 0)
    }
}

/// Something that can be claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item(u64);

impl Item {
    pub(super) fn new() -> Item {
        Item(next_id())
    }

    pub(super) fn of(registration: &Registration) -> Item {
        Item(registration.serial_number())
    }
}

/// Keyed by the item, and by the address of the owner that has made the claim.
type Claims = BTreeMap<(Item, usize), Claim>;

/// Adds `claim`, unless its owner has a later one of `item`.
fn insert(claims: &mut Claims, item: Item, claim: Claim) {
    let (key, made_at) = ((item, Arc::as_ptr(&claim.made_by).addr()), claim.made_at);
    let claim = claims.entry(key).or_insert_with(|| claim);
    claim.made_at = claim.made_at.max(made_at);
}

/// The claims of the [contents](super::contents::ScopeContents) that have one set of labels.
#[derive(Debug, Default)]
pub(super) struct Owners {
    claims: Claims,
    pruning: Pruning<MIN_CLAIMS_TO_PRUNE>,
}

impl Owners {
    pub(super) fn claim(&mut self, owner: Option<&Arc<Owner>>, registration: &Registration) {
        self.claim_item(owner, Item::of(registration));
    }

    pub(super) fn claim_item(&mut self, owner: Option<&Arc<Owner>>, item: Item) {
        let Some(made_by) = owner.map(|owner| owner.identity().clone()) else { return };
        made_by.lineage().for_each(|identity| identity.has_registered.store(true, Relaxed));
        insert(&mut self.claims, item, Claim { made_by, made_at: next_id() });
        let claims = &mut self.claims;
        self.pruning.run_if_due(claims.len(), || {
            for (&(item, _), claim) in std::mem::take(claims).iter() {
                if let Some(owner) = claim.owner() {
                    insert(claims, item, Claim { made_by: owner.clone(), made_at: claim.made_at });
                }
            }
            claims.len()
        });
    }

    fn claims_of(&self, item: Item) -> impl Iterator<Item = (&(Item, usize), &Claim)> {
        self.claims.range((item, 0)..).take_while(move |(key, _)| key.0 == item)
    }

    pub(super) fn is_spared(&self, item: Item, spared: SparedBy<'_>) -> bool {
        let mut owners = self.claims_of(item).filter_map(|(_, claim)| claim.owner());
        owners.any(|owner| spared.includes(owner))
    }

    /// Releases the claim that `holder` has of `item`, and returns whether the item must end.
    pub(super) fn release(&mut self, item: Item, holder: Option<&Holder>) -> bool {
        let Some(holder) = holder else { return true };
        self.claims.remove(&(item, Arc::as_ptr(&holder.0).addr()));
        !self.is_spared(item, SparedBy::OthersThan(holder))
    }

    /// Forgets the claims of an item that has ended. They pass to its `successor`, if it has one.
    pub(super) fn end(&mut self, item: Item, successor: Option<Item>) {
        for key in Vec::from_iter(self.claims_of(item).map(|(key, _)| *key)) {
            if let Some((claim, successor)) = self.claims.remove(&key).zip(successor) {
                insert(&mut self.claims, successor, claim);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Engine, ManualClock, Registry};

    #[test]
    fn an_outer_scope_keeps_no_claim_of_an_unregistered_inner_one() {
        let registry = Registry::new();
        let clock = ManualClock::at(std::time::Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let [(old, old_shard, _old_reads), (new, _new_shard, _new_reads)] = [(); 2].map(|()| {
            let node = registry.scope([("node", "1")]).unwrap();
            let shard = node.scope([("shard", "1")]).unwrap();
            let reads = shard.counter("reads_total", "Reads.").unwrap();
            (node, shard, reads)
        });
        let is_exported = || {
            engine.refresh();
            engine.refresh().counter("reads_total").is_ok()
        };
        old_shard.unregister();
        assert!(is_exported());
        new.unregister();
        assert!(!is_exported());
        drop(old);
    }

    #[test]
    fn the_claims_of_dropped_owners_do_not_accumulate() {
        let (mut owners, item) = (Owners::default(), Item::new());
        let outer = Owner::new(Labels::default(), None);
        for outer in [None, Some(&outer)].repeat(500) {
            owners.claim_item(Some(&Owner::new(Labels::default(), outer.cloned())), item);
            assert!(owners.claims.len() <= MIN_CLAIMS_TO_PRUNE);
        }
        assert!(owners.is_spared(item, SparedBy::Any));
        outer.release();
        assert!(!owners.is_spared(item, SparedBy::Any));
    }
}
