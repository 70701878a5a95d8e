//! What there is to ask for: series, names and values of labels, and what is known of metrics.

use super::parameters::{limit, metadata_limits, selection};
use super::write::{self, written};
use super::{Api, Data, ENTRY, Failure, Form, shown, warn_of_limit};
use crate::json::list;
use std::collections::BTreeSet;
use tachometer_query::Request;

impl Api {
    pub(super) fn series(&self, request: &Request, form: &Form) -> Data {
        let (matchers, between) = selection(form)?;
        if matchers.is_empty() {
            return Err(Failure::bad_data("no match[] parameter provided"));
        }
        let limit = limit(form)?;
        let mut all = BTreeSet::new();
        for matchers in &matchers {
            request.check()?;
            let (before, mut kept) = (request.bytes(), 0);
            // Of a series only the labels are kept, and not what it would read.
            for series in self.source.select(matchers, between.0, between.1)? {
                if all.insert(series.labels().clone()) {
                    kept += series.labels().bytes() + ENTRY;
                }
            }
            request.settle(before, kept)?;
        }
        warn_of_limit(all.len(), limit);
        Ok(written(list(all.iter().take(limit)))?)
    }

    /// The names of labels, or the values of one.
    pub(super) fn labels(&self, request: &Request, of: Option<&str>, form: &Form) -> Data {
        let of = of.map(label_name).transpose()?;
        let (mut matchers, (from, to)) = selection(form)?;
        let limit = limit(form)?;
        if matchers.is_empty() {
            matchers.push(Vec::new());
        }
        let mut all = BTreeSet::new();
        for matchers in &matchers {
            request.check()?;
            let (before, mut kept) = (request.bytes(), 0);
            let found = match &of {
                None => self.source.label_names(matchers, from, to)?,
                Some(name) => self.source.label_values(name, matchers, from, to)?,
            };
            for text in found {
                let bytes = text.len() + ENTRY;
                kept += if all.insert(text) { bytes } else { 0 };
            }
            request.settle(before, kept)?;
        }
        warn_of_limit(all.len(), limit);
        Ok(written(list(all.iter().take(limit).map(|name| &**name)))?)
    }

    pub(super) fn metadata(&self, form: &Form) -> Data {
        let (limit, of_each) = metadata_limits(form)?;
        let mut all = self.source.metadata(form.first("metric"));
        all.sort();
        let metrics = all.chunk_by(|a, b| a.metric == b.metric).take(limit);
        Ok(write::metadata(metrics.map(|one| &one[..one.len().min(of_each)]))?)
    }
}

/// The label that a path names. Others than letters and digits may be escaped as Prometheus does it: `U__http_2e_status`.
fn label_name(path: &str) -> Result<String, Failure> {
    let wrong = || Failure::bad_data(format!("invalid label name: {}", shown(path)));
    let name = crate::query::decoded(&path.replace('+', "%2B")).map_err(|_| wrong())?;
    let name = name.strip_prefix("U__").and_then(unescaped).unwrap_or(name);
    if name.is_empty() { Err(wrong()) } else { Ok(name) }
}

/// Between underscores stands the number of a character; two are one.
fn unescaped(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once('_') {
        let (code, after) = behind.split_once('_')?;
        out.push_str(before);
        out.push(match code {
            "" => '_',
            code => char::from_u32(u32::from_str_radix(code, 16).ok()?)?,
        });
        rest = after;
    }
    Some(out + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_labels_may_be_escaped() {
        let cases = [
            ("job", "job"),
            ("http%2Estatus", "http.status"),
            ("U__http_2e_status__code", "http.status_code"),
            ("U___20ac_", "€"),
            // Not written so by anybody: then it is a name as it stands.
            ("U__a_b", "U__a_b"),
            ("U__a_zz_b", "U__a_zz_b"),
        ];
        for (path, wanted) in cases {
            assert_eq!(label_name(path).unwrap(), wanted);
        }
        assert!(label_name("").is_err() && label_name("%ff").is_err());
    }
}
