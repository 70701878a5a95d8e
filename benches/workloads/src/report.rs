//! Runs each library and scenario in a fresh process and prints the table.

use std::io;
use std::str::FromStr;

use crate::fresh;

const COLUMN_COUNT: usize = 7;

/// Heading and decimal places of each column.
pub(crate) type Columns = [(&'static str, usize); COLUMN_COUNT];

/// One measurement, with a figure for each column.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Figures(pub(crate) [f64; COLUMN_COUNT]);

impl Figures {
    /// The median of each column. With an even number of rounds, this is the higher middle value.
    fn median(rounds: &[Figures]) -> Figures {
        Figures(std::array::from_fn(|column| {
            let mut values: Vec<f64> = rounds.iter().map(|round| round.0[column]).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        }))
    }

    fn format(&self, columns: &Columns) -> String {
        let cell =
            |(value, (_, decimals)): (&f64, &(&str, usize))| format!(" {value:>12.decimals$}");
        self.0.iter().zip(columns).map(cell).collect()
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

/// Measures each library `rounds` times in each scenario, with the libraries taking turns. Prints
/// the medians, followed by the individual rounds.
///
/// The executable must pass its [`fresh::case`] to [`measure_case`].
pub(crate) fn table(
    columns: &Columns,
    scenarios: &[&str],
    libraries: &[&str],
    rounds: usize,
) -> io::Result<()> {
    let headings: String = columns.iter().map(|(heading, _)| format!(" {heading:>12}")).collect();
    println!("{:<14}{:<28}{headings}", "scenario", "library");
    let mut round_rows = Vec::new();
    for scenario in scenarios {
        let mut results = vec![Vec::new(); libraries.len()];
        for _ in 0..rounds {
            for (library, results) in libraries.iter().zip(&mut results) {
                let output = fresh::output(&format!("{scenario}/{library}"))?;
                if !output.is_empty() {
                    results.push(output.parse()?);
                }
            }
        }
        for (library, results) in libraries.iter().zip(&results).filter(|(_, all)| !all.is_empty())
        {
            let row = |figures: &Figures| {
                format!("{scenario:<14}{library:<28}{}", figures.format(columns))
            };
            println!("{}", row(&Figures::median(results)));
            round_rows.extend(results.iter().map(row));
        }
    }
    println!("\nTimes include the timing overhead, which the row \"nothing\" shows.");
    if rounds > 1 {
        println!(
            "Each figure is the median of these {rounds} rounds:\n\n{}",
            round_rows.join("\n")
        );
    }
    Ok(())
}

/// Measures the case for which [`table`] started this process, and prints its figures. A case is
/// named `scenario/library`. If `measure` returns `None`, nothing is printed, and the case gets no
/// row in the table.
pub(crate) fn measure_case<S: Copy, L: Copy>(
    case: &str,
    scenarios: &[(&str, S)],
    libraries: &[(&str, L)],
    measure: impl FnOnce(S, L) -> Option<Figures>,
) -> io::Result<()> {
    let found = case.split_once('/').and_then(|(scenario, library)| {
        let scenario = scenarios.iter().find(|(name, _)| *name == scenario)?.1;
        Some((scenario, libraries.iter().find(|(name, _)| *name == library)?.1))
    });
    let (scenario, library) = found.ok_or(io::Error::other(format!("unknown case {case:?}")))?;
    if let Some(figures) = measure(scenario, library) {
        println!("{}", figures.format(&[("", 3); COLUMN_COUNT]));
    }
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
        assert_eq!(median.format(&[("", 1); COLUMN_COUNT]).parse::<Figures>().unwrap(), median);
        assert!("1 2 3".parse::<Figures>().is_err());
    }
}
