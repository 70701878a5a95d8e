//! Builds the layout of a registry: the sorted list of series that a snapshot contains. A layout is
//! built from scratch, or by applying the registry's recent edits to the previous layout.

mod build;
mod summaries;
mod update;

pub(crate) use build::current_layout;
