//! Scrape responses. A snapshot is encoded once per format and content coding (such as gzip), and
//! shared by all scrapers. A large response in a text format is instead a [`stream`], which encodes
//! the snapshot as the client reads. All of this takes its [`memory`] from the budget for requests,
//! before it allocates. A compressor takes 0.4 MiB for gzip, and up to 1.5 MiB for zstd.
//!
//! A large response is still held whole if it is compressed and several clients wait for it or it
//! needs a length, or if the budget has no room for the snapshot that a stream would keep.

mod compressor;
mod memory;
mod stream;

pub(crate) use memory::Charge;
pub(crate) use stream::ScrapeStream;

use crate::coding::Coding;
use crate::config::Config;
use crate::formats::{FormatEncoder, Formats};
use crate::query_string::{Filter, ScrapeOptions};
use compressor::Compressor;
use memory::{Buffer, ScrapeMemory};
use std::collections::HashMap;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Instant;
use stream::StreamSource;
use tachometer_engine::Snapshot;
#[cfg(feature = "sums")]
use tachometer_engine::columns::LabelSums;
use tachometer_engine::columns::{
    HistogramExt as _, RemovedSeries, SeriesLayout, SnapshotExt as _, SnapshotPreparer,
};
use tachometer_engine::resources::{Cache, register_cache};
use tachometer_engine::runtime::EngineHandle;
use tachometer_export::Sink;
use tachometer_export::scrape::{self, Drain, Output};
use tachometer_support::sync::Mutex;

/// Text that is longer than this, before compression and without its values, is streamed.
const MAX_BUFFERED_BYTES: usize = 4 << 20;

/// A snapshot, and the time at which it was taken.
pub(super) struct TimedSnapshot {
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) taken_at: Instant,
}

/// The parts of a scrape request that determine its response.
pub(super) struct ScrapeKey {
    /// An index into the listener's [`Formats`].
    pub(super) format: usize,
    pub(super) coding: Coding,
    pub(super) options: ScrapeOptions,
    pub(super) delivery: Delivery,
}

/// How a response can reach its clients. The default is a whole body.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delivery {
    /// Whether the body may be produced while it is sent.
    pub(super) can_stream: bool,
    /// Whether a client has no chunked encoding. Without a length, it could not tell whether the
    /// body was cut short.
    pub(super) needs_length: bool,
    /// Whether several clients wait for the response.
    pub(super) is_shared: bool,
}

impl ScrapeKey {
    /// Whether both keys produce the same response from a given snapshot.
    pub(super) fn is_same_response(&self, other: &ScrapeKey) -> bool {
        (self.format, self.coding) == (other.format, other.coding)
            && self.options.filter == other.options.filter
    }

    /// Whether large text is better streamed than buffered. Compressing takes most of a scrape's
    /// time and leaves a tenth of its size, so it is not repeated for a batch or for a length.
    fn prefers_stream(&self) -> bool {
        let Delivery { can_stream, needs_length, is_shared } = self.delivery;
        let would_compress_again = self.coding != Coding::Identity && (needs_length || is_shared);
        can_stream && !would_compress_again
    }
}

/// An encoded snapshot. Clones share the body.
#[derive(Clone)]
pub(super) struct Scrape {
    /// Unique within a listener, and greater for later responses.
    pub(super) id: u64,
    pub(super) body: ScrapeBody,
    pub(super) content_type: Arc<str>,
    pub(super) coding: Coding,
    /// The snapshot's sequence number.
    pub(super) generation: u64,
    /// The result of [`Snapshot::is_complete`].
    pub(super) is_complete: bool,
    /// When the snapshot was taken.
    pub(super) taken_at: Instant,
}

