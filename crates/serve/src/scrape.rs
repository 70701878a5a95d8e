//! Scrape responses. A snapshot is encoded once per format and coding, and shared by all scrapers.

use super::coding::Coding;
use super::formats::Formats;
use super::query::Query;
use super::service::Service;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{LabelSums, Outgoing, RemovedSeries};
use tachometer_engine::resources::{Cache, Room, register_cache};
use tachometer_export::Encoder;
use tachometer_support::sync::Mutex;

/// A snapshot, and the time at which it was taken.
pub(super) type TimedSnapshot = (Arc<Snapshot>, Instant);

/// The parts of a scrape request that determine its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ScrapeKey {
    /// Index into the table of formats.
    pub(super) format: usize,
    pub(super) coding: Coding,
    pub(super) query: Query,
}

impl ScrapeKey {
    /// Whether both keys produce the same response from a given snapshot.
    pub(super) fn is_same_response(&self, other: &ScrapeKey) -> bool {
        (self.format, self.coding) == (other.format, other.coding)
            && self.query.filter == other.query.filter
    }
}

/// An encoded snapshot. Clones share the bytes.
#[derive(Clone, Debug)]
pub(super) struct Scrape {
    /// Unique within a listener.
    pub(super) id: u64,
    pub(super) bytes: Arc<Vec<u8>>,
    pub(super) content_type: Arc<str>,
    pub(super) coding: Coding,
    pub(super) generation: u64,
    pub(super) complete: bool,
    /// When the snapshot was taken.
    pub(super) taken_at: Instant,
    /// The memory that is reserved for `bytes` in the budget for requests. If the budget was
    /// exhausted, this is `None` and `bytes` is empty.
    pub(super) reservation: Option<Arc<Room>>,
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
    outgoing: Outgoing,
    /// Indexed by format, and created on first use.
    encoders: Vec<Option<Box<dyn Encoder>>>,
    /// Applies the listener's `sum_over` settings, if it has any.
    sums: Option<LabelSums>,
    cache: Arc<ScrapeCache>,
    /// The number of responses rendered so far, which is also the ID of the latest one.
    rendered: u64,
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
    pub(super) fn new(service: &Service) -> ScrapeRenderer {
        let formats = service.config.formats.clone();
        let encoders = (0..formats.len()).map(|_| None).collect();
        let sums = LabelSums::new(&service.engine, &service.config.sum_over);
        let cache = Arc::<ScrapeCache>::default();
        let weak = Arc::downgrade(&cache);
        register_cache(weak);
        ScrapeRenderer {
            formats,
            outgoing: Outgoing::default(),
            encoders,
            sums,
            cache,
            rendered: 0,
        }
    }

    #[cfg(test)]
    pub(super) fn rendered(&self) -> u64 {
        self.rendered
    }

    pub(super) fn render(&mut self, snapshot: &TimedSnapshot, key: &ScrapeKey) -> Scrape {
        let summed = self.sums.as_mut().map(|sums| (sums.of(&snapshot.0), snapshot.1));
        let (snapshot, filter) = (summed.as_ref().unwrap_or(snapshot), &key.query.filter);
        if filter.is_empty() {
            return self.render_unfiltered(snapshot, key.format, key.coding);
        }
        let filtered = snapshot.0.filtered(|name, labels| filter.matches(name, labels));
        let mut encoder = self.formats.encoder(key.format);
        let bytes = encoder.to_vec(&filtered);
        let uncompressed = self.new_scrape(bytes, encoder.content_type().into(), snapshot);
        self.compress(&uncompressed, key.coding).unwrap_or(uncompressed)
    }

    fn render_unfiltered(
        &mut self,
        snapshot: &TimedSnapshot,
        format: usize,
        coding: Coding,
    ) -> Scrape {
        let is_current = |scrape: &Scrape| scrape.generation == snapshot.0.generation();
        let cached = self.cache.entries.lock().get(&(format, coding)).cloned();
        if let Some(scrape) = cached.filter(is_current) {
            return Scrape { taken_at: snapshot.1, ..scrape };
        }
        let scrape = if coding == Coding::Identity {
            self.encode(snapshot, format)
        } else {
            let uncompressed = self.render_unfiltered(snapshot, format, Coding::Identity);
            match self.compress(&uncompressed, coding) {
                Some(scrape) => scrape,
                None => return uncompressed,
            }
        };
        self.cache.entries.lock().insert((format, coding), scrape.clone());
        scrape
    }

    fn encode(&mut self, snapshot: &TimedSnapshot, format: usize) -> Scrape {
        let previous = self.cache.entries.lock().remove(&(format, Coding::Identity));
        let mut bytes = match previous {
            Some(scrape) => match Arc::try_unwrap(scrape.bytes) {
                Ok(bytes) => bytes,
                // A connection is still sending the old response.
                Err(shared) => Vec::with_capacity(shared.len()),
            },
            None => Vec::new(),
        };
        bytes.clear();
        let encoder = self.encoders[format].get_or_insert_with(|| self.formats.encoder(format));
        let (outgoing, _) = self.outgoing.of(&snapshot.0, &RemovedSeries::default(), false);
        encoder.encode(&outgoing, &mut bytes);
        let content_type = encoder.content_type().into();
        self.new_scrape(bytes, content_type, snapshot)
    }

    /// Returns `None` if no compression is needed, or if there is not enough memory.
    fn compress(&mut self, uncompressed: &Scrape, coding: Coding) -> Option<Scrape> {
        // Without a reservation, the bytes were discarded. Compressing them would turn that failure
        // into a successful empty response.
        if coding == uncompressed.coding || uncompressed.reservation.is_none() {
            return None;
        }
        let (bytes, reservation) = reserve(coding.compress(&uncompressed.bytes)?);
        self.rendered += 1;
        Some(Scrape { id: self.rendered, bytes, coding, reservation, ..uncompressed.clone() })
    }

    fn new_scrape(
        &mut self,
        bytes: Vec<u8>,
        content_type: Arc<str>,
        snapshot: &TimedSnapshot,
    ) -> Scrape {
        self.rendered += 1;
        let (bytes, reservation) = reserve(bytes);
        Scrape {
            id: self.rendered,
            bytes,
            content_type,
            coding: Coding::Identity,
            generation: snapshot.0.generation(),
            complete: snapshot.0.is_complete(),
            taken_at: snapshot.1,
            reservation,
        }
    }
}

/// Reserves request memory for `bytes`, or discards them if the budget is exhausted.
fn reserve(mut bytes: Vec<u8>) -> (Arc<Vec<u8>>, Option<Arc<Room>>) {
    // Release most of the spare capacity. The buffer is reused for the next response, which is
    // rarely much longer.
    bytes.shrink_to(bytes.len() + bytes.len() / 16 + 4096);
    let mut reservation = Room::default();
    // The second argument is the number of quarters of the budget that this kind of request may
    // fill. Unlike queries, scrapes may use all four.
    match reservation.hold(bytes.capacity(), 4) {
        Ok(()) => (Arc::new(bytes), Some(Arc::new(reservation))),
        Err(_) => Default::default(),
    }
}
