//! All series' columns in all tiers, behind the history's lock.
//!
//! A generation is a row of the finest tier. A row of a coarser tier is the last generation of a step; it is made when the
//! first generation of the next step comes. If a series begins anew within a step (it expired and came back, a counter fell),
//! the step gets an extra row before that, so every tier has what the series counted until then.

mod admission;
pub(crate) mod axis;
mod bound;
mod layouts;
pub(crate) mod series;
pub(crate) mod staged;
pub(crate) mod tier;
#[cfg(feature = "promql")]
pub(crate) mod view;

use crate::column::Origin;
use crate::column::chunk::scalars_work;
use crate::held::Waiting;
use crate::limits::{HISTORY_HELD_GENERATIONS, HISTORY_STAGED_ROWS};
use crate::log::Log;
#[cfg(feature = "promql")]
use crate::promql::recorded::Recorded;
use crate::store::admission::Admission;
use crate::store::axis::{Axis, millis};
use crate::store::bound::Packing;
use crate::store::series::{Current, Grown, Key, Series};
use crate::store::tier::{Part, Tier};
use std::collections::{HashMap, VecDeque};
use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::inside::{Gain, Gains, Layout};
use tachometer_engine::{Kind, Snapshot};

/// Where rows of a coarser tier come at least so many generations apart, a row's histograms wait and are compared over
/// [`HISTORY_HELD_GENERATIONS`]; where they cannot wait, nothing is packed in a generation with such a row.
const PACE_OF_REST: u64 = 8;

/// Histograms whose memory is looked at together: so that the processor waits for all of it at once.
const BATCH: usize = 8;

/// A row that is held is given before the next one comes.
const _: () = assert!(PACE_OF_REST >= HISTORY_HELD_GENERATIONS.0 as u64);

/// Staged rows take at most the memory limit divided by this number, unless there are only [`MIN_STAGED_ROWS`].
const STAGED_DIVISOR: usize = 16;
const MIN_STAGED_ROWS: usize = 2;

/// Stands for a series that was refused.
pub(crate) const REFUSED: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) generations: u64,
    /// Rows of coarser tiers that were made before their step was over: as a series began anew, or at the bound.
    pub(crate) early_rows: u64,
    /// Chunks that left because their tier's span was over.
    pub(crate) aged: u64,
    /// Chunks that left because all bytes were taken.
    pub(crate) displaced: u64,
    /// Series that there was no room for.
    pub(crate) refused: u64,
}

/// When the series of the first generation were zero.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Zero {
    /// When the engine started, which the first generation tells.
    EngineStart,
    /// At this time, in milliseconds.
    At(i64),
}

