//! The configuration keys in `lists/config.toml` keep their values, from a file and from the
//! environment.

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tachometer::config::{Config, SharedConfig, TargetType};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/018ab02/lists/config.toml");

const VARIABLES: [(&str, &str); 8] = [
    ("TACHOMETER_BUDGET_MEMORY", "512MiB"),
    ("TACHOMETER_BUDGET_PROCESSOR", "0.05"),
    ("TACHOMETER_QUERIES_MAX_BYTES", "134217728"),
    ("TACHOMETER_QUERIES_MAX_SAMPLES", "1000000"),
    ("TACHOMETER_QUERIES_TIME_LIMIT", "1m30s"),
    ("TACHOMETER_QUERIES_PROMETHEUS_2", "true"),
    ("TACHOMETER_QUERIES_EXPERIMENTAL", "true"),
    ("TACHOMETER_FORMATS_CREATED", "false"),
];

fn check(shared: &SharedConfig) {
    let SharedConfig { budget, queries, formats, .. } = shared;
    assert_eq!((budget.memory, budget.processor), (Some(512 << 20), Some(0.05)));
    assert_eq!((queries.max_bytes, queries.max_samples), (128 << 20, 1_000_000));
    assert_eq!(queries.time_limit.0, Duration::from_secs(90));
    assert!(queries.prometheus_2 && queries.experimental && !formats.created);
}

fn main() -> Result<(), Box<dyn Error>> {
    if std::env::args().nth(1).is_some() {
        check(&Config::load_all(None)?.1);
        return Ok(());
    }
    let (config, shared) = Config::load_all(Some(Path::new(FILE)))?;
    check(&shared);
    shared.apply()?;
    assert_eq!(config.history.max_bytes, 128 << 20);
    let telegraf = &config.targets["telegraf"];
    assert_eq!(telegraf.kind, Some(TargetType::Telegraf));
    assert_eq!(telegraf.address.as_deref(), Some("127.0.0.1:8126"));
    assert_eq!((telegraf.plain, telegraf.datagram_bytes), (Some(true), Some(512)));
    assert_eq!(config.targets["store"].grouping["instance"], "n1");

    let mut child = Command::new(std::env::current_exe()?);
    assert!(child.arg("environment").envs(VARIABLES).status()?.success());
    Ok(())
}
