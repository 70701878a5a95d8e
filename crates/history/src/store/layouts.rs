//! Adopts a new layout: finds its series in the store, admits new ones, and marks those that ended or restarted.

use crate::column::Origin;
use crate::store::admission::Eviction;
use crate::store::series::{Current, Key, Series};
use crate::store::{REFUSED, Store};
use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::inside::{Identity, Layout, SeriesLayout};
use tachometer_engine::{Definition, Kind};

/// The series of a layout, with their shared definitions.
fn entries(layout: &Layout) -> impl Iterator<Item = (&Arc<Definition>, &SeriesLayout)> {
    let families = layout.families.iter();
    families.flat_map(|family| family.series.iter().map(move |one| (&family.definition, one)))
}

fn key(definition: &Arc<Definition>, series: &SeriesLayout) -> Key {
    Key { definition: definition.clone(), labels: series.labels.clone() }
}

impl Store {
    /// Returns the ID of each series of a layout: `None` if it is unknown, and [`REFUSED`] if it was refused before.
    pub(crate) fn find(&self, layout: &Layout) -> Vec<Option<u32>> {
        // Both layouts are sorted and mostly equal, so walking them together avoids most hashing.
        let mut previous = entries(&self.layout).zip(&self.ids).peekable();
        let find = |(definition, series): (&Arc<Definition>, &SeriesLayout)| {
            while let Some(&((had, old), &id)) = previous.peek() {
                let is_shared = Arc::ptr_eq(had, definition);
                let names =
                    if is_shared { Ordering::Equal } else { had.name.cmp(&definition.name) };
                let order = names.then_with(|| old.labels.cmp(&series.labels));
                if order.is_gt() {
                    break;
                }
                previous.next();
                if order.is_eq() {
                    let is_same = match id {
                        REFUSED => old.identity() == series.identity(),
                        _ => is_shared,
                    };
                    if is_same {
                        return Some(id);
                    }
                    break;
                }
            }
            self.by_key.get(&key(definition, series)).copied()
        };
        entries(layout).map(find).collect()
    }

    /// Whether a series of a new layout begins anew although a coarser tier has not shown it to the end.
    pub(crate) fn begins_anew(&self, layout: &Layout, found: &[Option<u32>]) -> bool {
        let coarser = self.tiers.get(1..).unwrap_or_default();
        let shown = coarser.iter().map(|tier| tier.shown).min().unwrap_or(u64::MAX);
        layout.series().zip(found).any(|((_, series), found)| {
            found.and_then(|id| self.get(id)).is_some_and(|known| {
                (!known.live || known.identity != series.identity()) && known.seen > shown
            })
        })
    }

    /// Tells all series what they showed in the last generation.
    pub(crate) fn tell(&mut self) {
        let Store { scalars, histograms, values, distributions, series, counts, .. } = self;
        let values = values.iter().map(|&value| Current::Scalar(value));
        let all = scalars.iter().zip(values);
        for (&id, current) in all.chain(histograms.iter().zip(distributions.iter().cloned())) {
            if let Some(series) = series.get_mut(id as usize).and_then(Option::as_mut) {
                (series.current, series.seen) = (current, counts.generations);
            }
        }
    }

    /// Takes over a new layout. The one before is still here, and keeps its identities apart from the new ones.
    pub(crate) fn adopt(&mut self, layout: &Arc<Layout>, found: Vec<Option<u32>>, origin: Origin) {
        self.hand_out_all();
        let mut before = std::mem::take(&mut self.ids);
        before.retain(|id| *id != REFUSED);
        for &id in &before {
            if let Some(series) = &mut self.series[id as usize] {
                (series.live, series.column) = (false, None);
            }
        }
        let in_whole_units = self.histograms_in_whole_units();
        self.ids = found.iter().map(|id| id.unwrap_or(REFUSED)).collect();
        for ((definition, one), id) in entries(layout).zip(&found) {
            if let Some(id) = id.filter(|id| *id != REFUSED) {
                self.resume(id, definition, one);
            }
        }
        // What has come back no longer leaves: before this, all tiers have shown what it was.
        let has_ended = |series: &[Option<Series>], id: u32| {
            series[id as usize].as_ref().is_some_and(|series| !series.live)
        };
        self.leaving.retain(|&id| has_ended(&self.series, id));
        before.retain(|&id| has_ended(&self.series, id));
        before.iter().for_each(|&id| self.set_owns_labels(id, true));
        self.leaving.extend(before);
        self.admission.has_ended = true;

        let (since, had_refused) = (self.last_unix, self.admission.refused > 0);
        let origin_of = |at: usize, one: &SeriesLayout| {
            // A histogram's first duration changes its unit, and so its key. What it had before is under the old key.
            let had_values = in_whole_units.get(&one.identity()).copied();
            let was_refused = found[at].is_some() || had_refused && one.created < since;
            if had_values.unwrap_or(was_refused) || !one.starts_at_zero() {
                Origin::Unknown
            } else {
                origin
            }
        };
        self.admit_all(layout, origin_of);
        let is_newly_refused = |(id, had): &(&u32, &Option<u32>)| **id == REFUSED && had.is_none();
        self.counts.refused += self.ids.iter().zip(&found).filter(is_newly_refused).count() as u64;
        #[cfg(feature = "promql")]
        if self.has_scrapes {
            Store::link_scrapes(&mut self.series, layout, &self.ids);
        }
        self.layout = layout.clone();
        self.assign_columns();
    }

