//! The aggregation operators.

use super::Type;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateOp {
    Sum,
    Avg,
    Min,
    Max,
    Count,
    Group,
    Stddev,
    Stdvar,
    Quantile,
    Topk,
    Bottomk,
    Limitk,
    LimitRatio,
    CountValues,
}

const AGGREGATE_OPS: [(&str, AggregateOp); 14] = [
    ("sum", AggregateOp::Sum),
    ("avg", AggregateOp::Avg),
    ("min", AggregateOp::Min),
    ("max", AggregateOp::Max),
    ("count", AggregateOp::Count),
    ("group", AggregateOp::Group),
    ("stddev", AggregateOp::Stddev),
    ("stdvar", AggregateOp::Stdvar),
    ("quantile", AggregateOp::Quantile),
    ("topk", AggregateOp::Topk),
    ("bottomk", AggregateOp::Bottomk),
    ("limitk", AggregateOp::Limitk),
    ("limit_ratio", AggregateOp::LimitRatio),
    ("count_values", AggregateOp::CountValues),
];

/// How much of each selected histogram the enclosing expression needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HistogramNeeds {
    /// Histograms are loaded in full.
    #[default]
    All,
    /// Only the existence of histograms matters, so each histogram may be replaced by its count.
    Presence,
    /// Histograms are skipped.
    FloatsOnly,
}

impl AggregateOp {
    /// Returns the names of all aggregations.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        AGGREGATE_OPS.iter().map(|(name, _)| *name)
    }

    pub(crate) fn from_name(name: &str) -> Option<AggregateOp> {
        AGGREGATE_OPS.iter().find(|(candidate, _)| *candidate == name).map(|(_, op)| *op)
    }

    /// Returns the aggregation's name in PromQL.
    pub fn name(self) -> &'static str {
        AGGREGATE_OPS.iter().find(|(_, op)| *op == self).map_or("", |(name, _)| name)
    }

    /// Returns how much of each input histogram the aggregation needs.
    pub(crate) fn histogram_needs(self) -> HistogramNeeds {
        use AggregateOp::{Bottomk, Count, Group, Max, Min, Quantile, Stddev, Stdvar, Topk};
        match self {
            Bottomk | Max | Min | Quantile | Stddev | Stdvar | Topk => HistogramNeeds::FloatsOnly,
            Count | Group => HistogramNeeds::Presence,
            _ => HistogramNeeds::All,
        }
    }

    /// Returns the type of the parameter that precedes the vector, if there is one.
    pub(crate) fn parameter(self) -> Option<Type> {
        use AggregateOp::{Bottomk, CountValues, LimitRatio, Limitk, Quantile, Topk};
        match self {
            Quantile | Topk | Bottomk | Limitk | LimitRatio => Some(Type::Scalar),
            CountValues => Some(Type::Text),
            _ => None,
        }
    }
}
