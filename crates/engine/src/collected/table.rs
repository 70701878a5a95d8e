//! Keeps track of which collected series exist and where their values are on the page.

use crate::page::{Baseline, Page, Values, Versioned};
use crate::registry::outside::{Foreign, Newcomer, Place, Placed};
use crate::{Definition, Error, HistogramSnapshot, Kind, Registry, WeakRegistry};
use std::collections::HashMap;
use std::sync::Arc;

type Pairs = [(String, String)];

#[derive(Debug)]
pub(super) struct Table {
    registry: WeakRegistry,
    page: Arc<Page>,
    /// By [`key`].
    series: HashMap<String, Entry>,
    /// The last values of the series that [`Table::interrupt`] removed, until the next update.
    baselines: HashMap<String, Baseline>,
    free_scalars: Vec<usize>,
    free_histograms: Vec<usize>,
}

#[derive(Debug)]
struct Entry {
    definition: Definition,
    place: Place,
    /// `None` until the registry has accepted it.
    placed: Option<Placed>,
    /// Whether the update in progress has given it a value.
    is_current: bool,
    /// Whether that update has moved its value to series of another form.
    is_converted: bool,
}

impl Entry {
    /// Notes that other series take over its value, and returns its source.
    fn convert(&mut self) -> Option<Arc<Foreign>> {
        self.is_converted = true;
        self.placed.as_ref().map(Placed::foreign)
    }
}

/// What happens to a series that is removed before a snapshot has had its last value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    Discard,
    /// It [ends](crate::Registry::unregister) like an unregistered series.
    Show,
}

/// An update in progress. The series that it does not mention end.
pub(super) struct Update<'a> {
    table: &'a mut Table,
    values: Values,
    come: Vec<(String, Newcomer)>,
    /// For each of them, the series that had its values before, in another form.
    converted: Vec<Option<Arc<Foreign>>>,
    /// The histogram whose samples are the series that start now.
    splitting: Option<Arc<Foreign>>,
    gone: Vec<Entry>,
    errors: Vec<Error>,
}

fn key(name: &str, labels: &Pairs) -> String {
    let mut key = name.to_owned();
    for (name, value) in labels {
        // The length keeps a value from imitating further labels.
        key.extend(["\0", name, "\0", &value.len().to_string(), "\0", value]);
    }
    key
}

impl Table {
    pub(super) fn new(registry: &Registry) -> Table {
        Table {
            registry: registry.downgrade(),
            page: Arc::default(),
            series: HashMap::new(),
            baselines: HashMap::new(),
            free_scalars: Vec::new(),
            free_histograms: Vec::new(),
        }
    }

    pub(super) fn begin(&mut self) -> Update<'_> {
        self.series.values_mut().for_each(|entry| entry.is_current = false);
        let values = Values::clone(&self.page.values());
        let (come, converted, gone, errors) = Default::default();
        Update { table: self, values, come, converted, splitting: None, gone, errors }
    }

    pub(super) fn registry(&self) -> Option<Registry> {
        self.registry.upgrade()
    }

    /// Removes all series, and lets the next update resume them.
    pub(super) fn interrupt(&mut self) {
        let (values, mut baselines) = (self.page.values(), std::mem::take(&mut self.baselines));
        baselines.extend(self.series.iter().filter_map(|(key, entry)| {
            Some((key.clone(), values.baseline(entry.definition.kind, entry.place)?))
        }));
        self.begin().finish(Unread::Show);
        self.baselines = baselines;
    }

    /// Ends all series. The next snapshot is the last to show them.
    pub(super) fn end(&mut self, registry: &Registry) {
        let all: Vec<_> = self.series.drain().filter_map(|(_, entry)| entry.placed).collect();
        registry.end_foreign(&all);
    }

    fn free(&mut self, place: Place) {
        match place {
            Place::Scalar(at) => self.free_scalars.push(at),
            Place::Histogram(at) => self.free_histograms.push(at),
        }
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        if !self.series.is_empty() {
            self.begin().finish(Unread::Discard);
        }
    }
}

