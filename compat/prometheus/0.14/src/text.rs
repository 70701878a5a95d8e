//! The protobuf text format, which the `Display` implementations of the messages write.

use crate::runtime::{Child, List, TypeField};
use std::fmt::{self, Write as _};

/// Writes the fields of a message on a single line, or one per line with `{:#}`.
pub(crate) struct Printer<'a, 'f> {
    out: &'a mut fmt::Formatter<'f>,
    /// The number of messages that enclose the current one.
    depth: usize,
    /// Whether no field of the current message has been written yet.
    is_first: bool,
}

/// A protobuf message that can be printed in the text format.
pub(crate) trait Message {
    fn print_fields(&self, printer: &mut Printer<'_, '_>) -> fmt::Result;
}

/// A field, which prints nothing if it is unset or empty.
pub(crate) trait Field {
    fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result;
}

pub(crate) fn display(message: &impl Message, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    message.print_fields(&mut Printer { out, depth: 0, is_first: true })
}

impl Printer<'_, '_> {
    fn indent(&mut self) -> fmt::Result {
        let width = if self.out.alternate() { 2 * self.depth } else { 0 };
        write!(self.out, "{:width$}", "")
    }

    fn end_line(&mut self) -> fmt::Result {
        if self.out.alternate() { self.out.write_char('\n') } else { Ok(()) }
    }

    fn write_name(&mut self, name: &str) -> fmt::Result {
        if !std::mem::take(&mut self.is_first) && !self.out.alternate() {
            self.out.write_char(' ')?;
        }
        self.indent()?;
        // The field `type` is `type_` in Rust.
        self.out.write_str(name.trim_end_matches('_'))
    }

    fn write_scalar(&mut self, name: &str, value: impl fmt::Display) -> fmt::Result {
        self.write_name(name)?;
        write!(self.out, ": {value}")?;
        self.end_line()
    }

    fn write_message(&mut self, name: &str, message: &impl Message) -> fmt::Result {
        self.write_name(name)?;
        self.out.write_str(" {")?;
        self.end_line()?;
        message.print_fields(&mut Printer {
            out: self.out,
            depth: self.depth + 1,
            is_first: true,
        })?;
        self.indent()?;
        self.out.write_char('}')?;
        self.end_line()
    }
}

macro_rules! impl_field_for_numbers {
    ($($number:ty)*) => { $(
        impl Field for Option<$number> {
            fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result {
                self.map_or(Ok(()), |value| printer.write_scalar(name, value))
            }
        }
    )* };
}
impl_field_for_numbers!(f64 i64 u64);

impl Field for Option<String> {
    fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result {
        let Some(text) = self else { return Ok(()) };
        let mut escaped = String::new();
        // Bytes that are not printable ASCII are written in octal, except for `\t`, `\n` and `\r`.
        for byte in text.bytes() {
            match byte {
                b'\t' | b'\n' | b'\r' | b' '..=b'~' => write!(escaped, "{}", byte.escape_ascii())?,
                _ => write!(escaped, "\\{byte:03o}")?,
            }
        }
        printer.write_scalar(name, format_args!("\"{escaped}\""))
    }
}

impl Field for Option<TypeField> {
    fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result {
        match self.map(|field| field.enum_value()) {
            Some(Ok(variant)) => printer.write_scalar(name, format_args!("{variant:?}")),
            Some(Err(number)) => printer.write_scalar(name, number),
            None => Ok(()),
        }
    }
}

impl<T: Message> Field for Child<T> {
    fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result {
        self.0.as_deref().map_or(Ok(()), |message| printer.write_message(name, message))
    }
}

impl<T: Message> Field for List<T> {
    fn print(&self, name: &str, printer: &mut Printer<'_, '_>) -> fmt::Result {
        self.iter().try_for_each(|message| printer.write_message(name, message))
    }
}
