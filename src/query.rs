//! PromQL evaluation over in-process series. Requires the `promql` feature.
//!
//! A [`Query`] is parsed once and evaluated against a [`Source`], either at one instant or at
//! regular steps over a range. The embedded time series database, `History`, implements [`Source`].
//! Rules and the listener's HTTP API use this module to evaluate their queries.
//!
//! The language and its results follow Prometheus 3.14, with the differences listed below.
//! [`Language`] can select the behavior of Prometheus 2.42 instead. For that version, tests compare
//! the results of 16,000 queries with those of a real server holding the same samples. The results
//! agree within a relative error of 1e-9, or an absolute error of 1e-12 where sums cancel out.
//!
//! ```
//! use std::sync::Arc;
//! use tachometer::query::{Answer, Distribution, Labels, Matcher, Query, QueryError, Sample, Series, Settings, Source};
//!
//! /// A counter that rises by ten a second.
//! struct RisingCounter(Labels);
//!
//! impl Series for RisingCounter {
//!     fn labels(&self) -> &Labels {
//!         &self.0
//!     }
//!     fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
//!         let seconds = (from_ms.max(0) + 999) / 1_000..=to_ms / 1_000;
//!         out.extend(seconds.map(|second| (second * 1_000, second as f64 * 10.0)));
//!     }
//!     fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
//! }
//!
//! struct SingleSeries(Arc<RisingCounter>);
//!
//! impl Source for SingleSeries {
//!     fn select(&self, matchers: &[Matcher], _: i64, _: i64) -> Result<Vec<Arc<dyn Series>>, QueryError> {
//!         let is_match = matchers.iter().all(|matcher| matcher.matches(self.0.labels()));
//!         Ok(is_match.then(|| self.0.clone() as Arc<dyn Series>).into_iter().collect())
//!     }
//! }
//!
//! let source = SingleSeries(Arc::new(RisingCounter(Labels::new([("__name__", "commits_total"), ("node", "n1")]))));
//! let query = Query::parse("sum by (node) (rate(commits_total[1m]))")?;
//! let Answer::Vector(samples) = query.instant(&source, 600_000, &Settings::default())? else { unreachable!() };
//! assert_eq!(samples[0].labels.to_string(), r#"{node="n1"}"#);
//! assert_eq!(samples[0].value, Sample::Float(10.0));
//! # Ok::<(), QueryError>(())
//! ```
//!
//! # Supported features
//!
//! [`docs/monitoring/history.md`] lists the supported functions, operators and modifiers, and
//! the results of Prometheus's own test suite. Features that Prometheus keeps behind feature flags
//! require [`Language::experimental`]. As an extension, a selector can have `or` between its
//! matchers.
//!
//! A [`Context`] collects the annotations that Prometheus attaches to results, and explanations of
//! empty results. It also sets the dialect and the limits for a single request.
//!
//! # Differences from Prometheus
//!
//! - If `@` pins the window of `predict_linear`, every step of a range query uses that window.
//!   Prometheus 2.42 moves the window with the steps.
//! - `ln` and `log10` are correct for subnormal numbers.
//! - Date and time functions return NaN for NaN, for infinity and for times beyond 100,000 years.
//! - String literals can be enclosed in parentheses.
//! - An operation that drops the metric name does so immediately, as Prometheus does by default.
//!   The `promql-delayed-name-removal` flag is not supported.
//! - `ignoring` and `without` exclude `__type__` and `__unit__`, like the metric name.
//! - Start timestamps and the counter reset hints of histograms are not stored, so there are no
//!   warnings about conflicting hints.
//! - Unlike native histograms, tachometer's high dynamic range (HDR) histograms have no schema.
//!   Adding two histograms with different precision merges the buckets that overlap, and keeps the
//!   others unchanged.
//!
//! `crates/query/tests/it/different.rs` lists the remaining differences from Prometheus 2.42.
//!
//! Sums use compensated summation, which makes them far less sensitive to the order of the series.
//! As in Prometheus, an instant query without `sort`, `topk` or `bottomk` returns series in an
//! unspecified order.
//!
//! String and number literals are parsed as in Go, and [`QueryError::Invalid`] reports the column
//! of a syntax error. Regular expressions use the syntax of the `regex` crate, which is like RE2
//! except that `\d` and `\w` cover all of Unicode.
//!
//! # Limits
//!
//! [`limits`](crate::limits) defines the limits on text length, nesting, regular expressions, steps
//! and [memory](crate::limits::DEFAULT_QUERY_BYTES). [`Settings`] limits time, samples and points.
//! The memory limit covers all parts of a query together: selectors, subqueries and intermediate
//! results. A query that exceeds a limit fails with an error that suggests how to change the query.
//! The error is returned to the caller and is not counted in any metric.
//!
#![doc = crate::manual_link!("`docs/monitoring/history.md`", "monitoring/history")]

#[doc(inline)]
pub use tachometer_query::{
    Answer, Bounds, Bucket, Content, Context, Distribution, Ends, Increase, InstantSample, Label,
    Labels, Language, Layout, METRIC_NAME, MatchOp, Matcher, Metadata, Notes, Query, QueryError,
    STALE, STALE_BITS, Sample, SampleRange, Series, Settings, Source, Times, is_stale, noted,
    statistics,
};
