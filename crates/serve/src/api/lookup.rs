//! The discovery endpoints: series, label names, label values and metadata.

use super::parameters::{limit, metadata_limits, selectors, time_range};
use super::serialize::to_json;
use super::{Api, ApiError, Form, JsonResult, SET_ENTRY_BYTES, excerpt, warn_if_truncated};
use crate::json::{list, map, object};
use std::collections::BTreeSet;
use tachometer_query::{Labels, Matcher, QueryError, Request};

impl Api {
    pub(super) fn series(&self, request: &Request, form: &Form) -> JsonResult {
        let (from_ms, to_ms) = time_range(form)?;
        if form.all("match[]").next().is_none() {
            return Err(ApiError::bad_data("no match[] parameter provided"));
        }
        let items = find_all(request, form, Labels::bytes, |matchers| {
            let series = self.source.select(matchers, from_ms, to_ms)?;
            Ok(series.iter().map(|series| series.labels().clone()).collect())
        })?;
        to_json(list(&items))
    }

    /// Lists the values of `label`, or all label names if `label` is `None`.
    pub(super) fn labels(&self, request: &Request, label: Option<&str>, form: &Form) -> JsonResult {
        let label = label.map(decode_label_name).transpose()?;
        let (from_ms, to_ms) = time_range(form)?;
        let items = find_all(request, form, String::len, |matchers| match &label {
            None => self.source.label_names(matchers, from_ms, to_ms),
            Some(name) => self.source.label_values(name, matchers, from_ms, to_ms),
        })?;
        to_json(list(items))
    }

    pub(super) fn metadata(&self, form: &Form) -> JsonResult {
        let (limit, limit_per_metric) = metadata_limits(form)?;
        let mut items = self.source.metadata(form.first("metric"));
        items.sort();
        let metrics = items.chunk_by(|a, b| a.metric == b.metric).take(limit).map(|entries| {
            let objects = entries.iter().take(limit_per_metric).map(|entry| {
                object! { "type": entry.kind, "help": &*entry.help, "unit": &*entry.unit }
            });
            (&*entries[0].metric, list(objects))
        });
        to_json(map(metrics))
    }
}

/// Calls `find` for each `match[]` selector, or once without matchers if there is no selector.
/// Returns the distinct items in order, truncated to the `limit` parameter. `heap_bytes` returns
/// the heap memory of an item.
fn find_all<T: Ord>(
    request: &Request,
    form: &Form,
    heap_bytes: fn(&T) -> usize,
    find: impl Fn(&[Matcher]) -> Result<Vec<T>, QueryError>,
) -> Result<Vec<T>, ApiError> {
    let mut selectors = selectors(form)?;
    if selectors.is_empty() {
        selectors.push(Vec::new());
    }

    let limit = limit(form)?;
    let mut items = BTreeSet::new();
    for matchers in &selectors {
        request.check()?;
        let bytes_before = request.bytes();
        // `find` frees the series that it reads, so only the new items keep counting towards the
        // request's memory limit.
        let mut retained_bytes = 0;
        for item in find(matchers)? {
            let bytes = heap_bytes(&item) + SET_ENTRY_BYTES;
            if items.insert(item) {
                retained_bytes += bytes;
            }
        }
        // Set the request's memory use to the sum of these two, and fail if it exceeds the limit.
        request.set_bytes_since(bytes_before, retained_bytes)?;
    }

    warn_if_truncated(items.len(), limit);
    Ok(items.into_iter().take(limit).collect())
}

/// Decodes a label name from a URL path, including Prometheus's `U__http_2e_status` escaping.
fn decode_label_name(path: &str) -> Result<String, ApiError> {
    let invalid = || ApiError::bad_data(format!("invalid label name: {}", excerpt(path)));
    // In a path, `+` is a literal plus sign. Escape it so that it is not decoded as a space.
    let name =
        crate::query_string::percent_decode(&path.replace('+', "%2B")).map_err(|_| invalid())?;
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
            assert_eq!(decode_label_name(path).unwrap(), expected);
        }
        assert!(decode_label_name("").is_err() && decode_label_name("%ff").is_err());
    }
}
