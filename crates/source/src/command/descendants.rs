//! Finds the process groups that a command has started, so that they can be killed with it.
//!
//! `su -c`, `setsid -w` and `timeout` run their command in a new group or session. Only its parent
//! then shows where it belongs, so the search must precede the kill. It needs Linux's `/proc`.

use super::child::group_of;
use rustix::process::{Pid, Signal, kill_process_group};
use tachometer_engine::resources::stat_field;

/// How deeply groups may be nested. Deeper ones keep running, as daemons do.
const MAX_DEPTH: usize = 16;

/// Stops the group of `leader`, and each group whose leader is a child of a stopped process.
/// Returns all of them, for the caller to kill. `leader` must not have been reaped.
///
/// A stopped process neither starts nor reaps children, so the IDs cannot be reused.
pub(super) fn stop_groups(leader: Pid) -> Vec<Pid> {
    let (mut stopped, mut found) = (Vec::new(), vec![leader]);
    for _ in 0..MAX_DEPTH {
        // A group of another user may refuse signals.
        found.retain(|&group| kill_process_group(group, Signal::STOP).is_ok());
        if found.is_empty() {
            break;
        }
        stopped.append(&mut found);
        for id in process_ids() {
            if group_of(id) == Some(id)
                && !stopped.contains(&id)
                && parent_of(id).and_then(group_of).is_some_and(|group| stopped.contains(&group))
            {
                found.push(id);
            }
        }
    }
    stopped
}

/// Returns the IDs of all processes, or none if the system has no `/proc`.
pub(super) fn process_ids() -> impl Iterator<Item = Pid> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

fn parent_of(id: Pid) -> Option<Pid> {
    let stat = std::fs::read(format!("/proc/{}/stat", id.as_raw_nonzero())).ok()?;
    // Field 4 is the parent's ID.
    Pid::from_raw(stat_field(&stat, 4)?)
}
