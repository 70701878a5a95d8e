//! Limits of the test utilities.
//!
//! A *run artifact* is the JSON file that records a test run, and is rewritten as the run proceeds.

use std::time::Duration;

/// The minimum rate of generated load, in operations per second: about one every 11 days.
pub const MIN_LOAD_RATE: f64 = 1e-6;
/// The maximum rate of generated load, in operations per second: one per nanosecond.
pub const MAX_LOAD_RATE: f64 = 1e9;
/// The maximum number of nodes in a simulated network.
pub const MAX_NETWORK_NODES: usize = 1_024;
/// The maximum number of partitions in a simulated network.
pub const MAX_NETWORK_PARTITIONS: usize = 65_536;
/// The maximum number of lines in a list in an assertion message.
pub const MAX_TEST_LINES: usize = 24;
/// The maximum number of observed values that are reported when a wait for a metric times out.
pub const MAX_WAITED_VALUES: usize = 24;
/// How long a test collector waits for updates in progress when it takes a snapshot. The timeout is
/// long because a debugger or a stalled machine can stop a thread in the middle of an update for a
/// long time.
pub const TEST_CUT_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of windows in the report of a soak test.
pub const MAX_SOAK_WINDOWS: usize = 512;
/// The minimum interval between writes of a run artifact. The final result and panics are written
/// immediately.
pub const ARTIFACT_PERIOD: Duration = Duration::from_secs(1);
/// The maximum number of events in a run artifact.
pub const MAX_ARTIFACT_EVENTS: usize = 4_096;
/// The maximum number of memory readings in a run artifact. At one per minute, this covers almost
/// three days.
pub const MAX_ARTIFACT_READINGS: usize = 4_096;
/// The maximum number of facts (named values that describe the run) in a run artifact.
pub const MAX_ARTIFACT_FACTS: usize = 256;
/// The maximum size of one string in a run artifact.
pub const MAX_ARTIFACT_TEXT_BYTES: usize = 1_024;
