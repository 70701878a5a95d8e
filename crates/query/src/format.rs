//! Formats expressions as the Prometheus API does.

use super::ast::{Aggregate, At, Binary, Grouping, ManySide, Node, Selector, TimeModifiers};
use super::matcher::Matcher;
use super::{duration, is_label_name, number::number_text};
use std::fmt::{Display, Formatter, Result};

impl Display for Node {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Node::Number(number) => f.write_str(&number_text(*number)),
            Node::Text(text) => f.write_str(&quoted(text)),
            Node::Selector(selector) => {
                write!(f, "{selector}{}{}", selector.time_modifiers, boundary_modifier(selector))
            }
            Node::Matrix(selector, range_ms) => {
                let range = format_duration(*range_ms);
                write!(
                    f,
                    "{selector}[{range}]{}{}",
                    selector.time_modifiers,
                    boundary_modifier(selector)
                )
            }
            Node::Subquery(subquery) => {
                let step = subquery.step_ms.map(format_duration).unwrap_or_default();
                let range = format_duration(subquery.range_ms);
                write!(f, "{}[{range}:{step}]{}", subquery.inner, subquery.time_modifiers)
            }
            Node::Paren(inner) => write!(f, "({inner})"),
            Node::Negate(inner) => write!(f, "-{inner}"),
            Node::Binary(expr) => write!(f, "{} {} {}", expr.lhs, expr.operator(), expr.rhs),
            Node::Aggregate(expr) => match &expr.param {
                Some(param) => write!(f, "{}({param}, {})", expr.head(), expr.inner),
                None => write!(f, "{}({})", expr.head(), expr.inner),
            },
            Node::Call(name, _, args) => {
                let args: Vec<_> = args.iter().map(Node::to_string).collect();
                write!(f, "{name}({})", args.join(", "))
            }
        }
    }
}

impl Display for Selector {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if self.is_named {
            f.write_str(self.matchers[0].value())?;
        }
        if self.matchers.len() == usize::from(self.is_named) && self.or_matchers.is_empty() {
            return Ok(());
        }
        let text = |matcher: &Matcher| {
            let (name, value) = (format_label(matcher.name()), quoted(matcher.value()));
            format!("{name}{}{value}", matcher.op().as_str())
        };
        let alternatives = self.alternatives().map(|matchers| {
            let mut matchers: Vec<_> =
                matchers[usize::from(self.is_named)..].iter().map(text).collect();
            matchers.sort();
            matchers.join(",")
        });
        write!(f, "{{{}}}", alternatives.collect::<Vec<_>>().join(" or "))
    }
}

/// Formats the `anchored` or `smoothed` modifier with a leading space, if the selector has one.
fn boundary_modifier(selector: &Selector) -> String {
    match selector.boundary.name() {
        "" => String::new(),
        name => format!(" {name}"),
    }
}

impl Display for TimeModifiers {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self.at {
            Some(At::Start) => f.write_str(" @ start()")?,
            Some(At::End) => f.write_str(" @ end()")?,
            Some(At::Time(time_ms)) => write!(f, " @ {:.3}", time_ms as f64 / 1000.0)?,
            None => {}
        }
        match self.offset_ms {
            0 => Ok(()),
            offset if offset < 0 => write!(f, " offset -{}", format_duration(-offset)),
            offset => write!(f, " offset {}", format_duration(offset)),
        }
    }
}

impl Binary {
    /// Formats the operator with its modifiers.
    fn operator(&self) -> String {
        let mut text = self.op.name().to_owned();
        text += if self.return_bool { " bool" } else { "" };
        // `group_left` and `group_right` are only valid after `on` or `ignoring`.
        let is_one_to_one = self.matching.side == ManySide::None;
        text += &match &self.matching.labels {
            Grouping::Only(names) => format!(" on ({})", format_labels(names)),
            Grouping::Without(names) if names.is_empty() && is_one_to_one => String::new(),
            Grouping::Without(names) => format!(" ignoring ({})", format_labels(names)),
        };
        let include = || format_labels(&self.matching.include);
        text += &match self.matching.side {
            ManySide::None => String::new(),
            ManySide::Left => format!(" group_left ({})", include()),
            ManySide::Right => format!(" group_right ({})", include()),
        };
        let fill = |side: &str, value: Option<f64>| {
            value.map_or(String::new(), |value| format!(" fill{side} ({})", number_text(value)))
        };
        text + &match self.matching.fill {
            [Some(left), Some(right)] if left == right => fill("", Some(left)),
            [left, right] => fill("_left", left) + &fill("_right", right),
        }
    }
}

impl Aggregate {
    /// Formats the operator and its grouping clause, which precede the arguments.
    fn head(&self) -> String {
        let name = self.op.name();
        match &self.grouping {
            Grouping::Only(names) if names.is_empty() => name.to_owned(),
            Grouping::Only(names) => format!("{name} by ({}) ", format_labels(names)),
            Grouping::Without(names) => format!("{name} without ({}) ", format_labels(names)),
        }
    }
}

/// Expressions longer than this many characters are split over several lines.
const MAX_LINE_WIDTH: usize = 100;

impl Node {
    /// Formats the expression as the Prometheus API does, splitting long expressions over several
    /// lines.
    pub fn pretty(&self) -> String {
        self.pretty_at(0)
    }

    /// Like [`Node::pretty`], but indented by `level` levels of two spaces.
    fn pretty_at(&self, level: usize) -> String {
        let text = self.to_string();
        let indent = "  ".repeat(level);
        if text.chars().count() <= MAX_LINE_WIDTH {
            return indent + &text;
        }
        let indented_call = |head: &str, parts: &mut dyn Iterator<Item = &Node>| {
            let parts: Vec<_> = parts.map(|part| part.pretty_at(level + 1)).collect();
            format!("{indent}{head}(\n{}\n{indent})", parts.join(",\n"))
        };
        match self {
            Node::Paren(inner) => indented_call("", &mut std::iter::once(&**inner)),
            Node::Negate(inner) => format!("{indent}-{}", inner.pretty_at(level).trim_start()),
            Node::Call(name, _, parts) => indented_call(name, &mut parts.iter()),
            Node::Aggregate(expr) => {
                indented_call(&expr.head(), &mut expr.param.iter().chain([&expr.inner]))
            }
            Node::Binary(expr) => {
                let [lhs, rhs] = [&expr.lhs, &expr.rhs].map(|side| side.pretty_at(level + 1));
                format!("{lhs}\n{indent}{}\n{rhs}", expr.operator())
            }
            Node::Subquery(expr) => {
                // Format the inner expression, and copy what follows it, such as `[1h:1m]`.
                let inner_len = expr.inner.to_string().len();
                expr.inner.pretty_at(level) + text.get(inner_len..).unwrap_or_default()
            }
            _ => indent + &text,
        }
    }
}

fn format_duration(millis: i64) -> String {
    duration::canonical(millis.unsigned_abs())
}

fn format_labels(names: &[String]) -> String {
    names.iter().map(|name| format_label(name)).collect::<Vec<_>>().join(", ")
}

fn format_label(name: &str) -> String {
    if is_label_name(name) { name.to_owned() } else { quoted(name) }
}

/// Formats `text` as a PromQL string literal in double quotes.
fn quoted(text: &str) -> String {
    let mut out = text.replace('\\', "\\\\").replace('"', "\\\"");
    for (character, escape) in [('\n', "\\n"), ('\r', "\\r"), ('\t', "\\t")] {
        out = out.replace(character, escape);
    }
    format!("\"{out}\"")
}
