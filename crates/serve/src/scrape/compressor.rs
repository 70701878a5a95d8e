//! Applies a content coding to a scrape piece by piece, so that its text never exists as a whole.

use super::memory::{Buffer, Charge, ScrapeMemory};
use crate::coding::Coding;
use flate2::write::GzEncoder;
use std::io::{self, Write};

/// The fastest level, because compression runs on the thread that serves all clients.
const LEVEL: u8 = 1;
/// The memory of a gzip compressor.
const GZIP_BYTES: usize = 416 << 10;
/// The memory of a zstd compressor for text of any length.
#[cfg(feature = "zstd")]
const ZSTD_BYTES: usize = 1_536 << 10;

/// Writes to a [`Buffer`] in a content coding.
///
/// If the first write has fewer than [`tachometer_export::Sink::FULL`] bytes, it must be the only one.
pub(super) struct Compressor {
    state: State,
    /// The memory of the compression library.
    #[cfg_attr(not(feature = "zstd"), expect(dead_code, reason = "only dropped"))]
    charge: Charge,
}

enum State {
    Identity(Buffer),
    Gzip(Box<GzEncoder<Buffer>>),
    /// zstd allocates at the first write, so its charge is zero until then.
    #[cfg(feature = "zstd")]
    Zstd(zstd::stream::write::Encoder<'static, Buffer>),
}

impl Compressor {
    pub(super) fn new(coding: Coding, out: Buffer, memory: &ScrapeMemory) -> io::Result<Self> {
        let mut charge = memory.empty_charge();
        let state = match coding {
            Coding::Identity => State::Identity(out),
            Coding::Gzip => {
                charge.resize(GZIP_BYTES)?;
                State::Gzip(Box::new(GzEncoder::new(out, flate2::Compression::new(LEVEL.into()))))
            }
            #[cfg(feature = "zstd")]
            Coding::Zstd => State::Zstd(zstd::stream::write::Encoder::new(out, LEVEL.into())?),
        };
        Ok(Compressor { state, charge })
    }

    /// Takes the memory for text of any length, instead of leaving that to the first write.
    pub(super) fn expect_long_text(&mut self) -> io::Result<()> {
        #[cfg(feature = "zstd")]
        if let State::Zstd(_) = self.state {
            self.charge.resize(ZSTD_BYTES)?;
        }
        Ok(())
    }

    /// Returns the output so far, which the caller may clear.
    pub(super) fn output(&mut self) -> &mut Buffer {
        match &mut self.state {
            State::Identity(out) => out,
            State::Gzip(encoder) => encoder.get_mut(),
            #[cfg(feature = "zstd")]
            State::Zstd(encoder) => encoder.get_mut(),
        }
    }

    /// Ends the output and returns it.
    pub(super) fn finish(mut self) -> io::Result<Buffer> {
        self.append(&[])?;
        match self.state {
            State::Identity(out) => Ok(out),
            State::Gzip(encoder) => encoder.finish(),
            #[cfg(feature = "zstd")]
            State::Zstd(encoder) => encoder.finish(),
        }
    }

    fn append(&mut self, text: &[u8]) -> io::Result<()> {
        match &mut self.state {
            State::Identity(out) => out.write_all(text),
            State::Gzip(encoder) => encoder.write_all(text),
            #[cfg(feature = "zstd")]
            State::Zstd(encoder) => {
                if self.charge.bytes() == 0 && text.len() < tachometer_export::Sink::FULL {
                    // With a known size, zstd needs smaller tables and buffers.
                    encoder.set_pledged_src_size(Some(text.len() as u64))?;
                    self.charge.resize((192 << 10) + 8 * text.len())?;
                } else if self.charge.bytes() == 0 {
                    self.charge.resize(ZSTD_BYTES)?;
                }
                encoder.write_all(text)
            }
        }
    }
}

impl Write for Compressor {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.append(text)?;
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
