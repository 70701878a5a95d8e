//! The contents of a request that depend only on the set of series: their labels, the metadata of
//! each family, and the staleness markers of the series that have ended.

use super::RemoteWriteVersion;
use super::staleness::EndedSeries;
use super::symbols::SYMBOLS;
use crate::exemplars::{SPAN_ID, TRACE_ID};
use crate::number::canonical_bound;
use crate::summaries::{Role, Summaries, with_canonical_quantile};
use crate::wire::Wire as _;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use tachometer_engine::columns::{FamilyLayout, Layout, SeriesLayout, is_counter, is_histogram};
use tachometer_engine::{Definition, Kind, Unit};

/// The values of `MetricType`, which are the same in both versions.
pub(super) mod metric_type {
    pub const COUNTER: u64 = 1;
    pub const GAUGE: u64 = 2;
    pub const HISTOGRAM: u64 = 3;
    pub const SUMMARY: u64 = 5;
    pub const INFO: u64 = 6;
    pub const STATE_SET: u64 = 7;
}

/// The series to send for one layout (a snapshot's list of families and series), and the staleness
/// markers of removed series.
#[derive(Debug, Default)]
pub(super) struct SeriesPlan {
    /// The ID of the layout that the plan was built for.
    layout_id: u64,
    /// The format that the plan was built for, or `None` if it must be rebuilt.
    pub(super) format: Option<SeriesFormat>,
    /// The interned strings, which remote write 2.0 calls symbols. The first is empty.
    pub(super) symbols: SymbolTable,
    pub(super) families: Vec<Family>,
    pub(super) items: Vec<Item>,
    /// The series that get staleness markers. Their items are at the end of `items`.
    pub(super) markers: Vec<EndedSeries>,
    /// Where the labels of each remote write series end.
    label_ends: Vec<LabelEnds>,
    /// Name and value of each label, as indexes of symbols.
    label_refs: Vec<u32>,
    /// All labels, encoded as 1.0 messages. The encoded labels also identify a series.
    v1_labels: Vec<u8>,
    /// The symbols of an exemplar's label names, `trace_id` and `span_id`.
    pub(super) exemplar_label_names: [u32; 2],
    /// The symbols of strings that look like trace or span IDs. Exemplars reuse them, so that no
    /// request contains a string twice.
    id_symbols: HashMap<String, u32>,
}

/// Strings, encoded as fields of a 2.0 request.
#[derive(Debug, Default)]
pub(super) struct SymbolTable {
    /// The position of each string's text in `fields`. The tag and length precede the text.
    text_ranges: Vec<Range<usize>>,
    fields: Vec<u8>,
}

impl SymbolTable {
    pub(super) fn len(&self) -> usize {
        self.text_ranges.len()
    }

    fn push(&mut self, text: &str) {
        self.fields.message(SYMBOLS, |out| out.extend_from_slice(text.as_bytes()));
        self.text_ranges.push(self.fields.len() - text.len()..self.fields.len());
    }

    /// Returns a string with its tag and length prefix.
    pub(super) fn field(&self, symbol: u32) -> &[u8] {
        let index = symbol as usize;
        let start = if index == 0 { 0 } else { self.text_ranges[index - 1].end };
        &self.fields[start..self.text_ranges[index].end]
    }

    pub(super) fn text(&self, symbol: u32) -> &str {
        let text = &self.fields[self.text_ranges[symbol as usize].clone()];
        std::str::from_utf8(text).expect("symbols are pushed as strings")
    }
}

/// The settings that determine how series are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SeriesFormat {
    pub(super) version: RemoteWriteVersion,
    /// Whether histograms are sent as series of `le` buckets, sum and count.
    pub(super) classic_histograms: bool,
}

/// The metadata of a family. Its name, help text and unit are indexes of symbols.
#[derive(Clone, Copy, Debug)]
pub(super) struct Family {
    pub(super) name: u32,
    pub(super) help: u32,
    pub(super) unit: u32,
    pub(super) metric_type: u64,
    /// Whether this family holds the sums or counts of a summary. In 1.0, the summary's metadata
    /// covers them.
    pub(super) is_summary_sum_or_count: bool,
}

