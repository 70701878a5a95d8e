//! Reduces a scrape to the identities of its series, which do not depend on its format.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};

use foldhash::fast::RandomState;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::naming::canonical_bound;
use tachometer_source::{PageFormat, Sample, SampleFamily, SampleKind, SampleValue};

use super::in_parallel;
use super::report::OWN_PREFIX;
use super::scrape::Scrape;

/// The names, types and labels of a scrape's series, without their values.
#[derive(Debug)]
pub(super) struct Inventory<'a> {
    pub format: PageFormat,
    /// In the order of the scrape.
    pub metrics: Vec<Metric<'a>>,
    /// The index in `metrics` of each name.
    indexes: HashMap<Cow<'a, str>, usize, RandomState>,
}

#[derive(Debug)]
pub(super) struct Metric<'a> {
    /// The name of its samples, without a suffix such as `_bucket`.
    pub name: Cow<'a, str>,
    pub kind: SampleKind,
    pub help: &'a str,
    /// Sorted by their labels, which are distinct.
    pub series: Vec<Series<'a>>,
    /// The format of its scrape.
    pub format: PageFormat,
    /// How a text format writes each bound and quantile. Sorted.
    pub spellings: Vec<(Part, &'a str)>,
    /// The number of OpenMetrics `_created` lines.
    pub created_lines: usize,
}

#[derive(Debug, PartialEq)]
pub(super) struct Series<'a> {
    /// Sorted by name, without `le` and `quantile`.
    pub labels: Cow<'a, [(String, String)]>,
    /// Sorted and distinct.
    pub parts: Vec<Part>,
}

/// The names of the histograms and summaries of both scrapes.
type Wholes<'a> = HashSet<&'a str, RandomState>;

/// One of the samples that share a metric and labels. Prometheus stores each as a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Part {
    /// The sample that has the metric's own name.
    Value,
    Sum,
    Count,
    NativeBuckets,
    /// Holds the bits of an `f64`.
    Bound(u64),
    /// Holds the bits of an `f64`.
    Quantile(u64),
}

/// What a store does with the labels `le` and `quantile` of a text format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Store {
    /// It keeps them as they are written, as Prometheus 2 and VictoriaMetrics do.
    Verbatim,
    /// It gives them their canonical spelling if the metric is declared as a histogram or summary,
    /// as Prometheus 3 does.
    Respelling,
}

impl Part {
    fn bound(bound: f64) -> Part {
        // Adding zero turns a negative zero into a positive one.
        Part::Bound((bound + 0.0).to_bits())
    }

    fn quantile(quantile: f64) -> Part {
        Part::Quantile((quantile + 0.0).to_bits())
    }
}

impl<'a> Series<'a> {
    fn of(sample: &'a Sample) -> Series<'a> {
        let mut parts = Vec::new();
        let bound = |bucket: &(f64, f64)| Part::bound(bucket.0);
        match &sample.value {
            SampleValue::Classic(histogram) => {
                parts.extend(histogram.buckets.iter().map(bound));
                parts.extend((!histogram.count.is_nan()).then_some(Part::Count));
                parts.extend(histogram.sum.map(|_| Part::Sum));
            }
            SampleValue::Native(histogram) => {
                parts.extend(histogram.classic.iter().map(bound));
                parts.extend([Part::NativeBuckets, Part::Sum, Part::Count]);
            }
            SampleValue::Hdr(histogram) => {
                let bounds = match histogram.explicit() {
                    Some(explicit) => explicit.bounds(),
                    None => histogram.exported_bounds().bounds(histogram.unit()),
                };
                parts.extend(bounds.iter().copied().chain([f64::INFINITY]).map(Part::bound));
                parts.extend([Part::Sum, Part::Count]);
            }
            SampleValue::Summary(summary) => {
                parts.extend(
                    summary.quantiles.iter().map(|(quantile, _)| Part::quantile(*quantile)),
                );
                parts.extend(summary.sum.map(|_| Part::Sum));
                parts.extend(summary.count.map(|_| Part::Count));
            }
            _ => parts = vec![Part::Value],
        }
        Series { labels: Cow::Borrowed(&sample.labels), parts }
    }

    /// If `sample` is a plain one whose `label` is a number, returns it as that `part` of the series
    /// without the label.
    fn split_off(sample: &Sample, label: &str, part: fn(f64) -> Part) -> Option<Series<'a>> {
        let number = sample.as_number().and(sample.label(label)?.parse().ok())?;
        let labels = sample.labels.iter().filter(|(name, _)| name != label).cloned().collect();
        Some(Series { labels, parts: vec![part(number)] })
    }
}

