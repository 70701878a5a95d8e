//! Decides which series an export has, and which labels they lose.

use super::members::{has_buckets, is_peak, is_sample_of_distribution, metric_name};
use super::selector::{Alternative, Names, Selector, SelectorParser, samples_with_siblings};
use crate::registry::settings::error_in_setting;
use crate::{Error, Kind};
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{FamilyLayout, Labels, Layout};
use tachometer_model::names::check_label_name;
use tachometer_model::snapshot::REJECTED_RECORDS;

/// The series that one export keeps or drops, and the labels that it drops.
///
/// Each selector is a metric name, a prefix followed by `*` or, if there is a parser, a PromQL
/// selector. The methods that add selectors return an error if one is invalid.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub(super) keep: Vec<Selector>,
    pub(super) drop: Vec<Selector>,
    pub(super) drop_labels: Vec<(String, Selector)>,
    /// The name of the export in log messages.
    pub(super) export: String,
    /// The labels that the export adds to a series that lacks them.
    pub(super) added_labels: Vec<(String, String)>,
}

impl Filter {
    /// Creates a filter that changes nothing.
    pub const fn new() -> Filter {
        Filter {
            keep: Vec::new(),
            drop: Vec::new(),
            drop_labels: Vec::new(),
            export: String::new(),
            added_labels: Vec::new(),
        }
    }

    /// Whether the filter changes nothing.
    pub fn is_empty(&self) -> bool {
        self.keep.is_empty() && self.drop.is_empty() && self.drop_labels.is_empty()
    }

    /// Exports only the series that match one of `selectors`, or one from an earlier call.
    pub fn keep_series(
        &mut self,
        selectors: impl IntoIterator<Item = impl AsRef<str>>,
        parser: Option<SelectorParser>,
    ) -> Result<(), Error> {
        self.keep.extend(parse_all("keep", selectors, parser)?);
        Ok(())
    }

    /// Omits the series that match one of `selectors`.
    pub fn drop_series(
        &mut self,
        selectors: impl IntoIterator<Item = impl AsRef<str>>,
        parser: Option<SelectorParser>,
    ) -> Result<(), Error> {
        self.drop.extend(parse_all("drop", selectors, parser)?);
        Ok(())
    }

    /// Combines the metrics whose names match one of `metrics` over `label`.
    pub fn drop_label(
        &mut self,
        label: &str,
        metrics: impl IntoIterator<Item = impl AsRef<str>>,
        parser: Option<SelectorParser>,
    ) -> Result<(), Error> {
        let setting = "drop_labels";
        let invalid = |reason| Err(Error::InvalidSetting { setting, reason });
        if label == "le" || label == "quantile" {
            return invalid(format!(
                "a sum over {label:?} has no meaning; to export only the count and sum of a \
                 distribution, drop the series `NAME_bucket` or `NAME{{quantile!=\"\"}}`"
            ));
        }
        check_label_name(label, Kind::Gauge).map_err(error_in_setting(setting))?;
        let selectors = parse_all(setting, metrics, parser)?;
        if selectors.is_empty() {
            return invalid(format!("no metrics are given for {label:?}; use \"*\" for all"));
        }
        for selector in selectors {
            if selector.alternatives.iter().any(|alternative| !alternative.labels.is_empty()) {
                return invalid(format!(
                    "`{}` selects by a label, but {label:?} can be dropped only from whole \
                     metrics; select them by name",
                    selector.text
                ));
            }
            self.drop_labels.push((label.to_owned(), selector));
        }
        Ok(())
    }

    /// Adds the operator's settings. If they keep series, they replace those that `self` keeps.
    pub fn override_with(&mut self, operator: &Filter) {
        if !operator.keep.is_empty() {
            self.keep.clone_from(&operator.keep);
        }
        self.drop.extend_from_slice(&operator.drop);
        self.drop_labels.extend_from_slice(&operator.drop_labels);
    }

    /// Returns the selectors of the metrics that lose `label`, as they were written.
    pub fn metrics_without(&self, label: &str) -> Vec<&str> {
        let entries = self.drop_labels.iter().filter(|(name, _)| name == label);
        entries.map(|(_, selector)| selector.text.as_str()).collect()
    }

    /// Sets the name of the export for log messages, and the labels that the export adds to its
    /// series after they have been selected.
    pub fn for_export(self, export: String, added_labels: Vec<(String, String)>) -> Filter {
        Filter { export, added_labels, ..self }
    }

    /// Returns the labels that `family` of `layout` loses.
    pub(super) fn dropped_labels(&self, layout: &Layout, family: &FamilyLayout) -> Vec<&str> {
        if self.drop_labels.is_empty() {
            return Vec::new();
        }
        let samples = samples_with_siblings(layout, family);
        let names = Names { metric: metric_name(layout, family), samples: &samples };
        let entries = self.drop_labels.iter().filter(|(_, selector)| {
            selector.alternatives.iter().any(|alternative| alternative.matches_name(&names))
        });
        entries.map(|(label, _)| label.as_str()).collect()
    }

