//! Makes the [`Layout`] of a registry, from scratch or from the edits since the last one, and finds
//! families in it.

mod build;
mod update;

pub(crate) use build::layout_of;
use tachometer_model::layout::{
    Changes, Constants, FamilyLayout, Labels, Layout, Position, SeriesLayout, SeriesList,
};

/// Returns the family `name` of `layout`.
pub(crate) fn find_family<'a>(layout: &'a Layout, name: &str) -> Option<&'a FamilyLayout> {
    let index =
        layout.families.binary_search_by(|family| family.definition.name.as_str().cmp(name));
    Some(&layout.families[index.ok()?])
}
