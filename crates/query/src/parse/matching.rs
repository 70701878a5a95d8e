//! What stands behind an operator between vectors: `on`, `group_left`, `fill` and their like.

use super::Parser;
use super::token::Kind;
use crate::error::QueryError;
use crate::plan::{Grouping, ManySide, Matching};

impl Parser<'_> {
    /// `on`, `ignoring`, and what may follow them.
    pub(super) fn matching(&mut self) -> Result<Matching, QueryError> {
        let labels = Grouping::Without(Vec::new());
        let mut matching =
            Matching { labels, side: ManySide::None, include: Vec::new(), fill: [None; 2] };
        let is_on = self.takes("on");
        if is_on || self.takes("ignoring") {
            let labels = self.labels()?;
            matching.labels =
                if is_on { Grouping::Only(labels) } else { Grouping::Without(labels) };
            for (name, side) in [("group_left", ManySide::Left), ("group_right", ManySide::Right)] {
                if self.takes(name) {
                    matching.side = side;
                    if self.token().is("(") {
                        matching.include = self.labels()?;
                    }
                }
            }
        }
        for (name, sides) in [("fill", 0..2), ("fill_left", 0..1), ("fill_right", 1..2)] {
            let place = self.token();
            // Not a metric by this name.
            if !place.is(name) || !self.tokens[self.next + 1].is("(") {
                continue;
            }
            self.experimental(place, name)?;
            self.take();
            self.expect("(")?;
            let sign = if self.sign() < 0 { -1.0 } else { 1.0 };
            let value = self.number().ok_or_else(|| self.expected("a number"))?;
            self.expect(")")?;
            matching.fill[sides].fill(Some(sign * value));
        }
        Ok(matching)
    }

    /// Names of labels in parentheses.
    pub(super) fn labels(&mut self) -> Result<Vec<String>, QueryError> {
        self.expect("(")?;
        let mut labels = Vec::new();
        while !self.takes(")") {
            let token = self.token();
            labels.push(match token.kind {
                Kind::Word if !token.text.contains(':') => self.take().text.to_owned(),
                Kind::Text => self.string()?,
                _ => return Err(self.expected("a label name or \")\"")),
            });
            if !self.token().is(")") {
                self.expect(",")?;
            }
        }
        Ok(labels)
    }
}
