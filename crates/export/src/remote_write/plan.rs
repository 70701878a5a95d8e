//! What stays the same from one request to the next: series, their labels, and the metadata of families.

use super::RemoteWriteVersion;
use super::ends::Ended;
use super::symbols::SYMBOLS;
use crate::exemplars::{SPAN_ID, TRACE_ID};
use crate::number::canonical;
use crate::summaries::{Role, Summaries};
use crate::wire::Wire as _;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use tachometer_engine::columns::{FamilyLayout, Layout, SeriesLayout, is_counter, is_histogram};
use tachometer_engine::{Definition, Kind, Unit};

/// The series to send for one layout, and the ends of those that are gone.
#[derive(Debug, Default)]
pub(super) struct SeriesPlan {
    /// The ID of that layout.
    layout: u64,
    /// The other input of the plan.
    pub(super) form: Option<Form>,
    /// Every string, once. The first is empty.
    pub(super) symbols: SymbolTable,
    pub(super) families: Vec<Family>,
    pub(super) items: Vec<Item>,
    /// Index of the first item that ends a series: those are the last.
    live: usize,
    series: Vec<Series>,
    /// Name and value of each label, as indexes of symbols.
    refs: Vec<u32>,
    /// All labels as messages of 1.0, which also serve as the key of a series.
    rendered: Vec<u8>,
    /// Symbols of the names of an exemplar's labels.
    pub(super) ids: [u32; 2],
    /// Symbols that could be ids of exemplars too, so that no string is in a request twice.
    hexadecimal: HashMap<String, u32>,
}

/// Strings, rendered as fields of a request of 2.0.
#[derive(Debug, Default)]
pub(super) struct SymbolTable {
    /// For each string where its field begins, and where the string itself does.
    at: Vec<(usize, usize)>,
    fields: Vec<u8>,
}

impl SymbolTable {
    pub(super) fn len(&self) -> usize {
        self.at.len()
    }

    fn push(&mut self, text: &str) {
        let begin = self.fields.len();
        self.fields.message(SYMBOLS, |out| out.extend_from_slice(text.as_bytes()));
        self.at.push((begin, self.fields.len() - text.len()));
    }

    fn end(&self, symbol: u32) -> usize {
        self.at.get(symbol as usize + 1).map_or(self.fields.len(), |next| next.0)
    }

    /// A string behind its tag and length.
    pub(super) fn field(&self, symbol: u32) -> &[u8] {
        &self.fields[self.at[symbol as usize].0..self.end(symbol)]
    }

    pub(super) fn text(&self, symbol: u32) -> &str {
        let text = &self.fields[self.at[symbol as usize].1..self.end(symbol)];
        std::str::from_utf8(text).expect("pushed as a text")
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Form {
    pub(super) version: RemoteWriteVersion,
    /// Whether histograms are sent as series of `le` buckets, sum and count.
    pub(super) classic: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Family {
    pub(super) name: u32,
    pub(super) help: u32,
    pub(super) unit: u32,
    pub(super) kind: u64,
    /// Whether it has the sums or counts of a summary, whose metadata in 1.0 covers them.
    pub(super) is_summary_total: bool,
}

/// A scalar or histogram of the snapshot, or a series that is gone.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    /// Index of its first series.
    pub(super) series: usize,
    pub(super) item_kind: ItemKind,
    /// Index among the snapshot's scalars, or among its histograms.
    pub(super) at: usize,
    /// Index of its family. Gone series have none.
    pub(super) family: Option<usize>,
    /// When it began, in ms since 1970; zero for a gauge.
    pub(super) created: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ItemKind {
    Scalar(Kind, Unit),
    /// `reset` if it replaces another series with the same labels.
    Native {
        reset: bool,
    },
    /// One series for each bound, and for `+Inf`, sum and count.
    Classic {
        bounds: usize,
    },
    /// The end of a series of samples, or of native histograms.
    Stale {
        native: bool,
    },
}

impl Form {
    /// The bounds of a metric that is sent as a classic histogram.
    pub(super) fn classic_bounds(self, of: &Definition) -> Option<&'static [f64]> {
        let is_classic = is_histogram(of.kind) && (self.classic || of.kind != Kind::Histogram);
        is_classic.then(|| of.buckets.bounds(of.unit))
    }
}

/// One of the protocol's series for each series of a metric. Only a classic histogram has several.
pub(super) struct Part {
    name: String,
    le: Option<String>,
    pub(super) native: bool,
}

impl Part {
    /// The parts of the metric `of`, in the order in which they are sent.
    pub(super) fn all(of: &Definition, form: Form) -> Vec<Part> {
        let part = |suffix, le, native| Part { name: format!("{}{suffix}", of.name), le, native };
        let Some(bounds) = form.classic_bounds(of) else {
            return vec![part("", None, is_histogram(of.kind))];
        };
        let les = bounds.iter().map(|&bound| canonical(bound)).chain(["+Inf".to_owned()]);
        let buckets = les.map(|le| part("_bucket", Some(le), false));
        buckets.chain([part("_sum", None, false), part("_count", None, false)]).collect()
    }

    /// The labels of this part of `series`, sorted by name and without empty ones.
    pub(super) fn labels<'a>(&'a self, series: &'a SeriesLayout) -> Vec<(&'a str, &'a str)> {
        let own = series.labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let mut labels: Vec<_> = own.filter(|label| !label.1.is_empty()).collect();
        labels.push(("__name__", &self.name));
        labels.extend(self.le.as_deref().map(|le| ("le", le)));
        labels.sort_unstable();
        labels
    }
}

/// A series: where its labels end, in `refs` and in `rendered`.
#[derive(Clone, Copy, Debug)]
struct Series {
    refs: usize,
    rendered: usize,
    native: bool,
}

impl Item {
    pub(super) fn len(&self) -> usize {
        match self.item_kind {
            ItemKind::Classic { bounds } => bounds + 3,
            _ => 1,
        }
    }
}

impl SeriesPlan {
    /// Whether the plan is for `layout` and `form`.
    pub(super) fn fits(&self, layout: &Layout, form: Form) -> bool {
        self.layout == layout.id && self.form == Some(form)
    }

