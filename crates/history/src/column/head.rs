//! A growing column: of the open block, or of a closed one whose columns were not all closed yet.

#[cfg(feature = "promql")]
use crate::column::Run;
use crate::column::chunk::{Body, Chunk, Gains, gains_work, scalars_work};
use crate::column::{ALLOCATION, Base, Origin, Runs};
use crate::packing::pieces::Pieces;
use crate::packing::plain;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::inside::Gain;

/// A column that grows: of the open block, or of one that has closed without the series having come to it.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    /// Which block it is of, once it has a row.
    pub(crate) block: u32,
    runs: Runs,
    body: Open,
}

#[derive(Clone, Debug)]
enum Open {
    Same(u64),
    Values(Pieces),
    Gains { base: Base, rows: Vec<u8>, last: u16 },
}

impl Head {
    pub(crate) const EMPTY: Head = Head { block: 0, runs: Runs::NONE, body: Open::Same(0) };

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.first.len == 0
    }

    /// In which rows the series was there.
    #[cfg(feature = "promql")]
    pub(crate) fn runs(&self) -> impl Iterator<Item = Run> {
        self.runs.iter()
    }

    /// In how many.
    #[cfg(feature = "promql")]
    pub(crate) fn len(&self) -> usize {
        self.runs.len()
    }

    /// The number in one of them.
    #[cfg(feature = "promql")]
    pub(crate) fn value(&self, index: usize) -> u64 {
        match &self.body {
            Open::Same(value) => *value,
            Open::Values(values) => values.value(index).unwrap_or_default(),
            Open::Gains { .. } => 0,
        }
    }

    /// Whether what a histogram had when the block began is packed, or nothing.
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_empty() && !matches!(&self.body, Open::Gains { base: Base::Live(_), .. })
    }

    /// Columns of one row grow at different rows, as `stagger` says: not all of them in one generation.
    pub(crate) fn push_scalar(
        &mut self,
        (block, row): (u32, u16),
        value: u64,
        origin: Origin,
        (floats, stagger): (bool, usize),
    ) {
        match &mut self.body {
            body if self.runs.first.len == 0 => *body = Open::Same(value),
            Open::Same(same) if *same == value => {}
            Open::Same(same) => {
                let mut values = Pieces::repeated(*same, self.runs.len(), floats);
                values.push(value, floats, stagger);
                self.body = Open::Values(values);
            }
            Open::Values(values) => values.push(value, floats, stagger),
            Open::Gains { .. } => {}
        }
        self.block = block;
        self.runs.push(row, origin);
    }

    /// As [`Head::push_scalar`], of rows that go on from the last one; `reads` if this is only read afterwards.
    pub(crate) fn extend_scalars(
        &mut self,
        (block, row): (u32, u16),
        values: &[u64],
        floats: bool,
        reads: bool,
    ) {
        let Some(&first) = values.first() else { return };
        if self.runs.first.len == 0 {
            self.body = Open::Same(first);
        }
        if let Open::Same(same) = self.body
            && values.iter().any(|value| *value != same)
        {
            self.body = Open::Values(Pieces::repeated(same, self.runs.len(), floats));
        }
        match &mut self.body {
            Open::Values(pieces) if reads => pieces.append(values),
            Open::Values(pieces) => pieces.extend(values, floats),
            Open::Same(_) | Open::Gains { .. } => {}
        }
        self.block = block;
        self.runs.extend(row, values.len() as u16);
    }

    /// Adds `rows` rows from `row` on, in which nothing changed. `value` is the last number.
    pub(crate) fn repeat(&mut self, row: u16, rows: u16, value: u64, floats: bool) {
        if let Open::Values(pieces) = &mut self.body {
            pieces.extend(&vec![value; rows.into()], floats);
        }
        self.runs.extend(row, rows);
    }

    /// A row of a histogram: `gain` since the row before, or all that it has if it is new. `before` is what it had.
    pub(crate) fn push_histogram(
        &mut self,
        (block, row): (u32, u16),
        (gain, stagger): (&Gain, usize),
        origin: Origin,
        before: impl FnOnce() -> Option<Arc<HistogramSnapshot>>,
    ) {
        if self.is_empty() {
            let known = if origin == Origin::New { None } else { before() };
            let base = known.map_or(Base::None, Base::Live);
            self.body = Open::Gains { base, rows: Vec::new(), last: 0 };
        }
        if let Open::Gains { rows, last, .. } = &mut self.body
            && !gain.is_empty()
        {
            // As many bytes as it may take, nearly always.
            let most = 4 * gain.buckets.len() + 24;
            let some = if gain.buckets.len() > 2 { 256 } else { 64 };
            if rows.capacity() - rows.len() < most {
                let part = rows.len() / 4 + rows.len() * (stagger % 64) / 256;
                rows.reserve_exact(most.max(part).max(some));
            }
            plain::push(rows, u32::from(row - *last), gain);
            *last = row;
        }
        self.block = block;
        self.runs.push(row, origin);
    }

    pub(crate) fn heap(&self) -> usize {
        self.growing() + self.base_heap()
    }

    /// Looks at where a histogram's next row goes.
    pub(crate) fn touch(&self) -> u64 {
        match &self.body {
            Open::Gains { rows, .. } => rows.last().copied().unwrap_or_default().into(),
            _ => 0,
        }
    }

    /// Bytes of what a histogram had before.
    pub(crate) fn base_heap(&self) -> usize {
        match &self.body {
            Open::Gains { base, .. } => base.heap(),
            _ => 0,
        }
    }

    /// Bytes of all else: it grows with each row.
    pub(crate) fn growing(&self) -> usize {
        let body = match &self.body {
            Open::Same(_) => 0,
            Open::Values(values) => values.heap(),
            Open::Gains { rows, .. } => {
                rows.capacity() + if rows.capacity() > 0 { ALLOCATION } else { 0 }
            }
        };
        body + self.runs.heap()
    }

    /// Packs what a histogram had when the block began.
    pub(crate) fn settle(&mut self) {
        if let Open::Gains { base: base @ Base::Live(_), .. } = &mut self.body {
            *base = base.packed();
        }
    }

    /// As a column that does not change any more.
    pub(crate) fn finish(self) -> Option<Chunk> {
        let body = match self.body {
            _ if self.runs.first.len == 0 => return None,
            Open::Same(value) => Body::Same(value),
            Open::Values(values) => Body::Raw(Arc::new(values)),
            Open::Gains { base, rows, .. } => Body::Gains(Arc::new(Gains { base, rows })),
        };
        Some(Chunk::new(self.block, self.runs, body))
    }

    /// About how many bytes of numbers are packed in the time that packing it will take.
    pub(crate) fn work(&self, dense: bool) -> usize {
        match &self.body {
            Open::Gains { rows, .. } => gains_work(rows.len(), self.runs.len(), dense),
            Open::Values(values) => scalars_work(values.len(), dense),
            Open::Same(_) => 0,
        }
    }
}
