//! Cuts of this process, for all of its registries: each also takes retired slots a step further towards their next use.

use super::cutter::{Cut, Cutter, SlotView};
use crate::locks;
use crate::shard::{DOMAIN, fork};
use std::time::Duration;

/// Cuts, and waits for threads inside a record no longer than `limit`.
pub fn cut_process(cutter: &mut Cutter, limit: Duration) -> Cut {
    cutter.survive_fork(fork::generation());
    // SAFETY: `locks::retire` has the same contract.
    unsafe { cutter.retire(locks::take_retired()) };
    let cut = cutter.cut(&DOMAIN, limit, |fit| {
        let slots = locks::setup();
        fit(SlotView { scalars: slots.scalars(), shapes: slots.shapes() });
    });
    let zeroed = cutter.take_zeroed();
    if !zeroed.is_empty() {
        let mut slots = locks::setup();
        zeroed.into_iter().for_each(|range| slots.recycle(range));
    }
    cut
}

/// Recycles retired slots at once, for a registration that found none free; `false` if there were none.
pub fn reclaim(limit: Duration) -> bool {
    let mut cutter = locks::cutter();
    let any = locks::any_retired() || cutter.is_zeroing();
    // Two banks to zero, and one more for a cut that was not complete.
    for _ in 0..3 {
        if locks::any_retired() || cutter.is_zeroing() {
            cut_process(&mut cutter, limit);
        }
    }
    any
}
