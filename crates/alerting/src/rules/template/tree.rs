//! The syntax tree of a template.

use super::functions::Function;
use super::value::Value;

/// A part of a template.
#[derive(Clone, Debug)]
pub(crate) enum Item {
    Text(String),
    /// `{{ pipeline }}`, which prints the pipeline's value unless it is assigned to a variable.
    Print(Pipeline),
    /// The condition, the body and the `else` branch. `With` and `Range` have the same fields.
    If(Pipeline, Vec<Item>, Vec<Item>),
    With(Pipeline, Vec<Item>, Vec<Item>),
    Range(Pipeline, Vec<Item>, Vec<Item>),
    /// `{{ template "name" pipeline }}`. The pipeline may be empty. Its value becomes `.` in the
    /// called template.
    Call(String, Pipeline),
    Break,
    Continue,
}

/// A possibly empty pipeline. Each command receives the result of the previous one, and the final
/// result is assigned to `variables`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pipeline {
    /// The names of the variables, without `$`.
    pub(crate) variables: Vec<String>,
    /// Whether the variables are declared (`:=`) rather than assigned (`=`).
    pub(crate) is_declaration: bool,
    pub(crate) commands: Vec<Command>,
    /// The byte offset in the template at which the pipeline starts, for errors.
    pub(crate) start: usize,
}

/// One stage of a pipeline: a value, or a function or method followed by its arguments.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) args: Vec<Arg>,
    /// `start..end` is the command's byte range in the template, for errors.
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// An operand of a command, or the function that the command calls.
#[derive(Clone, Debug)]
pub(crate) struct Arg {
    pub(crate) kind: ArgKind,
    /// Field accesses, as in `.x.y`.
    pub(crate) fields: Vec<String>,
    /// `start..end` is the argument's byte range in the template, for errors.
    pub(crate) start: usize,
    pub(crate) end: usize,
    /// The byte offset that Go reports in errors. This is the offset of the argument's second part,
    /// such as `.y` in `$x.y` or `.x.y`, or `start` if there is only one part.
    pub(crate) error_offset: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum ArgKind {
    /// `.`, possibly followed by fields.
    Dot,
    /// A literal, which takes no argument from a pipeline and has no fields.
    Constant(Value),
    Variable(String),
    Function(Function),
    Pipeline(Box<Pipeline>),
}
