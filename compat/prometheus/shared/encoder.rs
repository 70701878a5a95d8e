//! Encoders of the exposition formats
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/>).

use crate::proto::{Metric, MetricFamily, MetricType};
use crate::{Error, Result};
use std::fmt::Write as _;
use std::io::Write;

/// The content type of the text format.
pub const TEXT_FORMAT: &str = "text/plain; version=0.0.4";

/// The content type of the protobuf format.
#[cfg(feature = "protobuf")]
pub const PROTOBUF_FORMAT: &str =
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

/// Writes metrics in an exposition format.
pub trait Encoder {
    /// Writes `mfs`. Returns an error if writing fails, or if a family has no name or no series.
    fn encode<W: Write>(&self, mfs: &[MetricFamily], writer: &mut W) -> Result<()>;

    /// Returns the content type of the format.
    fn format_type(&self) -> &str;
}

fn check_family(family: &MetricFamily) -> Result<()> {
    match (family.name(), family.get_metric()) {
        (name, []) => Err(Error::Msg(format!("the metric family {name:?} has no metrics"))),
        ("", _) => Err(Error::Msg(format!("a metric family has no name: {family:?}"))),
        _ => Ok(()),
    }
}

/// Writes the length-delimited protobuf format.
#[cfg(feature = "protobuf")]
#[derive(Debug, Default)]
pub struct ProtobufEncoder;

#[cfg(feature = "protobuf")]
impl ProtobufEncoder {
    /// Creates an encoder.
    pub fn new() -> ProtobufEncoder {
        ProtobufEncoder
    }
}

#[cfg(feature = "protobuf")]
impl Encoder for ProtobufEncoder {
    fn encode<W: Write>(&self, mfs: &[MetricFamily], writer: &mut W) -> Result<()> {
        use crate::proto::wire;
        for family in mfs {
            check_family(family)?;
            let mut bytes = Vec::new();
            wire::write_delimited(&wire::encode(family), &mut bytes);
            writer.write_all(&bytes)?;
        }
        Ok(())
    }

    fn format_type(&self) -> &str {
        PROTOBUF_FORMAT
    }
}

/// Writes the text format.
#[derive(Debug, Default)]
pub struct TextEncoder;

impl TextEncoder {
    /// Creates an encoder.
    pub fn new() -> TextEncoder {
        TextEncoder
    }

    /// Like [`Encoder::encode`], but appends to a string.
    pub fn encode_utf8(&self, metric_families: &[MetricFamily], buf: &mut String) -> Result<()> {
        for family in metric_families {
            check_family(family)?;
            write_family(family, buf);
        }
        Ok(())
    }

    /// Like [`Encoder::encode`], but returns a string.
    pub fn encode_to_string(&self, metric_families: &[MetricFamily]) -> Result<String> {
        let mut text = String::new();
        self.encode_utf8(metric_families, &mut text).map(|()| text)
    }
}

impl Encoder for TextEncoder {
    fn encode<W: Write>(&self, mfs: &[MetricFamily], writer: &mut W) -> Result<()> {
        let mut text = String::new();
        for family in mfs {
            text.clear();
            self.encode_utf8(std::slice::from_ref(family), &mut text)?;
            writer.write_all(text.as_bytes())?;
        }
        Ok(())
    }

    fn format_type(&self) -> &str {
        TEXT_FORMAT
    }
}

/// Appends `family` to `out` in the text format.
fn write_family(family: &MetricFamily, out: &mut String) {
    let (name, metric_type) = (family.name(), family.get_field_type());
    if !family.help().is_empty() {
        out.extend(["# HELP ", name, " "]);
        escape(family.help(), false, out);
        out.push('\n');
    }
    out.extend(["# TYPE ", name, " ", &format!("{metric_type:?}").to_lowercase(), "\n"]);
    for metric in family.get_metric() {
        let mut write_line = |suffix, extra_label: Option<(&str, &str)>, value| {
            out.extend([name, suffix]);
            write_sample(metric, extra_label, value, out);
        };
        let (sum, count) = match metric_type {
            MetricType::HISTOGRAM => {
                let histogram = metric.get_histogram();
                for bucket in histogram.get_bucket() {
                    let bound = bucket.upper_bound().to_string();
                    write_line("_bucket", Some(("le", &bound)), bucket.cumulative_count() as f64);
                }
                if histogram.get_bucket().iter().all(|bucket| bucket.upper_bound() != f64::INFINITY)
                {
                    write_line("_bucket", Some(("le", "+Inf")), histogram.sample_count() as f64);
                }
                (histogram.sample_sum(), histogram.sample_count())
            }
            MetricType::SUMMARY => {
                let summary = metric.get_summary();
                for entry in summary.get_quantile() {
                    write_line(
                        "",
                        Some(("quantile", &entry.quantile().to_string())),
                        entry.value(),
                    );
                }
                (summary.sample_sum(), summary.sample_count())
            }
            _ => {
                write_line("", None, metric.scalar_value(metric_type));
                continue;
            }
        };
        write_line("_sum", None, sum);
        write_line("_count", None, count as f64);
    }
}

/// Writes the part of a line after the name: the labels, the value and any timestamp. `extra_label`
/// is the name and value of a label that follows those of `metric`.
fn write_sample(metric: &Metric, extra_label: Option<(&str, &str)>, value: f64, out: &mut String) {
    let labels = metric.get_label().iter().map(|label| (label.name(), label.value()));
    let mut separator = "{";
    for (name, value) in labels.chain(extra_label) {
        out.extend([separator, name, "=\""]);
        escape(value, true, out);
        out.push('"');
        separator = ",";
    }
    // Close the braces if there was at least one label.
    if separator == "," {
        out.push('}');
    }
    // Writing to a string cannot fail.
    let _ = match metric.timestamp_ms() {
        0 => writeln!(out, " {value}"),
        timestamp => writeln!(out, " {value} {timestamp}"),
    };
}

/// Appends `text` with backslashes and newlines escaped. If `is_quoted`, the text is a label value,
/// so double quotes are escaped too.
fn escape(text: &str, is_quoted: bool, out: &mut String) {
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '"' if is_quoted => out.push_str("\\\""),
            other => out.push(other),
        }
    }
}
