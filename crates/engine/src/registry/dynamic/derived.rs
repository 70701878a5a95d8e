//! The operations that only a [`FamilyOf`](crate::FamilyOf) needs.

use super::key::{Packed, are_short};
use super::{DynamicFamily, Member, Purpose};
use crate::options::Encoding;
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
