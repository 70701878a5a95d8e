//! Decides which series an export has, and which labels they lose.
//!
//! Selectors see the names that a scraper sees. A histogram `x` is one series here, but has the
//! samples `x_bucket`, `x_count` and `x_sum`, so it answers to all four names. The three metrics of
//! a summary `x` answer to their own names and to `x`.

use super::rules::distribution_name;
use crate::registry::settings::{check_pattern, error_in_setting, matches_pattern};
use crate::{Error, Kind};
use std::sync::Arc;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{FamilyLayout, Labels, Layout};
use tachometer_model::names::check_label_name;
use tachometer_model::snapshot::REJECTED_RECORDS;

/// A label's name, and a test of its value. A missing label has the empty value.
pub type LabelTest = (String, Arc<dyn Fn(&str) -> bool + Send + Sync>);

/// Parses a PromQL selector into alternatives. A series must pass all tests of one alternative.
pub type SelectorParser = fn(&str) -> Result<Vec<Vec<LabelTest>>, String>;

const METRIC_NAME: &str = "__name__";

/// A metric name, a prefix followed by `*`, or a PromQL selector.
#[derive(Clone)]
pub(super) struct Selector {
    pub(super) text: String,
    alternatives: Vec<Alternative>,
}

crate::debug! { Selector { text } }

#[derive(Clone)]
struct Alternative {
    name: Vec<LabelTest>,
    labels: Vec<LabelTest>,
}

impl Alternative {
    fn matches_name(&self, name: &str) -> bool {
        self.name.iter().all(|(_, test)| test(name))
    }

    fn matches_any_name(&self, names: &[impl AsRef<str>]) -> bool {
        names.iter().any(|name| self.matches_name(name.as_ref()))
    }

    /// `added` are the labels that the export adds to a series that lacks them.
    fn matches_labels(&self, labels: &Labels, added: &[(String, String)]) -> bool {
        let added = |name: &str| added.iter().find(|label| label.0 == name).map(|label| &*label.1);
        let value = |name: &str| labels.get(name).or_else(|| added(name)).unwrap_or_default();
        self.labels.iter().all(|(name, test)| test(value(name)))
    }
}

impl Selector {
    fn parse(text: &str, parser: Option<SelectorParser>) -> Result<Selector, String> {
        let text = text.trim().to_owned();
        let invalid = |reason: &str| format!("`{text}` {reason}");
        let alternatives = if check_pattern(&text).is_ok() {
            let pattern = text.clone();
            let test: LabelTest =
                (METRIC_NAME.into(), Arc::new(move |name: &str| matches_pattern(&pattern, name)));
            vec![vec![test]]
        } else if let Some(parse) = parser {
            parse(&text).map_err(|reason| {
                invalid(&format!(
                    "is not a metric name, a prefix followed by '*' or a PromQL selector such as \
                     `up{{job=\"a\"}}`: {reason}"
                ))
            })?
        } else {
            return Err(invalid(
                "is neither a metric name nor a prefix followed by '*'; PromQL selectors require \
                 the `promql` feature of tachometer",
            ));
        };
        if alternatives.iter().flatten().any(|(name, _)| name == "le") {
            return Err(invalid(
                "selects single buckets of a histogram, which is not possible; remove `le`, or \
                 give the histogram fewer buckets",
            ));
        }
        let split = |tests: Vec<LabelTest>| {
            let (name, labels) = tests.into_iter().partition(|(name, _)| name == METRIC_NAME);
            Alternative { name, labels }
        };
        Ok(Selector { alternatives: alternatives.into_iter().map(split).collect(), text })
    }

