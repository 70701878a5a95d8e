//! Parses templates: text with actions in double braces.

use super::functions;
use super::tree::{Arg, ArgKind, Command, Item, Pipe};
use super::value::Value;
use std::collections::BTreeMap;
use std::mem;
use tachometer_query::literal::quoted;
use tachometer_support::limits::MAX_TEMPLATE_DEPTH;

const SPACES: [char; 4] = [' ', '\t', '\r', '\n'];

/// A control structure whose `end` has not been reached.
struct Frame<'a> {
    /// `if`, `with`, `range`, `define` or `block`.
    word: &'a str,
    pipe: Pipe,
    /// For `define` and `block`: the template's name, and the variables of the enclosing scope.
    defines: Option<(String, Vec<String>)>,
    /// The items that precede the structure.
    before: Vec<Item>,
    /// The items of the first branch, once `else` has been reached.
    then: Option<Vec<Item>>,
    /// The number of variables in scope before the structure.
    outer_variables: usize,
    /// The number of variables in scope at the start of its body.
    body_variables: usize,
    /// Whether this is an `else if` or `else with`, which shares the enclosing frame's `end`.
    is_chained: bool,
}

/// Templates by name.
type Defined = BTreeMap<String, Vec<Item>>;

pub(crate) fn parse(text: &str) -> Result<(Vec<Item>, Defined), String> {
    // Variable names omit the `$`, so the empty name is `$` itself.
    let variables = ["", "labels", "externalLabels", "externalURL", "value"].map(str::to_owned);
    let (variables, defined) = (variables.to_vec(), Defined::new());
    Parser { text, at: 0, variables, frames: Vec::new(), items: Vec::new(), defined }.run()
}

struct Parser<'a> {
    text: &'a str,
    /// The byte offset of the next character.
    at: usize,
    /// The names of the variables in scope.
    variables: Vec<String>,
    frames: Vec<Frame<'a>>,
    /// The items of the innermost open branch.
    items: Vec<Item>,
    defined: Defined,
}

impl<'a> Parser<'a> {
    fn fail<T>(&self, reason: impl Into<String>) -> Result<T, String> {
        let before = self.text.get(..self.at).unwrap_or(self.text);
        let line = before.matches('\n').count() + 1;
        Err(format!("template, line {line}: {}", reason.into()))
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Consumes `text` if it is next, and returns `true` in that case.
    fn eat(&mut self, text: &str) -> bool {
        let is_next = self.rest().starts_with(text);
        self.at += if is_next { text.len() } else { 0 };
        is_next
    }

    fn skip_spaces(&mut self) {
        self.at = self.text.len() - self.rest().trim_start_matches(SPACES).len();
    }

    /// Consumes and returns the next word, which may be empty.
    fn word(&mut self) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        self.at += end;
        &rest[..end]
    }

    fn run(mut self) -> Result<(Vec<Item>, Defined), String> {
        let mut trims_start = false;
        loop {
            let rest = self.rest();
            let (text, after) = rest.split_once("{{").unwrap_or((rest, ""));
            let trims_end = after.strip_prefix('-').is_some_and(|after| after.starts_with(SPACES));
            self.at += text.len();
            let text = if trims_start { text.trim_start_matches(SPACES) } else { text };
            let text = if trims_end { text.trim_end_matches(SPACES) } else { text };
            if !text.is_empty() {
                self.items.push(Item::Text(text.to_owned()));
            }
            if !self.eat("{{") {
                break;
            }
            self.at += usize::from(trims_end);
            self.skip_spaces();
            if self.rest().starts_with("/*") {
                let Some(end) = self.rest().find("*/") else {
                    return self.fail("unclosed comment");
                };
                self.at += end + 2;
            } else {
                self.action()?;
            }
            trims_start = self.close()?;
        }
        if self.frames.is_empty() {
            Ok((self.items, self.defined))
        } else {
            self.fail("unexpected end of template: `{{end}}` is missing")
        }
    }

