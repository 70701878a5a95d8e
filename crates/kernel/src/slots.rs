//! Allocates slots to series, and recycles them.
//!
//! A slot stands at the same offset in every shard, so slots are a resource of the process. One that its series gave up
//! still holds counts, in both banks of every shard; the cutter zeroes a bank when it stands still, so it takes two
//! complete cuts until the slot can serve another series ([`Slots::recycle`]).

use crate::shard::DOMAIN;
use crate::shard::arena::Arena;
use crate::shard::layout::{Class, Extent, Range, SINKS, Shape, blocks, head, scalar};
use crate::shard::sizes::capacity;
use std::collections::BTreeMap;

/// Precisions that a histogram can have; each has a sink.
const FIGURES: [u8; 3] = [1, 2, 3];

/// Where a `static` handle records for which there is no slot left: a slot of its class that is never given out.
pub fn sink(class: Class) -> usize {
    match class {
        Class::Scalar => scalar(0),
        Class::Head(shape) => {
            let at = FIGURES.iter().position(|&figures| Shape::new(figures) == shape);
            head(at.unwrap_or_default())
        }
    }
}

const _: () = assert!(SINKS.scalars == 1 && SINKS.heads == FIGURES.len() + 1);

/// Whether `slot`, that of a scalar, is a sink.
#[inline(always)]
pub const fn is_scalar_sink(slot: usize) -> bool {
    slot == scalar(0)
}

/// Whether `slot` is a sink.
pub fn is_sink(slot: usize) -> bool {
    is_scalar_sink(slot) || (head(0)..head(SINKS.heads)).contains(&slot)
}

/// The process's slots.
#[derive(Debug)]
pub struct Slots {
    scalars: usize,
    shapes: Vec<Shape>,
    /// By class and number of neighbours.
    free: BTreeMap<(u32, usize), Vec<usize>>,
    /// What the free ranges of its class were cut into last, if none came back since.
    divided: Option<(u32, usize)>,
    promised: usize,
}

impl Slots {
    pub(crate) const fn new() -> Self {
        Slots { scalars: 1, shapes: Vec::new(), free: BTreeMap::new(), divided: None, promised: 0 }
    }

    /// Scalars ever allotted: cells beyond are zero.
    pub fn scalars(&self) -> usize {
        self.scalars
    }

    /// The shape of every histogram ever allotted, by index.
    pub fn shapes(&self) -> &[Shape] {
        &self.shapes
    }

    /// Allots `len` neighbouring slots, zero in every shard.
    ///
    /// The `shared` arena must have room for every octave of every histogram, so that a record that overflows its shard always finds
    /// a place there.
    pub fn allot(&mut self, class: Class, len: usize, shared: &Arena) -> Result<Range, Full> {
        if let Some(range) = self.take_free(class, len) {
            return Ok(range);
        }
        if self.shapes.is_empty() {
            // The last one is `layout::nowhere`.
            FIGURES.into_iter().chain([1]).for_each(|figures| self.push(Shape::new(figures)));
        }
        match self.allot_fresh(class, len, shared.bytes) {
            Ok(slot) => Ok(Range { class, slot, len }),
            Err(full) => {
                self.divide_free(class, len);
                self.take_free(class, len).ok_or(full)
            }
        }
    }

    /// Slots that were never in use.
    fn allot_fresh(
        &mut self,
        class: Class,
        len: usize,
        shared_bytes: usize,
    ) -> Result<usize, Full> {
        match class {
            Class::Scalar => {
                let limit = capacity().scalars;
                if len > limit - self.scalars {
                    return Err(Full::TooMany {
                        what: "counters and gauges in the process",
                        limit,
                    });
                }
                self.open(len, 0)?;
                self.scalars += len;
                Ok(scalar(self.scalars - len))
            }
            Class::Head(shape) => {
                let promised = self.promised + len * shape.worst_bytes();
                let limit = self.shapes.len();
                if len > capacity().heads - limit || promised > shared_bytes - blocks() {
                    return Err(Full::TooMany { what: "histograms in the process", limit });
                }
                self.open(0, len)?;
                (0..len).for_each(|_| self.push(shape));
                Ok(head(self.shapes.len() - len))
            }
        }
    }

    /// Opens the cells of further slots in all arenas.
    fn open(&self, scalars: usize, heads: usize) -> Result<(), Full> {
        let (scalars, heads) = (self.scalars + scalars, self.shapes.len() + heads);
        DOMAIN.open_slots(Extent { scalars, heads }).then_some(()).ok_or(Full::NoMemory)
    }

    fn take_free(&mut self, class: Class, len: usize) -> Option<Range> {
        let slot = self.free.get_mut(&free_key(class, len))?.pop()?;
        Some(Range { class, slot, len })
    }

    /// Puts the free slots of a class together where they are neighbours, and cuts them into ranges of `len`: series that
    /// went in pairs make room for single ones, and the other way round. All at once, so that the next to ask find theirs.
    fn divide_free(&mut self, class: Class, len: usize) {
        let (kind, stride) = (free_key(class, len).0, class.stride());
        if self.divided.replace((kind, len)) == Some((kind, len)) {
            return;
        }
        let mut free: Vec<(usize, usize)> = Vec::new();
        for ((_, len), slots) in self.free.range_mut((kind, 0)..(kind + 1, 0)) {
            free.extend(slots.drain(..).map(|slot| (slot, *len)));
        }
        free.sort_unstable();
        free.dedup_by(|next, range| {
            let touch = range.0 + range.1 * stride == next.0;
            range.1 += if touch { next.1 } else { 0 };
            touch
        });
        for (mut slot, mut left) in free {
            while left > 0 {
                let piece = left.min(len);
                self.free.entry((kind, piece)).or_default().push(slot);
                (slot, left) = (slot + piece * stride, left - piece);
            }
        }
    }

    /// Adds a histogram, with a region of the shared arena.
    fn push(&mut self, shape: Shape) {
        // SAFETY: no region begins at or after `promised`, and `allot_fresh` checks that there is room.
        unsafe { DOMAIN.regions.set(self.shapes.len(), blocks() + self.promised) };
        self.promised += shape.worst_bytes();
        self.shapes.push(shape);
    }

    /// Takes a range back that the cutter has zeroed in both banks.
    pub(crate) fn recycle(&mut self, range: Range) {
        self.divided = None;
        self.free.entry(free_key(range.class, range.len)).or_default().push(range.slot);
    }
}

fn free_key(class: Class, len: usize) -> (u32, usize) {
    let kind = match class {
        Class::Scalar => 0,
        Class::Head(shape) => shape.half_bits(),
    };
    (kind, len)
}

/// Why there is no slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Full {
    /// All slots of a class are taken: what there are too many of, and the limit.
    TooMany { what: &'static str, limit: usize },
    /// The system has no memory for another one's cells.
    NoMemory,
}
