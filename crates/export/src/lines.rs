//! The template of Prometheus text and OpenMetrics.
//!
//! The template is immutable, and has one compact [`Section`] for each family. A new layout
//! therefore renders only the families that changed, and a response can continue from a template
//! that has been replaced. A short template is also [`Expanded`], which is faster to write.

mod numbers;
mod section;

pub(crate) use section::{Pattern, Sample, Value};

use super::escape::prometheus_value;
use super::meter::Meter;
use super::{Sink, rejected};
use foldhash::fast::RandomState;
use numbers::Number;
use section::{Section, SectionPosition};
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::io::{self, Write as _};
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Columns, FamilyLayout, Layout, SnapshotExt as _};

/// The longest text that is expanded. Beyond the size of the CPU's cache, reading the expanded text
/// takes about as long as assembling it.
const MAX_EXPANDED_BYTES: usize = 2 << 20;

/// The constant parts of the lines of one layout.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    /// The ID of the layout that this was rendered for, or zero before the first rendering.
    pub(crate) layout_id: u64,
    /// Each section, with the index of its family if its buckets have exemplars.
    sections: Vec<(Arc<Section>, Option<u32>)>,
    expanded: Option<Expanded>,
    pub(crate) heap_bytes: usize,
    /// The length of the output without its numbers and exemplars.
    pub(crate) constant_len: usize,
    /// The same for the longest series.
    pub(crate) max_series_len: usize,
}

/// The whole output without its numbers.
#[derive(Debug)]
struct Expanded {
    text: Vec<u8>,
    /// Each number, with its offset in `text` and the family of its exemplars.
    numbers: Vec<(u32, Number, Option<u32>)>,
}

/// How much of a [`Lines`] has been written.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    /// The index of the next number if the template is expanded, and otherwise of a section.
    index: usize,
    in_section: SectionPosition,
}

impl Lines {
    /// Writes all lines of `snapshot`, which must have the layout of this template.
    pub(crate) fn write_all(&self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> io::Result<()> {
        let mut position = Position::default();
        while !self.write(snapshot, &mut position, sink.buffer, sink.flush_at) {
            sink.pause()?;
        }
        Ok(())
    }

    /// Writes lines from `position` on. Returns `true` at the end, or `false` once `out` has at
    /// least `max_len` bytes.
    pub(crate) fn write(
        &self,
        snapshot: &Snapshot,
        position: &mut Position,
        out: &mut Vec<u8>,
        max_len: usize,
    ) -> bool {
        let columns = snapshot.columns();
        if let Some(expanded) = &self.expanded {
            return expanded.write(columns, &mut position.index, out, max_len);
        }
        while let Some((section, family)) = self.sections.get(position.index) {
            let write_number =
                |out: &mut Vec<u8>, number: Number| number.write(out, columns, *family);
            if !section.write(&mut position.in_section, out, max_len, write_number) {
                return false;
            }
            *position = Position { index: position.index + 1, ..Position::default() };
        }
        true
    }

    /// Replaces an expanded template with its compact form. Returns whether it was expanded.
    pub(crate) fn shrink(lines: &mut Arc<Lines>) -> bool {
        let Some(expanded) = &lines.expanded else { return false };
        let heap_bytes = lines.heap_bytes - expanded.heap_bytes();
        let sections = lines.sections.clone();
        *lines = Arc::new(Lines { sections, expanded: None, heap_bytes, ..**lines });
        true
    }

    fn expand(&mut self) {
        let (mut text, mut numbers) = (Vec::with_capacity(self.constant_len), Vec::new());
        for (section, family) in &self.sections {
            section.write(
                &mut SectionPosition::default(),
                &mut text,
                usize::MAX,
                |text, number| {
                    numbers.push((text.len() as u32, number, *family));
                },
            );
        }
        debug_assert_eq!(text.len(), self.constant_len);
        numbers.shrink_to_fit();
        let expanded = Expanded { text, numbers };
        self.heap_bytes += expanded.heap_bytes();
        self.expanded = Some(expanded);
    }
}

impl Expanded {
    fn heap_bytes(&self) -> usize {
        self.text.capacity() + size_of_val(&self.numbers[..])
    }