impl Metric<'_> {
    /// Returns how the scrape spells a bound or quantile. Its series may differ in that.
    fn spellings_of(&self, part: Part) -> impl Iterator<Item = &str> {
        let start = self.spellings.partition_point(|(other, _)| *other < part);
        self.spellings[start..].iter().take_while(move |it| it.0 == part).map(|it| it.1)
    }

    pub fn spelling(&self, part: Part) -> Option<&str> {
        self.spellings_of(part).next()
    }

    /// Returns the value of the label of a bound or quantile in `store`, if the scrape shows it.
    pub fn stored_spelling(&self, part: Part, store: Store) -> Option<Cow<'_, str>> {
        let (bits, own_kind) = match part {
            Part::Bound(bits) => (bits, SampleKind::Histogram),
            Part::Quantile(bits) => (bits, SampleKind::Summary),
            Part::Value | Part::Sum | Part::Count | Part::NativeBuckets => return None,
        };
        // Protobuf has numbers, which every store spells in the canonical way.
        if self.format == PageFormat::Protobuf
            || store == Store::Respelling && self.kind == own_kind
        {
            return Some(canonical_bound(f64::from_bits(bits)).into());
        }
        self.spellings_of(part).map(Cow::from).reduce(|all, next| format!("{all} or {next}").into())
    }

    /// Whether this is one of the metrics that tachometer records about itself.
    pub fn is_own(&self) -> bool {
        self.name.starts_with(OWN_PREFIX)
    }

    /// Sorts the lists, and joins the series that have the same labels.
    fn sort(&mut self) {
        self.series.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
        self.series.dedup_by(|later, first| {
            let is_same = later.labels == first.labels;
            if is_same {
                first.parts.append(&mut later.parts);
            }
            is_same
        });
        for series in &mut self.series {
            series.parts.sort_unstable();
            series.parts.dedup();
        }
        self.spellings.sort_unstable();
        self.spellings.dedup();
    }
}

