//! Limits of the configuration.

use std::num::NonZeroU32;

/// The default of `sample_every` in the configuration: every event is measured. See `Sampler`.
pub const DEFAULT_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::MIN;
/// The maximum size of a configuration file.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;
/// The maximum number of rule files that a configuration lists.
pub const MAX_RULE_FILES: usize = 1_000;
