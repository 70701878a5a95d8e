//! The workloads, which are the columns of the results table, and their input data. Every measured
//! crate gets the same data.

use std::sync::LazyLock;
use std::time::Duration;

use bench_workloads::scrape::ChangedShare::{self, All, OnePercent};

use super::Format::{self, OpenMetrics, Otlp, Protobuf};
use Kind::LabelledHistogram;
use ScrapeKind::{Counters, Histograms};

/// The number of pregenerated latencies in the histogram workloads. It must be a power of two.
pub const LATENCIES: usize = 1 << 16;

/// The number of finite bounds in a histogram with explicit buckets.
pub const BUCKETS: usize = 16;

/// The number of label value combinations: ten values of `rpc` times ten values of `peer`.
pub const LABEL_PAIRS: usize = 100;

/// The number of families in the counter scrape. Each has 100 series, for 10,000 in all.
pub const COUNTER_FAMILIES: usize = 100;

/// The number of families in the histogram scrape. Each has 100 series, for 1,000 in all.
pub const HISTOGRAM_FAMILIES: usize = 10;

/// The initial number of values in each histogram of the histogram scrape.
pub const VALUES_PER_HISTOGRAM: usize = 64;

/// The operation that a column measures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Adding one to `count` counters in turn.
    Counters { count: usize },
    /// Incrementing a counter that is looked up by two label values.
    Labels,
    /// Setting a gauge.
    Gauge,
    /// Counting a piece of work in and out again.
    InProgress,
    /// Recording a latency, in the crate's usual histogram.
    Histogram,
    /// Recording a latency in a histogram that has exact counts at [`BOUNDS_NS`].
    ExactHistogram,
    /// The same, in a histogram that is looked up by two label values.
    LabelledHistogram(Source),
    /// Rendering series after some have been updated. A `format` of `None` means Prometheus text.
    Scrape { scrape_kind: ScrapeKind, format: Option<Format>, change: ChangedShare },
}

/// Where the latency that a call records comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// It is generated in advance.
    Given,
    /// The call starts and stops a timer.
    Timer,
    /// The call times a future that is ready at its first poll.
    Future,
}

/// The series in a scrape.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ScrapeKind {
    /// 10,000 counters.
    Counters,
    /// 1,000 histograms of 16 buckets.
    Histograms,
}

impl ScrapeKind {
    /// Returns the number of series.
    pub fn series(self) -> usize {
        LABEL_PAIRS
            * match self {
                ScrapeKind::Counters => COUNTER_FAMILIES,
                ScrapeKind::Histograms => HISTOGRAM_FAMILIES,
            }
    }
}

/// One column of the table.
#[derive(Clone, Copy)]
pub struct Workload {
    /// The name in the raw results.
    pub id: &'static str,
    /// The column's heading.
    pub title: &'static str,
    pub kind: Kind,
    pub threads: usize,
}

impl Workload {
    /// Returns whether the workload measures scrapes rather than updates. Scrapes are reported in
    /// milliseconds, and updates in nanoseconds.
    pub fn is_scrape(&self) -> bool {
        matches!(self.kind, Kind::Scrape { .. })
    }

    /// Returns the heading of the table that has this column.
    pub fn heading(&self) -> String {
        match self.kind {
            Kind::Counters { .. } | Kind::Labels => "Counters, ns".to_owned(),
            Kind::Gauge | Kind::InProgress => "Gauges, ns".to_owned(),
            Kind::Histogram | Kind::ExactHistogram => "Histograms, ns".to_owned(),
            LabelledHistogram(_) => "Histograms with exact buckets, by two labels, ns".to_owned(),
            Kind::Scrape { change, .. } => {
                format!("Scrapes of 10k counters or 1k histograms, {change}, ms")
            }
        }
    }
}

const fn column(id: &'static str, title: &'static str, kind: Kind, threads: usize) -> Workload {
    Workload { id, title, kind, threads }
}

const fn scrape(
    id: &'static str,
    title: &'static str,
    scrape_kind: ScrapeKind,
    format: Option<Format>,
    change: ChangedShare,
) -> Workload {
    column(id, title, Kind::Scrape { scrape_kind, format, change }, 1)
}