    /// Consumes the end of an action. Returns `true` for `-}}`, which trims the following
    /// whitespace.
    fn close(&mut self) -> Result<bool, String> {
        self.skip_spaces();
        if self.text[..self.at].ends_with(SPACES) && self.eat("-}}") {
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

    fn at_close(&self) -> bool {
        let rest = self.rest();
        rest.starts_with("}}") || rest.starts_with("-}}") || rest.is_empty()
    }

    fn action(&mut self) -> Result<(), String> {
        let start = self.at;
        match self.word() {
            word @ ("if" | "with" | "range") => return self.begin(word, false),
            "else" => return self.else_branch(),
            "end" => return self.end(),
            word @ ("break" | "continue") => {
                let enclosing =
                    self.frames.iter().rev().take_while(|frame| frame.defines.is_none());
                if !enclosing.clone().any(|frame| frame.word == "range") {
                    return self.fail(format!("{word} outside of a range"));
                }
                self.items.push(if word == "break" { Item::Break } else { Item::Continue });
            }
            word @ ("define" | "block") => return self.define(word),
            "template" => {
                let (name, pipe) = self.name_and_pipe()?;
                self.items.push(Item::Call(name, pipe));
            }
            _ => {
                self.at = start;
                let pipe = self.pipe(0)?;
                self.items.push(Item::Print(pipe));
            }
        }
        Ok(())
    }

    fn check_depth(&self) -> Result<(), String> {
        if self.frames.len() < MAX_TEMPLATE_DEPTH {
            Ok(())
        } else {
            self.fail(format!("actions nest deeper than {MAX_TEMPLATE_DEPTH} levels"))
        }
    }

    /// Parses a quoted template name and an optional pipeline.
    fn name_and_pipe(&mut self) -> Result<(String, Pipe), String> {
        self.skip_spaces();
        let at = self.at;
        let (name, length) = match quoted(self.rest()) {
            Ok(found) if self.rest().starts_with(['"', '`']) => found,
            _ => return self.fail("expected a quoted template name"),
        };
        self.at += length;
        self.skip_spaces();
        let pipe = if self.at_close() { Pipe::default() } else { self.pipe(0)? };
        Ok((name, Pipe { at, ..pipe }))
    }

    fn define(&mut self, word: &'a str) -> Result<(), String> {
        self.check_depth()?;
        if word == "define" && !self.frames.is_empty() {
            return self.fail("define is not allowed within another action");
        }
        let (name, pipe) = self.name_and_pipe()?;
        if (word == "block") == pipe.commands.is_empty() {
            return self.fail("define takes only a name, and block takes a name and a value");
        }
        // Only `$` is in scope within a defined template.
        let defines = Some((name, mem::replace(&mut self.variables, vec![String::new()])));
        let before = mem::take(&mut self.items);
        let (then, outer_variables, body_variables, is_chained) = (None, 1, 1, false);
        self.frames.push(Frame {
            word,
            pipe,
            defines,
            before,
            then,
            outer_variables,
            body_variables,
            is_chained,
        });
        Ok(())
    }

    /// Parses the pipeline after `if`, `with` or `range`, and opens a frame for the body.
    fn begin(&mut self, word: &'a str, is_chained: bool) -> Result<(), String> {
        self.check_depth()?;
        let outer_variables = self.variables.len();
        self.skip_spaces();
        if self.at_close() {
            return self.fail(format!("missing value for {word}"));
        }
        let pipe = self.pipe(0)?;
        if pipe.variables.len() > 1 && word != "range" {
            return self.fail(format!("too many declarations in {word}"));
        }
        let body_variables = self.variables.len();
        let (before, defines, then) = (mem::take(&mut self.items), None, None);
        self.frames.push(Frame {
            word,
            pipe,
            defines,
            before,
            then,
            outer_variables,
            body_variables,
            is_chained,
        });
        Ok(())
    }

    fn else_branch(&mut self) -> Result<(), String> {
        let accepts_else = |frame: &&mut Frame<'_>| frame.then.is_none() && frame.defines.is_none();
        let Some(frame) = self.frames.last_mut().filter(accepts_else) else {
            return self.fail("unexpected {{else}}");
        };
        frame.then = Some(mem::take(&mut self.items));
        self.variables.truncate(frame.body_variables);
        let word = frame.word;
        self.skip_spaces();
        let after = self.at;
        if word != "range" && self.word() == word {
            return self.begin(word, true);
        }
        self.at = after;
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        loop {
            let Some(frame) = self.frames.pop() else { return self.fail("unexpected {{end}}") };
            let items = mem::replace(&mut self.items, frame.before);
            if let Some((name, variables)) = frame.defines {
                self.variables = variables;
                if frame.word == "block" {
                    self.items.push(Item::Call(name.clone(), frame.pipe));
                }
                let existing = self.defined.entry(name.clone()).or_default();
                if existing.is_empty() {
                    *existing = items;
                } else if !items.is_empty() {
                    return self.fail(format!("multiple definition of template {name:?}"));
                }
                return Ok(());
            }
            let (then, otherwise) = match frame.then {
                Some(then) => (then, items),
                None => (items, Vec::new()),
            };
            let item = match frame.word {
                "if" => Item::If,
                "with" => Item::With,
                _ => Item::Range,
            };
            self.items.push(item(frame.pipe, then, otherwise));
            self.variables.truncate(frame.outer_variables);
            if !frame.is_chained {
                return Ok(());
            }
        }
    }

    /// Parses a pipeline that is enclosed in `depth` pairs of parentheses.
    fn pipe(&mut self, depth: usize) -> Result<Pipe, String> {
        self.skip_spaces();
        let at = self.at;
        let (variables, declares) = self.declarations()?;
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
        if declares {
            self.variables.extend(variables.iter().cloned());
        }
        Ok(Pipe { variables, declares, commands, at })
    }

    /// Parses `$x :=`, `$i, $x :=` or `$x =`. Returns the names, and whether they are newly
    /// declared.
    fn declarations(&mut self) -> Result<(Vec<String>, bool), String> {
        let start = self.at;
        let mut names = Vec::new();
        while names.len() < 2 && self.eat("$") {
            names.push(self.word().to_owned());
            self.skip_spaces();
            if self.eat(":=") {
                return Ok((names, true));
            }
            if self.eat("=") {
                names.iter().try_for_each(|name| self.check_declared(name))?;
                return Ok((names, false));
            }
            if !self.eat(",") {
                break;
            }
            self.skip_spaces();
        }
        self.at = start;
        Ok((Vec::new(), false))
    }

    fn check_declared(&self, name: &str) -> Result<(), String> {
        if self.variables.iter().any(|existing| existing == name) {
            Ok(())
        } else {
            self.fail(format!("undefined variable \"${name}\""))
        }
    }

    /// Parses a command, which has at least one argument.
    fn command(&mut self, depth: usize) -> Result<Command, String> {
        let (at, mut end, mut args) = (self.at, self.at, Vec::new());
        loop {
            let before = self.at;
            self.skip_spaces();
            let rest = self.rest();
            if self.at_close() || rest.starts_with(['|', ')']) {
                break;
            }
            if !args.is_empty() && before == self.at {
                return self.fail(format!("unexpected {rest:.10?}: a space was expected"));
            }
            args.push(self.arg(depth)?);
            end = self.at;
        }
        if args.is_empty() {
            self.fail("a value was expected")
        } else {
            Ok(Command { args, at, end })
        }
    }

    fn arg(&mut self, depth: usize) -> Result<Arg, String> {
        let at = self.at;
        let rest = self.rest();
        let kind = match rest.chars().next().unwrap_or(' ') {
            '.' if !rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                // Consume a lone `.` here. A `.` that starts a field is consumed below.
                if !rest[1..].starts_with(is_name_start) {
                    self.at += 1;
                    if self.rest().starts_with('.') {
                        return self.fail("unexpected \".\"");
                    }
                }
                ArgKind::Dot
            }
            '$' => {
                self.at += 1;
                let name = self.word();
                self.check_declared(name)?;
                ArgKind::Variable(name.to_owned())
            }
            '"' | '`' => match quoted(rest) {
                Ok((text, length)) => {
                    self.at += length;
                    ArgKind::Constant(Value::Text(text))
                }
                Err(reason) => return self.fail(reason),
            },
            '(' => {
                if depth >= MAX_TEMPLATE_DEPTH {
                    return self
                        .fail(format!("parentheses nest deeper than {MAX_TEMPLATE_DEPTH} levels"));
                }
                self.at += 1;
                let variables = self.variables.len();
                let pipe = self.pipe(depth + 1)?;
                self.variables.truncate(variables);
                if !self.eat(")") {
                    return self.fail("unclosed left parenthesis");
                }
                ArgKind::Pipe(Box::new(pipe))
            }
            '+' | '-' | '.' | '0'..='9' => ArgKind::Constant(self.number()?),
            c if is_name_start(c) => match self.word() {
                "true" => ArgKind::Constant(Value::Bool(true)),
                "false" => ArgKind::Constant(Value::Bool(false)),
                "nil" => ArgKind::Constant(Value::Nil),
                word => match functions::find(word) {
                    Ok(function) => ArgKind::Function(function),
                    Err(reason) => return self.fail(reason),
                },
            },
            c => return self.fail(format!("unexpected {c:?} in an action")),
        };
        let mut fields = Vec::new();
        let mut report_at = at;
        while self.rest().strip_prefix('.').is_some_and(|after| after.starts_with(is_name_start)) {
            if self.at > at && report_at == at {
                report_at = self.at;
            }
            self.at += 1;
            fields.push(self.word().to_owned());
        }
        if matches!(kind, ArgKind::Constant(_)) && !fields.is_empty() {
            return self.fail("a constant has no fields");
        }
        Ok(Arg { kind, fields, at, end: self.at, report_at })
    }

    /// Parses a Go number literal.
    fn number(&mut self) -> Result<Value, String> {
        let rest = self.rest();
        let (sign, digits) = rest.split_at(usize::from(rest.starts_with(['+', '-'])));
        let is_hex = digits.starts_with("0x") || digits.starts_with("0X");
        let mut last = ' ';
        let end = digits.find(|c: char| {
            let is_sign = matches!(c, '+' | '-') && matches!(last, 'e' | 'E') && !is_hex;
            last = c;
            !(is_sign || c.is_ascii_alphanumeric() || matches!(c, '.' | '_'))
        });
        let digits = &digits[..end.unwrap_or(digits.len())];
        self.at += sign.len() + digits.len();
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
