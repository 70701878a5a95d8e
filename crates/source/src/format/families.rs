//! Builds families line by line: finds the family of each sample, and joins the parts of histograms and summaries.

use super::super::{
    ClassicHistogram, Sample, SampleFamily, SampleKind, SampleValue, Samples, SourceError,
    SummaryValue,
};
use super::line::{Line, number};
use std::collections::HashMap;

type Labels = Vec<(String, String)>;

#[derive(Debug, Default)]
pub(super) struct Families {
    open_metrics: bool,
    /// The first type that the page gives each name, wherever it stands.
    told: HashMap<String, SampleKind>,
    all: Vec<Draft>,
    /// By the name that `# TYPE` gave, or a sample.
    by_name: HashMap<String, usize>,
    /// The family of the last sample: the next one is of it, too, most often.
    last: usize,
}

/// A family that is not complete yet.
#[derive(Debug, Default)]
struct Draft {
    family: SampleFamily,
    /// The samples whose name adds `_total` or `_info` to the family's, as in OpenMetrics.
    suffixed: Vec<Sample>,
    /// Index of a histogram's or summary's series by its labels, without `le` and `quantile`.
    by_labels: HashMap<Labels, usize>,
    created: Vec<(Labels, f64)>,
    /// What is wrong with its first line that could not be read.
    malformed: Option<SourceError>,
}

impl Families {
    pub(super) fn new(open_metrics: bool) -> Families {
        Families { open_metrics, ..Families::default() }
    }

    /// The size of the families, without their series and texts.
    pub(super) fn bytes(&self) -> usize {
        self.all.len() * (size_of::<Draft>() + size_of::<(String, usize)>())
    }

    /// The family of this name, which may be new.
    fn family(&mut self, name: &str) -> usize {
        if let Some(&at) = self.by_name.get(name) {
            return at;
        }
        self.add(name)
    }

    fn add(&mut self, name: &str) -> usize {
        self.by_name.insert(name.to_owned(), self.all.len());
        let kind = self.told.get(name).copied().unwrap_or_default();
        let family = SampleFamily { name: name.to_owned(), kind, ..SampleFamily::default() };
        self.all.push(Draft { family, ..Draft::default() });
        self.all.len() - 1
    }

    /// Keeps a type for samples that stand before it, as Prometheus does.
    pub(super) fn tell(&mut self, name: &str, kind: SampleKind) {
        self.told.entry(name.to_owned()).or_insert(kind);
    }

    /// The samples that follow are of this type. Those of another type under the same name stay what they are.
    pub(super) fn kind(&mut self, name: &str, kind: SampleKind) {
        self.last = self.family(name);
        let Draft { family, suffixed, .. } = &self.all[self.last];
        if !(family.series.is_empty() && suffixed.is_empty()) && family.kind != kind {
            self.last = self.add(name);
        }
        self.all[self.last].family.kind = kind;
    }

    /// Leaves out the family of `name`, a line of which could not be read.
    pub(super) fn leave_out(&mut self, name: &str, error: SourceError) {
        let at = self.known(Some(name)).or_else(|| {
            let stems = SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
            let mut stems = stems.filter_map(|stem| self.by_name.get(stem).copied());
            stems.find(|&at| self.open_metrics || self.all[at].family.kind.has_parts())
        });
        let at = at.unwrap_or_else(|| self.add(name));
        self.all[at].malformed.get_or_insert(error);
    }

    pub(super) fn help(&mut self, name: &str, help: String) {
        let at = self.family(name);
        self.all[at].family.help = help;
    }

    pub(super) fn unit(&mut self, name: &str, unit: &str) {
        let at = self.family(name);
        self.all[at].family.unit = unit.to_owned();
    }

    pub(super) fn sample(&mut self, mut line: Line<'_>) -> Result<(), String> {
        // Most often it is of the family of the last one; then its own name comes first, and then without what a type adds.
        for suffix in [None, Some("")].into_iter().chain(SUFFIXES.map(Some)) {
            let stem = suffix.and_then(|suffix| line.name.strip_suffix(suffix));
            let at = if suffix.is_none() { Some(self.last) } else { self.known(stem) };
            let Some((at, draft)) = at.and_then(|at| Some((at, self.all.get_mut(at)?))) else {
                continue;
            };
            match draft.take(line, self.open_metrics)? {
                Some(other) => line = other,
                None => {
                    self.last = at;
                    return Ok(());
                }
            }
        }
        // A family whose type does not go with a sample of its name leaves it to one of another type.
        self.last = match self.known(Some(&line.name)) {
            Some(at) if !self.all[at].family.kind.has_parts() => at,
            _ => {
                let at = self.add(&line.name);
                self.all[at].family.kind = SampleKind::Unknown;
                at
            }
        };
        self.all[self.last].take(line, self.open_metrics).map(drop)
    }

    fn known(&mut self, name: Option<&str>) -> Option<usize> {
        let name = name?;
        let is_told = self.told.contains_key(name);
        self.by_name.get(name).copied().or_else(|| is_told.then(|| self.add(name)))
    }

    pub(super) fn finish(self) -> Samples {
        let all = self.all.into_iter().flat_map(Draft::finish).flatten();
        Samples { families: all.filter(|family| !family.series.is_empty()).collect() }
    }
}

const SUFFIXES: [&str; 8] =
    ["_bucket", "_count", "_sum", "_total", "_created", "_info", "_gcount", "_gsum"];

impl SampleKind {
    /// Whether its series have several samples each.
    fn has_parts(self) -> bool {
        matches!(self, SampleKind::Histogram | SampleKind::GaugeHistogram | SampleKind::Summary)
    }
}

