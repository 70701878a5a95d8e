//! Builds metric families from a text response, line by line. Finds the family of each sample, and
//! joins the parts of histograms and summaries.

use super::details::Details;
use super::line::{Line, parse_number};
use crate::{
    ClassicHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples, SourceError,
    SummaryValue,
};
use foldhash::fast::RandomState;
use std::borrow::Cow;
use std::collections::HashMap;
use std::mem::take;

type Labels = Vec<(String, String)>;

/// The families of a text response that is being parsed.
#[derive(Debug, Default)]
pub(super) struct Families<'a> {
    is_open_metrics: bool,
    builders: Vec<FamilyBuilder>,
    /// By the name in a comment or a sample.
    names: HashMap<Cow<'a, str>, Name, RandomState>,
    /// The index in `builders` of the family of the previous sample or `# TYPE` line. The next
    /// sample usually belongs to the same family.
    previous_index: usize,
}

/// What is known about the name of a family.
#[derive(Clone, Copy, Debug, Default)]
struct Name {
    /// The first type declared for it, anywhere in the input.
    declared_kind: Option<SampleKind>,
    /// The index in `builders` of the latest family with this name.
    index: Option<usize>,
}

/// A family whose lines are still being parsed.
#[derive(Debug, Default)]
struct FamilyBuilder {
    family: SampleFamily,
    /// The samples whose name adds `_total` or `_info` to the family's, as in OpenMetrics.
    suffixed: Vec<Sample>,
    /// For a histogram or summary, the index in `family.series` of each series but the last, keyed
    /// by the labels other than `le` and `quantile`.
    by_labels: HashMap<Labels, usize, RandomState>,
    /// The labels and value of each OpenMetrics `_created` sample. The value is in seconds since
    /// the Unix epoch.
    created: Vec<(Labels, f64)>,
    /// The error from the family's first invalid line.
    malformed: Option<SourceError>,
}

impl<'a> Families<'a> {
    pub(super) fn new(is_open_metrics: bool) -> Families<'a> {
        Families { is_open_metrics, ..Families::default() }
    }

    /// Returns the size of the families in bytes, excluding their series and strings.
    pub(super) fn memory_bytes(&self) -> usize {
        self.builders.len() * (size_of::<FamilyBuilder>() + size_of::<(String, Name)>())
    }

    /// Returns the index of the family `name`, adding it if necessary.
    fn find_or_add(&mut self, name: &str) -> usize {
        // The comments of a family are usually adjacent.
        if self.builders.last().is_some_and(|last| last.family.name == name) {
            return self.builders.len() - 1;
        }
        self.find_or_add_declared(name).unwrap_or_else(|| self.add(name))
    }

    /// Starts a new family and returns its index. If a family with that name exists, later lookups
    /// find the new one.
    fn add(&mut self, name: &str) -> usize {
        let known = self.names.entry(Cow::Owned(name.to_owned())).or_default();
        known.add_family(name, &mut self.builders)
    }

    /// Records the type from a `# TYPE` line, in a first pass before the samples are parsed. As in
    /// Prometheus, the type then also applies to samples that precede that line.
    pub(super) fn declare_kind(&mut self, name: Cow<'a, str>, kind: SampleKind) {
        self.names.entry(name).or_default().declared_kind.get_or_insert(kind);
    }

    /// Sets the type of the following samples. Earlier samples with the same name keep their type.
    pub(super) fn set_kind(&mut self, name: &str, kind: SampleKind) {
        self.previous_index = self.find_or_add(name);
        let FamilyBuilder { family, suffixed, .. } = &self.builders[self.previous_index];
        let has_samples = !family.series.is_empty() || !suffixed.is_empty();
        if has_samples && family.kind != kind {
            self.previous_index = self.add(name);
        }
        self.builders[self.previous_index].family.kind = kind;
    }

    /// Marks a family as malformed because one of its lines is invalid. `name` is the name on that
    /// line, which may add a suffix such as `_bucket` to the family's name.
    pub(super) fn mark_malformed(&mut self, name: &str, error: SourceError) {
        let index = self.find_or_add_declared(name).or_else(|| {
            let stems = SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
            let mut indexes = stems.filter_map(|stem| self.names.get(stem)?.index);
            // In the Prometheus text format, only histograms and summaries add suffixes.
            indexes.find(|&index| {
                self.is_open_metrics || self.builders[index].family.kind.is_composite()
            })
        });
        let index = index.unwrap_or_else(|| self.add(name));
        self.builders[index].malformed.get_or_insert(error);
    }

    pub(super) fn set_help(&mut self, name: &str, help: String) {
        let index = self.find_or_add(name);
        self.builders[index].family.help = help;
    }

    pub(super) fn set_unit(&mut self, name: &str, unit: &str) {
        let index = self.find_or_add(name);
        self.builders[index].family.unit = unit.to_owned();
    }

    pub(super) fn add_sample(&mut self, mut line: Line<'_>) -> Result<(), String> {
        // Try the previous sample's family first.
        if let Some(builder) = self.builders.get_mut(self.previous_index)
            && builder.try_add(&mut line, self.is_open_metrics)?
        {
            return Ok(());
        }
        // Then try the full name, and the name without each suffix.
        for suffix in [""].into_iter().chain(SUFFIXES) {
            if let Some(stem) = line.name.strip_suffix(suffix)
                && let Some(index) = self.find_or_add_declared(stem)
                && self.builders[index].try_add(&mut line, self.is_open_metrics)?
            {
                self.previous_index = index;
                return Ok(());
            }
        }
        // A histogram or summary cannot hold a plain sample with its own name, so such a sample
        // starts an untyped family.
        self.previous_index = match self.find_or_add_declared(&line.name) {
            Some(index) if !self.builders[index].family.kind.is_composite() => index,
            _ => {
                let index = self.add(&line.name);
                self.builders[index].family.kind = SampleKind::Unknown;
                index
            }
        };
        self.builders[self.previous_index].try_add(&mut line, self.is_open_metrics).map(drop)
    }

    /// Returns the index of the family `name`. A missing family is added only if a `# TYPE` line
    /// declares it.
    fn find_or_add_declared(&mut self, name: &str) -> Option<usize> {
        let known = self.names.get_mut(name)?;
        Some(known.index.unwrap_or_else(|| known.add_family(name, &mut self.builders)))
    }

    pub(super) fn finish(self, mut details: Option<&mut Details>) -> Samples {
        let mut families = Vec::with_capacity(self.builders.len());
        for builder in self.builders {
            let FamilyBuilder { family, suffixed, .. } = &builder;
            if let Some(details) = &mut details
                && family.series.is_empty()
                && suffixed.is_empty()
                && self.names[family.name.as_str()].declared_kind.is_some()
            {
                details.empty_families.push((family.name.clone(), family.kind));
            }
            let fills_gaps = details.is_none();
            builder.finish(fills_gaps, &mut families);
        }
        Samples { families }
    }
}

