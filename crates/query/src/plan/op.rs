//! The binary operators, with their spelling and precedence.

/// A binary operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// `+`
    Add,
    /// `-`
    Sub,
    /// `*`
    Mul,
    /// `/`
    Div,
    /// `%`
    Mod,
    /// `^`
    Pow,
    /// `atan2`
    Atan2,
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `>`
    Greater,
    /// `<`
    Less,
    /// `>=`
    GreaterEqual,
    /// `<=`
    LessEqual,
    /// `</`
    TrimAbove,
    /// `>/`
    TrimBelow,
    /// `and`
    And,
    /// `or`
    Or,
    /// `unless`
    Unless,
}

/// The spelling and precedence of each operator.
const OPS: [(&str, Op, u8); 18] = [
    ("or", Op::Or, 1),
    ("and", Op::And, 2),
    ("unless", Op::Unless, 2),
    ("==", Op::Equal, 3),
    ("!=", Op::NotEqual, 3),
    (">", Op::Greater, 3),
    ("<", Op::Less, 3),
    (">=", Op::GreaterEqual, 3),
    ("<=", Op::LessEqual, 3),
    ("</", Op::TrimAbove, 3),
    (">/", Op::TrimBelow, 3),
    ("+", Op::Add, 4),
    ("-", Op::Sub, 4),
    ("*", Op::Mul, 5),
    ("/", Op::Div, 5),
    ("%", Op::Mod, 5),
    ("atan2", Op::Atan2, 5),
    ("^", Op::Pow, 6),
];

impl Op {
    /// Looks up an operator and its precedence, ignoring case.
    pub(crate) fn named(text: &str) -> Option<(Op, u8)> {
        let found = OPS.iter().find(|(name, ..)| name.eq_ignore_ascii_case(text));
        found.map(|(_, op, precedence)| (*op, *precedence))
    }

    /// Returns the operator as it is written in PromQL.
    pub fn name(self) -> &'static str {
        OPS.iter().find(|(_, op, _)| *op == self).map_or("", |(name, ..)| name)
    }

    pub(crate) fn is_comparison(self) -> bool {
        use Op::{Equal, Greater, GreaterEqual, Less, LessEqual, NotEqual};
        matches!(self, Equal | NotEqual | Greater | Less | GreaterEqual | LessEqual)
    }

    /// Returns the spelling of a comparison, and of its equivalent with the operands swapped.
    pub(super) fn comparison(self) -> Option<(&'static str, &'static str)> {
        let swapped = match self {
            Op::Equal | Op::NotEqual => self,
            Op::Greater => Op::Less,
            Op::Less => Op::Greater,
            Op::GreaterEqual => Op::LessEqual,
            Op::LessEqual => Op::GreaterEqual,
            _ => return None,
        };
        Some((self.name(), swapped.name()))
    }

    /// Returns `true` for the set operators: `and`, `or` and `unless`.
    pub(crate) fn is_set(self) -> bool {
        matches!(self, Op::And | Op::Or | Op::Unless)
    }
}
