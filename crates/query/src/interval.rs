//! Estimates the interval at which a series is scraped or pushed, from the times of its samples.

use std::time::Duration;

/// Returns the usual time between samples at the ascending `times_ms`, or `None` without two distinct times.
pub fn estimate_ms(times_ms: impl IntoIterator<Item = i64>) -> Option<i64> {
    let mut times_ms = times_ms.into_iter();
    let mut last_ms = times_ms.next()?;
    let gaps = times_ms.map(|ms| ms.saturating_sub(std::mem::replace(&mut last_ms, ms)));
    usual_gap_ms(gaps.collect())
}

/// Like [`estimate_ms`], for a caller that has only the gaps between samples.
///
/// The result is their median, because a missed scrape makes a gap too long and an extra sample makes two too
/// short. Of two middle gaps it is the shorter, since missed scrapes are more common.
pub fn usual_gap_ms(mut gaps_ms: Vec<i64>) -> Option<i64> {
    // A duplicate of a sample is no scrape.
    gaps_ms.retain(|ms| *ms > 0);
    let middle = gaps_ms.len().checked_sub(1)? / 2;
    Some(*gaps_ms.select_nth_unstable(middle).1)
}

/// Rounds an estimate to the interval that was probably configured: to whole seconds, or to tenths of a
/// second if it is below one. The result is never zero.
pub fn round(estimate_ms: i64) -> Duration {
    let ms = u64::try_from(estimate_ms).unwrap_or(0);
    let unit_ms = if ms < 1_000 { 100 } else { 1_000 };
    Duration::from_millis(((ms + unit_ms / 2) / unit_ms).max(1) * unit_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_is_rounded_away() {
        let rounded_ms = |times: &[i64]| round(estimate_ms(times.to_vec()).unwrap()).as_millis();
        assert_eq!(rounded_ms(&[0, 15_002]), 15_000);
        assert_eq!(rounded_ms(&[0, 14_100, 30_000, 45_200, 59_900, 75_000]), 15_000);
        assert_eq!(rounded_ms(&[0, 997, 2_001, 2_995]), 1_000);
        assert_eq!(rounded_ms(&[0, 203, 399, 601]), 200);
        assert_eq!(rounded_ms(&[0, 3, 5]), 100);
    }

    #[test]
    fn a_missed_scrape_does_not_lengthen_it() {
        assert_eq!(estimate_ms([0, 15, 45]), Some(15));
        assert_eq!(estimate_ms([0, 30, 45]), Some(15));
        assert_eq!(estimate_ms([0, 15, 30, 600, 615]), Some(15));
    }

    #[test]
    fn a_duplicate_or_an_extra_sample_does_not_shorten_it() {
        assert_eq!(estimate_ms([0, 0, 15, 15, 30, 30]), Some(15));
        assert_eq!(estimate_ms([0, 15, 30, 31]), Some(15));
        assert_eq!(estimate_ms([0, 15, 20, 30, 45, 60]), Some(15));
    }

    #[test]
    fn it_needs_two_distinct_times() {
        assert_eq!(estimate_ms([]), None);
        assert_eq!(estimate_ms([5]), None);
        assert_eq!(estimate_ms([5, 5]), None);
        assert_eq!(estimate_ms([i64::MIN, i64::MAX]), Some(i64::MAX));
    }
}