    /// Makes a known series that of the layout again.
    fn resume(&mut self, id: u32, definition: &Arc<Definition>, one: &SeriesLayout) {
        let Some(series) = &mut self.series[id as usize] else { return };
        // What a scraped counter counted while it was absent is unknown.
        let is_unknown = !one.starts_at_zero() && definition.kind != Kind::Histogram;
        let origin = |origin| if is_unknown { Origin::Unknown } else { origin };
        if series.identity == Identity::NOBODY {
            // A log knows it, and the program may say more of it by now.
            series.key.definition = definition.clone();
            series.restart(origin(self.anew));
        } else if series.seen + 1 != self.counts.generations || series.identity != one.identity() {
            series.restart(origin(Origin::New));
        }
        if series.key.definition.buckets != definition.buckets {
            series.key.definition = definition.clone();
        }
        (series.identity, series.live) = (one.identity(), true);
        series.starts_at_zero = one.starts_at_zero();
        if series.key.labels.address() != one.labels.address() {
            self.by_key.remove(&series.key);
            series.key.labels = one.labels.clone();
            self.by_key.insert(series.key.clone(), id);
        }
        self.set_owns_labels(id, false);
    }

    /// Admits as many of the layout's other series as fit, beginning with those that rules read.
    fn admit_all(&mut self, layout: &Layout, origin_of: impl Fn(usize, &SeriesLayout) -> Origin) {
        let cost = Series::shared_cost(self.tiers.len());
        for is_read in [true, false] {
            let absent = entries(layout).enumerate().filter(|(at, _)| self.ids[*at] == REFUSED);
            let has_turn = |(_, (definition, one)): &(usize, (&Arc<Definition>, &SeriesLayout))| {
                (self.reach(definition, &one.labels) > 0) == is_read
            };
            let limit = self.series_limit(is_read);
            let waiting: Vec<_> = absent.filter(has_turn).take(limit / cost).collect();
            let eviction = if is_read { Eviction::Unread } else { Eviction::Ended };
            if !waiting.is_empty() {
                self.evict(limit.saturating_sub(waiting.len() * cost), eviction);
            }
            for (at, (definition, one)) in waiting {
                if self.fixed + cost > limit {
                    break;
                }
                let key = key(definition, one);
                self.ids[at] = match self.by_key.get(&key) {
                    // A rule has recorded a series with the same key.
                    Some(&id) => id,
                    None => self.insert(key, one.identity(), origin_of(at, one), false),
                };
                if let Some(series) = &mut self.series[self.ids[at] as usize] {
                    (series.live, series.starts_at_zero) = (true, one.starts_at_zero());
                }
            }
        }
    }

    /// Gives each admitted series of the layout its column. No rows may be staged, and each series must have its current value.
    pub(crate) fn assign_columns(&mut self) {
        let layout = self.layout.clone();
        let mut scalars = vec![REFUSED; layout.scalars];
        self.histograms = vec![REFUSED; layout.histograms];
        self.distributions = vec![Current::Scalar(0); layout.histograms];
        for ((definition, one), &id) in layout.series().zip(&self.ids) {
            if definition.kind != Kind::Histogram {
                scalars[one.value] = id;
            } else if let Some(Some(series)) = self.series.get_mut(id as usize) {
                series.column = Some(one.value as u32);
                self.histograms[one.value] = id;
                std::mem::swap(&mut self.distributions[one.value], &mut series.current);
            }
        }
        // Refused series have no column, so staged rows do not grow with them.
        for list in [&mut self.scalars, &mut self.sources, &mut self.counters] {
            list.clear();
        }
        self.values.clear();
        self.floats.clear();
        for (source, id) in scalars.into_iter().enumerate() {
            let Some(Some(series)) = self.series.get_mut(id as usize) else { continue };
            let column = self.scalars.len() as u32;
            series.column = Some(column);
            if series.key.definition.kind == Kind::Counter {
                self.counters.push(column);
            }
            self.scalars.push(id);
            self.sources.push(source as u32);
            self.floats.push(series.key.is_float());
            self.values.push(if let Current::Scalar(value) = series.current { value } else { 0 });
        }
        self.admission.refused = self.ids.iter().filter(|id| **id == REFUSED).count();
        let mut refused = layout.series().zip(&self.ids).filter(|(_, id)| **id == REFUSED);
        self.admission.refuses_rule_inputs = self.longest_reach().is_some()
            && refused.any(|((definition, one), _)| self.reach(definition, &one.labels) > 0);
    }

    /// The histograms of the last generation whose unit could become a finer one, and whether each has values.
    fn histograms_in_whole_units(&self) -> HashMap<Identity, bool, foldhash::fast::RandomState> {
        let all = self.histograms.iter().filter_map(|&id| self.get(id));
        let whole = |series: &Series| match &series.current {
            Current::Histogram(last) if last.unit().divisor() == 1 => {
                Some((series.identity, !last.is_empty()))
            }
            _ => None,
        };
        all.filter_map(whole).collect()
    }
}
