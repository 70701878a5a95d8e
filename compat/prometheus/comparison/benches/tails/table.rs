//! Runs each library in each shape, in a fresh process, and prints the figures.

use crate::libraries::LIBRARIES;
use crate::workload::{self, COLUMNS, SHAPES};
use std::process::Command;

/// Measures one library in one shape, and prints its figures. Returns `None` if a name is unknown.
pub fn print_run(library: &str, shape: &str) -> Option<()> {
    let shape = SHAPES.into_iter().find(|known| known.name == shape)?;
    let figures = LIBRARIES.contains(&library).then(|| workload::measure(library, shape))?;
    println!("{}", figures.map(|figure| figure.to_string()).join(" "));
    Some(())
}

/// Measures each library `rounds` times in each shape, in turns, and prints the medians.
pub fn print(rounds: usize) {
    print_row("shape", "library", COLUMNS.map(|(heading, _)| heading.to_owned()));
    for shape in SHAPES {
        let round = |_| LIBRARIES.map(|library| run(library, shape.name));
        let rounds = Vec::from_iter((0..rounds).map(round));
        for (index, library) in LIBRARIES.iter().enumerate() {
            let median = |column: usize| {
                let mut figures = Vec::from_iter(rounds.iter().map(|round| round[index][column]));
                figures.sort_by(f64::total_cmp);
                format!("{:.*}", COLUMNS[column].1, figures[figures.len() / 2])
            };
            print_row(shape.name, library, std::array::from_fn(median));
        }
    }
}

fn run(library: &str, shape: &str) -> Vec<f64> {
    let program = std::env::current_exe().unwrap();
    let output = Command::new(program).args([library, shape]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let figures = String::from_utf8_lossy(&output.stdout);
    figures.split_whitespace().map(|figure| figure.parse().unwrap()).collect()
}

fn print_row(shape: &str, library: &str, cells: [String; COLUMNS.len()]) {
    println!("{shape:13}{library:12}{}", cells.map(|cell| format!("{cell:>13}")).concat());
}
