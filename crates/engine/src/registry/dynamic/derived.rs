//! The operations that only a [`FamilyOf`](crate::FamilyOf) needs.

use super::key::{Packed, are_short};
use super::{DynamicFamily, Member, Purpose};
use crate::options::Encoding;
use crate::registry::series_labels::SeriesLabels;
use tachometer_kernel::record::InUpdate;

impl DynamicFamily {
    /// Like [`Self::get_array`], for a number of values that is known only after inlining.
    #[inline(always)]
    pub(crate) fn get_inlined<'a>(
        &'a self,
        access: &'a impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<&'a Member> {
        if !are_short(values.iter().map(|value| value.as_text())) {
            return self.get(access, hash, values);
        }
        self.table.get(
            access,
            hash,
            #[inline(always)]
            |member| {
                if member.key.len() != values.len() {
                    return false;
                }
                for (value, field) in values.iter().zip(&*member.key) {
                    if !value.has_field(field) {
                        return false;
                    }
                }
                true
            },
        )
    }

    /// Like [`Self::remove`], but also finds a series that only other values with the same texts
    /// have used. `format` returns those texts.
    pub(crate) fn remove_formatted(
        &self,
        values: &[Packed<'_>],
        format: &dyn Fn() -> Vec<String>,
    ) -> bool {
        if self.remove(values) {
            return true;
        }
        let Some(registry) = self.scope.registry().filter(|_| self.has_digests()) else {
            return false;
        };
        let texts = format();
        registry.unregister_with(|tables, removed| {
            let own_labels = tables.interner.intern_pairs(&self.own_labels(&texts));
            let labels = SeriesLabels::new(&self.constant_labels, &own_labels);
            let metric = tables.families.get(self.name());
            let Some(series) = metric.and_then(|metric| metric.live_series(labels)) else {
                return false;
            };
            let mut members = self.lock();
            let Some(position) = members.position_of(series) else { return false };
            let entry = self.take_at(&mut members, position);
            drop(members);
            entry.end(tables, removed);
            true
        })
    }

    /// Creates a series for every combination of values, if all labels are enums or booleans. Does
    /// nothing if the series would exceed the family's limit, or expire.
    pub(crate) fn create_all_members(&self) {
        let mut sizes = Vec::new();
        for encoding in self.config.encodings {
            let Encoding::OneOf(texts, _) = encoding else { return };
            sizes.push(texts.len());
        }
        let count = sizes.iter().copied().fold(1, usize::saturating_mul);
        if count > self.config.limit || self.config.expire_after.is_some() {
            return;
        }
        for combination in 0..count {
            let (mut values, mut rest) = (Vec::new(), combination);
            for size in &sizes {
                values.push(Packed::number((rest % size) as u64));
                rest /= size;
            }
            if self.are_valid(&values) {
                self.get_or_insert(&values, &[], Purpose::Update);
            }
        }
    }
}
