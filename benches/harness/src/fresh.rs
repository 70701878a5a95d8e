//! Runs one case of a benchmark in a fresh process.
//!
//! An allocator keeps freed memory, and the engine keeps the per-thread storage (shards) of threads
//! that have ended. A case that runs after another one reuses that memory and appears to need less
//! than it does. So a benchmark that reports memory or page faults starts its own executable again
//! for each case.

use crate::{Result, median};
use std::env;
use std::process::{Command, Stdio};

/// The environment variable that tells a child process which case to run.
const CASE_VARIABLE: &str = "BENCH_CASE";
const MIN_COLUMN_WIDTH: usize = 8;

/// The case that this process was started for, or `None` in the parent process.
pub fn case() -> Option<String> {
    env::var(CASE_VARIABLE).ok()
}

/// Runs `case` in a child process with the same arguments and the same standard output.
pub fn run(case: &str) -> Result {
    spawn(case, Stdio::inherit()).map(drop)
}

fn spawn(case: &str, stdout: Stdio) -> Result<String> {
    let output = Command::new(env::current_exe()?)
        .args(env::args_os().skip(1))
        .env(CASE_VARIABLE, case)
        .stdout(stdout)
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err(format!("case {case:?} failed: {}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// A table with a row for each scenario and library. Each cell is the median of several processes.
#[derive(Debug)]
pub struct Comparison<'a, S, L, const COLUMNS: usize> {
    /// The heading and the decimal places of each column.
    pub columns: [(&'a str, usize); COLUMNS],
    pub scenarios: &'a [(&'a str, S)],
    pub libraries: &'a [(&'a str, L)],
    pub rounds: usize,
}

impl<S: Copy, L: Copy, const COLUMNS: usize> Comparison<'_, S, L, COLUMNS> {
    /// Prints the table, followed by the individual rounds, in which the libraries take turns. In a
    /// child process, this measures one row instead.
    ///
    /// `measure` returns `None` if the library does not support the scenario, and NaN for a figure
    /// that it does not measure.
    pub fn run(&self, measure: impl FnOnce(S, L) -> Option<[f64; COLUMNS]>) -> Result {
        let Some(case) = case() else { return self.print_table() };
        let (scenario, library) = case.split_once('/').ok_or("a case is scenario/library")?;
        let scenario = self.scenarios.iter().find(|it| it.0 == scenario).ok_or("no scenario")?;
        let library = self.libraries.iter().find(|it| it.0 == library).ok_or("no library")?;
        for figure in measure(scenario.1, library.1).into_iter().flatten() {
            println!("{figure}");
        }
        Ok(())
    }

    fn print_table(&self) -> Result {
        let headings = self.columns.map(|(heading, _)| heading.to_owned());
        println!("{}", self.line("scenario", "library", headings));
        let mut round_rows = Vec::new();
        for (scenario, _) in self.scenarios {
            let mut results = vec![Vec::new(); self.libraries.len()];
            for _ in 0..self.rounds {
                for ((library, _), rounds) in self.libraries.iter().zip(&mut results) {
                    let output = spawn(&format!("{scenario}/{library}"), Stdio::piped())?;
                    let figures = output.lines().map(|line| Ok(line.parse()?));
                    let figures: Vec<f64> = figures.collect::<Result<_>>()?;
                    rounds.extend(<[f64; COLUMNS]>::try_from(figures));
                }
            }
            let rows = self.libraries.iter().zip(results).filter(|(_, rounds)| !rounds.is_empty());
            for ((library, _), rounds) in rows {
                let medians = std::array::from_fn(|at| median(rounds.iter().map(|it| it[at])));
                println!("{}", self.row(scenario, library, medians));
                round_rows.extend(rounds.iter().map(|round| self.row(scenario, library, *round)));
            }
        }
        println!("\nThe row \"nothing\" shows the cost of the workload, which all rows include.");
        println!("Each figure is the median of these rounds:\n\n{}", round_rows.join("\n"));
        Ok(())
    }

    fn row(&self, scenario: &str, library: &str, figures: [f64; COLUMNS]) -> String {
        let texts = std::array::from_fn(|at| match (figures[at], self.columns[at].1) {
            (figure, _) if figure.is_nan() => "-".to_owned(),
            (figure, decimals) => format!("{figure:.decimals$}"),
        });
        self.line(scenario, library, texts)
    }

    fn line(&self, scenario: &str, library: &str, texts: [String; COLUMNS]) -> String {
        let mut line = format!("{scenario:<14}{library:<28}");
        for (text, (heading, _)) in texts.iter().zip(self.columns) {
            line += &format!(" {text:>width$}", width = heading.len().max(MIN_COLUMN_WIDTH));
        }
        line
    }
}
