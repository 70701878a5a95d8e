//! Finds out whether a span closes because its owner has dropped it, or because its last child has closed.
//!
//! `tracing` tells a layer neither. Its registry releases a closed span's parent first, and then drops the
//! span's extensions. So a parent that closes while a [`Closing`] exists was only kept open by that child.
//! When its owner dropped it is unknown. The best estimate is the end of its own work, which includes the
//! children that have run inside it, but not those of other tasks.
//!
//! If one of these signs misleads, a span lasts until it closes or until its last exit.

use std::cell::Cell;
use tracing_core::span::{Attributes, Id};
use tracing_subscriber::registry::{LookupSpan, SpanRef};

/// No span has this ID.
const NONE: u64 = 0;

thread_local! {
    /// The wrapping sum of the IDs of the spans that this thread is in, which identifies that set.
    static ENTERED: Cell<u64> = const { Cell::new(NONE) };
    /// The span that this thread has created last.
    static NEWEST: Cell<u64> = const { Cell::new(NONE) };
    /// The parent of the span that is closing, and that span too if a child has kept it open. Another
    /// layer may yet ask about the latter.
    static KEPT_OPEN: Cell<[u64; 2]> = const { Cell::new([NONE; 2]) };
}

/// How a span relates to its parent.
#[derive(Clone, Copy, Default)]
pub(super) struct Ancestry {
    has_parent: bool,
    /// [`ENTERED`] at the span's creation, if that has given it its parent.
    surroundings: u64,
    has_run_inside: bool,
    exits_outside: u8,
}

impl Ancestry {
    #[inline]
    pub(super) fn of_new_span(attributes: &Attributes<'_>, id: &Id) -> Ancestry {
        NEWEST.set(id.into_u64());
        let surroundings = if attributes.is_contextual() { ENTERED.get() } else { NONE };
        let has_parent = surroundings != NONE || attributes.parent().is_some();
        Ancestry { has_parent, surroundings, ..Ancestry::default() }
    }

    #[inline]
    fn is_inside_parent(self) -> bool {
        self.surroundings != NONE && self.surroundings == ENTERED.get()
    }

    /// Called after [`exit`].
    #[inline]
    pub(super) fn note_exit(&mut self) {
        if self.is_inside_parent() {
            self.has_run_inside = true;
        } else {
            self.exits_outside = self.exits_outside.saturating_add(1);
        }
    }

    /// Whether the span is a part of its parent's own work. `instrument` enters a span once more to
    /// drop its future, which can happen anywhere.
    #[inline]
    pub(super) fn is_part_of_parent(self) -> bool {
        self.has_run_inside && self.exits_outside <= 1
    }

    /// Whether the span's close matters to a parent. It does not while this thread is in that parent.
    #[inline]
    pub(super) fn concerns_parent(self) -> bool {
        self.has_parent && !self.is_inside_parent()
    }
}

#[inline]
pub(super) fn enter(id: &Id) {
    ENTERED.set(ENTERED.get().wrapping_add(id.into_u64()));
}

#[inline]
pub(super) fn exit(id: &Id) {
    ENTERED.set(ENTERED.get().wrapping_sub(id.into_u64()));
}

/// Whether this thread has created the span, and no other since.
#[inline]
pub(super) fn is_newest(id: &Id) -> bool {
    NEWEST.get() == id.into_u64()
}

/// Whether a span that closes now was only kept open by a child.
#[inline]
pub(super) fn was_kept_open(id: &Id) -> bool {
    KEPT_OPEN.get().contains(&id.into_u64())
}

/// Notes that `span` is about to release `parent`.
pub(super) fn release_parent<'a, S: LookupSpan<'a>>(span: &SpanRef<'a, S>, parent: &Id) {
    let own = if was_kept_open(&span.id()) { span.id().into_u64() } else { NONE };
    // Another layer may have added one already.
    drop(span.extensions_mut().replace(Closing));
    KEPT_OPEN.set([parent.into_u64(), own]);
}

/// An extension of a span that closes. It has no size, and the registry reuses the table that holds it.
struct Closing;

impl Drop for Closing {
    fn drop(&mut self) {
        KEPT_OPEN.set([NONE; 2]);
    }
}
