//! Generates Grafana dashboards, Prometheus rule files and a scrape configuration from bundle
//! declarations (see [`bundle!`](crate::bundle!)). Requires the `generate` feature.
//!
//! ```
//! use tachometer::catalogue::raft::RaftMetrics;
//! use tachometer::generate;
//! let bundles = [RaftMetrics::declaration()];
//! let dashboards = generate::grafana(&bundles);
//! assert_eq!(dashboards[0].title(), "Consensus");
//! assert!(dashboards[0].to_json()["panels"].is_array());
//! let rules = generate::rules(&bundles)?;
//! assert_eq!(rules[0].name(), "raft.yml");
//! # Ok::<(), tachometer::rules::recipes::RecipeError>(())
//! ```
//!
//! Each bundle that the application defines gets its own dashboard. Use [`Dashboard`] to assemble
//! custom dashboards. The `tacho generate` command writes the files for the bundles in the
//! [`catalogue`](crate::catalogue).
//!
//! Recording rules keep each built-in expression within 1,500 bytes, even with two further roles of
//! labels, so that it is short enough for a person, a server and a link. A threshold's alert that
//! covers both HotStuff-2 and Raft can have up to 2,200.

#[doc(inline)]
pub use tachometer_alerting::generate::{Dashboard, Scrape, ScrapeError, grafana, rules};