#[derive(Clone)]
pub(super) enum ScrapeBody {
    Whole(Arc<Vec<u8>>, Arc<Charge>),
    Streamed(Arc<StreamSource>),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ScrapeError {
    EngineStopped,
    BudgetExhausted,
    EncoderPanicked,
}

/// Encodes snapshots, and caches the last whole response for each format and coding. Scrapes of the
/// same snapshot share its bytes, and the buffer is reused once no connection is sending it.
///
/// Filtered responses are not cached. They use a temporary encoder, because the shared encoder
/// would lose its cached state for the series that the filter excludes.
pub(super) struct ScrapeRenderer {
    formats: Formats,
    /// Prepares a snapshot for encoding, by omitting the self-monitoring counters that are still
    /// zero.
    preparer: SnapshotPreparer,
    /// The application's encoders, by format index. They may have state that cannot be recomputed,
    /// so they are not in the cache.
    custom_encoders: HashMap<usize, ChargedEncoder>,
    /// Omits and sums series as the listener's settings specify.
    #[cfg(feature = "sums")]
    sums: LabelSums,
    cache: Arc<ScrapeCache>,
    /// The last streamed response for each format and coding.
    streams: HashMap<(usize, Coding), SharedStream>,
    /// The generation of the last unfiltered snapshot, and the charge that its streams share.
    values_charge: (u64, Weak<Charge>),
    memory: ScrapeMemory,
    /// The number of responses rendered so far, which is also the ID of the latest one.
    pub(super) render_count: u64,
}

/// A streamed response, which further clients can join for as long as one is reading it.
struct SharedStream {
    id: u64,
    generation: u64,
    content_type: Arc<str>,
    source: Weak<StreamSource>,
}

/// What one response is encoded from.
struct Input<'a> {
    snapshot: Arc<Snapshot>,
    /// The charge for the snapshot's layout, if a filter has copied it.
    layout_charge: Arc<Charge>,
    /// The charge for the snapshot's values, while a stream keeps them alive.
    values_charge: &'a mut Weak<Charge>,
}

/// An encoder, and the charge for its template. A stream keeps that template and the charge alive.
struct ChargedEncoder {
    encoder: FormatEncoder,
    charge: Arc<Charge>,
}

/// What is kept for the next scrape. Cleared when another request needs the memory.
#[derive(Default)]
struct ScrapeCache {
    responses: Mutex<HashMap<(usize, Coding), Scrape>>,
    /// The built-in encoders, by format index. Each is created on first use.
    encoders: Mutex<HashMap<usize, ChargedEncoder>>,
}

impl Cache for ScrapeCache {
    fn release(&self) {
        self.responses.lock().clear();
        self.encoders.lock().clear();
    }
}

impl ScrapeRenderer {
    #[cfg_attr(not(feature = "sums"), expect(unused_variables))]
    pub(super) fn new(engine: &EngineHandle, config: &Config) -> ScrapeRenderer {
        let cache = Arc::<ScrapeCache>::default();
        register_cache(Arc::<ScrapeCache>::downgrade(&cache));
        ScrapeRenderer {
            formats: config.formats.clone(),
            preparer: SnapshotPreparer::default(),
            custom_encoders: HashMap::new(),
            #[cfg(feature = "sums")]
            sums: config.label_sums(engine),
            cache,
            streams: HashMap::new(),
            values_charge: (0, Weak::new()),
            memory: ScrapeMemory::default(),
            render_count: 0,
        }
    }

