//! Compares the metrics of two scrapes, by name.

use tachometer_source::{PageFormat, SampleKind};

use super::inventory::{Inventory, Metric};
use super::report::{Findings, Report, Verdict, counted};
use super::scrape::Scrape;
use super::unmatched::Unmatched;
use super::{labels, parts, renames};

/// A metric of the old scrape, and the same one in the new scrape.
type Pair<'a> = (&'a Metric<'a>, &'a Metric<'a>);

/// Lists what is gone, new or changed in `new`.
pub fn compare(old: &Scrape, new: &Scrape) -> Report {
    let [old, new] = &Inventory::of_both([old, new]);
    let (mut pairs, mut metrics) = match_names(old, new);
    // Every port gains these, and none of them is a metric of the program under a new name.
    let own_metrics = metrics.new.extract_if(.., |metric| metric.is_own()).count();
    pairs.extend(renames::of_metrics(&mut metrics));

    let mut report = Report::new(old.metrics.len(), own_metrics);
    let mut findings = Findings::new();
    for metric in metrics.gone {
        if metric.series.is_empty() {
            let text = "has no series, and is not in the new scrape; \
                        record in it, and scrape both again";
            report.add(Verdict::Note, &metric.name, text);
        } else {
            report.add(Verdict::Gone, &metric.name, &describe(metric));
        }
    }
    for metric in metrics.new {
        report.add(Verdict::New, &metric.name, &describe(metric));
    }
    report.end_section();
    for &(before, after) in &pairs {
        compare_metric(before, after, &mut findings);
        for (verdict, text) in findings.drain(..) {
            report.add(verdict, &before.name, &text);
        }
    }
    report.end_section();
    compare_created_lines(old, new, &pairs, &mut report);
    report.end_section();
    report
}

/// Returns the metrics that have the same name in both scrapes, and the others.
fn match_names<'a>(
    old: &'a Inventory<'a>,
    new: &'a Inventory<'a>,
) -> (Vec<Pair<'a>>, Unmatched<&'a Metric<'a>>) {
    let mut pairs = Vec::new();
    let mut unmatched = Unmatched { gone: Vec::new(), new: Vec::new() };
    let mut is_kept = vec![false; new.metrics.len()];
    for metric in &old.metrics {
        if let Some(index) = new.index_of(&metric.name) {
            pairs.push((metric, &new.metrics[index]));
            is_kept[index] = true;
        } else if !has_created_lines_for(new, metric, old) {
            unmatched.gone.push(metric);
        }
    }
    for (metric, is_kept) in new.metrics.iter().zip(is_kept) {
        if !is_kept && !has_created_lines_for(old, metric, new) {
            unmatched.new.push(metric);
        }
    }
    (pairs, unmatched)
}

fn describe(metric: &Metric<'_>) -> String {
    let kind = if metric.kind == SampleKind::Unknown { "metric" } else { metric.kind.name() };
    [kind, " with ", &counted(metric.series.len(), "series", "series")].concat()
}

fn compare_metric(old: &Metric<'_>, new: &Metric<'_>, findings: &mut Findings) {
    if old.name != new.name {
        findings.push((Verdict::Changed, ["probably renamed to ", &new.name].concat()));
    }
    findings.extend(compare_types(old, new));
    let is_stored_alike =
        old.kind == new.kind && old.format == new.format && old.spellings == new.spellings;
    match (old.series.len(), new.series.len()) {
        (0, 0) => {}
        _ if is_stored_alike && old.series == new.series => {}
        (0, count) => findings.push((Verdict::New, counted(count, "series", "series"))),
        (count, 0) => {
            let count = counted(count, "series", "series");
            findings.push((Verdict::Gone, format!("{count}; the metric is only declared")));
        }
        _ => {
            let mut reshaped = Vec::new();
            let series = Unmatched::of_sorted(
                &old.series,
                &new.series,
                |a, b| a.labels.cmp(&b.labels),
                |before, after| {
                    if before.parts != after.parts {
                        reshaped.push((before, after));
                    }
                },
            );
            labels::compare(old, new, series, findings);
            parts::compare(old, new, &reshaped, findings);
        }
    }
}