/// A scalar (a series with a single number) or histogram of the snapshot, or a staleness marker. An
/// item is sent as one or more remote write series, which are all in the same request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    /// The index of the item's first remote write series.
    pub(super) first_series: usize,
    pub(super) kind: ItemKind,
    /// The index among the snapshot's scalars, or among its histograms. Unused for a marker.
    pub(super) value_index: usize,
    /// The index of the item's family, or `None` for a staleness marker.
    pub(super) family: Option<usize>,
    /// The start time in Unix milliseconds. If there is none, and in 1.0, it is zero and not sent.
    ///
    /// Release candidates 1 to 3 of the 2.0 specification put the start time in the series, and
    /// candidate 4 puts it in each sample or histogram. It is sent in both places, which is safe
    /// because a receiver skips unknown fields.
    pub(super) created_ms: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ItemKind {
    Scalar(Kind, Unit),
    /// A native histogram. `is_reset` is set if it replaces an ended series with the same labels.
    Native {
        is_reset: bool,
    },
    /// A classic histogram with this number of finite `bounds`. It is sent as one series for each
    /// bound, and three more for `+Inf`, the sum and the count.
    Classic {
        bounds: usize,
    },
    /// A staleness marker for a series of samples or of native histograms.
    Stale {
        is_native: bool,
    },
}

impl SeriesFormat {
    /// Returns the bounds of a metric if it is sent as a classic histogram. A float histogram is
    /// always sent in that way.
    pub(super) fn classic_bounds(self, definition: &Definition) -> Option<&'static [f64]> {
        let is_classic = is_histogram(definition.kind)
            && (self.classic_histograms || definition.kind != Kind::Histogram);
        is_classic.then(|| definition.buckets.bounds(definition.unit))
    }
}

/// The name and `le` label of one remote write series. A classic histogram is sent as several such
/// series: one for each bucket, one for the sum and one for the count. Any other series of a
/// snapshot is sent as a single remote write series.
pub(super) struct SeriesName {
    name: String,
    le: Option<String>,
    /// Whether the series holds native histograms rather than float samples.
    pub(super) is_native: bool,
}

impl SeriesName {
    /// Returns the series names of a metric, in the order in which they are sent.
    pub(super) fn all(definition: &Definition, format: SeriesFormat) -> Vec<SeriesName> {
        let name = |suffix, le, is_native| SeriesName {
            name: format!("{}{suffix}", definition.name),
            le,
            is_native,
        };
        let Some(bounds) = format.classic_bounds(definition) else {
            return vec![name("", None, is_histogram(definition.kind))];
        };
        let le_values =
            bounds.iter().map(|&bound| canonical_bound(bound)).chain(["+Inf".to_owned()]);
        let buckets = le_values.map(|le| name("_bucket", Some(le), false));
        buckets.chain([name("_sum", None, false), name("_count", None, false)]).collect()
    }

    /// Returns the non-empty labels of `series` together with `__name__` and `le`, sorted by name.
    pub(super) fn labels<'a>(&'a self, series: &'a SeriesLayout) -> Vec<(&'a str, &'a str)> {
        let labels = series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let mut labels: Vec<_> = labels.filter(|(_, value)| !value.is_empty()).collect();
        labels.push(("__name__", &self.name));
        labels.extend(self.le.as_deref().map(|le| ("le", le)));
        labels.sort_unstable();
        labels
    }
}

/// The end offsets of a series' labels in the plan's `label_refs` and `v1_labels`.
#[derive(Clone, Copy, Debug, Default)]
struct LabelEnds {
    label_refs_end: usize,
    v1_labels_end: usize,
}

impl Item {
    /// Returns the number of remote write series that the item is sent as.
    pub(super) fn series_count(&self) -> usize {
        match self.kind {
            ItemKind::Classic { bounds } => bounds + 3,
            _ => 1,
        }
    }
}

impl SeriesPlan {
    /// Whether the plan is for `layout` and `format`.
    pub(super) fn matches(&self, layout: &Layout, format: SeriesFormat) -> bool {
        self.layout_id == layout.id && self.format == Some(format)
    }

