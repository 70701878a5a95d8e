//! Starts all of tachometer with one call.

use super::{Monitor, StartError};
use std::path::PathBuf;

/// Starts monitoring this process, and serves the results at `address`. Requires the `start`
/// feature.
///
/// This exports the [global registry](tachometer_engine::Registry::global) and the process's own
/// metrics, and keeps a history of them in memory. It evaluates and logs the alerts of registered
/// bundles, which are sets of metrics that are declared with their alerts. It serves `/metrics`,
/// the query API, the health endpoints and the dashboard, and logs the dashboard's URL.
/// `TACHOMETER_*` environment variables override any setting, including the address, and
/// `TACHOMETER_ENABLED=false` starts nothing.
///
/// Keep the returned [`Monitor`] until the program ends, or call [`Monitor::keep_running`].
/// `let _ = …` would drop the monitor at once, which stops it. A warning is then logged if the
/// program keeps running.
///
/// ```
/// use tachometer::Counter;
/// static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");
///
/// let metrics = tachometer::start("127.0.0.1:0")?;
/// COMMITS.inc();
/// assert_eq!(metrics.engine().refresh().counter("commits_total")?, 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// The listener requires no credentials by default, so choose an address that only trusted clients
/// can reach.
///
/// # Errors
/// See [`MonitorBuilder::start`](super::MonitorBuilder::start).
pub fn start(address: impl ToString) -> Result<Monitor, StartError> {
    Monitor::builder().listen(address).start()
}

/// Like [`start`], but applies every section of the configuration file at `path`. Requires the
/// `start` feature.
///
/// ```no_run
/// let _metrics = tachometer::start_from_file("tachometer.toml")?;
/// # Ok::<(), tachometer::StartError>(())
/// ```
///
/// # Errors
/// See [`MonitorBuilder::start`](super::MonitorBuilder::start).
pub fn start_from_file(path: impl Into<PathBuf>) -> Result<Monitor, StartError> {
    Monitor::builder().config_file(path).start()
}