    /// Returns the response for `key`, after filtering and summing the snapshot's series as configured.
    pub(super) fn render(
        &mut self,
        input: &TimedSnapshot,
        key: &ScrapeKey,
    ) -> Result<Scrape, ScrapeError> {
        let snapshot = input.snapshot.clone();
        #[cfg(feature = "sums")]
        let snapshot = self.sums.combine(&snapshot);
        let is_cacheable = key.options.filter.is_empty();
        if is_cacheable
            && let Some(cached) = self.cache.responses.lock().get(&(key.format, key.coding))
            && cached.generation == snapshot.generation()
        {
            return Ok(Scrape { taken_at: input.taken_at, ..cached.clone() });
        }

        // Custom encoders are application code and may panic. The panic hook reports the panic.
        let encoded = catch_unwind(AssertUnwindSafe(|| -> io::Result<_> {
            if is_cacheable && let Some(joined) = self.join_stream(snapshot.generation(), key) {
                return Ok(joined);
            }
            let (content_type, body) = self.encode(&snapshot, key)?;
            self.render_count += 1;
            Ok((self.render_count, content_type, body))
        }));
        let (id, content_type, body) = encoded
            .map_err(|_| ScrapeError::EncoderPanicked)?
            .map_err(|_| ScrapeError::BudgetExhausted)?;
        let scrape = Scrape {
            id,
            body,
            content_type,
            coding: key.coding,
            generation: snapshot.generation(),
            is_complete: snapshot.is_complete(),
            taken_at: input.taken_at,
        };
        match &scrape.body {
            _ if !is_cacheable => {}
            ScrapeBody::Whole(..) => {
                self.cache.responses.lock().insert((key.format, key.coding), scrape.clone());
            }
            ScrapeBody::Streamed(source) => {
                let stream = SharedStream {
                    id,
                    generation: scrape.generation,
                    content_type: scrape.content_type.clone(),
                    source: Arc::downgrade(source),
                };
                self.streams.insert((key.format, key.coding), stream);
            }
        }
        Ok(scrape)
    }

    /// Returns the ID, content type and body of a response that is being streamed, if it suits `key`
    /// and the budget has room for another client.
    fn join_stream(&self, generation: u64, key: &ScrapeKey) -> Option<(u64, Arc<str>, ScrapeBody)> {
        let stream = self.streams.get(&(key.format, key.coding))?;
        if stream.generation != generation || !key.prefers_stream() {
            return None;
        }
        let source = stream.source.upgrade()?;
        source.prepare(key.delivery.needs_length).ok()?;
        Some((stream.id, stream.content_type.clone(), ScrapeBody::Streamed(source)))
    }

    /// Returns the content type and the body. Fails if the budget refuses their memory.
    fn encode(
        &mut self,
        snapshot: &Arc<Snapshot>,
        key: &ScrapeKey,
    ) -> io::Result<(Arc<str>, ScrapeBody)> {
        let mut charge = self.memory.empty_charge();
        if !key.options.filter.is_empty() {
            let filtered = filter_within_budget(snapshot, &key.options.filter, &mut charge)?;
            let mut encoder = self.new_encoder(key.format);
            let out = Buffer::new(&self.memory);
            let input = Input {
                snapshot: Arc::new(filtered),
                layout_charge: Arc::new(charge),
                values_charge: &mut Weak::new(),
            };
            let body = encoder.encode(input, key, out, &self.memory)?;
            return Ok((encoder.encoder.content_type().into(), body));
        }

        // Take the encoder out of its map while it runs. A panic or a refusal could leave it in an
        // invalid state, and this way either also drops it.
        let cached = self.cache.encoders.lock().remove(&key.format);
        let kept = cached.or_else(|| self.custom_encoders.remove(&key.format));
        let mut encoder = kept.unwrap_or_else(|| self.new_encoder(key.format));
        // A scrape includes no removed series, so the last argument (`is_final`) has no effect.
        let (prepared, _) = self.preparer.prepare(snapshot, &RemovedSeries::default(), false);
        if self.values_charge.0 != snapshot.generation() {
            self.values_charge = (snapshot.generation(), Weak::new());
        }
        let out = self.take_buffer(key);
        let input = Input {
            snapshot: prepared,
            layout_charge: Arc::new(charge),
            values_charge: &mut self.values_charge.1,
        };
        let body = encoder.encode(input, key, out, &self.memory);
        let content_type = encoder.encoder.content_type().into();
        if let FormatEncoder::Custom(_) = encoder.encoder {
            self.custom_encoders.insert(key.format, encoder);
        } else if body.is_ok() {
            self.cache.encoders.lock().insert(key.format, encoder);
        }
        Ok((content_type, body?))
    }

