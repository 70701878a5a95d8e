//! Makes the [`Layout`] of a registry, from scratch or from the edits since the last one.

mod build;
mod update;

pub(crate) use build::layout_of;
use tachometer_model::layout::{
    Changes, Constants, FamilyLayout, Labels, Layout, Position, SeriesLayout, SeriesList,
};
