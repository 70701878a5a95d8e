//! One series: its name and labels, what it shows now, and its columns in each tier.

use crate::column::chunk::Chunk;
use crate::column::head::Head;
use crate::column::{ALLOCATION, Origin, weight};
use crate::limits::HISTORY_SETTLING_ROWS;
use crate::store::staged::{RowPlace, Staged};
#[cfg(feature = "promql")]
use crate::store::view::View;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use tachometer_engine::inside::{Gain, Gains, Identity, Labels};
use tachometer_engine::{Definition, HistogramSnapshot, Kind};
use tachometer_limits::HISTORY_BLOCK_ROWS;

/// What tells series apart, over time: one that expired and came back is the same.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) definition: Arc<Definition>,
    pub(crate) labels: Labels,
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        let (mine, theirs) = (&self.definition, &other.definition);
        let same = Arc::ptr_eq(mine, theirs)
            || mine.name == theirs.name
                && (mine.kind, mine.unit, mine.precision)
                    == (theirs.kind, theirs.unit, theirs.precision);
        same && self.labels == other.labels
    }
}

impl Eq for Key {}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.definition.name.hash(state);
        self.labels.hash(state);
    }
}

impl Key {
    pub(crate) fn is_histogram(&self) -> bool {
        self.definition.kind == Kind::Histogram
    }

    /// Whether the numbers are bits of floats.
    pub(crate) fn is_float(&self) -> bool {
        self.definition.kind.is_gauge()
    }

    /// What the bits of a number say, in the recorded unit.
    pub(crate) fn number(&self, bits: u64) -> f64 {
        match self.definition.kind {
            Kind::Counter => bits as f64,
            Kind::UpDownCounter => bits as i64 as f64,
            _ => f64::from_bits(bits),
        }
    }

    /// As [`Key::number`], in the exported unit.
    #[cfg(feature = "promql")]
    pub(crate) fn exported(&self, bits: u64) -> f64 {
        self.number(bits) / self.definition.unit.divisor() as f64
    }

    /// The memory that its labels take.
    pub(crate) fn label_bytes(&self) -> usize {
        let one = |(name, value): &(String, String)| 48 + 2 * ALLOCATION + name.len() + value.len();
        ALLOCATION + self.labels.iter().map(one).sum::<usize>()
    }

    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name)
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Current {
    Scalar(u64),
    Histogram(Arc<HistogramSnapshot>),
}

impl Current {
    /// As [`Series::touch`], of what a histogram shows.
    pub(crate) fn touch(&self, told: bool) -> u64 {
        match self {
            Current::Scalar(_) => 0,
            Current::Histogram(now) if told => Arc::strong_count(now) as u64,
            Current::Histogram(now) => now.cells().touch(),
        }
    }
}

/// A series' columns in one tier.
#[derive(Debug)]
pub(crate) struct Track {
    /// Columns of closed blocks, by time.
    pub(crate) chunks: VecDeque<Chunk>,
    pub(crate) head: Head,
    /// How many rows the tier had once this one had its last.
    last_row: u64,
    /// What its next row begins with, if that is known not to go on from the last.
    pub(crate) broken: Option<Origin>,
    /// Whether that is so only because all rows were let go: a log still has them.
    cleared: bool,
    /// What a histogram had in its last row.
    mark: Option<Arc<HistogramSnapshot>>,
}

#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) key: Key,
    /// Its number in the store.
    pub(crate) place: u32,
    /// The number of series that were inserted up to this one. Unlike `place`, it is never reused.
    pub(crate) serial: u64,
    /// See [`Store::reach`](super::Store::reach).
    pub(crate) reach: u32,
    /// Whether the history keeps its labels alive, because the engine does not have the series.
    pub(crate) owns_labels: bool,
    /// Whether it is known to be zero when it starts, unlike a scraped series.
    #[cfg_attr(not(feature = "promql"), allow(dead_code, reason = "only queries need it"))]
    pub(crate) starts_at_zero: bool,
    #[cfg(feature = "promql")]
    pub(crate) clock: crate::promql::scrapes::Clock,
    /// Its column among the last generation's numbers or histograms, if it has one.
    pub(crate) column: Option<u32>,
    /// Whether its numbers are bits of floats.
    floats: bool,
    pub(crate) identity: Identity,
    /// Whether the last generation has it.
    pub(crate) live: bool,
    /// The last generation that had it, and what it showed. While it is live, up to date only where a layout changes.
    pub(crate) seen: u64,
    pub(crate) current: Current,
    pub(crate) tracks: Box<[Track]>,
}

