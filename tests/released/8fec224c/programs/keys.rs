//! The configuration keys in `lists/config.toml` are accepted and keep their values.

use std::error::Error;
use tachometer::config::Config;

const TEXT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/8fec224c/lists/config.toml"));

fn main() -> Result<(), Box<dyn Error>> {
    let (_, shared) = Config::parse_all(TEXT)?;
    let (worst, peaks) = (&shared.worst, &shared.peaks);
    assert_eq!((worst.label.as_deref(), worst.count), (Some("group"), 3));
    assert_eq!(worst.metrics, ["raft_*", "queue_length"]);
    assert_eq!(worst.by.as_deref(), Some("queue_length"));
    assert!(worst.lowest && !worst.alerts_first);
    assert_eq!((worst.hold.0.as_secs(), worst.handover.0.as_secs()), (120, 45));
    assert_eq!(worst.combine.values().collect::<Vec<_>>(), ["sum", "omit", "max", "min"]);
    assert_eq!(peaks.window.as_ref().map(|window| window.0.as_secs()), Some(120));
    assert_eq!(peaks.histograms, ["raft_commit_latency_seconds", "write_*"]);
    Ok(shared.apply()?)
}
