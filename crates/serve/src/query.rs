//! What a request's query asks for: a pure function over text from outside.
//!
//! | parameter | meaning |
//! |---|---|
//! | `refresh=0` | the latest snapshot instead of a fresh one; `refresh=1` is the default |
//! | `name[]=requests_total` | only metrics of this name; may be repeated, for any of several |
//! | `label[peer]=a` | only series whose label `peer` is `a`; repeated for one label, any of the values; for several labels, all of them |
//!
//! Names and values are percent-decoded, and `+` is a space. What is none of these is an error rather than a page that is
//! not what was asked for.

use tachometer_limits::MAX_HTTP_FILTERS;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Query {
    /// The latest snapshot will do.
    pub(super) latest: bool,
    pub(super) filter: Filter,
}

/// Selects series; all, if it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    names: Vec<String>,
    /// Label names, each with the accepted values.
    labels: Vec<(String, Vec<String>)>,
}

impl Filter {
    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.labels.is_empty()
    }

    pub(super) fn wants(&self, name: &str, labels: &[(String, String)]) -> bool {
        let has = |(wanted, values): &(String, Vec<String>)| {
            // An empty value matches a missing label, as in PromQL.
            let value = labels.iter().find(|label| label.0 == *wanted).map_or("", |label| &label.1);
            values.iter().any(|wanted| wanted == value)
        };
        (self.names.is_empty() || self.names.iter().any(|wanted| wanted == name))
            && self.labels.iter().all(has)
    }
}

/// Reads what stands behind the `?` of a target; fails with what is wrong with it, for the client to read.
pub(super) fn parse(query: &str) -> Result<Query, String> {
    let mut read = Query::default();
    let mut filters = 0;
    for pair in pairs(query) {
        let (key, value) = pair?;
        let label = key.strip_prefix("label[").and_then(|rest| rest.strip_suffix(']'));
        match (&*key, label) {
            ("refresh", _) => {
                read.latest = match &*value {
                    "0" => true,
                    "1" => false,
                    _ => {
                        return Err(format!(
                            "refresh is {}, but must be 0 (the latest snapshot) or 1 (a fresh one)",
                            shown(&value)
                        ));
                    }
                };
                continue;
            }
            ("name[]", _) if value.is_empty() => {
                return Err("name[] needs a metric name".to_owned());
            }
            ("name[]", _) => read.filter.names.push(value),
            (_, Some("")) => return Err("label[] needs a name, as in label[peer]=a".to_owned()),
            (_, Some(name)) => match read.filter.labels.iter_mut().find(|l| l.0 == name) {
                Some((_, values)) => values.push(value),
                None => read.filter.labels.push((name.to_owned(), vec![value])),
            },
            _ => {
                return Err(format!(
                    "unknown parameter {}; the parameters are refresh, name[] and label[NAME]",
                    shown(&key)
                ));
            }
        }
        filters += 1;
        if filters > MAX_HTTP_FILTERS {
            return Err(format!("more than {MAX_HTTP_FILTERS} name[] and label[NAME] filters"));
        }
    }
    // Sorted, so that equal filters compare equal.
    let Filter { names, labels } = &mut read.filter;
    labels.sort_unstable();
    for texts in labels.iter_mut().map(|(_, values)| values).chain([names]) {
        texts.sort_unstable();
        texts.dedup();
    }
    Ok(read)
}

/// A part of the query for an error: quoted and truncated.
pub(super) fn shown(text: &str) -> String {
    const SHOWN: usize = 60;
    let start: String = text.chars().take(SHOWN).collect();
    if start.len() < text.len() { format!("{start:?}…") } else { format!("{start:?}") }
}

/// Returns the decoded names and values of a query string or a form.
pub(super) fn pairs(text: &str) -> impl Iterator<Item = Result<(String, String), String>> {
    text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((decoded(name)?, decoded(value)?))
    })
}

/// Percent-decoded, with `+` for a space.
pub(super) fn decoded(text: &str) -> Result<String, String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(format!("{} has a % without two hexadecimal digits", shown(text)));
    }
    String::from_utf8(percent_encoding::percent_decode_str(&text.replace('+', " ")).collect())
        .map_err(|_| format!("{} is not valid UTF-8 after percent-decoding", shown(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_question_is_equal_however_it_is_put() {
        let one = parse("name[]=b&label[y]=2&name[]=a&label[x]=1").unwrap();
        assert_eq!(one, parse("&label[x]=1&name[]=a&&label[y]=2&name[]=b&name[]=a").unwrap());
        assert_eq!(parse("refresh=0&refresh=1"), Ok(Query::default()));
        assert!(parse("refresh=0").unwrap().latest && parse("").unwrap().filter.is_empty());
    }
}
