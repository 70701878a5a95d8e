//! The contents of a request that depend only on the *layout* (a snapshot's set of series): the
//! series, their labels, and the metadata of each *family* (metric).
//!
//! A series that has ended is sent once more with a *staleness marker*, which is a special NaN.

use super::RemoteWriteVersion;
use super::ends::EndedSeries;
use super::symbols::SYMBOLS;
use crate::exemplars::{SPAN_ID, TRACE_ID};
use crate::number::canonical_bound;
use crate::summaries::{Role, Summaries};
use crate::wire::Wire as _;
use std::collections::{HashMap, HashSet};
use tachometer_engine::columns::{FamilyLayout, Layout, SeriesLayout, is_counter, is_histogram};
use tachometer_engine::{Definition, Kind, Unit};

/// The series to send for one layout, and the staleness markers of removed series.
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
    /// For each string, the offsets in `fields` at which its field and its text start.
    offsets: Vec<(usize, usize)>,
    fields: Vec<u8>,
}

impl SymbolTable {
    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }

    fn push(&mut self, text: &str) {
        let begin = self.fields.len();
        self.fields.message(SYMBOLS, |out| out.extend_from_slice(text.as_bytes()));
        self.offsets.push((begin, self.fields.len() - text.len()));
    }

    /// Returns the offset in `fields` at which a string ends.
    fn end(&self, symbol: u32) -> usize {
        self.offsets.get(symbol as usize + 1).map_or(self.fields.len(), |next| next.0)
    }

    /// Returns a string with its tag and length prefix.
    pub(super) fn field(&self, symbol: u32) -> &[u8] {
        &self.fields[self.offsets[symbol as usize].0..self.end(symbol)]
    }

    pub(super) fn text(&self, symbol: u32) -> &str {
        let text = &self.fields[self.offsets[symbol as usize].1..self.end(symbol)];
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
    /// The start time in Unix milliseconds, or zero for a gauge.
    pub(super) created: u64,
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

/// The name and `le` label of one of the remote write series that a snapshot's series is sent as. A
/// classic histogram has a part for each bucket, one for the sum and one for the count. Any other
/// metric has a single part.
pub(super) struct Part {
    name: String,
    le: Option<String>,
    /// Whether the part holds native histograms rather than float samples.
    pub(super) is_native: bool,
}

impl Part {
    /// Returns the parts of a metric, in the order in which they are sent.
    pub(super) fn all(definition: &Definition, format: SeriesFormat) -> Vec<Part> {
        let part = |suffix, le, is_native| Part {
            name: format!("{}{suffix}", definition.name),
            le,
            is_native,
        };
        let Some(bounds) = format.classic_bounds(definition) else {
            return vec![part("", None, is_histogram(definition.kind))];
        };
        let le_values =
            bounds.iter().map(|&bound| canonical_bound(bound)).chain(["+Inf".to_owned()]);
        let buckets = le_values.map(|le| part("_bucket", Some(le), false));
        buckets.chain([part("_sum", None, false), part("_count", None, false)]).collect()
    }

    /// The labels of this part of `series`, sorted by name and without empty ones.
    pub(super) fn labels<'a>(&'a self, series: &'a SeriesLayout) -> Vec<(&'a str, &'a str)> {
        let labels = series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let mut labels: Vec<_> = labels.filter(|label| !label.1.is_empty()).collect();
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
        for (at, family) in layout.families.iter().enumerate() {
            builder.push_family(family, summaries.role(at), format);
        }
        let unreplaced = std::mem::take(&mut builder.ended);
        let mut unreplaced: Vec<usize> =
            unreplaced.into_iter().flat_map(HashMap::into_values).collect();
        unreplaced.sort_unstable();
        let markers = unreplaced.into_iter().map(|at| &ended[at]);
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
        series.checked_sub(1).map_or(LabelEnds::default(), |at| self.label_ends[at])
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
    /// The ended series that no live series has replaced so far, as a map from encoded labels to
    /// the position in the list that was passed to `new`. The first map is for series of samples,
    /// and the second is for native histograms.
    ended: [HashMap<Vec<u8>, usize>; 2],
}

impl PlanBuilder {
    fn new(plan: SeriesPlan, ended_series: &[EndedSeries]) -> Self {
        let mut ended = [HashMap::new(), HashMap::new()];
        for (at, EndedSeries { labels, is_native }) in ended_series.iter().enumerate() {
            let mut v1_labels = Vec::new();
            for (name, value) in labels {
                v1_labels.pair(1, name.as_bytes(), value.as_bytes());
            }
            // A resent marker may duplicate another marker. Keep the first.
            ended[usize::from(*is_native)].entry(v1_labels).or_insert(at);
        }
        let (symbols, seen_labels) = (HashMap::new(), HashSet::new());
        let mut builder = PlanBuilder { plan, symbols, seen_labels, ended };
        builder.intern("");
        builder.plan.exemplar_label_names = [TRACE_ID, SPAN_ID].map(|name| builder.intern(name));
        builder
    }

    fn intern(&mut self, text: &str) -> u32 {
        if let Some(&at) = self.symbols.get(text) {
            return at;
        }
        let at = self.plan.symbols.len() as u32;
        self.plan.symbols.push(text);
        self.symbols.insert(text.to_owned(), at);
        let is_hex_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        // A span ID has 16 hexadecimal digits, and a trace ID 32.
        if [16, 32].contains(&text.len()) && text.bytes().all(is_hex_digit) {
            self.plan.id_symbols.insert(text.to_owned(), at);
        }
        at
    }

    fn push_family(&mut self, family: &FamilyLayout, role: Role, format: SeriesFormat) {
        let definition = &family.definition;
        let parts = Part::all(definition, format);
        // Both versions use the same metric type numbers: counter 1, gauge 2, histogram 3, summary
        // 5, info 6 and state set 7.
        let (metric_type, has_start_time) = match (role, definition.kind) {
            (Role::Quantiles(_), _) => (5, false),
            (Role::SumOrCount(_), _) => (5, true),
            (_, kind) if is_counter(kind) => (1, true),
            (_, kind) if is_histogram(kind) => (3, true),
            (_, Kind::Info) => (6, false),
            (_, Kind::StateSet) => (7, false),
            _ => (2, false),
        };
        let index = self.plan.families.len();
        let name = self.intern(&definition.name);
        let help = self.intern(&definition.help);
        let unit = self.intern(definition.unit.suffix().unwrap_or_default());
        let is_summary_sum_or_count = matches!(role, Role::SumOrCount(_));
        self.plan.families.push(Family { name, help, unit, metric_type, is_summary_sum_or_count });
        for series in &family.series {
            let first = self.plan.label_ends.len();
            let mut kind = match format.classic_bounds(definition) {
                Some(bounds) => ItemKind::Classic { bounds: bounds.len() },
                None if is_histogram(definition.kind) => ItemKind::Native { is_reset: false },
                None => ItemKind::Scalar(definition.kind, definition.unit),
            };
            for part in &parts {
                self.push_series(part.labels(series).into_iter());
            }
            // Two series may be identical once empty labels are removed. Only the first is sent.
            if !self.seen_labels.insert(self.plan.v1_labels(first).to_vec()) {
                continue;
            }
            for (at, part) in (first..).zip(&parts) {
                let replaced =
                    self.ended[usize::from(part.is_native)].remove(self.plan.v1_labels(at));
                if let ItemKind::Native { is_reset } = &mut kind {
                    *is_reset = replaced.is_some();
                }
            }
            let created = if has_start_time { series.created().as_millis() as u64 } else { 0 };
            let item = Item {
                first_series: first,
                kind,
                value_index: series.value_index,
                family: Some(index),
                created,
            };
            self.plan.items.push(item);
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
        let series = self.plan.label_ends.len();
        self.push_series(ended.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())));
        let kind = ItemKind::Stale { is_native: ended.is_native };
        self.plan.items.push(Item {
            first_series: series,
            kind,
            value_index: 0,
            family: None,
            created: 0,
        });
        self.plan.markers.push(ended.clone());
    }
}
