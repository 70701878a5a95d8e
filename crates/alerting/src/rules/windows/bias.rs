//! Finds the windows that each alerting rule reads, and how missing samples would change its result.
//!
//! `rate` divides by the whole window, so its value is too low while samples are missing. That bias
//! is followed through operators, functions and recording rules to a comparison, where it either
//! causes results (`rate(x[1m]) < 100`, `1 / rate(x[1m]) > 2`) or hides them (`rate(x[1m]) > 100`).
//! It cancels out between rates over equal windows, and in the quantiles of a histogram.

use crate::rules::evaluate::duration_to_ms;
use crate::rules::file::Rule;
use crate::rules::presence::may_match;
use crate::rules::replace::rules_of;
use crate::rules::rule_state::GroupState;
use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem;
use std::sync::Arc;
use tachometer_query::syntax::{Binary, Inspect, Node, Op, Selector, Type};
use tachometer_query::{Labels, METRIC_NAME, Matcher, Query};

/// The number of windows that a selector takes over from recording rules. These are the longest
/// ones, which are the last to fill.
const MAX_RECORDED_WINDOWS: usize = 16;

/// The time that one selector reads.
#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) matchers: Arc<[Matcher]>,
    /// The sum of the ranges and offsets between the alert and the selector.
    span_ms: i64,
    /// The number of recording rules between them, and the age that their results can have.
    recordings: i64,
    lag_ms: i64,
    measure: Measure,
}

impl Window {
    /// Returns the time that a sample takes to reach the alert, if rules are evaluated every
    /// `interval_ms`. A rule that comes before its input sees that one evaluation late.
    pub(super) fn delay_ms(&self, interval_ms: i64) -> i64 {
        self.lag_ms.saturating_add(self.recordings.saturating_mul(interval_ms))
    }

    /// Returns how far the window reaches back, which is 0 for a current value.
    pub(super) fn length_ms(&self, interval_ms: i64) -> i64 {
        if self.span_ms > 0 { self.span_ms.saturating_add(self.delay_ms(interval_ms)) } else { 0 }
    }
}

/// What a biased function computes from its window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Measure {
    Amount,
    /// A value that can be negative. Missing samples move it towards zero.
    Difference,
    /// The result of `changes`. After `and`, it qualifies a condition that holds by itself, such as
    /// a backlog, and does not delay the alert.
    Changes,
}

/// The windows of an alerting rule.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    /// Every window, and whether missing samples in it can hide an alert.
    pub(super) all: Vec<(Window, bool)>,
    /// The alternatives of the expression, or none if missing samples cannot cause an alert.
    pub(super) branches: Vec<Branch>,
    /// The labels in which an alert may differ from its series.
    pub(super) rewritten: BTreeSet<String>,
}

/// One operand of an expression's `or`, or the whole expression.
#[derive(Debug)]
pub(super) struct Branch {
    /// `None` for the whole expression.
    pub(super) query: Option<Query>,
    /// The windows in which missing samples can cause an alert.
    pub(super) windows: Vec<Window>,
}

/// The longest window of each selector, by the address of the selector's matchers.
#[derive(Clone, Default)]
struct WindowSet(BTreeMap<usize, Window>);

impl WindowSet {
    fn add(&mut self, windows: impl IntoIterator<Item = Window>) {
        for window in windows {
            let key = Arc::as_ptr(&window.matchers).addr();
            if self.0.get(&key).is_none_or(|known| known.span_ms < window.span_ms) {
                self.0.insert(key, window);
            }
        }
    }

    fn retain(&mut self, keep: impl Fn(&Window) -> bool) {
        self.0.retain(|_, window| keep(window));
    }

    /// Removes and returns the windows of differences.
    fn differences(&mut self) -> Vec<Window> {
        let is_difference = |window: &Window| window.measure == Measure::Difference;
        let differences = self.0.values().filter(|window| is_difference(window)).cloned().collect();
        self.retain(|window| !is_difference(window));
        differences
    }

    fn spans(&self) -> HashSet<i64> {
        self.0.values().map(|window| window.span_ms).collect()
    }

    /// Removes the windows whose length occurs in both sets.
    fn cancel(&mut self, other: &mut WindowSet) {
        let (own_spans, other_spans) = (self.spans(), other.spans());
        self.retain(|window| !other_spans.contains(&window.span_ms));
        other.retain(|window| !own_spans.contains(&window.span_ms));
    }
}

/// The windows of an expression, and what missing samples in them do to its result.
#[derive(Clone, Default)]
struct Bias {
    all: WindowSet,
    /// They make values lower, or higher.
    lowers: WindowSet,
    raises: WindowSet,
    /// They add series to the result, or remove series from it.
    causes: WindowSet,
    hides: WindowSet,
    /// The labels that the expression sets.
    rewritten: BTreeSet<String>,
}

