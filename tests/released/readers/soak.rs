//! The verdicts of a soak test in clear cases, and a run artifact with its windows.

use std::path::Path;
use std::time::Duration;
use tachometer::Unit;
use tachometer::testing::artifact::{Artifact, Run, Status};
use tachometer::testing::{Collector, Soak, SoakReport};

use crate::Result;

const MS: Duration = Duration::from_millis(1);
const MEMORY: u64 = 64 << 20;

/// What happens in each second.
#[derive(Clone, Copy)]
struct Load {
    succeeded: u64,
    failed: u64,
    latency: Duration,
    leaked_bytes: u64,
}

const HEALTHY: Load =
    Load { succeeded: 100, failed: 1, latency: Duration::from_millis(2), leaked_bytes: 0 };

fn soak(test: &Collector, load: Load) -> Result<SoakReport> {
    let durations = test.registry().metric("request_duration_seconds", "Requests.");
    let durations = durations.unit(Unit::Nanoseconds).histogram()?;
    let errors = test.registry().counter("errors_total", "Errors.")?;
    let mut soak = Soak::builder("request_duration_seconds", &[])
        .errors("errors_total", &[])
        .window(20_000 * MS)
        .warm_up(20_000 * MS)
        .max_p99(20 * MS)
        .max_error_rate(0.05)
        .max_memory_growth(0.2)
        .start(&test.engine().refresh())?;
    for second in 0..120 {
        (0..load.succeeded).for_each(|_| durations.record_duration(load.latency));
        errors.add(load.failed);
        test.advance(1_000 * MS);
        soak.observe(&test.engine().refresh(), Some(MEMORY + second * load.leaked_bytes));
    }
    Ok(soak.report())
}

fn write(folder: &Path) -> Result {
    let test = Collector::new();
    let artifact = Artifact::builder("orders").clock(test.clock().clone());
    let artifact = artifact.create(folder.join("run.json"))?;
    let report = soak(&test, HEALTHY)?;
    report.assert_passed();
    assert_eq!(report.windows().len(), 6);
    artifact.windows(&report);
    Ok(artifact.pass()?)
}

fn check(folder: &Path) -> Result {
    let (run, windows) = Run::read_with_windows(folder.join("run.json"))?;
    assert_eq!((&*run.name, run.status, windows.len()), ("orders", Status::Passed, 6));
    for (index, window) in (0..).zip(windows) {
        assert_eq!((window.start, window.end), (index * 20_000 * MS, (index + 1) * 20_000 * MS));
        assert_eq!((window.succeeded, window.failed), (2_000, 20));
        assert_eq!((window.p99, window.resident_bytes), (Some(2 * MS), Some(MEMORY)));
    }
    for load in [
        Load { succeeded: 0, failed: 0, ..HEALTHY },
        Load { failed: 50, ..HEALTHY },
        Load { latency: 100 * MS, ..HEALTHY },
        Load { leaked_bytes: 4 << 20, ..HEALTHY },
    ] {
        assert!(!soak(&Collector::new(), load)?.failures().is_empty());
    }
    Ok(())
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("soak"), check);
}

#[test]
fn new_data_opens() {
    crate::check_new("soak", write, check);
}
