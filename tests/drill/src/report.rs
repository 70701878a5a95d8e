//! Formats scores, and decides whether they meet the targets.

use crate::plan::Kind;
use crate::score::{Check, Score};
use std::collections::BTreeMap;

/// Returns the verdicts and times of one run.
pub fn line(score: &Score) -> String {
    let failures = score.verdicts.iter().filter_map(|(check, verdict)| {
        verdict.as_ref().err().map(|evidence| format!(" {check:?}({evidence})"))
    });
    let failures: String = failures.collect();
    let verdict = if failures.is_empty() { "ok".to_owned() } else { format!("FAILED{failures}") };
    let times = [
        ("diagnosed", score.diagnosed),
        ("paged", score.paged),
        ("no quorum", score.quorum_reported),
        ("clients suffered", Some(score.suffered)),
    ];
    let times = times.iter().filter_map(|(name, time)| Some(format!("{name} {:.0} s", (*time)?)));
    format!("{verdict} | {} | {}", times.collect::<Vec<_>>().join(", "), score.sentence)
}

/// Returns how many of the scores passed `check`, and to how many it applies.
fn count(scores: &[&Score], check: Check) -> (usize, usize) {
    let verdicts = || scores.iter().filter_map(|score| score.verdicts.get(&check));
    (verdicts().filter(|verdict| verdict.is_ok()).count(), verdicts().count())
}

/// Returns a table with a row for each kind, and the median and longest time until the diagnosis.
pub fn table(scores: &[(Kind, Score)]) -> String {
    let mut by_kind = BTreeMap::<Kind, Vec<&Score>>::new();
    for (kind, score) in scores {
        by_kind.entry(*kind).or_default().push(score);
    }
    let all = ("all".to_owned(), scores.iter().map(|(_, score)| score).collect());
    let headings: String = Check::ALL.map(|check| format!("{:>9}", format!("{check:?}"))).concat();
    let mut table = format!("{:17}{headings}   median  longest\n", "");
    for (name, scores) in by_kind.into_iter().map(|(k, s)| (k.to_string(), s)).chain([all]) {
        let cells = Check::ALL.map(|check| match count(&scores, check) {
            (_, 0) => "-".to_owned(),
            (passed, total) => format!("{passed}/{total}"),
        });
        let mut times: Vec<f64> = scores.iter().filter_map(|score| score.diagnosed).collect();
        times.sort_by(f64::total_cmp);
        let times = [times.get(times.len() / 2), times.last()];
        let times = times.map(|time| time.map_or("-".to_owned(), |time| format!("{time:.0} s")));
        let cells: String = cells.iter().chain(&times).map(|cell| format!("{cell:>9}")).collect();
        table += &format!("{name:17}{cells}\n");
    }
    table
}

/// Returns the checks that miss their target: 95 % for the node and the cause, and otherwise all.
pub fn missed_targets(scores: &[(Kind, Score)]) -> Vec<Check> {
    let scores: Vec<&Score> = scores.iter().map(|(_, score)| score).collect();
    let is_missed = |check: &Check| {
        let (passed, total) = count(&scores, *check);
        let percent = if matches!(check, Check::Node | Check::Cause) { 95 } else { 100 };
        100 * passed < percent * total
    };
    Check::ALL.into_iter().filter(is_missed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_and_the_cause_may_fail_in_one_run_of_twenty() {
        for check in Check::ALL {
            let missed = |runs| {
                let verdict = |run| if run == 0 { Err(String::new()) } else { Ok(()) };
                let score =
                    |run| Score { verdicts: [(check, verdict(run))].into(), ..Score::default() };
                missed_targets(&Vec::from_iter((0..runs).map(|run| (Kind::Kill, score(run)))))
            };
            assert_eq!(missed(19), [check]);
            assert_eq!(missed(20).is_empty(), matches!(check, Check::Node | Check::Cause));
        }
    }
}
