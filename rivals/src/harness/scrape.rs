//! Times scrapes, with the series updated before each one.
//!
//! The updates are not timed, because the recording workloads measure them. Everything that a crate
//! then does to render the new values is timed.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bench_workloads::scrape::ChangedShare;
use tacho_bench::allocation_count;

use super::measure::Sample;
use super::workload::{LABEL_PAIRS, LATENCIES, ScrapeKind, VALUES_PER_HISTOGRAM, latencies_ns};
use super::{Bounds, Format, Rival, Scrape, messages, processor};

/// The number of untimed scrapes before the timed ones. They grow a crate's buffers and fill its
/// caches.
const WARM_UP_SCRAPES: usize = 3;

/// The scrape workload of a measured crate, and the total that each scrape must report.
pub struct Scraper {
    scrape: Scrape,
    scrape_kind: ScrapeKind,
    /// `None` means Prometheus text.
    format: Option<Format>,
    bounds: Bounds,
    /// The share of the series that change between scrapes.
    change: ChangedShare,
    /// The number of update rounds so far, which selects the series that change next.
    update_rounds: usize,
    /// The sum of all counters, or the number of values in all histograms.
    expected_total: u64,
}

impl Scraper {
    /// Creates and fills the series. Returns `None` if the rival does not support this scrape.
    pub fn new(
        rival: &dyn Rival,
        scrape_kind: ScrapeKind,
        format: Option<Format>,
        change: ChangedShare,
    ) -> Option<Self> {
        let scrape = match (scrape_kind, format) {
            (ScrapeKind::Counters, None) => rival.scrape_counters(),
            (ScrapeKind::Histograms, None) => rival.scrape_histograms(),
            (ScrapeKind::Counters, Some(format)) => rival.scrape_counters_as(format),
            (ScrapeKind::Histograms, Some(format)) => rival.scrape_histograms_as(format),
        }?;
        let bounds = rival.scraped_bounds();
        let mut scraper = Self {
            scrape,
            scrape_kind,
            format,
            bounds,
            change,
            update_rounds: 0,
            expected_total: 0,
        };
        for series in 0..scrape_kind.series() {
            match scrape_kind {
                // Use values of one to eight digits. Multiplying by a prime scatters them.
                ScrapeKind::Counters => {
                    let value = 1 + series as u64 * 7_919 % 10_u64.pow(1 + series as u32 % 8);
                    scraper.add(series, value);
                }
                ScrapeKind::Histograms => {
                    for _ in 0..VALUES_PER_HISTOGRAM {
                        scraper.record(series);
                    }
                }
            }
        }
        Some(scraper)
    }

    /// Times `scrapes` scrapes.
    pub fn time(&mut self, scrapes: usize) -> Sample {
        for _ in 0..WARM_UP_SCRAPES {
            self.update();
            (self.scrape.render)(&mut |bytes| _ = black_box(bytes));
        }
        let (mut elapsed, mut allocations, mut preemptions) = (Duration::ZERO, 0, 0);
        for _ in 0..scrapes {
            self.update();
            let allocations_before = allocation_count();
            let preemptions_before = processor::preemptions();
            let started = Instant::now();
            (self.scrape.render)(&mut |bytes| _ = black_box(bytes));
            elapsed += started.elapsed();
            allocations += allocation_count() - allocations_before;
            preemptions += processor::preemptions() - preemptions_before;
        }
        Sample {
            ns: vec![elapsed.as_nanos() as f64 / scrapes as f64],
            allocations: allocations as f64 / scrapes as f64,
            preemptions,
        }
    }

    /// Updates the series once more, and panics unless the next scrape has every update so far,
    /// and the right buckets.
    pub fn check(&mut self) {
        self.update();
        let (scrape_kind, format, expected_total) =
            (self.scrape_kind, self.format, self.expected_total);
        (self.scrape.render)(&mut |bytes| {
            messages::check(scrape_kind, format, bytes, expected_total);
            if scrape_kind == ScrapeKind::Histograms {
                messages::check_buckets(format, bytes, &self.bounds);
            }
        });
    }

    fn update(&mut self) {
        self.update_rounds += 1;
        for series in self.change.indices(self.scrape_kind.series(), self.update_rounds) {
            match self.scrape_kind {
                ScrapeKind::Counters => self.add(series, 1),
                ScrapeKind::Histograms => self.record(series),
            }
        }
    }

    /// Adds `value` to a counter.
    fn add(&mut self, series: usize, value: u64) {
        (self.scrape.update)(series / LABEL_PAIRS, series % LABEL_PAIRS, value);
        self.expected_total += value;
    }

    /// Records the next latency in a histogram.
    fn record(&mut self, series: usize) {
        let ns = latencies_ns()[self.expected_total as usize % LATENCIES];
        (self.scrape.update)(series / LABEL_PAIRS, series % LABEL_PAIRS, ns);
        self.expected_total += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::workload::bounds_seconds;
    use crate::tachometer::{DefaultBuckets, Tachometer};

    #[test]
    fn every_timed_scrape_follows_an_update() {
        for (change, per_scrape) in [(ChangedShare::All, 1_000), (ChangedShare::OnePercent, 10)] {
            let mut scraper =
                Scraper::new(&Tachometer, ScrapeKind::Histograms, None, change).unwrap();
            scraper.time(2);
            scraper.check();
            // The 1,000 histograms start with 64 values each. Updates then precede the warm-up
            // scrapes, the two timed scrapes and the check.
            assert_eq!(scraper.expected_total, 64_000 + (WARM_UP_SCRAPES as u64 + 3) * per_scrape);
        }
    }

    #[test]
    fn other_buckets_fail_the_check() {
        let passes = |rival: &dyn Rival, format, bounds| {
            let kind = ScrapeKind::Histograms;
            let mut scraper = Scraper::new(rival, kind, format, ChangedShare::OnePercent).unwrap();
            scraper.bounds = bounds;
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| scraper.check())).is_ok()
        };
        let bounds = |factor| Bounds::Explicit(bounds_seconds().map(|s| s * factor).to_vec());
        for format in [None, Some(Format::Protobuf), Some(Format::Otlp)] {
            assert!(passes(&Tachometer, format, bounds(1.0)));
            assert!(!passes(&Tachometer, format, bounds(2.0)));
            assert!(!passes(&DefaultBuckets, format, bounds(1.0)));
            assert_eq!(passes(&Tachometer, format, Bounds::Exponential), format.is_none());
        }
    }

    #[test]
    #[should_panic(expected = "the sum of their values")]
    fn a_stale_response_fails_the_check() {
        let mut scraper =
            Scraper::new(&Tachometer, ScrapeKind::Counters, None, ChangedShare::OnePercent)
                .unwrap();
        let mut cached = Vec::new();
        (scraper.scrape.render)(&mut |bytes| cached = bytes.to_vec());
        scraper.scrape.render = Box::new(move |on_response| on_response(&cached));
        scraper.check();
    }
}
