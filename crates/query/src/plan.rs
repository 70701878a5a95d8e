//! The expression tree that is evaluated: types checked, names resolved, regular expressions compiled.

mod op;

pub use op::Op;

use super::functions::Function;
use super::labels::{Labels, is_of_metric};
use super::matcher::Matcher;
use std::sync::Arc;

/// An expression.
#[derive(Clone, Debug)]
pub enum Node {
    /// A number literal.
    Number(f64),
    /// A string literal.
    Text(String),
    /// An instant selector, such as `up`.
    Selector(Selector),
    /// A range selector, such as `up[5m]`, and its range in milliseconds.
    Matrix(Selector, i64),
    /// A subquery, such as `up[1h:1m]`.
    Subquery(Box<Subquery>),
    /// An expression in parentheses. [`Node::bare`] returns the inner expression.
    Paren(Box<Node>),
    /// A unary minus.
    Negate(Box<Node>),
    /// An operator and its two operands.
    Binary(Box<Binary>),
    /// An aggregation, such as `sum(up)`.
    Aggregate(Box<Aggregate>),
    /// A function by its name, and its arguments.
    Call(String, Function, Vec<Node>),
}

/// What an expression evaluates to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// A number.
    Scalar,
    /// A string.
    Text,
    /// An instant vector.
    Vector,
    /// A range vector.
    Matrix,
}

impl Type {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Type::Scalar => "scalar",
            Type::Text => "string",
            Type::Vector => "instant vector",
            Type::Matrix => "range vector",
        }
    }

    /// Returns the name of the type in the Prometheus API.
    pub fn word(self) -> &'static str {
        match self {
            Type::Scalar => "scalar",
            Type::Text => "string",
            Type::Vector => "vector",
            Type::Matrix => "matrix",
        }
    }
}

impl Node {
    /// Returns the type of the expression's value.
    pub fn returns(&self) -> Type {
        match self {
            Node::Number(_) => Type::Scalar,
            Node::Text(_) => Type::Text,
            Node::Selector(_) | Node::Aggregate(_) => Type::Vector,
            Node::Matrix(..) | Node::Subquery(_) => Type::Matrix,
            Node::Paren(inner) | Node::Negate(inner) => inner.returns(),
            Node::Binary(binary) => match (binary.lhs.returns(), binary.rhs.returns()) {
                (Type::Scalar, Type::Scalar) => Type::Scalar,
                _ => Type::Vector,
            },
            Node::Call(_, function, _) => function.returns(),
        }
    }

    /// The expression without parentheses around it.
    pub fn bare(&self) -> &Node {
        let mut node = self;
        while let Node::Paren(inner) = node {
            node = inner;
        }
        node
    }

    /// Whether it has an answer whatever the data are, but for what a query may take: no series is matched with others, and names are taken
    /// off those of one metric alone. `false` if that is not easily told.
    pub(crate) fn is_sure(&self) -> bool {
        match self.bare() {
            Node::Number(_) => true,
            Node::Selector(one) | Node::Matrix(one, _) => {
                one.others.is_empty() && one.matchers.iter().any(|one| one.metric().is_some())
            }
            Node::Aggregate(one) => one.param.is_none() && one.inner.is_sure(),
            Node::Binary(one) => {
                let sides = [&one.lhs, &one.rhs];
                sides.iter().any(|side| side.returns() == Type::Scalar)
                    && sides.iter().all(|side| side.is_sure())
            }
            Node::Call(_, _, args) => {
                matches!(&args[..], [all @ Node::Matrix(..)] if all.is_sure())
            }
            _ => false,
        }
    }

    /// Where it stands in the query, as far as something in it has a place.
    pub(crate) fn at(&self) -> Option<u32> {
        match self {
            Node::Number(_) | Node::Text(_) => None,
            Node::Selector(selector) | Node::Matrix(selector, _) => Some(selector.at),
            Node::Subquery(subquery) => subquery.inner.at(),
            Node::Paren(inner) | Node::Negate(inner) => inner.at(),
            Node::Binary(binary) => binary.lhs.at().or(binary.rhs.at()),
            Node::Aggregate(aggregate) => Some(aggregate.at),
            Node::Call(_, function, _) => Some(function.at),
        }
    }

