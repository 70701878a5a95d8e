//! The discovery endpoints: series, label names, label values and metadata.

use super::parameters::{limit, metadata_limits, selection};
use super::write::{self, to_json};
use super::{Api, ApiError, Data, Form, SET_ENTRY_BYTES, excerpt, warn_if_truncated};
use crate::json::list;
use std::collections::BTreeSet;
use tachometer_query::Request;

impl Api {
    pub(super) fn series(&self, request: &Request, form: &Form) -> Data {
        let (matchers, range) = selection(form)?;
        if matchers.is_empty() {
            return Err(ApiError::bad_data("no match[] parameter provided"));
        }
        let limit = limit(form)?;
        let mut all = BTreeSet::new();
        for matchers in &matchers {
            request.check()?;
            let (bytes_before, mut retained) = (request.bytes(), 0);
            // Only the labels stay allocated, not the series' data.
            for series in self.source.select(matchers, range.0, range.1)? {
                if all.insert(series.labels().clone()) {
                    retained += series.labels().bytes() + SET_ENTRY_BYTES;
                }
            }
            request.release_since(bytes_before, retained)?;
        }
        warn_if_truncated(all.len(), limit);
        Ok(to_json(list(all.iter().take(limit)))?)
    }

    /// Lists the values of `label`, or all label names if it is `None`.
    pub(super) fn labels(&self, request: &Request, label: Option<&str>, form: &Form) -> Data {
        let label = label.map(label_name).transpose()?;
        let (mut matchers, (from, to)) = selection(form)?;
        let limit = limit(form)?;
        if matchers.is_empty() {
            matchers.push(Vec::new());
        }
        let mut all = BTreeSet::new();
        for matchers in &matchers {
            request.check()?;
            let (bytes_before, mut retained) = (request.bytes(), 0);
            let found = match &label {
                None => self.source.label_names(matchers, from, to)?,
                Some(name) => self.source.label_values(name, matchers, from, to)?,
            };
            for text in found {
                let bytes = text.len() + SET_ENTRY_BYTES;
                retained += if all.insert(text) { bytes } else { 0 };
            }
            request.release_since(bytes_before, retained)?;
        }
        warn_if_truncated(all.len(), limit);
        Ok(to_json(list(all.iter().take(limit).map(|name| &**name)))?)
    }

    pub(super) fn metadata(&self, form: &Form) -> Data {
        let (limit, limit_per_metric) = metadata_limits(form)?;
        let mut all = self.source.metadata(form.first("metric"));
        all.sort();
        let metrics = all.chunk_by(|a, b| a.metric == b.metric).take(limit);
        Ok(write::metadata(metrics.map(|entries| &entries[..entries.len().min(limit_per_metric)]))?)
    }
}

/// Decodes a label name from a URL path, including Prometheus's `U__http_2e_status` escaping.
fn label_name(path: &str) -> Result<String, ApiError> {
    let invalid = || ApiError::bad_data(format!("invalid label name: {}", excerpt(path)));
    let name = crate::query::percent_decode(&path.replace('+', "%2B")).map_err(|_| invalid())?;
    let name = name.strip_prefix("U__").and_then(unescape).unwrap_or(name);
    if name.is_empty() { Err(invalid()) } else { Ok(name) }
}

/// Decodes `_HEX_` to the character with that code point, and `__` to one underscore.
fn unescape(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, escaped)) = rest.split_once('_') {
        let (code, after) = escaped.split_once('_')?;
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
    fn decodes_escaped_label_names() {
        let cases = [
            ("job", "job"),
            ("http%2Estatus", "http.status"),
            ("U__http_2e_status__code", "http.status_code"),
            ("U___20ac_", "€"),
            // Names with invalid escapes are taken literally.
            ("U__a_b", "U__a_b"),
            ("U__a_zz_b", "U__a_zz_b"),
        ];
        for (path, expected) in cases {
            assert_eq!(label_name(path).unwrap(), expected);
        }
        assert!(label_name("").is_err() && label_name("%ff").is_err());
    }
}
