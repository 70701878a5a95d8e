//! Evaluates a template's syntax tree.

use super::functions::Function;
use super::tree::{Arg, ArgKind, Command, Item, Pipeline};
use super::value::{Value, check_input_size};
use super::{Template, TemplateInputs, functions, time};
use crate::rules::limits::{MAX_TEMPLATE_BYTES, MAX_TEMPLATE_LEVELS, MAX_TEMPLATE_STEPS};
use std::mem;
use tachometer_query::literal::unquote;

/// The text that Prometheus puts before each template. Its length is added to the column of an
/// error in the first line, so that the column matches the one that Prometheus reports.
const PREFIX: &str = "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}{{$externalURL := .ExternalURL}}{{$value := .Value}}";

/// The maximum total size of the values that one expansion creates or copies.
const MAX_VALUE_BYTES: usize = 64 << 20;

/// The control flow after a list of items.
enum Flow {
    Next,
    Break,
    Continue,
}

/// An error and its position.
pub(crate) struct ExecError {
    /// The byte offset for the reported line and column.
    offset: usize,
    /// `start..end` is the byte range of the template text that the error quotes.
    start: usize,
    end: usize,
    reason: String,
    /// The name of the defined template in which the error occurred, if any.
    defined_template: Option<String>,
    /// Whether the error concerns a call of another template. The position is then that of the
    /// called template's name.
    is_call: bool,
}

impl ExecError {
    /// Creates an error that is reported at the start of its span.
    fn new(start: usize, end: usize, reason: String) -> ExecError {
        ExecError { offset: start, start, end, reason, defined_template: None, is_call: false }
    }

    /// Creates an error at an argument or, for a parenthesized pipeline, at its last argument.
    fn at_arg(arg: &Arg, reason: String) -> ExecError {
        if let ArgKind::Pipeline(pipe) = &arg.kind
            && let Some(last) = pipe.commands.last().and_then(|command| command.args.last())
        {
            return ExecError::at_arg(last, reason);
        }
        ExecError { offset: arg.error_offset, ..ExecError::new(arg.start, arg.end, reason) }
    }
}

/// The state of one expansion of a template. The `dot` parameter of its methods is the current
/// value of `.`.
struct Expansion<'a> {
    template: &'a Template,
    inputs: &'a TemplateInputs<'a>,
    /// The current nesting depth of actions.
    depth: usize,
    /// The variables in scope, innermost last. Names omit the `$`, so the empty name is `$` itself.
    variables: Vec<(String, Value)>,
    out: String,
    /// The work done so far, which is limited to [`MAX_TEMPLATE_STEPS`].
    steps: usize,
    /// What is left of [`MAX_VALUE_BYTES`].
    available_bytes: usize,
}

/// Expands a template. Errors are worded as in Prometheus.
pub(crate) fn run(template: &Template, inputs: &TemplateInputs<'_>) -> Result<String, String> {
    let variables = [
        ("", Value::Root),
        ("labels", Value::Map(inputs.labels.clone())),
        ("externalLabels", Value::Map(inputs.external_labels.clone())),
        ("externalURL", Value::Text(inputs.external_url.to_owned())),
        ("value", Value::from(inputs.value)),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value)).to_vec();
    let mut run = Expansion {
        template,
        inputs,
        depth: 0,
        variables,
        out: String::new(),
        steps: 0,
        available_bytes: MAX_VALUE_BYTES,
    };
    match run.run_nested(&template.items, &Value::Root) {
        Ok(_) => Ok(run.out),
        Err(ExecError { offset, start, end, reason, defined_template, is_call }) => {
            let before = template.text.get(..offset).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            let column = match before.rfind('\n') {
                Some(newline) => offset - newline - 1,
                None => offset + PREFIX.len(),
            };
            let name = inputs.name;
            let node = template.text.get(start..end).unwrap_or_default();
            let node = if is_call { format!("{{{{template {node}}}}}") } else { node.to_owned() };
            let template_name = defined_template.as_deref().unwrap_or(name);
            Err(format!(
                "error executing template {name}: template: {name}:{line}:{column}: executing {template_name:?} at <{node}>: {reason}"
            ))
        }
    }
}

