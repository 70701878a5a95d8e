//! Keeps apart the groups whose faults have neither a node nor a known cause.
//!
//! [`merge`](super::merge) gives a cluster one such finding. Nothing shows that its groups have the
//! same fault, and "the group has no leader" may be true of only one of them.

use super::cause::UNKNOWN;
use super::fault::{GroupFault, Unexplained};
use super::{Finding, Statement, Subject};
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};

/// What a finding without a cause says, without its figures and names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Fault(Discriminant<GroupFault>),
    Unexplained(Discriminant<Unexplained>),
}

impl Finding {
    /// Returns `None` unless this finding is about a group and has no cause.
    fn kind(&self) -> Option<Kind> {
        match &self.statement {
            _ if self.cause != UNKNOWN => None,
            Statement::Group(GroupFault::Unexplained(known)) => {
                Some(Kind::Unexplained(discriminant(known)))
            }
            Statement::Group(fault) => Some(Kind::Fault(discriminant(fault))),
            _ => None,
        }
    }

    /// Returns what the findings that are shown as one have in common, after [`UnknownCauses::shown`].
    pub fn row(&self) -> (Subject, Option<Kind>) {
        (self.subject(), self.kind())
    }
}

/// The findings without a cause.
#[derive(Default)]
pub(crate) struct UnknownCauses<'a> {
    /// The strongest one of each group.
    by_group: HashMap<usize, &'a Finding>,
    /// The one that stands for all groups of a cluster that show the same.
    by_row: HashMap<(Subject, Option<Kind>), &'a Finding>,
}

impl<'a> UnknownCauses<'a> {
    /// Notes a finding about `group`.
    pub fn add(&mut self, group: Option<usize>, finding: &'a Finding) {
        if let Some(group) = group.filter(|_| finding.kind().is_some()) {
            let strongest = self.by_group.entry(group).or_insert(finding);
            if finding.strength > strongest.strength {
                *strongest = finding;
            }
        }
    }

    /// Returns the finding to show for `group`. That is `merged`, unless it has no cause and says
    /// something else than the group shows.
    pub fn shown(&mut self, group: Option<usize>, merged: &'a Finding) -> &'a Finding {
        // A single group has one such finding, which may come from an alert about its cluster.
        let group = group.filter(|_| self.by_group.len() > 1);
        match group.and_then(|group| self.by_group.get(&group)) {
            Some(own) if merged.kind().is_some_and(|kind| Some(kind) != own.kind()) => {
                self.by_row.entry(own.row()).or_insert(own)
            }
            _ => merged,
        }
    }
}
