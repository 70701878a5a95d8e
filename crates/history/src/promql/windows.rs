//! What histograms gained in the windows that queries asked for last.
//!
//! A rule asks for the same span again and again, each time a second later, and a graph for one beside the other. Nearly all rows of
//! such a window were added up the last time. So what they came to is remembered, and only those rows are read that the window has left, or
//! come to.

use crate::column::ALLOCATION;
use crate::column::chunk::Chunk;
use crate::explicit;
use crate::packing::plain::Cursor;
use crate::reading::Reading;
use crate::store::tier::Part;
use crate::total::distribution;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use tachometer_engine::Kind;
use tachometer_engine::columns::Gain;
use tachometer_query::Distribution;

/// See the module. Valid for one store.
#[derive(Debug, Default)]
pub(crate) struct Windows(Mutex<Remembered>);

#[derive(Debug, Default)]
struct Remembered {
    /// By the serial number of the series, and how long they are.
    windows: HashMap<(u64, i64), Window, foldhash::fast::RandomState>,
    bytes: usize,
    /// The end of a window for which there was no room though old ones were dropped.
    full_at: Option<i64>,
    /// The number of windows that were left when old ones were last dropped.
    left: usize,
}

/// The rows of a window, and what they came to.
#[derive(Debug)]
struct Window {
    rows: Vec<Counted>,
    /// Some buckets may be empty.
    gained: Gain,
    to: i64,
}

/// Rows of a block.
#[derive(Debug)]
struct Counted {
    tier: usize,
    block: u32,
    rows: Range<usize>,
    /// Where reading continues when the window's start and its end move on.
    cursors: [Cursor; 2],
}

/// Windows that end so much before another one are not asked for any more, in milliseconds.
const OLD: i64 = 60_000;

impl Windows {
    /// What [`Reading::gained`] says, for a query that asked for a window of this `span`. At most so many `bytes` are kept.
    pub(crate) fn gained(
        &self,
        of: &Reading,
        span: i64,
        (after, to): (i64, i64),
        bytes: usize,
    ) -> Distribution {
        let id = (of.serial, span);
        let known = self.with(|all| {
            let known = all.windows.remove(&id)?;
            all.bytes -= known.bytes();
            Some(known)
        });
        let mut rows = of.counted(after, to);
        let mut moved = known.and_then(|known| of.moved(known, &mut rows));
        if let Some(moved) =
            moved.as_mut().filter(|_| of.key.definition.kind == Kind::FloatHistogram)
        {
            moved.sum = explicit::bits(of.float_sum(after, to));
        }
        let gained = moved.unwrap_or_else(|| of.gained(after, to).to_gain());
        // Leaves out the empty buckets without a branch, which would often be mispredicted.
        let (mut filled, mut len) = (vec![(0, 0); gained.buckets.len()], 0);
        for &(ordinal, count) in &gained.buckets {
            filled[len] = (ordinal as usize, count);
            len += usize::from(count > 0);
        }
        let counted = filled[..len].iter().copied();
        let distribution = distribution(counted, gained.sum, &of.key.definition);
        self.with(|all| all.keep(id, Window { rows, gained, to }, bytes));
        distribution
    }

    pub(crate) fn bytes(&self) -> usize {
        self.with(|all| all.bytes)
    }

