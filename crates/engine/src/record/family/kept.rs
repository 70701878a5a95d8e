//! Handles that spare an adapter the lookup of a series, for as long as they are as good as one.

use super::element::Element;
use super::labels::Labels;
use super::of::FamilyOf;

/// A handle to a series of a family that does not expire. Like any handle, it delays [`FamilyOf::forget`].
#[derive(Debug)]
pub struct Kept<M> {
    handle: M,
    /// The family's count of removals before the handle was made.
    removals: u32,
}

impl<M: Element> Kept<M> {
    /// Creates the series. Returns `None` if the family expires or has overflowed. This takes a lock.
    pub fn new<L: Labels>(family: &FamilyOf<M, L>, values: L::Values<'_>) -> Option<Kept<M>> {
        let dynamic = family.dynamic();
        let removals = dynamic.finished_removals();
        let kept = Kept { handle: family.handle(values), removals };
        dynamic.keeps_all_members().then_some(kept)
    }

    /// Returns the handle, unless any series was removed from its `family` since it was made.
    #[inline]
    pub fn get<L: Labels>(&self, family: &FamilyOf<M, L>) -> Option<&M> {
        (family.dynamic().removal_count() == self.removals).then_some(&self.handle)
    }
}
