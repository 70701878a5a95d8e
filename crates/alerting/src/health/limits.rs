//! Limits of health reports and checks.

use std::time::Duration;

/// The maximum number of components in a health report, including the built-in components `metrics`
/// and `other`.
pub const MAX_HEALTH_COMPONENTS: usize = 64;
/// The maximum length of a list of issues in a health report. Each component has four lists:
/// current, pending, silenced and informational.
pub const MAX_HEALTH_ISSUES: usize = 50;
/// The maximum size of a string in a health report, such as an alert summary, a label value, an
/// expression or a check's message.
pub const MAX_HEALTH_TEXT_BYTES: usize = 1 << 10;
/// The maximum length of a component or check name, in bytes.
pub const MAX_HEALTH_NAME_BYTES: usize = 128;
/// The maximum number of application-defined health checks. Each runs on its own thread, so a check
/// that hangs does not block the others.
pub const MAX_HEALTH_CHECKS: usize = 64;
/// The minimum interval and timeout of a health check.
pub const MIN_HEALTH_INTERVAL: Duration = Duration::from_millis(1);
/// How long a component's health series is kept once the component is no longer in use.
pub const HEALTH_SERIES_IDLE: Duration = Duration::from_secs(60);
