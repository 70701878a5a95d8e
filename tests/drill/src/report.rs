//! Formats scores, and decides whether they meet the targets.

use crate::plan::{Application, Kind};
use crate::score::{Check, Score};
use anyhow::ensure;
use std::collections::BTreeMap;

pub type Run = (Kind, Application, Score);

/// With fewer runs, chance would decide whether a rate meets its target.
const MIN_RUNS_FOR_RATES: usize = 100;

/// Returns the verdicts and times of one run.
pub fn line(score: &Score) -> String {
    let failures = score.verdicts.iter().filter_map(|(check, verdict)| {
        verdict.as_ref().err().map(|evidence| format!(" {check:?}({evidence})"))
    });
    let failures: String = failures.collect();
    let verdict = if failures.is_empty() { "ok".to_owned() } else { format!("FAILED{failures}") };
    let verdict = match &score.unjudged[..] {
        [] => verdict,
        checks => format!("{verdict}, NOT JUDGED on a disturbed machine: {checks:?}"),
    };
    let verdict = match &score.excused {
        None => verdict,
        Some(failures) if failures.is_empty() => format!("{verdict}, LISTED but right"),
        Some(failures) => format!("{verdict}, LISTED {failures:?}"),
    };
    let times = [
        ("diagnosed", score.diagnosed),
        ("paged", score.paged),
        ("no quorum", score.quorum_reported),
        ("clients suffered", Some(score.suffered)),
    ];
    let times = times.iter().filter_map(|(name, time)| Some(format!("{name} {:.0} s", (*time)?)));
    let leaders = (score.new_leaders > 1).then(|| format!("{} new leaders", score.new_leaders));
    let first_page = score.first_page.as_ref().map(|name| format!("first page {name}"));
    let figures: Vec<_> = times.chain(leaders).chain(first_page).collect();
    format!("{verdict} | {} | {}", figures.join(", "), score.sentence)
}

/// Returns how many of the scores passed `check`, and to how many it applies.
fn count(scores: &[&Score], check: Check) -> (usize, usize) {
    let verdicts = || scores.iter().filter_map(|score| score.verdicts.get(&check));
    (verdicts().filter(|verdict| verdict.is_ok()).count(), verdicts().count())
}

/// Returns the scores of the applications that give the monitoring all that it can use.
fn with_optional_calls(runs: &[Run]) -> Vec<&Score> {
    let runs = runs.iter().filter(|(_, application, _)| *application != Application::RaftBasic);
    runs.map(|(_, _, score)| score).collect()
}

/// Returns a table with a row for each kind and each application. The last columns are the median
/// and the longest time until the right sentence, and until the first page.
pub fn table(runs: &[Run]) -> String {
    let mut by_kind = BTreeMap::<Kind, Vec<&Score>>::new();
    let mut by_application = BTreeMap::<Application, Vec<&Score>>::new();
    for (kind, application, score) in runs {
        by_kind.entry(*kind).or_default().push(score);
        by_application.entry(*application).or_default().push(score);
    }
    let all: Vec<&Score> = runs.iter().map(|(_, _, score)| score).collect();
    let checks: Vec<_> = Check::ALL.into_iter().filter(|check| count(&all, *check).1 > 0).collect();
    let rows = by_kind.into_iter().map(|(kind, scores)| (kind.to_string(), scores));
    let rows = rows
        .chain(by_application.into_iter().map(|(name, scores)| (name.to_string(), scores)))
        .chain([("optional calls".to_owned(), with_optional_calls(runs)), ("all".to_owned(), all)]);

    let headings: String = checks.iter().map(|c| format!("{:>9}", format!("{c:?}"))).collect();
    let mut table = format!("{:17}{headings}{:>11}{:>11}\n", "", "diagnosed", "paged");
    for (name, scores) in rows {
        let cells = checks.iter().map(|check| match count(&scores, *check) {
            (_, 0) => "-".to_owned(),
            (passed, total) => format!("{passed}/{total}"),
        });
        let cells: String = cells.map(|cell| format!("{cell:>9}")).collect();
        let diagnosed = spread(scores.iter().filter_map(|score| score.diagnosed).collect());
        let paged = spread(scores.iter().filter_map(|score| score.paged).collect());
        table += &format!("{name:17}{cells}{diagnosed:>11}{paged:>11}\n");
    }
    table
}