    /// Where `offset` and `@` of the expression are kept, if it can have them.
    pub(crate) fn shift_mut(&mut self) -> Option<&mut Shift> {
        match self {
            Node::Selector(selector) | Node::Matrix(selector, _) => Some(&mut selector.shift),
            Node::Subquery(subquery) => Some(&mut subquery.shift),
            _ => None,
        }
    }

    /// Whether `is_so` holds for a selector's matchers and how far back it looks, in milliseconds; `outer` is how far what
    /// is around this expression does.
    pub(crate) fn any_selector(
        &self,
        outer: i64,
        is_so: &mut dyn FnMut(&[Matcher], i64) -> bool,
    ) -> bool {
        let shifted = |shift: Shift| outer.saturating_add(shift.offset_ms);
        let mut any = |inner: &Node| inner.any_selector(outer, is_so);
        match self {
            Node::Number(_) | Node::Text(_) => false,
            Node::Selector(one) => one.all().any(|matchers| is_so(matchers, shifted(one.shift))),
            Node::Matrix(one, range) => {
                let back = shifted(one.shift).saturating_add(*range);
                one.all().any(|matchers| is_so(matchers, back))
            }
            Node::Subquery(one) => {
                one.inner.any_selector(shifted(one.shift).saturating_add(one.range_ms), is_so)
            }
            Node::Paren(inner) | Node::Negate(inner) => any(inner),
            Node::Binary(binary) => any(&binary.lhs) || any(&binary.rhs),
            Node::Aggregate(one) => any(&one.inner) || one.param.as_ref().is_some_and(any),
            Node::Call(_, _, args) => args.iter().any(any),
        }
    }

    pub(crate) fn threshold(&self) -> Option<(&'static str, f64)> {
        let Node::Binary(binary) = self.bare() else { return None };
        let Binary { op, lhs, rhs, return_bool, .. } = &**binary;
        if matches!(op, Op::And | Op::Unless) {
            return lhs.threshold();
        }
        let (right, left) = op.comparison().filter(|_| !return_bool)?;
        match (lhs.number(), rhs.number()) {
            (None, Some(number)) => Some((right, number)),
            (Some(number), None) => Some((left, number)),
            _ => None,
        }
    }

    fn number(&self) -> Option<f64> {
        match self.bare() {
            Node::Number(number) => Some(*number),
            Node::Negate(inner) => inner.number().map(|number| -number),
            _ => None,
        }
    }
}

/// An instant vector selector, or the selector of a range vector.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    /// The matchers that a series must satisfy.
    pub matchers: Arc<[Matcher]>,
    /// The alternative matcher lists that follow each `or` in the braces. Each includes the metric
    /// name.
    pub others: Vec<Arc<[Matcher]>>,
    /// Whether the first matcher is a metric name that was written before the braces.
    pub is_named: bool,
    /// The `offset` and `@` modifiers.
    pub shift: Shift,
    /// The `anchored` or `smoothed` modifier.
    pub ends: Ends,
    /// The selector's byte offset in the query.
    pub at: u32,
}

impl Selector {
    /// Lists of matchers: a series is selected that all matchers of one of them take.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<[Matcher]>> {
        std::iter::once(&self.matchers).chain(&self.others)
    }
}

/// How the values at the boundaries of a range are determined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ends {
    /// The first and last samples within the range are used.
    #[default]
    Samples,
    /// `anchored`: the last sample before the boundary is used.
    Anchored,
    /// `smoothed`: the value is interpolated linearly between the samples on either side of the
    /// boundary.
    Smoothed,
}

impl Ends {
    /// As it is written.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Ends::Samples => "",
            Ends::Anchored => "anchored",
            Ends::Smoothed => "smoothed",
        }
    }
}

/// `offset` and `@`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shift {
    /// The offset into the past, in milliseconds.
    pub offset_ms: i64,
    /// The time that replaces the evaluation time.
    pub at: Option<At>,
}

impl Shift {
    /// Whether there is neither.
    pub(crate) fn is_none(&self) -> bool {
        self.offset_ms == 0 && self.at.is_none()
    }
}

