//! Shows the location of a parse error: the offending line, with a caret under the column.

use std::path::Path;

use tachometer::limits::{MAX_CONFIG_BYTES, MAX_RULE_FILE_BYTES};
use tachometer_engine::diagnostics::escape_lines;
use tachometer_support::input::{read_file, text::decoded};

/// The maximum number of errors that get an excerpt from the file.
const MAX_EXCERPTS: usize = 100;
/// The maximum length of a source line that is shown. An error in a longer line gets no excerpt.
const MAX_EXCERPT_BYTES: usize = 4 << 10;
/// The maximum number of space-separated words in a path within an error message. Finding where the
/// path starts costs one file system lookup per word.
const MAX_PATH_WORDS: usize = 32;

/// Formats an expression and its error, with a caret if `reason` has a position.
pub fn annotate_expression(expression: &str, reason: &str) -> String {
    let Some((line, column, reason)) = parse_position(reason) else {
        let reason = reason.strip_prefix("invalid parameter \"query\": ").unwrap_or(reason);
        return format!("{expression}\n{reason}");
    };
    let mut out = String::new();
    for (number, text) in expression.split('\n').enumerate() {
        out.push_str(&format!("  {text}\n"));
        if number + 1 == line {
            out.push_str(&format!("{}\n", caret_line(text, column)));
        }
    }
    format!("cannot parse the expression:\n{out}{reason}")
}

/// Adds an excerpt after each line of `error` that names a position in a file.
pub fn annotate_file_errors(error: &str) -> String {
    let mut lines = Vec::new();
    for (index, line) in error.lines().enumerate() {
        lines.push(line.to_owned());
        if index < MAX_EXCERPTS
            && let Some((text, column)) = source_line(line)
            && text.len() <= MAX_EXCERPT_BYTES
        {
            lines.push(format!("  {text}\n{}", caret_line(&text, column)));
        }
    }
    lines.join("\n")
}

/// Returns a line with a caret under the one-based `column` of `text`. Like an excerpt, the line is
/// indented by two spaces.
fn caret_line(text: &str, column: usize) -> String {
    // Keep tabs, so that the caret lines up with its character.
    let blank = |char: char| if char == '\t' { '\t' } else { ' ' };
    let before: String = text.chars().take(column - 1).collect();
    // Measure the escaped text, because a control character is printed as several characters.
    let padding: String = escape_lines(&before).chars().map(blank).collect();
    format!("  {padding}^")
}

/// Splits `invalid parameter "query": 1:5: parse error: …` into the one-based line and column, and
/// the message.
fn parse_position(reason: &str) -> Option<(usize, usize, &str)> {
    let (before, rest) = reason.split_once(": parse error: ")?;
    let (line, column) = parse_line_and_column(before.rsplit(' ').next()?)?;
    Some((line, column, rest))
}

fn parse_line_and_column(text: &str) -> Option<(usize, usize)> {
    let (line, column) = text.split_once(':')?;
    let (line, column): (usize, usize) = (line.parse().ok()?, column.parse().ok()?);
    (line > 0 && column > 0).then_some((line, column))
}

/// Parses the `path:line` or `path:line:column` at the end of `text`, if that file exists.
fn trailing_file_position(text: &str) -> Option<(&str, usize, Option<usize>)> {
    let (text, last) = split_trailing_number(text)?;
    let (text, line, column) = match split_trailing_number(text) {
        Some((text, line)) => (text, line, Some(last)),
        None => (text, last, None),
    };
    // A path can contain spaces, so it may start at any word. Prefer the longest path.
    let suffixes = text.rmatch_indices(' ').map(|(index, _)| &text[index + 1..]).chain([text]);
    let path = suffixes.take(MAX_PATH_WORDS).filter(|path| Path::new(path).is_file()).last()?;
    Some((path, line, column))
}

/// Splits a colon and a positive number from the end of `text`.
fn split_trailing_number(text: &str) -> Option<(&str, usize)> {
    let (rest, number) = text.rsplit_once(':')?;
    Some((rest, number.parse().ok().filter(|&number| number > 0)?))
}

