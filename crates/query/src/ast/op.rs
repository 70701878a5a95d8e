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
    /// `</`, which removes a histogram's observations above a threshold.
    TrimAbove,
    /// `>/`, which removes a histogram's observations below a threshold.
    TrimBelow,
    /// `and`
    And,
    /// `or`
    Or,
    /// `unless`
    Unless,
}

/// The spelling and precedence of each operator. A higher precedence binds tighter.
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
    pub(crate) fn from_name(text: &str) -> Option<(Op, u8)> {
        let found = OPS.iter().find(|(name, ..)| name.eq_ignore_ascii_case(text));
        found.map(|(_, op, precedence)| (*op, *precedence))
    }

    /// Returns the operator as it is written in PromQL.
    pub fn name(self) -> &'static str {
        OPS.iter().find(|(_, op, _)| *op == self).map_or("", |(name, ..)| name)
    }

    /// Applies an arithmetic operator or a comparison. A comparison returns 1 if it holds, and
    /// otherwise 0. The result of any other operator is NaN.
    #[inline]
    pub(crate) fn apply(self, lhs: f64, rhs: f64) -> f64 {
        match self {
            Op::Add => lhs + rhs,
            Op::Sub => lhs - rhs,
            Op::Mul => lhs * rhs,
            Op::Div => lhs / rhs,
            Op::Mod => lhs % rhs,
            Op::Pow => lhs.powf(rhs),
            Op::Atan2 => lhs.atan2(rhs),
            Op::Equal => f64::from(lhs == rhs),
            Op::NotEqual => f64::from(lhs != rhs),
            Op::Greater => f64::from(lhs > rhs),
            Op::Less => f64::from(lhs < rhs),
            Op::GreaterEqual => f64::from(lhs >= rhs),
            Op::LessEqual => f64::from(lhs <= rhs),
            Op::TrimAbove | Op::TrimBelow | Op::And | Op::Or | Op::Unless => f64::NAN,
        }
    }

    pub(crate) fn is_comparison(self) -> bool {
        use Op::{Equal, Greater, GreaterEqual, Less, LessEqual, NotEqual};
        matches!(self, Equal | NotEqual | Greater | Less | GreaterEqual | LessEqual)
    }

    /// Returns `true` for `</` and `>/`.
    pub(crate) fn is_trim(self) -> bool {
        matches!(self, Op::TrimAbove | Op::TrimBelow)
    }

    /// Returns the comparison that has the same result with the operands swapped.
    pub(super) fn mirrored(self) -> Op {
        match self {
            Op::Greater => Op::Less,
            Op::Less => Op::Greater,
            Op::GreaterEqual => Op::LessEqual,
            Op::LessEqual => Op::GreaterEqual,
            other => other,
        }
    }

    /// Returns `true` for the set operators: `and`, `or` and `unless`.
    pub(crate) fn is_set(self) -> bool {
        matches!(self, Op::And | Op::Or | Op::Unless)
    }
}
