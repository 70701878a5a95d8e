//! The formats of `/metrics`, each with a media type and an encoder.

use super::negotiation::{self, MediaType};
use std::sync::Arc;
use tachometer_engine::Error;
#[cfg(feature = "json")]
use tachometer_export::JsonEncoder;
use tachometer_export::scrape::Resumable;
use tachometer_export::{
    ClientLibrary, CsvEncoder, Encoder, OpenMetricsEncoder, ProtobufEncoder, TextEncoder,
};

// The media types of the built-in formats that Prometheus scrapes.
const TEXT: &str = "text/plain; version=0.0.4";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0";
const PROTOBUF: &str =
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

/// The encoder of a format.
pub(super) enum FormatEncoder {
    /// Reports its memory, and its output can be streamed.
    Resumable(Box<dyn Resumable>),
    /// Reports its memory.
    BuiltIn(Box<dyn Encoder>),
    /// Belongs to the application.
    Custom(Box<dyn Encoder>),
}

impl FormatEncoder {
    pub(super) fn content_type(&self) -> &str {
        match self {
            FormatEncoder::Resumable(encoder) => encoder.content_type(),
            FormatEncoder::BuiltIn(encoder) | FormatEncoder::Custom(encoder) => {
                encoder.content_type()
            }
        }
    }
}

type NewEncoder = fn() -> FormatEncoder;

/// The media type and encoder of each built-in format. The first format is the default, for clients
/// that have no preference or accept none of the formats.
///
/// Media type parameters distinguish versions. For example, `text/plain; version=0.0.4` matches a
/// request for `text/plain`, but not a request for `text/plain; version=1.0.0`.
const BUILT_IN: &[(&str, NewEncoder)] = &[
    (TEXT, || FormatEncoder::Resumable(Box::new(TextEncoder::new()))),
    (OPENMETRICS, || FormatEncoder::Resumable(Box::new(OpenMetricsEncoder::new()))),
    (PROTOBUF, || FormatEncoder::BuiltIn(Box::new(ProtobufEncoder::new()))),
    #[cfg(feature = "json")]
    ("application/json", || FormatEncoder::BuiltIn(Box::new(JsonEncoder::new()))),
    ("text/csv", || FormatEncoder::BuiltIn(Box::new(CsvEncoder::new()))),
];

#[derive(Clone)]
struct Format {
    /// The media type as it was written.
    text: String,
    media: MediaType,
    new_encoder: Arc<dyn Fn() -> FormatEncoder + Send + Sync>,
}

tachometer_engine::debug! { Format { text } }

#[derive(Clone, Debug)]
pub(super) struct Formats(Vec<Format>);

impl Default for Formats {
    fn default() -> Self {
        let mut formats = Formats(Vec::new());
        for (media, encoder) in BUILT_IN {
            formats.add(media, encoder).expect("built-in media types are valid");
        }
        formats
    }
}

impl Formats {
    /// Adds a format with the media type `text`, replacing any format that has the same media type.
    pub(super) fn add(
        &mut self,
        text: &str,
        encoder: impl Fn() -> FormatEncoder + Send + Sync + 'static,
    ) -> Result<(), Error> {
        let media = MediaType::parse(text).ok_or_else(|| Error::InvalidSetting {
            setting: "format",
            reason: format!(
                "{text:?} is not a media type; write it as in \"text/plain; version=0.0.4\""
            ),
        })?;
        let format = Format { text: text.to_owned(), media, new_encoder: Arc::new(encoder) };
        match self.0.iter_mut().find(|existing| existing.media == format.media) {
            Some(existing) => *existing = format,
            None => self.0.push(format),
        }
        Ok(())
    }

    /// Sets whether OpenMetrics has `_created` lines. The encoder is compiled in each module that
    /// creates one, so only this module does.
    pub(super) fn set_created(&mut self, enabled: bool) -> Result<(), Error> {
        let encoder = move || Box::new(OpenMetricsEncoder::new().created(enabled));
        self.add(OPENMETRICS, move || FormatEncoder::Resumable(encoder()))
    }

    /// Answers requests for the formats that Prometheus scrapes as `library` would.
    pub(super) fn resemble(&mut self, library: ClientLibrary) -> Result<(), Error> {
        let text = move || FormatEncoder::Resumable(Box::new(TextEncoder::new().resemble(library)));
        let native = move || match library {
            ClientLibrary::PrometheusClient => {
                FormatEncoder::Resumable(Box::new(OpenMetricsEncoder::new().resemble(library)))
            }
            _ => text(),
        };
        self.add(TEXT, text)?;
        self.add(OPENMETRICS, native)?;
        self.add(PROTOBUF, native)
    }

    /// Returns the index of the format that a client with this `Accept` header prefers.
    pub(super) fn choose(&self, accept: &str) -> usize {
        negotiation::preferred_format(accept, self.0.iter().map(|format| &format.media))
    }

    /// Creates an encoder for the format at `index`.
    pub(super) fn encoder(&self, index: usize) -> FormatEncoder {
        (self.0[index].new_encoder)()
    }

    /// Returns the media type of each format.
    pub(super) fn media_types(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|format| &*format.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_types_select_their_own_encoder() {
        let formats = Formats::default();
        assert_eq!(formats.0.len(), BUILT_IN.len(), "built-in media types must be distinct");
        for (index, format) in formats.0.iter().enumerate() {
            let encoder = formats.encoder(index);
            // Requesting an encoder's own content type selects that encoder.
            assert_eq!(formats.choose(encoder.content_type()), index, "{format:?}");
            assert_eq!(formats.choose(&format.text), index, "{format:?}");
        }
    }

    #[test]
    fn custom_format_is_added_or_replaces_a_built_in_one() {
        let mut formats = Formats::default();
        let custom = || FormatEncoder::Custom(Box::new(TextEncoder::new()));
        formats.add("application/x-own", custom).unwrap();
        assert_eq!(formats.choose("application/x-own"), BUILT_IN.len());
        formats.add("text/plain;version=\"0.0.4\"", custom).unwrap();
        assert_eq!(formats.0.len(), BUILT_IN.len() + 1);
        let error = formats.add("text", custom).unwrap_err();
        assert!(error.to_string().contains("\"text\" is not a media type"), "{error}");
    }
}
