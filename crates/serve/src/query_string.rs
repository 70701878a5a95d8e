//! Parses the untrusted query string of a scrape.
//!
//! | parameter | meaning |
//! |---|---|
//! | `refresh=0` | the latest snapshot instead of a fresh one; `refresh=1` is the default |
//! | `name[]=requests_total` | only metrics of this name; repeat it to select several |
//! | `label[peer]=a` | only series whose label `peer` is `a`; repeat a label to accept any of several values; with several labels, all must match |
//!
//! Names and values are percent-decoded, and `+` is a space. Unknown parameters are errors, so that
//! a typo does not silently return the wrong series.

use crate::limits::MAX_HTTP_FILTERS;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ScrapeOptions {
    /// Whether the latest snapshot may be used instead of taking a new one (`refresh=0`).
    pub(super) allow_cached: bool,
    pub(super) filter: Filter,
}

/// Selects series. An empty filter matches all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    names: BTreeSet<String>,
    /// Label names, each with the accepted values.
    labels: BTreeMap<String, BTreeSet<String>>,
}

impl Filter {
    /// Adds a parameter if it is `name[]` or `label[NAME]`, and returns whether it is. On failure,
    /// returns a message for the client.
    pub(super) fn add(&mut self, key: &str, value: &str) -> Result<bool, String> {
        let label = key.strip_prefix("label[").and_then(|rest| rest.strip_suffix(']'));
        let values = match (key, label) {
            ("name[]", _) if value.is_empty() => {
                return Err("name[] needs a metric name".to_owned());
            }
            ("name[]", _) => &mut self.names,
            (_, Some("")) => return Err("label[] needs a name, as in label[peer]=a".to_owned()),
            (_, Some(name)) => self.labels.entry(name.to_owned()).or_default(),
            _ => return Ok(false),
        };
        values.insert(value.to_owned());
        Ok(true)
    }

    /// Returns each restricted label with its accepted values. The metric's name is `__name__`.
    #[cfg(feature = "promql")]
    pub(super) fn into_conditions(self) -> Vec<(String, BTreeSet<String>)> {
        let mut conditions = Vec::from_iter(self.labels);
        if !self.names.is_empty() {
            conditions.push(("__name__".to_owned(), self.names));
        }
        conditions
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.labels.is_empty()
    }

    pub(super) fn matches(&self, name: &str, labels: &[(String, String)]) -> bool {
        let matches_label = |(label_name, values): (&String, &BTreeSet<String>)| {
            // An empty value matches a missing label, as in PromQL.
            let label = labels.iter().find(|(name, _)| name == label_name);
            values.contains(label.map_or("", |(_, value)| value))
        };
        (self.names.is_empty() || self.names.contains(name))
            && self.labels.iter().all(matches_label)
    }
}

/// Parses a query string. On failure, returns a message for the client.
pub(super) fn parse(query: &str) -> Result<ScrapeOptions, String> {
    let mut options = ScrapeOptions::default();
    let mut filter_count = 0;
    for pair in pairs(query) {
        let (key, value) = pair?;
        if key == "refresh" {
            if value != "0" && value != "1" {
                return Err(format!(
                    "refresh is {}, but must be 0 (the latest snapshot) or 1 (a fresh one)",
                    excerpt(&value)
                ));
            }
            options.allow_cached = value == "0";
            continue;
        }
        if !options.filter.add(&key, &value)? {
            return Err(format!(
                "unknown parameter {}; the parameters are refresh, name[] and label[NAME]",
                excerpt(&key)
            ));
        }
        filter_count += 1;
        if filter_count > MAX_HTTP_FILTERS {
            return Err(format!("more than {MAX_HTTP_FILTERS} name[] and label[NAME] filters"));
        }
    }
    Ok(options)
}

/// Quotes and truncates client input for an error message.
pub(super) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 60;
    let start = tachometer_support::input::text::first_chars(text, MAX_CHARS);
    if start.len() < text.len() { format!("{start:?}…") } else { format!("{start:?}") }
}

/// Returns the decoded names and values of a query string or a form.
pub(super) fn pairs(text: &str) -> impl Iterator<Item = Result<(String, String), String>> {
    text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((percent_decode(name)?, percent_decode(value)?))
    })
}

/// Percent-decodes `text`, treating `+` as a space.
pub(super) fn percent_decode(text: &str) -> Result<String, String> {
    // `percent_decode_str` passes invalid escapes through, so check the text after each `%` first.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(format!("{} has a % without two hexadecimal digits", excerpt(text)));
    }
    String::from_utf8(percent_encoding::percent_decode_str(&text.replace('+', " ")).collect())
        .map_err(|_| format!("{} is not valid UTF-8 after percent-decoding", excerpt(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_query_strings_compare_equal() {
        let first = parse("name[]=b&label[y]=2&name[]=a&label[x]=1").unwrap();
        assert_eq!(first, parse("&label[x]=1&name[]=a&&label[y]=2&name[]=b&name[]=a").unwrap());
        assert_eq!(parse("refresh=0&refresh=1"), Ok(ScrapeOptions::default()));
        assert!(parse("refresh=0").unwrap().allow_cached && parse("").unwrap().filter.is_empty());
    }
}
