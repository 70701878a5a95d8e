//! From text to [`Node`]s: a parser by recursive descent, which checks types, resolves names and compiles regular expressions on
//! its way.

mod length;
mod matching;
mod selector;
mod token;

use super::error::QueryError;
use super::functions::Function;
use super::language::Language;
use super::plan::{
    Aggregate, AggregateOp, Binary, Ends, Grouping, ManySide, Node, Op, Shift, Subquery, Type,
};
use super::spelling::suggestion;
use super::{duration, literal};
use tachometer_limits::MAX_QUERY_DEPTH;
pub(crate) use token::position;
use token::{Kind, Token, invalid, tokens};

/// The longest duration, in milliseconds: a thousand years, so that sums of some of them are times.
const LONGEST_MS: u64 = 32_000_000_000_000;

/// How tightly `^` binds its operands: tighter than a sign before it, which binds as `*`.
const POWER: u8 = 6;

/// An expression, and how many others are within each other in it.
type Parsed = Result<(Node, usize), QueryError>;

/// Words with a meaning of their own.
const KEYWORDS: [&str; 18] = [
    "and",
    "or",
    "unless",
    "atan2",
    "bool",
    "by",
    "without",
    "on",
    "ignoring",
    "group_left",
    "group_right",
    "fill",
    "fill_left",
    "fill_right",
    "offset",
    "anchored",
    "smoothed",
    "inf",
];

/// The expression, and whether one of its durations depends on `times`: step and range of the evaluation, in seconds. Where they are not
/// known, such a duration is any.
pub(crate) fn parse(
    text: &str,
    language: Language,
    times: Option<(f64, f64)>,
) -> Result<(Node, bool), QueryError> {
    let tokens = tokens(text)?;
    let mut parser = Parser {
        text,
        tokens,
        next: 0,
        regexes: 0,
        language,
        times,
        is_timed: false,
        is_in_info: false,
    };
    let (node, _) = parser.expression(0, 0)?;
    match parser.token().kind {
        Kind::End => Ok((node, parser.is_timed)),
        _ => Err(parser.expected("an operator or the end of the query")),
    }
}

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    next: usize,
    /// Regular expressions so far.
    regexes: usize,
    language: Language,
    /// Step and range of the evaluation, in seconds.
    times: Option<(f64, f64)>,
    /// Something asked for them.
    is_timed: bool,
    /// Selectors are labels of others, and may take any series.
    is_in_info: bool,
}

