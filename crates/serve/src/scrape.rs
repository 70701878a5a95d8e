//! Scrape responses. A snapshot is encoded once per format and content coding (such as gzip), and
//! shared by all scrapers.

use crate::coding::Coding;
use crate::config::Config;
use crate::formats::Formats;
use crate::metrics::Code;
use crate::query_string::ScrapeOptions;
use crate::reply::{Body, Reply};
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{LabelSums, RemovedSeries, SnapshotPreparer};
use tachometer_engine::resources::{Cache, Reservation, register_cache};
use tachometer_engine::runtime::EngineHandle;
use tachometer_export::Encoder;
use tachometer_support::sync::Mutex;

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
}

impl ScrapeKey {
    /// Whether both keys produce the same response from a given snapshot.
    pub(super) fn is_same_response(&self, other: &ScrapeKey) -> bool {
        (self.format, self.coding) == (other.format, other.coding)
            && self.options.filter == other.options.filter
    }
}

/// An encoded snapshot. Clones share the bytes.
#[derive(Clone)]
pub(super) struct Scrape {
    /// Unique within a listener, and greater for later responses.
    id: u64,
    pub(super) bytes: Arc<Vec<u8>>,
    content_type: Arc<str>,
    pub(super) coding: Coding,
    /// The snapshot's sequence number.
    pub(super) generation: u64,
    /// The result of [`Snapshot::is_complete`].
    is_complete: bool,
    /// When the snapshot was taken.
    taken_at: Instant,
    /// The memory that is reserved for `bytes` in the budget for requests.
    reservation: Arc<Reservation>,
}

#[derive(Debug)]
pub(super) enum ScrapeError {
    EngineStopped,
    BudgetExhausted,
    EncoderPanicked,
}

impl Scrape {
    pub(super) fn reply(&self) -> Reply {
        let age = self.taken_at.elapsed().as_secs_f64();
        let body = Body::Bytes(self.bytes.clone());
        let mut reply = Reply::uncached(Code::Ok, &self.content_type, body)
            .with_header("Vary", "Accept, Accept-Encoding")
            .with_header("X-Tachometer-Generation", self.generation.to_string())
            .with_header("X-Tachometer-Age-Seconds", format!("{age:.6}"))
            .with_header("X-Tachometer-Complete", self.is_complete.to_string());
        reply.reservation = Some(self.reservation.clone());
        reply.scrape_id = Some(self.id);
        self.coding.add_header(reply)
    }
}

/// Encodes snapshots and caches the last response for each format and coding. Scrapes of the same
/// snapshot share its bytes, and the buffer is reused once no connection is sending it.
///
/// Filtered responses are not cached. They use a temporary encoder, because the shared encoder
/// would lose its cached state for the series that the filter excludes.
pub(super) struct ScrapeRenderer {
    formats: Formats,
    /// Prepares a snapshot for encoding, by omitting the self-monitoring counters that are still
    /// zero.
    preparer: SnapshotPreparer,
    /// Keyed by format index. Each encoder is created on first use.
    encoders: HashMap<usize, Box<dyn Encoder>>,
    /// Omits and sums series as the listener's settings specify, if they change any.
    sums: Option<LabelSums>,
    cache: Arc<ScrapeCache>,
    /// The number of responses rendered so far, which is also the ID of the latest one.
    pub(super) render_count: u64,
}

/// The last response for each format and coding. Cleared when another request needs the memory.
#[derive(Default)]
struct ScrapeCache {
    entries: Mutex<HashMap<(usize, Coding), Scrape>>,
}

impl Cache for ScrapeCache {
    fn release(&self) {
        self.entries.lock().clear();
    }
}

impl ScrapeRenderer {
    pub(super) fn new(engine: &EngineHandle, config: &Config) -> ScrapeRenderer {
        let cache = Arc::<ScrapeCache>::default();
        register_cache(Arc::<ScrapeCache>::downgrade(&cache));
        let filter =
            config.filter.clone().for_export(format!("{}/metrics", config.prefix), Vec::new());
        ScrapeRenderer {
            formats: config.formats.clone(),
            preparer: SnapshotPreparer::default(),
            encoders: HashMap::new(),
            sums: LabelSums::with_filter(engine, &config.sum_over, filter),
            cache,
            render_count: 0,
        }
    }

    /// Returns the response for `key`, after filtering and summing the snapshot's series as configured.
    pub(super) fn render(
        &mut self,
        input: &TimedSnapshot,
        key: &ScrapeKey,
    ) -> Result<Scrape, ScrapeError> {
        let snapshot = match &mut self.sums {
            Some(sums) => sums.combine(&input.snapshot),
            None => input.snapshot.clone(),
        };
        let summed = TimedSnapshot { snapshot, taken_at: input.taken_at };
        self.render_with_coding(key.coding, &summed, key)
    }

