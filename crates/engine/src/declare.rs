//! Bundle declarations as data: series, dashboard panels and alerts.
//!
//! [`bundle!`](crate::bundle) declares a struct of handles. After `=>`, each metric can also
//! declare the question that it answers, its panel and its alerts.
//!
//! That one declaration produces the handles, the exported series and a documentation page. It also
//! produces panels for the built-in dashboard and for Grafana, and rules for this process and for
//! Prometheus. [`Bundle`] gives access to the declaration:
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

pub use crate::declaration::{
    Alert, Apart, Bound, Bundle, Condition, Label, Panel, PanelKind, PanelUnit, Series, Severity,
    Target, Threshold, WINDOW, scan,
};
#[doc(hidden)]
pub use crate::record::bundle::{AnyField, BundleField, Field, Fields, field};
