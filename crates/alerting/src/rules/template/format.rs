//! Go's `printf`.

use super::value::Value;
use tachometer_query::number::{general, with_exponent};

/// Larger widths and precisions are clamped to this value. Go allows up to a million.
const MAX_WIDTH: usize = 1_000;

/// The flags, width and precision of a verb, which is Go's term for a placeholder such as `%+8.2f`.
struct Verb<'a> {
    /// Any of `-+0 #`.
    flags: &'a str,
    width: usize,
    precision: Option<usize>,
}

/// Go's `fmt.Sprintf`.
pub(crate) fn printf(format: &str, args: &[Value]) -> String {
    let mut out = String::new();
    let mut rest = format;
    let mut args = args.iter();
    while let Some((before, after)) = rest.split_once('%') {
        out += before;
        rest = after.trim_start_matches(['-', '+', '0', ' ', '#']);
        let flags = &after[..after.len() - rest.len()];
        let mut verb = Verb { flags, width: take_number(&mut rest).unwrap_or(0), precision: None };
        if let Some(after) = rest.strip_prefix('.') {
            rest = after;
            verb.precision = Some(take_number(&mut rest).unwrap_or(0));
        }
        let Some(letter) = rest.chars().next() else {
            out += "%!(NOVERB)";
            break;
        };
        rest = &rest[letter.len_utf8()..];
        out += &match letter {
            '%' => "%".to_owned(),
            _ => match args.next() {
                Some(arg) => format_arg(letter, &verb, arg),
                None => format!("%!{letter}(MISSING)"),
            },
        };
    }
    out += rest;
    let extra: Vec<_> = args.map(|arg| format!("{}={}", arg.type_name(), arg.to_text())).collect();
    if !extra.is_empty() {
        out += &format!("%!(EXTRA {})", extra.join(", "));
    }
    out
}

/// Consumes a width or precision from the start of `rest`.
fn take_number(rest: &mut &str) -> Option<usize> {
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    let number = rest[..digits].parse::<usize>().ok();
    *rest = &rest[digits..];
    number.map(|number| number.min(MAX_WIDTH))
}

fn format_arg(letter: char, verb: &Verb<'_>, arg: &Value) -> String {
    let is_alternate = verb.flags.contains('#');
    let text = match (letter, arg) {
        ('v' | 'g' | 'f' | 'F' | 'e', Value::Float(value)) => format_float(letter, verb, *value),
        ('E' | 'G', Value::Float(value)) => {
            format_float(letter.to_ascii_lowercase(), verb, *value).replace('e', "E")
        }
        ('v' | 'd' | 'x' | 'X' | 'o' | 'b', Value::Int(value))
        | ('d', Value::MonthOrWeekday(value, _)) => {
            return format_integer(letter, verb, *value);
        }
        ('v', Value::Text(text)) if is_alternate => format!("{:?}", truncate(text, verb.precision)),
        ('v' | 's', Value::Text(text)) => truncate(text, verb.precision),
        ('v', other) => other.to_text(),
        ('s', Value::Map(_) | Value::List(_) | Value::Histogram(_)) => arg.to_text(),
        ('s', Value::Time(_) | Value::MonthOrWeekday(..)) => arg.to_text(),
        ('s', Value::Duration(_) | Value::DurationPointer(_)) => arg.to_text(),
        ('q', Value::Text(text)) => match truncate(text, verb.precision) {
            text if is_alternate && text.chars().all(is_valid_in_backticks) => format!("`{text}`"),
            text => format!("{text:?}"),
        },
        ('t', Value::Bool(value)) => value.to_string(),
        ('T', other) => other.type_name().to_owned(),
        ('c', Value::Int(value)) => {
            u32::try_from(*value).ok().and_then(char::from_u32).unwrap_or('\u{fffd}').to_string()
        }
        ('x', Value::Text(text)) => {
            let digits: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
            if is_alternate && !digits.is_empty() { format!("0x{digits}") } else { digits }
        }
        (_, Value::Nil) => format!("%!{letter}(<nil>)"),
        _ => format!("%!{letter}({}={})", arg.type_name(), arg.to_text()),
    };
    padded(text, verb, matches!(arg, Value::Float(_) | Value::Int(_)))
}