/// The argument of an `@` modifier.
#[derive(Clone, Copy, Debug)]
pub enum At {
    /// `@ start()`
    Start,
    /// `@ end()`
    End,
    /// A time in milliseconds since the Unix epoch.
    Time(i64),
}

#[derive(Clone, Debug)]
pub struct Subquery {
    pub inner: Node,
    pub range_ms: i64,
    pub step_ms: Option<i64>,
    pub shift: Shift,
}

/// A binary operation.
#[derive(Clone, Debug)]
pub struct Binary {
    /// The operator.
    pub op: Op,
    /// The left operand.
    pub lhs: Node,
    /// The right operand.
    pub rhs: Node,
    /// A comparison gives 0 or 1 rather than filtering.
    pub return_bool: bool,
    /// How the series of two vectors are paired.
    pub matching: Matching,
    /// The operator's first byte in the query.
    pub at: u32,
}

/// How the series of two vectors are matched.
#[derive(Clone, Debug)]
pub struct Matching {
    pub labels: Grouping,
    pub side: ManySide,
    /// Labels that results copy from the "one" side.
    pub include: Vec<String>,
    /// What stands for a series that is on one side only: on the left, and on the right.
    pub fill: [Option<f64>; 2],
}

impl Matching {
    /// Whether something stands for series that are missing.
    pub(crate) fn fills(&self) -> bool {
        self.fill != [None; 2]
    }
}

/// The operand of which several series may match one series of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManySide {
    /// Series are matched one to one.
    None,
    /// `group_left`
    Left,
    /// `group_right`
    Right,
}

/// The labels by which series are grouped or matched.
#[derive(Clone, Debug)]
pub enum Grouping {
    /// `by`, `on`
    Only(Vec<String>),
    /// `without`, `ignoring`
    Without(Vec<String>),
}

impl Grouping {
    pub(crate) fn takes(&self, name: &str) -> bool {
        match self {
            Grouping::Only(names) => names.iter().any(|n| n == name),
            Grouping::Without(names) => !names.iter().any(|n| n == name),
        }
    }

    /// Whether a series' group has this label; the metric's name only if it is asked for.
    pub(crate) fn keeps(&self, name: &str) -> bool {
        self.takes(name) && !(matches!(self, Grouping::Without(_)) && is_of_metric(name))
    }

    /// The labels of a series' group.
    pub(crate) fn of(&self, labels: &Labels) -> Labels {
        labels.filtered(|name| self.keeps(name))
    }
}

#[derive(Clone, Debug)]
pub struct Aggregate {
    pub op: AggregateOp,
    pub inner: Node,
    pub param: Option<Node>,
    pub grouping: Grouping,
    /// Its first byte in the query.
    pub at: u32,
}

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

/// What whoever evaluates a selector needs to know of its histograms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Needs {
    #[default]
    All,
    /// When there are any: each is a number.
    Presence,
    /// Nothing: they are left out.
    Numbers,
}

impl AggregateOp {
    /// All names.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        AGGREGATE_OPS.iter().map(|(name, _)| *name)
    }

    pub(crate) fn named(name: &str) -> Option<AggregateOp> {
        AGGREGATE_OPS.iter().find(|(known, _)| *known == name).map(|(_, op)| *op)
    }

    /// As it is written.
    pub fn name(self) -> &'static str {
        AGGREGATE_OPS.iter().find(|(_, op)| *op == self).map_or("", |(name, _)| name)
    }

    /// What it needs to know of histograms.
    pub(crate) fn needs(self) -> Needs {
        match self {
            AggregateOp::Bottomk
            | AggregateOp::Max
            | AggregateOp::Min
            | AggregateOp::Quantile
            | AggregateOp::Stddev
            | AggregateOp::Stdvar
            | AggregateOp::Topk => Needs::Numbers,
            AggregateOp::Count | AggregateOp::Group => Needs::Presence,
            _ => Needs::All,
        }
    }

    /// What its first argument is, if it has two.
    pub(crate) fn parameter(self) -> Option<Type> {
        match self {
            AggregateOp::Quantile
            | AggregateOp::Topk
            | AggregateOp::Bottomk
            | AggregateOp::Limitk
            | AggregateOp::LimitRatio => Some(Type::Scalar),
            AggregateOp::CountValues => Some(Type::Text),
            _ => None,
        }
    }
}
