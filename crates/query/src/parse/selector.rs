//! Parses selectors: their matchers, ranges and modifiers.

use super::token::{Token, TokenKind};
use super::{MAX_DURATION_MS, Parser, add_position, expect_type};
use crate::ast::{At, Boundary, Node, Selector, Subquery, TimeModifiers, Type};
use crate::error::{QueryError, Result};
use crate::labels::METRIC_NAME;
use crate::limits::MAX_QUERY_REGEXES;
use crate::matcher::{MatchOp, Matcher};
use std::sync::Arc;

impl<'a> Parser<'a> {
    /// Parses the optional matchers in braces. `name` is the metric name before them, if any.
    pub(super) fn selector(&mut self, name: Option<Token<'a>>) -> Result<Selector> {
        let start = name.unwrap_or(self.peek());
        let is_named = name.is_some();
        let name_matcher = name.map(|name| Matcher::new(METRIC_NAME, MatchOp::Equal, name.text));
        let name_matcher = Vec::from_iter(name_matcher.transpose()?);
        // The matcher lists that `or` separates, as in `up{a="1" or b="2"}`.
        let mut alternatives = Vec::new();
        let mut matchers = name_matcher.clone();
        if self.eat("{") {
            while !self.eat("}") {
                matchers.push(self.matcher()?);
                if self.eat("or") {
                    if self.peek().is("}") {
                        return Err(self.expected("a matcher after `or`"));
                    }
                    let finished = std::mem::replace(&mut matchers, name_matcher.clone());
                    alternatives.push(self.validate_matchers(start, finished, is_named)?);
                } else if !self.peek().is("}") && !self.eat(",") {
                    return Err(self.expected("\",\", \"or\" or \"}\""));
                }
            }
        }
        alternatives.push(self.validate_matchers(start, matchers, is_named)?);
        let matchers = alternatives.remove(0);
        let position = start.position;
        Ok(Selector {
            matchers,
            or_matchers: alternatives,
            is_named,
            position,
            ..Selector::default()
        })
    }

    /// Rejects matchers that select every series or that set the metric name twice. `is_named` is
    /// set if the first matcher is a name written before the braces.
    fn validate_matchers(
        &self,
        start: Token<'_>,
        matchers: Vec<Matcher>,
        is_named: bool,
    ) -> Result<Arc<[Matcher]>> {
        let is_name = |matcher: &Matcher| matcher.name() == METRIC_NAME;
        if is_named && matchers[1..].iter().any(is_name) {
            return Err(start.error("the metric name is set twice"));
        }
        if !self.is_in_info && matchers.iter().all(|matcher| matcher.matches_value("")) {
            let reason = "a selector must have a metric name or at least one matcher that does not match the empty string";
            return Err(start.error(reason));
        }
        Ok(matchers.into())
    }

    fn matcher(&mut self) -> Result<Matcher> {
        let start = self.peek();
        let name = self.label_name("}")?;
        let operator = self.peek();
        let ops = [MatchOp::Equal, MatchOp::NotEqual, MatchOp::Regex, MatchOp::NotRegex];
        let Some(op) = ops.into_iter().find(|op| operator.is(op.as_str())) else {
            // A quoted string without an operator is a metric name, as in {"http.requests"}.
            return match start.kind {
                TokenKind::Text => Matcher::new(METRIC_NAME, MatchOp::Equal, &name),
                _ => Err(self.expected("=, !=, =~ or !~")),
            };
        };
        self.advance();
        self.regex_count += usize::from(matches!(op, MatchOp::Regex | MatchOp::NotRegex));
        if self.regex_count > MAX_QUERY_REGEXES {
            return Err(QueryError::TooMany {
                what: "regular expressions in a query",
                limit: MAX_QUERY_REGEXES as u64,
                advice: "split it into several queries",
            });
        }
        let start = self.peek();
        let value = self.string()?;
        Matcher::new(&name, op, &value).map_err(|error| add_position(start, error))
    }

    /// Parses what follows the opening bracket `start`: a range as in `[5m]`, or the range and step
    /// of a subquery as in `[5m:1m]`. `node` is the expression before the bracket.
    pub(super) fn range(&mut self, start: Token<'_>, node: Node) -> Result<Node> {
        let range_ms = self.range_ms("a range")?;
        if self.eat(":") {
            expect_type(start, &node, &[Type::Vector], "a subquery")?;
            let step_ms =
                if self.peek().is("]") { None } else { Some(self.range_ms("a subquery's step")?) };
            let subquery = Subquery {
                inner: node,
                range_ms,
                step_ms,
                time_modifiers: TimeModifiers::default(),
            };
            return Ok(Node::Subquery(Box::new(subquery)));
        }
        let reason = "a range must directly follow a selector, before `offset` and `@`; for a \
                      subquery, add a colon: [5m:]";
        match node {
            Node::Selector(inner) if inner.time_modifiers.is_none() => {
                Ok(Node::Matrix(inner, range_ms))
            }
            _ => Err(start.error(reason)),
        }
    }

    /// Parses the argument of an `offset` or `@` modifier, and stores it in `node`. `start` is the
    /// modifier's token.
    pub(super) fn time_modifier(&mut self, start: Token<'_>, node: &mut Node) -> Result<()> {
        let fail = |what| Err(start.error(format!("`{}` {what}", start.text)));
        let time_modifiers = match node {
            Node::Selector(selector) | Node::Matrix(selector, _) => &mut selector.time_modifiers,
            Node::Subquery(subquery) => &mut subquery.time_modifiers,
            _ => return fail("must follow a selector or a subquery"),
        };
        let is_repeated =
            if start.is("@") { time_modifiers.at.is_some() } else { time_modifiers.offset_ms != 0 };
        if is_repeated {
            return fail("cannot be specified twice");
        }
        if start.is("@") {
            time_modifiers.at = Some(self.at_argument()?);
        } else {
            time_modifiers.offset_ms = self.offset_ms()?;
        }
        Ok(())
    }

    /// Stores an `anchored` or `smoothed` modifier in `node`. `start` is the modifier's token.
    ///
    /// A range selector accepts either modifier, and an instant selector only `smoothed`. A
    /// selector can have at most one of them.
    pub(super) fn set_boundary_modifier(
        &self,
        start: Token<'_>,
        node: &mut Node,
        boundary: Boundary,
    ) -> Result<()> {
        self.require_experimental(start, boundary.name())?;
        if let (Node::Matrix(selector, _), _) | (Node::Selector(selector), Boundary::Smoothed) =
            (node, boundary)
            && selector.boundary == Boundary::Samples
        {
            selector.boundary = boundary;
            return Ok(());
        }
        Err(start.error(format!("`{}` must follow a range selector", boundary.name())))
    }

    /// Parses the argument of `@`.
    fn at_argument(&mut self) -> Result<At> {
        for (name, at) in [("start", At::Start), ("end", At::End)] {
            if self.eat_call(name)? {
                return Ok(at);
            }
        }
        let sign = self.sign();
        let start = self.peek();
        let seconds = self
            .number()
            .ok_or_else(|| self.expected("a Unix timestamp in seconds, start() or end()"))?;
        let ms = (seconds * 1000.0).round();
        if !(0.0..=MAX_DURATION_MS as f64).contains(&ms) {
            let reason = "the timestamp after `@` must be within 1,000 years of 1970";
            return Err(start.error(reason));
        }
        Ok(At::Time(sign * ms as i64))
    }

    /// Consumes an optional sign, and returns -1 or 1.
    pub(super) fn sign(&mut self) -> i64 {
        if self.eat("-") {
            return -1;
        }
        self.eat("+");
        1
    }
}
