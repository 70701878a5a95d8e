//! Limits of the configuration.

/// The maximum size of a configuration file.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;
/// The maximum number of rule files that a configuration lists.
pub const MAX_RULE_FILES: usize = 1_000;
