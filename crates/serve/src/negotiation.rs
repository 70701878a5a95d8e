//! Content negotiation with `Accept` and `Accept-Encoding` (RFC 9110, 12.4 and 12.5).
//!
//! The input is untrusted. A malformed element (`q=2`, or a media type without a slash) is skipped,
//! and the others still apply.

use super::coding::Coding;

/// A quality value in thousandths, the precision that RFC 9110 allows.
type Weight = u16;
const MAX_WEIGHT: Weight = 1_000;

/// Pairs of a name and a value, such as `version=0.0.4`.
type Parameters = Vec<(String, String)>;

/// The media type of a format, or a media range from an `Accept` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MediaType {
    /// The part before the slash: `text` in `text/plain`.
    kind: String,
    subtype: String,
    /// Parameter names are lowercase.
    parameters: Parameters,
}

impl MediaType {
    /// Parses a concrete media type. Returns `None` if `text` is malformed or has a wildcard.
    pub(super) fn parse(text: &str) -> Option<MediaType> {
        let (media, _) = parse_media_range(text)?;
        let is_concrete = !media.kind.contains('*') && !media.subtype.contains('*');
        is_concrete.then_some(media)
    }

    /// Returns how specifically `range` matches this type (higher is more specific), or `None` if
    /// it does not match. Parameters that this type lacks (`charset`, `escaping`) are ignored.
    fn specificity(&self, range: &MediaType) -> Option<usize> {
        let level = match (&*range.kind, &*range.subtype) {
            ("*", "*") => 0,
            (kind, "*") if *kind == self.kind => 1,
            (kind, subtype) if *kind == self.kind && *subtype == self.subtype => 2,
            _ => return None,
        };
        let mut equal_parameters = 0;
        for (name, value) in &self.parameters {
            match range.parameters.iter().find(|(key, _)| key == name) {
                Some((_, other)) if !other.eq_ignore_ascii_case(value) => return None,
                Some(_) => equal_parameters += 1,
                None => {}
            }
        }
        // No format has 100 parameters, so a closer match of the type and subtype always outranks
        // any number of equal parameters.
        Some(level * 100 + equal_parameters)
    }
}

/// Returns the index of the format that the header `accept` prefers. If the header accepts no
/// format, falls back to the first format, as Prometheus client libraries do.
///
/// Each format takes the weight of its most specific range, and the highest weight wins. Ties are
/// broken by specificity, then by order in the header, then by order in `formats`.
pub(super) fn preferred_format<'a>(
    accept: &str,
    formats: impl Iterator<Item = &'a MediaType>,
) -> usize {
    let ranges: Vec<(MediaType, Weight)> =
        split_unquoted(accept, ',').filter_map(parse_media_range).collect();
    let mut best_score = (0, 0, 0);
    let mut best_index = 0;
    for (index, format) in formats.enumerate() {
        let matches = ranges.iter().enumerate().filter_map(|(position, (range, weight))| {
            // Earlier ranges rank higher.
            Some((format.specificity(range)?, *weight, ranges.len() - position))
        });
        // Among equally specific ranges, the higher weight wins.
        let Some((specificity, weight, rank)) = matches.max() else { continue };
        // When formats are compared, weight takes precedence over specificity.
        let score = (weight, specificity, rank);
        if weight > 0 && score > best_score {
            best_score = score;
            best_index = index;
        }
    }
    best_index
}

/// Returns the coding that an `Accept-Encoding` header prefers, or `None` if the header rejects
/// every coding, including identity. Ties go to the best compression: zstd, gzip, then identity.
pub(super) fn preferred_coding(accept: &str) -> Option<Coding> {
    let elements: Vec<_> = split_unquoted(accept, ',').filter_map(parse_element).collect();
    let wildcard = elements.iter().find(|(name, ..)| *name == "*");
    let weight = |coding: &Coding| {
        match elements.iter().find(|(name, ..)| coding.has_name(name)).or(wildcard) {
            // Weights are doubled, so that every listed coding with a non-zero weight ranks above
            // an unlisted `identity`, which gets the weight 1 below.
            Some((.., weight)) => 2 * weight,
            // `identity` is acceptable even if the header does not list it.
            None => Weight::from(*coding == Coding::Identity),
        }
    };
    // `max_by_key` returns the last of equal elements, which is the strongest compression.
    Coding::ALL.iter().copied().filter(|coding| weight(coding) > 0).max_by_key(weight)
}

fn parse_media_range(text: &str) -> Option<(MediaType, Weight)> {
    let (name, parameters, weight) = parse_element(text)?;
    let (kind, subtype) = name.split_once('/')?;
    let is_token = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_graphic());
    // A wildcard type requires a wildcard subtype.
    if !is_token(kind) || !is_token(subtype) || (kind == "*" && subtype != "*") {
        return None;
    }
    let (kind, subtype) = (kind.to_ascii_lowercase(), subtype.to_ascii_lowercase());
    Some((MediaType { kind, subtype, parameters }, weight))
}

/// Parses a list element into its name, parameters (with lowercase names) and weight.
fn parse_element(text: &str) -> Option<(&str, Parameters, Weight)> {
    let mut parts = split_unquoted(text, ';');
    let name = parts.next()?.trim();
    let mut parameters = Vec::new();
    let mut weight = MAX_WEIGHT;
    for part in parts {
        let Some((name, value)) = part.trim().split_once('=') else { continue };
        match name.trim().to_ascii_lowercase() {
            name if name == "q" => weight = parse_quality(value.trim())?,
            name => parameters.push((name, unquote(value.trim()))),
        }
    }
    (!name.is_empty()).then_some((name, parameters, weight))
}

/// Parses a quality value: `0` to `1`, with up to three decimal places.
fn parse_quality(text: &str) -> Option<Weight> {
    let (integer, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !matches!(integer, "0" | "1") || fraction.len() > 3 {
        return None;
    }
    // Pad the fraction to thousandths: `0.5` becomes `0500`.
    let weight = format!("{integer}{fraction:0<3}").parse().ok()?;
    (weight <= MAX_WEIGHT).then_some(weight)
}

/// Removes the quotes and backslash escapes of a quoted string. Other values are unchanged.
fn unquote(value: &str) -> String {
    let Some(inner) = value.strip_prefix('"').and_then(|v| v.strip_suffix('"')) else {
        return value.to_owned();
    };
    let mut text = String::with_capacity(inner.len());
    let mut chars = inner.chars();
    while let Some(char) = chars.next() {
        text.extend(if char == '\\' { chars.next() } else { Some(char) });
    }
    text
}

/// Splits at `separator`, but not within quotes.
fn split_unquoted(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    text.split(move |char| {
        let is_separator = char == separator && !is_quoted;
        match char {
            _ if is_escaped => is_escaped = false,
            '\\' if is_quoted => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ => {}
        }
        is_separator
    })
}
