//! The key of an external series within its table.

/// Identifies a series within its table, from one update to the next.
#[derive(Clone, Copy, Debug)]
pub struct SeriesKey<'a> {
    /// The name of its metric.
    pub name: &'a str,
    /// The suffix of a component series of a histogram or summary, such as `_sum`.
    pub suffix: &'static str,
    /// Its labels, always in the same order.
    pub labels: &'a [(String, String)],
    /// The upper bound of a bucket, or the quantile (from 0 to 1) of a summary's series.
    pub bound: Option<f64>,
}

impl<'a> SeriesKey<'a> {
    /// Returns the key of a series that is not part of a histogram or summary.
    #[inline]
    pub const fn new(name: &'a str, labels: &'a [(String, String)]) -> Self {
        SeriesKey { name, suffix: "", labels, bound: None }
    }

    /// Replaces the contents of `bytes` with an encoding of this key, for use as a map key.
    #[inline]
    pub(super) fn encode_into(&self, bytes: &mut Vec<u8>) {
        // Neither separator occurs in UTF-8.
        const TEXT_SEPARATOR: u8 = 0xff;
        const BOUND_SEPARATOR: u8 = 0xfe;
        bytes.clear();
        bytes.extend(self.name.as_bytes());
        bytes.extend(self.suffix.as_bytes());
        for text in self.labels.iter().flat_map(|(name, value)| [name, value]) {
            bytes.push(TEXT_SEPARATOR);
            bytes.extend(text.as_bytes());
        }
        if let Some(bound) = self.bound {
            bytes.push(BOUND_SEPARATOR);
            bytes.extend(bound.to_bits().to_le_bytes());
        }
    }
}