impl Bias {
    fn sets(&mut self) -> [&mut WindowSet; 5] {
        [&mut self.all, &mut self.lowers, &mut self.raises, &mut self.causes, &mut self.hides]
    }

    fn with(mut self, mut other: Bias) -> Bias {
        for (own, other) in self.sets().into_iter().zip(other.sets()) {
            own.add(mem::take(&mut other.0).into_values());
        }
        self.rewritten.append(&mut other.rewritten);
        self
    }

    fn map_windows(mut self, change: impl Fn(&mut Window)) -> Bias {
        self.sets().into_iter().flat_map(|set| set.0.values_mut()).for_each(change);
        self
    }

    /// The bias of the expression as it was `age_ms` ago.
    fn earlier(self, age_ms: i64) -> Bias {
        self.map_windows(|window| window.span_ms = window.span_ms.saturating_add(age_ms))
    }

    /// The bias of a value that falls when this one rises.
    fn inverted(self) -> Bias {
        // A difference still moves towards zero.
        let (mut lowers, mut raises) = (self.raises, self.lowers);
        lowers.add(raises.differences());
        Bias { lowers, raises, ..self }
    }

    /// The bias of a result that has series where this one has none.
    fn negated(self) -> Bias {
        Bias { causes: self.hides, hides: self.causes, ..self }.without_values()
    }

    /// The bias of a result with the same series, whose values do not depend on these values.
    fn without_values(self) -> Bias {
        Bias { lowers: WindowSet::default(), raises: WindowSet::default(), ..self }
    }

    /// The bias of the number of series.
    fn counted(self) -> Bias {
        Bias { lowers: self.hides.clone(), raises: self.causes.clone(), ..self }
    }

    fn times(mut self, mut other: Bias) -> Bias {
        self.lowers.cancel(&mut other.raises);
        self.raises.cancel(&mut other.lowers);
        self.with(other)
    }
}

/// A recording rule.
struct Recording<'a> {
    output: Labels,
    query: &'a Query,
    is_unbiased: bool,
    lag_ms: i64,
}

/// Computes the bias of expressions that may read recording rules.
#[derive(Default)]
struct Analysis<'a> {
    recordings: Vec<Recording<'a>>,
    /// The indices in `recordings`, by metric name.
    by_name: HashMap<&'a str, Vec<usize>>,
    /// The bias of each recording that has been visited. It is empty while its inputs are visited,
    /// which ends any cycle.
    known: HashMap<usize, Bias>,
}

/// Sets the windows of every alerting rule in `groups`.
pub(crate) fn assign(groups: &mut [GroupState]) {
    let mut analysis = Analysis::default();
    for (_, group, rule) in rules_of(groups).filter(|(.., rule)| !rule.is_alert) {
        analysis.by_name.entry(&rule.name).or_default().push(analysis.recordings.len());
        let lag_ms = duration_to_ms(group.interval.saturating_add(group.group.query_offset()));
        let output = rule.common_labels();
        analysis.recordings.push(Recording {
            output,
            query: &rule.query,
            is_unbiased: group.group.is_unbiased,
            lag_ms,
        });
    }
    let alerting = rules_of(groups).filter(|(.., rule)| rule.is_alert);
    let found = Vec::from_iter(alerting.map(|(at, _, rule)| (at, analysis.windows(rule))));
    for ((group, index), windows) in found {
        groups[group].rules[index].windows = Arc::new(windows);
    }
}