impl Series {
    pub(crate) fn new(
        (place, key): (u32, Key),
        identity: Identity,
        origin: Origin,
        tiers: usize,
    ) -> Self {
        let track = || Track {
            chunks: VecDeque::new(),
            head: Head::EMPTY,
            last_row: 0,
            broken: Some(origin),
            cleared: false,
            mark: None,
        };
        let tracks = (0..tiers).map(|_| track()).collect();
        let (floats, current) = (key.is_float(), Current::Scalar(0));
        Series {
            key,
            place,
            serial: 0,
            reach: 0,
            owns_labels: true,
            starts_at_zero: true,
            #[cfg(feature = "promql")]
            clock: crate::promql::scrapes::Clock::UNKNOWN,
            column: None,
            floats,
            identity,
            live: false,
            seen: 0,
            current,
            tracks,
        }
    }

    /// The series begins anew, after that.
    pub(crate) fn restart(&mut self, origin: Origin) {
        self.tracks.iter_mut().for_each(|track| track.breaks(origin));
    }

    /// The memory that a series takes apart from its rows and labels.
    pub(crate) fn shared_cost(tiers: usize) -> usize {
        // The map may be half empty. The table is nearly full.
        let map = 2 * (size_of::<(Key, u32)>() + 1);
        let lists = 4 * size_of::<u32>() + size_of::<Current>();
        map + lists + size_of::<Option<Series>>() * 9 / 8 + ALLOCATION + tiers * size_of::<Track>()
    }

    /// The memory that it takes apart from its rows.
    pub(crate) fn cost(&self) -> usize {
        let labels = if self.owns_labels { self.key.label_bytes() } else { 0 };
        Series::shared_cost(self.tracks.len()) + labels
    }

    /// Drops the last state of a histogram that has ended in all tiers, and returns the bytes that were counted for it.
    pub(crate) fn release(&mut self) -> usize {
        if self.key.is_histogram() {
            self.current = Current::Scalar(0);
        }
        let marks = self.tracks.iter_mut().map(|track| track.mark.take()).enumerate();
        marks.map(|(tier, mark)| mark.as_deref().filter(|_| tier > 0).map_or(0, weight)).sum()
    }

    /// Whether history has nothing of it any more.
    pub(crate) fn is_spent(&self) -> bool {
        !self.live
            && self.tracks.iter().all(|track| track.chunks.is_empty() && track.head.is_empty())
    }

    /// Adds a row to tier `at`, in which it shows `now`; what it took more, and what came before the row; `None` if
    /// history has let that go, and nothing but that is amiss.
    pub(crate) fn push(
        &mut self,
        at: usize,
        row: RowPlace,
        now: &Current,
        (gain, told): (&mut Gain, &Gains),
    ) -> (Grown, Option<Origin>) {
        let track = &mut self.tracks[at];
        let mut grown = track.turn_to(row);
        let mut origin = track.origin(row.number);
        track.broken = None;
        track.last_row = row.number + 1;
        let cleared = std::mem::take(&mut track.cleared);
        let (index, stagger) = ((row.block, row.index), self.place as usize);
        // What a histogram had when a coarse block began is packed at once: coarse rows are rare, and given to a few
        // histograms at a time. In the finest tier all blocks begin in one generation, so each histogram packs at
        // another row.
        let settles = (at > 0 || usize::from(row.index) > stagger % HISTORY_SETTLING_ROWS)
            && !track.head.is_settled();
        // Apart from that it does not change while rows come, and nobody else looks at it.
        let heap = if settles || track.head.is_empty() { Track::heap } else { Track::growing };
        let before = heap(track, at);
        match now {
            Current::Scalar(value) => {
                track.head.push_scalar(index, *value, origin, (self.floats, stagger));
            }
            Current::Histogram(now) => {
                origin = track.gained(origin, now, gain, (told, self.column));
                // What did not change is not even looked at.
                let same = track.mark.as_ref().is_some_and(|mark| Arc::ptr_eq(mark, now));
                let mark = if same { Some(now.clone()) } else { track.mark.replace(now.clone()) };
                let known = || if origin == Origin::Continues { mark } else { Some(now.clone()) };
                track.head.push_histogram(index, (gain, stagger), origin, known);
                if settles {
                    track.head.settle();
                }
            }
        }
        grown.bytes += heap(track, at) as isize - before as isize;
        (grown, (!cleared).then_some(origin))
    }

