//! The configuration keys in `lists/config.toml` are accepted and keep their values.

use std::error::Error;
use tachometer::config::Config;

const TEXT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/f51e27e1/lists/config.toml"));

fn main() -> Result<(), Box<dyn Error>> {
    let (_, shared) = Config::parse_all(TEXT)?;
    assert_eq!(shared.label_roles["region"], "node");
    assert_eq!(shared.label_roles["site"], "cluster");
    Ok(shared.apply()?)
}
