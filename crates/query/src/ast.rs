//! The expression tree, with types checked, names resolved and regular expressions compiled.

mod aggregate_op;
mod op;

pub use aggregate_op::AggregateOp;
pub(crate) use aggregate_op::HistogramNeeds;
pub use op::Op;

use super::functions::Function;
use super::labels::{Labels, is_metadata};
use super::matcher::Matcher;
use std::fmt;
use std::sync::Arc;

/// A position in the text of a query. Columns count characters. Both fields start at 0, but are
/// displayed from 1.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    line: u32,
    column: u32,
}

impl Position {
    /// Returns the position that follows `text`, which starts at `self`.
    pub(crate) fn after(self, text: &str) -> Position {
        text.chars().fold(self, |Position { line, column }, character| match character {
            '\n' => Position { line: line + 1, column: 0 },
            _ => Position { line, column: column + 1 },
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line + 1, self.column + 1)
    }
}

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
    /// An expression in parentheses. [`Node::unwrap_parens`] returns the inner expression.
    Paren(Box<Node>),
    /// A unary minus.
    Negate(Box<Node>),
    /// An operator and its two operands.
    Binary(Box<Binary>),
    /// An aggregation, such as `sum(up)`.
    Aggregate(Box<Aggregate>),
    /// A function call: the name, the function and the arguments.
    Call(String, Function, Vec<Node>),
}