/// The first `precision` characters.
fn truncate(text: &str, precision: Option<usize>) -> String {
    text.chars().take(precision.unwrap_or(usize::MAX)).collect()
}

/// Prefixes a number that has no sign with `+` or a space, if the verb has that flag.
fn apply_sign_flag(verb: &Verb<'_>, text: String) -> String {
    let sign = ["+", " "].into_iter().find(|sign| verb.flags.contains(sign));
    match sign {
        Some(sign) if !text.starts_with(['-', '+']) => sign.to_owned() + &text,
        _ => text,
    }
}

fn is_valid_in_backticks(c: char) -> bool {
    c == '\t' || !(c.is_ascii_control() || c == '`' || c == '\u{feff}')
}

fn format_float(letter: char, verb: &Verb<'_>, value: f64) -> String {
    let precision = verb.precision.unwrap_or(6);
    let mut text = match letter {
        'f' | 'F' if value.is_finite() => format!("{value:.precision$}"),
        'e' if value.is_finite() => with_exponent(value, precision),
        _ => general(value, verb.precision),
    };

    // The `#` flag forces a decimal point, and makes `%g` keep its trailing zeros.
    if verb.flags.contains('#') && letter != 'v' && value.is_finite() {
        let (mantissa, exponent) = text.split_at(text.find('e').unwrap_or(text.len()));
        let point = if mantissa.contains('.') { "" } else { "." };
        let digits = mantissa.trim_start_matches(['-', '0', '.']).replace('.', "");
        let zeros = if letter == 'g' { precision.saturating_sub(digits.len().max(1)) } else { 0 };
        text = format!("{mantissa}{point}{}{exponent}", "0".repeat(zeros));
    }
    apply_sign_flag(verb, text)
}

/// Formats and pads an integer as a sign and a magnitude. In hexadecimal, octal and binary, Rust
/// would otherwise print a negative number in two's complement.
fn format_integer(letter: char, verb: &Verb<'_>, value: i64) -> String {
    if value == 0 && verb.precision == Some(0) {
        return " ".repeat(verb.width);
    }
    let sign = apply_sign_flag(verb, if value < 0 { "-" } else { "" }.to_owned());
    let magnitude = value.unsigned_abs();
    // When Go pads with zeros, a prefix such as `0x` does not count towards the width.
    let pads_with_zeros = verb.flags.contains('0') && !verb.flags.contains('-');
    let width = if pads_with_zeros { verb.width.saturating_sub(sign.len()) } else { 0 };
    // The precision is the minimum number of digits, and overrides the `0` flag.
    let width = verb.precision.unwrap_or(width);
    let (prefix, digits) = match letter {
        'x' => ("0x", format!("{magnitude:0width$x}")),
        'X' => ("0X", format!("{magnitude:0width$X}")),
        'o' => ("0", format!("{magnitude:0width$o}")),
        'b' => ("0b", format!("{magnitude:0width$b}")),
        _ => ("", format!("{magnitude:0width$}")),
    };
    let prefix = if verb.flags.contains('#') && !digits.starts_with(prefix) { prefix } else { "" };
    let (text, width) = (sign + prefix + &digits, verb.width);
    if verb.flags.contains('-') { format!("{text:<width$}") } else { format!("{text:>width$}") }
}

fn padded(text: String, verb: &Verb<'_>, is_number: bool) -> String {
    let padding = verb.width.saturating_sub(text.chars().count());
    if verb.flags.contains('-') {
        return text + &" ".repeat(padding);
    }
    let pads_with_zeros = verb.flags.contains('0');
    if pads_with_zeros && is_number && !text.ends_with("Inf") && !text.ends_with("NaN") {
        let (sign, digits) = text.split_at(usize::from(text.starts_with(['-', '+', ' '])));
        return format!("{sign}{}{digits}", "0".repeat(padding));
    }
    let pad = if pads_with_zeros && !is_number { "0" } else { " " };
    pad.repeat(padding) + &text
}