/// Returns the source line and column for an error that names `rules.yml:7:` or `tacho.toml:7:9:`.
/// Positions within an expression are translated to positions in the file.
fn source_line(error: &str) -> Option<(String, usize)> {
    // Use the last position. The message for a rule file can have two: first the setting that names
    // the file, and then the error within the file.
    let (path, line, column) =
        error.rmatch_indices(": ").find_map(|(end, _)| trailing_file_position(&error[..end]))?;
    let text = read_file(Path::new(path), MAX_CONFIG_BYTES.max(MAX_RULE_FILE_BYTES)).ok()?;
    let text = decoded(&text).ok()?;
    let line_at = |line: usize| text.lines().nth(line.checked_sub(1)?);
    let error_line = line_at(line)?;

    // An error in a rule file can end with its column, as in `(column 11)`.
    let trailing_column =
        error.rsplit_once("(column ").and_then(|(_, rest)| rest.strip_suffix(')')?.parse().ok());
    let column = trailing_column.or(column);
    let Some((expression_line, expression_column, _)) = parse_position(error) else {
        return Some((error_line.to_owned(), column?));
    };

    // Find the column at which the expression starts. By default, it is the value after `expr:`.
    let start_column = column.or_else(|| {
        let (_, value) = error_line.split_once("expr:")?;
        Some(error_line.len() - value.trim_start().len() + 1)
    })?;
    let value = error_line.get(start_column - 1..)?;
    if value.starts_with(['|', '>']) {
        // A YAML block scalar starts on the next line, and its positions exclude the indentation.
        let indentation = |text: &str| text.len() - text.trim_start().len();
        return Some((
            line_at(line + expression_line)?.to_owned(),
            indentation(line_at(line + 1)?) + expression_column,
        ));
    }
    let quote_width = usize::from(value.starts_with(['"', '\'']));
    (expression_line == 1)
        .then(|| (error_line.to_owned(), start_column + quote_width + expression_column - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caret_points_at_the_reported_position() {
        let error = tachometer::query::Query::parse("x ++ * y").unwrap_err().to_string();
        assert!(
            annotate_expression("x ++ * y", &error).contains("  x ++ * y\n       ^\n"),
            "{error}"
        );
        let reason = "invalid parameter \"query\": 1:5: parse error: unclosed left parenthesis";
        let text = annotate_expression("sum(", reason);
        assert!(text.contains("  sum(\n      ^\nunclosed left parenthesis"), "{text}");
        let lines = annotate_expression(
            "a +\n\t) b",
            "invalid parameter \"query\": 2:2: parse error: unexpected",
        );
        assert!(lines.contains("  a +\n  \t) b\n  \t^\nunexpected"), "{lines}");
        // A column beyond the text, and an invalid position.
        assert!(annotate_expression("a", "1:99: parse error: x").ends_with('x'));
        assert!(annotate_expression("a", "0:0: parse error: x").contains("0:0"));
    }

    #[test]
    fn paths_may_contain_spaces_and_colons() {
        let folder = tempfile::tempdir().unwrap();
        // On Windows, the folder's drive letter provides the colon.
        let name = if cfg!(windows) { "my new rules.yml" } else { r"C:\my new rules.yml" };
        let file = folder.path().join(name);
        std::fs::write(&file, "expr: sum(\n").unwrap();
        for prefix in ["", "x.toml:1:1: `files`: "] {
            for position in ["1:8", "1: expr: 1:2: parse error"] {
                let error = format!("{prefix}{}:{position}: odd", file.display());
                assert_eq!(
                    annotate_file_errors(&error),
                    format!("{error}\n  expr: sum(\n         ^")
                );
            }
        }
    }

    #[test]
    fn file_errors_include_the_source_line() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("rules.yml");
        std::fs::write(
            &file,
            "groups:\n- rules:\n  - expr: 'sum('\n  - expr: |\n      a +\n      ) b\n",
        )
        .unwrap();
        let name = file.display();
        let annotate = |error: String| {
            annotate_file_errors(&error).split_once('\n').map(|(_, rest)| rest.to_owned())
        };
        let some_text = |text: &str| Some(text.to_owned());
        let error =
            format!("x.toml:1:1: `files`: {name}:3: rule 1, \"a\": expr: 1:5: parse error: an end");
        assert_eq!(annotate(error.clone()), some_text("    - expr: 'sum('\n                 ^"));
        assert_eq!(
            annotate(error + " (column 11)"),
            some_text("    - expr: 'sum('\n                 ^")
        );
        let error = format!("{name}:4: expr: 2:1: parse error: no operand");
        assert_eq!(annotate(error), some_text("        ) b\n        ^"));
        assert_eq!(annotate(format!("{name}:2:3: odd")), some_text("  - rules:\n    ^"));
        assert_eq!(annotate(format!("{name}:99: odd")), None);
        assert_eq!(annotate_file_errors("none.yml:1:1: odd\nelse"), "none.yml:1:1: odd\nelse");
    }
}
