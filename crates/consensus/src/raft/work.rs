//! Decides which part of a `Ready` loop appends and which applies.
//!
//! If the application marks both, its marks decide. Otherwise, a `Ready` with one kind of work is
//! timed as that kind. For one with both, `advance_append` and `advance_append_async` separate the
//! append from the apply, whereas `advance` reports them together.

use crate::consensus::Node;
use std::ops::Range;
use tachometer_engine::Stamp;

/// If a `Ready` with nothing to persist takes this long until its `advance_append`, the application
/// must have applied its entries first.
const MIN_APPLY_NS: u64 = 50_000_000;

#[derive(Default)]
pub(super) struct Work {
    /// Whether the application has ever marked an append, and an apply.
    marks_append: bool,
    marks_apply: bool,
    /// Whether the application's last `advance` method reported the append separately from the
    /// apply.
    advances_apart: bool,
    /// Whether the application has been seen to apply entries before it reports the append,
    /// although it reports the two separately.
    applies_early: bool,
    /// Whether the application has persisted in the background, and whether it has applied in the
    /// background or in parts.
    appends_elsewhere: bool,
    applies_elsewhere: bool,
    /// The indexes and the bytes of entries that the application has been given to append, but
    /// whose append has not been reported to the probe as begun.
    append: (Range<u64>, u64),
    /// The committed entries whose apply has not begun.
    apply: Range<u64>,
    /// The last index of the apply that the application has begun by calling
    /// `ProbedNode::applying`.
    marked_apply: Option<u64>,
    /// When the application got the current `Ready`, if that has entries to apply and none to
    /// append.
    apply_only_since: Option<Stamp>,
}

impl Work {
    #[inline(always)]
    fn is_marked(&self) -> bool {
        self.marks_append && self.marks_apply
    }

    /// Called with the entries of a `Ready` without a snapshot, their bytes, and its committed
    /// entries.
    #[inline(always)]
    pub fn on_ready(
        &mut self,
        node: &mut Node,
        append: (Range<u64>, u64),
        committed: Range<u64>,
        must_sync: bool,
    ) {
        let now = node.turn_began();
        let is_apart = self.advances_apart && !self.applies_early;
        if self.is_marked() {
            self.append = append;
            self.defer(committed);
        } else if committed.is_empty() {
            node.append_began(append.0, append.1);
        } else if is_apart && (must_sync || !append.0.is_empty()) {
            node.append_began(append.0, append.1);
            self.defer(committed);
        } else if append.0.is_empty() {
            node.apply_began(committed);
            self.apply_only_since = is_apart.then_some(now);
        } else {
            node.append_and_apply_began(append.0, append.1, committed);
        }
    }

    /// Called with committed entries that the application may apply from now on.
    #[inline(always)]
    pub fn on_committed_entries(&mut self, node: &mut Node, committed: Range<u64>) {
        if committed.is_empty() {
        } else if self.is_marked() {
            self.defer(committed);
        } else {
            node.apply_began(committed);
        }
    }

    #[inline(always)]
    fn defer(&mut self, committed: Range<u64>) {
        if self.apply.is_empty() {
            self.apply = committed;
        } else if !committed.is_empty() {
            self.apply.end = committed.end;
        }
    }

    pub fn mark_append(&mut self, node: &mut Node) {
        self.marks_append = true;
        self.end_marked_apply(node);
        self.begin_append(node);
    }

    pub fn mark_apply(&mut self, node: &mut Node) {
        self.marks_apply = true;
        if !self.is_marked() || self.apply.is_empty() {
            return;
        }
        if !self.appends_elsewhere {
            node.append_ended();
        }
        self.marked_apply = Some(self.apply.end - 1);
        self.begin_apply(node);
    }

    #[inline(always)]
    fn end_marked_apply(&mut self, node: &mut Node) {
        if let Some(index) = self.marked_apply.take().filter(|_| !self.applies_elsewhere) {
            node.apply_ended(index);
        }
    }

    #[inline(always)]
    fn begin_append(&mut self, node: &mut Node) {
        if !self.append.0.is_empty() {
            let (indexes, bytes) = std::mem::take(&mut self.append);
            node.append_began(indexes, bytes);
        }
    }

    #[inline(always)]
    fn begin_apply(&mut self, node: &mut Node) {
        if !self.apply.is_empty() {
            node.apply_began(std::mem::take(&mut self.apply));
        }
    }

    /// Called by each `advance` method that takes a `Ready`. `is_apart` is `false` for `advance`
    /// itself, and `background` has the number of a `Ready` that is not persisted yet.
    #[inline(always)]
    pub fn on_advance(&mut self, node: &mut Node, is_apart: bool, background: Option<u64>) {
        node.turn_ended();
        self.advances_apart = is_apart;
        if let Some(since) = self.apply_only_since.take() {
            self.applies_early |= since.elapsed_ns() >= MIN_APPLY_NS;
        }
        if self.is_marked() {
            self.end_marked_apply(node);
            self.begin_append(node);
        }
        match background {
            Some(number) => {
                self.appends_elsewhere = true;
                node.append_continues(number);
            }
            None => node.append_ended(),
        }
        if !self.is_marked() {
            self.begin_apply(node);
        }
    }

    /// Called when the application has reported the entries up to `index` as applied.
    #[inline(always)]
    pub fn on_applied(&mut self, node: &mut Node, index: u64, is_in_parts: bool) {
        self.applies_elsewhere |= is_in_parts;
        self.marked_apply = None;
        if self.apply.start <= index {
            self.begin_apply(node);
        }
        node.apply_ended(index);
    }

    /// Called on each tick. Ends the loop's turn, and reports any append or apply as begun that the
    /// application has not marked. A loop ticks only after it has advanced its last `Ready`, even
    /// if that call bypassed the wrapper.
    #[inline]
    pub fn on_tick(&mut self, node: &mut Node) {
        node.turn_ended();
        self.begin_append(node);
        self.begin_apply(node);
    }
}
