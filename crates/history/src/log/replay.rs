//! Puts the rows of a log into the store, as if their generations came again.
//!
//! Coarse tiers come first, then finer ones, so that the store's bound holds all the time. Afterwards the store stands as if
//! the process that wrote the log had just published its last generation: a coarser tier still waits for the end of its step,
//! and all series begin anew with the next generation.
//!
//! Most series do not change in a row. They get such rows in bulk: when they change or end, and at the end of a block or segment.
//!
//! Behind missing rows (damaged, dropped, deleted) a series goes on if the log says that it began before the gap: the next
//! row has what it counted in between. If it began within the gap, it begins anew.

use super::decode::{Came, Content, Decoder, Row};
use crate::column::Origin;
use crate::reading::Total;
use crate::store::Store;
use crate::store::series::{Current, Logged};
use crate::store::staged::RowPlace;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::inside::Gain;
use tachometer_engine::{Definition, HistogramSnapshot};

/// What a series had in the last row of a tier that was read.
#[derive(Clone, Debug, Default)]
struct Memory {
    bits: u64,
    all: Gain,
    /// Values of `all`.
    count: u64,
    began: i64,
    unknown: bool,
    /// The fine row that had it last.
    row: u64,
    /// Whether the last row has it, although its column may not have that row yet.
    is_there: bool,
    /// What a histogram gained in the row that is being read, and what came before that row.
    gain: Gain,
    origin: Origin,
}

impl Memory {
    fn add(&mut self, gain: Gain) -> Result<(), &'static str> {
        let more = gain.buckets.iter().try_fold(0u64, |sum, bucket| sum.checked_add(bucket.1));
        let count = more.and_then(|more| self.count.checked_add(more));
        self.count = count.ok_or("a histogram has too many values")?;
        let buckets = &mut self.all.buckets;
        for &(ordinal, count) in &gain.buckets {
            match buckets.binary_search_by_key(&ordinal, |bucket| bucket.0) {
                Ok(at) => buckets[at].1 += count,
                Err(at) => buckets.insert(at, (ordinal, count)),
            }
        }
        self.all.sum = self.all.sum.wrapping_add(gain.sum);
        self.gain = gain;
        Ok(())
    }

    /// What `now` has more; `None` if it has less of something.
    fn until(&self, now: &Gain) -> Option<Gain> {
        let mut before = self.all.buckets.iter().peekable();
        let mut buckets = Vec::new();
        for &(ordinal, count) in &now.buckets {
            let then = before.next_if(|then| then.0 <= ordinal);
            match then {
                Some(then) if then.0 < ordinal || then.1 > count => return None,
                Some(then) if then.1 == count => {}
                Some(then) => buckets.push((ordinal, count - then.1)),
                None => buckets.push((ordinal, count)),
            }
        }
        let sum = now.sum.wrapping_sub(self.all.sum);
        before.next().is_none().then_some(Gain { buckets, sum })
    }

    /// As a histogram: after the row that is being read, or before it.
    fn histogram(&self, of: &Definition, before: bool) -> Arc<HistogramSnapshot> {
        let mut total = Total::default();
        total.add(&self.all);
        if before {
            total.sub(&self.gain);
        }
        Arc::new(total.histogram(of))
    }
}

#[derive(Debug)]
pub(super) struct Replay<'a> {
    store: &'a mut Store,
    /// By tier and the store's number of the series.
    memories: Vec<Vec<Memory>>,
    /// One of each, however many segments have it.
    definitions: HashMap<String, Arc<Definition>, foldhash::fast::RandomState>,
    /// The time of each tier's last row.
    last: Vec<Option<i64>>,
    /// How many fine rows each tier has shown.
    shown: Vec<u64>,
    /// The last row that was read, and its tier.
    previous: Option<(usize, RowPlace)>,
    pub(super) rows: u64,
}

/// What the rows of a segment are to the store.
#[derive(Debug, Default)]
pub(super) struct Segment {
    pub(super) decoder: Decoder,
    /// By the segment's number of the series.
    ids: Vec<u32>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(store: &'a mut Store) -> Self {
        let tiers = store.tiers.len();
        Replay {
            store,
            memories: vec![Vec::new(); tiers],
            definitions: HashMap::default(),
            last: vec![None; tiers],
            shown: vec![0; tiers],
            previous: None,
            rows: 0,
        }
    }

