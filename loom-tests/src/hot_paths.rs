//! Runs one recording path repeatedly. `.ci/instructions` runs this under callgrind to count the
//! instructions per call.
//!
//! Usage: `hot_paths PATH N`, where PATH names one of the cases in `run` and N is the number of
//! calls. Subtracting the counts of two runs with different N cancels the cost of startup and loop
//! setup.

use std::hint::black_box;
use std::process::ExitCode;
use tachometer::facade::metrics::Recorder;
use tachometer::{Counter, EnumFamily, Error, Family, Histogram, Registry, Unit, group, labels};

labels! { enum Outcome("outcome") { Ok = "ok", Failed = "failed" } }

static STATIC: Counter = Counter::new("static_total", "A static counter.");

struct Handles {
    /// Keeps the registry alive, so that new series of a family can be added to it.
    _registry: Registry,
    counters: [Counter; 4],
    histogram: Histogram,
    by_enum: EnumFamily<Counter, Outcome>,
    by_name: Family<Counter, 2>,
    /// Handles of the `metrics` crate, which are looked up only once.
    facade: (metrics::Counter, metrics::Histogram),
}

impl Handles {
    fn register() -> Result<Handles, Error> {
        let registry = Registry::new();
        let counter = |name| registry.counter(name, "A counter.");
        let counters = [counter("a")?, counter("b")?, counter("c")?, counter("d")?];
        let recorder = Recorder::new(&registry)?;
        let facade = metrics::with_local_recorder(&recorder, || {
            (metrics::counter!("g_total"), metrics::histogram!("g_seconds"))
        });
        Ok(Handles {
            facade,
            counters,
            histogram: registry.metric("h_seconds", "H.").unit(Unit::Nanoseconds).histogram()?,
            by_enum: registry.metric("e_total", "E.").enum_family()?,
            by_name: registry.metric("f_total", "F.").family(["peer", "kind"])?,
            _registry: registry,
        })
    }
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, path, n] = &arguments[..] else {
        eprintln!("hot_paths PATH N");
        return ExitCode::FAILURE;
    };
    match (Handles::register(), n.parse()) {
        (Ok(handles), Ok(n)) => run(&handles, path, n),
        (handles, n) => {
            eprintln!("hot_paths: {:?} {:?}", handles.err(), n.err());
            ExitCode::FAILURE
        }
    }
}

/// Calls `path` `n` times. `.ci/instructions` counts only what runs inside this function. Because
/// the function is generic, each path is compiled separately and paths do not compete for
/// registers.
#[inline(never)]
fn repeat(n: u64, path: impl FnMut(u64)) {
    (0..n).for_each(path);
}

fn run(handles: &Handles, path: &str, n: u64) -> ExitCode {
    let Handles { counters, histogram, by_enum, by_name, facade, .. } = handles;
    // Record each value once in advance, so that the slower first update is not counted.
    (0..1_000).for_each(|value| histogram.record(value));
    (0..1_000).for_each(|value| facade.1.record(f64::from(value) / 1e9));
    match path {
        "empty" => repeat(n, |i| _ = black_box(i)),
        "counter_static" => repeat(n, |_| STATIC.inc()),
        "counter" => repeat(n, |_| black_box(&counters[0]).inc()),
        "histogram" => repeat(n, |i| black_box(histogram).record(i % 1_000)),
        "histogram_batch_of_64" => {
            let values: [u64; 64] = std::array::from_fn(|i| i as u64 * 15);
            repeat(n, |_| black_box(histogram).record_all(black_box(&values)));
        }
        "group_4_counters_1_histogram" => repeat(n, |i| {
            let group = group();
            counters.iter().for_each(|counter| group.add(counter, 1));
            group.record(histogram, i % 1_000);
        }),
        "family_enum" => repeat(n, |_| black_box(by_enum).at(black_box(Outcome::Failed)).inc()),
        "family_dynamic" => {
            repeat(n, |_| black_box(by_name).at(black_box(["peer-2", "append"])).inc());
        }
        "metrics_counter" => repeat(n, |_| black_box(&facade.0).increment(1)),
        "metrics_histogram" => {
            repeat(n, |i| black_box(&facade.1).record((i % 1_000) as f64 / 1e9));
        }
        _ => {
            eprintln!("hot_paths: no path {path}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
