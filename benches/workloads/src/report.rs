//! Runs each library and scenario in a fresh process and prints the table.

use std::io;
use std::str::FromStr;

use crate::fresh;

const COLUMN_COUNT: usize = 10;
const MIN_COLUMN_WIDTH: usize = 8;
/// Stands for a figure that was not measured, which is NaN in [`Figures`].
const NOT_MEASURED: &str = "-";

/// The times above which [`slow_steps`] counts a step. The tables' headings name them.
const SLOW_NS: [f64; 3] = [3e3, 30e3, 300e3];

/// Returns how many of 100,000 steps took longer than each of [`SLOW_NS`].
///
/// A high quantile would not be stable. In a run of seconds, its rank is near the number of
/// interrupts and page faults, so a few more of them multiply it, whereas they only add to a count.
pub(crate) fn slow_steps(step_ticks: &[u32], ns_per_tick: f64) -> [f64; SLOW_NS.len()] {
    SLOW_NS.map(|limit_ns| {
        let slow = step_ticks.iter().filter(|&&ticks| f64::from(ticks) * ns_per_tick > limit_ns);
        slow.count() as f64 * 100_000.0 / step_ticks.len() as f64
    })
}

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
        let mut line = String::new();
        for (value, &(heading, decimals)) in self.0.iter().zip(columns) {
            let text = if value.is_nan() {
                NOT_MEASURED.to_owned()
            } else {
                format!("{value:.decimals$}")
            };
            line += &cell(&text, heading);
        }
        line
    }
}

/// Aligns `text` in the column with this `heading`.
fn cell(text: &str, heading: &str) -> String {
    format!(" {text:>width$}", width = heading.len().max(MIN_COLUMN_WIDTH))
}

impl FromStr for Figures {
    type Err = io::Error;

    fn from_str(line: &str) -> io::Result<Self> {
        let parse =
            |text: &str| if text == NOT_MEASURED { Some(f64::NAN) } else { text.parse().ok() };
        let values: Option<Vec<f64>> = line.split_whitespace().map(parse).collect();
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
    let headings: String = columns.iter().map(|(heading, _)| cell(heading, heading)).collect();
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
    println!("The columns \"over\" count the steps that took longer, per 100,000 steps.");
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
        let rounds = ["1 9 5 0 0 0 0 0 0.5 3", "2 7 4 0 0 0 0 0 1.5 1", "3 8 6 0 0 0 0 0 2.5 2"];
        let median = Figures::median(&rounds.map(|line| line.parse().unwrap()));
        assert_eq!(median, Figures([2.0, 8.0, 5.0, 0.0, 0.0, 0.0, 0.0, 0.0, 1.5, 2.0]));
        assert_eq!(median.format(&[("", 1); COLUMN_COUNT]).parse::<Figures>().unwrap(), median);
        assert!("1 2 3".parse::<Figures>().is_err());
    }

    #[test]
    fn a_figure_that_was_not_measured_stays_a_dash() {
        let line = "1 2 - - - 6 7 8 9 10";
        let printed = Figures::median(&[line.parse().unwrap()]).format(&[("", 0); COLUMN_COUNT]);
        assert_eq!(Vec::from_iter(printed.split_whitespace()).join(" "), line);
    }

    #[test]
    fn slow_steps_are_counted_per_100_000() {
        // A tick is half a nanosecond, so these steps take 3, 4, 40 and 400 µs.
        let mut step_ticks = vec![6_000, 8_000, 80_000, 800_000];
        step_ticks.resize(50_000, 100);
        assert_eq!(slow_steps(&step_ticks, 0.5), [6.0, 4.0, 2.0]);
    }
}
