//! Parses durations and arithmetic on them. Values are in seconds until the final conversion to
//! milliseconds.

use super::token::Kind;
use super::{MAX_DURATION_MS, POW_PRECEDENCE, Parser, check_depth};
use crate::duration;
use crate::error::QueryError;
use crate::plan::Op;

type SecondsResult = Result<f64, QueryError>;

impl Parser<'_> {
    /// Parses a duration in brackets, which must be at least a millisecond.
    pub(super) fn range_ms(&mut self, what: &str) -> Result<i64, QueryError> {
        let start = self.token();
        let seconds = self.duration_expression(0, 0)?;
        match self.checked_ms(start.at, seconds)? {
            ms @ 1.. => Ok(ms),
            // `step()` and `range()` are placeholders until the query is evaluated.
            _ if self.uses_step_or_range && self.times.is_none() => Ok(1),
            _ => Err(self.invalid(start, &format!("{what} must be at least a millisecond"))),
        }
    }

    /// Parses the duration after `offset`. Operators are only allowed inside parentheses.
    pub(super) fn offset_ms(&mut self) -> Result<i64, QueryError> {
        let start = self.token();
        let mut sign = 1.0;
        while start.kind == Kind::Symbol && (self.token().is("-") || self.token().is("+")) {
            sign = if self.advance().is("-") { -sign } else { sign };
        }
        let seconds = self.duration_operand(0)?;
        self.checked_ms(start.at, sign * seconds)
    }

    /// Converts seconds to milliseconds, or reports an error at the byte offset `at`.
    fn checked_ms(&self, at: usize, seconds: f64) -> Result<i64, QueryError> {
        let ms = (seconds * 1000.0).round();
        // A duration computed from placeholders is checked when the query is parsed again.
        if self.uses_step_or_range && self.times.is_none() {
            return Ok(ms as i64);
        }
        if ms.abs() <= MAX_DURATION_MS as f64 {
            return Ok(ms as i64);
        }
        Err(super::invalid(
            self.text,
            at,
            "a duration must be a finite number of at most 1,000 years",
        ))
    }

    /// Parses a duration expression whose operators have at least `min_precedence`.
    fn duration_expression(&mut self, min_precedence: u8, depth: usize) -> SecondsResult {
        check_depth(depth)?;
        let mut value = if self.eat("-") {
            -self.duration_expression(POW_PRECEDENCE, depth + 1)?
        } else if self.eat("+") {
            self.duration_expression(POW_PRECEDENCE, depth + 1)?
        } else {
            self.duration_operand(depth)?
        };
        while let Some((op, precedence)) =
            Op::named(self.token().text).filter(|(_, precedence)| *precedence >= min_precedence)
        {
            let start = self.advance();
            let rhs = self.duration_expression(
                if op == Op::Pow { precedence } else { precedence + 1 },
                depth + 1,
            )?;
            value = match op {
                Op::Add => value + rhs,
                Op::Sub => value - rhs,
                Op::Mul => value * rhs,
                Op::Div | Op::Mod
                    if rhs == 0.0 && (!self.uses_step_or_range || self.times.is_some()) =>
                {
                    return Err(self.invalid(start, "a duration cannot be divided by zero"));
                }
                Op::Div => value / rhs,
                Op::Mod => value % rhs,
                Op::Pow => value.powf(rhs),
                _ => {
                    return Err(self.invalid(
                        start,
                        "duration expressions support only the operators + - * / % and ^",
                    ));
                }
            };
        }
        Ok(value)
    }

    fn duration_operand(&mut self, depth: usize) -> SecondsResult {
        check_depth(depth)?;
        let token = self.token();
        if token.kind == Kind::Number {
            self.advance();
            let ms = || duration::milliseconds(token.text).map(|ms| ms as f64 / 1000.0);
            return token.number().or_else(ms).ok_or_else(|| {
                let reason = format!(
                    "{:?} is not a duration of at most 1,000 years: use a value such as 5m or 1h30m",
                    token.text
                );
                self.invalid(token, &reason)
            });
        }
        if self.eat("(") {
            let value = self.duration_expression(0, depth + 1)?;
            self.expect(")")?;
            return Ok(value);
        }
        let (step, range) = self.times.unwrap_or((1.0, 1.0));
        for (name, seconds) in [("step", step), ("range", range)] {
            if self.eat(name) {
                self.expect("(")?;
                self.expect(")")?;
                self.uses_step_or_range = true;
                return Ok(seconds);
            }
        }
        for (name, function) in [("min_of", f64::min as fn(f64, f64) -> f64), ("max_of", f64::max)]
        {
            if self.eat(name) {
                self.expect("(")?;
                let first = self.duration_expression(0, depth + 1)?;
                self.expect(",")?;
                let second = self.duration_expression(0, depth + 1)?;
                self.expect(")")?;
                return Ok(function(first, second));
            }
        }
        Err(self.expected("a duration such as 5m or 1h30m"))
    }
}
