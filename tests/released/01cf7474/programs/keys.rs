//! The configuration keys in `lists/config.toml` are accepted and keep their values. `incident`
//! checks the effect of those under `[rules]`.

use std::error::Error;
use tachometer::config::Config;

const TEXT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/01cf7474/lists/config.toml"));

fn main() -> Result<(), Box<dyn Error>> {
    let (config, shared) = Config::parse_all(TEXT)?;
    assert!(shared.keep_built_in);
    assert_eq!(shared.expected_latency.map(|latency| latency.0.as_millis()), Some(20));
    assert_eq!(config.targets["agent"].address.as_deref(), Some("udp://127.0.0.1:8125"));
    assert_eq!(config.targets["carbon"].address.as_deref(), Some("tcp://127.0.0.1:2003"));
    Ok(shared.apply()?)
}