#[derive(Debug, Default)]
pub(crate) struct Store {
    pub(crate) tiers: Vec<Tier>,
    pub(crate) series: Vec<Option<Series>>,
    pub(crate) free: Vec<u32>,
    pub(crate) by_key: HashMap<Key, u32, foldhash::fast::RandomState>,
    /// The layout of the last generation (its id is 0 before the first), and which series its scalars and histograms are.
    pub(crate) layout: Arc<Layout>,
    /// The ID of each series in the order of the layout, or [`REFUSED`].
    ids: Vec<u32>,
    /// The admitted scalars by column, and the index of each in a snapshot.
    scalars: Vec<u32>,
    sources: Vec<u32>,
    /// By index in a snapshot.
    histograms: Vec<u32>,
    /// The time of the last snapshot.
    last_unix: Duration,
    pub(crate) admission: Admission,
    /// When all series of the first generation were zero, if that is known.
    pub(crate) zero: Option<Zero>,
    /// The time of the first row that the finest tier has of all series, if some have lost earlier rows.
    pub(crate) trimmed: Option<i64>,
    /// What the last generation showed, side by side. [`Series::current`] gets it only when the layout changes.
    values: Vec<u64>,
    distributions: Vec<Current>,
    /// Which of the scalars are counters.
    counters: Vec<u32>,
    /// Of each of the scalars whether it is the bits of a float.
    floats: Vec<bool>,
    /// Series that the last generation does not have, and that some tier has not shown to the end.
    pub(crate) leaving: Vec<u32>,
    /// Series that rules record, which no layout has.
    #[cfg(feature = "promql")]
    pub(crate) recorded: Recorded,
    /// Whether it has ever had a series of scrape times.
    #[cfg(feature = "promql")]
    pub(crate) has_scrapes: bool,
    pub(crate) axis: Axis,
    /// What came before the series of the first generation. All later ones are new.
    pub(crate) first: Origin,
    /// What came before series that a log had, where the next generation has them: nothing, as it is another process's;
    /// or what history did not see.
    pub(crate) anew: Origin,
    /// Whether the last generation has what was counted before the history began. All tiers need it, to count from there.
    is_base: bool,
    /// The time of the last row that a log had.
    pub(crate) replayed: Option<i64>,
    /// What waits for the past, while that is being read.
    pub(crate) waiting: Option<Waiting>,
    /// Where rows are written down, too.
    pub(crate) log: Option<Log>,
    pub(crate) max_bytes: usize,
    /// Bytes of series that they take as long as they are here.
    pub(crate) fixed: usize,
    /// Bytes of definitions that came from a log.
    pub(crate) definitions: usize,
    /// Bytes of columns.
    pub(crate) columns: usize,
    pub(crate) chunks: usize,
    /// Closed blocks whose columns are not all packed.
    pub(crate) packing: VecDeque<Packing>,
    pub(crate) counts: Counts,
    /// Kept for its memory.
    pub(crate) gain: Gain,
}

impl Store {
    /// A store with tiers of these steps and spans, in milliseconds, finest first.
    pub(crate) fn new(tiers: &[(i64, i64)], max_bytes: usize) -> Self {
        let dense = |at: usize| at > 0 || tiers.len() == 1;
        let new = |(at, &(step, span))| Tier::new(step, span, dense(at));
        let axis = Axis::new(tiers.last().map_or(0, |tier| tier.0));
        let tiers = tiers.iter().enumerate().map(new).collect();
        Store { tiers, axis, max_bytes, ..Store::default() }
    }

    /// Appends a generation. `origin` is what came before series that no generation had yet.
    pub(crate) fn append(&mut self, snapshot: &Snapshot, origin: Origin) {
        let (last, columns) = (self.axis.last(), snapshot.columns());
        let time = self.axis.place(snapshot.moment());
        #[cfg(feature = "promql")]
        self.end_unheard(last, time);
        if let Some(Zero::EngineStart) = self.zero {
            let first = columns.layout.series().next();
            self.zero = first.map(|(_, series)| Zero::At(millis(series.created)));
        }
        let readmits = self.should_readmit();
        let found = (readmits || columns.layout.id != self.layout.id).then(|| {
            self.tell();
            self.find(&columns.layout)
        });
        let breaks = found.as_ref().is_some_and(|found| self.begins_anew(&columns.layout, found))
            || self.falls(found.as_deref(), snapshot);
        let is_base = std::mem::replace(&mut self.is_base, origin == Origin::Unknown);
        let mut rare = false;
        for tier in 1..self.tiers.len() {
            let Some(last) = last else { break };
            let over = self.tiers[tier].step_of(last) != self.tiers[tier].step_of(time);
            if self.tiers[tier].shown < self.counts.generations && (over || breaks || is_base) {
                self.counts.early_rows += u64::from(!over && breaks);
                rare |= !self.push_row(tier, last, &Gains::default())
                    && self.tiers[tier].pace >= PACE_OF_REST;
            }
        }
        self.counts.generations += 1;
        self.first = Origin::New;
        if let Some(found) = found {
            self.adopt(&columns.layout, found, origin);
        }
        (self.anew, self.last_unix) = (Origin::New, snapshot.unix_time());
        self.take(snapshot);
        self.push_row(0, time, &columns.gains);
        let shown = self.tiers.iter().map(|tier| tier.shown).min().unwrap_or_default();
        let Store { leaving, series, columns: bytes, .. } = self;
        leaving.retain(|&id| {
            let series = series[id as usize].as_mut().filter(|series| !series.live);
            let Some(series) = series else { return false };
            if series.seen <= shown {
                *bytes -= series.release();
            }
            series.seen > shown
        });
        for tier in 0..self.tiers.len() {
            let rows = self.staged_rows() as u64 * self.tiers[tier].pace;
            self.hand_out(tier, self.scalars.len().div_ceil(rows as usize));
            let (least, most) = HISTORY_HELD_GENERATIONS;
            let over = (self.tiers[tier].pace.saturating_sub(1) as usize).clamp(least, most);
            self.give(tier, self.histograms.len().div_ceil(over));
        }
        // A generation that compares all histograms with a coarser tier's last row has enough to do.
        if !rare {
            self.pack();
        }
        self.limit_ended();
        self.let_go(time);
        self.axis.forget(self.kept().map_or(time, |kept| kept.0));
    }

