//! Decodes the line-based formats. No name or label value of this test needs escaping.

use crate::catalogue::Kind;
use crate::samples::{Part, Samples, identify};

/// Returns the lines of `body`, except for the `metrics` adapter's metrics about itself.
fn lines(body: &[u8]) -> impl Iterator<Item = &str> {
    std::str::from_utf8(body).unwrap().lines().filter(|line| !line.contains("tachometer_facade_"))
}

/// Splits text such as `a=1,b=2` into names and values.
fn pairs(text: &str, separator: char, assignment: char) -> impl Iterator<Item = (&str, &str)> {
    text.split(separator).map(move |pair| pair.split_once(assignment).unwrap())
}

/// Returns the part of a series, such as its count or sum, that the field `name` holds. The field
/// "value" holds `part`, which the caller derives from the line's metric name and labels.
fn field_part(name: &str, part: Part) -> Part {
    match name {
        "value" => part,
        "count" => Part::Count,
        "sum" => Part::Sum,
        "min" => Part::Min,
        "max" => Part::Max,
        _ => match (name.strip_prefix("le_"), name.strip_prefix('p')) {
            (Some(bound), _) => Part::bucket(bound.parse().unwrap()),
            (_, Some(digits)) => Part::quantile(format!("0.{digits}").parse().unwrap()),
            _ => panic!("unknown field {name}"),
        },
    }
}

/// Decodes Prometheus text and OpenMetrics.
pub fn text(body: &[u8]) -> Samples {
    let (mut samples, mut declared_type, mut types) = (Samples::default(), "", Vec::new());
    for line in lines(body) {
        if let Some(declaration) = line.strip_prefix("# TYPE ") {
            declared_type = declaration.split_once(' ').unwrap().1;
        } else if !line.starts_with('#') && !line.contains("_created{") {
            let (name, rest) = line.split_once('{').unwrap();
            let (labels, value) = rest.split_once("} ").unwrap();
            let (series, part) = identify(name, pairs(labels, ',', '=')).unwrap();
            samples.add(series, part, value.parse().unwrap());
            types.push((series.0, declared_type));
        }
    }
    // OpenMetrics, whose body ends with `# EOF`, forbids negative numbers and NaN in a histogram or
    // summary. A metric that has such a number must be declared with another type.
    let has_forbidden_number = |metric| {
        let mut metric_samples =
            samples.values.iter().filter(|(((owner, _), _), _)| *owner == metric);
        metric_samples.any(|((_, part), value)| match part {
            Part::Bucket(bound) => *bound < 0,
            Part::Quantile(_) => *value < 0.0,
            Part::Sum => value.is_nan() || *value < 0.0,
            _ => false,
        })
    };
    types.dedup();
    for (metric, declared_type) in types {
        let has_usual_type = !(body.ends_with(b"# EOF\n") && has_forbidden_number(metric));
        assert_eq!(
            declared_type == metric.kind.prometheus_type(),
            has_usual_type,
            "{metric:?} is {declared_type}"
        );
    }
    samples
}

pub fn influx(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for line in lines(body) {
        let [head, fields, _] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let (name, tags) = head.split_once(',').unwrap();
        let (series, part) = identify(name, pairs(tags, ',', '=')).unwrap();
        for (name, value) in pairs(fields, ',', '=') {
            let part = field_part(name, part);
            // InfluxDB rejects a field whose type changes, so check that exactly the integer fields
            // have the suffix `i`.
            let is_integer = matches!(series.0.kind, Kind::Counter | Kind::UpDownCounter)
                || matches!(part, Part::Count | Part::Bucket(_));
            assert_eq!(value.ends_with('i'), is_integer, "{line}");
            samples.add(series, part, value.trim_end_matches('i').parse().unwrap());
        }
    }
    samples
}

pub fn graphite(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for line in lines(body) {
        let [path, value, _] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let (name, tags) = path.split_once(';').unwrap();
        let name = name.replace(".bucket", "_bucket");
        let (name, statistic) = name.split_once('.').unwrap_or((&name, "value"));
        let (series, part) = identify(name, pairs(tags, ';', '=')).unwrap();
        samples.add(series, field_part(statistic, part), value.parse().unwrap());
    }
    samples
}

pub fn csv(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for row in lines(body).skip(1) {
        let (head, rest) = row.split_once(",\"").unwrap();
        let (labels, rest) = rest.rsplit_once("\",").unwrap();
        let (statistic, value) = rest.split_once(',').unwrap();
        let name = head.split(',').nth(1).unwrap();
        let (series, part) = identify(name, pairs(labels, ',', '=')).unwrap();
        samples.add(series, field_part(statistic, part), value.parse().unwrap());
    }
    samples
}

/// Decodes DogStatsD. From histogram lines, this reads only the count of each HDR histogram.
pub fn statsd(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for line in lines(body) {
        let (head, tags) = line.split_once("|#").unwrap();
        let (name, rest) = head.split_once(':').unwrap();
        let (series, part) = identify(name, pairs(tags, ',', ':')).unwrap();
        let fields = Vec::from_iter(rest.split('|'));
        let value: f64 = fields[0].parse().unwrap();
        match fields[1] {
            "c" => samples.add(series, part, value),
            // In StatsD, a gauge value with a sign is added to the previous value.
            "g" if rest.starts_with('-') => {
                *samples.values.get_mut(&(series, part)).unwrap() += value
            }
            "g" => samples.add(series, part, value),
            "h" if series.0.kind == Kind::Hdr => {
                // A line with the sample rate `@0.25` stands for four values.
                let rate: f64 = fields.get(2).map_or(1.0, |rate| rate[1..].parse().unwrap());
                *samples.values.entry((series, Part::Count)).or_default() += rate.recip().round();
            }
            "h" if series.0.kind == Kind::Explicit => {}
            _ => panic!("{line}"),
        }
    }
    samples
}
