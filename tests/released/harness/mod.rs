//! The parts of the test binary that are not frozen.

pub mod checksums;
pub mod features;
pub mod http_client;
pub mod runner;

use std::path::Path;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The folder of this package.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
