//! Extra coverage feedback for libFuzzer, based on the order of events.
//!
//! Most bugs in a series' life cycle need a rare order of events rather than rarely executed code:
//! for example, a series is updated, expires, and is updated again before the next snapshot. The
//! last few events of each series therefore count as a coverage feature, so libFuzzer keeps inputs
//! that produce a new order.

use std::sync::atomic::{AtomicU8, Ordering};

const COUNTERS: usize = 1 << 14;

/// libFuzzer finds these counters by the name of their section, and clears them before each input.
// The section attribute is sound, because libFuzzer expects an array of bytes there.
#[allow(unsafe_code)]
#[cfg_attr(target_os = "linux", unsafe(link_section = "__libfuzzer_extra_counters"))]
static REACHED: [AtomicU8; COUNTERS] = [const { AtomicU8::new(0) }; COUNTERS];

/// An event in the life of a series. The values start at 1, because 0 stands for "no event" in a
/// [`RecentEvents`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Recorded = 1,
    RecordedInGroup,
    /// A handle to the series was taken and kept.
    HandleRetained,
    /// A kept handle was dropped.
    HandleDropped,
    /// A complete snapshot was taken.
    CompleteSnapshot,
    /// A snapshot was taken while a group of updates was open.
    IncompleteSnapshot,
    Expired,
    EngineRestarted,
    ThreadEnded,
}

/// The last three events of a series, in four bits each, with the latest in the lowest bits.
/// Consecutive equal events count once.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentEvents(u16);

impl RecentEvents {
    /// Adds an event in the life of a series. `class` identifies the kind of series, so that the
    /// same events count as a new feature for each kind.
    pub fn add(&mut self, class: usize, event: Event) {
        let event = event as u16;
        if self.0 & 0xF == event {
            return;
        }
        self.0 = (self.0 << 4 | event) & 0xFFF;
        // A multiplicative hash spreads the combinations of class and events over the counters.
        let feature = (class * 0x1000 + usize::from(self.0)).wrapping_mul(0x9E37_79B1) >> 8;
        let reached = &REACHED[feature % COUNTERS];
        // Relaxed: only one thread counts, and libFuzzer reads the counters after the input has
        // run.
        reached.store(reached.load(Ordering::Relaxed).saturating_add(1), Ordering::Relaxed);
    }
}
