//! The series that were added and removed since the latest layout.
//!
//! A layout lists the series of a snapshot. The next layout is usually made by applying these edits
//! to the previous layout, which is cheaper than building it from scratch.

use super::series::Series;
use super::series_labels::Labelled as _;
use std::sync::Arc;
use tachometer_model::Definition;
use tachometer_model::layout::{Labels, ValueSource};

/// The capacity of the log is this many edits plus half the number of series in its layout. With
/// more edits, the next layout is built from scratch, which then costs about the same as applying
/// the edits. The capacity keeps the log from growing without limit if no snapshots are taken.
const MIN_CAPACITY: usize = 1 << 10;

/// The addition or removal of one series.
#[derive(Debug)]
pub(super) struct Edit {
    /// For an addition, the definition that snapshots use.
    pub(super) definition: Arc<Definition>,
    pub(super) scope: Option<Labels>,
    /// The labels other than those of `scope`.
    pub(super) labels: Labels,
    pub(super) registration_id: u64,
    /// Where snapshots find the value of an added series; `None` for a removal.
    pub(super) source: Option<ValueSource>,
}

impl Edit {
    /// Returns the edit that adds `series`.
    ///
    /// Some histograms [change their unit](tachometer_model::durations) when they record their
    /// first duration. After that change, `converted` is the definition with the new unit,
    /// and snapshots use it instead of `definition`.
    pub(super) fn add(
        definition: &Arc<Definition>,
        converted: Option<&Arc<Definition>>,
        series: &Series,
    ) -> Edit {
        let source = series.layout_source(converted.is_some_and(|it| it.kind == definition.kind));
        Edit::new(converted.unwrap_or(definition), series, Some(source))
    }

    pub(super) fn remove(series: &Series) -> Edit {
        Edit::new(&series.registration.definition, series, None)
    }

    fn new(definition: &Arc<Definition>, series: &Series, source: Option<ValueSource>) -> Edit {
        let labels = series.labels();
        Edit {
            definition: definition.clone(),
            scope: labels.scope.cloned(),
            labels: labels.own.clone(),
            registration_id: series.registration.id(),
            source,
        }
    }
}

/// The edits since a layout was started, oldest first.
#[derive(Debug, Default)]
pub(super) struct EditLog {
    /// The ID of the layout that the edits follow; `None` if edits are not being logged.
    layout_id: Option<u64>,
    edits: Vec<Edit>,
    capacity: usize,
}

impl EditLog {
    /// Appends the result of `edit`, if edits are being logged. Discards the log if it is full.
    pub(super) fn push(&mut self, edit: impl FnOnce() -> Edit) {
        match self.layout_id {
            Some(_) if self.edits.len() < self.capacity => self.edits.push(edit()),
            Some(_) => self.discard(),
            None => {}
        }
    }

    /// Discards the log, so that the next layout is built from scratch.
    pub(super) fn discard(&mut self) {
        *self = EditLog::default();
    }

    /// Whether nothing has changed since the layout `id`.
    pub(super) fn is_empty_since(&self, id: u64) -> bool {
        self.layout_id == Some(id) && self.edits.is_empty()
    }

    /// Starts a log for the layout `next_id`, which has about `series_count` series.
    ///
    /// Returns the ID of the previous layout and the edits since then, unless that log was
    /// discarded.
    pub(super) fn restart(
        &mut self,
        next_id: u64,
        series_count: usize,
    ) -> Option<(u64, Vec<Edit>)> {
        self.capacity = MIN_CAPACITY + series_count / 2;
        let edits = std::mem::take(&mut self.edits);
        self.layout_id.replace(next_id).map(|previous_id| (previous_id, edits))
    }
}