impl<'a> Inventory<'a> {
    /// Returns the inventories of two scrapes.
    ///
    /// JSON splits a summary into several families, and OpenMetrics a histogram that it forbids.
    /// Those are joined if either scrape has the whole, so a sample has the same place in both.
    pub fn of_both(scrapes: [&'a Scrape; 2]) -> [Inventory<'a>; 2] {
        let mut wholes = Wholes::default();
        for Scrape { samples, .. } in scrapes {
            let families = samples.families.iter().filter(|family| is_distribution(family.kind));
            wholes.extend(families.map(|family| family.name.as_str()));
        }
        in_parallel(scrapes, |scrape| Inventory::of(scrape, &wholes))
    }

    fn of(scrape: &'a Scrape, wholes: &Wholes<'_>) -> Inventory<'a> {
        let Scrape { format, samples, details } = scrape;
        let capacity = samples.families.len();
        let mut inventory = Inventory {
            format: *format,
            metrics: Vec::with_capacity(capacity),
            indexes: HashMap::with_capacity_and_hasher(capacity, RandomState::default()),
        };
        for family in &samples.families {
            inventory.add_family(family, wholes);
        }
        for (name, kind) in &details.empty_families {
            if whole_of(name, wholes).is_none() {
                inventory.add_declaration(name, *kind);
            }
        }
        for (name, texts) in &details.spellings {
            inventory.add_spellings(name, texts);
        }
        inventory.metrics.iter_mut().for_each(Metric::sort);
        inventory
    }

    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.indexes.get(name).copied()
    }

    pub fn get(&self, name: &str) -> Option<&Metric<'a>> {
        Some(&self.metrics[self.index_of(name)?])
    }

    fn add_family(&mut self, family: &'a SampleFamily, wholes: &Wholes<'_>) {
        let SampleFamily { name, kind, help, series: samples, .. } = family;
        let has_created_lines = self.format == PageFormat::OpenMetrics;
        let Some((whole, word)) = whole_of(name, wholes) else {
            let has_quantiles = wholes.contains(name.as_str());
            let metric = self.metric(name.into(), *kind);
            if metric.series.is_empty() {
                metric.series.reserve_exact(samples.len());
            }
            if metric.help.is_empty() {
                metric.help = help;
            }
            for sample in samples {
                metric.created_lines += usize::from(has_created_lines && sample.created.is_some());
                let quantile =
                    has_quantiles.then(|| Series::split_off(sample, "quantile", Part::quantile));
                metric.series.push(quantile.flatten().unwrap_or_else(|| Series::of(sample)));
            }
            return;
        };
        for sample in samples {
            let labels = Cow::Borrowed(&sample.labels[..]);
            let part = match word {
                "sum" => Some(Series { labels, parts: vec![Part::Sum] }),
                "count" => Some(Series { labels, parts: vec![Part::Count] }),
                _ => Series::split_off(sample, "le", Part::bound),
            };
            match part {
                Some(part) => self.metric(whole.into(), *kind).series.push(part),
                None => self.metric(name.into(), *kind).series.push(Series::of(sample)),
            }
        }
    }

    /// Returns the metric `name`, and adds it if necessary. `kind` is that of one of its families.
    fn metric(&mut self, name: Cow<'a, str>, kind: SampleKind) -> &mut Metric<'a> {
        let index = *self.indexes.entry(name).or_insert_with_key(|name| {
            self.metrics.push(Metric {
                name: name.clone(),
                kind,
                help: "",
                series: Vec::new(),
                format: self.format,
                spellings: Vec::new(),
                created_lines: 0,
            });
            self.metrics.len() - 1
        });
        let metric = &mut self.metrics[index];
        if metric.kind == SampleKind::Unknown || is_distribution(kind) {
            metric.kind = kind;
        }
        metric
    }

    /// Adds the metric of a `# TYPE` line that has no samples.
    fn add_declaration(&mut self, name: &'a str, kind: SampleKind) {
        // OpenMetrics declares these types without the suffix of their samples.
        let suffix = match kind {
            SampleKind::Counter => "_total",
            SampleKind::Info => "_info",
            _ => "",
        };
        if self.get(name).is_some_and(|metric| metric.kind == kind) {
            return;
        }
        let suffixed = [name, suffix].concat();
        let lacks_suffix = self.format == PageFormat::OpenMetrics && !name.ends_with(suffix);
        let is_suffixed = lacks_suffix || self.get(&suffixed).is_some();
        self.metric(if is_suffixed { suffixed.into() } else { name.into() }, kind);
    }

    fn add_spellings(&mut self, sample_name: &str, texts: &'a BTreeSet<String>) {
        let histogram = sample_name.strip_suffix("_bucket");
        let Some(index) = self.index_of(histogram.unwrap_or(sample_name)) else { return };
        let part = if histogram.is_some() { Part::bound } else { Part::quantile };
        for text in texts {
            if let Ok(number) = text.parse() {
                self.metrics[index].spellings.push((part(number), text));
            }
        }
    }
}

pub(super) fn is_distribution(kind: SampleKind) -> bool {
    matches!(kind, SampleKind::Histogram | SampleKind::GaugeHistogram | SampleKind::Summary)
}

/// If `name` is that of the buckets, sum or count of one of `wholes`, splits off its last word.
fn whole_of<'a>(name: &'a str, wholes: &Wholes<'_>) -> Option<(&'a str, &'static str)> {
    for word in ["bucket", "sum", "count"] {
        if let Some(whole) = name.strip_suffix(word).and_then(|rest| rest.strip_suffix('_')) {
            return (wholes.contains(whole) && !wholes.contains(name)).then_some((whole, word));
        }
    }
    None
}