/// The columns from left to right. In a title, `1T` and `2T` are the number of threads, and `same`
/// means that every call updates the same counter.
pub const WORKLOADS: [Workload; 36] = [
    column("counter_1t_same", "counter 1T same", Kind::Counters { count: 1 }, 1),
    column("counter_1t_16", "counter 1T 16", Kind::Counters { count: 16 }, 1),
    column("counter_1t_64", "counter 1T 64", Kind::Counters { count: 64 }, 1),
    column("counter_2t_same", "counter 2T same", Kind::Counters { count: 1 }, 2),
    column("labels_1t", "labels 1T", Kind::Labels, 1),
    column("labels_2t", "labels 2T", Kind::Labels, 2),
    column("gauge_1t", "set 1T", Kind::Gauge, 1),
    column("gauge_2t", "set 2T", Kind::Gauge, 2),
    column("in_progress_1t", "in progress 1T", Kind::InProgress, 1),
    column("in_progress_2t", "in progress 2T", Kind::InProgress, 2),
    column("histogram_1t", "histogram 1T", Kind::Histogram, 1),
    column("histogram_2t", "histogram 2T", Kind::Histogram, 2),
    column("exact_histogram_1t", "exact buckets 1T", Kind::ExactHistogram, 1),
    column("exact_histogram_2t", "exact buckets 2T", Kind::ExactHistogram, 2),
    column("labelled_histogram_1t", "record 1T", LabelledHistogram(Source::Given), 1),
    column("labelled_histogram_2t", "record 2T", LabelledHistogram(Source::Given), 2),
    column("labelled_timer_1t", "timer 1T", LabelledHistogram(Source::Timer), 1),
    column("labelled_timer_2t", "timer 2T", LabelledHistogram(Source::Timer), 2),
    column("labelled_future_1t", "future 1T", LabelledHistogram(Source::Future), 1),
    column("labelled_future_2t", "future 2T", LabelledHistogram(Source::Future), 2),
    scrape("scrape_counters_all_changed", "text, 10k", Counters, None, All),
    scrape("scrape_histograms_all_changed", "text, 1k", Histograms, None, All),
    scrape(
        "openmetrics_counters_all_changed",
        "OpenMetrics, 10k",
        Counters,
        Some(OpenMetrics),
        All,
    ),
    scrape(
        "openmetrics_histograms_all_changed",
        "OpenMetrics, 1k",
        Histograms,
        Some(OpenMetrics),
        All,
    ),
    scrape("protobuf_counters_all_changed", "protobuf, 10k", Counters, Some(Protobuf), All),
    scrape("protobuf_histograms_all_changed", "protobuf, 1k", Histograms, Some(Protobuf), All),
    scrape("otlp_counters_all_changed", "OTLP, 10k", Counters, Some(Otlp), All),
    scrape("otlp_histograms_all_changed", "OTLP, 1k", Histograms, Some(Otlp), All),
    scrape("scrape_counters_1_percent", "text, 10k", Counters, None, OnePercent),
    scrape("scrape_histograms_1_percent", "text, 1k", Histograms, None, OnePercent),
    scrape(
        "openmetrics_counters_1_percent",
        "OpenMetrics, 10k",
        Counters,
        Some(OpenMetrics),
        OnePercent,
    ),
    scrape(
        "openmetrics_histograms_1_percent",
        "OpenMetrics, 1k",
        Histograms,
        Some(OpenMetrics),
        OnePercent,
    ),
    scrape("protobuf_counters_1_percent", "protobuf, 10k", Counters, Some(Protobuf), OnePercent),
    scrape("protobuf_histograms_1_percent", "protobuf, 1k", Histograms, Some(Protobuf), OnePercent),
    scrape("otlp_counters_1_percent", "OTLP, 10k", Counters, Some(Otlp), OnePercent),
    scrape("otlp_histograms_1_percent", "OTLP, 1k", Histograms, Some(Otlp), OnePercent),
];

