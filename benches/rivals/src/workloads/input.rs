//! The input of the tight loops and the scrapes. Every measured crate gets the same data.

use std::sync::LazyLock;
use std::time::Duration;

use bench_harness::XorShift;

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

/// Lognormal latencies in nanoseconds: median 50 µs, sigma 0.8, the same sequence in every run.
pub fn latencies_ns() -> &'static [u64; LATENCIES] {
    static TABLE: LazyLock<Box<[u64; LATENCIES]>> = LazyLock::new(|| {
        let mut random = XorShift(88_172_645_463_325_252);
        let values: Vec<u64> = (0..LATENCIES).map(|_| random.latency_ns()).collect();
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