impl Draft {
    /// Adds a line, or gives it back if it is of another family.
    fn take<'a>(&mut self, line: Line<'a>, open_metrics: bool) -> Result<Option<Line<'a>>, String> {
        use SampleKind::{Counter, GaugeHistogram, Histogram, Info, Summary};
        let Some(suffix) = line.name.strip_prefix(self.family.name.as_str()) else {
            return Ok(Some(line));
        };
        let has = |name: &str| {
            line.labels.iter().any(|(label, value)| label == name && !value.is_empty())
        };
        match (self.family.kind, suffix) {
            (Histogram | GaugeHistogram, "_bucket") if has("le") => self.pair("le", line)?,
            (Summary, "") if has("quantile") => self.pair("quantile", line)?,
            (Histogram | Summary, "_count") | (GaugeHistogram, "_gcount") => {
                self.whole(line.labels, line.time_ms).set(true, line.value);
            }
            (Histogram | Summary, "_sum") | (GaugeHistogram, "_gsum") => {
                self.whole(line.labels, line.time_ms).set(false, line.value);
            }
            (Counter | Histogram | Summary, "_created") if open_metrics => {
                self.created.push((line.labels, line.value));
            }
            (kind, suffix)
                if suffix.is_empty() && !kind.has_parts()
                    || open_metrics
                        && matches!((kind, suffix), (Counter, "_total") | (Info, "_info")) =>
            {
                let sample = Sample::new(line.labels, SampleValue::Number(line.value));
                let series =
                    if suffix.is_empty() { &mut self.family.series } else { &mut self.suffixed };
                // Many families have one series, and the first push would make room for four.
                if series.is_empty() {
                    series.reserve_exact(1);
                }
                series.push(Sample { time_ms: line.time_ms, ..sample });
            }
            _ => return Ok(Some(line)),
        }
        Ok(None)
    }

    /// Adds a bucket or a quantile, whose bound is the label `name`.
    fn pair(&mut self, name: &str, line: Line<'_>) -> Result<(), String> {
        let Line { mut labels, value, time_ms, .. } = line;
        let at = labels.iter().position(|(label, _)| label == name);
        let bound = at.map(|at| labels.remove(at).1).unwrap_or_default();
        let bound = number(&bound).map_err(|error| format!("{name}: {error}"))?;
        if bound.is_nan() {
            return Err(format!("{name} is NaN"));
        }
        self.whole(labels, time_ms).push(bound, value);
        Ok(())
    }

    /// The series of `labels` that is put together.
    fn whole(&mut self, labels: Labels, time_ms: Option<i64>) -> &mut SampleValue {
        let SampleFamily { kind, series, .. } = &mut self.family;
        let newest = series.last().is_some_and(|last| last.labels == labels);
        let at = match self.by_labels.get(&labels) {
            _ if newest => series.len() - 1,
            Some(&at) => at,
            None => {
                let value = match kind {
                    SampleKind::Summary => SampleValue::Summary(SummaryValue::default()),
                    // No count yet: see `complete`.
                    _ => SampleValue::Classic(ClassicHistogram {
                        count: f64::NAN,
                        ..ClassicHistogram::default()
                    }),
                };
                self.by_labels.insert(labels.clone(), series.len());
                series.push(Sample { time_ms, ..Sample::new(labels, value) });
                series.len() - 1
            }
        };
        &mut series[at].value
    }

    /// Returns a family for each name that its samples have.
    fn finish(self) -> [Option<SampleFamily>; 2] {
        let Draft { mut family, mut suffixed, created, malformed, .. } = self;
        if let Some(error) = malformed {
            let malformed = SampleFamily::malformed(&family.name, error);
            return [Some(SampleFamily { kind: family.kind, ..malformed }), None];
        }
        for sample in &mut family.series {
            match &mut sample.value {
                SampleValue::Classic(histogram) => complete(histogram),
                SampleValue::Summary(summary) => {
                    summary.quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
                }
                _ => {}
            }
        }
        if !created.is_empty() {
            let created: HashMap<_, _> = created.into_iter().collect();
            for sample in family.series.iter_mut().chain(&mut suffixed) {
                sample.created = created.get(&sample.labels).copied();
            }
        }
        let suffixed = (!suffixed.is_empty()).then(|| {
            let SampleFamily { name, kind, unit, help, .. } = &family;
            let name = name.clone() + if *kind == SampleKind::Info { "_info" } else { "_total" };
            let (unit, help) = (unit.clone(), help.clone());
            SampleFamily { name, kind: *kind, unit, help, series: suffixed }
        });
        [Some(family), suffixed]
    }
}

impl SampleValue {
    fn set(&mut self, count: bool, value: f64) {
        match self {
            SampleValue::Classic(histogram) if count => histogram.count = value,
            SampleValue::Classic(histogram) => histogram.sum = Some(value),
            SampleValue::Summary(summary) if count => summary.count = Some(value),
            SampleValue::Summary(summary) => summary.sum = Some(value),
            _ => {}
        }
    }

    fn push(&mut self, bound: f64, value: f64) {
        match self {
            SampleValue::Classic(histogram) => histogram.buckets.push((bound, value)),
            SampleValue::Summary(summary) => summary.quantiles.push((bound, value)),
            _ => {}
        }
    }
}

/// Puts buckets in order; what is not said is what the rest says.
pub(crate) fn complete(histogram: &mut ClassicHistogram) {
    let buckets = &mut histogram.buckets;
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    // Of a bound that is there twice, the first holds.
    buckets.dedup_by(|later, first| later.0 == first.0);
    if histogram.count.is_nan() {
        histogram.count = buckets.last().map_or(0.0, |bucket| bucket.1);
    }
    if !buckets.is_empty() && buckets.last().is_some_and(|bucket| bucket.0 != f64::INFINITY) {
        buckets.push((f64::INFINITY, histogram.count));
    }
}