    /// How many rows of each tier may be staged.
    fn staged_rows(&self) -> usize {
        let row_bytes = size_of::<u64>() * self.scalars.len() * self.tiers.len();
        let rows = self.max_bytes / STAGED_DIVISOR / row_bytes.max(1);
        rows.clamp(MIN_STAGED_ROWS, HISTORY_STAGED_ROWS)
    }

    /// Whether a counter fell, which an engine's own never do.
    fn falls(&self, found: Option<&[Option<u32>]>, snapshot: &Snapshot) -> bool {
        let Some(found) = found else { return self.fallen(snapshot).next().is_some() };
        let mut all = snapshot.columns().layout.series().zip(found);
        all.any(|((definition, series), id)| {
            let known = id.and_then(|id| self.series.get(id as usize)?.as_ref());
            definition.kind == Kind::Counter
                && known.is_some_and(|known| {
                    let now = snapshot.columns().scalars[series.value];
                    matches!(known.current, Current::Scalar(last) if now < last)
                })
        })
    }

    /// The series of counters that fell since the last generation, whose layout was the same.
    fn fallen(&self, snapshot: &Snapshot) -> impl Iterator<Item = u32> {
        let now = &snapshot.columns().scalars;
        let fell = |at: &usize| now[self.sources[*at] as usize] < self.values[*at];
        self.counters.iter().map(|at| *at as usize).filter(fell).map(|at| self.scalars[at])
    }

    /// What all series show now.
    fn take(&mut self, snapshot: &Snapshot) {
        let fallen: Vec<u32> = self.fallen(snapshot).collect();
        if !fallen.is_empty() {
            self.hand_out_all();
        }
        for id in fallen {
            if let Some(series) = &mut self.series[id as usize] {
                series.restart(Origin::New);
            }
        }
        let now = &snapshot.columns().histograms;
        for (value, &source) in self.values.iter_mut().zip(&self.sources) {
            *value = snapshot.columns().scalars[source as usize];
        }
        let same = |mine: &Current, now| matches!(mine, Current::Histogram(mine) if Arc::ptr_eq(mine, now));
        for ((mine, now), &id) in self.distributions.iter_mut().zip(now).zip(&self.histograms) {
            if id != REFUSED && !same(mine, now) {
                *mine = Current::Histogram(now.clone());
            }
        }
    }

