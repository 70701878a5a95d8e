//! The cost of one step inside an application, with warm caches, cold caches and 1,000 consensus
//! groups. A step is the metric updates that one group makes for one write.
//!
//! `cargo bench --bench application` prints a table with the time of the first step, quantiles of
//! all steps, page faults, memory and background CPU time. Criterion then measures the mean step.
//! `-- table` prints only the table; any other argument is a criterion filter. Each scenario runs
//! in a fresh process. `rivals/` runs the same workload with other libraries.

use std::io;

use bench_workloads::application::{
    self, Application, Nothing, PlainStruct, Register, SCENARIOS, Scenario, Tachometer, register,
};
use bench_workloads::fresh;
use criterion::Criterion;

const LIBRARIES: [(&str, Register); 3] = [
    ("nothing", Nothing::register),
    ("plain struct", register::<PlainStruct>),
    ("tachometer", register::<Tachometer>),
];

/// Each figure in the table is the median of this many measurements.
const TABLE_ROUNDS: usize = 3;

fn bench_mean_step(scenario: Scenario) {
    let mut criterion = Criterion::default().configure_from_args();
    for (library, register) in LIBRARIES {
        // Created on first use, so that a benchmark that is filtered out costs nothing.
        let mut state = None;
        criterion.bench_function(&format!("application/{}/{library}", scenario.name), |b| {
            let (application, metrics) = state
                .get_or_insert_with(|| (Application::new(scenario), register(scenario.groups)));
            b.iter_custom(|steps| application.time(&mut **metrics, steps));
        });
    }
    criterion.final_summary();
}

fn main() -> io::Result<()> {
    // In a child process, the case is either `NAME` for criterion or `NAME/LIBRARY` for the table.
    if let Some(case) = fresh::case() {
        match SCENARIOS.into_iter().find(|scenario| scenario.name == case) {
            Some(scenario) => bench_mean_step(scenario),
            None => application::measure_case(&case, &LIBRARIES)?,
        }
        return Ok(());
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let table_only = arguments.iter().any(|argument| argument == "table");
    // A plain `cargo bench` passes only `--bench`. `cargo test` omits it, and so skips the table.
    if table_only || arguments == ["--bench"] {
        application::table(&LIBRARIES, TABLE_ROUNDS)?;
    }
    if !table_only {
        for scenario in SCENARIOS {
            fresh::run(scenario.name)?;
        }
    }
    Ok(())
}
