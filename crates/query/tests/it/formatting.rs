//! Parsed queries are printed in a form that parses again.

use tachometer::query::Query;
use tachometer_query::syntax::Inspect;

#[test]
fn an_empty_ignoring_clause_is_kept_before_a_group_modifier() {
    for (text, expected) in [
        ("a * ignoring() group_left b", "a * ignoring () group_left () b"),
        ("a * ignoring() group_right(x) b", "a * ignoring () group_right (x) b"),
        ("a * ignoring() b", "a * b"),
    ] {
        assert_eq!(Query::parse(text).unwrap().root().to_string(), expected);
        assert!(Query::parse(expected).is_ok(), "{expected}");
    }
}
