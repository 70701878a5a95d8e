//! What histograms gained in the windows that queries asked for last.
//!
//! A rule asks for the same span again and again, each time a second later, and a graph for one beside the other. Nearly all rows of
//! such a window were added up the last time. So what they came to is remembered, and only those rows are read that the window has left, or
//! come to.

use crate::column::ALLOCATION;
use crate::column::chunk::Chunk;
use crate::reading::{Reading, distribution};
use crate::store::tier::Part;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use tachometer_engine::inside::Gain;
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
}

/// The rows of a window, and what they came to.
#[derive(Debug)]
struct Window {
    rows: Vec<Counted>,
    gained: Gain,
    to: i64,
}

/// Rows of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Counted {
    tier: usize,
    block: u32,
    rows: Range<usize>,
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
        let rows = of.counted(after, to);
        let moved = known.and_then(|known| of.moved(known, &rows));
        let gained = moved.unwrap_or_else(|| of.gained(after, to).to_gain());
        let counted = gained.buckets.iter().map(|&(ordinal, count)| (ordinal as usize, count));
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
            self.windows.retain(|_, known| known.to >= window.to - OLD);
            self.bytes = self.windows.values().map(Window::bytes).sum();
            self.full_at = Some(window.to);
        }
        if self.bytes + more <= most {
            self.bytes += more;
            let before = self.windows.insert(id, window);
            self.bytes -= before.map_or(0, |before| before.bytes());
        }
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
            (!rows.is_empty()).then_some(Counted { tier: part.tier, block: part.block, rows })
        };
        self.parts().enumerate().filter_map(rows).collect()
    }

    /// What was gained in the rows `now`, by a window that was there before them: of a block only those rows are read that one of the two
    /// does not have. `None` if a block of the former is not read here any more, the window went back, or reading all of it is no more work.
    fn moved(&self, before: Window, now: &[Counted]) -> Option<Gain> {
        let same = |rows: &[Counted], of: &Counted| {
            let found = rows.iter().find(|one| (one.tier, one.block) == (of.tier, of.block));
            found.map(|one| one.rows.clone())
        };
        let (mut gone, mut come) = (Vec::new(), Vec::new());
        for had in &before.rows {
            let has = same(now, had)?;
            if has.start < had.rows.start || has.end < had.rows.end {
                return None;
            }
            gone.push((had, had.rows.start..has.start.min(had.rows.end)));
            come.push((had, had.rows.end.max(has.start)..has.end));
        }
        come.extend(now.iter().filter_map(|has| match same(&before.rows, has) {
            None => Some((has, has.rows.clone())),
            Some(_) => None,
        }));
        let read: usize = gone.iter().chain(&come).map(|(_, rows)| rows.len()).sum();
        if 2 * read > now.iter().map(|has| has.rows.len()).sum() {
            return None;
        }
        let (mut gained, mut others) = (before.gained, Vec::new());
        let precision = self.key.definition.precision;
        let mut each = |(of, rows): (&Counted, Range<usize>), is_more: bool| {
            let is_its = |part: &Part| (part.tier, part.block) == (of.tier, of.block);
            let (part, chunk) = self.parts().find(|(part, _)| is_its(part))?;
            chunk?.gained(part.block, precision, (rows, true), |_, gain| {
                for &(ordinal, count) in &gain.buckets {
                    let count = if is_more { count } else { count.wrapping_neg() };
                    // Nearly all are known.
                    match gained.buckets.binary_search_by_key(&ordinal, |bucket| bucket.0) {
                        Ok(at) => gained.buckets[at].1 = gained.buckets[at].1.wrapping_add(count),
                        Err(_) => others.push((ordinal, count)),
                    }
                }
                let sum = if is_more { gain.sum } else { gain.sum.wrapping_neg() };
                gained.sum = gained.sum.wrapping_add(sum);
            });
            Some(())
        };
        gone.into_iter().try_for_each(|rows| each(rows, false))?;
        come.into_iter().try_for_each(|rows| each(rows, true))?;
        if !others.is_empty() {
            gained.buckets.append(&mut others);
            gained.buckets.sort_by_key(|bucket| bucket.0);
            gained.buckets.dedup_by(|later, kept| {
                let is_same = later.0 == kept.0;
                kept.1 = if is_same { kept.1.wrapping_add(later.1) } else { kept.1 };
                is_same
            });
        }
        gained.buckets.retain(|bucket| bucket.1 > 0);
        Some(gained)
    }
}