impl<'a> Parser<'a> {
    fn token(&self) -> Token<'a> {
        self.tokens[self.next]
    }

    /// The next token, which is left behind; the end stays.
    fn take(&mut self) -> Token<'a> {
        let token = self.token();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    /// Whether the next token is this sign or keyword, which is left behind then.
    fn takes(&mut self, text: &str) -> bool {
        let is_it = self.token().is(text);
        if is_it {
            self.take();
        }
        is_it
    }

    fn expect(&mut self, sign: &str) -> Result<(), QueryError> {
        if self.takes(sign) { Ok(()) } else { Err(self.expected(&format!("{sign:?}"))) }
    }

    /// An error that says what should stand in the place of the next token.
    fn expected(&self, what: &str) -> QueryError {
        let found = match self.token() {
            Token { kind: Kind::End, .. } => "the end".to_owned(),
            Token { kind: Kind::Word, text, .. } if !KEYWORDS.contains(&text) => {
                // What was read as a metric before it may be a keyword with a mistake.
                let before = self.next.checked_sub(1).map_or("", |before| self.tokens[before].text);
                let meant = match suggestion(text, KEYWORDS) {
                    none if none.is_empty() && !KEYWORDS.contains(&before) => {
                        suggestion(before, KEYWORDS)
                    }
                    meant => meant,
                };
                format!("{text:?}{meant}")
            }
            Token { text, .. } => format!("{text:?}"),
        };
        self.invalid(self.token(), &format!("expected {what}, found {found}"))
    }

    /// Refuses what Prometheus has behind a flag, unless it is switched on.
    fn experimental(&self, place: Token<'_>, what: &str) -> Result<(), QueryError> {
        if self.language.experimental {
            return Ok(());
        }
        let reason = format!(
            "{what} is experimental and disabled: set `experimental = true` in [queries] to enable it"
        );
        Err(self.invalid(place, &reason))
    }

    fn invalid(&self, place: Token<'_>, reason: &str) -> QueryError {
        invalid(self.text, place.at, reason)
    }

    fn expect_type(
        &self,
        place: Token<'_>,
        node: &Node,
        types: &[Type],
        of: &str,
    ) -> Result<(), QueryError> {
        let found = node.returns();
        if types.contains(&found) {
            return Ok(());
        }
        let names: Vec<_> = types.iter().map(|wanted| wanted.name()).collect();
        let reason = format!("expected {} in {of}, got {}", names.join(" or "), found.name());
        Err(self.invalid(place, &reason))
    }

    /// Operators that bind at least as tightly as `least`, and their operands; `depth` is that of the expression in the query.
    fn expression(&mut self, least: u8, depth: usize) -> Parsed {
        let (mut lhs, mut height) = self.signed(depth)?;
        while let Some((op, binds)) =
            Op::named(self.token().text).filter(|(_, binds)| *binds >= least)
        {
            let place = self.take();
            let return_bool = self.takes("bool");
            let matching = self.matching()?;
            let (rhs, other) =
                self.expression(if op == Op::Pow { binds } else { binds + 1 }, depth + 1)?;
            height = checked(height.max(other) + 1)?;
            let binary = Binary { op, lhs, rhs, return_bool, matching, at: place.at as u32 };
            self.check(place, &binary)?;
            lhs = Node::Binary(Box::new(binary));
        }
        Ok((lhs, height))
    }

    fn check(&self, place: Token<'_>, binary: &Binary) -> Result<(), QueryError> {
        let Binary { op, lhs, rhs, return_bool, matching, .. } = binary;
        for side in [lhs, rhs] {
            self.expect_type(place, side, &[Type::Scalar, Type::Vector], "a binary expression")?;
        }
        let scalars = [lhs, rhs].iter().filter(|side| side.returns() == Type::Scalar).count();
        let (Grouping::Only(labels) | Grouping::Without(labels)) = &matching.labels;
        let is_on = matches!(matching.labels, Grouping::Only(_));
        let twice = matching.include.iter().find(|label| is_on && labels.contains(label));
        let reason = if *return_bool && !op.is_comparison() {
            "the bool modifier can only be used with comparison operators"
        } else if op.is_set() && scalars > 0 {
            "set operators require instant vectors, not scalars"
        } else if scalars == 2 && op.is_comparison() && !return_bool {
            "comparisons between scalars must use the bool modifier"
        } else if scalars > 0 && !labels.is_empty() {
            "vector matching is only allowed between instant vectors"
        } else if op.is_set() && (matching.side != ManySide::None || matching.fills()) {
            "set operators cannot be used with group_left, group_right or fill"
        } else if scalars > 0 && matching.fills() {
            "fill modifiers are only allowed between instant vectors"
        } else if let Some(label) = twice {
            return Err(
                self.invalid(place, &format!("the label {label:?} must not occur in both on() and group_left() or group_right()"))
            );
        } else {
            return Ok(());
        };
        Err(self.invalid(place, reason))
    }

    /// An operand, perhaps with a sign.
    fn signed(&mut self, depth: usize) -> Parsed {
        checked(depth)?;
        let place = self.token();
        if !place.is("-") && !place.is("+") {
            return self.operand(depth);
        }
        self.take();
        let (inner, height) = self.expression(POWER, depth + 1)?;
        self.expect_type(
            place,
            &inner,
            &[Type::Scalar, Type::Vector],
            &format!("unary {}", place.text),
        )?;
        Ok(match inner {
            inner if place.is("+") => (inner, height),
            Node::Number(number) => (Node::Number(-number), height),
            inner => (Node::Negate(Box::new(inner)), checked(height + 1)?),
        })
    }

    /// What stands between operators, with its range, `offset` and `@`.
    fn operand(&mut self, depth: usize) -> Parsed {
        let (mut node, mut height) = self.primary(depth)?;
        loop {
            let place = self.token();
            if self.takes("[") {
                let range_ms = self.range_ms("a range")?;
                if self.takes(":") {
                    self.expect_type(place, &node, &[Type::Vector], "a subquery")?;
                    let step_ms = match self.token().is("]") {
                        true => None,
                        false => Some(self.range_ms("a subquery's step")?),
                    };
                    let subquery =
                        Subquery { inner: node, range_ms, step_ms, shift: Shift::default() };
                    node = Node::Subquery(Box::new(subquery));
                    height = checked(height + 1)?;
                } else if let Node::Selector(selector) = node
                    && selector.shift.is_none()
                {
                    node = Node::Matrix(selector, range_ms);
                } else {
                    let reason = "a range must directly follow a selector, before `offset` and `@`; for a subquery, add a colon: [5m:]";
                    return Err(self.invalid(place, reason));
                }
                self.expect("]")?;
            } else if place.is("offset") || place.is("@") {
                self.take();
                let Some(shift) = node.shift_mut() else {
                    let reason = format!("`{}` must follow a selector or a subquery", place.text);
                    return Err(self.invalid(place, &reason));
                };
                if if place.is("@") { shift.at.is_some() } else { shift.offset_ms != 0 } {
                    return Err(
                        self.invalid(place, &format!("`{}` cannot be specified twice", place.text))
                    );
                }
                if place.is("@") {
                    shift.at = Some(self.time()?);
                } else {
                    shift.offset_ms = self.offset_ms()?;
                }
            } else if let Some(ends) =
                [Ends::Anchored, Ends::Smoothed].into_iter().find(|ends| place.is(ends.name()))
            {
                self.experimental(place, ends.name())?;
                self.take();
                match &mut node {
                    Node::Matrix(selector, _) if selector.ends == Ends::Samples => {
                        selector.ends = ends
                    }
                    Node::Selector(selector)
                        if selector.ends == Ends::Samples && ends == Ends::Smoothed =>
                    {
                        selector.ends = ends;
                    }
                    _ => {
                        let reason = format!("`{}` must follow a range selector", ends.name());
                        return Err(self.invalid(place, &reason));
                    }
                }
            } else {
                return Ok((node, height));
            }
        }
    }

    /// A number, or a duration in seconds.
    fn number(&mut self) -> Option<f64> {
        let token = self.token();
        let number = match token.kind {
            Kind::Number => token
                .number()
                .or_else(|| duration::milliseconds(token.text).map(|ms| ms as f64 / 1000.0)),
            _ if token.is("inf") => Some(f64::INFINITY),
            _ if token.is("nan") => Some(f64::NAN),
            _ => None,
        }?;
        self.take();
        Some(number)
    }

    fn string(&mut self) -> Result<String, QueryError> {
        let token = self.token();
        if token.kind != Kind::Text {
            return Err(self.expected("a quoted string"));
        }
        self.take();
        let read = literal::quoted(token.text).map_err(|why| self.invalid(token, &why));
        Ok(read?.0)
    }

    fn primary(&mut self, depth: usize) -> Parsed {
        let place = self.token();
        if let Some(number) = self.number() {
            return Ok((Node::Number(number), 0));
        }
        if place.kind == Kind::Text {
            return Ok((Node::Text(self.string()?), 0));
        }
        if place.is("{") {
            return Ok((Node::Selector(self.selector(None)?), 0));
        }
        if self.takes("(") {
            let (inner, height) = self.expression(0, depth + 1)?;
            self.expect(")")?;
            return Ok((Node::Paren(Box::new(inner)), checked(height + 1)?));
        }
        // Others can be a metric's name, too.
        let keywords = ["bool", "on", "ignoring", "group_left", "group_right", "atan2"];
        if place.kind != Kind::Word || keywords.iter().any(|keyword| place.is(keyword)) {
            return Err(self.expected("a metric, a function, a number, a string or \"(\""));
        }
        self.take();
        let follows = self.token();
        let is_called = follows.is("(");
        if is_called || follows.is("by") || follows.is("without") {
            let name = place.text.to_ascii_lowercase();
            if let Some(op) = AggregateOp::named(&name) {
                if op == AggregateOp::LimitRatio {
                    self.experimental(place, "limit_ratio")?;
                }
                return self.aggregate(place, op, depth);
            }
        }
        match is_called {
            true => self.call(place, depth),
            false => Ok((Node::Selector(self.selector(Some(place))?), 0)),
        }
    }

    /// Expressions in parentheses.
    fn arguments(&mut self, depth: usize) -> Result<(Vec<Node>, usize), QueryError> {
        self.expect("(")?;
        let (mut arguments, mut height) = (Vec::new(), 0);
        if self.takes(")") {
            return Ok((arguments, height));
        }
        loop {
            let (argument, other) = self.expression(0, depth + 1)?;
            arguments.push(argument);
            height = height.max(other);
            if self.takes(")") {
                return Ok((arguments, checked(height + 1)?));
            }
            if !self.takes(",") {
                return Err(self.expected("\",\" or \")\""));
            }
        }
    }

    fn call(&mut self, name: Token<'a>, depth: usize) -> Parsed {
        let Some(function) = Function::named(name.text) else {
            let names = Function::names().chain(AggregateOp::names());
            let reason =
                format!("unknown function {}(){}", name.text, suggestion(name.text, names));
            return Err(self.invalid(name, &reason));
        };
        if function.is_experimental(name.text) {
            self.experimental(name, &format!("{}()", name.text))?;
        }
        let outer = std::mem::replace(&mut self.is_in_info, name.text == "info");
        let (arguments, height) = self.arguments(depth)?;
        self.is_in_info = outer;
        function.check(name.text, &arguments).map_err(|error| self.placed(name, error))?;
        let function = function.placed(name.at);
        Ok((Node::Call(name.text.to_owned(), function, arguments), height))
    }

    /// The error with its place.
    fn placed(&self, place: Token<'_>, error: QueryError) -> QueryError {
        match error {
            QueryError::Invalid { reason } => self.invalid(place, &reason),
            other => other,
        }
    }

    fn aggregate(&mut self, place: Token<'_>, op: AggregateOp, depth: usize) -> Parsed {
        let mut grouping = self.grouping()?;
        let (mut arguments, height) = self.arguments(depth)?;
        if grouping.is_none() {
            grouping = self.grouping()?;
        }
        let wanted = if op.parameter().is_some() { 2 } else { 1 };
        let (Some(inner), true) = (arguments.pop(), arguments.len() + 1 == wanted) else {
            let reason = format!("{}() takes {wanted} argument(s)", op.name());
            return Err(self.invalid(place, &reason));
        };
        self.expect_type(place, &inner, &[Type::Vector], "an aggregation")?;
        let param = arguments.pop();
        if let (Some(param), Some(wanted)) = (&param, op.parameter()) {
            self.expect_type(place, param, &[wanted], "an aggregation's parameter")?;
        }
        let grouping = grouping.unwrap_or(Grouping::Only(Vec::new()));
        let at = place.at as u32;
        Ok((Node::Aggregate(Box::new(Aggregate { op, inner, param, grouping, at })), height))
    }

    fn grouping(&mut self) -> Result<Option<Grouping>, QueryError> {
        Ok(if self.takes("by") {
            Some(Grouping::Only(self.labels()?))
        } else if self.takes("without") {
            Some(Grouping::Without(self.labels()?))
        } else {
            None
        })
    }
}

/// `depth`, unless it is too much: expressions are walked and dropped recursively.
fn checked(depth: usize) -> Result<usize, QueryError> {
    if depth > MAX_QUERY_DEPTH {
        return Err(QueryError::TooMany {
            what: "nested expressions",
            limit: MAX_QUERY_DEPTH as u64,
            advice: "use parentheses to balance long chains of operators, or split the query",
        });
    }
    Ok(depth)
}
