//! A sequence of updates in a fixed array of words.
//!
//! An entry is a [`Header`] and some words of data. All updates of a *scalar* (a counter or a
//! gauge) are combined in one entry, which is looked up in a hash index. Consecutive values of a
//! histogram share an entry, and take one word each.

use crate::floats;
use crate::update::{GaugeChange, TracedValue, Update};
use std::cell::Cell;

/// The length in words of the largest entry, which is of the kind `Traced`.
pub(super) const MAX_ENTRY_WORDS: usize = 5;

/// The meaning of an entry's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The sum of the additions to a counter.
    Add,
    /// The sum of the additions to a counter that holds an `f64`.
    AddFloat,
    /// The new bits of a gauge.
    SetGauge,
    /// The sum of the additions to a gauge that holds an `f64`.
    AddGauge,
    /// The sum of the additions to a gauge that holds an integer.
    AddIntegerGauge,
    /// Values of a histogram.
    Values,
    /// A histogram value, and the number of times that it is recorded.
    Weighted,
    /// A histogram value, its trace ID (two words) and its span ID.
    Traced,
}

impl Kind {
    /// All kinds, indexed by their discriminants.
    const ALL: [Kind; 8] = {
        use Kind::*;
        [Add, AddFloat, SetGauge, AddGauge, AddIntegerGauge, Values, Weighted, Traced]
    };

    /// Whether two entries for the same slot can be combined if they have these kinds.
    ///
    /// One slot can receive both counter and gauge updates, because all metrics that got no slot of
    /// their own share a single slot.
    fn combines_with(self, other: Kind) -> bool {
        let is_gauge =
            |kind| matches!(kind, Kind::SetGauge | Kind::AddGauge | Kind::AddIntegerGauge);
        self == other || is_gauge(self) && is_gauge(other)
    }
}

/// The first word of an entry. From the lowest bit up, it holds `kind` (8 bits), `extra` (24 bits)
/// and `slot` (32 bits).
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    kind: Kind,
    slot: u32,
    /// For a scalar, the [link](Log::index) to the next entry with the same hash. For a histogram,
    /// the number of data words.
    extra: usize,
}

impl Header {
    fn encode(self) -> u64 {
        u64::from(self.slot) << 32 | (self.extra as u64) << 8 | self.kind as u64
    }

    fn decode(word: u64) -> Header {
        let slot = (word >> 32) as u32;
        let extra = word as u32 as usize >> 8;
        Header { kind: Kind::ALL[usize::from(word as u8)], slot, extra }
    }
}

/// A log in borrowed memory. Copies of a `Log` share that memory but each has its own length, so
/// only one copy may hold entries at a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Log {
    /// A hash table of the scalar entries. Entries with the same hash form a chain, and the table
    /// holds a *link* to the newest entry of each chain. A link is the position in `entries` of the
    /// entry's data, which follows its header. Zero means that there is no entry.
    index: &'static [Cell<u64>],
    entries: &'static [Cell<u64>],
    /// The number of words of `entries` that are in use.
    len: usize,
    /// The position of the last entry's header. Meaningless while the log is empty.
    last: usize,
}

impl Log {
    /// Creates an empty log in zeroed `words`, the first `index_len` of which hold the hash index.
    pub(super) fn new(words: &'static [Cell<u64>], index_len: usize) -> Log {
        // Every position must fit in `Header::extra`.
        debug_assert!(words.len() < 1 << 24);
        let (index, entries) = words.split_at(index_len);
        Log { index, entries, len: 0, last: 0 }
    }

    pub(super) fn is_empty(self) -> bool {
        self.len == 0
    }

    pub(super) fn shares_memory_with(self, other: Log) -> bool {
        std::ptr::eq(self.index, other.index)
    }

    /// Adds an update. Returns `false` without an effect if the log is full.
    pub(super) fn push(&mut self, update: Update) -> bool {
        match update {
            Update::Add { slot, n } => self.push_scalar(Kind::Add, slot, n),
            Update::AddFloat { slot, value } => {
                self.push_scalar(Kind::AddFloat, slot, value.to_bits())
            }
            Update::Gauge { slot, change: GaugeChange::Set(bits) } => {
                self.push_scalar(Kind::SetGauge, slot, bits)
            }
            Update::Gauge { slot, change: GaugeChange::Add(value) } => {
                self.push_scalar(Kind::AddGauge, slot, value.to_bits())
            }
            Update::Gauge { slot, change: GaugeChange::AddInteger(n) } => {
                self.push_scalar(Kind::AddIntegerGauge, slot, n)
            }
            Update::Record { slot, value, n: 1 } => self.push_value(slot, value),
            Update::Record { slot, value, n } => {
                self.append(Header { kind: Kind::Weighted, slot, extra: 2 }, &[value, n])
            }
            Update::Traced { slot, traced: TracedValue { value, trace: [high, low], span } } => {
                let header = Header { kind: Kind::Traced, slot, extra: 4 };
                self.append(header, &[value, high, low, span])
            }
        }
    }

