//! The smallest and the largest value of a histogram.

/// The smallest and the largest of some values. If both fields are zero, there are no values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extremes {
    /// The largest value.
    pub max: u64,
    /// The bitwise complement of the smallest value, so that zeroed memory means "no values".
    pub not_min: u64,
}

impl Extremes {
    /// The extremes of values from `min` to `max`.
    #[inline]
    pub const fn new(min: u64, max: u64) -> Extremes {
        Extremes { max, not_min: !min }
    }

    /// Extends the range to include `other`.
    #[inline]
    pub fn widen(&mut self, other: Extremes) {
        self.max = self.max.max(other.max);
        self.not_min = self.not_min.max(other.not_min);
    }

    /// Whether there are no values.
    #[inline]
    pub fn is_empty(self) -> bool {
        self == Extremes::default()
    }
}
