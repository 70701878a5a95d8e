//! Reaps the processes that a command leaves to the application.
//!
//! Process 1 of a container, like any subreaper, becomes the parent of each process whose own parent
//! exits. In such an application, each run of a command has its own session, which tells its
//! processes from the application's other children. A process group would not do, because programs
//! such as `timeout` leave theirs.
//!
//! The system does not reuse the ID of a session while any member is unreaped. A session is therefore
//! searched only while such a member is our child, or while its killed members are being reaped.

use super::child::{State, group_of, session_of, state_of};
use super::descendants::process_ids;
use rustix::process::{Pid, WaitOptions, waitpid};
use tachometer_support::sync::Mutex;

/// The orphans of commands that have been dropped. The next run of any command takes them over.
static ABANDONED: Mutex<Vec<Orphan>> = Mutex::new(Vec::new());

/// Returns `true` if this process becomes the parent of its orphaned descendants.
pub(super) fn inherits_orphans() -> bool {
    #[cfg(target_os = "linux")]
    return std::process::id() == 1 || matches!(rustix::process::child_subreaper(), Ok(Some(_)));
    #[cfg(not(target_os = "linux"))]
    false
}

/// Our unreaped children from the runs of one command.
#[derive(Debug, Default)]
pub(super) struct Orphans(Vec<Orphan>);

#[derive(Debug)]
struct Orphan {
    id: Pid,
    /// The process with which its session began.
    leader: Pid,
}

/// A clone is empty, because only one owner may reap a process.
impl Clone for Orphans {
    fn clone(&self) -> Self {
        Orphans::default()
    }
}

impl Drop for Orphans {
    fn drop(&mut self) {
        ABANDONED.lock().append(&mut self.0);
    }
}

impl Orphans {
    /// Adds a killed command that has not exited yet.
    pub(super) fn add_leader(&mut self, leader: Pid) {
        self.0.push(Orphan { id: leader, leader });
    }

    /// Reaps the known orphans that have exited, and finds new ones, including those of the run of
    /// `leader`, which must not have been reaped, and those in the sessions that were just killed.
    pub(super) fn reap(&mut self, leader: Pid, killed_sessions: &[Pid]) {
        self.0.append(&mut ABANDONED.lock());
        // A process that has left its session no longer keeps that session's ID from being reused.
        self.0.retain(|&Orphan { id, leader }| {
            state_of(id) != State::NotOurChild && (id == leader || session_of(id) == Some(leader))
        });
        // A process hands over its children when it exits, so the search must come after this list.
        let ids = self.0.iter().map(|orphan| orphan.id);
        let exited: Vec<Pid> = ids.filter(|&id| state_of(id) == State::Exited).collect();
        if inherits_orphans() {
            self.search(leader, killed_sessions);
        }
        for &id in &exited {
            let _ = waitpid(Some(id), WaitOptions::NOHANG);
        }
        self.0.retain(|orphan| !exited.contains(&orphan.id));
    }

    /// Returns `true` if an orphan has exited, or is about to because its group was killed.
    pub(super) fn any_is_ending(&self, killed_groups: &[Pid]) -> bool {
        self.0.iter().any(|orphan| {
            let is_killed = group_of(orphan.id).is_some_and(|group| killed_groups.contains(&group));
            is_killed || state_of(orphan.id) == State::Exited
        })
    }

    /// Adds our children that are in the session of `current_leader` or of a known orphan, or in
    /// one of `killed_sessions`.
    fn search(&mut self, current_leader: Pid, killed_sessions: &[Pid]) {
        for id in process_ids() {
            let Some(leader) = session_of(id) else { continue };
            let is_from_command = leader == current_leader
                || killed_sessions.contains(&leader)
                || self.0.iter().any(|orphan| orphan.leader == leader);
            if is_from_command
                && id != current_leader
                && self.0.iter().all(|orphan| orphan.id != id)
                && state_of(id) != State::NotOurChild
            {
                self.0.push(Orphan { id, leader });
            }
        }
    }
}
