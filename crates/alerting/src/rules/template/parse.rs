//! Parses Go templates: text with actions in double braces, such as `{{ $value | humanize }}`.

use super::functions;
use super::tree::{Arg, ArgKind, Command, Item, Pipeline};
use super::value::Value;
use crate::rules::limits::MAX_TEMPLATE_DEPTH;
use std::collections::HashMap;
use std::mem;
use tachometer_query::literal::unquote;

const SPACES: [char; 4] = [' ', '\t', '\r', '\n'];

/// The token that ends a list of items. After `else` or `end`, the caller must still consume `}}`.
#[derive(PartialEq)]
enum Terminator {
    Else,
    End,
    EndOfText,
}

/// The templates declared with `define` and `block`, by name.
type Definitions = HashMap<String, Vec<Item>>;

pub(crate) fn parse(text: &str) -> Result<(Vec<Item>, Definitions), String> {
    // Variable names omit the `$`, so the empty name is `$` itself.
    let variables = ["", "labels", "externalLabels", "externalURL", "value"].map(str::to_owned);
    let variables = variables.to_vec();
    let definitions = Definitions::new();
    let mut parser = Parser { text, offset: 0, variables, open_actions: Vec::new(), definitions };
    match parser.items(/* trims_start */ false)? {
        (items, Terminator::EndOfText) => Ok((items, parser.definitions)),
        (_, Terminator::Else) => parser.fail("unexpected {{else}}"),
        (_, Terminator::End) => parser.fail("unexpected {{end}}"),
    }
}

struct Parser<'a> {
    text: &'a str,
    /// The byte offset of the next character.
    offset: usize,
    /// The names of the variables in scope.
    variables: Vec<String>,
    /// The keywords of the enclosing actions, such as `range`, with the innermost last.
    open_actions: Vec<&'a str>,
    definitions: Definitions,
}