impl Expansion<'_> {
    /// Counts one step of work for the text in `start..end`, and fails if there are too many.
    fn count_step(&mut self, start: usize, end: usize) -> Result<(), ExecError> {
        self.steps += 1;
        if self.steps > MAX_TEMPLATE_STEPS {
            let reason = format!("the template takes more than {MAX_TEMPLATE_STEPS} steps");
            return Err(ExecError::new(start, end, reason));
        }
        Ok(())
    }

    /// Counts the memory of `value`, and fails if there is too much. A new list also counts with
    /// its items, which its copies share.
    fn count_bytes(&mut self, value: Value, is_new: bool) -> Result<Value, String> {
        let available_bytes = match &value {
            Value::List(_) if is_new => value.subtract_size(self.available_bytes),
            _ => self.available_bytes.checked_sub(value.copied_bytes()),
        };
        self.available_bytes = available_bytes.ok_or_else(|| {
            format!("the template's values need more than {MAX_VALUE_BYTES} bytes")
        })?;
        Ok(value)
    }

    /// Appends `text` to the output. If the output becomes too long, the error is reported at the
    /// byte offset `start` of the template.
    fn print(&mut self, text: &str, start: usize) -> Result<Flow, ExecError> {
        if self.out.len() + text.len() > MAX_TEMPLATE_BYTES {
            let reason = format!("the output is longer than {MAX_TEMPLATE_BYTES} bytes");
            return Err(ExecError::new(start, start, reason));
        }
        self.out.push_str(text);
        Ok(Flow::Next)
    }

    /// Runs `items` one nesting level deeper.
    fn run_nested(&mut self, items: &[Item], dot: &Value) -> Result<Flow, ExecError> {
        self.depth += 1;
        let flow = self.run_items(items, dot);
        self.depth -= 1;
        flow
    }

    fn run_items(&mut self, items: &[Item], dot: &Value) -> Result<Flow, ExecError> {
        for item in items {
            let outer_variable_count = self.variables.len();
            let flow = match item {
                Item::Text(text) => self.print(text, 0)?,
                Item::Print(pipe) => {
                    let value = self.pipe(pipe, dot)?;
                    if pipe.variables.is_empty() {
                        check_input_size(std::slice::from_ref(&value))
                            .map_err(|reason| ExecError::new(pipe.start, pipe.start, reason))?;
                        let text =
                            if value == Value::Nil { "<no value>" } else { &value.to_text() };
                        self.print(text, pipe.start)?;
                    }
                    // Variables that the pipeline declares stay in scope.
                    continue;
                }
                Item::If(pipe, then, otherwise) | Item::With(pipe, then, otherwise) => {
                    let value = self.pipe(pipe, dot)?;
                    let inner = if matches!(item, Item::With(..)) { &value } else { dot };
                    if value.is_true() {
                        self.run_nested(then, inner)?
                    } else {
                        self.run_nested(otherwise, dot)?
                    }
                }
                Item::Range(pipe, body, otherwise) => self.range(pipe, body, otherwise, dot)?,
                Item::Call(name, pipe) => {
                    self.call(name, pipe, dot)?;
                    continue;
                }
                Item::Break => Flow::Break,
                Item::Continue => Flow::Continue,
            };
            self.variables.truncate(outer_variable_count);
            if !matches!(flow, Flow::Next) {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    /// Expands another template. It sees only the value of `pipe`, as `.`, and none of the caller's
    /// variables.
    fn call(&mut self, name: &str, pipe: &Pipeline, dot: &Value) -> Result<(), ExecError> {
        let template = self.template;
        let name_end = || {
            let rest = template.text.get(pipe.start..).unwrap_or_default();
            pipe.start + unquote(rest).map_or(0, |(_, length)| length)
        };
        let end = pipe.commands.last().map_or_else(name_end, |command| command.end);
        let fail =
            |reason| Err(ExecError { is_call: true, ..ExecError::new(pipe.start, end, reason) });
        let Some(items) = template.definitions.get(name) else {
            return fail(format!("template {name:?} not defined"));
        };
        if self.depth >= MAX_TEMPLATE_LEVELS {
            return fail(format!("exceeded maximum template depth ({MAX_TEMPLATE_LEVELS})"));
        }

        // Every call must cost at least one step. Each command of the pipeline counts as a step, so
        // only a call without commands is counted here.
        if pipe.commands.is_empty() {
            self.count_step(pipe.start, end)
                .map_err(|error| ExecError { is_call: true, ..error })?;
        }
        let dot = self.pipe(pipe, dot)?;
        let outer = mem::replace(&mut self.variables, vec![(String::new(), dot.clone())]);
        let result = self.run_nested(items, &dot);
        self.variables = outer;
        // An error names the innermost template, so keep any name that a nested call has set.
        let Err(mut error) = result else { return Ok(()) };
        error.defined_template.get_or_insert_with(|| name.to_owned());
        Err(error)
    }

    fn range(
        &mut self,
        pipe: &Pipeline,
        body: &[Item],
        otherwise: &[Item],
        dot: &Value,
    ) -> Result<Flow, ExecError> {
        let end = pipe.commands.last().map_or(pipe.start, |command| command.end);
        let fail = |reason| Err(ExecError::new(pipe.start, end, reason));
        let value = self.run_commands(pipe, dot)?;
        let text = |text: &str| Value::Text(text.to_owned());
        let pairs: Box<dyn Iterator<Item = (Value, Value)>> = match &value {
            Value::List(items) => Box::new((0..).map(Value::Int).zip(items.iter().cloned())),
            Value::Map(labels) => {
                Box::new(labels.iter().map(|(name, value)| (text(name), text(value))))
            }
            Value::Args(args) => {
                Box::new(args.iter().map(|(name, value)| (text(name), value.clone())))
            }
            Value::Int(count) if pipe.variables.len() < 2 => {
                Box::new((0..*count).map(|number| (Value::Nil, Value::Int(number))))
            }
            Value::Nil => Box::new(std::iter::empty()),
            Value::Int(count) => {
                return fail(format!("can't use {count} to iterate over more than one variable"));
            }
            other => return fail(format!("range can't iterate over {}", other.to_text())),
        };

        let mut pairs = pairs.peekable();
        if pairs.peek().is_none() {
            return self.run_nested(otherwise, dot);
        }
        let outer_variable_count = self.variables.len();
        for (key, item) in pairs {
            self.count_step(pipe.start, pipe.start)?;
            // The last variable gets the item, and a preceding one gets the key.
            for (name, value) in pipe.variables.iter().rev().zip([item.clone(), key]) {
                self.set_variable(name, value, pipe.is_declaration);
            }
            let flow = self.run_nested(body, &item)?;
            self.variables.truncate(outer_variable_count);
            if matches!(flow, Flow::Break) {
                break;
            }
        }
        Ok(Flow::Next)
    }

    /// Declares a new variable if `is_declaration` is set, and otherwise assigns to the innermost
    /// variable named `name`.
    fn set_variable(&mut self, name: &str, value: Value, is_declaration: bool) {
        match self.variables.iter_mut().rev().find(|(existing, _)| existing == name) {
            Some((_, existing)) if !is_declaration => *existing = value,
            _ => self.variables.push((name.to_owned(), value)),
        }
    }

    /// Evaluates a pipeline, and assigns its value to the pipeline's variables.
    fn pipe(&mut self, pipe: &Pipeline, dot: &Value) -> Result<Value, ExecError> {
        let value = self.run_commands(pipe, dot)?;
        for name in &pipe.variables {
            self.set_variable(name, value.clone(), pipe.is_declaration);
        }
        Ok(value)
    }

    /// Evaluates a pipeline without assigning to its variables.
    fn run_commands(&mut self, pipe: &Pipeline, dot: &Value) -> Result<Value, ExecError> {
        let mut piped = None;
        for command in &pipe.commands {
            piped = Some(self.command(command, piped, dot)?);
        }
        Ok(piped.unwrap_or(Value::Nil))
    }

    /// Evaluates one command of a pipeline. `piped` is the result of the previous command, which
    /// becomes the final argument.
    fn command(
        &mut self,
        command: &Command,
        piped: Option<Value>,
        dot: &Value,
    ) -> Result<Value, ExecError> {
        self.count_step(command.start, command.end)?;
        let Some((first, rest)) = command.args.split_first() else { return Ok(Value::Nil) };
        let fail = |reason| Err(ExecError::at_arg(first, reason));
        let function = match &first.kind {
            ArgKind::Function(function) => function,
            _ if !rest.is_empty() || piped.is_some() => {
                return self.method(first, rest, piped, dot);
            }
            ArgKind::Constant(Value::Nil) => return fail("nil is not a command".to_owned()),
            _ => return self.arg(first, dot),
        };

        // `and` stops at the first false argument, and `or` at the first true one.
        let short_circuit_on = match function.name.as_str() {
            "and" => Some(false),
            "or" => Some(true),
            _ => None,
        };
        let mut args = Vec::with_capacity(rest.len() + 1);
        for arg in rest {
            let value = self.arg(arg, dot)?;
            if short_circuit_on == Some(value.is_true()) {
                return Ok(value);
            }
            args.push(value);
        }
        args.extend(piped);

        let Function { min_args, max_args, .. } = *function;
        if args.len() < min_args || args.len() > max_args {
            let at_least = if min_args == max_args { "" } else { "at least " };
            let name = &function.name;
            let got = args.len();
            return fail(format!(
                "wrong number of args for {name}: want {at_least}{min_args} got {got}"
            ));
        }
        let value = functions::call(&function.name, &args, self.inputs);
        let is_new = matches!(function.name.as_str(), "query" | "slice" | "sortByLabel");
        let value = value.and_then(|value| self.count_bytes(value, is_new));
        let value = value.and_then(|value| {
            first.fields.iter().try_fold(value, |value, name| self.field(&value, name))
        });
        value.map_err(|reason| ExecError::new(command.start, command.end, reason))
    }

    /// Calls the last field of `first` as a method, with the arguments `rest` followed by `piped`.
    fn method(
        &mut self,
        first: &Arg,
        rest: &[Arg],
        piped: Option<Value>,
        dot: &Value,
    ) -> Result<Value, ExecError> {
        let fail = |reason| Err(ExecError::at_arg(first, reason));
        let Some((name, fields)) = first.fields.split_last() else {
            return fail("can't give argument to non-function".to_owned());
        };
        let receiver = self.arg(&Arg { fields: fields.to_vec(), ..first.clone() }, dot)?;
        let mut args = rest.iter().map(|arg| self.arg(arg, dot)).collect::<Result<Vec<_>, _>>()?;
        args.extend(piped);
        check_input_size(&args).map_err(|reason| ExecError::at_arg(first, reason))?;
        match time::call_method(&receiver, name, &args) {
            Some(Ok(value)) => self.count_bytes(value, true).or_else(fail),
            Some(Err(reason)) if reason.starts_with("wrong number") => fail(reason),
            Some(Err(reason)) => Err(ExecError::at_arg(rest.last().unwrap_or(first), reason)),
            None => fail(format!("{name} has arguments but cannot be invoked as function")),
        }
    }

    fn arg(&mut self, arg: &Arg, dot: &Value) -> Result<Value, ExecError> {
        self.count_step(arg.start, arg.end)?;
        let value = match &arg.kind {
            ArgKind::Dot => dot.clone(),
            ArgKind::Constant(value) => value.clone(),
            ArgKind::Variable(name) => {
                let found = self.variables.iter().rev().find(|(existing, _)| existing == name);
                found.map_or(Value::Nil, |(_, value)| value.clone())
            }
            ArgKind::Function(_) => {
                let args = vec![Arg { fields: Vec::new(), ..arg.clone() }];
                self.command(&Command { args, start: arg.start, end: arg.end }, None, dot)?
            }
            ArgKind::Pipeline(pipe) => {
                let outer_variable_count = self.variables.len();
                let value = self.pipe(pipe, dot);
                self.variables.truncate(outer_variable_count);
                value?
            }
        };
        let value = arg.fields.iter().try_fold(value, |value, name| self.field(&value, name));
        let value = value.and_then(|value| self.count_bytes(value, false));
        value.map_err(|reason| ExecError::at_arg(arg, reason))
    }

    fn field(&self, value: &Value, name: &str) -> Result<Value, String> {
        let inputs = self.inputs;
        Ok(match (value, name) {
            (Value::Root, "Labels") => Value::Map(inputs.labels.clone()),
            (Value::Root, "ExternalLabels") => Value::Map(inputs.external_labels.clone()),
            (Value::Root, "ExternalURL") => Value::Text(inputs.external_url.to_owned()),
            (Value::Root, "Value") => Value::from(inputs.value),
            (Value::Sample(labels, _), "Labels") => Value::Map(labels.clone()),
            (Value::Sample(_, value), "Value") => Value::from(value),
            (Value::Histogram(histogram), "Count") => Value::Float(histogram.count()),
            (Value::Histogram(histogram), "Sum") => Value::Float(histogram.sum()),
            (Value::Map(labels), name) => functions::label(labels, name),
            (Value::Args(args), name) => args.get(name).cloned().unwrap_or(Value::Nil),
            (Value::Nil, name) => return Err(format!("nil data; no entry for key \"{name}\"")),
            (Value::Root, name) => {
                return Err(format!(
                    "can't evaluate field {name} in type struct {{ Labels map[string]string; \
                     ExternalLabels map[string]string; ExternalURL string; Value interface {{}} }}"
                ));
            }
            (other, name) => time::call_method(other, name, &[]).ok_or_else(|| {
                format!("can't evaluate field {name} in type {}", other.type_name())
            })??,
        })
    }
}
