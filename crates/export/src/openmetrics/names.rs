//! Chooses the name and type of each family on an OpenMetrics page, where samples of different families must not share a name
//! (<https://prometheus.io/docs/specs/om/open_metrics_spec/#metricfamily>).
//!
//! A counter's family has no `_total`, and an info metric's no `_info`. A counter whose name does not end in `_total` has the type
//! `unknown`: samples of counters must end so, and a scraper would see another name than in other formats. If the name, with or
//! without one of its type's suffixes, belongs to another family, the registered name is shown with the type `unknown`; if that is
//! taken too (a gauge `x_created` beside a histogram `x`), with `_value` behind it.

use crate::REJECTED_FAMILY;
use std::collections::HashSet;
use tachometer_engine::columns::Layout;
use tachometer_engine::{Definition, Kind};

/// The name and type of a family on the page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shown {
    pub(super) name: String,
    pub(super) kind: &'static str,
}

/// The suffixes that samples of a type can have.
const fn suffixes(kind: &str) -> &'static [&'static str] {
    match kind.as_bytes() {
        b"counter" => &["_total", "_created"],
        b"histogram" => &["_bucket", "_count", "_sum", "_created"],
        b"info" => &["_info"],
        _ => &[],
    }
}

impl Shown {
    /// Regardless of other families.
    fn natural(definition: &Definition) -> Shown {
        let name = definition.name.as_str();
        let without = |suffix| name.strip_suffix(suffix).filter(|stem| !stem.is_empty());
        let (name, kind) = match definition.kind {
            Kind::Counter => match without("_total") {
                Some(stem) => (stem, "counter"),
                None => (name, "unknown"),
            },
            Kind::UpDownCounter | Kind::Gauge => (name, "gauge"),
            Kind::Histogram => (name, "histogram"),
            Kind::Info => (without("_info").unwrap_or(name), "info"),
            _ => (name, "stateset"),
        };
        Shown { name: name.to_owned(), kind }
    }

    /// Claims all names that the family's samples can have. Returns `false` if one is taken.
    fn claim(&self, taken: &mut HashSet<String>) -> bool {
        let suffixes = suffixes(self.kind).iter().chain([&""]);
        let names: Vec<String> = suffixes.map(|suffix| format!("{}{suffix}", self.name)).collect();
        let free = names.iter().all(|name| !taken.contains(name));
        if free {
            taken.extend(names);
        }
        free
    }

    fn of(definition: &Definition, taken: &mut HashSet<String>) -> Shown {
        let mut shown = Shown::natural(definition);
        if shown.claim(taken) {
            return shown;
        }
        shown.name.clone_from(&definition.name);
        if definition.kind != Kind::Histogram {
            shown.kind = "unknown";
        }
        while !shown.claim(taken) {
            shown.name.push_str("_value");
        }
        shown
    }
}

/// The families' names on the page, in the order of the layout.
pub(super) fn shown(layout: &Layout) -> Vec<Shown> {
    let mut taken = HashSet::new();
    // May be written behind all others.
    Shown { name: REJECTED_FAMILY.to_owned(), kind: "counter" }.claim(&mut taken);
    // Types that would lose most by another name choose first.
    let rank = |definition: &Definition| match definition.kind {
        Kind::Histogram => 0,
        Kind::Gauge | Kind::UpDownCounter | Kind::Info | Kind::StateSet => 1,
        // By its own name already; the others have theirs left when they become `unknown`.
        Kind::Counter if !definition.name.ends_with("_total") => 1,
        _ => 2,
    };
    let mut order: Vec<usize> = (0..layout.families.len()).collect();
    order.sort_by_key(|&at| rank(&layout.families[at].definition));
    let mut all = vec![None; order.len()];
    for at in order {
        all[at] = Some(Shown::of(&layout.families[at].definition, &mut taken));
    }
    all.into_iter().flatten().collect()
}
