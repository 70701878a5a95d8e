//! Limits of the configuration.

use std::num::NonZeroU32;

/// The default of the configuration key `sample_every`, which makes a `Sampler` measure one event
/// in this many. The default is 1, so every event is measured.
pub const DEFAULT_SAMPLE_EVERY: NonZeroU32 = NonZeroU32::MIN;
/// The maximum size of a configuration file.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;
/// The maximum number of rule files that a configuration lists.
pub const MAX_RULE_FILES: usize = 1_000;