impl Analysis<'_> {
    fn windows(&mut self, rule: &Rule) -> Windows {
        let query = &rule.query;
        self.visit_inputs(query);
        let Bias { all, causes, hides, mut rewritten, .. } = self.bias(query.root());
        rewritten.extend(rule.labels().map(|(name, _)| name.to_owned()));
        let all = all.0.into_iter().map(|(key, window)| (window, hides.0.contains_key(&key)));
        let mut windows = Windows { all: all.collect(), branches: Vec::new(), rewritten };
        if causes.0.is_empty() {
            return windows;
        }
        let branch =
            |query, causes: WindowSet| Branch { query, windows: causes.0.into_values().collect() };
        let parse = |node: &Node| {
            Some(branch(Some(Query::parse(&node.to_string()).ok()?), self.bias(node).causes))
        };
        let nodes = Some(alternatives(query.root())).filter(|nodes| nodes.len() > 1);
        let branches = nodes.and_then(|nodes| nodes.iter().map(parse).collect());
        windows.branches = branches.unwrap_or_else(|| vec![branch(None, causes)]);
        windows
    }

    /// Returns the recordings that `matchers` may select by name.
    fn inputs(&self, matchers: &[Matcher]) -> Vec<usize> {
        let mut inputs = match matchers.iter().find_map(Matcher::metric) {
            Some(name) => self.by_name.get(name).cloned().unwrap_or_default(),
            None if matchers.iter().all(|matcher| matcher.name() != METRIC_NAME) => Vec::new(),
            None => Vec::from_iter(0..self.recordings.len()),
        };
        inputs.retain(|index| may_match(matchers, &self.recordings[*index].output));
        inputs
    }

    /// Computes the bias of the recordings that `query` depends on, inputs first. A chain of rules
    /// can be too long for recursion.
    fn visit_inputs(&mut self, query: &Query) {
        let unvisited_inputs = |analysis: &Self, query: &Query| {
            let selectors = query.selectors().into_iter();
            let inputs = selectors.flat_map(|(matchers, _)| analysis.inputs(matchers));
            let inputs = inputs.filter(|index| !analysis.known.contains_key(index));
            Vec::from_iter(inputs.map(|index| (index, false)))
        };
        let mut stack = unvisited_inputs(self, query);
        while let Some((index, has_inputs)) = stack.pop() {
            let Recording { query, lag_ms, .. } = self.recordings[index];
            if has_inputs {
                let mut bias = self.bias(query.root()).map_windows(|window| {
                    window.recordings += 1;
                    window.lag_ms = window.lag_ms.saturating_add(lag_ms);
                });
                if self.recordings[index].is_unbiased {
                    bias = Bias { all: bias.all, rewritten: bias.rewritten, ..Bias::default() };
                }
                bias.rewritten
                    .extend(self.recordings[index].output.iter().map(|(name, _)| name.to_owned()));
                self.known.insert(index, bias);
            } else if let Entry::Vacant(entry) = self.known.entry(index) {
                entry.insert(Bias::default());
                stack.push((index, true));
                stack.extend(unvisited_inputs(self, query));
            }
        }
    }

    fn bias(&self, node: &Node) -> Bias {
        match node {
            Node::Number(_) | Node::Text(_) => Bias::default(),
            Node::Selector(selector) => self.selector(selector),
            Node::Matrix(selector, range_ms) => self.selector(selector).earlier(*range_ms),
            Node::Subquery(subquery) => (self.bias(&subquery.inner).earlier(subquery.range_ms))
                .earlier(subquery.time_modifiers.offset_ms),
            Node::Paren(inner) => self.bias(inner),
            Node::Negate(inner) => self.bias(inner).inverted(),
            Node::Binary(binary) => self.binary(binary),
            Node::Aggregate(aggregate) => match aggregate.op.name() {
                "count" | "count_values" | "group" => self.bias(&aggregate.inner).counted(),
                _ => self.bias(&aggregate.inner),
            },
            Node::Call(name, _, arguments) => {
                let biases = arguments.iter().map(|argument| self.bias(argument));
                let mut bias = call(name, biases.fold(Bias::default(), Bias::with));
                if let (true, Some(Node::Text(label))) =
                    (name.starts_with("label_"), arguments.get(1))
                {
                    bias.rewritten.insert(String::from(&**label));
                }
                bias
            }
        }
    }

    fn selector(&self, selector: &Selector) -> Bias {
        let inputs = selector.alternatives().flat_map(|matchers| self.inputs(matchers));
        let inputs = inputs.filter_map(|index| self.known.get(&index).cloned());
        let mut bias = inputs.fold(Bias::default(), Bias::with);
        for set in bias.sets() {
            let mut windows = Vec::from_iter(mem::take(&mut set.0).into_values());
            windows.sort_by_key(|window| Reverse(window.span_ms));
            set.add(windows.into_iter().take(MAX_RECORDED_WINDOWS));
        }
        let own = [&selector.matchers].into_iter().chain(&selector.or_matchers).cloned();
        let measure = Measure::Amount;
        bias.all.add(own.map(|matchers| Window {
            matchers,
            span_ms: 0,
            recordings: 0,
            lag_ms: 0,
            measure,
        }));
        bias.earlier(selector.time_modifiers.offset_ms)
    }

    fn binary(&self, binary: &Binary) -> Bias {
        let (lhs, mut rhs) = (self.bias(&binary.lhs), self.bias(&binary.rhs));
        let is_negative = |node| number(node).is_some_and(|number| number < 0.0);
        let signed = |bias: Bias| {
            let inverts = is_negative(&binary.lhs) || is_negative(&binary.rhs);
            if inverts { bias.inverted() } else { bias }
        };
        match binary.op {
            Op::And => {
                rhs.causes.retain(|window| window.measure != Measure::Changes);
                lhs.with(rhs.without_values())
            }
            Op::Unless => lhs.with(rhs.negated()),
            Op::Sub => {
                // The difference of two rates over equal windows is itself such a rate.
                let spans = lhs.lowers.spans();
                rhs.lowers.retain(|window| !spans.contains(&window.span_ms));
                lhs.with(rhs.inverted())
            }
            Op::Mul => signed(lhs.times(rhs)),
            // A filter on a divisor only avoids a division by zero.
            Op::Div => signed(lhs.times(Bias { hides: WindowSet::default(), ..rhs.inverted() })),
            Op::Equal
            | Op::NotEqual
            | Op::Less
            | Op::LessEqual
            | Op::Greater
            | Op::GreaterEqual => comparison(binary, lhs, rhs),
            _ => lhs.with(rhs),
        }
    }
}