    /// Looks at what a histogram's next row is appended to and, unless its gain was told, compared with; means nothing.
    pub(crate) fn touch(&self, at: usize, told: bool) -> u64 {
        let track = &self.tracks[at];
        let mark = track.mark.as_ref();
        let before = mark.map_or(0, |mark| {
            if told { Arc::strong_count(mark) as u64 } else { mark.cells().touch() }
        });
        track.head.touch() ^ before
    }

    /// Adds the rows that wait for it in tier `at`; what it took more.
    pub(crate) fn push_staged(&mut self, at: usize, staged: &Staged) -> Grown {
        let mut grown = Grown::default();
        let column = self.column.filter(|_| !staged.is_empty() && !self.key.is_histogram());
        let Some(column) = column else { return grown };
        let track = &mut self.tracks[at];
        let mut before = track.head.heap();
        staged.runs(column as usize, track.last_row, |row, values| {
            debug_assert_eq!((row.number, track.broken), (track.last_row, None));
            if row.block != track.head.block {
                grown.bytes += track.head.heap() as isize - before as isize;
                grown.add(track.turn_to(row));
                before = 0;
            }
            track.head.extend_scalars((row.block, row.index), values, self.floats, false);
            track.last_row = row.number + values.len() as u64;
        });
        grown.bytes += track.head.heap() as isize - before as isize;
        grown
    }