impl Name {
    /// Appends a family with this `name` to `builders`, and returns its index.
    fn add_family(&mut self, name: &str, builders: &mut Vec<FamilyBuilder>) -> usize {
        let kind = self.declared_kind.unwrap_or_default();
        let family = SampleFamily { name: name.to_owned(), kind, ..SampleFamily::default() };
        builders.push(FamilyBuilder { family, ..FamilyBuilder::default() });
        *self.index.insert(builders.len() - 1)
    }
}

/// The suffixes that a sample's name may add to the name of its family.
const SUFFIXES: [&str; 8] =
    ["_bucket", "_count", "_sum", "_total", "_created", "_info", "_gcount", "_gsum"];

impl SampleKind {
    /// Returns whether each series consists of several samples, such as `_bucket` and `_sum`.
    fn is_composite(self) -> bool {
        matches!(self, SampleKind::Histogram | SampleKind::GaugeHistogram | SampleKind::Summary)
    }
}

impl FamilyBuilder {
    /// Adds the sample on `line`, and moves the labels out of `line`. If the sample belongs to
    /// another family, returns `false` and leaves `line` unchanged.
    fn try_add(&mut self, line: &mut Line<'_>, is_open_metrics: bool) -> Result<bool, String> {
        use SampleKind::{Counter, GaugeHistogram, Histogram, Info, Summary};
        let Some(suffix) = line.name.strip_prefix(self.family.name.as_str()) else {
            return Ok(false);
        };
        let has_label = |name: &str| {
            line.labels.iter().any(|(label, value)| label == name && !value.is_empty())
        };
        match (self.family.kind, suffix) {
            (Histogram | GaugeHistogram, "_bucket") if has_label("le") => {
                self.add_bound("le", line)?
            }
            (Summary, "") if has_label("quantile") => self.add_bound("quantile", line)?,
            (Histogram | Summary, "_count") | (GaugeHistogram, "_gcount") => {
                self.series_mut(take(&mut line.labels), line.time_ms).set_count(line.value);
            }
            (Histogram | Summary, "_sum") | (GaugeHistogram, "_gsum") => {
                self.series_mut(take(&mut line.labels), line.time_ms).set_sum(line.value);
            }
            (Counter | Histogram | Summary, "_created") if is_open_metrics => {
                self.created.push((take(&mut line.labels), line.value));
            }
            // A sample that is a whole series: either it has the family's name, or it has the
            // suffix that OpenMetrics adds to a counter or an info metric.
            (kind, suffix)
                if suffix.is_empty() && !kind.is_composite()
                    || is_open_metrics
                        && matches!((kind, suffix), (Counter, "_total") | (Info, "_info")) =>
            {
                let sample = Sample::new(take(&mut line.labels), SampleValue::Number(line.value));
                let series =
                    if suffix.is_empty() { &mut self.family.series } else { &mut self.suffixed };
                // Many families have only one series, but `push` would allocate capacity for four.
                if series.is_empty() {
                    series.reserve_exact(1);
                }
                series.push(Sample { time_ms: line.time_ms, ..sample });
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Adds a bucket or a quantile, whose bound is the value of the label `name` (`le` or
    /// `quantile`).
    fn add_bound(&mut self, name: &str, line: &mut Line<'_>) -> Result<(), String> {
        let mut labels = take(&mut line.labels);
        let index = labels.iter().position(|(label, _)| label == name);
        let bound = index.map(|index| labels.remove(index).1).unwrap_or_default();
        let bound = parse_number(&bound).map_err(|error| format!("{name}: {error}"))?;
        if bound.is_nan() {
            return Err(format!("{name} is NaN"));
        }
        self.series_mut(labels, line.time_ms).push_bucket_or_quantile(bound, line.value);
        Ok(())
    }

    /// Returns the histogram or summary with `labels`, adding it if necessary.
    fn series_mut(&mut self, labels: Labels, time_ms: Option<i64>) -> &mut SampleValue {
        let SampleFamily { kind, series, .. } = &mut self.family;
        // The lines of a series are usually adjacent, so try the last series first.
        let index = if series.last().is_some_and(|last| last.labels == labels) {
            series.len() - 1
        } else if let Some(&index) = self.by_labels.get(&labels) {
            index
        } else {
            let value = match kind {
                SampleKind::Summary => SampleValue::Summary(SummaryValue::default()),
                // NaN marks a missing count, which `complete_histogram` fills in.
                _ => {
                    SampleValue::Classic(ClassicHistogram { count: f64::NAN, ..Default::default() })
                }
            };
            match series.last() {
                Some(last) => _ = self.by_labels.insert(last.labels.clone(), series.len() - 1),
                None => series.reserve_exact(1),
            }
            series.push(Sample { time_ms, ..Sample::new(labels, value) });
            series.len() - 1
        };
        &mut series[index].value
    }

    /// Appends the family to `families`, unless it is empty. Samples with the suffix `_total` or
    /// `_info` form a second family, which has the suffix in its name. `fills_gaps` is whether a
    /// histogram gets the count and the `+Inf` bucket that the input omitted.
    fn finish(self, fills_gaps: bool, families: &mut Vec<SampleFamily>) {
        let FamilyBuilder { mut family, mut suffixed, created, malformed, .. } = self;
        if let Some(error) = malformed {
            let malformed = SampleFamily::malformed(&family.name, error);
            families.push(SampleFamily { kind: family.kind, ..malformed });
            return;
        }
        for sample in &mut family.series {
            match &mut sample.value {
                SampleValue::Classic(histogram) if fills_gaps => complete_histogram(histogram),
                SampleValue::Summary(summary) => {
                    summary.quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
                }
                _ => {}
            }
        }
        if !created.is_empty() {
            let created: HashMap<_, _, RandomState> = created.into_iter().collect();
            for sample in family.series.iter_mut().chain(&mut suffixed) {
                sample.created = created.get(&sample.labels).copied();
            }
        }

        if suffixed.is_empty() {
            if !family.series.is_empty() {
                families.push(family);
            }
            return;
        }
        if !family.series.is_empty() {
            let series = take(&mut family.series);
            families.push(SampleFamily { series, ..family.clone() });
        }
        let suffix = if family.kind == SampleKind::Info { "_info" } else { "_total" };
        let name = [&family.name, suffix].concat();
        families.push(SampleFamily { name, series: suffixed, ..family });
    }
}

impl SampleValue {
    /// Sets the count, unless an earlier line has. Prometheus also keeps the first of repeated lines.
    fn set_count(&mut self, count: f64) {
        match self {
            SampleValue::Classic(histogram) if histogram.count.is_nan() => histogram.count = count,
            SampleValue::Summary(summary) => summary.count = summary.count.or(Some(count)),
            _ => {}
        }
    }

    /// Sets the sum, unless an earlier line has.
    fn set_sum(&mut self, sum: f64) {
        match self {
            SampleValue::Classic(histogram) => histogram.sum = histogram.sum.or(Some(sum)),
            SampleValue::Summary(summary) => summary.sum = summary.sum.or(Some(sum)),
            _ => {}
        }
    }

    fn push_bucket_or_quantile(&mut self, bound: f64, value: f64) {
        match self {
            SampleValue::Classic(histogram) => histogram.buckets.push((bound, value)),
            SampleValue::Summary(summary) => summary.quantiles.push((bound, value)),
            _ => {}
        }
    }
}

/// Sorts the buckets, and fills in what the input omitted. A missing count, marked by NaN, is taken
/// from the last bucket. A missing `+Inf` bucket is taken from the count.
pub(crate) fn complete_histogram(histogram: &mut ClassicHistogram) {
    let buckets = &mut histogram.buckets;
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    // If a bound is repeated, keep its first bucket.
    buckets.dedup_by(|later, first| later.0 == first.0);
    if histogram.count.is_nan() {
        histogram.count = buckets.last().map_or(0.0, |bucket| bucket.1);
    }
    if buckets.last().is_some_and(|bucket| bucket.0 != f64::INFINITY) {
        buckets.push((f64::INFINITY, histogram.count));
    }
}
