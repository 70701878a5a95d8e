//! Reduces a scrape to the identities of its series, which do not depend on its format.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use tachometer_engine::columns::HistogramExt as _;
use tachometer_source::{PageFormat, Sample, SampleFamily, SampleKind, SampleValue};

use super::scrape::Scrape;

/// The names, types and labels of a scrape's series, without their values.
#[derive(Debug)]
pub(super) struct Inventory {
    pub format: PageFormat,
    /// By the name of their samples, without a suffix such as `_bucket`.
    pub metrics: BTreeMap<String, Metric>,
}

/// Sorted by name, without `le` and `quantile`.
pub(super) type Labels = Vec<(String, String)>;

#[derive(Debug, Default)]
pub(super) struct Metric {
    pub kind: SampleKind,
    pub help: String,
    pub series: HashMap<Labels, BTreeSet<Part>>,
    /// How a text format writes each bound and quantile.
    pub spellings: HashMap<Part, String>,
    /// The number of OpenMetrics `_created` lines.
    pub created_lines: usize,
}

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

impl Part {
    fn bound(bound: f64) -> Part {
        // Adding zero turns a negative zero into a positive one.
        Part::Bound((bound + 0.0).to_bits())
    }

    fn quantile(quantile: f64) -> Part {
        Part::Quantile((quantile + 0.0).to_bits())
    }
}

impl Metric {
    /// Adds the parts of `sample`. A plain number is the part `plain`.
    fn add(&mut self, sample: Sample, plain: Part) {
        let parts = self.series.entry(sample.labels).or_default();
        let bound = |bucket: &(f64, f64)| Part::bound(bucket.0);
        match &sample.value {
            SampleValue::Classic(histogram) => {
                parts.extend(histogram.buckets.iter().map(bound).chain([Part::Count]));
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
            _ => parts.extend([plain]),
        }
    }
}

impl Inventory {
    /// Returns the inventories of two scrapes.
    ///
    /// JSON splits a summary into several families, and OpenMetrics a histogram that it forbids.
    /// Those are joined if either scrape has the whole, so a sample has the same place in both.
    pub fn of_both(scrapes: [Scrape; 2]) -> [Inventory; 2] {
        let mut wholes = HashSet::new();
        for Scrape { samples, .. } in &scrapes {
            let families = samples.families.iter().filter(|family| is_distribution(family.kind));
            wholes.extend(families.map(|family| family.name.clone()));
        }
        scrapes.map(|Scrape { format, samples, details }| {
            let mut inventory = Inventory { format, metrics: BTreeMap::new() };
            for family in samples.families {
                inventory.add_family(family, &wholes);
            }
            for (name, kind) in details.declared {
                if whole_of(&name, &wholes).is_none() {
                    inventory.add_declaration(name, kind);
                }
            }
            for (name, texts) in details.spellings {
                inventory.add_spellings(&name, texts);
            }
            inventory
        })
    }

    fn add_family(&mut self, family: SampleFamily, wholes: &HashSet<String>) {
        let SampleFamily { name, kind, help, series, .. } = family;
        let has_created_lines = self.format == PageFormat::OpenMetrics;
        let Some((whole, word)) = whole_of(&name, wholes) else {
            let (has_quantiles, metric) = (wholes.contains(&name), self.metric(&name, kind));
            if metric.help.is_empty() {
                metric.help = help;
            }
            metric.series.reserve(series.len());
            for mut sample in series {
                metric.created_lines += usize::from(has_created_lines && sample.created.is_some());
                let quantile = has_quantiles.then(|| take_number(&mut sample, "quantile"));
                metric.add(sample, quantile.flatten().map_or(Part::Value, Part::quantile));
            }
            return;
        };
        for mut sample in series {
            let part = match word {
                "sum" => Some(Part::Sum),
                "count" => Some(Part::Count),
                _ => take_number(&mut sample, "le").map(Part::bound),
            };
            let (name, part) = part.map_or((&*name, Part::Value), |part| (whole, part));
            self.metric(name, kind).add(sample, part);
        }
    }

    /// Returns the metric `name`, and adds it if necessary. `kind` is that of one of its families.
    fn metric(&mut self, name: &str, kind: SampleKind) -> &mut Metric {
        let metric = self.metrics.entry(name.to_owned()).or_default();
        if metric.kind == SampleKind::Unknown || is_distribution(kind) {
            metric.kind = kind;
        }
        metric
    }

    /// Adds the metric of a `# TYPE` line, which may have no samples.
    fn add_declaration(&mut self, name: String, kind: SampleKind) {
        // OpenMetrics declares these types without the suffix of their samples.
        let suffix = match kind {
            SampleKind::Counter => "_total",
            SampleKind::Info => "_info",
            _ => "",
        };
        if self.metrics.get(&name).is_some_and(|metric| metric.kind == kind) {
            return;
        }
        let suffixed = format!("{name}{suffix}");
        let lacks_suffix = self.format == PageFormat::OpenMetrics && !name.ends_with(suffix);
        let is_suffixed = lacks_suffix || self.metrics.contains_key(&suffixed);
        self.metric(if is_suffixed { &suffixed } else { &name }, kind);
    }

    fn add_spellings(&mut self, sample_name: &str, texts: BTreeSet<String>) {
        let histogram = sample_name.strip_suffix("_bucket");
        let Some(metric) = self.metrics.get_mut(histogram.unwrap_or(sample_name)) else { return };
        let part = if histogram.is_some() { Part::bound } else { Part::quantile };
        for text in texts {
            if let Ok(number) = text.parse() {
                metric.spellings.insert(part(number), text);
            }
        }
    }
}

pub(super) fn is_distribution(kind: SampleKind) -> bool {
    matches!(kind, SampleKind::Histogram | SampleKind::GaugeHistogram | SampleKind::Summary)
}

/// If `name` is that of the buckets, sum or count of one of `wholes`, splits off its last word.
fn whole_of<'a>(name: &'a str, wholes: &HashSet<String>) -> Option<(&'a str, &'a str)> {
    let (whole, word) = name.rsplit_once('_')?;
    let is_part = matches!(word, "bucket" | "sum" | "count") && wholes.contains(whole);
    (is_part && !wholes.contains(name)).then_some((whole, word))
}

/// Removes `label` from a plain sample if its value is a number, and returns that number.
fn take_number(sample: &mut Sample, label: &str) -> Option<f64> {
    let number = sample.as_number().and(sample.label(label)?.parse().ok())?;
    sample.labels.retain(|(name, _)| name != label);
    Some(number)
}
