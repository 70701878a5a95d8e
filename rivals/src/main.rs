//! Benchmarks tachometer against other metrics crates, and prints the results as tables. Each row
//! is a measured crate or a lower bound, and each column is a workload.
//!
//! `cargo run --release` runs the tight loops and scrapes, and `-- --help` lists the other options.
//! The README explains how each row uses its crate.

mod harness;

mod announced;
mod atomic_histogram;
mod baseline;
mod contatori;
mod facade;
mod fast_telemetry;
mod fastmetrics;
mod hdrhistogram;
mod measured;
mod metrics;
mod metriken;
mod nm;
mod opentelemetry;
mod prerendered;
mod prometheus;
mod prometheus_client;
mod tachometer;

use std::process::ExitCode;
use std::time::Duration;

use bench_workloads::application::{self, Nothing, PlainStruct, Register, register};
use bench_workloads::{fresh, shapes};
use harness::report::{self, Cell, Row, Run};
use harness::workload::WORKLOADS;
use harness::{Rival, machine, measure};

#[global_allocator]
static ALLOCATOR: tacho_bench::CountingAllocator = tacho_bench::CountingAllocator;

/// The rows from top to bottom: the lower bounds, then the crates.
fn rivals() -> Vec<Box<dyn Rival>> {
    vec![
        Box::new(baseline::EmptyLoop),
        Box::new(baseline::ThreadLocalSlot),
        Box::new(announced::CriticalSectionSlot),
        Box::new(announced::SlotThroughMetrics),
        Box::new(baseline::SharedAtomic),
        Box::new(prerendered::Prerendered),
        Box::new(baseline::HdrHistogramMut),
        Box::new(baseline::HistogramMut),
        Box::new(contatori::Contatori),
        Box::new(fast_telemetry::FastTelemetry),
        Box::new(fastmetrics::FastMetrics),
        Box::new(hdrhistogram::Recorder),
        Box::new(atomic_histogram::Atomic),
        Box::new(measured::Measured),
        Box::new(metrics::Metrics),
        Box::new(metriken::Metriken),
        Box::new(nm::Pull),
        Box::new(nm::Push),
        Box::new(opentelemetry::Bound),
        Box::new(opentelemetry::Plain),
        Box::new(prometheus::Shared),
        Box::new(prometheus::Local),
        Box::new(prometheus_client::PrometheusClient),
        Box::new(tachometer::Tachometer),
        Box::new(tachometer::DefaultBuckets),
        Box::new(facade::Facade),
    ]
}

const USAGE: &str = "\
usage: cargo run --release -- [OPTIONS]

  --application    measure a consensus step inside an application, each case in a fresh process,
                   instead of tight loops and scrapes; takes --rounds (default 3) and --only
  --shapes         measure five shapes of application, with the same options as --application
  --quick          3 rounds with short laps: does everything run? Not for results.
  --rounds N       rounds, of which the table shows the median (default 7)
  --lap-ms N       length of a lap in milliseconds (default 100)
  --only TEXT      only rows whose name contains TEXT; may be given more than once
  --exact          --only matches whole names
  --json FILE      write machine, versions and every sample to FILE
";

/// A workload that runs each case in a fresh process.
type FreshWorkload = fn(&Options) -> std::io::Result<()>;

struct Options {
    /// The workload to run instead of the tight loops and scrapes, if any.
    workload: Option<FreshWorkload>,
    quick: bool,
    /// How often each measurement is repeated, or `None` for the default.
    rounds: Option<usize>,
    /// The length of a lap, which is one timed loop.
    lap_length: Duration,
    /// Selects the rows whose names contain one of these texts, or all rows if there are none.
    only: Vec<String>,
    /// Whether `only` must match whole names.
    exact: bool,
    /// The path of the file for the raw results.
    json: Option<String>,
}

impl Options {
    fn rounds(&self) -> usize {
        self.rounds.unwrap_or(if self.workload.is_some() { 3 } else { 7 })
    }

    fn is_selected(&self, row: &str) -> bool {
        let matches = |text: &String| if self.exact { row == text } else { row.contains(text) };
        self.only.is_empty() || self.only.iter().any(matches)
    }
}

fn parse_options(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        workload: None,
        quick: false,
        rounds: None,
        lap_length: Duration::from_millis(100),
        only: Vec::new(),
        exact: false,
        json: None,
    };
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument} needs a value"));
        let number = |text: String| match text.parse::<u32>() {
            Ok(number @ 1..) => Ok(number),
            _ => Err(format!("{text} is not a positive number")),
        };
        match argument.as_str() {
            "--application" => options.workload = Some(run_application_workload),
            "--shapes" => options.workload = Some(run_shapes),
            "--exact" => options.exact = true,
            "--quick" => {
                options.quick = true;
                options.rounds = Some(3);
                options.lap_length = Duration::from_millis(5);
            }
            "--rounds" => options.rounds = Some(number(value()?)? as usize),
            "--lap-ms" => options.lap_length = Duration::from_millis(number(value()?)?.into()),
            "--only" => options.only.push(value()?),
            "--json" => options.json = Some(value()?),
            other => return Err(format!("unknown option {other}")),
        }
    }
    if options.workload.is_some() && (options.quick || options.json.is_some()) {
        return Err(
            "--application and --shapes cannot be combined with --quick or --json".to_owned()
        );
    }
    Ok(options)
}