    /// Whether the selector matches a series of `layout` that has the label `required`, if any.
    pub(super) fn matches_in(
        &self,
        layout: &Layout,
        required: Option<&str>,
        added: &[(String, String)],
    ) -> bool {
        let has_required = |labels: &Labels| {
            required.is_none_or(|name| {
                labels.get(name).is_some() || added.iter().any(|label| label.0 == name)
            })
        };
        layout.families.iter().any(|family| {
            let names = names_of(layout, family);
            self.alternatives.iter().any(|alternative| {
                alternative.matches_any_name(&names)
                    && family.series.iter().any(|series| {
                        has_required(&series.labels)
                            && alternative.matches_labels(&series.labels, added)
                    })
            })
        })
    }
}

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

    /// Sums the metrics whose names match one of `metrics` over `label`.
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
        let names = names_with_siblings(layout, family);
        let entries = self.drop_labels.iter().filter(|(_, selector)| {
            selector.alternatives.iter().any(|alternative| alternative.matches_any_name(&names))
        });
        entries.map(|(label, _)| label.as_str()).collect()
    }

    /// Returns what is exported of `family` of `layout`.
    pub(super) fn selection(&self, layout: &Layout, family: &FamilyLayout) -> Selection<'_> {
        if self.keep.is_empty() && self.drop.is_empty() {
            return self.select_by_names(&[] as &[&str]);
        }
        let Some(names) = HistogramNames::of(family) else {
            return self.select_by_names(&names_of(layout, family));
        };
        let HistogramNames { whole, bucket, count, sum } = &names;

        // Which samples a histogram has depends on its name alone, so all its series have one form.
        let is_kept = |name: &str| {
            self.keep.is_empty() || alternatives(&self.keep).any(|keep| keep.matches_name(name))
        };
        let is_dropped = |name: &str| {
            alternatives(&self.drop).any(|drop| drop.labels.is_empty() && drop.matches_name(name))
        };
        let [has_buckets, has_count, has_sum] = [bucket, count, sum]
            .map(|sample| (is_kept(whole) || is_kept(sample)) && !is_dropped(sample));
        if has_buckets {
            // No format has buckets without their count and sum, so those names drop nothing.
            let drop = self.select_by_names(&[whole, bucket]).drop;
            return Selection { drop, ..self.select_by_names(&[whole, bucket, count, sum]) };
        }
        let exported = [Some(whole), has_count.then_some(count), has_sum.then_some(sum)];
        let mut selection = self.select_by_names(&Vec::from_iter(exported.into_iter().flatten()));
        selection.totals = Some(Totals { has_count, has_sum });
        if !has_count && !has_sum {
            selection.keep = Some(Vec::new());
        }
        selection
    }

    /// Whether `family` of `layout` has a series that is exported with its buckets, although `keep`
    /// selects only its count or sum.
    pub(super) fn exports_unselected_buckets(
        &self,
        layout: &Layout,
        family: &FamilyLayout,
    ) -> bool {
        let has_labels = alternatives(&self.keep).any(|keep| !keep.labels.is_empty());
        let Some(names) = has_labels.then(|| HistogramNames::of(family)).flatten() else {
            return false;
        };
        let exported = self.selection(layout, family);
        let selected = self.select_by_names(&[names.whole, names.bucket]);
        let mut labels = family.series.iter().map(|series| &series.labels);
        exported.totals.is_none()
            && labels.any(|labels| exported.contains(labels) && !selected.contains(labels))
    }

    /// Whether the counter of rejected records, which is not in any layout, is exported.
    pub(super) fn exports_rejected_records(&self) -> bool {
        self.select_by_names(&[REJECTED_RECORDS]).contains(&Labels::default())
    }

    fn select_by_names<'a>(&'a self, names: &[impl AsRef<str>]) -> Selection<'a> {
        let matching = |selectors: &'a [Selector]| -> Vec<&'a Alternative> {
            alternatives(selectors).filter(|entry| entry.matches_any_name(names)).collect()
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
    /// Whether the series with `labels` is exported, by itself or as part of a sum.
    pub(super) fn contains(&self, labels: &Labels) -> bool {
        let matches = |list: &[&Alternative]| {
            list.iter().any(|entry| entry.matches_labels(labels, self.added_labels))
        };
        self.keep.as_deref().is_none_or(matches) && !matches(&self.drop)
    }
}

/// The name of a histogram, and those of its samples.
struct HistogramNames {
    whole: String,
    bucket: String,
    count: String,
    sum: String,
}

impl HistogramNames {
    /// Returns `None` if `family` is not a histogram.
    fn of(family: &FamilyLayout) -> Option<HistogramNames> {
        let name = &family.definition.name;
        is_histogram(family.definition.kind).then(|| HistogramNames {
            whole: name.clone(),
            bucket: format!("{name}_bucket"),
            count: format!("{name}_count"),
            sum: format!("{name}_sum"),
        })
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

/// Like [`names_of`], with the names of all metrics of the same summary or histogram. These must
/// have the same labels.
fn names_with_siblings(layout: &Layout, family: &FamilyLayout) -> Vec<String> {
    let mut names = names_of(layout, family);
    let is_quantiles = family.definition.kind == Kind::Summary;
    let own_name = is_quantiles.then_some(family.definition.name.as_str());
    if let Some(base) = own_name.or_else(|| distribution_name(layout, family)) {
        let siblings = ["_bucket", "_count", "_sum"].map(|suffix| format!("{base}{suffix}"));
        names.extend(siblings.into_iter().filter(|name| layout.family(name).is_some()));
    }
    names
}

/// Returns the names that `family` of `layout` answers to, starting with its own.
fn names_of(layout: &Layout, family: &FamilyLayout) -> Vec<String> {
    if let Some(HistogramNames { whole, bucket, count, sum }) = HistogramNames::of(family) {
        return vec![whole, bucket, count, sum];
    }
    let name = family.definition.name.as_str();
    [name].into_iter().chain(distribution_name(layout, family)).map(str::to_owned).collect()
}
