//! The syntax tree of a template.

use super::functions::Function;
use super::value::Value;

/// A part of a template.
#[derive(Clone, Debug)]
pub(crate) enum Item {
    Text(String),
    /// A pipeline's value, printed unless it is assigned.
    Print(Pipe),
    /// The condition, the body and the `else` branch. `With` and `Range` have the same fields.
    If(Pipe, Vec<Item>, Vec<Item>),
    With(Pipe, Vec<Item>, Vec<Item>),
    Range(Pipe, Vec<Item>, Vec<Item>),
    /// A call of a named template, with an optional pipeline for its `.`.
    Call(String, Pipe),
    Break,
    Continue,
}

/// A possibly empty pipeline. Each command receives the result of the previous one, and the final
/// result is assigned to `variables`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pipe {
    /// Names without `$`.
    pub(crate) variables: Vec<String>,
    /// Whether the variables are declared rather than assigned.
    pub(crate) declares: bool,
    pub(crate) commands: Vec<Command>,
    /// The byte offset in the template, for errors.
    pub(crate) at: usize,
}

/// One stage of a pipeline: a value, or a function or method followed by its arguments.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) args: Vec<Arg>,
    /// The byte offset in the template, for errors.
    pub(crate) at: usize,
    pub(crate) end: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Arg {
    pub(crate) kind: ArgKind,
    /// Field accesses, as in `.x.y`.
    pub(crate) fields: Vec<String>,
    pub(crate) at: usize,
    pub(crate) end: usize,
    /// The byte offset that Go reports in errors: that of `.y` in `$x.y` or `.x.y`, or `at` if the
    /// argument has only one part.
    pub(crate) report_at: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum ArgKind {
    /// `.`, possibly followed by fields.
    Dot,
    /// A literal, which takes no argument from a pipeline and has no fields.
    Constant(Value),
    Variable(String),
    Function(Function),
    Pipe(Box<Pipe>),
}