    /// The column of a block in tier `at` where it lies, of a series of numbers.
    #[cfg(feature = "promql")]
    pub(crate) fn view<'a>(
        &'a self,
        at: usize,
        block: u32,
        staged: &'a Staged,
    ) -> Option<View<'a>> {
        let track = &self.tracks[at];
        if let Some(chunk) = track.closed(block) {
            return Some(View::Closed(chunk));
        }
        // What a rule records has none, and nothing waits.
        let column = self.column.map_or(usize::MAX, |column| column as usize);
        let (head, waiting) = (track.open(block), staged.waiting(column, track.last_row, block));
        (head.is_some() || waiting.many > 0).then_some(View::Open(head, waiting))
    }

    /// The column of a block in tier `at`.
    pub(crate) fn column(&self, at: usize, block: u32, staged: &Staged) -> Option<Chunk> {
        let track = &self.tracks[at];
        if let Some(chunk) = track.closed(block) {
            return Some(chunk.clone());
        }
        let mut head = track.open(block).cloned().unwrap_or(Head::EMPTY);
        let column = self.column.map(|column| column as usize);
        if let Some(column) = column.filter(|_| !self.key.is_histogram()) {
            staged.runs(column, track.last_row, |row, values| {
                if row.block == block {
                    head.extend_scalars((block, row.index), values, self.floats, true);
                }
            });
        } else if let Some((row, now)) = column.and_then(|column| staged.held(column))
            && row.block == block
        {
            let (mut gain, told) = (Gain::default(), (&Gains::default(), None));
            let origin = track.gained(track.origin(row.number), now, &mut gain, told);
            let goes_on = origin == Origin::Continues;
            let known = || if goes_on { track.mark.clone() } else { Some(now.clone()) };
            head.push_histogram((block, row.index), (&gain, self.place as usize), origin, known);
        }
        head.finish()
    }

    /// What a histogram had in the last of so many rows of tier `at`, where that is known as a whole.
    pub(crate) fn latest(
        &self,
        at: usize,
        rows: u64,
        staged: &Staged,
    ) -> Option<Arc<HistogramSnapshot>> {
        let column = self.column.filter(|_| self.key.is_histogram())?;
        let track = &self.tracks[at];
        let mark = || track.mark.as_ref().filter(|_| track.has_row(rows));
        staged.held(column as usize).map(|(_, now)| now).or_else(mark).cloned()
    }

    /// Continues the series up to and including `row` of a log without a change. `value` is its last number.
    pub(crate) fn repeat_logged(&mut self, at: usize, row: RowPlace, value: u64) -> Grown {
        let track = &mut self.tracks[at];
        let rows = (row.number + 1).saturating_sub(track.last_row);
        track.last_row += rows;
        // The memory limit may have dropped the block.
        if rows == 0 || track.open(row.block).is_none() {
            return Grown::default();
        }
        let before = track.head.growing();
        track.head.repeat(row.index + 1 - rows as u16, rows as u16, value, self.floats);
        Grown { bytes: track.head.growing() as isize - before as isize, chunks: 0 }
    }

    /// As [`Series::push`], of a row that was read from a log; what it took more.
    pub(crate) fn push_logged(
        &mut self,
        at: usize,
        row: RowPlace,
        origin: Origin,
        shown: Logged<'_>,
    ) -> Grown {
        let track = &mut self.tracks[at];
        let mut grown = track.turn_to(row);
        let before = track.heap(at);
        let origin = match track.broken.take() {
            Some(broken) if origin == Origin::Continues => broken,
            _ => origin,
        };
        track.last_row = row.number + 1;
        track.cleared = false;
        let (index, stagger) = ((row.block, row.index), self.place as usize);
        match shown {
            Logged::Scalar(value) => {
                track.head.push_scalar(index, value, origin, (self.floats, stagger));
            }
            Logged::Histogram(gain, histogram) => {
                let none = Gain::default();
                let gain = if origin == Origin::Unknown { &none } else { gain };
                let known = || Some(histogram(origin == Origin::Continues));
                track.head.push_histogram(index, (gain, stagger), origin, known);
            }
        }
        grown.bytes += track.heap(at) as isize - before as isize;
        grown
    }
}

/// How much more columns take.
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub(crate) struct Grown {
    pub(crate) bytes: isize,
    pub(crate) chunks: isize,
}

impl Grown {
    pub(crate) fn add(&mut self, more: Grown) {
        self.bytes += more.bytes;
        self.chunks += more.chunks;
    }
}

/// What a log's row has of a series.
pub(crate) enum Logged<'a> {
    Scalar(u64),
    /// What a histogram has more, and what it has: before that, if that is asked for.
    Histogram(&'a Gain, &'a dyn Fn(bool) -> Arc<HistogramSnapshot>),
}

impl Track {
    /// The column of a block that has closed.
    fn closed(&self, block: u32) -> Option<&Chunk> {
        let chunk = self.chunks.get(self.chunks.partition_point(|chunk| chunk.last < block));
        chunk.filter(|chunk| chunk.first <= block)
    }

    /// That of a block which has not, or to whose end the series has not come.
    fn open(&self, block: u32) -> Option<&Head> {
        Some(&self.head).filter(|head| !head.is_empty() && head.block == block)
    }

    /// What comes before a row, if it is the next.
    fn origin(&self, row: u64) -> Origin {
        match self.broken {
            Some(origin) => origin,
            None if self.last_row == row && row > 0 => Origin::Continues,
            None => Origin::New,
        }
    }

    /// What a histogram gained since its last row, if that is what came before it; what did.
    fn gained(
        &self,
        origin: Origin,
        now: &Arc<HistogramSnapshot>,
        gain: &mut Gain,
        (told, column): (&Gains, Option<u32>),
    ) -> Origin {
        match (origin, &self.mark) {
            (Origin::Continues, Some(mark)) if Arc::ptr_eq(mark, now) => gain.clear(),
            (Origin::Continues, Some(mark)) => {
                let told = column.is_some_and(|column| told.tell(column as usize, mark, gain));
                if !told && !gain.set(now, mark) {
                    return Origin::New;
                }
            }
            (Origin::Unknown, _) => gain.clear(),
            _ => *gain = Gain::whole(now),
        }
        origin
    }

