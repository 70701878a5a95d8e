//! Bundle declarations as data: series, dashboard panels and alerts.
//!
//! [`bundle!`](crate::bundle) declares a struct of handles. After `=>`, each metric can also
//! declare the question that it answers, its panel and its alerts. That one declaration produces
//! the handles, the exported series, the panels of the built-in dashboard and of Grafana, the rules
//! for this process and for Prometheus, and a documentation page. [`Bundle`] gives access to the
//! declaration:
//!
//! ```
//! use std::time::Duration;
//! use tachometer::declare::{Alert, Bound, PanelKind, Severity};
//! use tachometer::{Counter, Histogram, Unit};
//! tachometer::bundle! {
//!     /// What a store records.
//!     pub struct StoreMetrics("store_", "Store") {
//!         "Writes":
//!         /// Writes that failed.
//!         pub failed: Counter = "write_errors_total"
//!             => asks("Do writes fail?"), titled("Failed writes"),
//!                alert(Alert::when_beyond("StoreWritesFail", "rate(store_write_errors_total[1m])", Bound::Above(0.0))
//!                    .hold(Duration::from_secs(10))
//!                    .severity(Severity::Critical)
//!                    .component("storage")
//!                    .summary("Writes fail")
//!                    .description("{{ $value }} writes a second failed in the last minute.")
//!                    .action("Look at the disk, and at the log."));
//!         /// How long a write took.
//!         pub write: Histogram = "write_duration_seconds", unit(Unit::Nanoseconds)
//!             => asks("How long does a write take?"), titled("Write latency"), headline();
//!     }
//!     derived {
//!         /// Writes a second.
//!         "write_throughput" = "rate(store_write_duration_seconds_count[10s])"
//!             => asks("How many writes are there?"), titled("Writes");
//!     }
//! }
//! let store = StoreMetrics::declaration();
//! assert_eq!(store.series()[1].full_name(), "store_write_duration_seconds");
//! let latency = store.series()[1].panel();
//! assert_eq!((latency.title.as_str(), latency.kind), ("Write latency", PanelKind::Heatmap));
//! // The panel of a series with an alert plots the alert's expression and threshold. If the expression has
//! // another unit, `Alert::plotted_apart` gives it a separate panel.
//! let failed = store.series()[0].panel();
//! assert_eq!(failed.targets[0].expression("1m"), "rate(store_write_errors_total[1m])");
//! assert_eq!(failed.thresholds[0].bound, Bound::Above(0.0));
//! // Registering under another prefix also rewrites the expressions.
//! let orders = StoreMetrics::declaration_as("orders_");
//! assert_eq!(orders.series()[2].expression(), Some("rate(orders_write_duration_seconds_count[10s])"));
//! ```
//!
//! [`Registry::bundles`](crate::Registry::bundles) lists the bundles that are registered in a
//! registry, with their prefixes. The dashboard shows their panels.

mod alert;
mod markdown;
mod panel;
mod prefix;
pub mod scan;
mod series;

#[doc(hidden)]
pub use crate::record::bundle::{Field, Fields, field};
pub use alert::{Alert, Bound, Condition, Severity};
pub use panel::{Apart, Panel, PanelKind, PanelUnit, Target, Threshold, WINDOW};
pub use series::{Label, Series};

use prefix::Rename;

/// The declaration of a bundle. It is returned by the `declaration` and `declaration_as` functions
/// that [`bundle!`](crate::bundle) generates.
#[derive(Clone, Debug, PartialEq)]
pub struct Bundle {
    name: &'static str,
    title: String,
    help: String,
    prefix: String,
    pub(crate) series: Vec<Series>,
}

impl Bundle {
    /// Called by the macro. Replaces the prefix `declared` with `prefix` in all names and
    /// expressions, including references to series of the bundles in `beside`.
    #[doc(hidden)]
    pub fn new(
        (name, title, help): (&'static str, &'static str, &str),
        (declared, prefix, beside): (&str, &str, &[&[&'static str]]),
        mut series: Vec<Series>,
    ) -> Bundle {
        let stem = declared.trim_end_matches('_');
        let mut names: Vec<&str> = beside.concat();
        names.extend(series.iter().map(Series::name));
        let rename = Rename::new(declared, prefix, &names);
        let mut section = String::new();
        for one in &mut series {
            one.place(prefix, &rename, &mut section);
        }
        let title = match title {
            "" => stem.to_owned(),
            title => title.to_owned(),
        };
        Bundle { name, title, help: series::text(help), prefix: prefix.to_owned(), series }
    }

    /// Returns the name of the bundle's struct, such as `RaftMetrics`.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the title, such as `Raft`.
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Returns an identifier for files, rule groups and URLs: the title in lowercase, with every
    /// character other than an ASCII letter or digit replaced by `_`.
    pub fn id(&self) -> String {
        let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' };
        self.title.chars().map(plain).collect()
    }

    /// Returns the struct's doc comment.
    pub fn help(&self) -> &str {
        &self.help
    }

    /// Returns the name prefix of all recorded series.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the series in declaration order, with derived series last.
    pub fn series(&self) -> &[Series] {
        &self.series
    }

    /// Returns the alerts, in the order of their series.
    pub fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.series.iter().flat_map(Series::alerts)
    }

    /// Removes the alerts that fire when the bundle's series are absent (`absent(…)`). Use this to
    /// monitor a system that may not export the bundle.
    pub fn where_present(mut self) -> Bundle {
        self.series.iter_mut().for_each(Series::remove_absence_alerts);
        self
    }

    /// Returns the sections in order, each with its series. A declaration without sections has a
    /// single section with an empty name.
    pub fn sections(&self) -> Vec<(&str, Vec<&Series>)> {
        let mut sections: Vec<(&str, Vec<&Series>)> = Vec::new();
        for series in &self.series {
            match sections.iter_mut().find(|(section, _)| *section == series.section()) {
                Some((_, members)) => members.push(series),
                None => sections.push((series.section(), vec![series])),
            }
        }
        sections
    }
}
