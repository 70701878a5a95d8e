//! Maps the series names in a segment file to the IDs of stored series, and adds new series to the
//! store. Here, the *name* of a series is its metric's definition together with its labels.
//!
//! Each segment names all series again, in mostly the same order as the previous segment. The
//! resolver therefore predicts which series comes next, and compares the encoded names. If they
//! match, the name does not need to be decoded or hashed.

use super::decode::{NameInterner, NamedSeries};
use crate::store::REFUSED;
use crate::store::loading::Loader;
use crate::store::series::Key;
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use tachometer_engine::Definition;

/// The definition and the encoded labels with which a stored series last appeared in the log.
#[derive(Debug)]
struct EncodedName {
    definition: Arc<Definition>,
    labels: Rc<[u8]>,
    /// The ID of the series that followed this one when it last appeared.
    next: u32,
}

#[derive(Debug, Default)]
pub(super) struct Resolver {
    pub(super) names: NameInterner,
    /// The name of each stored series, indexed by its ID.
    encoded: Vec<Option<EncodedName>>,
    /// The ID of the stored series that was resolved most recently.
    previous: u32,
    /// The definitions whose size the store has already counted.
    definitions: HashSet<*const Definition, foldhash::fast::RandomState>,
}

impl Resolver {
    /// Returns the ID of the series `named`, or [`REFUSED`] if the store has no space for it.
    /// `payload` is the encoded row that names the series. Fails if the series' labels are invalid.
    pub(super) fn resolve(
        &mut self,
        store: &mut Loader<'_>,
        named: &NamedSeries,
        definition: &Arc<Definition>,
        payload: &[u8],
    ) -> Result<u32, &'static str> {
        let labels = &payload[named.labels.clone()];
        let encoded = |id: u32| self.encoded.get(id as usize)?.as_ref();
        let has_name = |id: &u32| {
            encoded(*id).is_some_and(|name| {
                Arc::ptr_eq(&name.definition, definition) && *name.labels == *labels
            })
        };
        // Try the series that came after `self.previous` last time, and then the next higher ID.
        let predicted = [encoded(self.previous).map_or(0, |name| name.next), self.previous + 1];
        let id = match predicted.into_iter().find(has_name) {
            Some(id) => id,
            None => self.find_or_admit(store, definition, labels)?,
        };
        if id == REFUSED {
            return Ok(id);
        }

        // Never clear `is_summary_sum`, because segments of format version 1 omit the flag even for
        // the sum of a summary.
        if named.is_summary_sum {
            store.mark_summary_sum(id);
        }
        if let Some(Some(previous)) = self.encoded.get_mut(self.previous as usize) {
            previous.next = id;
        }
        self.previous = id;
        Ok(id)
    }

    /// Forgets the names of the series whose IDs satisfy `is_evicted`.
    pub(super) fn forget(&mut self, is_evicted: impl Fn(u32) -> bool) {
        for (_, name) in (0..).zip(&mut self.encoded).filter(|(id, _)| is_evicted(*id)) {
            *name = None;
        }
    }

    /// Decodes `labels` and looks the series up in the store, adding it if it is new. Remembers its
    /// encoded name for later predictions.
    fn find_or_admit(
        &mut self,
        store: &mut Loader<'_>,
        definition: &Arc<Definition>,
        labels: &[u8],
    ) -> Result<u32, &'static str> {
        let (bytes, labels) = self.names.shared_labels(labels)?;
        let key = Key { definition: definition.clone(), labels, is_summary_sum: false };
        let id = store.series().find(&key).unwrap_or_else(|| {
            let id = store.admit(key);
            if id != REFUSED && self.definitions.insert(Arc::as_ptr(definition)) {
                store.count_definition(id);
            }
            id
        });
        self.encoded.resize_with(store.series().id_count(), || None);
        if let Some(name) = self.encoded.get_mut(id as usize) {
            let next = name.as_ref().map_or(0, |name| name.next);
            *name = Some(EncodedName { definition: definition.clone(), labels: bytes, next });
        }
        Ok(id)
    }
}
