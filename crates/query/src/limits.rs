//! Limits of PromQL queries.

pub use tachometer_support::defaults::{
    DEFAULT_QUERY_BYTES, DEFAULT_QUERY_SAMPLES, DEFAULT_QUERY_TIME_LIMIT,
};

/// The maximum length of a PromQL query, in bytes.
pub const MAX_QUERY_BYTES: usize = 64 << 10;
/// The maximum number of operators, calls, parentheses and brackets in a PromQL query, outside of
/// selectors.
pub const MAX_QUERY_OPERATIONS: usize = 1_000;
/// The maximum nesting depth of a PromQL expression. Each level uses stack space.
pub const MAX_QUERY_DEPTH: usize = 100;
/// The maximum compiled size of a regular expression in a PromQL query.
pub const MAX_QUERY_REGEX_BYTES: usize = 1 << 20;
/// The maximum number of regular expressions in the selectors of a PromQL query.
pub const MAX_QUERY_REGEXES: usize = 100;
/// The default maximum number of points in the result of a PromQL query or subexpression.
pub const DEFAULT_QUERY_POINTS: u64 = 5_000_000;
/// The maximum number of steps in a PromQL range query, as in Prometheus.
pub const MAX_QUERY_STEPS: u64 = 11_000;
/// The maximum number of steps in a subquery. This covers a day at one-second resolution.
pub const MAX_QUERY_SUBSTEPS: u64 = 100_000;