    fn new_encoder(&self, format: usize) -> ChargedEncoder {
        let charge = Arc::new(self.memory.empty_charge());
        ChargedEncoder { encoder: self.formats.encoder(format), charge }
    }

    /// Removes the previous response for `key` from the cache, and returns an empty buffer. That is
    /// the response's own, unless a connection is still sending it.
    fn take_buffer(&self, key: &ScrapeKey) -> Buffer {
        let previous = self.cache.responses.lock().remove(&(key.format, key.coding));
        if let Some(Scrape { body: ScrapeBody::Whole(bytes, charge), .. }) = previous
            && let (Some(mut bytes), Some(charge)) =
                (Arc::into_inner(bytes), Arc::into_inner(charge))
        {
            bytes.clear();
            return Buffer { bytes, charge };
        }
        Buffer::new(&self.memory)
    }
}

impl ChargedEncoder {
    /// Encodes `input` into `out`, or as a stream.
    fn encode(
        &mut self,
        mut input: Input<'_>,
        key: &ScrapeKey,
        mut out: Buffer,
        memory: &ScrapeMemory,
    ) -> io::Result<ScrapeBody> {
        let snapshot = input.snapshot.clone();
        let charge = &mut self.charge;
        match &mut self.encoder {
            FormatEncoder::Resumable(encoder) => loop {
                let keep = &mut |bytes| charge_template(charge, bytes, memory);
                let output = encoder.begin(snapshot.clone(), keep)?;
                let body = buffer_or_stream(output, charge, &mut input, key, out, memory);
                // What only makes the encoder faster must not take the room of the response.
                if body.is_ok() || !encoder.shrink() {
                    return body;
                }
                out = Buffer::new(memory);
            },
            FormatEncoder::BuiltIn(encoder) => {
                let piece_capacity = Sink::FULL + Sink::FULL / 4;
                buffer_pieces(key.coding, out, piece_capacity, memory, &mut |buffer, drain| {
                    let keep = &mut |bytes| charge_template(charge, bytes, memory);
                    scrape::write(&mut **encoder, &snapshot, buffer, drain, keep)
                })
            }
            // The application's encoder can be charged only afterwards, and only for its output.
            FormatEncoder::Custom(encoder) if key.coding == Coding::Identity => {
                encoder.encode(&snapshot, &mut out.bytes);
                whole_body(out, 0)
            }
            FormatEncoder::Custom(encoder) => {
                let text = encoder.to_vec(&snapshot);
                let _charge = memory.charge(text.len())?;
                let mut compressor = Compressor::new(key.coding, out, memory)?;
                compressor.write_all(&text)?;
                whole_body(compressor.finish()?, 0)
            }
        }
    }
}

/// Changes the charge for an encoder's template to `bytes`.
fn charge_template(
    charge: &mut Arc<Charge>,
    bytes: usize,
    memory: &ScrapeMemory,
) -> io::Result<()> {
    if let Some(charge) = Arc::get_mut(charge) {
        charge.resize(bytes)?;
    } else if charge.bytes() != bytes {
        // A stream still has the previous template, and keeps the charge for that.
        *charge = Arc::new(memory.charge(bytes)?);
    }
    Ok(())
}

/// Returns `output` as a whole body or as a stream. If the budget refuses the better form, tries
/// the other. Either can be the smaller, because a stream keeps the snapshot's values alive.
fn buffer_or_stream(
    output: Output,
    template_charge: &Arc<Charge>,
    input: &mut Input<'_>,
    key: &ScrapeKey,
    out: Buffer,
    memory: &ScrapeMemory,
) -> io::Result<ScrapeBody> {
    let mut stream = || -> io::Result<ScrapeBody> {
        let values_charge = match input.values_charge.upgrade() {
            Some(charge) => charge,
            None => Arc::new(memory.charge(values_bytes(&input.snapshot))?),
        };
        *input.values_charge = Arc::downgrade(&values_charge);
        let charges = [template_charge.clone(), values_charge, input.layout_charge.clone()];
        let source = StreamSource::new(output.clone(), key.coding, memory, charges);
        source.prepare(key.delivery.needs_length)?;
        Ok(ScrapeBody::Streamed(source))
    };
    let buffer = |out| buffer_output(output.clone(), key.coding, out, memory);
    if key.prefers_stream() && output.constant_len() > MAX_BUFFERED_BYTES {
        drop(out);
        stream().or_else(|_| buffer(Buffer::new(memory)))
    } else if key.delivery.can_stream {
        buffer(out).or_else(|_| stream())
    } else {
        buffer(out)
    }
}

