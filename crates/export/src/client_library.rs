//! The ways in which other libraries write the bounds of buckets.

use crate::number::canonical_bound;

/// Another library, whose scrapes tachometer's can resemble, so that replacing it changes no
/// series.
///
/// Prometheus 2 and VictoriaMetrics store the labels `le` and `quantile` as they are written, so
/// `le="1"` and `le="1.0"` are different series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientLibrary {
    /// The crates `prometheus` and `metrics-exporter-prometheus`. They serve the text format, and
    /// write bounds as `1`, `0.00001` and `1000000`.
    Prometheus,
    /// The crate `prometheus-client` with `encoding::text`, and vise. They serve OpenMetrics without
    /// `_created` lines, and write bounds as `1.0`, `0.00001` and `1000000.0`. Requires the `http`
    /// feature.
    #[cfg(feature = "dtoa")]
    PrometheusClient,
    /// The crate `prometheus-client` with `encoding::prometheus_text`, which it has from 0.26. It
    /// serves the text format, and writes bounds as Go does: `1`, `1e-05` and `1e+06`.
    PrometheusClientText,
}

impl ClientLibrary {
    /// Whether the library writes OpenMetrics, and gives a metric its type even where the
    /// specification forbids that.
    #[inline]
    pub(crate) fn has_lenient_openmetrics(self) -> bool {
        match self {
            ClientLibrary::Prometheus | ClientLibrary::PrometheusClientText => false,
            #[cfg(feature = "dtoa")]
            ClientLibrary::PrometheusClient => true,
        }
    }
}

/// Returns the label `le` as `library` writes it, or else in its canonical form.
pub(crate) fn format_bound(bound: f64, library: Option<ClientLibrary>) -> String {
    let Some(library) = library.filter(|_| bound.is_finite()) else {
        return canonical_bound(bound);
    };
    match library {
        ClientLibrary::Prometheus => bound.to_string(),
        ClientLibrary::PrometheusClientText => {
            // Adding zero turns a negative zero into a positive one.
            let canonical = canonical_bound(bound + 0.0);
            canonical.strip_suffix(".0").unwrap_or(&canonical).to_owned()
        }
        // Its digits often differ from the standard library's in the last place.
        #[cfg(feature = "dtoa")]
        ClientLibrary::PrometheusClient => dtoa::Buffer::new().format(bound).to_owned(),
    }
}