    /// Builds the plan for `layout`, with a staleness marker for each `ended` series, unless a live
    /// series has the same labels.
    pub(super) fn new(layout: &Layout, format: SeriesFormat, ended: &[EndedSeries]) -> SeriesPlan {
        let plan =
            SeriesPlan { layout_id: layout.id, format: Some(format), ..SeriesPlan::default() };
        let mut builder = PlanBuilder::new(plan, ended);
        let summaries = Summaries::from_layout(layout);
        for (index, family) in layout.families.iter().enumerate() {
            builder.push_family(family, summaries.role(index), format);
        }

        let mut marker_indexes: Vec<usize> =
            builder.ended.iter().flat_map(HashMap::values).copied().collect();
        marker_indexes.sort_unstable();
        let markers = marker_indexes.into_iter().map(|index| &ended[index]);
        // Skip the markers of native histograms if the receiver accepts only classic ones, because
        // it has stored no native histograms.
        for marker in markers.filter(|marker| !(format.classic_histograms && marker.is_native)) {
            builder.push_marker(marker);
        }
        builder.plan
    }

    /// Whether the plan and `layout` have the same family names.
    pub(super) fn has_families_of(&self, layout: &Layout) -> bool {
        let names = self.families.iter().map(|family| self.symbols.text(family.name));
        names.eq(layout.families.iter().map(|family| family.definition.name.as_str()))
    }

    /// Removes the staleness markers and clears the `is_reset` flags of native histograms, because
    /// both are sent with only one snapshot.
    pub(super) fn clear_markers_and_resets(&mut self) {
        self.items.truncate(self.items.len() - self.markers.len());
        self.markers = Vec::new();
        for item in &mut self.items {
            if let ItemKind::Native { is_reset } = &mut item.kind {
                *is_reset = false;
            }
        }
    }

    /// Returns the symbol of a hexadecimal trace or span ID, if the plan has it.
    pub(super) fn id_symbol(&self, text: &[u8]) -> Option<u32> {
        if self.id_symbols.is_empty() {
            return None;
        }
        self.id_symbols.get(std::str::from_utf8(text).ok()?).copied()
    }

    /// Returns the ends of the previous series' labels, where the labels of `series` start.
    fn previous_ends(&self, series: usize) -> LabelEnds {
        series.checked_sub(1).map_or(LabelEnds::default(), |index| self.label_ends[index])
    }

    /// Returns the labels of a series, encoded as 1.0 messages.
    pub(super) fn v1_labels(&self, series: usize) -> &[u8] {
        let start = self.previous_ends(series).v1_labels_end;
        &self.v1_labels[start..self.label_ends[series].v1_labels_end]
    }

    /// The labels of a series, as indexes of symbols.
    pub(super) fn label_refs(&self, series: usize) -> &[u32] {
        let start = self.previous_ends(series).label_refs_end;
        &self.label_refs[start..self.label_ends[series].label_refs_end]
    }
}

struct PlanBuilder {
    plan: SeriesPlan,
    /// The symbol of each string that has been interned.
    symbols: HashMap<String, u32>,
    /// The encoded labels of all series added so far, for detecting duplicates.
    seen_labels: HashSet<Vec<u8>>,
    /// The ended series that no live series has replaced so far. Each map leads from a series'
    /// encoded labels to its index in the `ended_series` argument of `new`. The first map is for
    /// series of samples, and the second is for native histograms.
    ended: [HashMap<Vec<u8>, usize>; 2],
}

impl PlanBuilder {
    fn new(plan: SeriesPlan, ended_series: &[EndedSeries]) -> Self {
        let mut ended = [HashMap::new(), HashMap::new()];
        for (index, EndedSeries { labels, is_native }) in ended_series.iter().enumerate() {
            let mut v1_labels = Vec::new();
            for (name, value) in labels {
                v1_labels.pair(1, name.as_bytes(), value.as_bytes());
            }
            // A resent marker may duplicate another marker. Keep the first.
            ended[usize::from(*is_native)].entry(v1_labels).or_insert(index);
        }
        let mut builder =
            PlanBuilder { plan, symbols: HashMap::new(), seen_labels: HashSet::new(), ended };
        builder.intern("");
        builder.plan.exemplar_label_names = [TRACE_ID, SPAN_ID].map(|name| builder.intern(name));
        builder
    }