/// Returns the bias of the function `name`, given that of its `arguments`.
fn call(name: &str, mut arguments: Bias) -> Bias {
    let measure = match name {
        "rate" | "irate" | "increase" | "sum_over_time" | "count_over_time" => Measure::Amount,
        "delta" | "deriv" => Measure::Difference,
        "changes" => Measure::Changes,
        "absent" | "absent_over_time" => return arguments.negated(),
        "histogram_count" | "histogram_sum" => return arguments,
        "timestamp" | "present_over_time" => return arguments.without_values(),
        _ if name.starts_with("histogram_") => return arguments.without_values(),
        _ => return arguments,
    };
    let windows = arguments.all.0.values().cloned();
    arguments.lowers.add(windows.map(|window| Window { measure, ..window }));
    arguments
}

fn comparison(binary: &Binary, lhs: Bias, rhs: Bias) -> Bias {
    let is_rhs_literal = number(&binary.rhs).is_some();
    let has_zero = [&binary.lhs, &binary.rhs].map(number).contains(&Some(0.0));
    // Amounts grow from zero, so `== 0` asks for a low one, and `== 3` for a high one.
    let wants_low_lhs = match binary.op {
        Op::Less | Op::LessEqual => true,
        Op::Equal => has_zero == is_rhs_literal,
        Op::NotEqual => has_zero != is_rhs_literal,
        _ => false,
    };
    let (mut low, mut high, [upper, lower]) = match wants_low_lhs {
        true => (lhs.clone(), rhs.clone(), [&binary.rhs, &binary.lhs].map(number)),
        false => (rhs.clone(), lhs.clone(), [&binary.lhs, &binary.rhs].map(number)),
    };
    low.lowers.cancel(&mut high.lowers);
    low.raises.cancel(&mut high.raises);
    // A move towards zero causes a result if zero satisfies the comparison, and otherwise hides one. A
    // bound that is not a constant is taken to be positive.
    let is_strict = matches!(binary.op, Op::Less | Op::Greater | Op::NotEqual);
    let is_positive = |bound: f64| bound > 0.0 || (bound == 0.0 && !is_strict);
    if !upper.is_none_or(is_positive) {
        low.raises.add(low.lowers.differences());
    }
    if lower.is_some_and(|lower| is_positive(-lower)) {
        high.raises.add(high.lowers.differences());
    }

    let test = Bias { causes: low.lowers, hides: high.lowers, ..Bias::default() };
    let test = test.with(Bias { causes: high.raises, hides: low.raises, ..Bias::default() });
    if binary.return_bool {
        let values = Bias { lowers: test.hides, raises: test.causes, ..Bias::default() };
        lhs.with(rhs).without_values().with(values)
    } else if binary.lhs.value_type() == Type::Scalar {
        rhs.with(lhs.without_values()).with(test)
    } else {
        lhs.with(rhs.without_values()).with(test)
    }
}

/// Returns the value of a constant.
fn number(node: &Node) -> Option<f64> {
    match node.unwrap_parens() {
        Node::Number(number) => Some(*number),
        Node::Negate(inner) => number(inner).map(|number| -number),
        Node::Binary(binary) => {
            let (lhs, rhs) = (number(&binary.lhs)?, number(&binary.rhs)?);
            match binary.op {
                Op::Add => Some(lhs + rhs),
                Op::Sub => Some(lhs - rhs),
                Op::Mul => Some(lhs * rhs),
                Op::Div => Some(lhs / rhs),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Splits an expression at `or`. For `(a or b) and c`, this returns `a and c` and `b and c`.
fn alternatives(node: &Node) -> Vec<Node> {
    let Node::Binary(binary) = node.unwrap_parens() else { return vec![node.clone()] };
    match binary.op {
        Op::Or => [&binary.lhs, &binary.rhs].into_iter().flat_map(alternatives).collect(),
        Op::And | Op::Unless => {
            let with_lhs = |lhs| {
                let mut binary = binary.clone();
                binary.lhs = Node::Paren(Box::new(lhs));
                Node::Binary(binary)
            };
            alternatives(&binary.lhs).into_iter().map(with_lhs).collect()
        }
        _ => vec![node.clone()],
    }
}
