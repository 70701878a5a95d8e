//! Parses durations and arithmetic on them. Values are in seconds until the final conversion to
//! milliseconds.
//!
//! A duration can use `step()` and `range()`, whose values are unknown until the query is
//! evaluated. The first parse gives both a placeholder value of one second, and each evaluation
//! parses the query again with the real values.

use super::token::{Token, TokenKind};
use super::{MAX_DURATION_MS, POW_PRECEDENCE, Parser, QueryDurations, check_depth};
use crate::ast::Op;
use crate::error::Result;

impl Parser<'_> {
    /// Parses a duration in brackets, which must be at least a millisecond. `what` names the
    /// duration in the error message.
    pub(super) fn range_ms(&mut self, what: &str) -> Result<i64> {
        let start = self.peek();
        let seconds = self.duration_expression(0, 0)?;
        match self.checked_ms(start, seconds)? {
            ms @ 1.. => Ok(ms),
            _ if self.has_placeholders() => Ok(1),
            _ => Err(start.error(format!("{what} must be at least a millisecond"))),
        }
    }

    /// Parses the duration after `offset`. Operators are only allowed inside parentheses.
    pub(super) fn offset_ms(&mut self) -> Result<i64> {
        let start = self.peek();
        let mut sign = 1.0;
        while self.peek().is("-") || self.peek().is("+") {
            sign = if self.advance().is("-") { -sign } else { sign };
        }
        let seconds = self.duration_operand(0)?;
        self.checked_ms(start, sign * seconds)
    }

    /// Returns `true` if a placeholder has been used for `step()` or `range()`. The checks on
    /// durations are then postponed until the query is parsed with the real values.
    fn has_placeholders(&self) -> bool {
        self.uses_step_or_range && self.durations.is_none()
    }

    /// Converts seconds to milliseconds. Reports an error at `start` if the result is out of range.
    fn checked_ms(&self, start: Token<'_>, seconds: f64) -> Result<i64> {
        let ms = (seconds * 1000.0).round();
        if self.has_placeholders() || ms.abs() <= MAX_DURATION_MS as f64 {
            return Ok(ms as i64);
        }
        Err(start.error("a duration must be a finite number of at most 1,000 years"))
    }

    /// Parses a duration expression whose operators have at least `min_precedence`. `depth` is its
    /// nesting depth.
    fn duration_expression(&mut self, min_precedence: u8, depth: usize) -> Result<f64> {
        check_depth(depth)?;
        let mut value = if self.eat("-") {
            -self.duration_expression(POW_PRECEDENCE, depth + 1)?
        } else if self.eat("+") {
            self.duration_expression(POW_PRECEDENCE, depth + 1)?
        } else {
            self.duration_operand(depth)?
        };
        while let Some((start, op, rhs_precedence)) = self.operator(min_precedence) {
            let rhs = self.duration_expression(rhs_precedence, depth + 1)?;
            if !matches!(op, Op::Add | Op::Sub | Op::Mul | Op::Div | Op::Mod | Op::Pow) {
                let reason = "duration expressions support only the operators + - * / % and ^";
                return Err(start.error(reason));
            }
            if matches!(op, Op::Div | Op::Mod) && rhs == 0.0 && !self.has_placeholders() {
                return Err(start.error("a duration cannot be divided by zero"));
            }
            value = op.apply(value, rhs);
        }
        Ok(value)
    }

    /// Parses a literal, an expression in parentheses, or a call of `step`, `range`, `min_of` or
    /// `max_of`.
    fn duration_operand(&mut self, depth: usize) -> Result<f64> {
        check_depth(depth)?;
        let token = self.peek();
        if token.kind == TokenKind::Number {
            self.advance();
            let reason =
                "is not a duration of at most 1,000 years: use a value such as 5m or 1h30m";
            let invalid = || token.error(format!("{:?} {reason}", token.text));
            return token.seconds().ok_or_else(invalid);
        }
        if self.eat("(") {
            let value = self.duration_expression(0, depth + 1)?;
            self.expect(")")?;
            return Ok(value);
        }
        let placeholders = QueryDurations { step_ms: 1000, range_ms: 1000 };
        let QueryDurations { step_ms, range_ms } = self.durations.unwrap_or(placeholders);
        for (name, ms) in [("step", step_ms), ("range", range_ms)] {
            if self.eat_call(name)? {
                self.uses_step_or_range = true;
                return Ok(ms as f64 / 1000.0);
            }
        }
        if self.eat("min_of") || self.eat("max_of") {
            self.expect("(")?;
            let first = self.duration_expression(0, depth + 1)?;
            self.expect(",")?;
            let second = self.duration_expression(0, depth + 1)?;
            self.expect(")")?;
            return Ok(if token.is("min_of") { first.min(second) } else { first.max(second) });
        }
        Err(self.expected("a duration such as 5m or 1h30m"))
    }
}
