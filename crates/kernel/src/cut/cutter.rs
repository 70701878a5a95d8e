//! The cut itself: flip, wait, read. One at a time in a process, for all of its registries.
//!
//! Kept between cuts: the sums of each bank as it last stood still ([`Cutter::still`]), and, since most shards of a
//! program are idle most of the time, the sums over the shards that have been idle for some generations, so that they
//! need not be read again ([`Idle`]). A total is the sum of both banks' `still`.
//!
//! Only histograms recorded into since the last cut are read again: a record always leaves a largest and a smallest value in
//! its bank, and a complete cut that reads a bank takes them away. Where it finds none in any shard, the bank is as
//! it was when a complete cut last read it ([`Cutter::trusted`]). A [version](Cutter::version) tells the engines the same.
//! Of the scalars behind the first ones, too, it reads those alone that [marks](crate::shard::marks) name.
//!
//! A total is thus no better than the worse of the last two reads. When a cut had to give up waiting, what it read of its
//! bank may lack half a group, or a record whose consequences the next cut has; and the next cut reads the other bank. So
//! a cut after an incomplete one turns twice: away from the bank that is written now, and, if that went well, away from
//! the one that was read while it moved. Guests are waited for by bank, so this is also what makes sure that a complete
//! cut has waited for every guest that came before it.

use super::changes::Turns;
use super::exemplars::{Exemplar, Exemplars};
use super::idle::Idle;
use super::lines::marked;
use super::scalars::Scalars;
use super::sums::{Extremes, Sums, extremes, reset_extremes};
use super::waiting::{Look, owners, wait};
use super::zeroing::Zeroing;
use crate::limits::{IDLE_CUTS, MAX_STRAGGLERS, TRUSTED_CUTS};
use crate::shard::Domain;
use crate::shard::arena::Arena;
use crate::shard::entry::{Bank, Seen};
use crate::shard::layout::{Class, Range, Shape, head, head_index, scalar_index};
use crate::shard::marks::take;
use crate::sync::weaken::{Site, is_weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// See the module.
#[derive(Debug)]
pub struct Cutter {
    /// Cuts made in this process.
    cuts: u64,
    /// The fork generation that all of this belongs to.
    born: u64,
    /// The last cut was not complete: the bank that is not being written was read while it moved.
    torn: bool,
    still: [Sums; 2],
    idle: [Idle; 2],
    notes: Vec<Note>,
    /// What histograms saw since their registry last asked.
    extremes: Vec<Extremes>,
    /// What they saw since their series began: an engine that takes a registry over must not begin anew.
    all_extremes: Vec<Extremes>,
    exemplars: Vec<Exemplars>,
    shapes: Vec<Shape>,
    zeroing: Zeroing,
    /// By bank, where a complete cut read it last: how many have gone by what such a cut left there, up to [`TRUSTED_CUTS`].
    trusted: [Option<usize>; 2],
    /// By histogram: whether it is read in this turn.
    changed: Vec<bool>,
    /// The scalars that changed in the last turns.
    changes: Turns,
    /// By histogram: the turn that read it last.
    versions: Vec<u64>,
    /// Turns of this process and of those that it was forked from: no version is ever two histograms' states.
    turns: u64,
}

/// What the cutter remembers of a shard.
#[derive(Clone, Copy, Debug, Default)]
struct Note {
    /// Complete cuts in a row that found it idle.
    idle: u32,
    /// Its cells are in the [`Idle`] sums.
    folded: bool,
}

/// How a cut went.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// Its number in this process.
    pub number: u64,
    /// Shards read while a thread was inside a record; the guests' shared cells count as one.
    pub moving: usize,
    /// The threads of the first of them, by [`Node::owner`](crate::shard::list::Node::owner); zero for guests, and behind the last.
    pub threads: [u32; MAX_STRAGGLERS],
    /// Whether the barrier held.
    pub fenced: bool,
    pub shards: usize,
    /// Shards whose cells were read; the others were known to be idle.
    pub read: usize,
    /// From the first flip until all shards had been seen outside.
    pub waited: Duration,
}

impl Cut {
    /// Whether the snapshot is a causal cut: every shard stood still when it was read.
    pub fn is_complete(&self) -> bool {
        self.fenced && self.moving == 0
    }
}

