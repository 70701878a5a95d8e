//! Reads the Prometheus text format: [`read`] any valid response, and [`parse`] one of tachometer's.

mod parser;

pub use parser::{Family, Histogram, Sample, histograms, parse_scaled, read, read_sample};

use std::collections::BTreeMap;

/// The unparsed value of each sample, by name and labels.
pub type Samples = BTreeMap<(String, Vec<(String, String)>), String>;

/// Parses a scrape response of counters, gauges and histograms.
///
/// # Panics
///
/// Panics if the response is invalid, or uses a freedom of the format that the encoder must not: a
/// family without `HELP` and `TYPE`, a comment, optional blanks, a timestamp or an exponent.
pub fn parse(body: &str) -> Samples {
    let families = read(body.as_bytes()).unwrap_or_else(|error| panic!("{error}"));
    let (mut lines, mut samples) = (body.split_terminator('\n'), Samples::new());
    for Family { name, kind, samples: family_samples, .. } in families {
        let kind = kind.unwrap_or_default();
        assert!(["counter", "gauge", "histogram"].contains(&&*kind), "{name} is a {kind:?}");
        let help = lines.next().unwrap();
        assert!(help.starts_with(&format!("# HELP {name} ")), "not the help of {name}: {help:?}");
        assert_eq!(lines.next(), Some(&*format!("# TYPE {name} {kind}")));
        for sample in family_samples {
            assert_eq!(lines.next(), Some(&*shortest_line(&sample)));
            assert!(!sample.value.contains(['e', 'E']), "{sample:?} has an exponent");
            samples.insert((sample.name, sample.labels), sample.value);
        }
    }
    assert_eq!(lines.next(), None);
    samples
}

fn shortest_line(Sample { name, labels, value }: &Sample) -> String {
    let escape = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let pairs = labels.iter().map(|(label, value)| format!("{label}=\"{}\"", escape(value)));
    match &*Vec::from_iter(pairs).join(",") {
        "" => format!("{name} {value}"),
        labels => format!("{name}{{{labels}}} {value}"),
    }
}

/// Returns the value of a sample of `name` that has all of `labels`. Bucket bounds are compared as
/// numbers.
pub fn value<'a>(samples: &'a Samples, name: &str, labels: &[(&str, &str)]) -> Option<&'a str> {
    let number = |text: &str| text.parse::<f64>().ok();
    let same = |key: &str, a: &str, b: &str| a == b || key == "le" && number(a) == number(b);
    let has = |all: &[(String, String)]| {
        labels.iter().all(|(k, v)| all.iter().any(|(key, value)| key == k && same(k, value, v)))
    };
    samples.iter().find(|((n, all), _)| n == name && has(all)).map(|(_, value)| value.as_str())
}
