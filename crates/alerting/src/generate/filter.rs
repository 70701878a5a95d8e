//! Adds matchers to every selector of a PromQL expression, so that a dashboard's variables filter
//! its panels.
//!
//! The expression may contain Grafana variables (`[$__rate_interval]`), which a PromQL parser
//! rejects, so metric names are recognized by the tokens around them.

use tachometer_engine::declare::scan::{is_of_name, quoted};

/// Keywords followed by label names in parentheses.
const LABEL_LIST_KEYWORDS: [&str; 6] =
    ["by", "without", "on", "ignoring", "group_left", "group_right"];
/// The other words that look like metric names but are part of PromQL's syntax.
const OTHER_KEYWORDS: [&str; 10] =
    ["and", "or", "unless", "bool", "offset", "atan2", "nan", "inf", "start", "end"];

/// Returns the PromQL `expression` with `matchers` (`a="b",c="d"`) added to each selector.
pub fn add_matchers(expression: &str, matchers: &str) -> String {
    // The extra capacity is a rough allowance for the added matchers.
    let mut out = String::with_capacity(expression.len() + 64);
    let mut rest = expression;
    while let Some(first) = rest.chars().next() {
        // Find the length of the next token. `quoted` returns the length of a string literal, and
        // `is_of_name` accepts the characters of a metric name.
        let end = match first {
            '"' | '\'' | '`' => quoted(rest),
            '[' => rest.find(']').map_or(rest.len(), |offset| offset + 1),
            '{' => braces_len(rest),
            c if is_name_start(c) => word_len(rest, is_of_name),
            // Consume a whole number, duration or variable, so that its letters are not mistaken
            // for a name.
            c if c.is_ascii_digit() || c == '$' => word_len(rest, |c| is_of_name(c) || c == '.'),
            c => c.len_utf8(),
        };
        let (token, after) = rest.split_at(end);
        rest = after;
        match first {
            '{' => out += &prepend_matchers(token, matchers),
            c if is_name_start(c) => rest = write_identifier(&mut out, token, rest, matchers),
            _ => out += token,
        }
    }
    out
}

/// Writes the identifier `token` to `out`, with any label list or braces that follow it in `rest`.
/// Adds `matchers` if the identifier is a metric name. Returns the remaining input.
fn write_identifier<'a>(out: &mut String, token: &str, rest: &'a str, matchers: &str) -> &'a str {
    *out += token;
    let lowercase = token.to_ascii_lowercase();
    let next = rest.trim_start();
    if LABEL_LIST_KEYWORDS.contains(&lowercase.as_str()) {
        let end = if next.starts_with('(') {
            rest.find(')').map_or(rest.len(), |offset| offset + 1)
        } else {
            0
        };
        *out += &rest[..end];
        return &rest[end..];
    }

    let next_word = next.split(|c| !is_of_name(c)).next().unwrap_or_default();
    // A function or an aggregation is not a metric name. It is followed by `(`, or by a label list,
    // as in `sum by (x) (…)`.
    let is_aggregator = ["by", "without"].iter().any(|word| next_word.eq_ignore_ascii_case(word));
    if OTHER_KEYWORDS.contains(&lowercase.as_str()) || next.starts_with('(') || is_aggregator {
        return rest;
    }

    if next.starts_with('{') {
        let end = braces_len(next);
        *out += &prepend_matchers(&next[..end], matchers);
        return &next[end..];
    }
    *out += &format!("{{{matchers}}}");
    rest
}

/// Inserts `matchers` at the start of a selector's braces, and after each `or` in them.
fn prepend_matchers(braces: &str, matchers: &str) -> String {
    let mut rest = braces[1..].trim_end_matches('}').trim();
    if rest.is_empty() {
        return format!("{{{matchers}}}");
    }

    let mut out = format!("{{{matchers},");
    // Each matcher ends with a string, so the keyword `or` can only come directly after a string.
    // Anywhere else, `or` is a label name.
    while let Some(start) = rest.find(['"', '\'', '`']) {
        let end = start + quoted(&rest[start..]);
        out += &rest[..end];
        rest = &rest[end..];
        let next = rest.trim_start();
        let (word, after) = next.split_at(word_len(next, is_of_name));
        if word.eq_ignore_ascii_case("or") {
            out += &format!(" or {matchers},");
            rest = after.trim_start();
        }
    }
    format!("{out}{rest}}}")
}