    /// The plan for `layout`. It has a marker for each `ended` series whose labels no live one has.
    pub(super) fn of(layout: &Layout, form: Form, ended: &[Ended]) -> SeriesPlan {
        let plan = SeriesPlan { layout: layout.id, form: Some(form), ..SeriesPlan::default() };
        let mut builder = PlanBuilder::new(plan, ended);
        let summaries = Summaries::of(layout);
        for (at, family) in layout.families.iter().enumerate() {
            builder.family(family, summaries.role(at), form);
        }
        builder.plan.live = builder.plan.items.len();
        let left = std::mem::take(&mut builder.ended);
        let mut left: Vec<usize> = left.into_iter().flat_map(HashMap::into_values).collect();
        left.sort_unstable();
        // A receiver that takes only classic histograms has no native ones to end.
        let markers = left.into_iter().map(|at| &ended[at]);
        markers.filter(|it| !(form.classic && it.native)).for_each(|it| builder.marker(it));
        builder.plan
    }

    /// Whether the plan has the families of `layout`, by name.
    pub(super) fn has_families_of(&self, layout: &Layout) -> bool {
        let mine = self.families.iter().map(|family| self.symbols.text(family.name));
        mine.eq(layout.families.iter().map(|family| family.definition.name.as_str()))
    }

    /// Drops what is sent only once, ends and resets: another snapshot follows.
    pub(super) fn proceed(&mut self) {
        self.items.truncate(self.live);
        let first_stale = self.items.last().map_or(0, |item| item.series + item.len());
        self.series.truncate(first_stale);
        let (refs, rendered) = self.series.last().map_or((0, 0), |last| (last.refs, last.rendered));
        self.refs.truncate(refs);
        self.rendered.truncate(rendered);
        for item in &mut self.items {
            if let ItemKind::Native { reset } = &mut item.item_kind {
                *reset = false;
            }
        }
    }

    /// The series that it ends.
    pub(super) fn ended(&self) -> Vec<Ended> {
        let gone = self.items[self.live..].iter();
        gone.map(|item| Ended {
            labels: self.labels(item.series).map(|(k, v)| (k.to_owned(), v.to_owned())).collect(),
            native: self.series[item.series].native,
        })
        .collect()
    }

    /// Name and value of each label of a series.
    fn labels(&self, series: usize) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.refs(series).chunks_exact(2);
        pairs.map(|pair| (self.symbols.text(pair[0]), self.symbols.text(pair[1])))
    }

    /// The symbol of a text of hexadecimal digits, if the plan has it.
    pub(super) fn hexadecimal(&self, text: &[u8]) -> Option<u32> {
        if self.hexadecimal.is_empty() {
            return None;
        }
        self.hexadecimal.get(std::str::from_utf8(text).ok()?).copied()
    }

    fn ranges(&self, series: usize) -> (Range<usize>, Range<usize>) {
        let from = series.checked_sub(1).map(|last| self.series[last]);
        let (refs, rendered) = from.map_or((0, 0), |from| (from.refs, from.rendered));
        (refs..self.series[series].refs, rendered..self.series[series].rendered)
    }

    /// The labels of a series as messages of 1.0.
    pub(super) fn rendered(&self, series: usize) -> &[u8] {
        &self.rendered[self.ranges(series).1]
    }

    /// The labels of a series, as indexes of symbols.
    pub(super) fn refs(&self, series: usize) -> &[u32] {
        &self.refs[self.ranges(series).0]
    }
}

