//! Lets a collector bring its series up to date after the cut.
//!
//! A collector runs before the cut, so a snapshot can have an effect, such as a successful write, that
//! is newer than a collected cause, such as the commit index. A cause that is read again after the cut
//! covers all effects in it; see [`Published`](tachometer_kernel::probe::Published). The collector records
//! that reading as usual, which leaves it to the next cut, and *amends* this snapshot with it.

use super::Registry;
use super::collectors::Collector;
use std::sync::Arc;

/// The values that replace those of a snapshot's cut, with their slots.
#[derive(Debug, Default)]
pub struct Amendments(pub(crate) Vec<(u32, u64)>);

/// The second step of a collector that has run.
#[derive(Clone)]
pub(crate) struct Amender(pub(crate) Arc<dyn Fn(&mut Amendments) + Send + Sync>);

crate::debug! { Amender {} }

/// Like [`add_weak_collector`](super::collectors::add_weak_collector), but if `collect` returns `true`,
/// `amend` is called after the cut. That call has no timeout, so it must not run the application's code.
pub fn add_amending_collector<T: Send + Sync + 'static>(
    registry: &Registry,
    owner: &Arc<T>,
    collect: fn(&T) -> bool,
    amend: fn(&T, &mut Amendments),
) -> Collector {
    let weak = Arc::downgrade(owner);
    let amender = Amender(Arc::new(move |amendments| {
        if let Some(owner) = weak.upgrade() {
            amend(&owner, amendments);
        }
    }));
    let (weak, inner) = (Arc::downgrade(owner), Arc::downgrade(&registry.inner));
    let call = Arc::new(move || {
        if weak.upgrade().is_some_and(|owner| collect(&owner))
            && let Some(inner) = inner.upgrade()
        {
            inner.lock().amenders.push(amender.clone());
        }
    });
    registry.add_hook(call, None, Some(Arc::<T>::downgrade(owner)))
}
