//! Content codings for compressing responses.
//!
//! gzip is always available, because scrapers request it by default and it shrinks a scrape
//! response to a tenth of its size. zstd is faster but needs a C compiler, so it is a separate
//! feature.

use crate::reply::Reply;
use std::io::Write as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Coding {
    Identity,
    Gzip,
    #[cfg(feature = "zstd")]
    Zstd,
}

impl Coding {
    /// All codings, from the weakest compression to the strongest.
    pub(super) const ALL: &[Coding] = &[
        Coding::Identity,
        Coding::Gzip,
        #[cfg(feature = "zstd")]
        Coding::Zstd,
    ];

    /// Returns the `Content-Encoding` value, or `None` for identity.
    pub(super) fn name(self) -> Option<&'static str> {
        match self {
            Coding::Identity => None,
            Coding::Gzip => Some("gzip"),
            #[cfg(feature = "zstd")]
            Coding::Zstd => Some("zstd"),
        }
    }

    /// Adds the `Content-Encoding` header, unless the coding is identity.
    pub(super) fn add_header(self, reply: Reply) -> Reply {
        match self.name() {
            Some(name) => reply.with_header("Content-Encoding", name),
            None => reply,
        }
    }

    /// Whether `name`, from an `Accept-Encoding` header, refers to this coding.
    pub(super) fn has_name(self, name: &str) -> bool {
        name.eq_ignore_ascii_case(self.name().unwrap_or("identity"))
            || (self == Coding::Gzip && name.eq_ignore_ascii_case("x-gzip"))
    }

    /// Compresses `body` at a `level` from 1 (fastest) to 9 (smallest). Returns `None` if the
    /// encoder runs out of memory.
    pub(super) fn compress_at(self, body: &[u8], level: u8) -> Option<Vec<u8>> {
        // Reserve space for a typical compression ratio.
        let output = Vec::with_capacity(body.len() / 8);
        match self {
            Coding::Identity => Some(body.to_vec()),
            Coding::Gzip => {
                let mut encoder =
                    flate2::write::GzEncoder::new(output, flate2::Compression::new(level.into()));
                encoder.write_all(body).ok()?;
                encoder.finish().ok()
            }
            #[cfg(feature = "zstd")]
            Coding::Zstd => {
                let mut encoder = zstd::stream::write::Encoder::new(output, level.into()).ok()?;
                // Record the input size, so that decoders can allocate their output up front.
                encoder.set_pledged_src_size(Some(body.len() as u64)).ok()?;
                encoder.write_all(body).ok()?;
                encoder.finish().ok()
            }
        }
    }
}
