//! A `Context` applies to its own queries, and to no others.

use std::sync::Arc;
use tachometer::query::{
    Answer, Context, Language, Matcher, Notes, Query, QueryError, Series, Settings, Source, noted,
};
use test_support::promql::memory::MemorySource;

fn source() -> MemorySource {
    MemorySource(Vec::new()).with(&[("__name__", "up")], &[(0, 1.0), (1_000, 1.0), (2_000, 1.0)])
}

fn context() -> Context {
    Context::new(Settings::default())
}

/// Evaluates a query at 2 s in `context`, and returns the value of its first series.
fn value(text: &str, context: &Context) -> Result<f64, QueryError> {
    let result = Query::parse_in(text, context)?.instant_in(&source(), 2_000, context)?;
    let Answer::Vector(samples) = result else { panic!("{result:?}") };
    Ok(samples[0].value.as_float().unwrap())
}

#[test]
fn the_dialect_applies_to_one_context() {
    let prometheus_2_context =
        context().language(Language { prometheus_2: true, experimental: false });
    // Only Prometheus 2 includes the sample at the start of the range.
    assert_eq!(value("count_over_time(up[2s])", &prometheus_2_context), Ok(3.0));
    assert_eq!(value("count_over_time(up[2s])", &context()), Ok(2.0));
    assert!(Query::parse("info(up)").is_err());
}

#[test]
fn a_query_keeps_the_dialect_that_it_was_parsed_in() {
    let experimental = context().language(Language { experimental: true, prometheus_2: false });
    // `step()` makes the evaluator parse the text again.
    let query = Query::parse_in("limitk(1, count_over_time(up[step()]))", &experimental).unwrap();
    let result = query.range(&source(), (2_000, 2_000), 2_000, &Settings::default()).unwrap();
    let Answer::Matrix(series) = result else { panic!("{result:?}") };
    assert_eq!(series[0].floats, [(2_000, 2.0)]);
}

#[test]
fn info_rejects_alternatives_in_its_second_argument() {
    let experimental = context().language(Language { experimental: true, prometheus_2: false });
    let error = value(r#"info(up, {a="1" or b="2"})"#, &experimental).unwrap_err();
    assert!(error.to_string().contains("cannot contain `or`"), "{error}");
}

#[test]
fn queries_share_the_limits_of_their_context() {
    // Each query reads two samples, so the second query exceeds the limit.
    let limited = Context::new(Settings { max_samples: 3, ..Settings::default() });
    assert_eq!(value("count_over_time(up[2s])", &limited), Ok(2.0));
    let second = value("count_over_time(up[2s])", &limited.clone());
    assert!(matches!(second, Err(QueryError::TooMany { limit: 3, .. })), "{second:?}");

    let small = value("up", &context().max_bytes(10));
    assert!(matches!(small, Err(QueryError::TooMany { limit: 10, .. })), "{small:?}");
    assert_eq!(value("up", &context()), Ok(1.0));
}

#[test]
fn annotations_go_only_to_the_context() {
    let collecting = context().collect_notes();
    let (_, outer) = noted(|| value("quantile(95, up)", &collecting));
    assert_eq!(outer, Notes::default());
    assert_eq!(
        collecting.take_notes().warnings,
        ["PromQL warning: quantile value should be between 0 and 1, got 95 (1:1)"]
    );
    assert_eq!(collecting.take_notes(), Notes::default());
}

#[test]
fn a_query_inside_a_source_shares_the_outer_context() {
    /// A source that runs a query of its own, which produces a warning.
    struct QueryingSource;

    impl Source for QueryingSource {
        fn select(
            &self,
            _: &[Matcher],
            _: i64,
            _: i64,
        ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
            Query::parse("quantile(95, up)")?.instant(&source(), 2_000, &Settings::default())?;
            Ok(Vec::new())
        }
    }

    let query = Query::parse("other").unwrap();
    let collecting = context().collect_notes();
    query.instant_in(&QueryingSource, 0, &collecting).unwrap();
    assert_eq!(collecting.take_notes().warnings.len(), 1);
    let refused = query.instant_in(&QueryingSource, 0, &context().max_bytes(10));
    assert!(matches!(refused, Err(QueryError::TooMany { limit: 10, .. })), "{refused:?}");
}

#[test]
fn or_in_a_selector_needs_a_matcher_after_it() {
    for text in [r#"up{a="1" or}"#, r#"up{a="1" or b="2" or }"#] {
        let error = value(text, &context()).unwrap_err().to_string();
        assert!(error.contains("a matcher after `or`"), "{error}");
    }
    assert_eq!(value(r#"up{a="1" or or="",}"#, &context()), Ok(1.0));
}

#[test]
fn the_fill_modifiers_can_be_in_either_order() {
    let experimental = context().language(Language { experimental: true, prometheus_2: false });
    for fills in ["fill_left(10) fill_right(3)", "fill_right(3) fill_left(10)"] {
        assert_eq!(value(&format!("up - {fills} none"), &experimental), Ok(-2.0));
        assert_eq!(value(&format!("none - {fills} up"), &experimental), Ok(9.0));
    }
    assert!(value("up - fill_left(1) fill_left(2) up", &experimental).is_err());
}
