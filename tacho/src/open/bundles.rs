//! Chooses the dashboard panels for a history directory.
//!
//! The catalogue's [`Bundle`]s keep their declared panels. The application's declarations are not
//! stored, so its panels are derived from metric names and types.

use std::collections::BTreeMap;

use tachometer::declare::{Bundle, Series};
use tachometer::query::{Metadata, Source};
use tachometer::{Kind, Unit, catalogue};

/// The number of panels shown for each group of application metrics. The rest are collapsed.
const MAX_HEADLINES: usize = 6;

/// Returns the catalogue bundles that have a series in `metric_names`, which must be sorted. Any
/// other bundle would show empty panels, and its rules would report missing metrics.
///
/// `Bundle::where_present` removes the returned bundles' alerts on absent series.
pub(super) fn from_catalogue(metric_names: &[String]) -> Vec<Bundle> {
    let is_stored = |series: &Series| {
        metric_names.binary_search_by_key(&series.full_name(), String::as_str).is_ok()
    };
    let has_data = |bundle: &Bundle| bundle.series().iter().any(is_stored);
    catalogue::declarations().into_iter().filter(has_data).map(Bundle::where_present).collect()
}

/// Groups the metrics that are not in `catalogue_bundles` into bundles, by the first word of their
/// names.
pub(super) fn from_metadata(source: &dyn Source, catalogue_bundles: &[Bundle]) -> Vec<Bundle> {
    let mut groups: BTreeMap<String, Vec<Metadata>> = BTreeMap::new();
    for metric in source.metadata(None) {
        let name = &metric.metric;
        let mut catalogue_series = catalogue_bundles.iter().flat_map(Bundle::series);
        let is_in_catalogue = catalogue_series.any(|series| series.full_name() == name);
        // Skip the results of recording rules, whose names are a single word or contain a colon.
        let Some((first_word, _)) = name.split_once('_') else { continue };
        let is_plain = name.bytes().all(|byte| byte == b'_' || byte.is_ascii_alphanumeric());
        // Series such as `ALERTS_FOR_STATE` hold the state of alerts.
        let is_internal = first_word == "tachometer" || name.starts_with("ALERTS");
        if is_plain && !first_word.is_empty() && !is_in_catalogue && !is_internal {
            groups.entry(format!("{first_word}_")).or_default().push(metric);
        }
    }
    groups.into_iter().map(|(prefix, metrics)| bundle(&prefix, &metrics)).collect()
}

/// Builds a bundle with one panel for each of `metrics`, whose names start with `prefix`.
fn bundle(prefix: &str, metrics: &[Metadata]) -> Bundle {
    let series = metrics.iter().enumerate().map(|(index, metric)| {
        // Declarations need static strings, so leak each metric's name and help text. Bundles are
        // built only once.
        let leak_text = |text: &str| -> &'static str { text.to_owned().leak() };
        let name = metric.metric.strip_prefix(prefix).unwrap_or(&metric.metric);
        let kind = match metric.kind {
            "counter" => Kind::Counter,
            "histogram" => Kind::Histogram,
            "stateset" => Kind::StateSet,
            "info" => Kind::Info,
            _ => Kind::Gauge,
        };
        let unit = match &*metric.unit {
            "seconds" => Unit::Seconds,
            "bytes" => Unit::Bytes,
            "ratio" => Unit::Ratio,
            _ => Unit::None,
        };
        let help = leak_text(&metric.help);
        // The series declares no labels. Its help text doubles as the question that its panel
        // answers.
        let series =
            Series::recorded(leak_text(name), help).of(kind, |_| Vec::new()).unit(unit).asks(help);
        if index < MAX_HEADLINES && kind != Kind::Info { series.headline() } else { series }
    });
    let series = series.collect();
    let (name, title, help) = ("Recorded", "", "");
    // The declared prefix is also the actual prefix, and there are no related bundles.
    Bundle::new((name, title, help), (prefix, prefix, &[]), series)
}
