//! Handles that can be moved to another series while threads record through them.
//!
//! # Correctness
//!
//! **Each update is in exactly one series, even if the old one is unregistered right after a move.** An outlet is a
//! [lease](tachometer_kernel::lease), which a thread reads inside its update. An unregistered series stays until a
//! later cut is settled. An update that has found the old slot cannot have seen that cut's flip, so the cut includes it.
//!
//! An outlet does not keep its series alive. Its owner must hold a handle for as long as the outlet leads there.

use super::group::Group;
use crate::{CounterRef, HistogramRef};
use tachometer_kernel::lease::Lease;
use tachometer_kernel::record::{Access, Update, try_add_leased, try_record_leased};
use tachometer_kernel::slots::SINK;

/// Adds to the counter that it was last connected to. Before that, its updates count as rejected.
#[derive(Debug)]
pub struct CounterOutlet(Lease);

/// Like [`CounterOutlet`], for a histogram.
#[derive(Debug)]
pub struct HistogramOutlet(pub(super) Lease);

impl Default for CounterOutlet {
    fn default() -> Self {
        CounterOutlet(Lease::new(SINK as u32))
    }
}

impl Default for HistogramOutlet {
    fn default() -> Self {
        HistogramOutlet(Lease::new(SINK as u32))
    }
}

impl CounterOutlet {
    /// Leads all further updates to `counter`.
    pub fn connect<'a>(&self, counter: impl Into<CounterRef<'a>>) {
        self.0.renew(counter.into().slot);
    }

    /// Adds one.
    #[inline(always)]
    pub fn inc(&self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(&self, n: u64) {
        if !try_add_leased(&self.0, n) {
            add_slowly(&self.0, n);
        }
    }

    /// Adds `n` as a part of `group`.
    #[inline(always)]
    pub fn add_in(&self, group: &Group, n: u64) {
        if !group.inner.try_add_leased(&self.0, n) {
            add_slowly(&self.0, n);
        }
    }
}

impl HistogramOutlet {
    /// Leads all further updates to `histogram`.
    pub fn connect<'a>(&self, histogram: impl Into<HistogramRef<'a>>) {
        self.0.renew(histogram.into().slot);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record(&self, value: u64, n: u64) {
        if !try_record_leased(&self.0, value, n) {
            record_slowly(&self.0, value, n);
        }
    }

    /// Records `value` `n` times as a part of `group`.
    #[inline(always)]
    pub fn record_in(&self, group: &Group, value: u64, n: u64) {
        if !group.inner.try_record_leased(&self.0, value, n) {
            record_slowly(&self.0, value, n);
        }
    }
}

// These are `extern "C"` so that they cannot unwind, which lets a caller keep its group in registers.

#[cold]
#[inline(never)]
extern "C" fn add_slowly(lease: &Lease, n: u64) {
    let access = Access::enter();
    access.apply(Update::Add { slot: lease.peek(&access), n });
}

#[cold]
#[inline(never)]
extern "C" fn record_slowly(lease: &Lease, value: u64, n: u64) {
    let access = Access::enter();
    access.apply(Update::Record { slot: lease.peek(&access), value, n });
}
