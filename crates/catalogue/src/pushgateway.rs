//! Finds the nodes whose values a Pushgateway only repeats, for both the rules and the diagnosis.
//! This module is only for the other tachometer crates.

/// The labels that name a node in its cluster, even if a relay is scraped without `honor_labels`.
pub const NODE: &str = "instance, exported_job, exported_instance";

/// Returns PromQL for the series of `nodes` that belong to a dead Pushgateway group, which is one
/// that is no longer pushed.
///
/// A group's own series lack the labels that its node sets itself, which may include `instance` and
/// those in `cluster`. So the expression tries several lists of labels to match on. `dead` is
/// called with each list, and returns PromQL for the dead groups.
pub fn repeated(nodes: &str, cluster: &str, dead: impl Fn(&str) -> String) -> String {
    let matching = |shared: &str| format!("{nodes} and on ({shared}) {}", dead(shared));
    // When matching on `job` alone, exclude the targets that are scraped directly. One of them may
    // have the same job as an unrelated group.
    format!(
        "{} or {} or {} or {} unless on (job, instance) up",
        matching(&format!("{cluster}, {NODE}")),
        matching(&format!("job, {NODE}")),
        matching("job, instance, exported_job"),
        matching("job"),
    )
}
