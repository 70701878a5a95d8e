//! Lengths of time: a duration, or arithmetic with some; in seconds until they are whole.

use super::token::Kind;
use super::{LONGEST_MS, POWER, Parser, checked};
use crate::duration;
use crate::error::QueryError;
use crate::plan::Op;

type Seconds = Result<f64, QueryError>;

impl Parser<'_> {
    /// What stands in brackets: at least a millisecond.
    pub(super) fn range_ms(&mut self, what: &str) -> Result<i64, QueryError> {
        let place = self.token();
        let seconds = self.length(0, 0)?;
        match self.whole(place.at, seconds)? {
            ms @ 1.. => Ok(ms),
            _ if self.is_timed && self.times.is_none() => Ok(1),
            _ => Err(self.invalid(place, &format!("{what} must be at least a millisecond"))),
        }
    }

    /// What stands behind `offset`: without operators, unless it is in parentheses.
    pub(super) fn offset_ms(&mut self) -> Result<i64, QueryError> {
        let place = self.token();
        let mut sign = 1.0;
        while place.kind == Kind::Sign && (self.token().is("-") || self.token().is("+")) {
            sign = if self.take().is("-") { -sign } else { sign };
        }
        let seconds = self.one_length(0)?;
        self.whole(place.at, sign * seconds)
    }

    fn whole(&self, at: usize, seconds: f64) -> Result<i64, QueryError> {
        let ms = (seconds * 1000.0).round();
        if self.is_timed && self.times.is_none() {
            return Ok(ms as i64);
        }
        if ms.abs() <= LONGEST_MS as f64 {
            return Ok(ms as i64);
        }
        Err(super::invalid(
            self.text,
            at,
            "a duration must be a finite number of at most 1,000 years",
        ))
    }

    /// Operators that bind at least as tightly as `least`, and their operands.
    fn length(&mut self, least: u8, depth: usize) -> Seconds {
        checked(depth)?;
        let mut value = if self.takes("-") {
            -self.length(POWER, depth + 1)?
        } else if self.takes("+") {
            self.length(POWER, depth + 1)?
        } else {
            self.one_length(depth)?
        };
        while let Some((op, binds)) =
            Op::named(self.token().text).filter(|(_, binds)| *binds >= least)
        {
            let place = self.take();
            let other = self.length(if op == Op::Pow { binds } else { binds + 1 }, depth + 1)?;
            value = match op {
                Op::Add => value + other,
                Op::Sub => value - other,
                Op::Mul => value * other,
                Op::Div | Op::Mod if other == 0.0 && (!self.is_timed || self.times.is_some()) => {
                    return Err(self.invalid(place, "a duration cannot be divided by zero"));
                }
                Op::Div => value / other,
                Op::Mod => value % other,
                Op::Pow => value.powf(other),
                _ => {
                    return Err(self.invalid(
                        place,
                        "duration expressions support only the operators + - * / % and ^",
                    ));
                }
            };
        }
        Ok(value)
    }

    fn one_length(&mut self, depth: usize) -> Seconds {
        checked(depth)?;
        let token = self.token();
        if token.kind == Kind::Number {
            self.take();
            let ms = || duration::milliseconds(token.text).map(|ms| ms as f64 / 1000.0);
            return token.number().or_else(ms).ok_or_else(|| {
                let reason = format!(
                    "{:?} is not a duration of at most 1,000 years: use a value such as 5m or 1h30m",
                    token.text
                );
                self.invalid(token, &reason)
            });
        }
        if self.takes("(") {
            let value = self.length(0, depth + 1)?;
            self.expect(")")?;
            return Ok(value);
        }
        let (step, range) = self.times.unwrap_or((1.0, 1.0));
        for (name, of) in [("step", step), ("range", range)] {
            if self.takes(name) {
                self.expect("(")?;
                self.expect(")")?;
                self.is_timed = true;
                return Ok(of);
            }
        }
        for (name, of) in [("min_of", f64::min as fn(f64, f64) -> f64), ("max_of", f64::max)] {
            if self.takes(name) {
                self.expect("(")?;
                let first = self.length(0, depth + 1)?;
                self.expect(",")?;
                let second = self.length(0, depth + 1)?;
                self.expect(")")?;
                return Ok(of(first, second));
            }
        }
        Err(self.expected("a duration such as 5m or 1h30m"))
    }
}
