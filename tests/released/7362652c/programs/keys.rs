//! The configuration keys in `lists/config.toml` are accepted and keep their values.

use std::error::Error;
use std::path::Path;
use tachometer::config::Config;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/7362652c/lists/config.toml");

fn main() -> Result<(), Box<dyn Error>> {
    let (config, shared) = Config::load_all(Some(Path::new(FILE)))?;
    assert_eq!(shared.external_labels["cluster"], "production");
    assert_eq!(shared.scrape.sum_over["group"], ["raft_*", "orders_total"]);
    shared.apply()?;

    // The connection keys have no public fields, but they are written back.
    let (given, written) = (std::fs::read_to_string(FILE)?, toml::to_string(&config)?);
    for line in given.lines().filter(|line| line.contains("/etc/") || line.contains("_user")) {
        assert!(written.lines().any(|other| other == line), "no {line} in:\n{written}");
    }
    assert_eq!(written.lines().filter(|line| line.contains("proxy")).count(), 4, "{written}");
    Ok(())
}
