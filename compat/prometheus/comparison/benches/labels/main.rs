//! What it costs to look up label values at each update, compared with `prometheus` 0.14.
//!
//! One step looks up one set of label values in 3 counters, 2 histograms and a gauge, and updates
//! them. A *cell* is a kind of text, a number of labels and a number of sets. Each cell runs with
//! several seeds, each in a fresh process in which the libraries take turns. The table has the
//! median over the seeds, and the ratio of the worst seed. A p50 is without the timer's own. A p99
//! is as measured, beside that of the timer.
//!
//! Needs Linux. Usage: `labels [SEEDS]`, with five seeds by default.
//!
//! This workload is a reference for changes to the lookup. Do not change it to improve a result.

#[cfg(target_os = "linux")]
mod libraries;
#[cfg(target_os = "linux")]
mod table;
#[cfg(target_os = "linux")]
mod texts;
#[cfg(target_os = "linux")]
mod workload;

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("labels: this benchmark needs Linux");
}

#[cfg(target_os = "linux")]
fn main() -> std::io::Result<()> {
    if let Some(case) = bench_workloads::fresh::case() {
        return table::print_case(&case);
    }
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    let seeds = match &arguments[..] {
        [] => Some(5),
        [seeds] => seeds.parse().ok().filter(|seeds| *seeds > 0),
        _ => None,
    };
    let Some(seeds) = seeds else {
        eprintln!("usage: labels [SEEDS], where SEEDS is a positive number");
        std::process::exit(2);
    };
    table::print(seeds)
}
