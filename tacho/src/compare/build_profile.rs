//! How this binary was compiled.

use std::fmt;

use serde::Serialize;

/// The optimization settings behind a measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Build {
    /// The `opt-level` of the Cargo profile. The profile may override it for individual crates.
    pub opt_level: &'static str,
}

impl Build {
    /// The running binary.
    pub const CURRENT: Self = Self { opt_level: env!("TACHO_OPT_LEVEL") };
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "built with opt-level {}", self.opt_level)?;
        if self.opt_level != "3" {
            f.write_str(
                " (some crates higher); to measure with Cargo's default release settings, \
                 use `cargo run --profile bench`",
            )?;
        }
        Ok(())
    }
}
