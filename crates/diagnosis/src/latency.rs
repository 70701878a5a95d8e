//! Rewrites the comparisons with a latency limit, so that they count values at a real bucket bound.
//!
//! An in-process or native histogram is fine enough for any limit. The quantile of a classic one is
//! interpolated, so `quantile > limit` is a count only if the limit is a bound, and not the last
//! one. Any other comparison gets a guard: the whole bucket of the quantile must lie beyond the
//! limit. That rounds the limit up to the next bound, whichever bounds the histogram has, and keeps
//! the value in seconds.

use tachometer_engine::Buckets;
use tachometer_engine::naming::canonical_bound;
use tachometer_query::syntax::{Binary, Inspect, Node, Op, Selector};
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, Query};

/// A quantile so small that `histogram_quantile` returns almost exactly the lower bound of the
/// first bucket that is not empty. The guard of a `quantile > limit` uses it to find the lower
/// bound of the bucket in which that quantile lies. It sets the buckets whose cumulative share
/// reaches the tested quantile to 1, sets the lower ones to 0, and takes this quantile of the
/// result.
const LOWEST_QUANTILE: f64 = 1e-9;

/// The longest limit, in seconds, that is known to have a bucket bound above it. Our bounds end at
/// 10 s, and those of etcd at 8.192 s.
const LONGEST_BOUNDED_LIMIT: f64 = 8.0;

/// The histograms that may have been translated from etcd's metrics. They then have etcd's bucket
/// bounds, not [`Buckets::LATENCY`].
const MAPPED_HISTOGRAMS: [&str; 2] =
    ["raft_log_append_duration_seconds", "raft_apply_duration_seconds"];

/// The range over which the built-in recording rules compute their `:p99` series. An alert may fall
/// back on such a series, and the check of its buckets must then cover the same range.
const RECORDED_RANGE_MS: i64 = 60_000;

/// Replaces the limit `from` with `to`, both in seconds: after `>` and `<=`, as the lower end of a
/// `histogram_fraction`, and in the label `le`. The result [counts at bounds](count_at_bounds).
pub fn move_limit(root: &mut Node, from: f64, to: f64) {
    if from != to {
        replace_limit(root, from, to);
    }
    count_at_bounds(root);
}

fn replace_limit(node: &mut Node, from: f64, to: f64) {
    if let Some(moved) = with_bucket_moved(node, from, to) {
        *node = moved;
        return;
    }
    let limit = match node {
        Node::Binary(binary) if matches!(binary.op, Op::Greater | Op::LessEqual) => {
            Some(&mut binary.rhs)
        }
        Node::Call(name, _, arguments) if name == "histogram_fraction" => arguments.first_mut(),
        _ => None,
    };
    if let Some(Node::Number(seconds)) = limit
        && *seconds == from
    {
        *seconds = to;
    }
    for child in node.children_mut() {
        replace_limit(child, from, to);
    }
}

/// Moves a latency limit in a call such as `rate(x_bucket{le="0.1"}[1m])`: returns the call with
/// the bucket for `to` in place of the one whose bound is `from`. Returns `None` for any other
/// expression.
fn with_bucket_moved(call: &Node, from: f64, to: f64) -> Option<Node> {
    let Node::Call(function, _, arguments) = call else { return None };
    let [Node::Matrix(selector, range_ms)] = &arguments[..] else { return None };
    let mut matchers = selector.matchers.to_vec();
    let bound =
        matchers.iter_mut().find(|one| one.name() == "le" && one.value().parse() == Ok(from))?;
    *bound = bound_matcher(to);
    let mut text = format!("{function}({})", range_of(selector, matchers, *range_ms));
    if Buckets::LATENCY.iter().all(|bound| *bound < to) {
        // The limit is above the last bound, and was rounded down to it. Skip the histograms that
        // are also native, because those can be compared with the exact limit.
        text = format!("({text} unless ignoring (le) {})", native_rate(selector, *range_ms));
    }
    Some(Query::parse(&text).ok()?.root().clone())
}

