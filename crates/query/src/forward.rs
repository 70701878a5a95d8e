//! [`forward_source!`](crate::forward_source), for the wrappers of a [`Source`](crate::Source).

pub use tachometer_engine::SlowOperation;

/// Implements the listed methods of [`Source`](crate::Source) by calling another source, as in
/// `forward_source!(self => self.base; metadata, evaluates);`.
///
/// The methods are listed because forwarding is not always right: `latest`, for example, would
/// bypass a wrapper that changes `select`. To change the matchers on the way, write
/// `self => self.base, matchers => EXPRESSION;`.
#[macro_export]
macro_rules! forward_source {
    ($this:ident => $to:expr; $($method:ident),+) => {
        $crate::forward_source!($this => $to, matchers => matchers; $($method),+);
    };
    ($this:ident => $to:expr, $given:ident => $sent:expr; $($method:ident),+) => {
        $($crate::forward_source!(@$method $this, $to, $given, $sent);)+
    };
    (@select $($rest:tt)+) => {
        $crate::forward_source!(@window select, Vec<std::sync::Arc<dyn $crate::Series>>, $($rest)+);
    };
    (@latest $($rest:tt)+) => {
        $crate::forward_source!(@window latest, Option<Vec<$crate::InstantSample>>, $($rest)+);
    };
    (@ends $($rest:tt)+) => {
        $crate::forward_source!(@window ends, Option<Vec<($crate::Labels, $crate::Ends)>>, $($rest)+);
    };
    (@label_names $($rest:tt)+) => {
        $crate::forward_source!(@window label_names, Vec<String>, $($rest)+);
    };
    (@window $method:ident, $output:ty, $this:ident, $to:expr, $given:ident, $sent:expr) => {
        fn $method(
            &$this,
            $given: &[$crate::Matcher],
            from_ms: i64,
            to_ms: i64,
        ) -> Result<$output, $crate::QueryError> {
            $to.$method($sent, from_ms, to_ms)
        }
    };
    (@label_values $this:ident, $to:expr, $given:ident, $sent:expr) => {
        fn label_values(
            &$this,
            name: &str,
            $given: &[$crate::Matcher],
            from_ms: i64,
            to_ms: i64,
        ) -> Result<Vec<String>, $crate::QueryError> {
            $to.label_values(name, $sent, from_ms, to_ms)
        }
    };
    (@metadata $this:ident, $to:expr, $($unused:tt)+) => {
        fn metadata(&$this, metric: Option<&str>) -> Vec<$crate::Metadata> {
            $to.metadata(metric)
        }
    };
    (@slowest_operations $this:ident, $to:expr, $($unused:tt)+) => {
        fn slowest_operations(
            &$this,
            from_ms: i64,
            to_ms: i64,
        ) -> Result<Vec<$crate::forward::SlowOperation>, $crate::QueryError> {
            $to.slowest_operations(from_ms, to_ms)
        }
    };
    (@evaluate $this:ident, $to:expr, $($unused:tt)+) => {
        fn evaluate(
            &$this,
            query: &$crate::Query,
            times: $crate::Times,
            settings: &$crate::Settings,
        ) -> Option<Result<$crate::Answer, $crate::QueryError>> {
            $to.evaluate(query, times, settings)
        }
    };
    (@evaluates $this:ident, $to:expr, $($unused:tt)+) => {
        fn evaluates(&$this) -> bool {
            $to.evaluates()
        }
    };
}
