//! Parses the vector matching modifiers of a binary operator, such as `on`, `group_left` and
//! `fill`.

use super::Parser;
use super::token::TokenKind;
use crate::ast::{Grouping, ManySide, Matching};
use crate::error::Result;

impl Parser<'_> {
    /// Parses an optional `on` or `ignoring` clause, which `group_left` or `group_right` may
    /// follow, and then any `fill` modifiers.
    pub(super) fn matching(&mut self) -> Result<Matching> {
        let labels = Grouping::Without(Vec::new());
        let mut matching =
            Matching { labels, side: ManySide::None, include: Vec::new(), fill: [None; 2] };
        let is_on = self.eat("on");
        if is_on || self.eat("ignoring") {
            let labels = self.labels()?;
            matching.labels =
                if is_on { Grouping::Only(labels) } else { Grouping::Without(labels) };
            for (name, side) in [("group_left", ManySide::Left), ("group_right", ManySide::Right)] {
                if self.eat(name) {
                    matching.side = side;
                    if self.peek().is("(") {
                        matching.include = self.labels()?;
                    }
                }
            }
        }

        // `sides` is the range of `matching.fill` to set: index 0 is the left side, and 1 the
        // right.
        let mut unused = vec![("fill", 0..2), ("fill_left", 0..1), ("fill_right", 1..2)];
        // If no parenthesis follows, a word such as `fill` is a metric name, not a modifier.
        while let Some(index) = unused.iter().position(|(name, _)| self.peek().is(name))
            && self.tokens[self.next + 1].is("(")
        {
            let (start, (name, sides)) = (self.peek(), unused.remove(index));
            // `fill` would override both other modifiers, so it can only be the first.
            unused.retain(|(name, _)| *name != "fill");
            self.require_experimental(start, name)?;
            self.advance();
            self.expect("(")?;
            let sign = self.sign() as f64;
            let value = self.number().ok_or_else(|| self.expected("a number"))?;
            self.expect(")")?;
            matching.fill[sides].fill(Some(sign * value));
        }
        Ok(matching)
    }

    /// Parses a label name, which may be quoted. `closer` is the symbol that ends the enclosing
    /// list, and is only used in the error message.
    pub(super) fn label_name(&mut self, closer: &str) -> Result<String> {
        let token = self.peek();
        match token.kind {
            TokenKind::Word if !token.text.contains(':') => Ok(self.advance().text.to_owned()),
            TokenKind::Text => self.string(),
            _ => Err(self.expected(&format!("a label name or {closer:?}"))),
        }
    }

    /// Parses a list of label names in parentheses.
    pub(super) fn labels(&mut self) -> Result<Vec<String>> {
        self.expect("(")?;
        let mut labels = Vec::new();
        while !self.eat(")") {
            labels.push(self.label_name(")")?);
            if !self.peek().is(")") {
                self.expect(",")?;
            }
        }
        Ok(labels)
    }
}