impl Update<'_> {
    pub(super) fn registry(&self) -> Option<Registry> {
        self.table.registry()
    }

    /// Sets a counter or gauge. A counter that falls starts again as a new series.
    pub(super) fn scalar(&mut self, definition: &Definition, labels: &Pairs, value: f64) {
        let Some(key) = self.unused_key(definition, labels) else { return };
        if let Some(Place::Scalar(at)) = self.place(&key, definition)
            && (definition.kind != Kind::Counter || value >= self.values.scalars[at])
        {
            self.values.scalars[at] = value;
            return self.keep(&key);
        }
        let at = store(&mut self.table.free_scalars, &mut self.values.scalars, value);
        self.start(key, definition, labels, Place::Scalar(at));
    }

    /// Calls `put` to set the samples of the histogram `name` as separate series.
    pub(super) fn split(&mut self, name: &str, labels: &Pairs, put: impl FnOnce(&mut Self)) {
        let whole = self.table.series.get_mut(&key(name, labels));
        let whole = whole.filter(|entry| entry.definition.kind == Kind::Histogram);
        self.splitting = whole.and_then(Entry::convert);
        put(self);
        self.splitting = None;
    }

    /// The last value of a histogram, if it has the same definition.
    pub(super) fn last(
        &self,
        definition: &Definition,
        labels: &Pairs,
    ) -> Option<&Arc<HistogramSnapshot>> {
        let key = key(&definition.name, labels);
        if let Some(Baseline::Histogram(last)) = self.table.baselines.get(&key) {
            let is_alike =
                (last.precision(), last.unit()) == (definition.precision, definition.unit);
            return is_alike.then_some(last);
        }
        match self.place(&key, definition)? {
            Place::Histogram(at) => Some(&self.values.histograms[at].histogram),
            Place::Scalar(_) => None,
        }
    }

    /// Sets a histogram. Unless it `continues` the last value, it starts again as a new series.
    pub(super) fn histogram(
        &mut self,
        definition: &Definition,
        labels: &Pairs,
        value: Arc<HistogramSnapshot>,
        continues: bool,
    ) {
        let Some(key) = self.unused_key(definition, labels) else { return };
        if let Some(Place::Histogram(at)) = self.place(&key, definition).filter(|_| continues) {
            if !Arc::ptr_eq(&self.values.histograms[at].histogram, &value) {
                self.values.histograms[at] = Versioned::new(value);
            }
            return self.keep(&key);
        }
        if !continues {
            self.table.baselines.remove(&key);
        }
        let free = &mut self.table.free_histograms;
        let at = store(free, &mut self.values.histograms, Versioned::new(value));
        self.start(key, definition, labels, Place::Histogram(at));
    }

    /// The key of a series, or `None` if this update has set the series already.
    fn unused_key(&mut self, definition: &Definition, labels: &Pairs) -> Option<String> {
        let key = key(&definition.name, labels);
        let Some(first) = self.table.series.get(&key).filter(|entry| entry.is_current) else {
            return Some(key);
        };
        let existing = format!("{} with the same labels", first.definition);
        self.errors.push(Error::Conflict { existing, refused: definition.to_string() });
        None
    }

    /// The place of a series that is registered with this definition.
    fn place(&self, key: &str, definition: &Definition) -> Option<Place> {
        let entry = self.table.series.get(key)?;
        let is_registered = entry.placed.as_ref().is_some_and(|placed| !placed.is_evicted());
        (is_registered && entry.definition == *definition).then_some(entry.place)
    }

    fn keep(&mut self, key: &str) {
        self.table.series.get_mut(key).into_iter().for_each(|entry| entry.is_current = true);
    }

    fn start(&mut self, key: String, definition: &Definition, labels: &Pairs, place: Place) {
        let entry = Entry {
            definition: definition.clone(),
            place,
            placed: None,
            is_current: true,
            is_converted: false,
        };
        let mut replaced = self.table.series.insert(key.clone(), entry);
        let redefined = replaced.as_mut().filter(|old| old.definition != *definition);
        self.converted.push(redefined.and_then(Entry::convert).or_else(|| self.splitting.clone()));
        self.gone.extend(replaced);
        let (definition, labels) = (definition.clone(), labels.to_vec());
        let baseline = self.table.baselines.remove(&key);
        self.come.push((key, Newcomer { definition, labels, place, baseline }));
    }

    /// Publishes the values, and returns an error for each series that was left out.
    pub(super) fn finish(self, unread: Unread) -> Vec<Error> {
        let Update { table, values, come, converted, mut gone, mut errors, .. } = self;
        gone.extend(table.series.extract_if(|_, entry| !entry.is_current).map(|(_, entry)| entry));
        table.page.set(values);
        table.baselines = HashMap::new();
        let has_changed = !(gone.is_empty() && come.is_empty());
        if has_changed && let Some(registry) = table.registry.upgrade() {
            let (keys, newcomers): (Vec<_>, Vec<_>) = come.into_iter().unzip();
            let (mut ended, mut removed) = (Vec::new(), Vec::new());
            for entry in &mut gone {
                let Some(placed) = entry.placed.take() else { continue };
                let may_stay =
                    unread == Unread::Show && !entry.is_converted && !placed.is_evicted();
                match may_stay && placed.foreign().freeze_if_unread() {
                    true => ended.push(placed),
                    false => removed.push(placed),
                }
            }
            if !ended.is_empty() {
                registry.end_foreign(&ended);
            }
            let is_new = |at: usize| converted[at].as_ref().is_none_or(|old| !old.was_read());
            let results =
                registry.replace_foreign(&table.page, is_new, (removed, newcomers), || (), &[]);
            for (key, result) in keys.into_iter().zip(results) {
                match (result, table.series.get_mut(&key)) {
                    (Ok(placed), Some(entry)) => entry.placed = Some(placed),
                    (result, _) => {
                        errors.extend(result.err());
                        gone.extend(table.series.remove(&key));
                    }
                }
            }
        }
        // Not earlier: a snapshot could have shown a new series' value for the old series.
        gone.into_iter().for_each(|entry| table.free(entry.place));
        errors
    }
}

/// Stores `value` in a free place of `all`, and returns that place.
fn store<T>(free: &mut Vec<usize>, all: &mut Vec<T>, value: T) -> usize {
    let Some(at) = free.pop() else {
        all.push(value);
        return all.len() - 1;
    };
    all[at] = value;
    at
}