    /// Returns the response for `key`, from the cache if possible. `coding` takes the place of
    /// `key.coding`, because a compressed response is made from the uncompressed one.
    fn render_with_coding(
        &mut self,
        coding: Coding,
        input: &TimedSnapshot,
        key: &ScrapeKey,
    ) -> Result<Scrape, ScrapeError> {
        let is_cacheable = key.options.filter.is_empty();
        if is_cacheable
            && let Some(cached) = self.cache.entries.lock().get(&(key.format, coding))
            && cached.generation == input.snapshot.generation()
        {
            return Ok(Scrape { taken_at: input.taken_at, ..cached.clone() });
        }

        let scrape = if coding == Coding::Identity {
            // Custom encoders are application code and may panic. The panic hook reports the panic.
            let encoded = catch_unwind(AssertUnwindSafe(|| self.encode(input, key)));
            encoded.unwrap_or(Err(ScrapeError::EncoderPanicked))?
        } else {
            let uncompressed = self.render_with_coding(Coding::Identity, input, key)?;
            let Some(compressed) = coding.compress(&uncompressed.bytes) else {
                return Ok(uncompressed);
            };
            let (bytes, reservation) = reserve_memory(compressed)?;
            Scrape { id: self.render_count + 1, bytes, coding, reservation, ..uncompressed }
        };

        self.render_count += 1;
        if is_cacheable {
            self.cache.entries.lock().insert((key.format, coding), scrape.clone());
        }
        Ok(scrape)
    }

    fn encode(&mut self, input: &TimedSnapshot, key: &ScrapeKey) -> Result<Scrape, ScrapeError> {
        let TimedSnapshot { snapshot, taken_at } = input;
        let filter = &key.options.filter;
        let (bytes, content_type) = if filter.is_empty() {
            // Take the encoder out of the map while it runs. A panic could corrupt the encoder's
            // state, and this way the panic also drops the encoder.
            let encoder = self.encoders.remove(&key.format);
            let mut encoder = encoder.unwrap_or_else(|| self.formats.encoder(key.format));
            let mut bytes = self.take_buffer(key.format);
            // A scrape includes no removed series, so the last argument (`is_final`) has no effect.
            let (prepared, _) = self.preparer.prepare(snapshot, &RemovedSeries::default(), false);
            encoder.encode(&prepared, &mut bytes);
            let content_type = encoder.content_type().into();
            self.encoders.insert(key.format, encoder);
            (bytes, content_type)
        } else {
            let filtered = snapshot.filtered(|name, labels| filter.matches(name, labels));
            let mut encoder = self.formats.encoder(key.format);
            (encoder.to_vec(&filtered), encoder.content_type().into())
        };

        let (bytes, reservation) = reserve_memory(bytes)?;
        Ok(Scrape {
            id: self.render_count + 1,
            bytes,
            content_type,
            coding: Coding::Identity,
            generation: snapshot.generation(),
            is_complete: snapshot.is_complete(),
            taken_at: *taken_at,
            reservation,
        })
    }

    /// Removes the previous uncompressed response in `format` from the cache, and returns an empty
    /// buffer that is large enough for that response.
    fn take_buffer(&self, format: usize) -> Vec<u8> {
        let previous = self.cache.entries.lock().remove(&(format, Coding::Identity));
        let Some(previous) = previous else { return Vec::new() };
        // The old buffer cannot be reused while a connection is still sending it.
        let mut bytes = Arc::try_unwrap(previous.bytes)
            .unwrap_or_else(|shared| Vec::with_capacity(shared.len()));
        bytes.clear();
        bytes
    }
}

/// Reserves memory for `bytes` in the budget for requests. Returns the bytes and the reservation.
fn reserve_memory(mut bytes: Vec<u8>) -> Result<(Arc<Vec<u8>>, Arc<Reservation>), ScrapeError> {
    // Keep only a little spare capacity: a sixteenth of the length, plus 4 KiB. The buffer is
    // reused for the next response, which is rarely much longer.
    bytes.shrink_to(bytes.len() + bytes.len() / 16 + 4096);
    let mut reservation = Reservation::default();
    // The second argument is the priority of a scrape.
    reservation.grow_to(bytes.capacity(), 4).map_err(|_| ScrapeError::BudgetExhausted)?;
    Ok((Arc::new(bytes), Arc::new(reservation)))
}
