//! The operations that only a [`FamilyOf`](crate::FamilyOf) needs.

use super::format::{may_add_series, with_texts};
use super::key::Packed;
use super::{DynamicFamily, Format, Purpose};
use crate::limits::{LARGE_FAMILY_SERIES, MAX_LABEL_VALUE_BYTES};
use crate::options::Encoding;
use crate::registry::series::Series;
use crate::registry::series_labels::SeriesLabels;
use crate::registry::{SlotGuard, Tables};
use tachometer_kernel::record::Access;

impl DynamicFamily {
    /// Returns the series of `values` if it exists, without marking it as used. Like
    /// [`Self::remove_formatted`], it also finds a series by its texts.
    #[inline]
    pub(crate) fn peek(
        &self,
        hash: u64,
        values: &[Packed<'_>],
        format: Format<'_>,
    ) -> Option<SlotGuard> {
        if let Some(member) = self.get(&Access::enter(), hash, values) {
            return member.registration.upgrade().map(SlotGuard::new);
        }
        // A thread that is inside the engine can neither allocate the texts nor take the lock.
        with_texts(format.filter(|_| self.has_digests() && may_add_series())?, |texts| {
            self.scope.registry()?.with_tables(|tables| self.series_with(tables, texts)?.acquire())
        })
    }

    /// Returns the series whose own labels have the values `texts`.
    #[inline]
    fn series_with<'t>(&self, tables: &'t mut Tables, texts: &[String]) -> Option<&'t Series> {
        // The name of a family that has ended can belong to a metric of another kind.
        if self.has_ended() {
            return None;
        }
        // The interner would store a text that no series can have.
        if texts.iter().any(|text| text.len() > MAX_LABEL_VALUE_BYTES) {
            return None;
        }
        let own_labels = tables.interner.intern_pairs(&self.own_labels(texts));
        let labels = SeriesLabels::new(&self.constant_labels, &own_labels);
        tables.families.get(self.name())?.live_series(labels)
    }

    /// Like [`Self::remove`], but also finds a series that only other values with the same texts
    /// have used. `format` returns those texts.
    #[inline]
    pub(crate) fn remove_formatted(&self, values: &[Packed<'_>], format: Format<'_>) -> bool {
        if self.remove(values) {
            return true;
        }
        let Some(format) = format.filter(|_| self.has_digests()) else { return false };
        let Some(registry) = self.scope.registry() else { return false };
        let texts = format();
        registry.unregister_with(|tables, removed| {
            let Some(series) = self.series_with(tables, &texts) else { return false };
            let mut members = self.lock();
            let Some(position) = members.position_of(series) else { return false };
            let entry = self.take_at(&mut members, position);
            drop(members);
            entry.end(tables, removed);
            true
        })
    }

    /// Creates a series for every combination of values, if all labels are enums or booleans. Does
    /// nothing if the series would expire, or exceed the family's limit. Without a limit of its own,
    /// the family must also stay small, because few of very many combinations tend to be used.
    pub(crate) fn create_all_members(&self) {
        let mut sizes = Vec::new();
        for encoding in self.config.encodings {
            let Encoding::OneOf(texts, _) = encoding else { return };
            sizes.push(texts.len());
        }
        let count = sizes.iter().copied().fold(1, usize::saturating_mul);
        let is_large = self.chosen_limit().is_none() && count >= LARGE_FAMILY_SERIES;
        if is_large || count > self.limit() || self.config.expire_after.is_some() {
            return;
        }
        for combination in 0..count {
            let (mut values, mut rest) = (Vec::new(), combination);
            for size in &sizes {
                values.push(Packed::number((rest % size) as u64));
                rest /= size;
            }
            if self.are_valid(&values) {
                self.get_or_insert(&values, &[], Purpose::Update, /* may_create */ true);
            }
        }
    }
}
