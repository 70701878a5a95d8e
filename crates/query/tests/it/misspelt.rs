//! Parse errors give the position of the mistake and suggest a correction.

use tachometer::query::{Language, Query};
use test_support::run_isolated;

/// Each line of `misspelt.promql` is an invalid query, in which this character precedes the
/// position that the error must report.
const MARK: char = '¦';

#[test]
fn every_parse_error_reports_its_position() {
    let queries = include_str!("misspelt.promql");
    let (mut failures, mut count) = (Vec::new(), 0);
    for line in queries.lines() {
        let column = line.chars().position(|letter| letter == MARK).expect(line) + 1;
        let query: String = line.chars().filter(|letter| *letter != MARK).collect();
        count += 1;
        match Query::parse(&query) {
            Ok(_) => failures.push(format!("{query}: no error")),
            Err(error) => {
                let error = error.to_string();
                if !error.starts_with(&format!("invalid query: 1:{column}: parse error: ")) {
                    failures.push(format!("{line}: {error}"));
                }
            }
        }
    }
    assert!(count >= 100, "{count}");
    assert!(failures.is_empty(), "{} of {count}:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn errors_suggest_similar_names() {
    for (query, suggestion) in [
        ("summ(x)", "did you mean sum?"),
        ("histogram_quantil(0.9, x)", "did you mean histogram_quantile?"),
        ("sum(x) bye (y)", "did you mean by?"),
        ("x + on(a) grop_left y", "did you mean group_left?"),
        ("ofset(x)", "unknown function ofset()"),
    ] {
        let error = Query::parse(query).unwrap_err().to_string();
        assert!(error.contains(suggestion), "{query}: {error}");
    }
}

/// The manual lists exactly the functions that exist.
#[test]
fn the_manual_lists_all_functions() {
    run_isolated(|| {
        Language { experimental: true, ..Language::default() }.apply();
        let manual = include_str!("../../../../docs/monitoring/history.md");
        let (table, _) =
            manual.split_once("| aggregations").expect("the table has a row for aggregations");
        // Function names are in backticks. `le` is in backticks too, but it is a label.
        let words = table.split('`').skip(1).step_by(2);
        let is_name = |word: &&str| {
            word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        };
        let names: Vec<_> = words.filter(is_name).filter(|name| *name != "le").collect();
        assert!(names.len() > 80, "{}", names.len());
        for name in &names {
            // The arguments may be wrong: any error other than "unknown function" is acceptable.
            let error = Query::parse(&format!("{name}(1, 2, 3, 4, 5, 6, 7)")).map(|_| ());
            let error = error.map_or_else(|error| error.to_string(), |()| String::new());
            assert!(!error.contains("unknown function"), "{name}: {error}");
        }
        // Suggestions come from the parser's list of functions. Misspell each name by appending a
        // letter, and check that the manual lists every function that is suggested.
        for letter in 'a'..='z' {
            for name in names.iter().map(|name| format!("{name}{letter}")) {
                let Err(error) = Query::parse(&format!("{name}(x)")) else { continue };
                let error = error.to_string();
                let Some((_, suggestion)) = error.split_once("did you mean ") else { continue };
                let suggestion = suggestion.trim_end_matches('?');
                assert!(manual.contains(&format!("`{suggestion}`")), "{suggestion}");
            }
        }
    });
}
