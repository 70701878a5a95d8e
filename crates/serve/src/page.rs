//! Pages: a snapshot in one format and one coding, made once for all who ask for it.

use super::coding::Coding;
use super::formats::Formats;
use super::query::Query;
use super::site::Site;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Gone, LabelSums, Outgoing};
use tachometer_engine::resources::{Cache, Room, register_cache};
use tachometer_export::Encoder;

/// A snapshot, and when its cut was made.
pub(super) type Cut = (Arc<Snapshot>, Instant);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Key {
    /// Index into the table of formats.
    pub(super) format: usize,
    pub(super) coding: Coding,
    pub(super) query: Query,
}

impl Key {
    /// Whether both ask for the same page of a snapshot.
    pub(super) fn is_same_page(&self, other: &Key) -> bool {
        (self.format, self.coding) == (other.format, other.coding)
            && self.query.filter == other.query.filter
    }
}

/// An encoded snapshot. Clones share the bytes.
#[derive(Clone, Debug)]
pub(super) struct Page {
    /// Unique within a listener.
    pub(super) id: u64,
    pub(super) bytes: Arc<Vec<u8>>,
    pub(super) content_type: Arc<str>,
    pub(super) coding: Coding,
    pub(super) generation: u64,
    pub(super) complete: bool,
    /// When the snapshot's cut was made.
    pub(super) cut_at: Instant,
    /// What the bytes take of the memory for requests; none if that had no room, and they are gone.
    pub(super) room: Option<Arc<Room>>,
}

/// Encodes snapshots, and keeps the last page of each format and coding: whoever asks for the same generation gets the
/// same bytes, and the buffer is used again for the next one once nobody is being sent it.
///
/// Pages of some of the series are not kept, nor does their encoder, which would forget what it knows of all.
pub(super) struct Pages {
    formats: Formats,
    outgoing: Outgoing,
    /// By format; `None` until somebody asks for it.
    encoders: Vec<Option<Box<dyn Encoder>>>,
    sums: Option<LabelSums>,
    kept: Arc<Kept>,
    made: u64,
}

/// The last page of each format and coding. They are dropped when another request needs the memory.
#[derive(Default)]
struct Kept(Mutex<Vec<(usize, Page)>>);

impl Kept {
    fn lock(&self) -> MutexGuard<'_, Vec<(usize, Page)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, format: usize, coding: Coding) -> Option<Page> {
        let all = self.lock();
        all.iter()
            .find(|(f, page)| (*f, page.coding) == (format, coding))
            .map(|kept| kept.1.clone())
    }

    fn remove(&self, format: usize, coding: Coding) -> Option<Page> {
        let mut all = self.lock();
        let at = all.iter().position(|(f, page)| (*f, page.coding) == (format, coding))?;
        Some(all.swap_remove(at).1)
    }
}

impl Cache for Kept {
    fn release(&self) {
        self.lock().clear();
    }
}

impl Pages {
    pub(super) fn new(site: &Site) -> Pages {
        let formats = site.rules.formats.clone();
        let encoders = (0..formats.len()).map(|_| None).collect();
        let (sums, kept) =
            (LabelSums::new(&site.engine, &site.rules.sum_over), Arc::<Kept>::default());
        let cache = Arc::downgrade(&kept);
        register_cache(cache);
        Pages { formats, outgoing: Outgoing::default(), encoders, sums, kept, made: 0 }
    }

    #[cfg(test)]
    pub(super) fn made(&self) -> u64 {
        self.made
    }

    pub(super) fn page(&mut self, cut: &Cut, key: &Key) -> Page {
        let summed = self.sums.as_mut().map(|sums| (sums.of(&cut.0), cut.1));
        let (cut, filter) = (summed.as_ref().unwrap_or(cut), &key.query.filter);
        if filter.is_empty() {
            return self.whole(cut, key.format, key.coding);
        }
        let some = cut.0.filtered(|name, labels| filter.wants(name, labels));
        let mut encoder = self.formats.encoder(key.format);
        let bytes = encoder.to_vec(&some);
        let plain = self.plain(bytes, encoder.content_type().into(), cut);
        self.packed(&plain, key.coding).unwrap_or(plain)
    }

    fn whole(&mut self, cut: &Cut, format: usize, coding: Coding) -> Page {
        let is_current = |page: &Page| page.generation == cut.0.generation();
        if let Some(page) = self.kept.get(format, coding).filter(is_current) {
            return Page { cut_at: cut.1, ..page };
        }
        let page = if coding == Coding::Identity {
            self.encoded(cut, format)
        } else {
            let plain = self.whole(cut, format, Coding::Identity);
            match self.packed(&plain, coding) {
                Some(page) => page,
                None => return plain,
            }
        };
        self.kept.remove(format, coding);
        self.kept.lock().push((format, page.clone()));
        page
    }

    fn encoded(&mut self, cut: &Cut, format: usize) -> Page {
        let mut bytes = match self.kept.remove(format, Coding::Identity) {
            Some(page) => match Arc::try_unwrap(page.bytes) {
                Ok(bytes) => bytes,
                // Somebody is still being sent it.
                Err(shared) => Vec::with_capacity(shared.len()),
            },
            None => Vec::new(),
        };
        bytes.clear();
        let encoder = self.encoders[format].get_or_insert_with(|| self.formats.encoder(format));
        let (snapshot, _) = self.outgoing.of(&cut.0, &Gone::default(), false);
        encoder.encode(&snapshot, &mut bytes);
        let content_type = encoder.content_type().into();
        self.plain(bytes, content_type, cut)
    }

    fn packed(&mut self, plain: &Page, coding: Coding) -> Option<Page> {
        // A page without room has no bytes, and must not become an empty but successful response.
        if coding == plain.coding || plain.room.is_none() {
            return None;
        }
        let (bytes, room) = kept(coding.pack(&plain.bytes)?);
        self.made += 1;
        Some(Page { id: self.made, bytes, coding, room, ..plain.clone() })
    }

    fn plain(&mut self, bytes: Vec<u8>, content_type: Arc<str>, cut: &Cut) -> Page {
        self.made += 1;
        let (bytes, room) = kept(bytes);
        Page {
            id: self.made,
            bytes,
            content_type,
            coding: Coding::Identity,
            generation: cut.0.generation(),
            complete: cut.0.is_complete(),
            cut_at: cut.1,
            room,
        }
    }
}

/// The bytes of a page, if there is room for them.
fn kept(mut bytes: Vec<u8>) -> (Arc<Vec<u8>>, Option<Arc<Room>>) {
    // A buffer grows by doubling. The next page is rarely much longer.
    bytes.shrink_to(bytes.len() + bytes.len() / 16 + 4096);
    let mut room = Room::default();
    match room.hold(bytes.capacity(), 4) {
        Ok(()) => (Arc::new(bytes), Some(Arc::new(room))),
        Err(_) => Default::default(),
    }
}