    /// Like [`Lines::write`]. `next` is the index of the next number.
    fn write(
        &self,
        columns: &Columns,
        next: &mut usize,
        out: &mut Vec<u8>,
        max_len: usize,
    ) -> bool {
        let (written, remaining) = self.numbers.split_at(*next);
        let mut start = written.last().map_or(0, |(offset, ..)| *offset as usize);
        for (index, &(offset, number, family)) in remaining.iter().enumerate() {
            out.extend_from_slice(&self.text[start..offset as usize]);
            number.write(out, columns, family);
            start = offset as usize;
            if out.len() >= max_len {
                *next += index + 1;
                return false;
            }
        }
        out.extend_from_slice(&self.text[start..]);
        true
    }
}

/// Renders the [`Lines`] of a layout, and takes the unchanged sections from the previous ones.
pub(crate) struct LinesBuilder<'a, 'meter> {
    lines: Lines,
    /// The previous sections that have not been reached yet, by the hash of their pattern's text.
    previous: HashMap<u64, Arc<Section>, RandomState>,
    previous_bytes: usize,
    /// Whether a summary's `quantile` label is written like the bound of a bucket.
    pub(crate) has_canonical_quantiles: bool,
    /// The library in whose form bounds are written.
    pub(crate) library: Option<crate::ClientLibrary>,
    meter: &'a mut Meter<'meter>,
}

impl<'a, 'meter> LinesBuilder<'a, 'meter> {
    pub(crate) fn new(layout: &Layout, previous: Arc<Lines>, meter: &'a mut Meter<'meter>) -> Self {
        let mut by_hash: HashMap<_, _, RandomState> = HashMap::default();
        for (section, _) in &previous.sections {
            by_hash.insert(by_hash.hasher().hash_one(section.pattern_text()), section.clone());
        }
        LinesBuilder {
            lines: Lines { layout_id: layout.id, ..Lines::default() },
            previous_bytes: by_hash.values().map(|section| section.heap_bytes()).sum(),
            previous: by_hash,
            has_canonical_quantiles: false,
            library: None,
            meter,
        }
    }

    /// Adds a section in which each series of `family` has all lines of `pattern`.
    pub(crate) fn push_family(
        &mut self,
        pattern: Pattern,
        family: &FamilyLayout,
    ) -> io::Result<()> {
        let lines = pattern.lines();
        self.push(pattern, family.series.iter().map(|series| (series, lines.clone())))
    }

    /// Adds a section. Fails if the meter refuses its memory.
    pub(crate) fn push<'s>(
        &mut self,
        pattern: Pattern,
        mut samples: impl ExactSizeIterator<Item = Sample<'s>> + Clone,
    ) -> io::Result<()> {
        let hash = self.previous.hasher().hash_one(&pattern.text[..]);
        let previous = self.previous.remove(&hash);
        self.previous_bytes -= previous.as_ref().map_or(0, |section| section.heap_bytes());
        let unchanged = previous.filter(|old| old.is_same(&pattern, samples.clone()));
        let section = match unchanged {
            Some(section) => section,
            None => {
                let other_bytes = self.lines.heap_bytes + self.previous_bytes;
                let keep = &mut |bytes| self.meter.keep(other_bytes + bytes);
                Arc::new(Section::render(
                    pattern,
                    &mut samples,
                    self.has_canonical_quantiles,
                    keep,
                )?)
            }
        };
        self.lines.heap_bytes += section.heap_bytes();
        self.lines.constant_len += section.constant_len;
        self.lines.max_series_len = self.lines.max_series_len.max(section.max_series_len);
        self.lines.sections.push((section, None));
        Ok(())
    }

    /// Gives exemplars to the buckets of the last section, which is that of the family at `index`.
    pub(crate) fn add_exemplars(&mut self, index: usize) {
        if let Some((_, family)) = self.lines.sections.last_mut() {
            *family = Some(index as u32);
        }
    }

    pub(crate) fn finish(mut self) -> Arc<Lines> {
        drop(self.previous);
        let len = self.lines.constant_len;
        // Expanding only saves time, so it must leave room for its placeholders and for a response.
        if len <= MAX_EXPANDED_BYTES && self.meter.keep(self.lines.heap_bytes + 4 * len).is_ok() {
            self.lines.expand();
        }
        Arc::new(self.lines)
    }
}

/// Writes `header`, and then a sample with the number of updates of each `static` handle that could
/// not be registered. Writes nothing if there is no such handle.
pub(crate) fn write_rejected(
    out: &mut Vec<u8>,
    snapshot: &Snapshot,
    header: std::fmt::Arguments<'_>,
) {
    if snapshot.rejected_records().is_empty() {
        return;
    }
    // Writing to a `Vec` cannot fail.
    let _ = writeln!(out, "{header}");
    for (index, (name, count)) in snapshot.rejected_records().iter().enumerate() {
        let _ = write!(out, "{}{{index=\"{index}\",metric=\"", rejected::NAME);
        prometheus_value(out, name);
        let _ = writeln!(out, "\"}} {count}");
    }
}