/// The type of an expression's value.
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
    /// Returns the name of the type in error messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Type::Scalar | Type::Text => self.api_name(),
            Type::Vector => "instant vector",
            Type::Matrix => "range vector",
        }
    }

    /// Returns the name of the type in the Prometheus API.
    pub fn api_name(self) -> &'static str {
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
    pub fn value_type(&self) -> Type {
        match self {
            Node::Number(_) => Type::Scalar,
            Node::Text(_) => Type::Text,
            Node::Selector(_) | Node::Aggregate(_) => Type::Vector,
            Node::Matrix(..) | Node::Subquery(_) => Type::Matrix,
            Node::Paren(inner) | Node::Negate(inner) => inner.value_type(),
            // Each evaluation of each operator asks this, so it must not visit the whole tree.
            Node::Binary(binary) => {
                let is_scalar = !binary.op.is_set()
                    && binary.lhs.value_type() == Type::Scalar
                    && binary.rhs.value_type() == Type::Scalar;
                if is_scalar { Type::Scalar } else { Type::Vector }
            }
            Node::Call(_, function, _) => function.returns(),
        }
    }

    /// Returns the expression's operands or arguments.
    pub fn children_mut(&mut self) -> Vec<&mut Node> {
        match self {
            Node::Number(_) | Node::Text(_) | Node::Selector(_) | Node::Matrix(..) => Vec::new(),
            Node::Subquery(subquery) => vec![&mut subquery.inner],
            Node::Paren(inner) | Node::Negate(inner) => vec![&mut **inner],
            Node::Binary(binary) => vec![&mut binary.lhs, &mut binary.rhs],
            Node::Aggregate(aggregate) => {
                [&mut aggregate.inner].into_iter().chain(&mut aggregate.param).collect()
            }
            Node::Call(_, _, arguments) => arguments.iter_mut().collect(),
        }
    }

    /// Returns the expression without any enclosing parentheses.
    pub fn unwrap_parens(&self) -> &Node {
        let mut node = self;
        while let Node::Paren(inner) = node {
            node = inner;
        }
        node
    }

    /// Returns `true` if evaluation cannot fail on any data, except by exceeding a limit.
    ///
    /// Evaluation can fail when arithmetic or a comparison matches two vectors, or when dropping the
    /// metric name creates duplicate series. The expression therefore qualifies only if it has no
    /// such match, and no two series of any result differ only in their names. The check is
    /// conservative.
    pub(crate) fn is_infallible(&self) -> bool {
        match self.unwrap_parens() {
            Node::Number(_) => true,
            Node::Selector(expr) | Node::Matrix(expr, _) => {
                expr.or_matchers.is_empty()
                    && expr.matchers.iter().any(|matcher| matcher.metric().is_some())
            }
            Node::Aggregate(expr) => {
                let keeps_name = matches!(&expr.grouping, Grouping::Only(names) if names.iter().any(|name| is_metadata(name)));
                expr.param.is_none() && !keeps_name && expr.inner.is_infallible()
            }
            Node::Binary(expr) => {
                let sides = [&expr.lhs, &expr.rhs];
                let is_safe = match expr.op {
                    Op::And | Op::Unless => true,
                    Op::Or => matches!(expr.matching.labels, Grouping::Without(_)),
                    _ => sides.iter().any(|side| side.value_type() == Type::Scalar),
                };
                is_safe && sides.iter().all(|side| side.is_infallible())
            }
            Node::Call(name, _, args) => match &args[..] {
                [matrix @ Node::Matrix(..)] => matrix.is_infallible(),
                [Node::Number(_), rate @ Node::Call(inner, ..)] => {
                    name == "histogram_quantile" && inner == "rate" && rate.is_infallible()
                }
                _ => false,
            },
            _ => false,
        }
    }

    /// Returns the position of the expression in the query. Literals do not record one.
    pub(crate) fn position(&self) -> Option<Position> {
        match self {
            Node::Number(_) | Node::Text(_) => None,
            Node::Selector(selector) | Node::Matrix(selector, _) => Some(selector.position),
            Node::Subquery(subquery) => subquery.inner.position(),
            Node::Paren(inner) | Node::Negate(inner) => inner.position(),
            Node::Binary(binary) => binary.lhs.position().or(binary.rhs.position()),
            Node::Aggregate(aggregate) => Some(aggregate.position),
            Node::Call(_, function, _) => Some(function.position),
        }
    }

    /// Returns the matchers of each selector, and how many milliseconds its offsets and ranges
    /// reach into the past. See [`Inspect::selectors`](crate::syntax::Inspect::selectors).
    pub(crate) fn selectors(&self) -> Vec<(&[Matcher], i64)> {
        let mut selectors = Vec::new();
        self.add_selectors(0, &mut selectors);
        selectors
    }

    /// Appends the [`Node::selectors`] to `out`. `outer_ms` is the sum of the offsets and ranges of
    /// the enclosing subqueries.
    fn add_selectors<'a>(&'a self, outer_ms: i64, out: &mut Vec<(&'a [Matcher], i64)>) {
        let total_ms = |time_modifiers: TimeModifiers, range_ms| {
            outer_ms.saturating_add(time_modifiers.offset_ms).saturating_add(range_ms)
        };
        match self {
            Node::Number(_) | Node::Text(_) => {}
            Node::Selector(expr) => {
                out.extend(
                    expr.alternatives().map(|list| (list, total_ms(expr.time_modifiers, 0))),
                );
            }
            Node::Matrix(expr, range_ms) => {
                out.extend(
                    expr.alternatives()
                        .map(|list| (list, total_ms(expr.time_modifiers, *range_ms))),
                );
            }
            Node::Subquery(expr) => {
                expr.inner.add_selectors(total_ms(expr.time_modifiers, expr.range_ms), out);
            }
            Node::Paren(inner) | Node::Negate(inner) => inner.add_selectors(outer_ms, out),
            Node::Binary(binary) => {
                binary.lhs.add_selectors(outer_ms, out);
                binary.rhs.add_selectors(outer_ms, out);
            }
            Node::Aggregate(expr) => {
                for operand in [&expr.inner].into_iter().chain(&expr.param) {
                    operand.add_selectors(outer_ms, out);
                }
            }
            Node::Call(_, _, args) => {
                for arg in args {
                    arg.add_selectors(outer_ms, out);
                }
            }
        }
    }

    /// Returns the operator and the number that the expression's values are compared with. For
    /// `a > 5`, `5 < a` and `a > 5 and b`, this is `(">", 5.0)`.
    pub(crate) fn threshold(&self) -> Option<(&'static str, f64)> {
        let Node::Binary(binary) = self.unwrap_parens() else { return None };
        match (binary.op, binary.lhs.number(), binary.rhs.number()) {
            (Op::And | Op::Unless, ..) => binary.lhs.threshold(),
            (op, None, Some(number)) if binary.is_filter() => Some((op.name(), number)),
            (op, Some(number), None) if binary.is_filter() => Some((op.mirrored().name(), number)),
            _ => None,
        }
    }

    /// Returns the value of a number literal, which may be negated or in parentheses.
    fn number(&self) -> Option<f64> {
        match self.unwrap_parens() {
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
    /// The alternative matcher lists that follow each `or` in the braces, as in
    /// `up{a="1" or b="2"}`. A metric name before the braces is repeated in each list.
    pub or_matchers: Vec<Arc<[Matcher]>>,
    /// Whether the first matcher is a metric name that was written before the braces.
    pub is_named: bool,
    /// The `offset` and `@` modifiers.
    pub time_modifiers: TimeModifiers,
    /// The `anchored` or `smoothed` modifier.
    pub boundary: Boundary,
    /// The selector's position in the query.
    pub(crate) position: Position,
}

impl Selector {
    /// Returns `matchers` and each list in `or_matchers`. A series is selected if it satisfies any
    /// one of these lists.
    pub fn alternatives(&self) -> impl Iterator<Item = &[Matcher]> {
        std::iter::once(&self.matchers).chain(&self.or_matchers).map(|matchers| &**matchers)
    }
}

/// How the values at the boundaries of a range are determined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Boundary {
    /// The first and last samples within the range are used.
    #[default]
    Samples,
    /// `anchored`: the last sample at or before the boundary is used.
    Anchored,
    /// `smoothed`: the value is interpolated linearly between the samples on either side of the
    /// boundary.
    Smoothed,
}