    pub(super) fn row(
        &mut self,
        tier: usize,
        segment: &mut Segment,
        row: Row,
    ) -> Result<(), &'static str> {
        if self.last[tier].is_some_and(|last| row.time <= last) {
            return Err("a row is not later than the previous row");
        }
        if segment.ids.is_empty() {
            self.catch_up_all(false);
        }
        self.settle(tier, segment);
        row.gone.iter().for_each(|&number| self.catch_up(segment.ids[number], false));
        let changed = row.changed.iter().map(|(number, _)| *number);
        let touched: Vec<usize> = row.came.iter().map(|came| came.number).chain(changed).collect();
        touched.iter().for_each(|&number| self.catch_up(segment.ids[number], true));
        for came in row.came {
            self.came(tier, segment.ids[came.number], came)?;
        }
        for (number, content) in row.changed {
            let memory = self.memories[tier].get_mut(segment.ids[number] as usize);
            match (memory, content) {
                (Some(memory), Content::Scalar(bits)) => memory.bits = bits,
                (Some(memory), Content::Histogram(gain)) => memory.add(gain)?,
                (None, _) => {}
            }
        }
        self.push(tier, row.time, segment, touched);
        Ok(())
    }

    /// Gives a series the rows up to the previous one in which it did not change, and notes whether it `stays` after that.
    fn catch_up(&mut self, id: u32, stays: bool) {
        let Some((tier, row)) = self.previous else { return };
        let memory = self.memories[tier].get_mut(id as usize).filter(|memory| memory.is_there);
        let Some(memory) = memory else { return };
        memory.is_there = stays;
        if memory.row <= row.number
            && let Some(Some(series)) = self.store.series.get_mut(id as usize)
        {
            memory.row = row.number + 1;
            let grown = series.repeat_logged(tier, row, memory.bits);
            self.store.appended(tier, grown);
        }
    }

    fn catch_up_all(&mut self, stay: bool) {
        let series = self.previous.map_or(0, |(tier, _)| self.memories[tier].len());
        (0..series as u32).for_each(|id| self.catch_up(id, stay));
    }

    /// Gives the series of a segment that are named by now their places in the store.
    fn settle(&mut self, tier: usize, segment: &mut Segment) {
        for named in &mut segment.decoder.series[segment.ids.len()..] {
            let definition = &mut named.key.definition;
            match self.definitions.get(&definition.name) {
                Some(known) if **known == **definition => *definition = known.clone(),
                _ => {
                    // No program holds it.
                    let texts = definition.name.len() + definition.help.len();
                    self.store.definitions += size_of::<Definition>() + texts + 64;
                    self.definitions.insert(definition.name.clone(), definition.clone());
                }
            }
            let known = self.store.by_key.get(&named.key).copied();
            let id = known.unwrap_or_else(|| self.store.admit(named.key.clone(), Origin::Unknown));
            if let Some(Some(series)) = self.store.series.get_mut(id as usize) {
                // So that it is not forgotten while it is read.
                series.live = true;
                let memories = &mut self.memories[tier];
                if memories.len() <= id as usize {
                    memories.resize(id as usize + 1, Memory::default());
                }
            }
            segment.ids.push(id);
        }
    }

    /// Takes over all that a series has that came.
    fn came(&mut self, tier: usize, id: u32, came: Came) -> Result<(), &'static str> {
        let series = self.store.series.get_mut(id as usize).and_then(Option::as_mut);
        let memory = self.memories[tier].get_mut(id as usize);
        let Some((series, memory)) = series.zip(memory) else { return Ok(()) };
        let there = series.tracks[tier].has_row(self.store.tiers[tier].rows);
        let began = if came.unknown { Origin::Unknown } else { Origin::New };
        memory.origin = match (came.origin, self.last[tier]) {
            (Origin::Continues, Some(last)) if came.began > last => began,
            (Origin::Continues, _) if !there => Origin::Unknown,
            (origin, _) => origin,
        };
        (memory.began, memory.unknown) = (came.began, came.unknown);
        for coarser in tier + 1..self.store.tiers.len() {
            if self.last[coarser].is_none_or(|last| came.began > last) {
                series.tracks[coarser].breaks(began);
            }
        }
        match came.content {
            Content::Scalar(bits) => memory.bits = bits,
            Content::Histogram(all) => {
                let gained = match memory.origin {
                    Origin::Continues => memory.until(&all),
                    Origin::New => None,
                    Origin::Unknown => Some(Gain::default()),
                };
                if gained.is_none() {
                    memory.origin = Origin::New;
                }
                (memory.all, memory.count) = Default::default();
                memory.add(all)?;
                if let Some(gained) = gained {
                    memory.gain = gained;
                }
            }
        }
        Ok(())
    }

    fn push(&mut self, tier: usize, time: i64, segment: &Segment, mut touched: Vec<usize>) {
        let row = self.store.tiers[tier].push(time);
        if row.index == 0 {
            // All columns of a block begin with its first row.
            self.catch_up_all(true);
            touched = (0..segment.ids.len()).collect();
        }
        let (store, rows) = (&mut *self.store, row.number);
        self.rows += 1;
        self.previous = Some((tier, row));
        let named =
            touched.iter().map(|&number| (&segment.decoder.series[number], &segment.ids[number]));
        for (named, &id) in named.filter(|(named, _)| named.there) {
            let Some(Some(series)) = store.series.get_mut(id as usize) else { continue };
            let memory = &mut self.memories[tier][id as usize];
            // One that the store had let go has a second name when it comes back; no sound row has both.
            if std::mem::replace(&mut memory.row, rows + 1) == rows + 1 {
                continue;
            }
            memory.is_there = true;
            let origin = std::mem::replace(&mut memory.origin, Origin::Continues);
            let known = |before| memory.histogram(&named.key.definition, before);
            let shown = if named.key.is_histogram() {
                Logged::Histogram(&memory.gain, &known)
            } else {
                Logged::Scalar(memory.bits)
            };
            let grown = series.push_logged(tier, row, origin, shown);
            store.appended(tier, grown);
            memory.gain.clear();
        }
        if let Some(last) = self.last[tier].replace(time) {
            store.axis.note(last, time);
        }
        store.replayed = store.replayed.max(Some(time));
        if tier == 0 {
            for (shown, last) in self.shown.iter_mut().zip(&self.last) {
                *shown += u64::from(last.is_some_and(|last| time <= last));
            }
        }
        if store.tiers[tier].is_full(store.max_bytes) {
            self.catch_up_all(true);
            self.store.close(tier);
        }
        self.store.pack();
        self.store.let_go(time);
    }

    /// Leaves the store as after its last generation. Calls `began` with each tier and series, and when that began.
    pub(super) fn finish(mut self, mut began: impl FnMut(usize, u32, i64, bool)) {
        self.catch_up_all(false);
        let Replay { store, memories, shown, .. } = self;
        let generations = store.tiers[0].rows;
        store.counts.generations = generations;
        for (tier, shown) in store.tiers.iter_mut().zip(&shown) {
            tier.shown = *shown;
        }
        let least = shown.iter().copied().min().unwrap_or_default();
        for (id, series) in store.series.iter_mut().enumerate() {
            let Some(series) = series else { continue };
            series.live = false;
            let definition = series.key.definition.clone();
            for (tier, memories) in memories.iter().enumerate() {
                let Some(memory) = memories.get(id).filter(|memory| memory.row > 0) else {
                    continue;
                };
                began(tier, id as u32, memory.began, memory.unknown);
                if tier == 0 {
                    series.seen = memory.row;
                }
                let goes_on = series.tracks[tier].has_row(store.tiers[tier].rows);
                if series.key.is_histogram() && tier > 0 && goes_on {
                    let more =
                        series.tracks[tier].resume(tier, memory.histogram(&definition, false));
                    store.columns = store.columns.saturating_add_signed(more);
                }
            }
            let fine = memories[0].get(id).filter(|_| series.seen > least);
            if let Some(memory) = fine {
                series.current = if series.key.is_histogram() {
                    Current::Histogram(memory.histogram(&definition, false))
                } else {
                    Current::Scalar(memory.bits)
                };
                store.leaving.push(id as u32);
            }
        }
        store.forget();
    }
}
