//! The seeds that are known to get a wrong diagnosis. They are still judged for paging.

use crate::plan::Title;
use crate::score::{Check, Score};
use std::collections::BTreeMap;

const LIST: &str = include_str!("../wrong-causes.txt");
const EXCUSED: [Check; 5] =
    [Check::Node, Check::Cause, Check::Innocent, Check::Truthful, Check::OneRow];

fn names(list: &str) -> impl Iterator<Item = &str> {
    let first_words = list.lines().filter_map(|line| line.split_whitespace().next());
    first_words.filter(|word| !word.starts_with('#'))
}

pub fn is_listed(title: &Title) -> bool {
    names(LIST).any(|name| name == title.name())
}

/// Takes the checks of the diagnosis out of the verdicts.
pub fn excuse(score: &mut Score) {
    let mut failures = BTreeMap::new();
    for check in EXCUSED {
        if let Some(Err(evidence)) = score.verdicts.remove(&check) {
            failures.insert(check, evidence);
        }
    }
    score.excused = Some(failures);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    #[test]
    fn each_line_names_a_run() {
        assert!(names("# A comment\n\nkill-0  Innocent\npause-3\n").eq(["kill-0", "pause-3"]));
        for name in names(LIST) {
            let (kind, seed) = name.rsplit_once('-').expect(name);
            let plan = if kind == "generated" { Plan::generate } else { Plan::new };
            assert_eq!(plan(seed.parse().expect(name)).title().name(), name);
        }
    }

    #[test]
    fn a_listed_seed_is_still_judged_for_paging() {
        let failed = [Check::Innocent, Check::Pages, Check::Unserved, Check::Served, Check::Quiet];
        let verdicts = failed.map(|check| (check, Err(String::new()))).into();
        let mut score = Score { verdicts, ..Score::default() };
        excuse(&mut score);
        assert!(score.verdicts.keys().eq(&failed[1..]));
        assert!(score.excused.unwrap().keys().eq(&failed[..1]));
    }
}
