//! Parses the Prometheus 0.0.4 and OpenMetrics 1.0 text formats.

use super::allowance::{allowance, exceeded_error};
use super::details::Details;
use super::families::Families;
use super::line::{
    self, EXCERPT_CHARS, excerpt, skip_blanks, split_metric_name, split_word, unescape,
};
use crate::{PollLimits, Sample, SampleKind, Samples, SourceError};
use std::borrow::Cow;
use tachometer_support::input::text::utf8;

const BLANK: [char; 2] = [' ', '\t'];

/// Parses a text response. OpenMetrics must end with `# EOF`, so that truncation can be detected.
pub(super) fn parse(
    input: &[u8],
    is_open_metrics: bool,
    limits: Option<&PollLimits>,
    mut details: Option<&mut Details>,
) -> Result<Samples, SourceError> {
    let malformed = |line: usize, reason: &str| SourceError::Malformed {
        line: Some(line),
        reason: reason.to_owned(),
    };
    let input = utf8(input);
    // Validation is several times faster than `from_utf8_lossy`.
    let text = str::from_utf8(&input).map_or_else(|_| String::from_utf8_lossy(&input), Cow::from);
    let is_utf8 = matches!(text, Cow::Borrowed(_));
    let lines = || text.split('\n').map(|line| skip_blanks(line.trim_end_matches('\r')));
    let may_have_cr_endings = !text.trim_ascii().contains('\n') && text.trim_ascii().contains('\r');
    let allowance = allowance(&input, limits);
    // If the memory allowance runs out and there are also too many series, report the series limit.
    let too_large = |error| {
        let series = lines().filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        match limits.map(|limits| limits.series) {
            Some(limit) if series > limit => SourceError::TooManySeries { series, limit },
            _ => exceeded_error(error),
        }
    };
    let mut families = Families::new(is_open_metrics);
    // Read the types first, because a type also applies to the samples before its `# TYPE` line.
    for comment in lines().filter_map(|line| line.strip_prefix('#')) {
        if let Some(("TYPE", body)) = split_keyword(comment)
            && let Ok((name, kind)) = parse_type(body)
        {
            families.declare_kind(name, kind);
        }
    }
    let mut saw_eof = false;
    let mut line_number = 1;
    for (index, line) in lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        line_number = index + 1;
        if saw_eof {
            return Err(malformed(line_number, "unexpected text after # EOF"));
        }
        // Charge the line's memory before parsing it, because one line can have millions of labels.
        // Each label has an equals sign, so counting those signs gives an upper bound.
        let label_count = line.bytes().filter(|byte| *byte == b'=').count();
        let bytes = size_of::<Sample>() + label_count * size_of::<(String, String)>() + line.len();
        allowance.charge(bytes).map_err(too_large)?;
        let family_bytes_before = families.memory_bytes();
        let result = match line.strip_prefix('#') {
            Some(comment) if is_open_metrics && comment.trim_end() == " EOF" => {
                saw_eof = true;
                Ok(())
            }
            Some(comment) => apply_comment(&mut families, comment, is_open_metrics),
            None if !is_utf8 && line.contains(char::REPLACEMENT_CHARACTER) => {
                Err("the text is not valid UTF-8".to_owned())
            }
            None => line::parse(line, is_open_metrics).and_then(|line| {
                if let Some(details) = &mut details {
                    details.add_spelling(&line);
                }
                families.add_sample(line)
            }),
        };
        // A help text or a label value may contain a CR. It is therefore taken for a line ending
        // only if the whole text is one line, and that line is not a sample.
        if may_have_cr_endings && (result.is_err() || line.starts_with('#')) {
            let reason = "the lines end in CR alone; save the text with LF or CRLF line endings";
            return Err(malformed(line_number, reason));
        }
        if let Err(reason) = result {
            families.mark_malformed(&name_on_line(line), malformed(line_number, &reason));
        }
        allowance.charge(families.memory_bytes() - family_bytes_before).map_err(too_large)?;
    }
    if is_open_metrics && !saw_eof {
        let reason = "the text does not end with # EOF, so it may have been cut off";
        return Err(malformed(line_number, reason));
    }
    Ok(families.finish(details))
}

/// Returns the metric name of a comment or sample, even if the rest of the line is invalid.
fn name_on_line(line: &str) -> Cow<'_, str> {
    if let Some(comment) = line.strip_prefix('#')
        && let Some((_, body)) = split_keyword(comment)
        && let Some((name, _)) = split_metric_name(body)
    {
        return name;
    }
    line.split(['{', ' ', '\t']).next().unwrap_or_default().into()
}

/// Splits a comment into its keyword, such as `TYPE`, and its body.
fn split_keyword(comment: &str) -> Option<(&str, &str)> {
    let (keyword, rest) = split_word(skip_blanks(comment));
    Some((keyword, rest.get(1..)?))
}

fn parse_type(body: &str) -> Result<(Cow<'_, str>, SampleKind), String> {
    let (name, kind) = split_metric_name(body).ok_or("expected a metric name after TYPE")?;
    if let Some(kind) = SampleKind::from_name(kind) {
        return Ok((name, kind));
    }
    let kind = kind.trim_matches(BLANK).to_ascii_lowercase();
    let unknown_type = || format!("{} is not a metric type", excerpt(&kind, EXCERPT_CHARS));
    Ok((name, SampleKind::from_name(&kind).ok_or_else(unknown_type)?))
}

/// Applies a `TYPE`, `HELP` or `UNIT` comment to its family, and ignores any other comment.
fn apply_comment(
    families: &mut Families<'_>,
    comment: &str,
    is_open_metrics: bool,
) -> Result<(), String> {
    match split_keyword(comment) {
        Some(("TYPE", body)) => {
            let (name, kind) = parse_type(body)?;
            families.set_kind(&name, kind);
        }
        Some((keyword @ ("HELP" | "UNIT"), body)) => {
            let name = split_metric_name(body);
            let (name, body) =
                name.ok_or_else(|| format!("expected a metric name after {keyword}"))?;
            match keyword {
                "HELP" => families.set_help(&name, unescape(body, is_open_metrics)),
                _ if is_open_metrics => families.set_unit(&name, body.trim_matches(BLANK)),
                _ => {}
            }
        }
        _ => {}
    }
    Ok(())
}
