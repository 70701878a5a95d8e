//! Buckets that divide each power of two into `STEPS` equal parts.

pub(super) struct Buckets<const STEPS: usize>;

impl<const STEPS: usize> Buckets<STEPS> {
    #[inline(always)]
    pub const fn of(value: u64) -> usize {
        let shift = (value | STEPS as u64).ilog2() - STEPS.ilog2();
        STEPS * shift as usize + (value >> shift) as usize
    }

    pub fn least_value(bucket: usize) -> u64 {
        let shift = (bucket / STEPS).saturating_sub(1);
        ((bucket - STEPS * shift) as u64) << shift
    }

    pub fn middle(bucket: usize) -> u64 {
        Self::least_value(bucket).midpoint(Self::least_value(bucket + 1))
    }
}