fn compare_types(old: &Metric<'_>, new: &Metric<'_>) -> Option<(Verdict, String)> {
    let (before, after) = (old.kind, new.kind);
    if before == after
        || written_as(before, new.format) == after
        || written_as(after, old.format) == before
    {
        return None;
    }
    Some(match before {
        SampleKind::Unknown => (Verdict::New, format!("the type {}", after.name())),
        _ => (Verdict::Changed, format!("the type {} is now {}", before.name(), after.name())),
    })
}

/// Returns the type that `format` writes for `kind`, which it may have no word for.
fn written_as(kind: SampleKind, format: PageFormat) -> SampleKind {
    match (kind, format) {
        (SampleKind::Info | SampleKind::StateSet, PageFormat::Text | PageFormat::Protobuf) => {
            SampleKind::Gauge
        }
        _ => kind,
    }
}

/// Returns the metric of `scrape` whose `_created` lines `metric` stands for. In the text format, some
/// libraries write those as a gauge, with the labels of that metric.
fn owner_of_created<'a>(scrape: &'a Inventory<'a>, metric: &Metric<'_>) -> Option<&'a Metric<'a>> {
    let stem = metric.name.strip_suffix("_created")?;
    if !matches!(metric.kind, SampleKind::Gauge | SampleKind::Unknown) {
        return None;
    }
    let owners = [scrape.get(&[stem, "_total"].concat()), scrape.get(stem)];
    owners.into_iter().flatten().find(|owner| {
        let has =
            |labels| owner.series.binary_search_by(|it| it.labels.as_ref().cmp(labels)).is_ok();
        metric.series.iter().all(|series| has(series.labels.as_ref()))
    })
}

/// Whether `other` has `_created` lines in place of `metric`, which is from `scrape`.
fn has_created_lines_for(
    other: &Inventory<'_>,
    metric: &Metric<'_>,
    scrape: &Inventory<'_>,
) -> bool {
    let owner = owner_of_created(scrape, metric).and_then(|owner| other.get(&owner.name));
    owner.is_some_and(|owner| owner.created_lines > 0)
}

/// Adds one line for all metrics that gain `_created` lines, and one for all that lose them.
fn compare_created_lines(
    old: &Inventory<'_>,
    new: &Inventory<'_>,
    pairs: &[Pair<'_>],
    report: &mut Report,
) {
    let lacks_them = |scrape: &Inventory<'_>, metric: &Metric<'_>| {
        let stem = metric.name.strip_suffix("_total").unwrap_or(&metric.name);
        metric.created_lines == 0
            && !metric.series.is_empty()
            && scrape
                .get(&[stem, "_created"].concat())
                .is_none_or(|it| owner_of_created(scrape, it).is_none())
    };
    let (mut gained, mut lost) = (Vec::new(), Vec::new());
    for &(before, after) in pairs {
        if after.created_lines > 0 && lacks_them(old, before) {
            gained.push(&before.name);
        } else if before.created_lines > 0 && lacks_them(new, after)
            || (1..before.created_lines).contains(&after.created_lines)
                && after.series.len() >= before.series.len()
        {
            lost.push(&before.name);
        }
    }
    let subject = |count, example| {
        format!("_created lines of {}, such as {example}", counted(count, "metric", "metrics"))
    };
    if let Some(first) = gained.iter().min() {
        let cost = "Prometheus stores each as a series; `created = false` omits them";
        report.add(Verdict::New, &subject(gained.len(), first), cost);
    }
    if let Some(first) = lost.iter().min() {
        let has_format = new.format == PageFormat::OpenMetrics;
        let cause = if has_format { "" } else { "the new scrape's format has none" };
        report.add(Verdict::Gone, &subject(lost.len(), first), cause);
    }
}
