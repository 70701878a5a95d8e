//! A scrape response that is encoded and compressed while it is sent.

use super::compressor::Compressor;
use super::memory::{Buffer, Charge, ScrapeMemory};
use crate::coding::Coding;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use tachometer_export::Sink;
use tachometer_export::scrape::Output;

/// Compressed output is collected until it has this many bytes, to save system calls.
const MIN_CHUNK_BYTES: usize = Sink::FULL / 2;

/// What the streams of one response share.
pub(crate) struct StreamSource {
    /// The output at its beginning.
    output: Output,
    coding: Coding,
    /// The length of the body, if it has been measured.
    length: OnceLock<usize>,
    memory: ScrapeMemory,
    /// The memory of what `output` keeps alive: the template, the snapshot's values, and its layout
    /// if that is a copy.
    _charges: [Arc<Charge>; 3],
}

impl StreamSource {
    pub(super) fn new(
        output: Output,
        coding: Coding,
        memory: &ScrapeMemory,
        charges: [Arc<Charge>; 3],
    ) -> Arc<StreamSource> {
        let (length, memory) = (OnceLock::new(), memory.clone());
        Arc::new(StreamSource { output, coding, length, memory, _charges: charges })
    }

    /// Fails if the budget has no room for another stream. If `needs_length` is set, measures the
    /// body by producing it, unless that has been done.
    pub(super) fn prepare(self: &Arc<Self>, needs_length: bool) -> io::Result<()> {
        let stream = ScrapeStream::open(self.clone())?;
        if needs_length && stream.length.is_none() {
            let length = stream.measure()?;
            self.length.get_or_init(|| length);
        }
        Ok(())
    }
}

/// The body of a response to one client.
pub(crate) struct ScrapeStream {
    _source: Arc<StreamSource>,
    /// The length that was known at the start. A chunked response must stay chunked, even if the
    /// body is measured for a later client.
    length: Option<usize>,
    output: Output,
    /// `None` if the body is not compressed, and after the last piece.
    compressor: Option<Compressor>,
    /// The last piece of text, or the end of the compressed body.
    piece: Buffer,
    is_finished: bool,
    /// The connection's copy of a chunk.
    _charge: Charge,
}

impl ScrapeStream {
    /// Takes the memory for the stream, so that the budget refuses before the response begins.
    pub(crate) fn open(source: Arc<StreamSource>) -> io::Result<ScrapeStream> {
        let memory = &source.memory;
        let capacity = source.output.piece_capacity();
        let compressor = match source.coding {
            Coding::Identity => None,
            coding => {
                Some(Compressor::new(coding, Buffer::with_capacity(memory, capacity)?, memory)?)
            }
        };
        let mut stream = ScrapeStream {
            output: source.output.clone(),
            compressor,
            piece: Buffer::with_capacity(memory, capacity)?,
            is_finished: false,
            _charge: memory.charge(capacity)?,
            length: source.length.get().copied(),
            _source: source,
        };
        // A compressor may allocate only once it has input.
        if let Some(compressor) = &mut stream.compressor {
            compressor.expect_long_text()?;
        }
        Ok(stream)
    }

    pub(crate) fn length(&self) -> Option<usize> {
        self.length
    }

    /// Returns the next part of the body, which is empty at the end. After an error, the body
    /// cannot be completed.
    pub(crate) fn next_chunk(&mut self) -> io::Result<&[u8]> {
        // A panic must not end the thread that serves all clients. The panic hook reports it.
        let filled = catch_unwind(AssertUnwindSafe(|| self.fill()));
        filled.unwrap_or_else(|_| Err(io::Error::other("the encoder panicked")))?;
        Ok(match &mut self.compressor {
            Some(compressor) => &compressor.output().bytes,
            None => &self.piece.bytes,
        })
    }

    /// Puts the next chunk into the compressor's output or, if there is none, into `piece`.
    fn fill(&mut self) -> io::Result<()> {
        self.piece.bytes.clear();
        if self.is_finished {
            return Ok(());
        }
        let Some(compressor) = &mut self.compressor else {
            self.is_finished = self.output.append_piece(&mut self.piece.bytes);
            return self.piece.settle();
        };

        compressor.output().bytes.clear();
        while !self.is_finished && compressor.output().bytes.len() < MIN_CHUNK_BYTES {
            self.is_finished = self.output.append_piece(&mut self.piece.bytes);
            self.piece.settle()?;
            compressor.write_all(&self.piece.bytes)?;
            self.piece.bytes.clear();
        }
        if let Some(compressor) = self.compressor.take_if(|_| self.is_finished) {
            self.piece = compressor.finish()?;
        }
        Ok(())
    }

    /// Returns the length of the body, by producing and discarding it.
    fn measure(mut self) -> io::Result<usize> {
        let mut length = 0;
        loop {
            match self.next_chunk()?.len() {
                0 => return Ok(length),
                len => length += len,
            }
        }
    }
}
