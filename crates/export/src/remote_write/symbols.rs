//! The symbol table of a remote write 2.0 request.
//!
//! A request lists each string (*symbol*) once, and refers to it by index. The [`SeriesPlan`] has
//! the strings of all series. A request's table has only the strings that the request uses, and the
//! trace and span IDs of its exemplars, numbered in order of first use.

use super::plan::SeriesPlan;
use crate::escape::hex;
use crate::wire::Wire;
use std::collections::HashMap;
use tachometer_engine::Exemplar;

/// The field number of `Request.symbols`.
pub(super) const SYMBOLS: u32 = 4;

/// The symbols of one request. Reuse it to avoid allocations.
#[derive(Debug, Default)]
pub(super) struct Symbols {
    /// For each of the plan's symbols, its index in this request, or zero if it is unused.
    indexes: Vec<u32>,
    /// The index of each exemplar ID that is not among the plan's symbols.
    ids: HashMap<Id, u32>,
    /// The request's symbols in order, without the empty string at index 0.
    entries: Vec<Entry>,
    /// The encoded length of all symbols.
    bytes: usize,
}

/// A state of the table that [`Symbols::undo`] can return to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checkpoint {
    entries: usize,
    bytes: usize,
}

#[derive(Clone, Copy, Debug)]
enum Entry {
    /// The string with this index in the plan.
    Symbol(u32),
    Id(Id),
}

/// A trace or span ID, which is written in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Id {
    Trace([u8; 16]),
    Span([u8; 8]),
}

impl Id {
    /// Calls `read` with the ID in hexadecimal.
    fn with_text<T>(self, read: impl FnOnce(&[u8]) -> T) -> T {
        let bytes: &[u8] = match &self {
            Id::Trace(bytes) => bytes,
            Id::Span(bytes) => bytes,
        };
        let mut text = [0; 32];
        hex(&mut text, bytes);
        read(&text[..2 * bytes.len()])
    }
}

impl Symbols {
    /// Returns the encoded length of the symbols.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the index that the plan's `symbol` has in this request, and adds the symbol if
    /// necessary.
    #[inline]
    pub(super) fn index_of(&mut self, plan: &SeriesPlan, symbol: u32) -> u64 {
        // The empty string is symbol 0 in both the plan and the request.
        if symbol == 0 {
            return 0;
        }
        let index = &mut self.indexes[symbol as usize];
        if *index == 0 {
            self.entries.push(Entry::Symbol(symbol));
            *index = self.entries.len() as u32;
            self.bytes += plan.symbols.field(symbol).len();
        }
        u64::from(*index)
    }

    /// Returns the symbol indexes of an exemplar's label names and values, sorted by name.
    pub(super) fn exemplar_labels(&mut self, plan: &SeriesPlan, exemplar: &Exemplar) -> [u64; 4] {
        let [trace_name, span_name] =
            plan.exemplar_label_names.map(|name| self.index_of(plan, name));
        let trace_value = self.index_of_id(plan, Id::Trace(exemplar.trace_id));
        let span_value = self.index_of_id(plan, Id::Span(exemplar.span_id));
        [span_name, span_value, trace_name, trace_value]
    }

    /// Returns the index that `id` has in this request, and adds it if necessary.
    fn index_of_id(&mut self, plan: &SeriesPlan, id: Id) -> u64 {
        if let Some(symbol) = id.with_text(|text| plan.id_symbol(text)) {
            return self.index_of(plan, symbol);
        }
        let Symbols { ids, entries, bytes, .. } = self;
        let index = ids.entry(id).or_insert_with(|| {
            entries.push(Entry::Id(id));
            // The tag and the length take one byte each.
            *bytes += 2 + id.with_text(<[u8]>::len);
            entries.len() as u32
        });
        u64::from(*index)
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint { entries: self.entries.len(), bytes: self.bytes }
    }

    /// Removes the symbols added since `checkpoint`.
    pub(super) fn undo(&mut self, checkpoint: Checkpoint) {
        let Symbols { indexes, ids, entries, .. } = self;
        for entry in entries.drain(checkpoint.entries..) {
            match entry {
                Entry::Symbol(symbol) => indexes[symbol as usize] = 0,
                Entry::Id(id) => drop(ids.remove(&id)),
            }
        }
        self.bytes = checkpoint.bytes;
    }

    /// Empties the table for a new request with the series of `plan`.
    pub(super) fn clear(&mut self, plan: &SeriesPlan) {
        // The table always contains the empty string.
        let bytes = if plan.symbols.len() > 0 { plan.symbols.field(0).len() } else { 0 };
        self.undo(Checkpoint { entries: 0, bytes });
        self.indexes.resize(plan.symbols.len(), 0);
    }

    /// Writes the symbols as fields of a request.
    pub(super) fn write(&self, plan: &SeriesPlan, out: &mut Vec<u8>) {
        out.extend_from_slice(plan.symbols.field(0));
        for entry in &self.entries {
            match *entry {
                Entry::Symbol(symbol) => out.extend_from_slice(plan.symbols.field(symbol)),
                Entry::Id(id) => id.with_text(|text| out.bytes(SYMBOLS, text)),
            }
        }
    }
}
