//! The series of one family in a layout.

use super::SeriesLayout;
use std::cmp::Ordering;
use std::ops::Index;
use std::sync::Arc;

/// The most series in a chunk.
const CHUNK: usize = if cfg!(test) { 4 } else { 128 };

/// A list of series, sorted by their labels.
///
/// It is stored in chunks, and a list that is derived from it shares those that have not changed.
#[derive(Clone, Debug, Default)]
pub struct SeriesList {
    /// None is empty.
    chunks: Vec<Chunk>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Chunk {
    /// The index of its first series in the list.
    start: usize,
    series: Arc<[SeriesLayout]>,
}

impl SeriesList {
    /// Returns the number of series.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns `true` if there are no series.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the series in order.
    #[inline]
    pub fn iter(&self) -> SeriesIter<'_> {
        SeriesIter { current: [].iter(), chunks: self.chunks.iter() }
    }

    /// Like [`slice::binary_search_by`].
    pub fn binary_search_by(
        &self,
        mut compare: impl FnMut(&SeriesLayout) -> Ordering,
    ) -> Result<usize, usize> {
        let after = self.chunks.partition_point(|chunk| compare(&chunk.series[0]).is_le());
        let Some(Chunk { start, series }) = self.chunks[..after].last() else { return Err(0) };
        series.binary_search_by(compare).map(|at| start + at).map_err(|at| start + at)
    }

    /// Returns this list without the series at the indices `removed`, and with each series of `added` before its index. Both are
    /// in ascending order.
    pub(super) fn edited(&self, removed: &[usize], added: Vec<(usize, SeriesLayout)>) -> Self {
        let mut list = SeriesList { chunks: Vec::with_capacity(self.chunks.len() + 1), len: 0 };
        let (mut removed, mut added) = (removed.iter().peekable(), added.into_iter().peekable());
        // Copied from the chunks that have changed, and not yet in the list.
        let mut copied = Vec::new();
        for Chunk { start, series } in &self.chunks {
            let end = start + series.len();
            let has_changed = removed.peek().is_some_and(|at| **at < end)
                || added.peek().is_some_and(|(at, _)| *at <= end);
            // A short rest joins the next chunk.
            if !has_changed && !(1..=CHUNK / 4).contains(&copied.len()) {
                list.append(&mut copied);
                list.push(series.clone());
                continue;
            }
            copied.reserve(series.len() + 1);
            for at in *start..=end {
                copied.extend(std::iter::from_fn(|| added.next_if(|it| it.0 == at)).map(|it| it.1));
                if at < end && removed.next_if_eq(&&at).is_none() {
                    copied.push(series[at - start].clone());
                }
            }
        }
        copied.extend(added.map(|(_, one)| one));
        list.append(&mut copied);
        list
    }

    /// Moves `series` to the end of the list, in chunks of about equal length.
    fn append(&mut self, series: &mut Vec<SeriesLayout>) {
        let mut rest = series.drain(..);
        for chunks in (1..=rest.len().div_ceil(CHUNK)).rev() {
            let next = (0..rest.len() / chunks).map(|_| rest.next().expect("it has that many"));
            self.push(next.collect());
        }
    }

    fn push(&mut self, series: Arc<[SeriesLayout]>) {
        let start = self.len;
        self.len += series.len();
        self.chunks.push(Chunk { start, series });
    }
}

impl From<Vec<SeriesLayout>> for SeriesList {
    fn from(mut sorted: Vec<SeriesLayout>) -> SeriesList {
        let mut list = SeriesList::default();
        list.chunks.reserve_exact(sorted.len().div_ceil(CHUNK));
        list.append(&mut sorted);
        list
    }
}

impl Index<usize> for SeriesList {
    type Output = SeriesLayout;

    fn index(&self, at: usize) -> &SeriesLayout {
        let chunk = &self.chunks[self.chunks.partition_point(|chunk| chunk.start <= at) - 1];
        &chunk.series[at - chunk.start]
    }
}

impl<'a> IntoIterator for &'a SeriesList {
    type Item = &'a SeriesLayout;
    type IntoIter = SeriesIter<'a>;

    #[inline]
    fn into_iter(self) -> SeriesIter<'a> {
        self.iter()
    }
}

/// An iterator over a [`SeriesList`].
#[derive(Clone, Debug)]
pub struct SeriesIter<'a> {
    current: std::slice::Iter<'a, SeriesLayout>,
    chunks: std::slice::Iter<'a, Chunk>,
}

impl<'a> Iterator for SeriesIter<'a> {
    type Item = &'a SeriesLayout;

    #[inline]
    fn next(&mut self) -> Option<&'a SeriesLayout> {
        self.current.next().or_else(|| {
            self.current = self.chunks.next()?.series.iter();
            self.current.next()
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let chunks = self.chunks.as_slice();
        let ends = chunks.first().zip(chunks.last());
        let later = ends.map_or(0, |(first, last)| last.start + last.series.len() - first.start);
        (self.current.len() + later, Some(self.current.len() + later))
    }
}

impl ExactSizeIterator for SeriesIter<'_> {}
