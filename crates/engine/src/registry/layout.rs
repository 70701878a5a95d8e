//! Makes the layout of a registry, from scratch or from the edits since the last one.

mod build;
mod update;

pub(crate) use build::layout_of;