    /// Combines an update with the scalar's existing entry, or appends an entry if there is none.
    fn push_scalar(&mut self, kind: Kind, slot: u32, data: u64) -> bool {
        let Some((link, header)) = self.find(kind, slot) else {
            let newest = self.bucket(slot);
            let is_pushed =
                self.append(Header { kind, slot, extra: newest.get() as usize }, &[data]);
            if is_pushed {
                newest.set(self.last as u64 + 1);
            }
            return is_pushed;
        };
        let combined = &self.entries[link];
        match kind {
            Kind::Add | Kind::AddIntegerGauge => combined.set(combined.get().wrapping_add(data)),
            Kind::SetGauge => {
                self.entries[link - 1].set(Header { kind, ..header }.encode());
                combined.set(data);
            }
            // `AddFloat` or `AddGauge`.
            _ => combined.set(floats::add(combined.get(), f64::from_bits(data))),
        }
        true
    }

    /// Adds a histogram value to the last entry if that entry holds values of the same histogram,
    /// and otherwise appends an entry.
    fn push_value(&mut self, slot: u32, value: u64) -> bool {
        let last = (!self.is_empty()).then(|| self.header(self.last));
        let Some(last) = last.filter(|last| last.kind == Kind::Values && last.slot == slot) else {
            return self.append(Header { kind: Kind::Values, slot, extra: 1 }, &[value]);
        };
        let Some(free) = self.entries.get(self.len) else { return false };
        free.set(value);
        self.entries[self.last].set(Header { extra: last.extra + 1, ..last }.encode());
        self.len += 1;
        true
    }

    fn append(&mut self, header: Header, data: &[u64]) -> bool {
        let Some(free) = self.entries.get(self.len..=self.len + data.len()) else { return false };
        free[0].set(header.encode());
        for (word, value) in free[1..].iter().zip(data) {
            word.set(*value);
        }
        self.last = self.len;
        self.len += free.len();
        true
    }

    fn header(self, position: usize) -> Header {
        Header::decode(self.entries[position].get())
    }

    /// The bucket of the hash index that `slot` maps to. Fibonacci hashing (multiplying by 2³²
    /// divided by the golden ratio) spreads both neighbouring and evenly spaced slots.
    fn bucket(self, slot: u32) -> &'static Cell<u64> {
        let hash = u64::from(slot.wrapping_mul(0x9E37_79B9));
        &self.index[((hash * self.index.len() as u64) >> 32) as usize]
    }

    /// The links and headers of the entries with the same hash as `slot`.
    pub(super) fn chain(self, slot: u32) -> impl Iterator<Item = (usize, Header)> {
        let entry_at = move |link: usize| Some((link, self.header(link.checked_sub(1)?)));
        let newest = entry_at(self.bucket(slot).get() as usize);
        std::iter::successors(newest, move |(_, header)| entry_at(header.extra))
    }

    /// The link and header of the entry for `slot` that an update of `kind` can be combined with.
    fn find(self, kind: Kind, slot: u32) -> Option<(usize, Header)> {
        self.chain(slot).find(|(_, header)| header.slot == slot && header.kind.combines_with(kind))
    }

    /// The combined change of a gauge.
    pub(super) fn gauge_change(self, slot: u32) -> Option<GaugeChange> {
        let (link, header) = self.find(Kind::SetGauge, slot)?;
        Some(gauge_change(header.kind, self.entries[link].get()))
    }

    /// The sum of the additions to a counter or float cell, or zero if there are none.
    pub(super) fn addition(self, slot: u32) -> u64 {
        let entry = self.find(Kind::Add, slot).or_else(|| self.find(Kind::AddFloat, slot));
        entry.map_or(0, |(link, _)| self.entries[link].get())
    }

    /// Passes each update to `each`, in the order of the entries, and empties the log.
    pub(super) fn drain(&mut self, mut each: impl FnMut(Update)) {
        let mut rest = &self.entries[..std::mem::take(&mut self.len)];
        while let Some((header, after)) = rest.split_first() {
            let Header { kind, slot, extra } = Header::decode(header.get());
            let is_scalar = !matches!(kind, Kind::Values | Kind::Weighted | Kind::Traced);
            if is_scalar {
                self.bucket(slot).set(0);
            }
            let (data, next) = after.split_at(if is_scalar { 1 } else { extra });
            let first = data[0].get();
            match kind {
                Kind::Add => each(Update::Add { slot, n: first }),
                Kind::AddFloat => each(Update::AddFloat { slot, value: f64::from_bits(first) }),
                Kind::SetGauge | Kind::AddGauge | Kind::AddIntegerGauge => {
                    each(Update::Gauge { slot, change: gauge_change(kind, first) });
                }
                Kind::Values => {
                    for value in data {
                        each(Update::Record { slot, value: value.get(), n: 1 });
                    }
                }
                Kind::Weighted => each(Update::Record { slot, value: first, n: data[1].get() }),
                Kind::Traced => {
                    let (trace, span) = ([data[1].get(), data[2].get()], data[3].get());
                    each(Update::Traced {
                        slot,
                        traced: TracedValue { value: first, trace, span },
                    });
                }
            }
            rest = next;
        }
    }

    /// Clears the index in a forked child, where the entries may be half written. Words that are
    /// already zero are skipped, because writing them would make the system copy their pages.
    pub(super) fn wipe(self) {
        for word in self.index.iter().filter(|word| word.get() != 0) {
            word.set(0);
        }
    }
}

fn gauge_change(kind: Kind, data: u64) -> GaugeChange {
    match kind {
        Kind::SetGauge => GaugeChange::Set(data),
        Kind::AddIntegerGauge => GaugeChange::AddInteger(data),
        _ => GaugeChange::Add(f64::from_bits(data)),
    }
}
