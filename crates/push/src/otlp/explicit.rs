//! Converts the exponential histograms of an encoded OTLP request to explicit buckets.
//!
//! Converting the request instead of the snapshot also covers payloads that are already queued.

use serde_json::{Value as Json, json};
use std::collections::HashMap;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Buckets, Kind, Snapshot, Unit};
use tachometer_export::fields::Fields;
use tachometer_export::wire::Wire as _;
use tachometer_support::varint;

/// The explicit bucket bounds of each histogram, by metric name.
#[derive(Debug, Default)]
pub(super) struct Bounds {
    /// The ID of the layout (a snapshot's list of metrics) that `by_name` was built from.
    layout_id: u64,
    by_name: HashMap<String, &'static [f64]>,
}

/// The buckets of an exponential histogram's data point.
///
/// The bucket with index `i` covers `(base^i, base^(i + 1)]`, where `base` is `2^(2^-scale)`.
#[derive(Default)]
struct ExponentialBuckets {
    scale: i64,
    zero_count: u64,
    /// The index of the bucket whose count is `counts[0]`.
    offset: i64,
    counts: Vec<u64>,
}

impl Bounds {
    /// Rebuilds the bounds if the layout of `snapshot` differs from that of the previous call.
    pub(super) fn update(&mut self, snapshot: &Snapshot) {
        let layout = &snapshot.columns().layout;
        if std::mem::replace(&mut self.layout_id, layout.id) != layout.id {
            let definitions = layout.families.iter().map(|family| &family.definition);
            let histograms = definitions.filter(|definition| definition.kind == Kind::Histogram);
            self.by_name = histograms
                .map(|metric| (metric.name.clone(), metric.buckets.bounds(metric.unit)))
                .collect();
        }
    }

    /// Returns the converted request, or `None` if it is invalid. `has_full_resolution` means that
    /// no buckets were merged to encode the request.
    pub(super) fn convert(
        &self,
        request: &[u8],
        is_json: bool,
        has_full_resolution: bool,
    ) -> Option<Vec<u8>> {
        let converter = Converter { bounds: self, has_full_resolution };
        if is_json {
            let mut request = serde_json::from_slice(request).ok()?;
            converter.convert_json(&mut request)?;
            return serde_json::to_vec(&request).ok();
        }
        // The metrics are at `resource_metrics` (field 1), `scope_metrics` (2), `metrics` (2).
        let convert_scope =
            |scope: &[u8]| map_field(scope, 2, |metric| converter.convert_metric(metric));
        map_field(request, 1, |resource| map_field(resource, 2, convert_scope))
    }
}

/// The settings of one call to [`Bounds::convert`].
struct Converter<'a> {
    bounds: &'a Bounds,
    has_full_resolution: bool,
}

