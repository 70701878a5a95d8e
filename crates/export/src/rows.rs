//! Renders each series' name and labels for the line formats: InfluxDB, Graphite, StatsD and CSV.
//!
//! Some formats cannot represent every label value, so two series may render identically and be
//! merged by the receiver. The first such series is unchanged. Each later one gets a [`COLLISION`]
//! label with a hash of its real name and labels. The hash is the same in every process. If a
//! series' labels are too long for the receiver, the `collision` label replaces them.

use super::rejected;
use super::template::Template;
use std::collections::HashSet;
use std::hash::BuildHasher as _;
use tachometer_engine::columns::Layout;
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

/// The label that distinguishes series that would otherwise render identically.
const COLLISION: &str = "collision";

/// The rendered name and labels of each series, with a [`Row`] that locates the series' value.
pub(super) type Rows = Template<Row>;

/// Where to find the value of a series in a snapshot, and how to interpret it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) kind: Kind,
    pub(super) unit: Unit,
    /// The index in the snapshot's list of histograms or of scalars (all other series).
    pub(super) value_index: usize,
    /// The index of the series' metric in the layout (the snapshot's list of metrics and series).
    pub(super) family: usize,
}

/// The name and labels of a series, as they are passed to a format for rendering.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeriesName<'a> {
    pub(super) kind: Kind,
    pub(super) unit: Unit,
    pub(super) name: &'a str,
    labels: &'a Labels,
    /// The value of the [`COLLISION`] label, if the series needs one.
    collision: Option<&'a str>,
}

impl<'a> SeriesName<'a> {
    #[inline]
    fn new(definition: &'a Definition, labels: &'a Labels) -> Self {
        let Definition { kind, unit, name, .. } = definition;
        SeriesName { kind: *kind, unit: *unit, name, labels, collision: None }
    }

    /// Returns the FNV-1a hash of the name and labels, in hexadecimal.
    #[inline]
    fn hash(self) -> String {
        let labels = self.labels.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        tachometer_support::fnv::fingerprint(std::iter::once(self.name).chain(labels))
    }

    /// Returns the labels to render, including the [`COLLISION`] label if there is one.
    #[inline]
    pub(super) fn labels(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let labels = self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        // The hash replaces any `collision` label that the series already has. That loses nothing,
        // because the label is part of the hash.
        let labels = labels.filter(move |(name, _)| self.collision.is_none() || *name != COLLISION);
        labels.chain(self.collision.map(|hash| (COLLISION, hash)))
    }

    /// Like [`SeriesName::labels`], but skips empty values, which some formats forbid.
    #[inline]
    pub(super) fn non_empty_labels(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.labels().filter(|(_, value)| !value.is_empty())
    }

    /// Returns `name` unless it is `reserved`. Otherwise appends underscores until it differs from
    /// every label name of the series.
    #[inline]
    pub(super) fn unreserved_name(self, name: &str, reserved: &[&str]) -> String {
        let mut candidate = name.to_owned();
        if reserved.contains(&name) {
            candidate.push('_');
            while self.labels.iter().any(|(other, _)| *other == candidate) {
                candidate.push('_');
            }
        }
        candidate
    }
}

impl Rows {
    /// Renders the name and labels of each series of `layout`. If the result for a series is longer
    /// than `max_bytes`, the `collision` label replaces its labels. Returns `false` if the layout
    /// was already rendered.
    #[inline]
    pub(super) fn render_layout(
        &mut self,
        layout: &Layout,
        max_bytes: usize,
        render: impl Fn(&mut Vec<u8>, SeriesName<'_>),
    ) -> bool {
        if !self.clear_if_stale(layout) {
            return false;
        }

        let hasher = foldhash::fast::FixedState::default();
        let mut rendered_hashes = HashSet::with_capacity(layout.len());
        let no_labels = Labels::default();
        for (index, family) in layout.families.iter().enumerate() {
            let definition = &*family.definition;
            for series in &family.series {
                let start = self.bytes.len();
                let mut series_name = SeriesName::new(definition, &series.labels);
                render(&mut self.bytes, series_name);
                let is_too_long = self.bytes.len() - start > max_bytes;
                // Comparing hashes is enough, because a false match only adds a label.
                if is_too_long || !rendered_hashes.insert(hasher.hash_one(&self.bytes[start..])) {
                    self.bytes.truncate(start);
                    let hash = series_name.hash();
                    series_name.collision = Some(&hash);
                    if is_too_long {
                        series_name.labels = &no_labels;
                    }
                    render(&mut self.bytes, series_name);
                }
                let Definition { kind, unit, .. } = *definition;
                let value_index = series.value_index;
                self.push_placeholder(Row { kind, unit, value_index, family: index });
            }
        }
        true
    }
}

/// Returns one list of rendered bucket bounds for each family, without `+Inf`. The list is empty if
/// `has_buckets` returns `false` for the family's kind.
#[inline]
pub(super) fn bound_texts(
    layout: &Layout,
    has_buckets: impl Fn(Kind) -> bool,
    render: impl Fn(f64) -> String,
) -> Vec<Vec<String>> {
    let texts = |Definition { kind, buckets, unit, .. }: &Definition| {
        let bounds = if has_buckets(*kind) { buckets.bounds(*unit) } else { &[] };
        bounds.iter().map(|bound| render(*bound)).collect()
    };
    layout.families.iter().map(|family| texts(&family.definition)).collect()
}

/// Calls `write` for each `static` handle that could not be registered. The arguments are the name
/// of the series that reports the handle, the handle's index, and its number of updates.
#[inline]
pub(super) fn for_each_rejected(
    snapshot: &Snapshot,
    mut write: impl FnMut(SeriesName<'_>, usize, u64),
) {
    let Some(definition) = rejected::definition(snapshot) else { return };
    for (index, (labels, count)) in rejected::series(snapshot).enumerate() {
        write(SeriesName::new(&definition, &labels), index, count);
    }
}
