//! Times scrapes, with the series updated before each one.
//!
//! The updates are not timed, because the recording workloads measure them. Everything that a crate
//! then does to render the new values is timed.

use std::hint::black_box;

use bench_harness::{Place, Sample, Tables};

use super::input::{LABEL_PAIRS, LATENCIES, ScrapeKind, VALUES_PER_HISTOGRAM, latencies_ns};
use super::{Bounds, Format, Rival, Scrape, messages};

/// The number of untimed scrapes before the timed ones. They grow a crate's buffers and fill its
/// caches.
const WARM_UP_SCRAPES: u64 = 3;

/// `None` means Prometheus text.
const FORMATS: [(&str, Option<Format>); 4] = [
    ("text", None),
    ("OpenMetrics", Some(Format::OpenMetrics)),
    ("protobuf", Some(Format::Protobuf)),
    ("OTLP", Some(Format::Otlp)),
];

/// The share of the series that change between two scrapes, and the distance between two of those.
const CHANGES: [(&str, usize); 2] = [("all", 1), ("1 %", 100)];

const KINDS: [(&str, ScrapeKind); 2] =
    [("10,000 counters", ScrapeKind::Counters), ("1,000 histograms", ScrapeKind::Histograms)];

/// Times each scrape with all the rivals that support it, one after the other.
pub fn measure(tables: &mut Tables, rivals: &[&dyn Rival]) {
    for (share, stride) in CHANGES {
        for (series, kind) in KINDS {
            let table = &format!("Scrapes of {series}, {share} changed");
            for (name, format) in FORMATS {
                let column = &format!("{name}, {share} of {series}");
                for &rival in rivals {
                    let Some(mut scraper) = Scraper::new(rival, kind, format, stride) else {
                        continue;
                    };
                    let place = Place { table, row: rival.name(), column };
                    tables.time(place, |scrapes| scraper.time(scrapes));
                    scraper.check();
                }
            }
        }
    }
}

/// The scrape workload of a measured crate, and the total that each scrape must report.
struct Scraper {
    scrape: Scrape,
    scrape_kind: ScrapeKind,
    /// `None` means Prometheus text.
    format: Option<Format>,
    bounds: Bounds,
    /// The distance between two series that change before a scrape.
    stride: usize,
    /// The number of update rounds so far, which selects the series that change next.
    update_rounds: usize,
    /// The sum of all counters, or the number of values in all histograms.
    expected_total: u64,
}

impl Scraper {
    /// Creates and fills the series. Returns `None` if the rival does not support this scrape.
    fn new(
        rival: &dyn Rival,
        scrape_kind: ScrapeKind,
        format: Option<Format>,
        stride: usize,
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
            stride,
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
        scraper.time(WARM_UP_SCRAPES);
        Some(scraper)
    }

    /// Times `scrapes` scrapes.
    fn time(&mut self, scrapes: u64) -> Sample {
        let scrape = |_| {
            self.update();
            Sample::of(|| (self.scrape.render)(&mut |bytes| _ = black_box(bytes)))
        };
        (0..scrapes).map(scrape).sum()
    }

    /// Updates the series once more, and panics unless the next scrape has every update so far,
    /// and the right buckets.
    fn check(&mut self) {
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
        let first = self.update_rounds % self.stride;
        for series in (first..self.scrape_kind.series()).step_by(self.stride) {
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
    use crate::tachometer::{DefaultBuckets, Tachometer};
    use crate::workloads::input::bounds_seconds;

    #[test]
    fn every_timed_scrape_follows_an_update() {
        for (stride, per_scrape) in [(1, 1_000), (100, 10)] {
            let mut scraper =
                Scraper::new(&Tachometer, ScrapeKind::Histograms, None, stride).unwrap();
            scraper.time(2);
            scraper.check();
            // The 1,000 histograms start with 64 values each. Updates then precede the warm-up
            // scrapes, the two timed scrapes and the check.
            assert_eq!(scraper.expected_total, 64_000 + (WARM_UP_SCRAPES + 3) * per_scrape);
        }
    }

    #[test]
    fn other_buckets_fail_the_check() {
        let passes = |rival: &dyn Rival, format, bounds| {
            let kind = ScrapeKind::Histograms;
            let mut scraper = Scraper::new(rival, kind, format, 100).unwrap();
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
        let mut scraper = Scraper::new(&Tachometer, ScrapeKind::Counters, None, 100).unwrap();
        let mut cached = Vec::new();
        (scraper.scrape.render)(&mut |bytes| cached = bytes.to_vec());
        scraper.scrape.render = Box::new(move |on_response| on_response(&cached));
        scraper.check();
    }
}
