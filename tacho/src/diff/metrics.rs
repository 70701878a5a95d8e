//! Compares the metrics of two scrapes, by name.

use tachometer_source::{PageFormat, SampleKind};

use super::inventory::{Inventory, Metric, is_distribution};
use super::renames::{self, Unmatched};
use super::report::{Findings, Report, Verdict, counted};
use super::scrape::Scrape;
use super::{labels, parts};

/// Lists what is gone, new or changed in `new`.
pub fn compare(old: Scrape, new: Scrape) -> Report {
    let [old, new] = &Inventory::of_both([old, new]);
    let mut names = Unmatched { gone: names_only_in(old, new), new: names_only_in(new, old) };
    let mut pairs = renames::of_metrics(&mut names, old, new);
    let kept = old.metrics.keys().filter(|name| new.metrics.contains_key(*name));
    pairs.extend(kept.map(|name| (&**name, &**name)));
    pairs.sort_unstable();

    let mut lines = Findings::new();
    for name in names.gone {
        let metric = &old.metrics[name];
        lines.push(if metric.series.is_empty() {
            let advice = "record in it, and scrape both again";
            (
                Verdict::Note,
                format!("{name}: has no series, and is not in the new scrape; {advice}"),
            )
        } else {
            (Verdict::Gone, format!("{name}: {}", describe(metric)))
        });
    }
    for name in names.new {
        lines.push((Verdict::New, format!("{name}: {}", describe(&new.metrics[name]))));
    }
    for &(old_name, new_name) in &pairs {
        let findings = compare_metric((old, old_name), (new, new_name));
        let named = |(verdict, text)| (verdict, format!("{old_name}: {text}"));
        lines.extend(findings.into_iter().map(named));
    }
    compare_created_lines(old, new, &pairs, &mut lines);
    Report::new(lines, old.metrics.len())
}

fn names_only_in<'a>(scrape: &'a Inventory, other: &Inventory) -> Vec<&'a str> {
    let names = scrape.metrics.keys().map(String::as_str);
    names.filter(|name| !other.metrics.contains_key(*name) && !has_created(other, name)).collect()
}

fn describe(metric: &Metric) -> String {
    let kind = if metric.kind == SampleKind::Unknown { "metric" } else { metric.kind.name() };
    format!("{kind} with {}", counted(metric.series.len(), "series", "series"))
}

fn compare_metric(
    (old, old_name): (&Inventory, &str),
    (new, new_name): (&Inventory, &str),
) -> Findings {
    let (before, after) = (&old.metrics[old_name], &new.metrics[new_name]);
    let mut findings = Findings::new();
    if old_name != new_name {
        findings.push((Verdict::Changed, format!("probably renamed to {new_name}")));
    }
    findings.extend(compare_types(old_name, (before.kind, old.format), (after.kind, new.format)));
    match (before.series.len(), after.series.len()) {
        _ if before.series == after.series && before.spellings == after.spellings => {}
        (0, count) => findings.push((Verdict::New, counted(count, "series", "series"))),
        (count, 0) => {
            let count = counted(count, "series", "series");
            findings.push((Verdict::Gone, format!("{count}; the metric is only declared")));
        }
        _ => {
            labels::compare(before, after, &mut findings);
            let has_native = [old.format, new.format] == [PageFormat::Protobuf; 2];
            parts::compare(before, after, has_native, &mut findings);
        }
    }
    findings
}

fn compare_types(
    name: &str,
    (before, old_format): (SampleKind, PageFormat),
    (after, new_format): (SampleKind, PageFormat),
) -> Option<(Verdict, String)> {
    if before == after
        || written_as(before, name, new_format) == after
        || written_as(after, name, old_format) == before
    {
        return None;
    }
    if before == SampleKind::Unknown {
        return Some((Verdict::New, format!("the type {}", after.name())));
    }
    // OpenMetrics forbids some histograms and summaries, such as those with a negative sum.
    let may_be_format = after == SampleKind::Unknown
        && is_distribution(before)
        && new_format == PageFormat::OpenMetrics
        && old_format != PageFormat::OpenMetrics;
    let verdict = if may_be_format { Verdict::Note } else { Verdict::Changed };
    Some((verdict, format!("the type {} is now {}", before.name(), after.name())))
}

/// Returns the type that `format` writes in place of one that it cannot express.
fn written_as(kind: SampleKind, name: &str, format: PageFormat) -> SampleKind {
    match (kind, format) {
        (SampleKind::Info | SampleKind::StateSet, PageFormat::Text | PageFormat::Protobuf) => {
            SampleKind::Gauge
        }
        (SampleKind::Counter, PageFormat::OpenMetrics) if !name.ends_with("_total") => {
            SampleKind::Unknown
        }
        _ => kind,
    }
}

/// Whether `name` is that of `_created` lines in `scrape`. In the text format, some libraries write
/// those as a gauge.
fn has_created(scrape: &Inventory, name: &str) -> bool {
    let Some(stem) = name.strip_suffix("_created") else { return false };
    let has_lines = |name: &str| scrape.metrics.get(name).is_some_and(|it| it.created_lines > 0);
    has_lines(stem) || has_lines(&format!("{stem}_total"))
}

/// Adds one line for all metrics that gain `_created` lines, and one for all that lose them.
fn compare_created_lines(
    old: &Inventory,
    new: &Inventory,
    pairs: &[(&str, &str)],
    lines: &mut Findings,
) {
    let has_them = |scrape: &Inventory, name: &str| {
        let gauge = format!("{}_created", name.strip_suffix("_total").unwrap_or(name));
        scrape.metrics[name].created_lines > 0 || scrape.metrics.contains_key(&gauge)
    };
    let (mut gained, mut lost) = (Vec::new(), Vec::new());
    for &(old_name, new_name) in pairs {
        let (before, after) = (&old.metrics[old_name], &new.metrics[new_name]);
        if after.created_lines > 0 && !before.series.is_empty() && !has_them(old, old_name) {
            gained.push(old_name);
        } else if before.created_lines > 0 && !after.series.is_empty() && !has_them(new, new_name) {
            lost.push(old_name);
        }
    }
    let subject = |names: &[&str]| {
        let metrics = counted(names.len(), "metric", "metrics");
        format!("_created lines of {metrics}, such as {}", names[0])
    };
    if !gained.is_empty() {
        let cost = "Prometheus stores each as a series; `created = false` omits them";
        lines.push((Verdict::New, format!("{}: {cost}", subject(&gained))));
    }
    if !lost.is_empty() {
        lines.push(if new.format == PageFormat::OpenMetrics {
            (Verdict::Gone, subject(&lost))
        } else {
            (Verdict::Note, format!("{}: the new scrape's format has none", subject(&lost)))
        });
    }
}
