//! A recursive-descent parser that produces [`Node`]s. It also checks types, resolves names and
//! compiles regular expressions.
//!
//! A function with a `start` parameter reports its errors at the position of that token.

mod duration;
mod matching;
mod selector;
mod token;

use super::ast::{Aggregate, AggregateOp, Binary, Boundary, Grouping, ManySide, Node, Op, Type};
use super::error::{QueryError, Result};
use super::functions::Function;
use super::language::Language;
use super::literal;
use super::spelling::suggestion;
use crate::limits::MAX_QUERY_DEPTH;
use token::{Token, TokenKind, tokens};

/// The longest duration, in milliseconds. It is about 1,000 years, so adding several durations
/// cannot overflow.
const MAX_DURATION_MS: u64 = 32_000_000_000_000;

/// The precedence of `^`. It is the only operator that binds tighter than a unary sign, so the
/// operand of a sign is parsed with this precedence: `-2 ^ 2` is `-(2 ^ 2)`.
const POW_PRECEDENCE: u8 = 6;

/// An expression and the height of its tree.
type ParseResult = Result<(Node, usize)>;

/// The keywords that error messages suggest as corrections.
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

/// The values of `step()` and `range()`.
#[derive(Clone, Copy)]
pub(crate) struct QueryDurations {
    pub(crate) step_ms: i64,
    pub(crate) range_ms: i64,
}

/// Parses a query. Also returns whether any duration uses `step()` or `range()`. If `durations` is
/// `None`, these two functions evaluate to placeholder values.
pub(crate) fn parse(
    text: &str,
    language: Language,
    durations: Option<QueryDurations>,
) -> Result<(Node, bool)> {
    let tokens = tokens(text)?;
    let mut parser = Parser {
        tokens,
        next: 0,
        regex_count: 0,
        language,
        durations,
        uses_step_or_range: false,
        is_in_info: false,
    };
    let (node, _) = parser.expression(0, 0)?;
    match parser.peek().kind {
        TokenKind::End => Ok((node, parser.uses_step_or_range)),
        _ => Err(parser.expected("an operator or the end of the query")),
    }
}

struct Parser<'a> {
    tokens: Vec<Token<'a>>,
    /// The index of the next token.
    next: usize,
    /// The number of regular expressions parsed so far.
    regex_count: usize,
    language: Language,
    /// `None` until the query is evaluated.
    durations: Option<QueryDurations>,
    /// Whether any duration so far contains `step()` or `range()`.
    uses_step_or_range: bool,
    /// Whether the parser is in the arguments of `info()`, where a selector may match every series.
    is_in_info: bool,
}