impl<'a> Parser<'a> {
    fn fail<T>(&self, reason: impl Into<String>) -> Result<T, String> {
        let before = self.text.get(..self.offset).unwrap_or(self.text);
        let line = before.matches('\n').count() + 1;
        Err(format!("template, line {line}: {}", reason.into()))
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.offset..).unwrap_or_default()
    }

    /// Consumes `text` if it is next, and returns `true` in that case.
    fn eat(&mut self, text: &str) -> bool {
        let is_next = self.rest().starts_with(text);
        self.offset += if is_next { text.len() } else { 0 };
        is_next
    }

    fn skip_spaces(&mut self) {
        self.offset = self.text.len() - self.rest().trim_start_matches(SPACES).len();
    }

    /// Consumes and returns the next word, which may be empty.
    fn word(&mut self) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        self.offset += end;
        &rest[..end]
    }

    /// Consumes the next word if it is `word`, and returns `true` in that case.
    fn eat_word(&mut self, word: &str) -> bool {
        let start = self.offset;
        if self.word() != word {
            self.offset = start;
        }
        self.offset > start
    }

    /// Parses text and actions up to `else`, `end` or the end of the template. `trims_start` is set
    /// if the preceding action ended with `-}}`.
    fn items(&mut self, mut trims_start: bool) -> Result<(Vec<Item>, Terminator), String> {
        let mut items = Vec::new();
        loop {
            let rest = self.rest();
            let (text, after) = rest.split_once("{{").unwrap_or((rest, ""));
            let trims_end = after.strip_prefix('-').is_some_and(|after| after.starts_with(SPACES));
            self.offset += text.len();
            let text = if trims_start { text.trim_start_matches(SPACES) } else { text };
            let text = if trims_end { text.trim_end_matches(SPACES) } else { text };
            if !text.is_empty() {
                items.push(Item::Text(text.to_owned()));
            }

            if !self.eat("{{") {
                return Ok((items, Terminator::EndOfText));
            }
            self.offset += usize::from(trims_end);
            self.skip_spaces();
            if self.rest().starts_with("/*") {
                let Some(end) = self.rest().find("*/") else {
                    return self.fail("unclosed comment");
                };
                self.offset += end + 2;
            } else if self.eat_word("else") {
                return Ok((items, Terminator::Else));
            } else if self.eat_word("end") {
                return Ok((items, Terminator::End));
            } else {
                items.extend(self.action()?);
            }
            trims_start = self.close_action()?;
        }
    }

    /// Consumes the `}}` of the current action, and parses the items up to `end`. With
    /// `allows_else`, the items may also end at `else`.
    fn body(&mut self, allows_else: bool) -> Result<(Vec<Item>, Terminator), String> {
        let trims_start = self.close_action()?;
        match self.items(trims_start)? {
            (_, Terminator::EndOfText) => {
                self.fail("unexpected end of template: `{{end}}` is missing")
            }
            (_, Terminator::Else) if !allows_else => self.fail("unexpected {{else}}"),
            body => Ok(body),
        }
    }

    /// Consumes the end of an action. Returns `true` for `-}}`, which trims the following
    /// whitespace.
    fn close_action(&mut self) -> Result<bool, String> {
        self.skip_spaces();
        if self.text[..self.offset].ends_with(SPACES) && self.eat("-}}") {
            return Ok(true);
        }
        if self.eat("}}") {
            return Ok(false);
        }
        match self.rest().chars().next() {
            None => self.fail("unclosed action: `}}` is missing"),
            Some(c) => self.fail(format!("unexpected {c:?} in an action: `}}}}` was expected")),
        }
    }

    fn is_at_close(&self) -> bool {
        let rest = self.rest();
        rest.starts_with("}}") || rest.starts_with("-}}") || rest.is_empty()
    }

    /// Parses an action, and its body if it has one, but leaves the final `}}` to the caller.
    /// Returns `None` for a `define`, which produces no item.
    fn action(&mut self) -> Result<Option<Item>, String> {
        let start = self.offset;
        Ok(Some(match self.word() {
            word @ ("if" | "with" | "range") => self.control(word)?,
            word @ ("define" | "block") => return self.define(word),
            word @ ("break" | "continue") if !self.is_in_range() => {
                return self.fail(format!("{word} outside of a range"));
            }
            "break" => Item::Break,
            "continue" => Item::Continue,
            "template" => {
                let (name, pipe) = self.name_and_pipe()?;
                Item::Call(name, pipe)
            }
            _ => {
                self.offset = start;
                Item::Print(self.pipe(0)?)
            }
        }))
    }

    /// Returns `true` within a `range`, unless a `define` or `block` has begun since that `range`.
    fn is_in_range(&self) -> bool {
        self.open_actions.iter().rfind(|word| !matches!(**word, "if" | "with")) == Some(&"range")
    }

    /// Pushes `word` onto the open actions. Fails if there are too many, which limits the depth of
    /// the parser's recursion.
    fn enter(&mut self, word: &'a str) -> Result<(), String> {
        if self.open_actions.len() >= MAX_TEMPLATE_DEPTH {
            return self.fail(format!("actions nest deeper than {MAX_TEMPLATE_DEPTH} levels"));
        }
        self.open_actions.push(word);
        Ok(())
    }

    /// Parses a quoted template name and an optional pipeline.
    fn name_and_pipe(&mut self) -> Result<(String, Pipeline), String> {
        self.skip_spaces();
        let start = self.offset;
        let (name, length) = match unquote(self.rest()) {
            Ok(found) if self.rest().starts_with(['"', '`']) => found,
            _ => return self.fail("expected a quoted template name"),
        };
        self.offset += length;
        self.skip_spaces();
        let pipe = if self.is_at_close() { Pipeline::default() } else { self.pipe(0)? };
        Ok((name, Pipeline { start, ..pipe }))
    }

    /// Parses `define` or `block`. A `block` also calls the template that it defines.
    fn define(&mut self, word: &'a str) -> Result<Option<Item>, String> {
        self.enter(word)?;
        if word == "define" && self.open_actions.len() > 1 {
            return self.fail("define is not allowed within another action");
        }
        let (name, pipe) = self.name_and_pipe()?;
        if (word == "block") == pipe.commands.is_empty() {
            return self.fail("define takes only a name, and block takes a name and a value");
        }

        // Only `$` is in scope within a defined template.
        let outer_variables = mem::replace(&mut self.variables, vec![String::new()]);
        let (items, _) = self.body(/* allows_else */ false)?;
        self.variables = outer_variables;
        self.open_actions.pop();
        // A name may be defined repeatedly, as long as at most one definition has a nonempty body.
        let existing = self.definitions.entry(name.clone()).or_default();
        if existing.is_empty() {
            *existing = items;
        } else if !items.is_empty() {
            return self.fail(format!("multiple definition of template {name:?}"));
        }
        Ok((word == "block").then_some(Item::Call(name, pipe)))
    }

    /// Parses `if`, `with` or `range`.
    fn control(&mut self, word: &'a str) -> Result<Item, String> {
        self.enter(word)?;
        let outer_variable_count = self.variables.len();
        self.skip_spaces();
        if self.is_at_close() {
            return self.fail(format!("missing value for {word}"));
        }
        let pipe = self.pipe(0)?;
        if pipe.variables.len() > 1 && word != "range" {
            return self.fail(format!("too many declarations in {word}"));
        }

        let branch_variable_count = self.variables.len();
        let (then, terminator) = self.body(/* allows_else */ true)?;
        let mut otherwise = Vec::new();
        if terminator == Terminator::Else {
            self.variables.truncate(branch_variable_count);
            self.skip_spaces();
            // `else if` and `else with` share the `end` of this action.
            let is_chained = word != "range" && self.eat_word(word);
            otherwise = if is_chained {
                vec![self.control(word)?]
            } else {
                self.body(/* allows_else */ false)?.0
            };
        }
        self.variables.truncate(outer_variable_count);
        self.open_actions.pop();
        Ok(match word {
            "if" => Item::If(pipe, then, otherwise),
            "with" => Item::With(pipe, then, otherwise),
            _ => Item::Range(pipe, then, otherwise),
        })
    }

    /// Parses a pipeline that is enclosed in `depth` pairs of parentheses.
    fn pipe(&mut self, depth: usize) -> Result<Pipeline, String> {
        self.skip_spaces();
        let start = self.offset;
        let (variables, is_declaration) = self.declarations()?;
        let mut commands = Vec::new();
        loop {
            self.skip_spaces();
            let command = self.command(depth)?;
            if !commands.is_empty() && matches!(command.args[0].kind, ArgKind::Constant(_)) {
                return self.fail("a constant cannot be a later stage of a pipeline");
            }
            commands.push(command);
            self.skip_spaces();
            if !self.eat("|") {
                break;
            }
        }
        if is_declaration {
            self.variables.extend(variables.iter().cloned());
        }
        Ok(Pipeline { variables, is_declaration, commands, start })
    }

    /// Parses `$x :=`, `$i, $x :=` or `$x =`. Returns the names, and whether they are newly
    /// declared.
    fn declarations(&mut self) -> Result<(Vec<String>, bool), String> {
        let start = self.offset;
        let mut names = Vec::new();
        while names.len() < 2 && self.eat("$") {
            names.push(self.word().to_owned());
            self.skip_spaces();
            if self.eat(":=") {
                return Ok((names, true));
            }
            if self.eat("=") {
                for name in &names {
                    self.check_declared(name)?;
                }
                return Ok((names, false));
            }
            if !self.eat(",") {
                break;
            }
            self.skip_spaces();
        }
        self.offset = start;
        Ok((Vec::new(), false))
    }

    fn check_declared(&self, name: &str) -> Result<(), String> {
        if self.variables.iter().any(|existing| existing == name) {
            return Ok(());
        }
        self.fail(format!("undefined variable \"${name}\""))
    }

    /// Parses a command, which has at least one argument.
    fn command(&mut self, depth: usize) -> Result<Command, String> {
        let start = self.offset;
        let mut end = self.offset;
        let mut args = Vec::new();
        loop {
            let before_spaces = self.offset;
            self.skip_spaces();
            let rest = self.rest();
            if self.is_at_close() || rest.starts_with(['|', ')']) {
                break;
            }
            if !args.is_empty() && before_spaces == self.offset {
                let excerpt = tachometer_support::input::text::excerpt(rest, 10);
                return self.fail(format!("unexpected {excerpt}: a space was expected"));
            }
            args.push(self.arg(depth)?);
            end = self.offset;
        }
        if args.is_empty() {
            return self.fail("a value was expected");
        }
        Ok(Command { args, start, end })
    }

    fn arg(&mut self, depth: usize) -> Result<Arg, String> {
        let start = self.offset;
        let rest = self.rest();
        let kind = match rest.chars().next().unwrap_or(' ') {
            '.' if !rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                // Consume a lone `.` here. A `.` that starts a field is consumed below.
                if !rest[1..].starts_with(is_name_start) {
                    self.offset += 1;
                    if self.rest().starts_with('.') {
                        return self.fail("unexpected \".\"");
                    }
                }
                ArgKind::Dot
            }
            '$' => {
                self.offset += 1;
                let name = self.word();
                self.check_declared(name)?;
                ArgKind::Variable(name.to_owned())
            }
            '"' | '`' => {
                let (text, length) = unquote(rest).or_else(|reason| self.fail(reason))?;
                self.offset += length;
                ArgKind::Constant(Value::Text(text))
            }
            '(' => {
                if depth >= MAX_TEMPLATE_DEPTH {
                    return self
                        .fail(format!("parentheses nest deeper than {MAX_TEMPLATE_DEPTH} levels"));
                }
                self.offset += 1;
                let outer_variable_count = self.variables.len();
                let pipe = self.pipe(depth + 1)?;
                self.variables.truncate(outer_variable_count);
                if !self.eat(")") {
                    return self.fail("unclosed left parenthesis");
                }
                ArgKind::Pipeline(Box::new(pipe))
            }
            '+' | '-' | '.' | '0'..='9' => ArgKind::Constant(self.number()?),
            c if is_name_start(c) => match self.word() {
                "true" => ArgKind::Constant(Value::Bool(true)),
                "false" => ArgKind::Constant(Value::Bool(false)),
                "nil" => ArgKind::Constant(Value::Nil),
                word => {
                    ArgKind::Function(functions::find(word).or_else(|reason| self.fail(reason))?)
                }
            },
            c => return self.fail(format!("unexpected {c:?} in an action")),
        };

        let mut fields = Vec::new();
        // Go reports errors at the second part of an argument, such as `.y` in `$x.y` or `.x.y`.
        let mut error_offset = start;
        while self.rest().strip_prefix('.').is_some_and(|after| after.starts_with(is_name_start)) {
            if self.offset > start && error_offset == start {
                error_offset = self.offset;
            }
            self.offset += 1;
            fields.push(self.word().to_owned());
        }
        if matches!(kind, ArgKind::Constant(_)) && !fields.is_empty() {
            return self.fail("a constant has no fields");
        }
        Ok(Arg { kind, fields, start, end: self.offset, error_offset })
    }

    /// Parses a Go number literal.
    fn number(&mut self) -> Result<Value, String> {
        let rest = self.rest();
        let (sign, digits) = rest.split_at(usize::from(rest.starts_with(['+', '-'])));
        let is_hex = digits.starts_with("0x") || digits.starts_with("0X");
        let mut previous = ' ';
        let end = digits.find(|c: char| {
            let is_exponent_sign =
                matches!(c, '+' | '-') && matches!(previous, 'e' | 'E') && !is_hex;
            previous = c;
            !(is_exponent_sign || c.is_ascii_alphanumeric() || matches!(c, '.' | '_'))
        });
        let digits = &digits[..end.unwrap_or(digits.len())];
        self.offset += sign.len() + digits.len();

        let number = format!("{sign}{}", digits.replace('_', ""));
        let value = if is_hex {
            i64::from_str_radix(&number.replacen(['x', 'X'], "", 1), 16).ok().map(Value::Int)
        } else if !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            None
        } else if digits.contains(['.', 'e', 'E']) {
            number.parse().ok().map(Value::Float)
        } else {
            let radix = if digits.len() > 1 && digits.starts_with('0') { 8 } else { 10 };
            i64::from_str_radix(&number, radix).ok().map(Value::Int)
        };
        value.map_or_else(|| self.fail(format!("bad number syntax: \"{sign}{digits}\"")), Ok)
    }
}

fn is_name_start(c: char) -> bool {
    c.is_alphabetic() || c == '_'
}
