//! Pushes tagged plaintext to Graphite's Carbon.

use std::path::PathBuf;
use std::time::Duration;
use tachometer::Target;
use test_support::push::carbon::{self, Carbon};
use test_support::push::load::{Load, SNAPSHOTS, Samples};

#[test]
#[ignore = "needs Graphite"]
fn graphite_stores_the_recorded_values() {
    let carbon = Carbon::with_default_retention("receivers-graphite");
    // Take one snapshot per minute, because by default Carbon keeps only one value per minute.
    let load = Load::with_interval(Duration::from_secs(60));
    let stored = |file: PathBuf| -> Samples {
        let samples = carbon.stored(file, load.fixture.start_time.as_secs());
        samples.into_iter().map(|(value, time)| (value, time * 1_000)).collect()
    };
    let histogram = "raft_commit_latency_seconds";
    // Carbon stores each series in a `.wsp` file. Each statistic of the histogram is one series.
    let file_of = |part: &str| PathBuf::from(format!("{histogram}/{part}.wsp"));
    let samples = |name: &str, peer: &str| -> Samples {
        stored(match name.strip_prefix(histogram) {
            Some(suffix) => file_of(&suffix[1..]),
            None if peer.is_empty() => format!("{name}.wsp").into(),
            None => carbon::tagged_series_file(&format!("{name};peer={peer}")),
        })
    };
    let target = Target::graphite(carbon.address.to_string());
    let _server = load.assert_delivered_across_restart(target, || carbon.start(), samples);
    // Before each snapshot, the load records the values 1 ms, 2 ms and so on up to 100 ms.
    for (quantile, expected) in [("p50", 0.05), ("p90", 0.09), ("p99", 0.099), ("max", 0.1)] {
        let is_near = |found: &(f64, u64)| (found.0 - expected).abs() <= 0.01 * expected;
        // Wait for each quantile separately, because Carbon writes their files at different times.
        test_support::push::fake::wait_until(quantile, || {
            let found = stored(file_of(quantile));
            found.len() as u64 == SNAPSHOTS && found.iter().all(is_near)
        });
    }
}
