//! The logic shared by the adapters for openraft 0.9 and 0.10. This module uses no openraft types;
//! each adapter translates its version's types into the types defined here.
//!
//! The files in `per_version` do use openraft's types. The two versions define distinct traits with
//! the same names, so each adapter compiles those files as its own submodules, with its version of
//! openraft imported as `api`.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "openraft-0-10")),
    allow(dead_code, unused_imports, reason = "each adapter uses a part")
)]

mod calls;
mod contents;
mod core_monitor;
mod direct_writes;
mod end_guard;
mod flushes;
mod gauges;
mod indexes;
mod log_hooks;
mod machine_hooks;
mod state;
#[cfg(test)]
mod tests;
mod ticker;
mod updater;
mod votes;
mod writes;

pub use contents::{Commit, Plain};
pub use flushes::{AppendTimer, Appending};

pub(crate) use calls::{Call, Connection, Request};
pub(crate) use contents::{knows_sizes, unknown_size};
pub(crate) use end_guard::EndGuard;
pub(crate) use gauges::{Report, classify_failure};
pub(crate) use log_hooks::{Append, LogHooks};
pub(crate) use machine_hooks::{Apply, MachineHooks, SnapshotBuild};
pub(crate) use state::{ProbeState, state_if_recording};
pub(crate) use updater::{MaybeSend, ThreadBound};
pub(crate) use votes::Vote;
pub(crate) use writes::ClientWrite;

use std::fmt::Display;

/// The trait bounds that both versions of openraft place on the ID of a node.
pub(crate) trait NodeId: Clone + Ord + Display {}

impl<Id: Clone + Ord + Display> NodeId for Id {}

/// Implements `Debug` for `$wrapper` by printing only its field `$inner`. `RaftTypeConfig` must be
/// in scope.
macro_rules! debug_wrapper {
    ($wrapper:ident, $inner:ident) => {
        impl<C: RaftTypeConfig, T: std::fmt::Debug, K> std::fmt::Debug for $wrapper<C, T, K> {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut debug = f.debug_struct(stringify!($wrapper));
                debug.field(stringify!($inner), &self.$inner).finish_non_exhaustive()
            }
        }
    };
}

pub(crate) use debug_wrapper;