    fn with<T>(&self, act: impl FnOnce(&mut Remembered) -> T) -> T {
        act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Remembered {
    fn keep(&mut self, id: (u64, i64), window: Window, most: usize) {
        let more = window.bytes();
        if self.bytes + more > most && self.full_at != Some(window.to) {
            self.drop_old(window.to);
            self.full_at = Some(window.to);
        } else if self.windows.len() > 2 * self.left {
            // The windows of series that have ended must not pile up until the cache is full.
            self.drop_old(window.to);
        }
        if self.bytes + more <= most {
            self.bytes += more;
            let before = self.windows.insert(id, window);
            self.bytes -= before.map_or(0, |before| before.bytes());
        }
    }

    fn drop_old(&mut self, now: i64) {
        self.windows.retain(|_, known| known.to >= now - OLD);
        self.bytes = self.windows.values().map(Window::bytes).sum();
        self.left = self.windows.len();
        self.windows.shrink_to(2 * self.left);
    }
}

impl Window {
    fn bytes(&self) -> usize {
        let rows = self.rows.capacity() * size_of::<Counted>();
        let gained = self.gained.buckets.capacity() * size_of::<(u32, u64)>();
        size_of::<Window>() + rows + gained + 3 * ALLOCATION
    }
}

impl Reading {
    /// The rows of which [`Reading::gained`] has what was gained in them.
    fn counted(&self, after: i64, to: i64) -> Vec<Counted> {
        let rows = |(index, (part, chunk)): (usize, (&Part, Option<&Chunk>))| {
            chunk?;
            let hi = part.hi.min(part.times.partition_point(|&time| time <= to));
            let rows = self.first_counted(index, after)..hi;
            let (tier, block, cursors) = (part.tier, part.block, Default::default());
            (!rows.is_empty()).then_some(Counted { tier, block, rows, cursors })
        };
        self.parts().enumerate().filter_map(rows).collect()
    }

    /// What was gained in the rows `now`, by a window that was there before them: of a block only those rows are read that one of the two
    /// does not have. `None` if a block of the former is not read here any more, the window went back, or reading all of it is no more work.
    fn moved(&self, before: Window, now: &mut [Counted]) -> Option<Gain> {
        let is_same = |a: &Counted, b: &Counted| (a.tier, a.block) == (b.tier, b.block);
        let mut kept = 0;
        for had in &before.rows {
            let has = &now.iter().find(|has| is_same(has, had))?.rows;
            if has.start < had.rows.start || has.end < had.rows.end {
                return None;
            }
            kept += (has.start..had.rows.end).len();
        }
        let [had, has] =
            [&before.rows, &*now].map(|all| all.iter().map(|one| one.rows.len()).sum::<usize>());
        if 2 * (had + has - 2 * kept) > has {
            return None;
        }
        let (mut gained, mut others) = (before.gained, Vec::new());
        let precision = self.key.definition.precision;
        for has in now {
            let (_, chunk) =
                self.parts().find(|(part, _)| (part.tier, part.block) == (has.tier, has.block))?;
            let (mut gone, mut come) = (0..0, has.rows.clone());
            if let Some(had) = before.rows.iter().find(|had| is_same(has, had)) {
                gone = had.rows.start..has.rows.start.min(had.rows.end);
                come.start = come.start.max(had.rows.end);
                has.cursors = had.cursors;
            }
            for ((rows, is_more), cursor) in
                [(gone, false), (come, true)].into_iter().zip(&mut has.cursors)
            {
                if rows.is_empty() {
                    continue;
                }
                chunk?.gained_from(cursor, has.block, precision, (rows, true), |_, gain| {
                    // A linear search is faster than a binary one here, because the list is not in the CPU's cache.
                    let mut known = gained.buckets.iter_mut().peekable();
                    for &(ordinal, count) in &gain.buckets {
                        let count = if is_more { count } else { count.wrapping_neg() };
                        while known.next_if(|bucket| bucket.0 < ordinal).is_some() {}
                        match known.next_if(|bucket| bucket.0 == ordinal) {
                            Some(bucket) => bucket.1 = bucket.1.wrapping_add(count),
                            None => others.push((ordinal, count)),
                        }
                    }
                    let sum = if is_more { gain.sum } else { gain.sum.wrapping_neg() };
                    gained.sum = gained.sum.wrapping_add(sum);
                });
            }
        }
        // Some empty buckets are kept, because most are soon filled again.
        if !others.is_empty() {
            gained.buckets.reserve_exact(others.len());
            gained.buckets.append(&mut others);
            gained.buckets.sort_by_key(|bucket| bucket.0);
            gained.buckets.dedup_by(|later, kept| {
                let is_same = later.0 == kept.0;
                kept.1 = if is_same { kept.1.wrapping_add(later.1) } else { kept.1 };
                is_same
            });
            if gained.buckets.iter().filter(|bucket| bucket.1 == 0).count()
                > gained.buckets.len() / 4
            {
                gained.buckets.retain(|bucket| bucket.1 > 0);
            }
        }
        Some(gained)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_windows_of_series_that_ended_are_dropped_before_the_cache_is_full() {
        let mut all = Remembered::default();
        // In each second, one series is read for the last time.
        let recent = OLD as usize / 1_000 + 1;
        for serial in 0..10_000 {
            let window = Window { rows: Vec::new(), gained: Gain::default(), to: 1_000 * serial };
            all.keep((serial as u64, 60_000), window, usize::MAX);
            assert!(all.windows.len() <= 2 * recent, "{} windows", all.windows.len());
        }
        assert!((9_940..10_000).all(|serial| all.windows.contains_key(&(serial, 60_000))));
        assert_eq!(all.bytes, all.windows.values().map(Window::bytes).sum::<usize>());
    }
}