impl Boundary {
    /// Returns the modifier's keyword.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Boundary::Samples => "",
            Boundary::Anchored => "anchored",
            Boundary::Smoothed => "smoothed",
        }
    }
}

/// The `offset` and `@` modifiers.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeModifiers {
    /// The offset into the past, in milliseconds.
    pub offset_ms: i64,
    /// The time that replaces the evaluation time.
    pub at: Option<At>,
}

impl TimeModifiers {
    /// Returns `true` if neither modifier is set.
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

/// An instant vector expression that is evaluated at regular steps over a range.
#[derive(Clone, Debug)]
pub struct Subquery {
    pub inner: Node,
    pub range_ms: i64,
    /// `None` selects the default step of the settings.
    pub step_ms: Option<i64>,
    pub time_modifiers: TimeModifiers,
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
    /// Whether a comparison returns 0 or 1 instead of filtering.
    pub return_bool: bool,
    /// How the series of two vectors are paired.
    pub matching: Matching,
    /// The operator's position in the query.
    pub(crate) position: Position,
}

impl Binary {
    /// Returns `true` for a comparison without `bool`, which keeps or removes samples unchanged.
    pub(crate) fn is_filter(&self) -> bool {
        self.op.is_comparison() && !self.return_bool
    }

    /// Returns `true` if the right operand can be skipped when the left operand is empty. This
    /// requires that the result is then always empty, and that the right operand cannot fail.
    pub(crate) fn skips_rhs_if_empty(&self) -> bool {
        matches!(self.op, Op::And | Op::Unless) && self.rhs.is_infallible()
    }
}

/// How the series of two vectors are matched.
#[derive(Clone, Debug)]
pub struct Matching {
    /// The labels that must be equal, from `on` or `ignoring`.
    pub labels: Grouping,
    pub side: ManySide,
    /// The labels listed in `group_left` or `group_right`. Results copy them from the "one" side of
    /// the many-to-one match.
    pub include: Vec<String>,
    /// The values from the `fill` modifiers, which replace a missing series on the left and on the
    /// right.
    pub fill: [Option<f64>; 2],
}

impl Matching {
    /// Returns `true` if a result has only the labels by which its operands were matched.
    pub(crate) fn narrows_labels(&self) -> bool {
        let is_default = matches!(&self.labels, Grouping::Without(names) if names.is_empty());
        self.side == ManySide::None && !is_default
    }

    /// Returns `true` if there is a fill value for either side.
    pub(crate) fn has_fill(&self) -> bool {
        self.fill != [None; 2]
    }
}

/// The "many" operand of a many-to-one match.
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
    /// Returns `true` if the clause selects this label. Unlike `is_key_label`, this treats the
    /// metric name like any other label.
    pub(crate) fn keeps_label(&self, name: &str) -> bool {
        match self {
            Grouping::Only(names) => names.iter().any(|n| n == name),
            Grouping::Without(names) => !names.iter().any(|n| n == name),
        }
    }

    /// Returns `true` if this label is part of the grouping key. The metric's name, type and unit
    /// are only part of the key if `by` or `on` lists them.
    pub(crate) fn is_key_label(&self, name: &str) -> bool {
        self.keeps_label(name) && !(matches!(self, Grouping::Without(_)) && is_metadata(name))
    }

    /// Returns the grouping key of a series.
    pub(crate) fn key(&self, labels: &Labels) -> Labels {
        labels.filtered(|name| self.is_key_label(name))
    }
}

/// An aggregation over the series of `inner`.
#[derive(Clone, Debug)]
pub struct Aggregate {
    pub op: AggregateOp,
    pub inner: Node,
    /// The argument before the vector, such as the `k` of `topk`.
    pub param: Option<Node>,
    pub grouping: Grouping,
    /// The aggregation's position in the query.
    pub(crate) position: Position,
}
