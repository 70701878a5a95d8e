//! Encodes for a server, which limits its memory and must not wait for a slow client.
//!
//! The functions here take a callback `keep`. Before an encoder grows, it calls `keep` with the
//! total number of bytes that it will then have. Its last call gives the number that it retains. If
//! `keep` refuses memory that the encoder needs, the function fails and the encoder must be dropped.

use super::lines::{Lines, Position};
use super::meter::Meter;
use super::{Encoder, Sink};
use std::io;
use std::sync::Arc;
use tachometer_engine::Snapshot;

/// Is called with the buffer after each piece of output, and may empty it or make room in it. Every
/// piece but the last has at least [`Sink::FULL`] bytes.
pub type Drain<'a> = dyn FnMut(&mut Vec<u8>) -> io::Result<()> + 'a;

/// An encoder whose output can be produced piece by piece.
pub trait Resumable: Encoder {
    /// Prepares the output for `snapshot`.
    ///
    /// # Errors
    ///
    /// Returns any error from `keep`.
    fn begin(
        &mut self,
        snapshot: Arc<Snapshot>,
        keep: &mut dyn FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Output>;

    /// Frees the memory that only saves time, and returns whether there was any. The next call of
    /// [`begin`](Self::begin) reports what is left.
    fn shrink(&mut self) -> bool;
}

/// The rest of the output for one snapshot. It does not depend on later uses of its encoder. A
/// clone continues from the same position, and shares the snapshot and the template.
#[derive(Clone, Debug)]
pub struct Output {
    lines: Arc<Lines>,
    snapshot: Arc<Snapshot>,
    position: Position,
    /// What follows the lines.
    tail: Vec<u8>,
}

impl Output {
    pub(crate) fn new(lines: Arc<Lines>, snapshot: Arc<Snapshot>, tail: Vec<u8>) -> Output {
        Output { lines, snapshot, position: Position::default(), tail }
    }

    /// Returns the length of the whole output without its values, which is a lower bound.
    pub fn constant_len(&self) -> usize {
        self.lines.constant_len
    }

    /// Returns a capacity that is enough for a piece, unless values are longer than their names.
    pub fn piece_capacity(&self) -> usize {
        const FOR_HEADERS: usize = 4096;
        let full = Sink::FULL.min(2 * self.lines.constant_len);
        full + 2 * self.lines.max_series_len + self.tail.len() + FOR_HEADERS
    }

    /// Appends the next piece, and returns whether that is the last. Every other piece has at least
    /// [`Sink::FULL`] bytes.
    pub fn append_piece(&mut self, out: &mut Vec<u8>) -> bool {
        let max_len = out.len() + Sink::FULL;
        let is_last = self.lines.write(&self.snapshot, &mut self.position, out, max_len);
        if is_last {
            out.append(&mut self.tail);
        }
        is_last
    }
}

/// Encodes `snapshot` into `buffer`. The encoders that a listener has by default report their
/// memory to `keep`.
///
/// # Errors
///
/// Returns any error from `drain` or `keep`.
pub fn write(
    encoder: &mut dyn Encoder,
    snapshot: &Snapshot,
    buffer: &mut Vec<u8>,
    drain: &mut Drain<'_>,
    keep: &mut dyn FnMut(usize) -> io::Result<()>,
) -> io::Result<()> {
    let mut sink = Sink::drained(buffer, drain, Meter(Some(keep)));
    encoder.encode_into(snapshot, &mut sink)?;
    sink.flush()
}
