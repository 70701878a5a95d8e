//! What can be wrong with a node or with a Raft group. The checks return these types, and only this
//! module puts them into words. Times are in seconds, and rates are per second.

mod group;
mod node;

pub(crate) use group::{Elections, GroupFault, Harm, Saturation, Unexplained, Unit};
pub(crate) use node::{LinkProblem, NodeFault, Running, Starvation, Storage};