/// Returns the median and the longest of `times`.
fn spread(mut times: Vec<f64>) -> String {
    times.sort_by(f64::total_cmp);
    let format = |longest| format!("{:.0}, {longest:.0} s", times[times.len() / 2]);
    times.last().map_or("-".to_owned(), format)
}

/// Fails if a check misses its target, or with `is_strict`, if it fails in any run.
pub fn judge(runs: &[Run], uses_prometheus: bool, is_strict: bool) -> anyhow::Result<()> {
    if is_strict {
        let failed = runs.iter().filter(|run| run.2.verdicts.values().any(Result::is_err)).count();
        ensure!(failed == 0, "{failed} of {} runs failed a check", runs.len());
        return Ok(());
    }
    let mut missed = missed_targets(runs, uses_prometheus);
    if runs.len() < MIN_RUNS_FOR_RATES {
        let rates = [Check::Node, Check::Cause, Check::Past, Check::Truthful];
        println!("The rates of {rates:?} are not judged: that needs {MIN_RUNS_FOR_RATES} runs.");
        missed.retain(|check| !rates.contains(check));
    }
    ensure!(missed.is_empty(), "these checks missed their targets: {missed:?}");
    Ok(())
}

/// Returns the checks that miss their target.
fn missed_targets(runs: &[Run], uses_prometheus: bool) -> Vec<Check> {
    let (all, informed) = (runs.iter().map(|run| &run.2).collect(), with_optional_calls(runs));
    let right = if uses_prometheus { 90 } else { 95 };
    let is_missed = |check: &Check| {
        let (scores, percent) = match check {
            Check::Node | Check::Cause | Check::Past => (&informed, right),
            Check::Truthful => (&all, 99),
            _ => (&all, 100),
        };
        let (passed, total) = count(scores, *check);
        100 * passed < percent * total
    };
    Check::ALL.into_iter().filter(is_missed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether `check` misses its target if it fails in one of `runs`.
    fn misses(check: Check, runs: usize, application: Application, uses_prometheus: bool) -> bool {
        let verdict = |run| if run == 0 { Err(String::new()) } else { Ok(()) };
        let score = |run| Score { verdicts: [(check, verdict(run))].into(), ..Score::default() };
        let runs = Vec::from_iter((0..runs).map(|run| (Kind::Kill, application, score(run))));
        missed_targets(&runs, uses_prometheus) == [check]
    }

    #[test]
    fn a_rate_is_judged_only_on_many_runs_or_strictly() {
        let passes = |check, count, is_strict| {
            let score =
                || Score { verdicts: [(check, Err(String::new()))].into(), ..Score::default() };
            let runs = (0..count).map(|_| (Kind::Kill, Application::RaftFull, score()));
            judge(&Vec::from_iter(runs), false, is_strict).is_ok()
        };
        assert!(passes(Check::Cause, 99, false) && !passes(Check::Cause, 100, false));
        assert!(!passes(Check::Cause, 1, true) && !passes(Check::Pages, 1, false));
    }

    #[test]
    #[ignore = "slow"]
    fn each_check_has_its_share_of_failures() {
        for check in Check::ALL {
            let passes_in = |uses_prometheus| {
                (1..=200).find(|runs| !misses(check, *runs, Application::RaftFull, uses_prometheus))
            };
            let expected = match check {
                Check::Node | Check::Cause | Check::Past => [Some(20), Some(10)],
                Check::Truthful => [Some(100); 2],
                _ => [None; 2],
            };
            assert_eq!([false, true].map(passes_in), expected, "{check:?}");
        }
    }

    #[test]
    fn without_the_optional_calls_a_cause_may_be_missed_but_not_misreported() {
        let is_excused = |check: &Check| !misses(*check, 1, Application::RaftBasic, false);
        let excused = Vec::from_iter(Check::ALL.into_iter().filter(is_excused));
        assert_eq!(excused, [Check::Node, Check::Cause, Check::Past]);
    }
}