    /// Adds a row to a tier, of what all series that it has not shown to the end show now, and gained, as far as that was told.
    /// Whether its histograms wait, to be given to their columns in this generation and the next.
    pub(crate) fn push_row(&mut self, tier: usize, time: i64, told: &Gains) -> bool {
        let (shown, ages_by) = (self.tiers[tier].shown, self.axis.recorded(time));
        self.hand_out(tier, self.tiers[tier].staged.excess(self.staged_rows()));
        self.give(tier, usize::MAX);
        let row = self.tiers[tier].push(time);
        let pace = self.counts.generations.saturating_sub(shown).max(1);
        // A log has a row as a whole, and a block is closed with all that it has.
        let closes = self.tiers[tier].is_full(self.max_bytes);
        let holds =
            pace >= PACE_OF_REST && self.tiers[tier].regular && self.log.is_none() && !closes;
        let Store { scalars, histograms, values, distributions, .. } = self;
        let Store { leaving, series, gain, log, floats, tiers, .. } = self;
        #[cfg(feature = "promql")]
        let recorded = &self.recorded;
        if let Some(log) = log {
            log.begin(tier, time);
        }
        // What the last generation has, no tier has shown yet.
        let regular = std::mem::replace(&mut tiers[tier].regular, true);
        if regular {
            tiers[tier].staged.push(row, values);
            if let Some(log) = log {
                gain.clear();
                let all = scalars.iter().zip(&*values).zip(&*floats);
                for ((&id, &value), &float) in all {
                    let known = || Some(&series.get(id as usize)?.as_ref()?.key);
                    let shown = (&Current::Scalar(value), float);
                    log.encoders[tier].show(id, known, shown, Some(Origin::Continues), gain);
                }
            }
        }
        let mut grown = Grown::default();
        let mut push = |id: u32, series: &mut Series, now: &Current| {
            let (more, origin) = series.push(tier, row, now, (gain, told));
            grown.add(more);
            if let Some(log) = log {
                let float = series.key.is_float();
                log.encoders[tier].show(id, || Some(&series.key), (now, float), origin, gain);
            }
        };
        if !regular {
            for (&id, &value) in scalars.iter().zip(&*values) {
                if let Some(series) = series.get_mut(id as usize).and_then(Option::as_mut) {
                    push(id, series, &Current::Scalar(value));
                }
            }
        }
        if holds {
            tiers[tier].staged.hold(row, distributions);
        } else {
            let is_told = !told.is_empty();
            for (ids, all) in histograms.chunks(BATCH).zip(distributions.chunks(BATCH)) {
                let known = ids.iter().filter_map(|id| series.get(*id as usize)?.as_ref());
                let touched = known
                    .map(|series| series.touch(tier, is_told))
                    .chain(all.iter().map(|now| now.touch(is_told)));
                black_box(touched.fold(0, |bits, some| bits ^ some));
                for (&id, now) in ids.iter().zip(all) {
                    if let Some(series) = series.get_mut(id as usize).and_then(Option::as_mut) {
                        push(id, series, now);
                    }
                }
            }
        }
        let apart = leaving.iter().map(|id| (*id, false));
        #[cfg(feature = "promql")]
        let apart = apart.chain(recorded.ids().map(|id| (id, true)));
        for (id, live) in apart {
            let series = series.get_mut(id as usize).and_then(Option::as_mut);
            let series = series.filter(|series| series.live == live && series.column.is_none());
            if let Some(series) = series.filter(|series| live || series.seen > shown) {
                let last = series.current.clone();
                push(id, series, &last);
            }
        }
        if let Some(log) = log {
            log.end(tier, ages_by);
        }
        self.appended(tier, grown);
        self.tiers[tier].pace = pace;
        self.tiers[tier].shown = self.counts.generations;
        if closes {
            self.close(tier);
        }
        holds
    }

    /// Gives the next so many histograms of a tier the row that is held for them.
    fn give(&mut self, tier: usize, most: usize) {
        let Store { tiers, series, histograms, gain, .. } = self;
        let mut grown = Grown::default();
        for _ in 0..most {
            let Some((column, row, now)) = tiers[tier].staged.give() else { break };
            let id = histograms[column];
            if let Some(series) = series.get_mut(id as usize).and_then(Option::as_mut) {
                grown.add(series.push(tier, row, &now, (gain, &Gains::default())).0);
            }
        }
        self.appended(tier, grown);
    }

    /// Gives the next so many columns of a tier the rows that wait for them.
    fn hand_out(&mut self, tier: usize, columns: usize) {
        let Store { tiers, series, scalars, .. } = self;
        let staged = &mut tiers[tier].staged;
        let (mut grown, mut passed) = (Grown::default(), 0);
        for column in staged.turns(columns) {
            let id = scalars[column];
            if let Some(series) = series.get_mut(id as usize).and_then(Option::as_mut) {
                grown.add(series.push_staged(tier, staged));
            }
            passed += 1;
        }
        staged.pass(passed);
        self.appended(tier, grown);
    }