impl<'a> Parser<'a> {
    /// Returns the next token without consuming it.
    fn peek(&self) -> Token<'a> {
        self.tokens[self.next]
    }

    /// Consumes and returns the next token. The end token is never consumed.
    fn advance(&mut self) -> Token<'a> {
        let token = self.peek();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    /// Consumes the next token if it is the symbol or keyword `text`, and returns whether it was.
    fn eat(&mut self, text: &str) -> bool {
        let is_match = self.peek().is(text);
        if is_match {
            self.advance();
        }
        is_match
    }

    fn expect(&mut self, symbol: &str) -> Result<()> {
        if self.eat(symbol) { Ok(()) } else { Err(self.expected(&format!("{symbol:?}"))) }
    }

    /// Consumes the call `name()` if it comes next. Returns `true` if the call was consumed.
    fn eat_call(&mut self, name: &str) -> Result<bool> {
        if !self.eat(name) {
            return Ok(false);
        }
        self.expect("(")?;
        self.expect(")")?;
        Ok(true)
    }

    /// Consumes a binary operator if it has at least `min_precedence`. Returns its token, the
    /// operator, and the minimum precedence of its right operand.
    fn operator(&mut self, min_precedence: u8) -> Option<(Token<'a>, Op, u8)> {
        let (op, precedence) = Op::from_name(self.peek().text)?;
        // Only `^` is right-associative.
        let rhs_precedence = if op == Op::Pow { precedence } else { precedence + 1 };
        (precedence >= min_precedence).then(|| (self.advance(), op, rhs_precedence))
    }

    /// Returns an error stating that `what` was expected instead of the next token.
    fn expected(&self, what: &str) -> QueryError {
        let found = match self.peek() {
            Token { kind: TokenKind::End, .. } => "the end".to_owned(),
            Token { kind: TokenKind::Word, text, .. } if !KEYWORDS.contains(&text) => {
                // The previous word may be a misspelled keyword that was parsed as a metric name.
                let previous =
                    self.next.checked_sub(1).map_or("", |previous| self.tokens[previous].text);
                let mut hint = suggestion(text, KEYWORDS);
                if hint.is_empty() && !KEYWORDS.contains(&previous) {
                    hint = suggestion(previous, KEYWORDS);
                }
                format!("{text:?}{hint}")
            }
            Token { text, .. } => format!("{text:?}"),
        };
        self.peek().error(format!("expected {what}, found {found}"))
    }

    /// Fails unless experimental features are enabled.
    fn require_experimental(&self, start: Token<'_>, what: &str) -> Result<()> {
        if self.language.experimental {
            return Ok(());
        }
        let reason = format!(
            "{what} is experimental and disabled: set `experimental = true` in [queries] to enable it"
        );
        Err(start.error(reason))
    }

    /// Parses an expression whose operators have at least `min_precedence`. `depth` is its nesting
    /// depth in the query.
    fn expression(&mut self, min_precedence: u8, depth: usize) -> ParseResult {
        let (mut lhs, mut height) = self.signed(depth)?;
        while let Some((start, op, rhs_precedence)) = self.operator(min_precedence) {
            let return_bool = self.eat("bool");
            let matching = self.matching()?;
            let (rhs, rhs_height) = self.expression(rhs_precedence, depth + 1)?;
            height = check_depth(height.max(rhs_height) + 1)?;
            let binary = Binary { op, lhs, rhs, return_bool, matching, position: start.position };
            self.check_binary(start, &binary)?;
            lhs = Node::Binary(Box::new(binary));
        }
        Ok((lhs, height))
    }

    /// Checks the operand types of a binary operation, and that its modifiers are allowed.
    fn check_binary(&self, start: Token<'_>, binary: &Binary) -> Result<()> {
        let Binary { op, lhs, rhs, return_bool, matching, .. } = binary;
        for side in [lhs, rhs] {
            expect_type(start, side, &[Type::Scalar, Type::Vector], "a binary expression")?;
        }
        let scalar_count =
            [lhs, rhs].iter().filter(|side| side.value_type() == Type::Scalar).count();
        let (Grouping::Only(labels) | Grouping::Without(labels)) = &matching.labels;
        let is_on = matches!(matching.labels, Grouping::Only(_));
        let repeated = matching.include.iter().find(|label| is_on && labels.contains(label));
        let reason = if *return_bool && !op.is_comparison() {
            "the bool modifier can only be used with comparison operators"
        } else if op.is_set() && scalar_count > 0 {
            "set operators require instant vectors, not scalars"
        } else if scalar_count == 2 && op.is_comparison() && !return_bool {
            "comparisons between scalars must use the bool modifier"
        } else if scalar_count > 0 && !labels.is_empty() {
            "vector matching is only allowed between instant vectors"
        } else if op.is_set() && (matching.side != ManySide::None || matching.has_fill()) {
            "set operators cannot be used with group_left, group_right or fill"
        } else if scalar_count > 0 && matching.has_fill() {
            "fill modifiers are only allowed between instant vectors"
        } else if let Some(label) = repeated {
            &format!(
                "the label {label:?} must not occur in both on() and group_left() or group_right()"
            )
        } else {
            return Ok(());
        };
        Err(start.error(reason))
    }

    /// Parses an operand with an optional sign.
    fn signed(&mut self, depth: usize) -> ParseResult {
        check_depth(depth)?;
        let start = self.peek();
        if !start.is("-") && !start.is("+") {
            return self.operand(depth);
        }
        self.advance();
        let (inner, height) = self.expression(POW_PRECEDENCE, depth + 1)?;
        let context = format!("unary {}", start.text);
        expect_type(start, &inner, &[Type::Scalar, Type::Vector], &context)?;
        Ok(match inner {
            inner if start.is("+") => (inner, height),
            Node::Number(number) => (Node::Number(-number), height),
            inner => (Node::Negate(Box::new(inner)), check_depth(height + 1)?),
        })
    }

    /// Parses an operand with its range, `offset` and `@` modifiers.
    fn operand(&mut self, depth: usize) -> ParseResult {
        let (mut node, mut height) = self.primary(depth)?;
        loop {
            let start = self.peek();
            if self.eat("[") {
                node = self.range(start, node)?;
                height = check_depth(height + usize::from(matches!(node, Node::Subquery(_))))?;
                self.expect("]")?;
            } else if self.eat("offset") || self.eat("@") {
                self.time_modifier(start, &mut node)?;
            } else if self.eat("anchored") {
                self.set_boundary_modifier(start, &mut node, Boundary::Anchored)?;
            } else if self.eat("smoothed") {
                self.set_boundary_modifier(start, &mut node, Boundary::Smoothed)?;
            } else {
                return Ok((node, height));
            }
        }
    }

    /// Parses a number, or a duration as seconds.
    fn number(&mut self) -> Option<f64> {
        let token = self.peek();
        let number = match token.kind {
            TokenKind::Number => token.seconds(),
            _ if token.is("inf") => Some(f64::INFINITY),
            _ if token.is("nan") => Some(f64::NAN),
            _ => None,
        }?;
        self.advance();
        Some(number)
    }

    fn string(&mut self) -> Result<String> {
        let token = self.peek();
        if token.kind != TokenKind::Text {
            return Err(self.expected("a quoted string"));
        }
        self.advance();
        let (text, _) = literal::unquote(token.text).map_err(|reason| token.error(reason))?;
        Ok(text)
    }

    /// Parses a literal, selector, call, aggregation or expression in parentheses.
    fn primary(&mut self, depth: usize) -> ParseResult {
        let start = self.peek();
        if let Some(number) = self.number() {
            return Ok((Node::Number(number), 0));
        }
        if start.kind == TokenKind::Text {
            return Ok((Node::Text(self.string()?), 0));
        }
        if start.is("{") {
            return Ok((Node::Selector(self.selector(None)?), 0));
        }
        if self.eat("(") {
            let (inner, height) = self.expression(0, depth + 1)?;
            self.expect(")")?;
            return Ok((Node::Paren(Box::new(inner)), check_depth(height + 1)?));
        }

        // These keywords cannot be metric names. All other keywords can.
        let keywords = ["bool", "on", "ignoring", "group_left", "group_right", "atan2"];
        if start.kind != TokenKind::Word || keywords.iter().any(|keyword| start.is(keyword)) {
            return Err(self.expected("a metric, a function, a number, a string or \"(\""));
        }
        self.advance();
        let next = self.peek();
        let is_called = next.is("(");
        if is_called || next.is("by") || next.is("without") {
            let name = start.text.to_ascii_lowercase();
            if let Some(op) = AggregateOp::from_name(&name) {
                if op == AggregateOp::LimitRatio {
                    self.require_experimental(start, "limit_ratio")?;
                }
                return self.aggregate(start, op, depth);
            }
        }
        if is_called {
            self.call(start, depth)
        } else {
            Ok((Node::Selector(self.selector(Some(start))?), 0))
        }
    }

    /// Parses a list of expressions in parentheses. Also returns the height of the call's tree.
    fn arguments(&mut self, depth: usize) -> Result<(Vec<Node>, usize)> {
        self.expect("(")?;
        let mut arguments = Vec::new();
        let mut height = 0;
        if self.eat(")") {
            return Ok((arguments, height));
        }
        loop {
            let (argument, argument_height) = self.expression(0, depth + 1)?;
            arguments.push(argument);
            height = height.max(argument_height);
            if self.eat(")") {
                return Ok((arguments, check_depth(height + 1)?));
            }
            if !self.eat(",") {
                return Err(self.expected("\",\" or \")\""));
            }
        }
    }

    fn call(&mut self, name: Token<'a>, depth: usize) -> ParseResult {
        let Some(mut function) = Function::from_name(name.text) else {
            let names = Function::names().chain(AggregateOp::names());
            let reason =
                format!("unknown function {}(){}", name.text, suggestion(name.text, names));
            return Err(name.error(reason));
        };
        if Function::is_experimental(name.text) {
            self.require_experimental(name, &format!("{}()", name.text))?;
        }
        let was_in_info = std::mem::replace(&mut self.is_in_info, name.text == "info");
        let (arguments, height) = self.arguments(depth)?;
        self.is_in_info = was_in_info;
        function.check(name.text, &arguments).map_err(|error| add_position(name, error))?;
        function.position = name.position;
        Ok((Node::Call(name.text.to_owned(), function, arguments), height))
    }

    /// Parses an aggregation after its name. The `by` or `without` clause can come before or after
    /// the arguments.
    fn aggregate(&mut self, start: Token<'_>, op: AggregateOp, depth: usize) -> ParseResult {
        let mut grouping = self.grouping()?;
        let (mut arguments, height) = self.arguments(depth)?;
        if grouping.is_none() {
            grouping = self.grouping()?;
        }
        let arity = if op.parameter().is_some() { 2 } else { 1 };
        if arguments.len() != arity {
            return Err(start.error(format!("{}() takes {arity} argument(s)", op.name())));
        }

        let inner = arguments.remove(arity - 1);
        expect_type(start, &inner, &[Type::Vector], "an aggregation")?;
        let param = arguments.pop();
        if let (Some(param), Some(expected_type)) = (&param, op.parameter()) {
            expect_type(start, param, &[expected_type], "an aggregation's parameter")?;
        }
        let grouping = grouping.unwrap_or(Grouping::Only(Vec::new()));
        let position = start.position;
        Ok((Node::Aggregate(Box::new(Aggregate { op, inner, param, grouping, position })), height))
    }

    fn grouping(&mut self) -> Result<Option<Grouping>> {
        Ok(if self.eat("by") {
            Some(Grouping::Only(self.labels()?))
        } else if self.eat("without") {
            Some(Grouping::Without(self.labels()?))
        } else {
            None
        })
    }
}

/// Fails unless `node` has one of `types`. The error message names the enclosing `construct`.
fn expect_type(start: Token<'_>, node: &Node, types: &[Type], construct: &str) -> Result<()> {
    let found = node.value_type();
    if types.contains(&found) {
        return Ok(());
    }
    let names: Vec<_> = types.iter().map(|expected_type| expected_type.name()).collect();
    let reason = format!("expected {} in {construct}, got {}", names.join(" or "), found.name());
    Err(start.error(reason))
}

/// Adds a position to a syntax or type error.
fn add_position(start: Token<'_>, error: QueryError) -> QueryError {
    match error {
        QueryError::Invalid { reason } => start.error(reason),
        other => other,
    }
}

/// Returns `depth`, or fails if it exceeds the nesting limit. The limit prevents a stack overflow,
/// because expressions are evaluated and dropped recursively.
fn check_depth(depth: usize) -> Result<usize> {
    if depth > MAX_QUERY_DEPTH {
        return Err(QueryError::TooMany {
            what: "nested expressions",
            limit: MAX_QUERY_DEPTH as u64,
            advice: "use parentheses to balance long chains of operators, or split the query",
        });
    }
    Ok(depth)
}