impl Converter<'_> {
    /// Returns the bounds of the histogram `name`. A histogram that no longer exists gets the
    /// default bounds of its unit.
    fn bounds(&self, name: &str, unit: &str) -> &'static [f64] {
        self.bounds.by_name.get(name).copied().unwrap_or_else(|| {
            Buckets::Auto.bounds(match unit {
                "s" => Unit::Nanoseconds,
                "By" => Unit::Bytes,
                _ => Unit::None,
            })
        })
    }

    /// Returns one count for each bound, and one for larger values.
    ///
    /// A bound can fall inside an exponential bucket, whose count must then go to one side of it.
    /// With `has_full_resolution`, the count goes below the bound, where values equal to the bound
    /// belong. Otherwise the count goes above the bound. A later request with finer buckets can
    /// then only move counts downwards across the bound, so the cumulative count at the bound never
    /// decreases.
    fn explicit_counts(&self, point: &ExponentialBuckets, bounds: &[f64]) -> Vec<u64> {
        let mut counts = vec![0; bounds.len() + 1];
        counts[bounds.partition_point(|bound| *bound < 0.0)] = point.zero_count;
        let lower_edge = |index: i64| (index as f64 * (-point.scale as f64).exp2()).exp2();
        for (index, count) in (point.offset..).zip(&point.counts).filter(|(_, count)| **count > 0) {
            let value = if self.has_full_resolution {
                lower_edge(index).next_up()
            } else {
                lower_edge(index + 1)
            };
            counts[bounds.partition_point(|bound| *bound < value)] += count;
        }
        counts
    }

    /// Converts a `Metric`. Its fields are 1 `name`, 3 `unit`, 9 `histogram` and
    /// 10 `exponential_histogram`.
    fn convert_metric(&self, metric: &[u8]) -> Option<Vec<u8>> {
        let text = |number| {
            let bytes = Fields::new(metric).find_map(|field| field.bytes(number));
            std::str::from_utf8(bytes.unwrap_or_default()).ok()
        };
        let mut out = Vec::new();
        for field in Fields::new(metric) {
            let Some(histogram) = field.bytes(10) else {
                out.extend_from_slice(field.raw);
                continue;
            };
            let bounds = self.bounds(text(1)?, text(3)?);
            let converted = map_field(histogram, 1, |point| self.convert_point(point, bounds))?;
            write_message(&mut out, 9, &converted);
        }
        Some(out)
    }

    /// Converts an `ExponentialHistogramDataPoint` to a `HistogramDataPoint`.
    fn convert_point(&self, point: &[u8], bounds: &[f64]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut buckets = ExponentialBuckets::default();
        for field in Fields::new(point) {
            let value = field.value;
            // Collect the buckets, and copy the other fields under their new field numbers.
            match field.number {
                // `attributes`
                1 => write_message(&mut out, 9, value.bytes().ok()?),
                // `scale`
                6 => buckets.scale = value.sint().ok()?,
                // `zero_count` is a `fixed64`, which has the same wire type as a `double`.
                7 => buckets.zero_count = value.double().ok()?.to_bits(),
                // `positive`, whose fields are 1 `offset` and 2 `bucket_counts`
                8 => {
                    for field in Fields::new(value.bytes().ok()?) {
                        if field.number == 1 {
                            buckets.offset = field.value.sint().ok()?;
                        }
                        let mut packed = field.bytes(2).unwrap_or_default();
                        while !packed.is_empty() {
                            buckets.counts.push(varint::take(&mut packed).ok()?);
                        }
                    }
                }
                // `exemplars`, `min` and `max`
                11 => write_message(&mut out, 8, value.bytes().ok()?),
                12 => out.double(11, value.double().ok()?),
                13 => out.double(12, value.double().ok()?),
                // Times, count, sum and flags have the same numbers in both messages.
                _ => out.extend_from_slice(field.raw),
            }
        }

        // Fields 6 and 7 are `bucket_counts` and `explicit_bounds`.
        let counts = self.explicit_counts(&buckets, bounds);
        out.bytes(6, &counts.iter().flat_map(|count| count.to_le_bytes()).collect::<Vec<_>>());
        out.bytes(7, &bounds.iter().flat_map(|bound| bound.to_le_bytes()).collect::<Vec<_>>());
        Some(out)
    }

    /// Converts a whole JSON request in place.
    fn convert_json(&self, request: &mut Json) -> Option<()> {
        let scopes = array_items(request, "resourceMetrics")
            .flat_map(|resource| array_items(resource, "scopeMetrics"));
        for metric in scopes.flat_map(|scope| array_items(scope, "metrics")) {
            let Some(mut histogram) = metric.as_object_mut()?.remove("exponentialHistogram") else {
                continue;
            };
            let bounds =
                self.bounds(metric["name"].as_str()?, metric["unit"].as_str().unwrap_or(""));
            for point in array_items(&mut histogram, "dataPoints") {
                let fields = point.as_object_mut()?;
                let mut remove_field = |key| fields.remove(key).unwrap_or_default();
                let parse_count =
                    |count: &Json| count.as_str().and_then(|text| text.parse().ok()).unwrap_or(0);
                let mut positive = remove_field("positive");
                let buckets = ExponentialBuckets {
                    scale: remove_field("scale").as_i64().unwrap_or(0),
                    zero_count: parse_count(&remove_field("zeroCount")),
                    offset: positive["offset"].as_i64().unwrap_or(0),
                    counts: array_items(&mut positive, "bucketCounts")
                        .map(|value| parse_count(value))
                        .collect(),
                };
                point["bucketCounts"] =
                    self.explicit_counts(&buckets, bounds).iter().map(u64::to_string).collect();
                point["explicitBounds"] = json!(bounds);
            }
            metric["histogram"] = histogram;
        }
        Some(())
    }
}

fn array_items<'a>(
    object: &'a mut Json,
    key: &str,
) -> impl Iterator<Item = &'a mut Json> + use<'a> {
    object.get_mut(key).and_then(Json::as_array_mut).into_iter().flatten()
}

/// Appends a nested message, even if it is empty.
fn write_message(out: &mut Vec<u8>, number: u32, message: &[u8]) {
    out.length(number, message.len());
    out.extend_from_slice(message);
}

/// Copies `message`, with `convert` applied to each nested message in field `number`.
fn map_field(
    message: &[u8],
    number: u32,
    convert: impl Fn(&[u8]) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut fields = Fields::new(message);
    for field in &mut fields {
        match field.bytes(number.into()) {
            Some(nested) => write_message(&mut out, number, &convert(nested)?),
            None => out.extend_from_slice(field.raw),
        }
    }
    fields.end().ok()?;
    Some(out)
}
