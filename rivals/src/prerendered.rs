//! A lower bound for the time of a scrape: everything except the numbers is rendered in advance.
//!
//! The values are read with relaxed loads, as in the measured crates.

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::harness::workload::{
    self, BOUNDS_NS, BUCKETS, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_PAIRS, label_pair,
    label_pairs,
};
use crate::harness::{Rival, Scrape};

/// Copies pre-rendered prefixes and formats the numbers with `itoa`.
pub struct Prerendered;

impl Rival for Prerendered {
    fn name(&self) -> &'static str {
        "limit: pre-rendered + itoa"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["itoa"]
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        // Each counter, with the text that precedes its value.
        let mut lines: Vec<(String, AtomicU64)> = Vec::new();
        for family in 0..COUNTER_FAMILIES {
            let name = workload::counter_family_name(family);
            let mut heading = heading(&name, "counter");
            for (rpc, peer) in label_pairs() {
                // Only the family's first series gets the heading.
                let heading = std::mem::take(&mut heading);
                let prefix = format!("{heading}{name}_total{{rpc=\"{rpc}\",peer=\"{peer}\"}} ");
                lines.push((prefix, AtomicU64::new(0)));
            }
        }
        let lines: Rc<[_]> = lines.into();
        let (to_update, mut body) = (lines.clone(), Vec::new());
        Some(Scrape {
            update: Box::new(move |family, pair, value| {
                to_update[family * LABEL_PAIRS + pair].1.fetch_add(value, Relaxed);
            }),
            render: Box::new(move |on_response| {
                body.clear();
                for (prefix, value) in &*lines {
                    append(&mut body, prefix, value.load(Relaxed));
                }
                on_response(&body);
            }),
        })
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let mut histograms = Vec::new();
        for family in 0..HISTOGRAM_FAMILIES {
            let name = format!("{}_seconds", workload::histogram_family_name(family));
            let mut heading = heading(&name, "histogram");
            for pair in 0..LABEL_PAIRS {
                // Only the family's first series gets the heading.
                let heading = std::mem::take(&mut heading);
                histograms.push(PrerenderedHistogram::new(&heading, &name, pair));
            }
        }
        let histograms: Rc<[_]> = histograms.into();
        let (to_update, mut body) = (histograms.clone(), Vec::new());
        Some(Scrape {
            update: Box::new(move |family, pair, ns| {
                to_update[family * LABEL_PAIRS + pair].record(ns)
            }),
            render: Box::new(move |on_response| {
                body.clear();
                for histogram in &*histograms {
                    histogram.append_to(&mut body);
                }
                on_response(&body);
            }),
        })
    }
}

/// Returns the `# HELP` and `# TYPE` lines of a family.
fn heading(name: &str, kind: &str) -> String {
    format!("# HELP {name} {}\n# TYPE {name} {kind}\n", workload::HELP)
}

fn append(body: &mut Vec<u8>, prefix: &str, value: u64) {
    body.extend_from_slice(prefix.as_bytes());
    body.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    body.push(b'\n');
}

/// A histogram's values, each with the text that precedes it.
struct PrerenderedHistogram {
    buckets: [(String, AtomicU64); BUCKETS + 1],
    /// The sum is in nanoseconds.
    sum: (String, AtomicU64),
    /// The text before the count. The count itself is not stored, but added up from the buckets.
    count_prefix: String,
}

impl PrerenderedHistogram {
    fn new(heading: &str, name: &str, pair: usize) -> Self {
        let (rpc, peer) = label_pair(pair);
        let labels = format!("rpc=\"{rpc}\",peer=\"{peer}\"");
        let buckets = std::array::from_fn(|bucket| {
            let heading = if bucket == 0 { heading } else { "" };
            let bound = match BOUNDS_NS.get(bucket) {
                Some(&ns) => (ns as f64 / 1e9).to_string(),
                None => "+Inf".to_owned(),
            };
            let prefix = format!("{heading}{name}_bucket{{{labels},le=\"{bound}\"}} ");
            (prefix, AtomicU64::new(0))
        });
        let sum = (format!("{name}_sum{{{labels}}} "), AtomicU64::new(0));
        Self { buckets, sum, count_prefix: format!("{name}_count{{{labels}}} ") }
    }

    fn record(&self, ns: u64) {
        let bucket = BOUNDS_NS.partition_point(|&bound| bound < ns);
        self.buckets[bucket].1.fetch_add(1, Relaxed);
        self.sum.1.fetch_add(ns, Relaxed);
    }

    fn append_to(&self, body: &mut Vec<u8>) {
        let mut count = 0;
        for (prefix, value) in &self.buckets {
            count += value.load(Relaxed);
            append(body, prefix, count);
        }
        // Write nanoseconds as seconds by inserting `e-9` before the newline, as in `1500e-9`. This
        // avoids formatting a float.
        append(body, &self.sum.0, self.sum.1.load(Relaxed));
        body.pop();
        body.extend_from_slice(b"e-9\n");
        append(body, &self.count_prefix, count);
    }
}