fn is_name_start(c: char) -> bool {
    c.is_ascii_alphabetic() || c == '_' || c == ':'
}

/// Returns the length of the word at the start of `rest`. A word consists of Grafana variables
/// (`$name` or `${name}`) and the characters that `is_part` accepts.
fn word_len(rest: &str, is_part: fn(char) -> bool) -> usize {
    let mut offset = 0;
    while let Some(c) = rest[offset..].chars().next() {
        if rest[offset..].starts_with("${") {
            offset += 1 + braces_len(&rest[offset + 1..]);
        } else if c == '$' || is_part(c) {
            offset += c.len_utf8();
        } else {
            break;
        }
    }
    offset
}

/// Returns the length of the matcher list at the start of `rest`, ignoring braces in strings.
fn braces_len(rest: &str) -> usize {
    let mut offset = 1;
    while let Some(c) = rest[offset..].chars().next() {
        offset += match c {
            '}' => return offset + 1,
            '"' | '\'' | '`' => quoted(&rest[offset..]),
            c => c.len_utf8(),
        };
    }
    rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::Query;
    use tachometer_query::syntax::Inspect;

    #[test]
    fn every_selector_and_nothing_else_is_filtered() {
        for (plain, expected) in [
            ("up", "up{i=\"1\"}"),
            ("up {a=\"}\"}", "up{i=\"1\",a=\"}\"}"),
            ("{__name__=~'x.*'}", "{i=\"1\",__name__=~'x.*'}"),
            ("up{}", "up{i=\"1\"}"),
            (
                "rate(a_total[$__rate_interval]) / 1e3",
                "rate(a_total{i=\"1\"}[$__rate_interval]) / 1e3",
            ),
            (
                "sum by (le, x) (rate(b[5m] offset 1m))",
                "sum by (le, x) (rate(b{i=\"1\"}[5m] offset 1m))",
            ),
            ("sum BY (x) (a)", "sum BY (x) (a{i=\"1\"})"),
            ("sum Without (x) (a)", "sum Without (x) (a{i=\"1\"})"),
            ("topk(${n:raw}, a offset ${d}m)", "topk(${n:raw}, a{i=\"1\"} offset ${d}m)"),
            ("a_${kind}_total > $limit", "a_${kind}_total{i=\"1\"} > $limit"),
            ("SUM(a) BY (x) > bool 3", "SUM(a{i=\"1\"}) BY (x) > bool 3"),
            (
                "a and on (x) group_left (y) b unless ignoring(z) c{x=\"and b\"}",
                "a{i=\"1\"} and on (x) group_left (y) b{i=\"1\"} unless ignoring(z) c{i=\"1\",x=\"and b\"}",
            ),
            ("time() - a:b:c @ end()", "time() - a:b:c{i=\"1\"} @ end()"),
            (
                "label_replace(a, \"x\", \"$1\", \"b\", \"(.*)\") + Inf",
                "label_replace(a{i=\"1\"}, \"x\", \"$1\", \"b\", \"(.*)\") + Inf",
            ),
        ] {
            assert_eq!(add_matchers(plain, "i=\"1\""), expected);
        }
    }

    #[test]
    fn every_alternative_of_a_selector_is_filtered() {
        for (plain, expected) in [
            ("up{a='1' or b='2',c='3'}", "up{i='1',a='1' or i='1',b='2',c='3'}"),
            ("{'a' OR 'b' or c='3'}", "{i='1','a' or i='1','b' or i='1',c='3'}"),
            ("up{a='x or y', or='2'}", "up{i='1',a='x or y', or='2'}"),
        ] {
            assert_eq!(add_matchers(plain, "i='1'"), expected);
        }
    }

    #[test]
    fn filtered_panel_queries_of_all_bundles_parse() {
        for bundle in tachometer_catalogue::declarations() {
            for series in bundle.series() {
                for target in series.panels().into_iter().flat_map(|panel| panel.targets) {
                    let text =
                        add_matchers(&target.expression("1m"), "instance=~\"a.*\",group=~\".*\"");
                    let query =
                        Query::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
                    assert!(query.is_vector(), "{text}");
                    // An expression that names one of the bundle's series has at least one filter.
                    let prefix_count =
                        text.matches(&bundle.prefix().trim_end_matches('_').to_owned()).count();
                    assert!(text.matches("instance=~").count() >= prefix_count.min(1), "{text}");
                }
            }
        }
    }
}
