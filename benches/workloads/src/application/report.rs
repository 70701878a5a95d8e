//! Runs each library and scenario in a fresh process and prints the table.

use std::fmt;
use std::io;
use std::str::FromStr;

use super::{Register, SCENARIOS, measure};
use crate::fresh;

/// Heading and decimal places of each column.
const COLUMNS: [(&str, usize); 7] = [
    ("first_ns", 0),
    ("p50_ns", 0),
    ("p99_ns", 0),
    ("p99.9_ns", 0),
    ("page_faults", 0),
    ("MiB", 1),
    ("background_%", 1),
];

/// One measurement: the first step and three quantiles of all steps, the recording thread's page
/// faults, the growth of peak resident memory, and the other threads' share of one core.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Figures(pub(super) [f64; COLUMNS.len()]);

impl Figures {
    /// The median of each column. Of an even number of rounds, the higher middle value.
    fn median(rounds: &[Figures]) -> Figures {
        Figures(std::array::from_fn(|column| {
            let mut values: Vec<f64> = rounds.iter().map(|round| round.0[column]).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        }))
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (value, (_, decimals)) in self.0.iter().zip(COLUMNS) {
            write!(f, " {value:>12.decimals$}")?;
        }
        Ok(())
    }
}

impl FromStr for Figures {
    type Err = io::Error;

    fn from_str(line: &str) -> io::Result<Self> {
        let values: Option<Vec<f64>> = line.split_whitespace().map(|n| n.parse().ok()).collect();
        let values = values.and_then(|values| values.try_into().ok());
        values.map(Figures).ok_or_else(|| io::Error::other(format!("not a measurement: {line:?}")))
    }
}

/// Prints the median of `rounds` interleaved rounds for each scenario and library, followed by the
/// individual rounds.
///
/// The executable must pass its [`fresh::case`] to [`measure_case`].
pub fn table(libraries: &[(&str, Register)], rounds: usize) -> io::Result<()> {
    let headings: String = COLUMNS.iter().map(|(heading, _)| format!(" {heading:>12}")).collect();
    println!("{:<12}{:<28}{headings}", "scenario", "library");
    let mut individual = Vec::new();
    for scenario in SCENARIOS.map(|scenario| scenario.name) {
        let mut results = vec![Vec::new(); libraries.len()];
        for _ in 0..rounds {
            for ((library, _), results) in libraries.iter().zip(&mut results) {
                results.push(fresh::output(&format!("{scenario}/{library}"))?.parse()?);
            }
        }
        for ((library, _), results) in libraries.iter().zip(&results) {
            let row = |figures: &Figures| format!("{scenario:<12}{library:<28}{figures}");
            println!("{}", row(&Figures::median(results)));
            individual.extend(results.iter().map(row));
        }
    }
    println!("\nTimes include the timing overhead, which the row \"nothing\" shows.");
    if rounds > 1 {
        println!(
            "Each figure is the median of these {rounds} rounds:\n\n{}",
            individual.join("\n")
        );
    }
    Ok(())
}

/// Measures the case for which [`table`] started this process, and prints its figures.
pub fn measure_case(case: &str, libraries: &[(&str, Register)]) -> io::Result<()> {
    let found = case.split_once('/').and_then(|(scenario, library)| {
        let scenario = SCENARIOS.into_iter().find(|known| known.name == scenario)?;
        Some((scenario, libraries.iter().find(|(known, _)| *known == library)?.1))
    });
    let (scenario, register) = found.ok_or(io::Error::other(format!("unknown case {case:?}")))?;
    println!("{}", measure(scenario, register));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_taken_per_column() {
        let rounds = ["1 9 5 0 0 0.5 3", "2 7 4 0 0 1.5 1", "3 8 6 0 0 2.5 2"];
        let median = Figures::median(&rounds.map(|line| line.parse().unwrap()));
        assert_eq!(median, Figures([2.0, 8.0, 5.0, 0.0, 0.0, 1.5, 2.0]));
        assert_eq!(median.to_string().parse::<Figures>().unwrap(), median);
        assert!("1 2 3".parse::<Figures>().is_err());
    }
}
