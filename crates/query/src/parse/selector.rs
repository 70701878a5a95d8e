//! Parses selectors: their matchers and the `@` modifier.

use super::token::{Kind, Token};
use super::{MAX_DURATION_MS, Parser};
use crate::error::QueryError;
use crate::labels::METRIC_NAME;
use crate::matcher::{MatchOp, Matcher};
use crate::plan::{At, Ends, Selector, Shift};
use std::sync::Arc;
use tachometer_support::limits::MAX_QUERY_REGEXES;

impl<'a> Parser<'a> {
    /// Parses the optional matchers in braces. `name` is the metric name before them, if any.
    pub(super) fn selector(&mut self, name: Option<Token<'a>>) -> Result<Selector, QueryError> {
        let start = name.unwrap_or(self.token());
        let name_matcher = name.map(|name| Matcher::new(METRIC_NAME, MatchOp::Equal, name.text));
        let name_matcher: Vec<_> = name_matcher.transpose()?.into_iter().collect();
        let (mut alternatives, mut matchers): (Vec<Arc<[Matcher]>>, _) =
            (Vec::new(), name_matcher.clone());
        if self.eat("{") {
            while !self.eat("}") {
                matchers.push(self.matcher()?);
                if self.eat("or") {
                    let finished = std::mem::replace(&mut matchers, name_matcher.clone());
                    alternatives.push(self.validate_matchers(
                        start,
                        finished,
                        name_matcher.len(),
                    )?);
                } else if !self.token().is("}") && !self.eat(",") {
                    return Err(self.expected("\",\", \"or\" or \"}\""));
                }
            }
        }
        alternatives.push(self.validate_matchers(start, matchers, name_matcher.len())?);
        let matchers = alternatives.remove(0);
        let (is_named, at) = (!name_matcher.is_empty(), start.at as u32);
        let (shift, ends) = (Shift::default(), Ends::default());
        Ok(Selector { matchers, others: alternatives, is_named, shift, ends, at })
    }

    /// Rejects matchers that select every series or that set the metric name twice. `name_count` is
    /// 1 if the first matcher is a name written before the braces, and otherwise 0.
    fn validate_matchers(
        &self,
        start: Token<'_>,
        matchers: Vec<Matcher>,
        name_count: usize,
    ) -> Result<Arc<[Matcher]>, QueryError> {
        let is_name = |matcher: &Matcher| matcher.name() == METRIC_NAME;
        if name_count > 0 && matchers[name_count..].iter().any(is_name) {
            return Err(self.invalid(start, "the metric name is set twice"));
        }
        if !self.is_in_info && matchers.iter().all(|matcher| matcher.matches_value("")) {
            let reason = "a selector must have a metric name or at least one matcher that does not match the empty string";
            return Err(self.invalid(start, reason));
        }
        Ok(matchers.into())
    }

    fn matcher(&mut self) -> Result<Matcher, QueryError> {
        let start = self.token();
        let name = match start.kind {
            Kind::Word if !start.text.contains(':') => self.advance().text.to_owned(),
            Kind::Text => self.string()?,
            _ => return Err(self.expected("a label name or \"}\"")),
        };
        let operator = self.token();
        let ops = [MatchOp::Equal, MatchOp::NotEqual, MatchOp::Regex, MatchOp::NotRegex];
        let Some(op) = ops.into_iter().find(|op| operator.is(op.as_str())) else {
            // A quoted string without an operator is a metric name, as in {"http.requests"}.
            return match start.kind {
                Kind::Text => Matcher::new(METRIC_NAME, MatchOp::Equal, &name),
                _ => Err(self.expected("=, !=, =~ or !~")),
            };
        };
        self.advance();
        self.regexes += usize::from(matches!(op, MatchOp::Regex | MatchOp::NotRegex));
        if self.regexes > MAX_QUERY_REGEXES {
            return Err(QueryError::TooMany {
                what: "regular expressions in a query",
                limit: MAX_QUERY_REGEXES as u64,
                advice: "split it into several queries",
            });
        }
        let start = self.token();
        let value = self.string()?;
        Matcher::new(&name, op, &value).map_err(|error| self.locate(start, error))
    }

    /// Parses the argument of `@`.
    pub(super) fn time(&mut self) -> Result<At, QueryError> {
        for (name, at) in [("start", At::Start), ("end", At::End)] {
            if self.eat(name) {
                self.expect("(")?;
                self.expect(")")?;
                return Ok(at);
            }
        }
        let sign = self.sign();
        let start = self.token();
        let seconds = self
            .number()
            .ok_or_else(|| self.expected("a Unix timestamp in seconds, start() or end()"))?;
        let ms = (seconds * 1000.0).round();
        if !(0.0..=MAX_DURATION_MS as f64).contains(&ms) {
            return Err(
                self.invalid(start, "the timestamp after `@` must be within 1,000 years of 1970")
            );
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
