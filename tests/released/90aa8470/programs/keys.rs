//! The configuration keys in `lists/config.toml` are accepted, and none is ignored.

use std::error::Error;
use tachometer::config::Config;

const TEXT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/90aa8470/lists/config.toml"));

fn main() -> Result<(), Box<dyn Error>> {
    let (_, shared) = Config::parse_all(TEXT)?;
    assert_eq!(Config::parse_all(TEXT)?.1, shared);
    // A canary has no public fields, but the configuration differs without any one of its keys.
    for line in TEXT.lines().filter(|line| line.contains(" = ")) {
        let without = Config::parse_all(&TEXT.replacen(line, "", 1));
        assert!(!without.is_ok_and(|(_, other)| other == shared), "{line}");
    }
    Ok(shared.apply()?)
}