/// Selects the first of the default bounds that is at least `limit`, or else the last one.
fn bound_matcher(limit: f64) -> Matcher {
    let bounds = Buckets::LATENCY;
    let bound = bounds[bounds.partition_point(|bound| *bound < limit).min(bounds.len() - 1)];
    // Match both spellings of a whole number. Whether a server stores `1` or `1.0` depends on its
    // version, and on the format that it received.
    let (plain, canonical) = (bound.to_string(), canonical_bound(bound));
    if plain == canonical {
        return matcher("le", MatchOp::Equal, &plain);
    }
    matcher("le", MatchOp::Regex, &format!("{plain}|{canonical}").replace('.', "[.]"))
}

fn matcher(name: &str, op: MatchOp, value: &str) -> Matcher {
    Matcher::new(name, op, value).expect("the only patterns are numbers")
}

/// Adds a guard to each `quantile > limit` in `root` that needs one, replacing any earlier guard.
/// The guard requires the quantile's whole bucket to lie above the limit, so that interpolation
/// within a bucket cannot decide the comparison.
pub fn count_at_bounds(root: &mut Node) {
    add_guards(root);
    if is_guarded(root) {
        *root = root.unwrap_parens().clone();
    }
}

/// Returns the PromQL for `quantile > limit`, with a [guard](count_at_bounds) that keeps
/// interpolation within a bucket from deciding it. Returns `None` if it needs no guard.
pub fn guarded_comparison(quantile: &str, limit: f64) -> Option<String> {
    let query = Query::parse(&format!("({quantile}) > {limit}")).ok()?;
    with_guard(query.root())
}

fn add_guards(node: &mut Node) {
    if is_guarded(node) {
        *node = without_guard(node).clone();
    }
    match with_guard(node).and_then(|text| Query::parse(&text).ok()) {
        Some(query) => *node = Node::Paren(Box::new(query.root().clone())),
        None => node.children_mut().into_iter().for_each(add_guards),
    }
}

/// Returns the bare `quantile > limit` if `node` is one that [`count_at_bounds`] has guarded
/// against interpolation. Otherwise returns `node` itself.
pub fn without_guard(node: &Node) -> &Node {
    comparison_in_guard(node).unwrap_or(node)
}

fn is_guarded(node: &Node) -> bool {
    comparison_in_guard(node).is_some()
}

/// Undoes [`with_guard`]: returns the comparison in `node`, if it has a guard. A guard that is an
/// operand is always in parentheses, so an outer `or` cannot be mistaken for the guard's own.
fn comparison_in_guard(node: &Node) -> Option<&Node> {
    let node = node.unwrap_parens();
    let guarded = operation(operation(node, Op::Or).map_or(node, |or| &or.lhs), Op::Unless)?;
    let in_time = &operation(guarded.rhs.unwrap_parens(), Op::And)?.rhs;
    let Node::Call(_, _, arguments) = &operation(in_time, Op::LessEqual)?.lhs else { return None };
    matches!(arguments[..], [Node::Number(LOWEST_QUANTILE), _]).then_some(&guarded.lhs)
}

fn operation(node: &Node, op: Op) -> Option<&Binary> {
    match node {
        Node::Binary(binary) if binary.op == op => Some(binary),
        _ => None,
    }
}

/// Returns the PromQL of `comparison` with a guard, which drops the result unless the quantile's
/// whole bucket lies above the limit. Returns `None` unless `comparison` is `quantile > limit` on a
/// classic histogram, with a limit for which interpolation could decide it.
fn with_guard(comparison: &Node) -> Option<String> {
    let Binary { lhs: value, rhs: Node::Number(limit), .. } = operation(comparison, Op::Greater)?
    else {
        return None;
    };
    let mut alternatives = Vec::new();
    find_quantiles(value, &mut alternatives);
    let longest = alternatives.last()?;
    let is_bound = Buckets::LATENCY.contains(limit) && !MAPPED_HISTOGRAMS.contains(&longest.name);
    if *limit <= 0.0 || (is_bound && *limit <= LONGEST_BOUNDED_LIMIT) {
        return None;
    }

    let (quantile, native) = (longest.quantile, native_rate(longest.buckets, longest.range_ms));
    let shares = |to_infinity| {
        Vec::from_iter(alternatives.iter().map(|one| one.shares(to_infinity))).join(" or ")
    };
    let mut text = format!(
        "{comparison} unless ignoring (le) ({} unless ignoring (le) {native} and ignoring (le) \
         histogram_quantile({LOWEST_QUANTILE}, ({}) >= bool {quantile}) <= {limit})",
        longest.rate(Some(MatchOp::Equal)),
        shares(None),
    );
    if *limit > LONGEST_BOUNDED_LIMIT {
        // A classic quantile stops at the last bound, so whatever is beyond that counts as late.
        let finite = shares(Some(MatchOp::NotEqual));
        text +=
            &format!(" or {value} unless {native} and max without (le) ({finite}) < {quantile}");
    }
    Some(text)
}

