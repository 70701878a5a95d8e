//! The cumulative counts of a histogram while a log is loaded.
//!
//! They are needed only where a block or a segment begins. Adding each row to them would cost a cache miss per bucket, so the
//! encoded gains are collected and added up together.

use super::codec::{Input, put_gain};
use tachometer_engine::Precision;
use tachometer_engine::columns::{Gain, most_ordinals};

/// Gains are added up once they take this many bytes more than twice their last sum.
const PENDING_BYTES: usize = 2 << 10;

/// Decodes a gain that the decoder has validated.
#[inline]
pub(super) fn decode(bytes: &[u8], gain: &mut Gain) {
    gain.buckets.resize(Input(bytes).count().unwrap_or_default(), (0, 0));
    let mut buckets = gain.buckets.iter_mut();
    let sum = Input(bytes).gain(u32::MAX, |ordinal, count| {
        buckets.next().into_iter().for_each(|bucket| *bucket = (ordinal, count));
    });
    gain.sum = sum.unwrap_or_default();
}

/// Returns what `later` has more than `earlier`, or `None` if it has less in any bucket.
pub(super) fn difference(later: &Gain, earlier: &Gain) -> Option<Gain> {
    let mut before = earlier.buckets.iter().peekable();
    let mut buckets = Vec::with_capacity(later.buckets.len());
    for &(ordinal, count) in &later.buckets {
        match before.next_if(|then| then.0 <= ordinal) {
            Some(then) if then.0 < ordinal || then.1 > count => return None,
            Some(then) if then.1 == count => {}
            Some(then) => buckets.push((ordinal, count - then.1)),
            None => buckets.push((ordinal, count)),
        }
    }
    let sum = later.sum.wrapping_sub(earlier.sum);
    before.next().is_none().then_some(Gain { buckets, sum })
}

#[derive(Clone, Debug, Default)]
pub(super) struct Total {
    /// Validated gains, one after the other.
    gains: Vec<u8>,
    /// The length of the first one.
    first: usize,
}

impl Total {
    /// Whether it consists of exactly this encoded gain.
    pub(super) fn is(&self, gain: &[u8]) -> bool {
        self.gains == gain
    }

    /// Replaces it by an encoded gain.
    pub(super) fn set(&mut self, gain: &[u8]) {
        self.gains.clear();
        self.gains.extend_from_slice(gain);
        self.first = gain.len();
    }

    /// Adds an encoded gain.
    #[inline]
    pub(super) fn add(&mut self, gain: &[u8], adder: &mut Adder) {
        if self.gains.len() > 2 * self.first + PENDING_BYTES {
            let total = self.get(adder);
            self.gains.clear();
            put_gain(&mut self.gains, &total.buckets, total.sum);
            self.first = self.gains.len();
        }
        self.gains.extend_from_slice(gain);
    }

    /// Loads the place where the next gain goes. The result means nothing.
    pub(super) fn touch(&self) -> u64 {
        self.gains.last().copied().unwrap_or_default().into()
    }

    pub(super) fn get(&self, Adder(counts): &mut Adder) -> Gain {
        let (mut input, mut total) = (Input(&self.gains), Gain::default());
        let (mut lowest, mut end) = (usize::MAX, 0);
        let counts = &mut counts[..];
        while !input.0.is_empty() {
            let mut ordinals = Input(input.0);
            if let (Ok(1..), Ok(first)) = (ordinals.number(), ordinals.number()) {
                lowest = lowest.min(first as usize);
            }
            let mut last = 0;
            let sum = input.gain(counts.len() as u32, |ordinal, count| {
                last = ordinal as usize;
                counts[last] = counts[last].wrapping_add(count);
            });
            let Ok(sum) = sum else { break };
            (total.sum, end) = (total.sum.wrapping_add(sum), end.max(last + 1));
        }
        let buckets = (lowest..end).map(|at| (at as u32, std::mem::take(&mut counts[at])));
        total.buckets.reserve(end.saturating_sub(lowest).min(self.gains.len() / 2));
        total.buckets.extend(buckets.filter(|bucket| bucket.1 > 0));
        total
    }
}

/// Scratch space to add up gains: a count of zero for each ordinal.
#[derive(Debug)]
pub(super) struct Adder(Vec<u64>);

impl Default for Adder {
    fn default() -> Adder {
        Adder(vec![0; most_ordinals(Precision::Three)])
    }
}
