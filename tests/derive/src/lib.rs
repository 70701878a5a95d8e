//! Runs the examples in the documentation of the derives. The other tests are in `tests/it`.

#[cfg(doctest)]
#[doc = include_str!("../../../crates/derive/src/metrics.md")]
struct Metrics;

#[cfg(doctest)]
#[doc = include_str!("../../../crates/derive/src/labels.md")]
struct Labels;
