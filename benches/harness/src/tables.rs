//! Runs criterion, and arranges its medians as Markdown tables.

use crate::counting::allocations;
use criterion::{Criterion, SamplingMode};
use std::iter::Sum;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{env, fmt, fs};

/// What some calls have taken.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    pub elapsed: Duration,
    pub allocations: f64,
}

impl Sample {
    /// Measures `work` on this thread.
    ///
    /// # Panics
    ///
    /// If [`CountingAllocator`](crate::CountingAllocator) is not the global allocator.
    pub fn of(work: impl FnOnce()) -> Sample {
        let mut elapsed = Duration::ZERO;
        let allocations = allocations(|| {
            let start = Instant::now();
            work();
            elapsed = start.elapsed();
        });
        Sample { elapsed, allocations: allocations as f64 }
    }
}

impl Sum for Sample {
    fn sum<I: Iterator<Item = Sample>>(samples: I) -> Sample {
        samples.fold(Sample::default(), |sum, sample| Sample {
            elapsed: sum.elapsed + sample.elapsed,
            allocations: sum.allocations + sample.allocations,
        })
    }
}

/// The place of a benchmark in the tables. Criterion calls it `row/column`, which must be unique.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub table: &'a str,
    pub row: &'a str,
    pub column: &'a str,
}

/// The result of one benchmark.
struct Cell {
    table: String,
    row: String,
    column: String,
    text: String,
}

/// Criterion, and the results of its benchmarks so far. `Display` writes the tables.
pub struct Tables {
    criterion: Criterion,
    /// Where criterion saves its estimates.
    directory: PathBuf,
    cells: Vec<Cell>,
}

impl Tables {
    /// Configures criterion from the command line.
    pub fn from_args() -> Tables {
        let in_repository = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target");
        let target = env::var_os("CARGO_TARGET_DIR").map_or_else(in_repository, PathBuf::from);
        let directory = target.join("criterion").join(program_name());
        // The times are short, because there are hundreds of benchmarks.
        let criterion = Criterion::default()
            .warm_up_time(Duration::from_millis(100))
            .measurement_time(Duration::from_millis(300))
            .sample_size(20)
            .nresamples(10_000)
            .without_plots()
            .output_directory(&directory)
            .configure_from_args();
        Tables { criterion, directory, cells: Vec::new() }
    }

    /// Runs one benchmark, unless the command line leaves it out. `sample` makes and measures the
    /// given number of calls.
    pub fn time(&mut self, place: Place<'_>, mut sample: impl FnMut(u64) -> Sample) {
        let Place { table, row, column } = place;
        let estimates = self.directory.join(row).join(column).join("new/estimates.json");
        // Criterion writes the file only if it measures, so that of an earlier run must go.
        _ = fs::remove_file(&estimates);
        let mut allocations = 0.0;
        let mut group = self.criterion.benchmark_group(checked_name(row));
        // Linear sampling starts with samples so short that starting the threads would distort them.
        group.sampling_mode(SamplingMode::Flat).bench_function(checked_name(column), |bencher| {
            bencher.iter_custom(|calls| {
                let sample = sample(calls);
                allocations = sample.allocations / calls as f64;
                sample.elapsed
            });
        });
        group.finish();
        if let Ok(json) = fs::read(estimates) {
            let json: serde_json::Value = serde_json::from_slice(&json).expect("criterion's JSON");
            let ns = json["median"]["point_estimate"].as_f64().expect("criterion's median");
            let [table, row, column] = [table, row, column].map(str::to_owned);
            self.cells.push(Cell { table, row, column, text: cell_text(ns, allocations) });
        }
    }

    /// Writes the cells of one table, with the rows and columns in the order of their first cells.
    fn write_table(&self, f: &mut fmt::Formatter<'_>, table: &str) -> fmt::Result {
        let cells = || self.cells.iter().filter(|cell| cell.table == table);
        let columns = distinct(cells().map(|cell| &*cell.column));
        let mut lines = vec![[&[""], &columns[..]].concat()];
        for row in distinct(cells().map(|cell| &*cell.row)) {
            let text = |column: &&str| {
                let cell = cells().find(|cell| cell.row == row && cell.column == *column);
                cell.map_or("—", |cell| &cell.text)
            };
            lines.push([row].into_iter().chain(columns.iter().map(text)).collect());
        }
        let width = |at: usize| lines.iter().map(|line| line[at].chars().count()).max();
        let widths = Vec::from_iter((0..=columns.len()).filter_map(width));
        writeln!(f, "\n{table}:\n")?;
        for (number, line) in lines.iter().enumerate() {
            write!(f, "| {:<width$} |", line[0], width = widths[0])?;
            for (text, width) in line.iter().zip(&widths).skip(1) {
                write!(f, " {text:>width$} |")?;
            }
            if number == 0 {
                write!(f, "\n|{}|", "-".repeat(widths[0] + 2))?;
                widths[1..]
                    .iter()
                    .try_for_each(|width| write!(f, "{}:|", "-".repeat(width + 1)))?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Tables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.cells.is_empty() {
            return Ok(());
        }
        for table in distinct(self.cells.iter().map(|cell| &*cell.table)) {
            self.write_table(f, table)?;
        }
        writeln!(f, "\nCriterion's medians, per call and thread. +2a means two allocations.")
    }
}

impl fmt::Debug for Tables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tables").field("directory", &self.directory).finish_non_exhaustive()
    }
}

/// Returns the name of the executable, without the hash that Cargo appends.
fn program_name() -> String {
    let path = env::current_exe().expect("the program has a path");
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    name.split('-').next().unwrap_or_default().to_owned()
}

/// Returns `name`. Panics if criterion would save its estimates under another name.
fn checked_name(name: &str) -> &str {
    let is_kept = name.len() <= 64 && !name.contains(|it| r#"?"/\*<>:|^"#.contains(it));
    assert!(is_kept, "{name:?} must have at most 64 bytes, and be valid as the name of a file");
    name
}

fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = std::collections::HashSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

/// Formats a time with about three significant figures, and any allocations, as in `12.3 ns +2a`.
fn cell_text(ns: f64, allocations: f64) -> String {
    let (time, unit) = match ns {
        ..1e4 => (ns, "ns"),
        _ => (ns / 1e6, "ms"),
    };
    let decimals = (2.0 - time.log10().floor()).clamp(0.0, 4.0) as usize;
    let allocations = match allocations {
        ..0.005 => String::new(),
        ..10.0 => format!(" +{}a", (allocations * 100.0).round() / 100.0),
        _ => format!(" +{allocations:.0}a"),
    };
    format!("{time:.decimals$} {unit}{allocations}")
}