    /// Counts what new rows of a tier take.
    pub(crate) fn appended(&mut self, tier: usize, grown: Grown) {
        self.tiers[tier].open_bytes += grown.bytes;
        self.grew(grown);
    }

    /// Counts what columns take more.
    pub(crate) fn grew(&mut self, grown: Grown) {
        self.columns = self.columns.saturating_add_signed(grown.bytes);
        self.chunks = self.chunks.saturating_add_signed(grown.chunks);
    }

    /// Gives all columns all rows that wait, as a series begins anew.
    fn hand_out_all(&mut self) {
        for tier in 0..self.tiers.len() {
            self.hand_out(tier, usize::MAX);
            self.give(tier, usize::MAX);
            self.tiers[tier].regular = false;
        }
    }

    /// Closes a tier's open block. Its columns are closed when the next row comes to them, or when they are packed.
    pub(crate) fn close(&mut self, tier: usize) {
        let block = self.tiers[tier].close();
        let (dense, rows) = (self.tiers[tier].dense, self.tiers[tier].rows_of(block));
        let work = |series: &Series| series.tracks[tier].head.work(dense);
        let work = if self.scalars.len() + self.histograms.len() == 0 {
            // While a log is read.
            self.series.iter().flatten().map(work).sum()
        } else {
            let histograms = self.histograms.iter();
            let histograms = histograms.filter_map(|id| self.series.get(*id as usize)?.as_ref());
            scalars_work(rows, dense) * self.scalars.len() + histograms.map(work).sum::<usize>()
        };
        let work = work + Packing::VISIT * self.series.len();
        let generations = self.counts.generations - self.tiers[tier].closed_at;
        self.tiers[tier].closed_at = self.counts.generations;
        self.packing.iter_mut().filter(|packing| packing.tier == tier).for_each(Packing::hurry);
        self.packing.push_back(Packing::new((tier, block), work, generations));
    }

    /// The rows of `after` (exclusive) to `to` (inclusive) and the one before them: of the finest tier as far as it
    /// reaches, and before that of coarser ones. By time.
    pub(crate) fn parts(&self, after: i64, to: i64) -> Vec<Part> {
        let (mut newest_first, mut to) = (Vec::new(), to);
        for (at, tier) in self.tiers.iter().enumerate() {
            let Some(oldest) = tier.oldest() else { continue };
            let coarser = self.tiers.get(at + 1);
            if oldest <= after
                || coarser
                    .is_none_or(|coarser| coarser.oldest().is_none_or(|first| first >= oldest))
            {
                tier.parts(at, after, to, true, &mut newest_first);
                break;
            }
            // Both tiers have this row: up to it the coarser one tells, from there on this one, and nothing is told
            // twice. Rows of this one may be missing, where a log was damaged.
            let seam = coarser.and_then(|coarser| tier.first_in_common(coarser, oldest));
            if seam.is_none_or(|seam| seam < to) {
                let from = seam.unwrap_or(oldest - 1).max(after);
                tier.parts(at, from, to, false, &mut newest_first);
                to = seam.unwrap_or(oldest - 1);
            }
        }
        newest_first.reverse();
        newest_first
    }

    /// The times between which rows are kept, on the axis.
    pub(crate) fn kept(&self) -> Option<(i64, i64)> {
        let oldest = self.tiers.iter().filter_map(Tier::oldest).min()?;
        let newest = self.tiers.iter().filter_map(Tier::newest).max()?;
        Some((oldest, newest))
    }

    /// What a series that is no histogram showed in the last generation; `None` if that did not have it.
    #[cfg(feature = "promql")]
    pub(crate) fn shown(&self, series: &Series) -> Option<u64> {
        match (series.column, &series.current) {
            _ if !series.live => None,
            (Some(column), _) => self.values.get(column as usize).copied(),
            // Recorded by a rule.
            (None, Current::Scalar(bits)) => Some(*bits),
            (None, Current::Histogram(_)) => None,
        }
    }
}