/// Lognormal latencies in nanoseconds: median 50 µs, sigma 0.8, the same sequence in every run.
pub fn latencies_ns() -> &'static [u64; LATENCIES] {
    static TABLE: LazyLock<Box<[u64; LATENCIES]>> = LazyLock::new(|| {
        // A xorshift generator. `uniform` turns its top 53 bits into a number in `0.0..1.0`.
        let mut state = 88_172_645_463_325_252_u64;
        let mut uniform = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            (state >> 11) as f64 / (1_u64 << 53) as f64
        };
        let mut lognormal = || {
            // The sum of twelve uniform numbers, minus six, approximates a standard normal one.
            let normal = (0..12).map(|_| uniform()).sum::<f64>() - 6.0;
            ((normal * 0.8).exp() * 50_000.0) as u64
        };
        let values: Vec<u64> = (0..LATENCIES).map(|_| lognormal()).collect();
        values.try_into().expect("LATENCIES values")
    });
    &TABLE
}

/// Converts nanoseconds to seconds.
pub fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// A type in which a crate takes a latency: nanoseconds as `u64`, seconds as `f64`, or `Duration`.
pub trait Latency: Copy + 'static {
    /// Returns [`latencies_ns`] in this type.
    fn table() -> &'static [Self; LATENCIES];

    fn from_duration(duration: Duration) -> Self;
}

impl Latency for u64 {
    fn table() -> &'static [Self; LATENCIES] {
        latencies_ns()
    }

    #[inline]
    fn from_duration(duration: Duration) -> Self {
        duration.as_nanos() as u64
    }
}

impl Latency for f64 {
    fn table() -> &'static [Self; LATENCIES] {
        static TABLE: LazyLock<Box<[f64; LATENCIES]>> = LazyLock::new(|| converted(seconds));
        &TABLE
    }

    #[inline]
    fn from_duration(duration: Duration) -> Self {
        duration.as_secs_f64()
    }
}

impl Latency for Duration {
    fn table() -> &'static [Self; LATENCIES] {
        static TABLE: LazyLock<Box<[Duration; LATENCIES]>> =
            LazyLock::new(|| converted(Duration::from_nanos));
        &TABLE
    }

    #[inline]
    fn from_duration(duration: Duration) -> Self {
        duration
    }
}

fn converted<L: std::fmt::Debug>(convert: fn(u64) -> L) -> Box<[L; LATENCIES]> {
    let values: Vec<L> = latencies_ns().iter().copied().map(convert).collect();
    values.try_into().expect("LATENCIES values")
}

/// Upper bounds of the explicit buckets in nanoseconds: 1 µs, doubling up to 32.8 ms.
pub const BOUNDS_NS: [u64; BUCKETS] = {
    let mut bounds = [0; BUCKETS];
    let mut bucket = 0;
    while bucket < BUCKETS {
        bounds[bucket] = 1_000 << bucket;
        bucket += 1;
    }
    bounds
};

/// The same bounds in seconds.
pub fn bounds_seconds() -> [f64; BUCKETS] {
    BOUNDS_NS.map(seconds)
}

/// The names of the two labels.
pub const LABEL_NAMES: [&str; 2] = ["rpc", "peer"];

/// The `(rpc, peer)` combinations of label values.
pub fn label_pairs() -> &'static [(String, String); LABEL_PAIRS] {
    const RPCS: [&str; 10] = [
        "append_entries",
        "install_snapshot",
        "pre_vote",
        "propose",
        "read_index",
        "request_vote",
        "status",
        "timeout_now",
        "transfer_leader",
        "watch",
    ];
    static TABLE: LazyLock<Box<[(String, String); LABEL_PAIRS]>> = LazyLock::new(|| {
        let pairs: Vec<_> = (0..LABEL_PAIRS)
            .map(|i| (RPCS[i % 10].to_owned(), format!("node-{:02}", i / 10)))
            .collect();
        pairs.try_into().expect("LABEL_PAIRS pairs")
    });
    &TABLE
}

/// The name of a family in the counter scrape, without `_total`.
pub fn counter_family_name(family: usize) -> String {
    format!("component_{family:02}_requests")
}

/// The name of a family in the histogram scrape, without its unit.
pub fn histogram_family_name(family: usize) -> String {
    format!("component_{family:02}_latency")
}

/// The help text of every family.
pub const HELP: &str = "Requests by procedure and peer";

/// Returns the `rpc` and `peer` values at index `pair` of `label_pairs`.
pub fn label_pair(pair: usize) -> (&'static str, &'static str) {
    let (rpc, peer) = &label_pairs()[pair];
    (rpc, peer)
}
