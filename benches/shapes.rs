//! The cost of one step (six metric updates) in several kinds of application, called shapes: a
//! thread that records continuously, a steady load, a skewed load, and call sites that look up
//! their labels for each update.
//!
//! `cargo bench --bench shapes` prints a table with quantiles, the CPU time of all threads, page
//! faults and memory, then lets criterion measure the mean step. `-- table` prints only the table;
//! any other argument is a criterion filter. Each shape runs in a fresh process. `rivals/` runs the
//! same workloads with other libraries.

use std::io;

use bench_workloads::fresh;
use bench_workloads::shapes::{
    self, Application, Nothing, Register, SHAPES, Shape, Tachometer, register,
};
use criterion::Criterion;

const LIBRARIES: [(&str, Register); 2] =
    [("nothing", Nothing::register), ("tachometer", register::<Tachometer>)];

/// Each figure in the table is the median of this many measurements.
const TABLE_ROUNDS: usize = 3;

fn bench_mean_step(shape: Shape) {
    let mut criterion = Criterion::default().configure_from_args();
    for (library, register) in LIBRARIES {
        // Created on first use, so that a benchmark that is filtered out costs nothing.
        let mut state = None;
        criterion.bench_function(&format!("shapes/{}/{library}", shape.name), |b| {
            let (application, metrics) = state.get_or_insert_with(|| {
                (Application::new(shape), register(shape).expect("both libraries have labels"))
            });
            b.iter_custom(|steps| application.time(&mut **metrics, steps));
        });
    }
    criterion.final_summary();
}

fn main() -> io::Result<()> {
    // In a child process, the case is either `NAME` for criterion or `NAME/LIBRARY` for the table.
    if let Some(case) = fresh::case() {
        match SHAPES.into_iter().find(|shape| shape.name == case) {
            Some(shape) => bench_mean_step(shape),
            None => shapes::measure_case(&case, &LIBRARIES)?,
        }
        return Ok(());
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let table_only = arguments.iter().any(|argument| argument == "table");
    // A plain `cargo bench` passes only `--bench`. `cargo test` omits it, and so skips the table.
    if table_only || arguments == ["--bench"] {
        shapes::table(&LIBRARIES, TABLE_ROUNDS)?;
    }
    if !table_only {
        for shape in SHAPES {
            fresh::run(shape.name)?;
        }
    }
    Ok(())
}
