//! Times scrapes, with the series updated before each one.
//!
//! The updates are not timed, because the recording columns cover them. Everything that a crate
//! then does to render the new values is timed.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bench_workloads::scrape::Change;
use tacho_bench::allocated;

use super::measure::Sample;
use super::workload::{LABEL_PAIRS, LATENCIES, Page, VALUES_PER_HISTOGRAM, latencies_ns};
use super::{Format, Rival, Scrape, messages, processor};

/// The number of untimed scrapes before a lap, which size a crate's buffers and fill its caches.
const WARM_UP_PAGES: usize = 3;

/// A rival's scrape, and the total that it must report.
pub struct Scraper {
    scrape: Scrape,
    page: Page,
    format: Option<Format>,
    change: Change,
    pages: usize,
    /// The sum of all counters, or the number of values in all histograms.
    total: u64,
}

impl Scraper {
    /// Creates and fills the series. Returns `None` if the rival does not support this scrape.
    pub fn new(
        rival: &dyn Rival,
        page: Page,
        format: Option<Format>,
        change: Change,
    ) -> Option<Self> {
        let scrape = match (page, format) {
            (Page::Counters, None) => rival.scrape_counters(),
            (Page::Histograms, None) => rival.scrape_histograms(),
            (Page::Counters, Some(format)) => rival.encode_counters(format),
            (Page::Histograms, Some(format)) => rival.encode_histograms(format),
        }?;
        let mut scraper = Self { scrape, page, format, change, pages: 0, total: 0 };
        for series in 0..page.series() {
            match page {
                // Use values of one to eight digits.
                Page::Counters => {
                    let value = 1 + series as u64 * 7_919 % 10_u64.pow(1 + series as u32 % 8);
                    scraper.add(series, value);
                }
                Page::Histograms => (0..VALUES_PER_HISTOGRAM).for_each(|_| scraper.record(series)),
            }
        }
        Some(scraper)
    }

    /// Times `pages` scrapes.
    pub fn time(&mut self, pages: usize) -> Sample {
        for _ in 0..WARM_UP_PAGES {
            self.update();
            (self.scrape.render)(&mut |bytes| _ = black_box(bytes));
        }
        let (mut elapsed, mut allocations, mut preemptions) = (Duration::ZERO, 0, 0);
        for _ in 0..pages {
            self.update();
            let before = (allocated(), processor::preemptions());
            let started = Instant::now();
            (self.scrape.render)(&mut |bytes| _ = black_box(bytes));
            elapsed += started.elapsed();
            allocations += allocated() - before.0;
            preemptions += processor::preemptions() - before.1;
        }
        Sample {
            ns: vec![elapsed.as_nanos() as f64 / pages as f64],
            allocations: allocations as f64 / pages as f64,
            preemptions,
        }
    }

    /// Updates the series once more, and panics unless the next scrape has every update so far.
    pub fn check(&mut self) {
        self.update();
        let (page, format, total) = (self.page, self.format, self.total);
        (self.scrape.render)(&mut |bytes| messages::check(page, format, bytes, total));
    }

    fn update(&mut self) {
        self.pages += 1;
        for series in self.change.indices(self.page.series(), self.pages) {
            match self.page {
                Page::Counters => self.add(series, 1),
                Page::Histograms => self.record(series),
            }
        }
    }

    fn add(&mut self, series: usize, value: u64) {
        (self.scrape.update)(series / LABEL_PAIRS, series % LABEL_PAIRS, value);
        self.total += value;
    }

    fn record(&mut self, series: usize) {
        let ns = latencies_ns()[self.total as usize % LATENCIES];
        (self.scrape.update)(series / LABEL_PAIRS, series % LABEL_PAIRS, ns);
        self.total += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tachometer::Tachometer;

    #[test]
    fn every_timed_page_follows_an_update() {
        for (change, per_page) in [(Change::All, 1_000), (Change::OnePercent, 10)] {
            let mut scraper = Scraper::new(&Tachometer, Page::Histograms, None, change).unwrap();
            scraper.time(2);
            scraper.check();
            assert_eq!(scraper.total, 64_000 + (WARM_UP_PAGES as u64 + 3) * per_page);
        }
    }

    #[test]
    #[should_panic(expected = "the sum of their values")]
    fn a_stale_page_is_refused() {
        let mut scraper =
            Scraper::new(&Tachometer, Page::Counters, None, Change::OnePercent).unwrap();
        let mut cached = Vec::new();
        (scraper.scrape.render)(&mut |bytes| cached = bytes.to_vec());
        scraper.scrape.render = Box::new(move |deliver| deliver(&cached));
        scraper.check();
    }
}
