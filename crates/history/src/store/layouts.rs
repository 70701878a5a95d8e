//! Adopts a new layout: finds its series in the store, admits new ones, and marks those that went or began anew.

use crate::column::Origin;
use crate::store::series::{Current, Key, Series};
use crate::store::{REFUSED, Store};
use std::collections::HashSet;
use std::sync::Arc;
use tachometer_engine::Kind;
use tachometer_engine::inside::{Identity, Layout};

impl Store {
    /// Which series of ours the series of a layout are.
    pub(crate) fn find(&self, layout: &Layout) -> Vec<Option<u32>> {
        let keys = layout.families.iter().flat_map(|family| {
            family.series.iter().map(|series| Key {
                definition: family.definition.clone(),
                labels: series.labels.clone(),
            })
        });
        keys.map(|key| self.by_key.get(&key).copied()).collect()
    }

    /// Whether a series of a new layout begins anew although a coarser tier has not shown it to the end.
    pub(crate) fn begins_anew(&self, layout: &Layout, found: &[Option<u32>]) -> bool {
        let coarser = self.tiers.get(1..).unwrap_or_default();
        let shown = coarser.iter().map(|tier| tier.shown).min().unwrap_or(u64::MAX);
        layout.series().zip(found).any(|((_, series), found)| {
            let known = found.and_then(|id| self.series[id as usize].as_ref());
            known.is_some_and(|known| {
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
        let before = std::mem::take(&mut self.scalars)
            .into_iter()
            .chain(std::mem::take(&mut self.histograms));
        let before: Vec<u32> = before.filter(|id| *id != REFUSED).collect();
        for &id in &before {
            if let Some(series) = &mut self.series[id as usize] {
                (series.live, series.column) = (false, None);
            }
        }
        let in_whole_units = self.histograms_in_whole_units(&before);
        let (mut scalars, mut histograms) =
            (vec![REFUSED; layout.scalars], vec![REFUSED; layout.histograms]);
        let mut counters = Vec::new();
        let mut floats = vec![false; layout.scalars];
        let last = self.counts.generations - 1;
        let all = layout
            .families
            .iter()
            .flat_map(|family| family.series.iter().map(move |s| (family, s)));
        for ((family, one), found) in all.zip(found) {
            let id = found.unwrap_or_else(|| {
                let key = Key { definition: family.definition.clone(), labels: one.labels.clone() };
                // A histogram's first duration changes its unit, and so its key. What it had before is under the old key.
                let was_counted = in_whole_units.contains(&one.identity());
                self.admit(key, one.identity(), if was_counted { Origin::Unknown } else { origin })
            });
            let histogram = family.definition.kind == Kind::Histogram;
            let list = if histogram { &mut histograms } else { &mut scalars };
            list[one.value] = id;
            if !histogram {
                floats[one.value] = family.definition.kind.is_gauge();
            }
            if family.definition.kind == Kind::Counter {
                counters.push(one.value as u32);
            }
            let Some(series) = self.series.get_mut(id as usize).and_then(Option::as_mut) else {
                continue;
            };
            if series.identity == Identity::NOBODY {
                // A log knows it, and the program may say more of it by now.
                series.key.definition = family.definition.clone();
                series.restart(self.anew);
            } else if found.is_some() && (series.seen != last || series.identity != one.identity())
            {
                series.restart(Origin::New);
            }
            series.identity = one.identity();
            (series.live, series.column) = (true, Some(one.value as u32));
        }
        let gone = |id: &u32| self.series[*id as usize].as_ref().is_some_and(|series| !series.live);
        let gone: Vec<u32> = before.into_iter().filter(gone).collect();
        // What has come back no longer leaves: before this, all tiers have shown what it was.
        self.leaving
            .retain(|&id| self.series[id as usize].as_ref().is_some_and(|series| !series.live));
        self.leaving.extend(gone);
        let shown = |id: &u32| match self.series.get(*id as usize).and_then(Option::as_ref) {
            Some(Series { current: Current::Scalar(value), .. }) => *value,
            _ => 0,
        };
        self.values = scalars.iter().map(shown).collect();
        self.distributions = Vec::new();
        (self.counters, self.floats) = (counters, floats);
        (self.scalars, self.histograms, self.layout) = (scalars, histograms, layout.clone());
    }

    /// The histograms among `ids` that have values and whose unit could become a finer one.
    fn histograms_in_whole_units(&self, ids: &[u32]) -> HashSet<Identity> {
        let all = ids.iter().filter_map(|&id| self.series[id as usize].as_ref());
        let is_whole = |series: &&Series| match &series.current {
            Current::Histogram(last) => !last.is_empty() && last.unit().divisor() == 1,
            Current::Scalar(_) => false,
        };
        all.filter(is_whole).map(|series| series.identity).collect()
    }

    /// A place for a new series.
    pub(crate) fn admit(&mut self, key: Key, identity: Identity, origin: Origin) -> u32 {
        let cost = Series::cost(&key, self.tiers.len());
        // Names and labels may take half of the bytes; the other half is for rows.
        if self.fixed + cost > self.max_bytes / 2 {
            self.counts.refused += 1;
            return REFUSED;
        }
        self.fixed += cost;
        let id = self.free.pop().unwrap_or_else(|| {
            if self.series.len() == self.series.capacity() {
                // As `Series::cost` has it.
                self.series.reserve_exact(1 + self.series.len() / 8);
            }
            self.series.push(None);
            (self.series.len() - 1) as u32
        });
        self.by_key.insert(key.clone(), id);
        self.series[id as usize] = Some(Series::new((id, key), identity, origin, self.tiers.len()));
        id
    }
}
