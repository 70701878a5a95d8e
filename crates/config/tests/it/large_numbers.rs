//! Numbers beyond TOML's signed 64-bit range.

use std::path::PathBuf;
use tachometer::config::Config;

#[test]
fn every_loader_accepts_the_largest_u64() {
    let text = format!("[queries]\nmax_samples = {}\n", u64::MAX);
    Config::parse_with(&text, [("PATH", "/bin"), ("TACHOMETER_ENGINE_INTERVAL", "")]).unwrap();
    Config::parse_with(&text, [("TACHOMETER_ENGINE_INTERVAL", "1s")]).unwrap();

    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("large_numbers.toml");
    std::fs::write(&path, text).unwrap();
    let config = Config::load(Some(&path)).unwrap();
    assert_eq!(config.queries.max_samples, u64::MAX);
}
