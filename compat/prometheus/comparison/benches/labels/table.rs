//! Runs each cell with each seed, in a fresh process, and prints the figures.

use crate::texts::KINDS;
use crate::workload::{Quantiles, measure, median};
use bench_workloads::fresh;
use std::io;

const SET_COUNTS: [usize; 4] = [4, 12, 100, 3_000];
const LABEL_COUNTS: [usize; 4] = [1, 2, 3, 4];

/// Measures the case `KIND/SETS/LABELS/SEED`, and prints its figures.
pub fn print_case(case: &str) -> io::Result<()> {
    let figures = measure_case(case).ok_or(io::Error::other(format!("unknown case {case:?}")))?;
    println!("{}", Vec::from_iter(figures.as_flattened().iter().map(f64::to_string)).join(" "));
    Ok(())
}

fn measure_case(case: &str) -> Option<[Quantiles; 4]> {
    let [kind, sets, labels, seed] = Vec::from_iter(case.split('/'))[..] else { return None };
    let kind = KINDS.into_iter().find(|known| known.name == kind)?;
    let sets = sets.parse().ok().filter(|sets| SET_COUNTS.contains(sets))?;
    let measure = [measure::<1>, measure::<2>, measure::<3>, measure::<4>];
    let measure = measure.get(labels.parse::<usize>().ok()?.checked_sub(1)?)?;
    Some(measure(kind, sets, seed.parse().ok()?))
}

/// Measures each cell with `seeds` seeds, and prints a row for it.
pub fn print(seeds: u64) -> io::Result<()> {
    let ratios = format!("{:>8}{:>8}{:>8}", "p50", "worst", "p99");
    println!(
        "{:24}{:>16}{:>24}{:>24}{:>12}",
        "", "prometheus, ns", "tachometer, ratio", "drop-in, ratio", "timer, ns"
    );
    println!(
        "{:10}{:>6}{:>8}{:>8}{:>8}{ratios}{ratios}{:>12}",
        "kind", "sets", "labels", "p50", "p99", "p99"
    );
    for kind in KINDS {
        for sets in SET_COUNTS {
            for labels in LABEL_COUNTS {
                let run = |seed| run(&format!("{}/{sets}/{labels}/{seed}", kind.name));
                let runs = (0..seeds).map(run).collect::<io::Result<Vec<_>>>()?;
                println!("{:10}{sets:>6}{labels:>8}{}", kind.name, format_figures(&runs));
            }
        }
    }
    Ok(())
}

fn run(case: &str) -> io::Result<[Quantiles; 4]> {
    let output = fresh::output(case)?;
    match Vec::from_iter(output.split_whitespace().filter_map(|word| word.parse().ok()))[..] {
        [a, b, c, d, e, f, g, h] => Ok([[a, b], [c, d], [e, f], [g, h]]),
        _ => Err(io::Error::other(format!("not a measurement: {output:?}"))),
    }
}

fn format_figures(runs: &[[Quantiles; 4]]) -> String {
    let [p50, p99] = [0, 1].map(|q| median(runs.iter().map(|run| run[1][q])));
    let [native, drop_in] = [2, 3].map(|library| {
        let ratios = |q: usize| runs.iter().map(move |run| run[library][q] / run[1][q]);
        let worst = ratios(0).fold(0.0, f64::max);
        format!("{:>8.2}{worst:>8.2}{:>8.2}", median(ratios(0)), median(ratios(1)))
    });
    let timer = median(runs.iter().map(|run| run[0][1]));
    format!("{p50:>8.0}{p99:>8.0}{native}{drop_in}{timer:>12.0}")
}