fn main() -> ExitCode {
    if std::env::args().any(|argument| argument == "--help") {
        print!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let options = match parse_options(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(error) => {
            eprint!("{error}\n\n{USAGE}");
            return ExitCode::FAILURE;
        }
    };
    if let Some(run) = options.workload {
        return match run(&options) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error}");
                ExitCode::FAILURE
            }
        };
    }
    let run = Run {
        quick: options.quick,
        rounds: options.rounds(),
        lap_ms: options.lap_length.as_secs_f64() * 1e3,
        machine: tacho_bench::Machine::current(),
        load_at_start: machine::load_averages(),
    };
    let mut rows = calibrate_rows(&options);
    for round in 0..run.rounds {
        eprintln!("round {} of {}", round + 1, run.rounds);
        measure_round(&mut rows, round);
    }
    print!("{}", report::table(&rows));
    print_legend(&run);
    if let Some(file) = &options.json {
        let raw = format!("{:#}\n", report::raw_json(&run, &rows));
        if let Err(error) = std::fs::write(file, raw) {
            eprintln!("cannot write {file}: {error}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

/// Prints the table of the application workload. Each case runs in a child process that executes
/// this program again. In such a child, this function measures that one case instead.
fn run_application_workload(options: &Options) -> std::io::Result<()> {
    let mut libraries: Vec<(&str, Register)> = vec![("nothing", Nothing::register)];
    if options.is_selected("plain struct") {
        libraries.push(("plain struct", register::<PlainStruct>));
    }
    let selected = rivals().into_iter().filter(|rival| options.is_selected(rival.name()));
    libraries.extend(selected.filter_map(|rival| Some((rival.name(), rival.application()?))));
    match fresh::case() {
        Some(case) => application::measure_case(&case, &libraries),
        None => application::table(&libraries, options.rounds()),
    }
}

/// Like [`run_application_workload`], for the `shapes` workloads, each of which models a different
/// kind of application.
fn run_shapes(options: &Options) -> std::io::Result<()> {
    let mut libraries: Vec<(&str, shapes::Register)> = vec![("nothing", shapes::Nothing::register)];
    let selected = rivals().into_iter().filter(|rival| options.is_selected(rival.name()));
    libraries.extend(selected.filter_map(|rival| Some((rival.name(), rival.shapes()?))));
    match fresh::case() {
        Some(case) => shapes::measure_case(&case, &libraries),
        None => shapes::table(&libraries, options.rounds()),
    }
}

/// Returns the selected rows, with the number of calls for each workload but no samples yet.
fn calibrate_rows(options: &Options) -> Vec<Row> {
    let calibrate = |rival: Box<dyn Rival>| {
        eprintln!("calibrating {}", rival.name());
        let cell = |workload| {
            let calls = measure::calibrate(&*rival, workload, options.lap_length)?;
            Some(Cell { calls, samples: Vec::with_capacity(options.rounds()) })
        };
        let cells = WORKLOADS.iter().map(cell).collect();
        Row { rival, cells }
    };
    rivals().into_iter().filter(|rival| options.is_selected(rival.name())).map(calibrate).collect()
}

/// Runs one lap for every cell. All rivals run the same workload consecutively, and each round
/// starts with a different rival, so that a slow period does not always hit the same row.
fn measure_round(rows: &mut [Row], round: usize) {
    for (column, workload) in WORKLOADS.iter().enumerate() {
        for position in 0..rows.len() {
            let index = (position + round) % rows.len();
            let row = &mut rows[index];
            if let Some(cell) = &mut row.cells[column] {
                cell.samples.push(measure::measure(&*row.rival, workload, cell.calls));
            }
        }
    }
}

fn print_legend(run: &Run) {
    println!();
    println!("ns per call and thread, and ms per page; the median of {} rounds.", run.rounds);
    println!("+Na: N allocations per call or page. —: the crate has no such feature.");
    println!(
        "Scraped histograms have 16 buckets, except in \"tachometer, default buckets\", whose"
    );
    println!("protobuf and OTLP have exponential ones.");
    println!("{}, load {}.", run.machine, run.load_at_start);
    if run.quick {
        println!("A quick run: the numbers mean little.");
    }
}