/// Writes all of `output` to `out`.
fn buffer_output(
    mut output: Output,
    coding: Coding,
    mut out: Buffer,
    memory: &ScrapeMemory,
) -> io::Result<ScrapeBody> {
    if coding == Coding::Identity {
        let expected = output.constant_len() + output.constant_len() / 16;
        out.reserve(expected + output.piece_capacity())?;
    }
    buffer_pieces(coding, out, output.piece_capacity(), memory, &mut |buffer, drain| {
        while !output.append_piece(buffer) {
            drain(buffer)?;
        }
        drain(buffer)
    })
}

/// Appends the pieces of a response to a buffer, and drains it after each.
type WritePieces<'a> = dyn FnMut(&mut Vec<u8>, &mut Drain<'_>) -> io::Result<()> + 'a;

/// Collects what `write` produces in `out`, and asks the budget before each piece.
fn buffer_pieces(
    coding: Coding,
    mut out: Buffer,
    piece_capacity: usize,
    memory: &ScrapeMemory,
    write: &mut WritePieces<'_>,
) -> io::Result<ScrapeBody> {
    if coding == Coding::Identity {
        out.reserve(piece_capacity)?;
        write(&mut out.bytes, &mut |bytes| out.charge.reserve(bytes, piece_capacity))?;
        return whole_body(out, piece_capacity);
    }
    let mut piece = Buffer::with_capacity(memory, piece_capacity)?;
    let mut compressor = Compressor::new(coding, out, memory)?;
    write(&mut piece.bytes, &mut |bytes| {
        piece.charge.resize(bytes.capacity())?;
        compressor.write_all(bytes)?;
        bytes.clear();
        Ok(())
    })?;
    whole_body(compressor.finish()?, 0)
}

fn whole_body(mut buffer: Buffer, piece_capacity: usize) -> io::Result<ScrapeBody> {
    // Keep only a little spare capacity: a sixteenth of the length, 4 KiB and room for a piece. The
    // buffer is reused for the next response, which is rarely much longer.
    let len = buffer.bytes.len();
    buffer.bytes.shrink_to(len + len / 16 + 4096 + piece_capacity);
    buffer.settle()?;
    Ok(ScrapeBody::Whole(Arc::new(buffer.bytes), Arc::new(buffer.charge)))
}

/// Copies the series that match `filter`, and adds their memory to `charge`.
fn filter_within_budget(
    snapshot: &Snapshot,
    filter: &Filter,
    charge: &mut Charge,
) -> io::Result<Snapshot> {
    let mut charged = Ok(());
    let filtered = snapshot.filtered(|name, labels| {
        if charged.is_err() || !filter.matches(name, labels) {
            return false;
        }
        charged = charge.resize(charge.bytes() + size_of::<SeriesLayout>());
        charged.is_ok()
    });
    charged.map(|()| filtered)
}

/// Returns the memory of the values of `snapshot`. Newer snapshots may share them at first, but
/// need not for long.
fn values_bytes(snapshot: &Snapshot) -> usize {
    /// A histogram's entries in the columns, and the counts of the buckets that it exports.
    const ROW_BYTES: usize = 384;
    let columns = snapshot.columns();
    let buckets = columns.histograms.iter().map(|histogram| histogram.counts().heap_bytes());
    size_of_val(&columns.scalars[..])
        + columns.histograms.len() * ROW_BYTES
        + buckets.sum::<usize>()
}
