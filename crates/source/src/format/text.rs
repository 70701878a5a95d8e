//! Text pages: Prometheus's 0.0.4 and OpenMetrics 1.0.

use super::super::{PollLimits, Sample, SampleKind, Samples, SourceError};
use super::allowance::{allowance, exceeded};
use super::families::Families;
use super::line::{self, shown, subject, unescaped};
use std::borrow::Cow;
use tachometer_input::text::utf8;

const BLANK: [char; 2] = [' ', '\t'];

/// Reads a page. In OpenMetrics it has to end with `# EOF`: one that was cut off does not.
pub(super) fn parse(
    page: &[u8],
    open_metrics: bool,
    limits: Option<&PollLimits>,
) -> Result<Samples, SourceError> {
    let malformed = |line: usize, reason: &str| SourceError::Malformed {
        line: Some(line),
        reason: reason.to_owned(),
    };
    let page = utf8(page);
    let text = String::from_utf8_lossy(&page);
    let is_sound = matches!(text, Cow::Borrowed(_));
    let lines =
        || text.split('\n').map(|line| line.trim_end_matches('\r').trim_start_matches(BLANK));
    let allowance = allowance(&page, limits);
    let too_large = |error| {
        let series = lines().filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        match limits.map(|limits| limits.series) {
            Some(limit) if series > limit => SourceError::TooManySeries { series, limit },
            _ => exceeded(error),
        }
    };
    let mut families = Families::new(open_metrics);
    for comment in lines().filter_map(|line| line.strip_prefix('#')) {
        if let Some(("TYPE", said)) = parts(comment)
            && let Ok((name, kind)) = type_of(said)
        {
            families.tell(&name, kind);
        }
    }
    let mut ended = false;
    let mut last = 1;
    for (at, line) in lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        last = at + 1;
        if ended {
            return Err(malformed(last, "unexpected text after # EOF"));
        }
        // Each label has an equals sign. They are counted before they are parsed, because one line can have millions.
        let labels = line.bytes().filter(|byte| *byte == b'=').count();
        let bytes = size_of::<Sample>() + labels * size_of::<(String, String)>() + line.len();
        allowance.take(bytes).map_err(too_large)?;
        let before = families.bytes();
        let read = match line.strip_prefix('#') {
            Some(comment) if open_metrics && comment.trim_end() == " EOF" => {
                ended = true;
                Ok(())
            }
            Some(comment) => about(&mut families, comment, open_metrics),
            None if !is_sound && line.contains(char::REPLACEMENT_CHARACTER) => {
                Err("the text is not valid UTF-8".to_owned())
            }
            None => line::parse(line, open_metrics).and_then(|line| families.sample(line)),
        };
        if let Err(reason) = read {
            let comment = line.strip_prefix('#').and_then(parts).and_then(|part| subject(part.1));
            let name = comment.map(|comment| comment.0);
            let first = || line.split(['{', ' ', '\t']).next().unwrap_or_default().into();
            let name = name.unwrap_or_else(first);
            families.leave_out(&name, malformed(last, &reason));
        }
        allowance.take(families.bytes() - before).map_err(too_large)?;
    }
    if open_metrics && !ended {
        return Err(malformed(
            last,
            "the text does not end with # EOF, so it may have been cut off",
        ));
    }
    Ok(families.finish())
}

/// What a comment tells, as `TYPE`, and the rest of it.
fn parts(comment: &str) -> Option<(&str, &str)> {
    comment.trim_start_matches(BLANK).split_once(BLANK)
}

fn type_of(said: &str) -> Result<(Cow<'_, str>, SampleKind), String> {
    let (name, kind) = subject(said).ok_or("expected a metric name after TYPE")?;
    let kind = kind.trim_matches(BLANK).to_ascii_lowercase();
    let known = SampleKind::named(&kind);
    Ok((name, known.ok_or_else(|| format!("{} is not a metric type", shown(&kind, 40)))?))
}

fn about(families: &mut Families, comment: &str, open_metrics: bool) -> Result<(), String> {
    match parts(comment) {
        Some(("TYPE", said)) => {
            let (name, kind) = type_of(said)?;
            families.kind(&name, kind);
        }
        Some((what @ ("HELP" | "UNIT"), said)) => {
            let name = subject(said);
            let (name, said) =
                name.ok_or_else(|| format!("expected a metric name after {what}"))?;
            match what {
                "HELP" => families.help(&name, unescaped(said, open_metrics)),
                _ if open_metrics => families.unit(&name, said.trim_matches(BLANK)),
                _ => {}
            }
        }
        _ => {}
    }
    Ok(())
}