struct PlanBuilder {
    plan: SeriesPlan,
    symbols: HashMap<String, u32>,
    /// The labels of all series so far.
    taken: HashSet<Vec<u8>>,
    /// The indices of the ended series that no live one has replaced, by labels: those of samples, and those of native
    /// histograms.
    ended: [HashMap<Vec<u8>, usize>; 2],
}

impl PlanBuilder {
    fn new(plan: SeriesPlan, all: &[Ended]) -> Self {
        let mut ended = [HashMap::new(), HashMap::new()];
        for (at, Ended { labels, native }) in all.iter().enumerate() {
            let mut rendered = Vec::new();
            for (name, value) in labels {
                rendered.pair(1, name.as_bytes(), value.as_bytes());
            }
            // A marker that is sent again may repeat a series.
            ended[usize::from(*native)].entry(rendered).or_insert(at);
        }
        let (symbols, taken) = (HashMap::new(), HashSet::new());
        let mut builder = PlanBuilder { plan, symbols, taken, ended };
        builder.symbol("");
        builder.plan.ids = [TRACE_ID, SPAN_ID].map(|name| builder.symbol(name));
        builder
    }

    fn symbol(&mut self, text: &str) -> u32 {
        if let Some(&at) = self.symbols.get(text) {
            return at;
        }
        let at = self.plan.symbols.len() as u32;
        self.plan.symbols.push(text);
        self.symbols.insert(text.to_owned(), at);
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if [16, 32].contains(&text.len()) && text.bytes().all(is_digit) {
            self.plan.hexadecimal.insert(text.to_owned(), at);
        }
        at
    }

    fn family(&mut self, family: &FamilyLayout, role: Role, form: Form) {
        let definition = &family.definition;
        let parts = Part::all(definition, form);
        // The numbers of the types in both versions.
        let (kind, begins) = match (role, definition.kind) {
            (Role::Quantiles(_), _) => (5, false),
            (Role::Total(_), _) => (5, true),
            (_, kind) if is_counter(kind) => (1, true),
            (_, kind) if is_histogram(kind) => (3, true),
            (_, Kind::Info) => (6, false),
            (_, Kind::StateSet) => (7, false),
            _ => (2, false),
        };
        let index = self.plan.families.len();
        let name = self.symbol(&definition.name);
        let help = self.symbol(&definition.help);
        let unit = self.symbol(definition.unit.suffix().unwrap_or_default());
        let is_summary_total = matches!(role, Role::Total(_));
        self.plan.families.push(Family { name, help, unit, kind, is_summary_total });
        for series in &family.series {
            let first = self.plan.series.len();
            let mut item_kind = match form.classic_bounds(definition) {
                Some(bounds) => ItemKind::Classic { bounds: bounds.len() },
                None if is_histogram(definition.kind) => ItemKind::Native { reset: false },
                None => ItemKind::Scalar(definition.kind, definition.unit),
            };
            for part in &parts {
                self.push_series(part.labels(series).into_iter(), part.native);
            }
            // Without their empty labels two series may be the same to the receiver: the first is sent.
            if !self.taken.insert(self.plan.rendered(first).to_vec()) {
                let (refs, rendered) = self.plan.ranges(first);
                self.plan.refs.truncate(refs.start);
                self.plan.rendered.truncate(rendered.start);
                self.plan.series.truncate(first);
                continue;
            }
            for at in first..self.plan.series.len() {
                let native = self.plan.series[at].native;
                let replaced = self.ended[usize::from(native)].remove(self.plan.rendered(at));
                if let ItemKind::Native { reset } = &mut item_kind {
                    *reset = replaced.is_some();
                }
            }
            let created = if begins { series.created().as_millis() as u64 } else { 0 };
            let item =
                Item { series: first, item_kind, at: series.value, family: Some(index), created };
            self.plan.items.push(item);
        }
    }

    fn push_series<'a>(&mut self, labels: impl Iterator<Item = (&'a str, &'a str)>, native: bool) {
        for (key, value) in labels {
            let refs = [self.symbol(key), self.symbol(value)];
            self.plan.refs.extend(refs);
            self.plan.rendered.pair(1, key.as_bytes(), value.as_bytes());
        }
        let (refs, rendered) = (self.plan.refs.len(), self.plan.rendered.len());
        self.plan.series.push(Series { refs, rendered, native });
    }

    /// Adds a staleness marker.
    fn marker(&mut self, Ended { labels, native }: &Ended) {
        let (series, item_kind) = (self.plan.series.len(), ItemKind::Stale { native: *native });
        self.push_series(labels.iter().map(|(k, v)| (k.as_str(), v.as_str())), *native);
        self.plan.items.push(Item { series, item_kind, at: 0, family: None, created: 0 });
    }
}
