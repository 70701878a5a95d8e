//! What a hot loop suffers at worst, with the whole monitor running as the README starts it.
//!
//! The loop has CPU 1 to itself, and every other thread runs on CPU 0. One step records 8 counters,
//! 5 histograms and 2 gauges of one group. The metrics are scraped once a second, whatever the
//! library. Each library runs each shape in a fresh process, and the table has the medians:
//!
//! | Column | Meaning |
//! |---|---|
//! | `p50_ns` to `p99.99_ns` | The duration of a step, including the timing overhead, which the library `nothing` shows. |
//! | `faults` | The loop's page faults. |
//! | `interrupts` | The function-call and TLB interrupts of the loop's CPU, per second. |
//! | `cpu_%` | The share of a core that all other threads take. |
//! | `first_faults` | The loop's page faults in a warm-up of three seconds, which the other columns omit. |
//!
//! Needs Linux and two CPUs. Usage: `tails [ROUNDS]` prints the table, from three rounds by
//! default. `tails LIBRARY SHAPE` prints the figures of one run.
//!
//! This workload is a reference for changes to the recording core. Do not change it to improve a
//! result.

#[cfg(target_os = "linux")]
mod libraries;
#[cfg(target_os = "linux")]
mod system;
#[cfg(target_os = "linux")]
mod table;
#[cfg(target_os = "linux")]
mod workload;

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("tails: this benchmark needs Linux");
}

#[cfg(target_os = "linux")]
fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    let outcome = match &arguments[..] {
        [] => return table::print(3),
        [rounds] => rounds.parse().ok().filter(|rounds| *rounds > 0).map(table::print),
        [library, shape] => table::print_run(library, shape),
        _ => None,
    };
    if outcome.is_none() {
        let (libraries, shapes) = (libraries::LIBRARIES, workload::SHAPES.map(|shape| shape.name));
        eprintln!("usage: tails [ROUNDS | LIBRARY SHAPE], with {libraries:?} and {shapes:?}");
        std::process::exit(2);
    }
}
