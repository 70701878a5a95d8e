//! Includes the registry of another metrics library in each snapshot.

use super::flat::{escape_label_name, escape_metric_name};
use super::format::{self, PageFormat};
use super::{Sample, SampleFamily, SampleKind, SampleValue, Samples};
use std::fmt::Display;
use tachometer_engine::Registry;
use tachometer_engine::diagnostics::{Level, Part, registry_condition};
use tachometer_engine::external::{CollectedFamily, CollectedValue, add_publishing_collector};
use tachometer_support::sync::Mutex;

/// Includes the metrics of another library in each snapshot of `registry`.
///
/// `encode` appends the metrics to a string, in the Prometheus text format or as OpenMetrics. Only
/// text is exchanged, so any version of `prometheus` or `prometheus-client` works:
///
/// ```
/// use prometheus_client::encoding::text::encode;
/// use tachometer::{Registry, source};
/// let registry = Registry::global();
///
/// source::include(registry, |text| {
///     prometheus::TextEncoder::new().encode_utf8(&prometheus::gather(), text)
/// });
///
/// let client = prometheus_client::registry::Registry::default();
/// source::include(registry, move |text| encode(text, &client));
/// ```
///
/// Unlike a [`Source`](crate::Source), `encode` is not polled. It is called just before each
/// snapshot, for as long as the registry exists, so the values are current. The series keep their
/// names and labels, and the only labels added are those of the registry's
/// [scope](Registry::scope). There is no limit on the number of series.
///
/// | Type | In the snapshot |
/// |---|---|
/// | Counter | A [float counter](tachometer_engine::Kind::FloatCounter) |
/// | Histogram | A [float histogram](tachometer_engine::Kind::FloatHistogram) with the same bounds, counts and sum. If the series of one metric have different bounds, the metric is split into `_bucket`, `_sum` and `_count` series |
/// | Summary | The same series as a [`Summary`](tachometer_engine::Summary) |
/// | Any other | A gauge |
///
/// Exemplars and timestamps are left out.
///
/// The application may have a histogram of the same name if that is a `FloatHistogram`, or a
/// `Timing` or `IntHistogram` with `buckets`, and the included series have all of its bounds. They
/// then lose their other bounds. Beside any other histogram they are left out, which degrades
/// monitoring, because their values could only be guessed.
///
/// A series is left out if it is already in the registry, if its metric cannot be parsed, or if the
/// `encode` call fails or [stays blocked](Registry::collect). Each of these problems is logged and
/// shown in health reports.
pub fn include<E: Display>(
    registry: &Registry,
    encode: impl FnMut(&mut String) -> Result<(), E> + Send + 'static,
) {
    let recovery_message = "an included registry can be read again";
    let condition = registry_condition(registry, Part::Source, recovery_message);
    let encoder = Mutex::new((encode, String::new()));
    add_publishing_collector(registry, "an included registry", move || {
        // If an earlier call of `encode` has not returned, leave the series out of this snapshot.
        // Do not wait for that call: in a forked child, it will never return.
        let mut encoder = encoder.try_lock()?;
        let (encode, text) = &mut *encoder;
        text.clear();
        let encoded = encode(text).map_err(|error| error.to_string());
        let (families, problem) = match encoded.and_then(|()| parse(text)) {
            Ok(samples) => {
                let malformed = samples.malformed().next().map(ToString::to_string);
                let families = samples.families.into_iter().map(to_collected_family);
                (Some(families.collect::<Vec<_>>()), malformed)
            }
            Err(error) => (None, Some(error)),
        };
        match problem {
            Some(problem) => {
                let effect = "series of an included registry are left out";
                let line = format!("{effect}: {problem}");
                condition.raise_with_log(Level::Warn, format_args!("{effect}; see the log"), line);
            }
            None => condition.clear(),
        }
        families
    });
}

fn parse(text: &str) -> Result<Samples, String> {
    let is_open_metrics = text.trim_end().lines().next_back() == Some("# EOF");
    let format = if is_open_metrics { PageFormat::OpenMetrics } else { PageFormat::Text };
    format::parse(format, text.as_bytes(), None).map_err(|error| error.to_string())
}

fn to_collected_family(family: SampleFamily) -> CollectedFamily {
    let SampleFamily { name, kind, help, series, .. } = family;
    let convert = |Sample { mut labels, value, .. }| {
        for (name, _) in &mut labels {
            *name = escape_label_name(name);
        }
        // A series needs the same label order in every snapshot, which `prometheus-client` does not
        // guarantee. Sort after escaping, because escaping can change the order.
        labels.sort_unstable();
        Some((labels, to_collected_value(kind, value)?))
    };
    let series = series.into_iter().filter_map(convert).collect();
    CollectedFamily { name: escape_metric_name(&name), help, series }
}

fn to_collected_value(kind: SampleKind, value: SampleValue) -> Option<CollectedValue> {
    Some(match value {
        SampleValue::Number(value) if kind == SampleKind::Counter => CollectedValue::Counter(value),
        SampleValue::Number(value) => CollectedValue::Gauge(value),
        SampleValue::Classic(histogram) => {
            let finite = histogram.buckets.into_iter().filter(|(bound, _)| *bound != f64::INFINITY);
            CollectedValue::Histogram {
                buckets: finite.map(|(bound, count)| (bound, count as u64)).collect(),
                sum: histogram.sum.unwrap_or(f64::NAN),
                count: histogram.count as u64,
            }
        }
        SampleValue::Summary(summary) => CollectedValue::Summary {
            quantiles: summary.quantiles,
            sum: summary.sum.unwrap_or(f64::NAN),
            count: summary.count.unwrap_or(0.0) as u64,
        },
        // The text formats never produce `Hdr` or `Native` values.
        SampleValue::Hdr(_) | SampleValue::Native(_) | SampleValue::Malformed(_) => return None,
    })
}