/// `histogram_quantile(quantile, rate(name_bucket[range]))`.
#[derive(Clone, Copy)]
struct ClassicQuantile<'a> {
    quantile: f64,
    name: &'a str,
    buckets: &'a Selector,
    range_ms: i64,
}

/// Collects the classic quantiles among the operands of `or` in `node`.
fn find_quantiles<'a>(node: &'a Node, found: &mut Vec<ClassicQuantile<'a>>) {
    match node.unwrap_parens() {
        Node::Binary(binary) if binary.op == Op::Or => {
            find_quantiles(&binary.lhs, found);
            find_quantiles(&binary.rhs, found);
        }
        Node::Binary(binary) if binary.op == Op::Unless => find_quantiles(&binary.lhs, found),
        // `> 0` only removes the NaN of a range without values.
        Node::Binary(binary) if matches!(binary.rhs, Node::Number(0.0)) => {
            find_quantiles(&binary.lhs, found);
        }
        Node::Selector(recorded) if metric(recorded).ends_with(":p99") => {
            let last = found.last().copied();
            found.extend(last.map(|last| ClassicQuantile {
                range_ms: last.range_ms.max(RECORDED_RANGE_MS),
                ..last
            }));
        }
        Node::Call(function, _, arguments) if function == "histogram_quantile" => {
            if let [Node::Number(quantile), Node::Call(_, _, rate)] = &arguments[..]
                && let [Node::Matrix(buckets, range_ms)] = &rate[..]
                && let Some(name) = metric(buckets).strip_suffix("_bucket")
            {
                let (quantile, range_ms) = (*quantile, *range_ms);
                found.push(ClassicQuantile { quantile, name, buckets, range_ms });
            }
        }
        _ => {}
    }
}

fn metric(selector: &Selector) -> &str {
    selector.matchers.iter().find_map(Matcher::metric).unwrap_or_default()
}

impl ClassicQuantile<'_> {
    /// Returns the PromQL for each bucket's cumulative share of all observations. `to_infinity`
    /// selects the buckets, as in [`Self::rate`].
    fn shares(&self, to_infinity: Option<MatchOp>) -> String {
        let (buckets, all) = (self.rate(to_infinity), self.rate(Some(MatchOp::Equal)));
        format!("{buckets} / ignoring (le) group_left () ({all} > 0)")
    }

    /// Returns the PromQL for the rates of the buckets. `to_infinity` compares their label `le`
    /// with `+Inf`: `Equal` selects the last bucket, `NotEqual` the finite ones, and `None` all.
    fn rate(&self, to_infinity: Option<MatchOp>) -> String {
        let mut matchers = self.buckets.matchers.to_vec();
        matchers.extend(to_infinity.map(|op| matcher("le", op, "+Inf")));
        format!("rate({})", range_of(self.buckets, matchers, self.range_ms))
    }
}

/// Returns the rate of the native histogram that has these classic `buckets`.
fn native_rate(buckets: &Selector, range_ms: i64) -> String {
    let name = metric(buckets).trim_end_matches("_bucket");
    let mut matchers = buckets.matchers.to_vec();
    matchers.retain(|one| !matches!(one.name(), METRIC_NAME | "le"));
    matchers.insert(0, matcher(METRIC_NAME, MatchOp::Equal, name));
    format!("rate({})", range_of(buckets, matchers, range_ms))
}

/// Returns a range of `selector`, with other `matchers`.
fn range_of(selector: &Selector, matchers: Vec<Matcher>, range_ms: i64) -> Node {
    let mut selector = selector.clone();
    selector.matchers = matchers.into();
    Node::Matrix(selector, range_ms)
}
