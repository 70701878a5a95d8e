//! Chooses the OpenMetrics type of each family. Depending on its type, a family reserves names in
//! addition to those of its samples
//! (<https://prometheus.io/docs/specs/om/open_metrics_spec/#metricfamily>).
//!
//! A counter `x_total` also reserves `x` and `x_created`, for example. Samples keep the names that
//! they have in the other formats, so a conflict cannot be solved by renaming. If another family
//! needs a reserved name, the counter is instead written as `unknown`, without a `_created` line. A
//! counter whose name does not end in `_total` is also written as `unknown`. Output that need not
//! be strict declares both as counters under their full names.

use crate::rejected;
use crate::summaries::{Role, Summaries};
use std::collections::HashSet;
use tachometer_engine::columns::{FamilyLayout, Layout, is_counter, is_histogram};
use tachometer_engine::{Definition, Kind};

/// The name and type of a family in the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) name: String,
    pub(super) kind: &'static str,
}

/// The type of a family that can have any name and any values.
pub(super) const UNKNOWN: &str = "unknown";

/// The suffixes of a histogram's samples, in output order.
pub(super) const HISTOGRAM_SUFFIXES: [&str; 3] = ["_bucket", "_count", "_sum"];

impl Header {
    #[inline]
    pub(super) fn new(name: &str, kind: &'static str) -> Header {
        Header { name: name.to_owned(), kind }
    }

    /// Returns the header of a family that is not part of a summary, ignoring name conflicts.
    #[inline]
    fn preferred(definition: &Definition) -> Header {
        let name = definition.name.as_str();
        let name_without = |suffix| name.strip_suffix(suffix).filter(|stem| !stem.is_empty());
        match definition.kind {
            kind if is_counter(kind) => match name_without("_total") {
                Some(stem) => Header::new(stem, "counter"),
                None => Header::new(name, UNKNOWN),
            },
            kind if is_histogram(kind) => Header::new(name, "histogram"),
            Kind::Info => Header::new(name_without("_info").unwrap_or(name), "info"),
            Kind::StateSet => Header::new(name, "stateset"),
            _ => Header::new(name, "gauge"),
        }
    }

    /// Reserves the names that the type needs in addition to the sample names. Returns `false` if
    /// any of those names is already in `used_names`.
    #[inline]
    fn try_reserve_names(
        &self,
        definition_name: &str,
        reserves_created: bool,
        used_names: &mut HashSet<String>,
    ) -> bool {
        let suffixes: &[&str] = match self.kind {
            "counter" | "histogram" if reserves_created => &["", "_created"],
            "counter" | "histogram" => &[""],
            "summary" if reserves_created => &["_created"],
            "info" if self.name == definition_name => &["_info"],
            "info" => &[""],
            _ => &[],
        };
        let names = || suffixes.iter().map(|suffix| format!("{}{suffix}", self.name));
        let is_free = names().all(|name| !used_names.contains(&name));
        if is_free {
            used_names.extend(names());
        }
        is_free
    }
}

/// Returns the scraped metric that has the name of these samples of `histogram`, because its sources
/// export no buckets. OpenMetrics allows no such series in a histogram.
#[inline]
pub(super) fn totals_beside<'a>(
    layout: &'a Layout,
    histogram: &str,
    suffix: &str,
) -> Option<&'a FamilyLayout> {
    layout.family(&format!("{histogram}{suffix}")).filter(|family| !is_histogram_family(family))
}

#[inline]
fn is_histogram_family(family: &FamilyLayout) -> bool {
    is_histogram(family.definition.kind)
}

/// The headers of all families in a layout (a snapshot's list of families and series).
#[derive(Debug)]
pub(super) struct Headers {
    /// The header of each family, in the order of the layout. The entry is `None` for a sum or
    /// count that is written as part of its summary, or together with that of a histogram.
    pub(super) families: Vec<Option<Header>>,
    /// The header of the counter of rejected updates, or `None` if one of the application's metrics
    /// already has its name, [`rejected::NAME`].
    pub(super) rejected: Option<Header>,
}

impl Headers {
    /// Chooses the headers for `layout`. `invalid_families` lists, in ascending order, the families
    /// whose values are invalid for their type. `is_strict` says whether a type needs the name of
    /// its `_created` lines, and a counter the suffix `_total`.
    #[inline]
    pub(super) fn choose(
        layout: &Layout,
        summaries: &Summaries,
        invalid_families: &[usize],
        is_strict: bool,
    ) -> Headers {
        let definition = |index: usize| &*layout.families[index].definition;
        let mut used_names = HashSet::new();
        for Definition { name, kind, .. } in (0..layout.families.len()).map(definition) {
            let suffixes: &[&str] = if is_histogram(*kind) { &HISTOGRAM_SUFFIXES } else { &[""] };
            used_names.extend(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
        }
        let is_rejected_name_free = used_names.insert(rejected::NAME.to_owned());

        // Returns `candidate` if the values are valid and its names are free, or else `unknown`.
        let mut choose = |candidate: Header, name: &str, is_valid: bool| {
            let is_typed =
                is_valid && candidate.try_reserve_names(name, is_strict, &mut used_names);
            if is_typed { candidate } else { Header::new(name, UNKNOWN) }
        };
        let rejected = Header::new(rejected::FAMILY, "counter");
        let rejected = is_rejected_name_free.then(|| choose(rejected, rejected::NAME, true));

        // Histograms reserve their names first and counters last, because a histogram loses the
        // most information as `unknown`. A summary's quantiles are handled before its sum and
        // count, because the sum and count get their own headers only if the summary is written as
        // `unknown`.
        let rank = |index: usize| match definition(index).kind {
            kind if is_histogram(kind) => 0,
            kind if is_counter(kind) => 2,
            _ => 1,
        };
        let mut order: Vec<usize> = (0..layout.families.len()).collect();
        order.sort_by_key(|&index| rank(index));
        let mut families: Vec<Option<Header>> = vec![None; order.len()];
        for index in order {
            let name = &definition(index).name;
            let base = HISTOGRAM_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix));
            if base.and_then(|base| layout.family(base)).is_some_and(is_histogram_family)
                && !is_histogram(definition(index).kind)
            {
                continue;
            }
            let candidate = match summaries.role(index) {
                Role::Quantiles(_) => Header::new(name, "summary"),
                Role::SumOrCount(summary) => match &families[summaries.all[summary].family] {
                    Some(header) if header.kind == "summary" => continue,
                    _ => Header::preferred(definition(index)),
                },
                Role::Independent => Header::preferred(definition(index)),
            };
            let shares_names = is_histogram(definition(index).kind)
                && HISTOGRAM_SUFFIXES
                    .iter()
                    .any(|suffix| totals_beside(layout, name, suffix).is_some());
            let is_valid = invalid_families.binary_search(&index).is_err() && !shares_names;
            let mut header = choose(candidate, name, is_valid);
            if !is_strict && header.kind == UNKNOWN && is_counter(definition(index).kind) {
                header.kind = "counter";
            }
            families[index] = Some(header);
        }
        Headers { families, rejected }
    }
}