    /// Returns what is exported of `family` of `layout`.
    pub(super) fn selection(&self, layout: &Layout, family: &FamilyLayout) -> Selection<'_> {
        let name = family.definition.name.as_str();
        if self.keep.is_empty() && self.drop.is_empty() {
            return self.select(name, &[name]);
        }
        if is_histogram(family.definition.kind) {
            return self.select_histogram(name);
        }
        let metric = metric_name(layout, family);
        if is_sample_of_distribution(layout, family) && has_buckets(layout, metric) {
            // Separate series are selected as their histogram would be.
            let mut selection = self.select_histogram(metric);
            let is_exported = selection.totals.take().is_none_or(|totals| {
                totals.has_count && name.ends_with("_count")
                    || totals.has_sum && name.ends_with("_sum")
            });
            if !is_exported {
                selection.keep = Some(Vec::new());
            }
            return selection;
        }
        let mut selection = self.select(metric, &[name]);
        if is_peak(layout, family) && has_buckets(layout, metric) {
            // A selector with labels drops a series of a histogram whole, whichever name it uses.
            let drop = self.select_histogram(metric).drop.into_iter();
            selection.drop.extend(drop.filter(|drop| !drop.labels.is_empty()));
        }
        selection
    }

    fn select_histogram(&self, name: &str) -> Selection<'_> {
        let samples = ["_bucket", "_count", "_sum"].map(|suffix| format!("{name}{suffix}"));
        // Which samples a histogram has depends on its name alone, so all its series have one form.
        let [keeps_buckets, has_count, has_sum] = samples.each_ref().map(|sample| {
            let Selection { keep, drop, .. } = self.select(name, &[sample]);
            keep.is_none_or(|keep| !keep.is_empty())
                && drop.iter().all(|drop| !drop.labels.is_empty())
        });
        let [bucket, count, sum] = &samples;
        if keeps_buckets {
            // No format has buckets without their count and sum, so those names drop nothing.
            let drop = self.select(name, &[bucket]).drop;
            return Selection { drop, ..self.select(name, &samples) };
        }
        let exported = [has_count.then_some(count), has_sum.then_some(sum)];
        let mut selection = self.select(name, &Vec::from_iter(exported.into_iter().flatten()));
        selection.totals = Some(Totals { has_count, has_sum });
        if !has_count && !has_sum {
            selection.keep = Some(Vec::new());
        }
        selection
    }

    /// Whether `family` has a series that is exported with its buckets, although `keep` selects
    /// only its count or sum.
    pub(super) fn exports_unselected_buckets(
        &self,
        layout: &Layout,
        family: &FamilyLayout,
    ) -> bool {
        let has_labels = alternatives(&self.keep).any(|keep| !keep.labels.is_empty());
        let is_buckets = || {
            is_histogram(family.definition.kind)
                || family.definition.name.ends_with("_bucket")
                    && is_sample_of_distribution(layout, family)
        };
        if !has_labels || !is_buckets() {
            return false;
        }
        let name = metric_name(layout, family);
        let exported = self.select_histogram(name);
        let selected = self.select(name, &[format!("{name}_bucket")]);
        let mut labels = family.series.iter().map(|series| &series.labels);
        exported.totals.is_none()
            && labels.any(|labels| exported.contains(labels) && !selected.contains(labels))
    }

    /// Whether the counter of rejected records, which is not in any layout, is exported.
    pub(super) fn exports_rejected_records(&self) -> bool {
        self.select(REJECTED_RECORDS, &[REJECTED_RECORDS]).contains(&Labels::default())
    }

    /// Returns the selectors that apply to any of these `samples` of `metric`.
    fn select<'a>(&'a self, metric: &str, samples: &[impl AsRef<str>]) -> Selection<'a> {
        let names = Names { metric, samples };
        let matching = |selectors: &'a [Selector]| -> Vec<&'a Alternative> {
            alternatives(selectors).filter(|entry| entry.matches_name(&names)).collect()
        };
        Selection {
            keep: (!self.keep.is_empty()).then(|| matching(&self.keep)),
            drop: matching(&self.drop),
            added_labels: &self.added_labels,
            totals: None,
        }
    }
}

/// The exported series of one metric.
pub(super) struct Selection<'a> {
    /// `None` if all series are kept.
    keep: Option<Vec<&'a Alternative>>,
    drop: Vec<&'a Alternative>,
    added_labels: &'a [(String, String)],
    /// What remains of a histogram whose buckets are not exported.
    pub(super) totals: Option<Totals>,
}

/// Whether the `_count` and the `_sum` of a histogram are exported.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    pub(super) has_count: bool,
    pub(super) has_sum: bool,
}

impl Selection<'_> {
    /// Whether `other`, from the same filter, applies the same selectors.
    pub(super) fn is_same(&self, other: &Selection<'_>) -> bool {
        let are_same = |left: &[&Alternative], right: &[&Alternative]| {
            left.len() == right.len() && left.iter().zip(right).all(|(a, b)| std::ptr::eq(*a, *b))
        };
        self.keep.as_deref().zip(other.keep.as_deref()).is_none_or(|(a, b)| are_same(a, b))
            && are_same(&self.drop, &other.drop)
    }

    /// Whether the series with `labels` is exported, by itself or as part of a sum.
    pub(super) fn contains(&self, labels: &Labels) -> bool {
        let matches = |list: &[&Alternative]| {
            list.iter().any(|entry| entry.matches_labels(labels, self.added_labels))
        };
        self.keep.as_deref().is_none_or(matches) && !matches(&self.drop)
    }
}

fn alternatives(selectors: &[Selector]) -> impl Iterator<Item = &Alternative> {
    selectors.iter().flat_map(|selector| &selector.alternatives)
}

fn parse_all(
    setting: &'static str,
    texts: impl IntoIterator<Item = impl AsRef<str>>,
    parser: Option<SelectorParser>,
) -> Result<Vec<Selector>, Error> {
    let selectors = texts.into_iter().map(|text| Selector::parse(text.as_ref(), parser));
    let selectors: Result<_, String> = selectors.collect();
    selectors.map_err(|reason| Error::InvalidSetting { setting, reason })
}
