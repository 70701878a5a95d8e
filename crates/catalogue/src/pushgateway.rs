//! Finds the nodes whose values a Pushgateway only repeats, for both the rules and the diagnosis. This
//! module is only for the other tachometer crates.

/// The labels that name a node in its cluster, even if a relay is scraped without `honor_labels`.
pub const NODE: &str = "instance, exported_job, exported_instance";

/// Returns an expression for the series of `nodes` that belong to a dead group.
///
/// A group lacks the labels that its node sets itself, which may be those of its `cluster`, and its
/// `instance`. So `dead` gets each list of labels that the two may share, and selects the dead groups.
pub fn repeated(nodes: &str, cluster: &str, dead: impl Fn(&str) -> String) -> String {
    let matching = |shared: &str| format!("{nodes} and on ({shared}) {}", dead(shared));
    // A target that is scraped itself may have the job of an unrelated group.
    format!(
        "{} or {} or {} or {} unless on (job, instance) up",
        matching(&format!("{cluster}, {NODE}")),
        matching(&format!("job, {NODE}")),
        matching("job, instance, exported_job"),
        matching("job"),
    )
}
