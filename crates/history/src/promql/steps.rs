//! Remembers how a float series changed before it became idle, for as long as a window has those rows.
//!
//! One election would otherwise make a rule over five minutes decode a column at each evaluation.

use super::entries::SelectedEntry;
use crate::store::Store;
use std::ops::Range;

/// A series with more different values in a row is not remembered.
const MAX_STEPS: usize = 4;

/// The idle series of one selection.
#[derive(Default)]
pub(super) struct IdleSteps {
    /// By [`SelectedEntry::index`].
    series: Vec<Option<Steps>>,
    /// The rows of the last read, and the value of [`Store::trimmed_before_ms`] then.
    last_read: (Range<u64>, Option<i64>),
    /// The end of the rows in which a series was last remembered.
    newest_end: u64,
}

#[derive(Clone, Copy)]
struct Steps {
    id: u32,
    len: u8,
    /// The end of the rows that were read.
    end: u64,
    /// For each new value, the number of rows from its first to `end`, and its bits.
    ages: [u32; MAX_STEPS],
    values: [u64; MAX_STEPS],
}

impl IdleSteps {
    /// Forgets all series if they may have lost rows, or have not changed in `rows`.
    pub(super) fn begin_read(&mut self, store: &Store, rows: &Range<u64>) {
        let (last, trimmed_ms) =
            std::mem::replace(&mut self.last_read, (rows.clone(), store.trimmed_before_ms()));
        let moves_on = (last.start..self.newest_end).contains(&rows.start) && last.end <= rows.end;
        if !moves_on || trimmed_ms != self.last_read.1 {
            self.series = Vec::new();
        }
    }

    pub(super) fn forget(&mut self, entry: &SelectedEntry) {
        if let Some(known) = self.series.get_mut(entry.index as usize) {
            *known = None;
        }
    }

    fn find(&self, store: &Store, entry: &SelectedEntry) -> Option<&Steps> {
        let known = self.series.get(entry.index as usize)?.as_ref()?;
        (known.id == entry.id && is_idle_from(store, entry, known.end)).then_some(known)
    }

    pub(super) fn has(&self, store: &Store, entry: &SelectedEntry) -> bool {
        self.find(store, entry).is_some()
    }

    /// Writes the steps of a series to `out`, by their index in this read. Returns whether they are known.
    pub(super) fn get(
        &self,
        store: &Store,
        entry: &SelectedEntry,
        out: &mut Vec<(usize, u64)>,
    ) -> bool {
        let Some(known) = self.find(store, entry) else { return false };
        let index = |age: &u32| {
            (known.end - u64::from(*age)).saturating_sub(self.last_read.0.start) as usize
        };
        out.extend(known.ages[..known.len.into()].iter().map(index).zip(known.values));
        true
    }

    /// Remembers a series that has the `samples` in the last rows of this read, and none in the others.
    pub(super) fn insert(&mut self, entry: &SelectedEntry, samples: &[(i64, f64)]) {
        let end = self.last_read.0.end;
        let mut new =
            Steps { id: entry.id, len: 0, end, ages: [0; MAX_STEPS], values: [0; MAX_STEPS] };
        let mut age = samples.len();
        for (number, step) in samples.chunk_by(|a, b| a.1.to_bits() == b.1.to_bits()).enumerate() {
            if number == MAX_STEPS {
                return;
            }
            (new.ages[number], new.values[number]) = (age as u32, step[0].1.to_bits());
            new.len += 1;
            age -= step.len();
        }
        let index = entry.index as usize;
        self.series.resize(self.series.len().max(index + 1), None);
        (self.series[index], self.newest_end) = (Some(new), end);
    }

    pub(super) fn bytes(&self) -> usize {
        self.series.capacity() * size_of::<Option<Steps>>()
    }
}

/// Whether the rows from number `end` on repeat the value that the series has just before.
pub(super) fn is_idle_from(store: &Store, entry: &SelectedEntry, end: u64) -> bool {
    entry.in_layout && store.tiers()[0].staged.is_idle_before(entry.id, end - 1)
}
