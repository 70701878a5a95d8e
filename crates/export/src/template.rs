//! Output templates, rendered once per [layout](tachometer_engine::columns) (set of series) and
//! cached.
//!
//! Names, escaped labels and bounds do not change between snapshots. Encoders keep them in one
//! buffer, with a placeholder wherever a value belongs. Encoding a snapshot then only copies
//! bytes and formats numbers.

use super::meter::Meter;
use std::io;
use tachometer_engine::columns::{FamilyLayout, Layout};

/// Constant bytes, with a placeholder of type `P` wherever a value belongs.
#[derive(Debug)]
pub(crate) struct Template<P> {
    /// The ID of the layout that this was rendered for, or zero before the first rendering.
    layout_id: u64,
    pub(crate) bytes: Vec<u8>,
    /// Each placeholder, with its offset in `bytes`.
    placeholders: Vec<(usize, P)>,
}

impl<P> Default for Template<P> {
    fn default() -> Self {
        Template { layout_id: 0, bytes: Vec::new(), placeholders: Vec::new() }
    }
}

impl<P: Copy> Template<P> {
    /// Empties the template unless it was rendered for `layout`. Returns `true` if it was emptied,
    /// in which case the caller must render it.
    pub(crate) fn clear_if_stale(&mut self, layout: &Layout) -> bool {
        let is_stale = self.layout_id != layout.id;
        if is_stale {
            self.layout_id = layout.id;
            self.bytes.clear();
            self.placeholders.clear();
        }
        is_stale
    }

    /// Makes the next [`Template::clear_if_stale`] empty the template, even for the same layout.
    pub(crate) fn invalidate(&mut self) {
        // No layout has this ID.
        self.layout_id = u64::MAX;
    }

    /// If the template is stale and memory is limited, asks `meter` for the memory that rendering
    /// `layout` will take, and allocates it. The format adds about `series_bytes` to the name and
    /// labels of a series.
    pub(crate) fn reserve(
        &mut self,
        layout: &Layout,
        series_bytes: usize,
        meter: &mut Meter<'_>,
    ) -> io::Result<()> {
        /// The quotes and separators, or the tags and lengths, of a label.
        const LABEL_BYTES: usize = 8;
        /// The fields of a family other than its help text and its series.
        const HEADER_BYTES: usize = 128;
        if self.layout_id == layout.id || !meter.is_limited() {
            return Ok(());
        }
        let header_bytes = |family: &FamilyLayout| family.definition.help.len() + HEADER_BYTES;
        let mut bytes: usize = layout.families.iter().map(header_bytes).sum();
        for (definition, series) in layout.series() {
            bytes += definition.name.len() + series_bytes;
            for (name, value) in &series.labels {
                bytes += name.len() + value.len() + LABEL_BYTES;
            }
        }
        // Protobuf has a second placeholder for each histogram, and one for each family.
        let placeholders = layout.len() + layout.histograms + layout.families.len();
        self.bytes.clear();
        self.placeholders.clear();
        let placeholder_bytes =
            placeholders.max(self.placeholders.capacity()) * size_of::<(usize, P)>();
        meter.keep(bytes.max(self.bytes.capacity()) + placeholder_bytes)?;
        self.bytes.reserve_exact(bytes);
        self.placeholders.reserve_exact(placeholders);
        Ok(())
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.bytes.capacity() + self.placeholders.capacity() * size_of::<(usize, P)>()
    }

    /// Adds a placeholder at the end of the template.
    pub(crate) fn push_placeholder(&mut self, placeholder: P) {
        self.placeholders.push((self.bytes.len(), placeholder));
    }

    /// Returns each placeholder with the bytes that precede it.
    #[inline]
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&[u8], P)> {
        let mut start = 0;
        self.placeholders.iter().map(move |&(end, placeholder)| {
            let bytes = &self.bytes[start..end];
            start = end;
            (bytes, placeholder)
        })
    }

    /// Returns the bytes after the last placeholder.
    #[cfg(feature = "json")]
    pub(crate) fn tail(&self) -> &[u8] {
        &self.bytes[self.placeholders.last().map_or(0, |(offset, _)| *offset)..]
    }
}