    /// Bytes of the open block's column, and of what it is compared with. In the finest tier that is the engine's own.
    fn heap(&self, tier: usize) -> usize {
        self.growing(tier) + self.head.base_heap()
    }

    /// Of these what changes with each row.
    fn growing(&self, tier: usize) -> usize {
        let mark = self.mark.as_deref().filter(|_| tier > 0);
        self.head.growing() + mark.map_or(0, weight)
    }

    /// What comes next begins anew, after that.
    pub(crate) fn breaks(&mut self, origin: Origin) {
        (self.broken, self.cleared) = (Some(origin), false);
    }

    /// Whether it has the last of so many rows.
    pub(crate) fn has_row(&self, rows: u64) -> bool {
        rows > 0 && self.last_row == rows
    }

    /// Goes on from what a log had in the last row; how many bytes that takes.
    pub(crate) fn resume(&mut self, tier: usize, mark: Arc<HistogramSnapshot>) -> isize {
        let before = self.heap(tier);
        self.mark = Some(mark);
        self.heap(tier) as isize - before as isize
    }

    /// The memory of all its columns.
    pub(crate) fn bytes(&self, tier: usize) -> usize {
        let chunks: usize = self.chunks.iter().map(Chunk::heap).sum();
        self.heap(tier) + chunks + self.places()
    }

    fn turn_to(&mut self, row: RowPlace) -> Grown {
        self.turn(row.block, row.previous_rows.into())
    }

    /// Closes the column if it is of a block before this one; what it took more. The previous block has `previous_rows` rows.
    pub(crate) fn turn(&mut self, block: u32, previous_rows: usize) -> Grown {
        if self.head.is_empty() || self.head.block >= block {
            return Grown::default();
        }
        let before = self.head.heap() + self.places();
        let (mut chunks, mut closed) = (0, 0);
        let rows = if self.head.block + 1 == block { previous_rows } else { HISTORY_BLOCK_ROWS };
        if let Some(chunk) = std::mem::replace(&mut self.head, Head::EMPTY).finish()
            && !self.chunks.back_mut().is_some_and(|last| last.extend(&chunk, rows))
        {
            if self.chunks.len() == self.chunks.capacity() {
                self.chunks.reserve_exact(1 + self.chunks.len() / 16);
            }
            (chunks, closed) = (1, chunk.heap());
            self.chunks.push_back(chunk);
        }
        Grown { bytes: (self.places() + closed) as isize - before as isize, chunks }
    }

    /// Bytes of the list of chunks.
    fn places(&self) -> usize {
        self.chunks.capacity() * size_of::<Chunk>()
    }

    /// Drops what lies before `block`; what it took more, which is less than nothing.
    ///
    /// A chunk that reaches into `block` is shortened only if the number of `rows` of that block is given.
    pub(crate) fn drop_before(&mut self, block: u32, rows: Option<usize>) -> Grown {
        let (mut dropped, mut bytes, places) = (0, 0, self.places());
        while self.chunks.front().is_some_and(|chunk| chunk.last < block) {
            bytes += self.chunks.pop_front().map_or(0, |chunk| chunk.heap());
            dropped += 1;
        }
        if let Some((chunk, rows)) = self.chunks.front_mut().zip(rows) {
            bytes += chunk.heap();
            chunk.advance(block, rows);
            bytes -= chunk.heap();
        }
        if self.chunks.capacity() > 2 * self.chunks.len() + 4 {
            self.chunks.shrink_to(self.chunks.len() + 1);
        }
        Grown { bytes: self.places() as isize - (places + bytes) as isize, chunks: -dropped }
    }

    /// Drops all rows; what comes next begins after something that history no longer has. How many chunks there were.
    pub(crate) fn clear(&mut self) -> usize {
        let dropped = self.chunks.len();
        self.chunks = VecDeque::new();
        self.head = Head::EMPTY;
        self.cleared |= self.broken.is_none();
        self.broken = Some(self.broken.unwrap_or(Origin::Unknown));
        self.mark = None;
        dropped
    }
}
