//! Chooses the dashboard panels for a history directory.
//!
//! Panels come from *bundles*, which are declared sets of metrics. The catalogue's ready-made
//! bundles keep their declared panels. The application's own declarations are unavailable, so its
//! panels are derived from metric names and types.

use std::collections::BTreeMap;
use std::time::Duration;

use tachometer::declare::{Bundle, Series};
use tachometer::query::{Metadata, Source};
use tachometer::{Kind, Unit, catalogue};

use super::ms;

/// The number of panels shown for each group of application metrics. The rest are collapsed.
const MAX_HEADLINES: usize = 6;

/// Returns the catalogue bundles that have data between the Unix times `from` and `to`. Any other
/// bundle would show empty panels, and its rules would report missing metrics.
pub(super) fn from_catalogue(
    source: &dyn Source,
    (from, to): (Duration, Duration),
) -> anyhow::Result<Vec<Bundle>> {
    let names = source.label_values("__name__", &[], ms(from), ms(to))?;
    let has_data = |bundle: &Bundle| {
        let mut series = bundle.series().iter().map(|series| series.full_name());
        series.any(|name| names.binary_search_by(|known| (**known).cmp(name)).is_ok())
    };
    Ok(catalogue::declarations().into_iter().filter(has_data).map(Bundle::where_present).collect())
}

/// Groups the metrics that are not in `catalogue_bundles` into bundles, by the first word of their
/// names.
pub(super) fn from_metadata(source: &dyn Source, catalogue_bundles: &[Bundle]) -> Vec<Bundle> {
    let mut groups: BTreeMap<String, Vec<Metadata>> = BTreeMap::new();
    for metric in source.metadata(None) {
        let name = &metric.metric;
        let is_known = catalogue_bundles
            .iter()
            .any(|bundle| bundle.series().iter().any(|s| s.full_name() == name));
        // Skip the results of recording rules, whose names have a colon or only one word.
        let is_plain = name.bytes().all(|byte| byte == b'_' || byte.is_ascii_alphanumeric());
        let word = name.split_once('_').map(|(word, _)| word).filter(|word| !word.is_empty());
        let Some(word) = word.filter(|word| is_plain && !is_known && *word != "tachometer") else {
            continue;
        };
        // Series such as `ALERTS_FOR_STATE` hold the state of alerts, not application metrics.
        if !name.starts_with("ALERTS") {
            groups.entry(format!("{word}_")).or_default().push(metric);
        }
    }
    groups.into_iter().map(|(prefix, metrics)| bundle(&prefix, &metrics)).collect()
}

/// Builds a bundle with one panel for each of `metrics`, whose names start with `prefix`.
fn bundle(prefix: &str, metrics: &[Metadata]) -> Bundle {
    let series = metrics.iter().enumerate().map(|(nth, metric)| {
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
        if nth < MAX_HEADLINES && kind != Kind::Info { series.headline() } else { series }
    });
    let series = series.collect();
    // The bundle has no title, help text or related bundles, and its prefix is not replaced.
    Bundle::new(("Recorded", "", ""), (prefix, prefix, &[]), series)
}