    fn intern(&mut self, text: &str) -> u32 {
        if let Some(&index) = self.symbols.get(text) {
            return index;
        }
        let index = self.plan.symbols.len() as u32;
        self.plan.symbols.push(text);
        self.symbols.insert(text.to_owned(), index);
        let is_hex_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        // A span ID has 16 hexadecimal digits, and a trace ID 32.
        if [16, 32].contains(&text.len()) && text.bytes().all(is_hex_digit) {
            self.plan.id_symbols.insert(text.to_owned(), index);
        }
        index
    }

    fn push_family(&mut self, family: &FamilyLayout, role: Role, format: SeriesFormat) {
        let definition = &family.definition;
        let series_names = SeriesName::all(definition, format);
        let (metric_type, has_start_time) = match (role, definition.kind) {
            (Role::Quantiles(_), _) => (metric_type::SUMMARY, false),
            (Role::SumOrCount(_), _) => (metric_type::SUMMARY, true),
            (_, kind) if is_counter(kind) => (metric_type::COUNTER, true),
            (_, kind) if is_histogram(kind) => (metric_type::HISTOGRAM, true),
            (_, Kind::Info) => (metric_type::INFO, false),
            (_, Kind::StateSet) => (metric_type::STATE_SET, false),
            _ => (metric_type::GAUGE, false),
        };
        let has_start_time = has_start_time && format.version == RemoteWriteVersion::V2;
        let family_index = self.plan.families.len();
        let name = self.intern(&definition.name);
        let help = self.intern(&definition.help);
        let unit = self.intern(definition.unit.suffix().unwrap_or_default());
        let is_summary_sum_or_count = matches!(role, Role::SumOrCount(_));
        self.plan.families.push(Family { name, help, unit, metric_type, is_summary_sum_or_count });

        for series in &family.series {
            let first_series = self.plan.label_ends.len();
            let mut kind = match format.classic_bounds(definition) {
                Some(bounds) => ItemKind::Classic { bounds: bounds.len() },
                None if is_histogram(definition.kind) => ItemKind::Native { is_reset: false },
                None => ItemKind::Scalar(definition.kind, definition.unit),
            };
            let labelled = with_canonical_quantile(definition.kind, series);
            for name in &series_names {
                self.push_series(name.labels(&labelled).into_iter());
            }
            // Two series may be identical once empty labels are removed. Only the first is sent.
            if !self.seen_labels.insert(self.plan.v1_labels(first_series).to_vec()) {
                continue;
            }
            for (index, name) in (first_series..).zip(&series_names) {
                let replaced =
                    self.ended[usize::from(name.is_native)].remove(self.plan.v1_labels(index));
                if let ItemKind::Native { is_reset } = &mut kind {
                    *is_reset = replaced.is_some();
                }
            }

            let start = series.start_time().filter(|_| has_start_time);
            self.plan.items.push(Item {
                first_series,
                kind,
                value_index: series.value_index,
                family: Some(family_index),
                created_ms: start.map_or(0, |start| start.as_millis() as u64),
            });
        }
    }

    fn push_series<'a>(&mut self, labels: impl Iterator<Item = (&'a str, &'a str)>) {
        for (key, value) in labels {
            let label_refs = [self.intern(key), self.intern(value)];
            self.plan.label_refs.extend(label_refs);
            self.plan.v1_labels.pair(1, key.as_bytes(), value.as_bytes());
        }
        let label_refs_end = self.plan.label_refs.len();
        let v1_labels_end = self.plan.v1_labels.len();
        self.plan.label_ends.push(LabelEnds { label_refs_end, v1_labels_end });
    }

    /// Adds a staleness marker.
    fn push_marker(&mut self, ended: &EndedSeries) {
        let first_series = self.plan.label_ends.len();
        self.push_series(ended.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())));
        let kind = ItemKind::Stale { is_native: ended.is_native };
        let item = Item { first_series, kind, value_index: 0, family: None, created_ms: 0 };
        self.plan.items.push(item);
        self.plan.markers.push(ended.clone());
    }
}