/// What the cutter must know of the slots.
#[derive(Debug)]
pub struct SlotView<'a> {
    pub scalars: usize,
    pub shapes: &'a [Shape],
}

/// What takes a view of the slots, for as long as they are locked.
pub(crate) type Fit<'a> = &'a mut dyn FnMut(SlotView<'_>);

impl Cutter {
    pub const fn new() -> Self {
        Cutter {
            cuts: 0,
            born: 0,
            torn: false,
            still: [Sums::new(), Sums::new()],
            idle: [Idle::new(), Idle::new()],
            notes: Vec::new(),
            extremes: Vec::new(),
            all_extremes: Vec::new(),
            exemplars: Vec::new(),
            shapes: Vec::new(),
            zeroing: Zeroing::new(),
            trusted: [None; 2],
            changed: Vec::new(),
            changes: Turns::new(),
            versions: Vec::new(),
            turns: 0,
        }
    }

    /// Forgets everything if the process has forked since: the child's cells are zero.
    pub(crate) fn survive_fork(&mut self, generation: u64) {
        if self.born != generation {
            let zeroing = std::mem::take(&mut self.zeroing);
            let turns = self.turns;
            *self = Cutter { born: generation, zeroing, turns, ..Cutter::new() };
        }
    }

    /// Cuts: afterwards [`Cutter::scalar`] and [`Cutter::head`] have every record up to the flip, and none after.
    ///
    /// Waits for threads inside a record, but no longer than `limit`. `slots` is called whenever a wait is over, and tells
    /// at least the slots that were allotted before the flip.
    pub fn cut(
        &mut self,
        domain: &Domain,
        limit: Duration,
        mut slots: impl FnMut(&mut dyn FnMut(SlotView<'_>)),
    ) -> Cut {
        let began = Instant::now();
        self.cuts += 1;
        let mut cut = self.turn(domain, began, limit, &mut slots);
        if self.torn && cut.is_complete() && !is_weak(Site::SecondTurn) {
            cut = self.turn(domain, began, limit, &mut slots);
        }
        self.torn = !cut.is_complete();
        cut
    }

    /// Flips once, and reads the bank that was left.
    fn turn(
        &mut self,
        domain: &Domain,
        began: Instant,
        limit: Duration,
        slots: &mut dyn FnMut(Fit<'_>),
    ) -> Cut {
        let (old, fenced) = domain.flip();
        let mut looks = Vec::new();
        let moving = wait(domain, &mut looks, old, began, limit);
        let waited = began.elapsed();
        let threads = owners(&looks, moving);
        slots(&mut |view| self.fit(&view));
        let complete = fenced && moving == 0;
        let read = self.read(domain, &looks, old, complete);
        let (number, shards) = (self.cuts, looks.len());
        Cut { number, moving, threads, fenced, shards, read, waited }
    }

    fn fit(&mut self, slots: &SlotView<'_>) {
        self.shapes.clear();
        self.shapes.extend_from_slice(slots.shapes);
        for sums in self.still.iter_mut().chain(self.idle.iter_mut().map(|idle| &mut idle.sums)) {
            sums.fit(slots.scalars, slots.shapes.len());
        }
        self.extremes.resize(slots.shapes.len(), Extremes::default());
        self.all_extremes.resize(slots.shapes.len(), Extremes::default());
        self.versions.resize(slots.shapes.len(), self.turns);
        self.exemplars.resize_with(slots.shapes.len(), Exemplars::default);
    }

    /// Reads bank `old` of every shard that is not known to be idle; returns how many that were.
    ///
    /// In an incomplete cut nothing is taken to be still or unchanged, and nothing is written: any entry may write the
    /// shared cells, and a barrier that failed says nothing about any shard.
    fn read(&mut self, domain: &Domain, looks: &[Look], old: Bank, complete: bool) -> usize {
        self.fold(looks, complete);
        let bank = index(old);
        let any_folded = self.notes.iter().any(|note| note.folded);
        let unfolded = looks.iter().filter(|look| !self.notes[look.node.id].folded);
        let mut shards: Vec<&Arena> = unfolded.map(|look| &look.node.arena).collect();
        let read = shards.len();
        shards.extend(domain.shared());
        let trusted = self.trusted[bank].filter(|_| complete);
        self.changed.clear();
        self.changed.resize(self.shapes.len(), trusted.is_none());
        let scalars = self.still[bank].scalars.len();
        let runs = match trusted {
            None => std::iter::once(0..scalars as u32).collect(),
            Some(cuts) => marked(scalars, cuts, |marks| {
                shards.iter().for_each(|arena| take(arena, old, marks));
            }),
        };
        if let Some(cuts) = trusted {
            // The extremes first: they tell what else there is to read. And some of the others, so that all have their turn.
            shards.iter().for_each(|arena| self.read_extremes(arena, old, complete));
            let due = self.changed.iter_mut().skip(TRUSTED_CUTS - 1 - cuts).step_by(TRUSTED_CUTS);
            due.for_each(|changed| *changed = true);
        }
        if any_folded {
            let folded = looks.iter().filter(|look| self.notes[look.node.id].folded);
            let folded: Vec<&Arena> = folded.map(|look| &look.node.arena).collect();
            self.idle[bank].refresh(&folded, old, (&self.shapes, &self.changed), &runs);
        }
        let idle = any_folded.then_some(&self.idle[bank].sums);
        let (still, changed) = (&mut self.still[bank], &self.changed);
        // Among the shared cells, which come last, stand gauges: they are set at any time.
        let standing = if complete { read } else { 0 };
        let idle_scalars = idle.map(|idle| &idle.scalars[..]);
        let cells = Scalars { idle: idle_scalars, arenas: &shards, standing, bank: old };
        cells.read(&runs, &mut still.scalars, self.changes.begin());
        still.begin_heads(idle, changed);
        for (nth, arena) in shards.iter().enumerate() {
            still.add_heads(arena, old, &self.shapes, changed, nth < standing);
        }
        if trusted.is_none() {
            // The extremes last: of cells that move, they must be at least those of the values that were read.
            shards.iter().for_each(|arena| self.read_extremes(arena, old, complete));
        }
        let next = trusted.map_or(0, |cuts| (cuts + 1) % TRUSTED_CUTS);
        self.trusted[bank] = complete.then_some(next);
        self.turns += 1;
        let versions = self.versions.iter_mut().zip(&self.changed);
        versions.filter(|(_, changed)| **changed).for_each(|(version, _)| *version = self.turns);
        if complete {
            self.zero_retired(domain, old);
        }
        read
    }

    /// Takes in what one shard's histograms saw in bank `old`, and resets it for the generation that is recorded there next.
    fn read_extremes(&mut self, arena: &Arena, old: Bank, complete: bool) {
        let (cells, open) = (arena.cells, arena.extent().heads);
        let both = self.extremes.iter_mut().zip(&mut self.all_extremes);
        let marks = self.changed.iter_mut().zip(&mut self.exemplars);
        for (at, ((fresh, all), (changed, exemplars))) in both.zip(marks).take(open).enumerate() {
            let at = head(at) + old;
            let seen = extremes(cells, at);
            if !seen.is_empty() {
                *changed = true;
                fresh.widen(seen);
                all.widen(seen);
                if complete {
                    exemplars.take(cells, at);
                    reset_extremes(cells, at);
                }
            }
        }
    }

    /// Decides which shards are idle enough to be left unread.
    fn fold(&mut self, looks: &[Look], complete: bool) {
        let shards = looks.iter().map(|look| look.node.id + 1).max().unwrap_or(0);
        self.notes.resize(shards.max(self.notes.len()), Note::default());
        let mut changed = false;
        for look in looks {
            let note = &mut self.notes[look.node.id];
            let idle = complete && look.seen == Seen::Idle;
            note.idle = if idle { note.idle.saturating_add(1) } else { 0 };
            let folded = note.idle >= IDLE_CUTS;
            changed |= folded != note.folded;
            note.folded = folded;
        }
        if changed {
            self.idle.iter_mut().for_each(Idle::forget);
        }
    }

    /// Queues slots for zeroing in which no thread records any more. Called before a cut.
    ///
    /// # Safety
    /// Each range was allocated by `Slots::allot` and is retired once. No entry that begins from now on writes to it.
    pub unsafe fn retire(&mut self, ranges: impl IntoIterator<Item = Range>) {
        self.zeroing.queue(ranges);
    }

    /// Whether slots are on their way.
    pub(crate) fn is_zeroing(&self) -> bool {
        !self.zeroing.is_empty()
    }

    /// The ranges that are zero in both banks of every shard now.
    pub fn take_zeroed(&mut self) -> Vec<Range> {
        self.zeroing.take_done()
    }

    /// Zeroes retired slots in the bank that stands still, in every shard and in the sums.
    fn zero_retired(&mut self, domain: &Domain, old: Bank) {
        let mut zeroing = std::mem::take(&mut self.zeroing);
        zeroing.zero(domain, old, |class, slot| {
            let bank = index(old);
            let sums = [&mut self.still[bank], &mut self.idle[bank].sums];
            match class {
                Class::Scalar => sums.map(|sums| sums.clear_scalar(scalar_index(slot))),
                Class::Head(_) => {
                    let at = head_index(slot);
                    self.versions[at] = self.turns;
                    self.extremes[at] = Extremes::default();
                    self.all_extremes[at] = Extremes::default();
                    self.exemplars[at] = Exemplars::default();
                    sums.map(|sums| sums.clear_head(at))
                }
            };
        });
        self.zeroing = zeroing;
    }

    /// The total of a sharded scalar.
    #[inline]
    pub fn scalar(&self, slot: usize) -> u64 {
        let at = scalar_index(slot);
        let of = |sums: &Sums| sums.scalars.get(at).copied().unwrap_or(0);
        of(&self.still[0]).wrapping_add(of(&self.still[1]))
    }

    /// The totals of many sharded scalars, by their indexes, in the place of what `totals` has; zero for an index that no scalar has.
    pub fn scalars(&self, indexes: &[u32], totals: &mut Vec<u64>) {
        let [one, other] = self.still.each_ref().map(|sums| &sums.scalars[..]);
        let of = |sums: &[u64], at: &u32| sums.get(*at as usize).copied().unwrap_or(0);
        totals.clear();
        totals.extend(indexes.iter().map(|at| of(one, at).wrapping_add(of(other, at))));
    }

    /// Turns of this process so far: what [`Cutter::advance`] goes on from.
    #[inline]
    pub fn turns(&self) -> u64 {
        self.turns
    }

    /// Brings `totals`, which [`Cutter::scalars`] or this call gave at the turn `since`, up to date: at `places`, by the index of the
    /// scalar. `false` if it is not known any more what changed since, or `since` is zero.
    pub fn advance(&self, since: u64, places: &[u32], totals: &mut [u64]) -> bool {
        let turns = self.turns.checked_sub(since).filter(|_| since > 0);
        let Some(changed) = turns.and_then(|turns| self.changes.last(turns)) else { return false };
        for (at, gain) in changed {
            // Where there is no series of the caller's, there is no place.
            let place = places.get(*at as usize).and_then(|place| totals.get_mut(*place as usize));
            place.into_iter().for_each(|total| *total = total.wrapping_add(*gain));
        }
        true
    }

    /// A histogram's shape and its cells in both banks.
    #[inline]
    pub fn head(&self, slot: usize) -> Option<(Shape, [&super::sums::HeadSums; 2])> {
        let at = head_index(slot);
        let shape = *self.shapes.get(at)?;
        Some((shape, [self.still[0].heads.get(at)?, self.still[1].heads.get(at)?]))
    }

    /// A number that changes whenever [`Cutter::head`] may: equal ones mean equal counts.
    #[inline]
    pub fn version(&self, slot: usize) -> u64 {
        self.versions.get(head_index(slot)).copied().unwrap_or(self.turns)
    }

    /// The extremes of a histogram since the last call.
    #[inline]
    pub fn take_extremes(&mut self, slot: usize) -> Extremes {
        self.extremes.get_mut(head_index(slot)).map(std::mem::take).unwrap_or_default()
    }

    /// The extremes of a histogram since its series began.
    #[inline]
    pub fn all_extremes(&self, slot: usize) -> Extremes {
        self.all_extremes.get(head_index(slot)).copied().unwrap_or_default()
    }

    /// The latest exemplars of a histogram; those found since the last call are stamped `now`.
    #[inline]
    pub fn exemplars(&mut self, slot: usize, now: Duration) -> Option<Arc<[Exemplar]>> {
        self.exemplars.get_mut(head_index(slot))?.latest(now)
    }
}

/// `0` or `1` for a bank's offset.
pub(super) fn index(bank: Bank) -> usize {
    usize::from(bank != 0)
}
