//! The labels that distinguish this process from others in pushes and alerts.

/// The name of the label that identifies a process.
const INSTANCE: &str = "instance";

/// Returns the value of `TACHOMETER_INSTANCE` if it is set, and otherwise the hostname and the
/// process ID, such as `db-1:4711`. An empty value means that the process is not identified.
pub fn instance() -> String {
    match std::env::var_os("TACHOMETER_INSTANCE") {
        Some(instance) => instance.to_string_lossy().into_owned(),
        None => format!("{}:{}", hostname(), std::process::id()),
    }
}

/// Returns the name of this machine, or an empty string if it is unknown.
#[cfg(unix)]
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns the name of this machine, or an empty string if it is unknown.
#[cfg(not(unix))]
pub fn hostname() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}

/// Adds the `instance` label to `labels`, unless it is already in `labels` or `engine_labels`.
///
/// The label is added even if there are other labels, because those may have the same values in
/// several processes.
pub fn add_instance(labels: &mut Vec<(String, String)>, engine_labels: &[(String, String)]) {
    if !labels.iter().chain(engine_labels).any(|(name, _)| name == INSTANCE) {
        labels.push((INSTANCE.to_owned(), instance()));
    }
}
