//! Reports a test run in a JSON file that stays valid even if the process is killed. Requires the
//! `testing` and `json` features.
//!
//! An [`Artifact`] collects the events, memory readings, metrics and *facts* (named settings and
//! measurements) of a run in progress. Each write goes to a new file that then replaces the
//! previous one, so a complete file remains even after a panic or SIGKILL. [`Run`] reads the file
//! back.
//!
//! ```
//! use tachometer::testing::{Collector, artifact::{Artifact, Run, Status}};
//! # let folder = std::env::temp_dir().join(format!("tachometer-doc-{}", std::process::id()));
//! # std::fs::create_dir_all(&folder)?;
//! # let file = folder.join("run.json");
//! let test = Collector::new();
//! let artifact = Artifact::builder("a short run").seed(42).fact("clients", 3).create(&file)?;
//! test.registry().counter("requests_total", "Requests.")?.add(10);
//! artifact.event("node_killed", "node 2, the leader, was shut down");
//! artifact.metrics(&test.total().snapshot());
//! artifact.pass()?; // or `fail(error)`; a panic or a drop also fails the run
//!
//! let run = Run::read(&file)?;
//! assert_eq!((run.status, run.seed, run.events[0].name.as_str()), (Status::Passed, Some(42), "node_killed"));
//! # std::fs::remove_dir_all(&folder)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # File format
//!
//! The file contains one JSON object:
//!
//! | Field | Value |
//! |---|---|
//! | `format`, `version` | `"tachometer-artifact"` and the version: 2 if `metrics` needs version 2 of the JSON metrics format, otherwise 1 |
//! | `name`, `run_id` | The name and unique ID of the run |
//! | `seed` | The seed, or `null` |
//! | `status` | `"running"`, `"passed"`, `"failed"` or `"stopped"` |
//! | `error` | The reason for the failure, or `null` |
//! | `started_unix_ns`, `written_unix_ns` | When the run started and when the file was written |
//! | `duration_ns` | The duration of the run so far |
//! | `panics` | The number of panics |
//! | `facts` | An object whose values are strings, numbers or booleans |
//! | `memory` | A list of objects with `at_ns`, `resident_bytes`, `virtual_bytes` and `threads` |
//! | `events` | A list of objects with `at_ns`, `name` and `text` |
//! | `windows` | Only for a soak test: a list of objects with `start_ns`, `end_ns`, `succeeded`, `failed`, and `p99_ns` and `resident_bytes`, which may be `null` |
//! | `dropped_events`, `dropped_facts`, `failed_writes` | Counts of what could not be kept or written |
//! | `metrics_left_out` | Whether the metrics were omitted because of their size |
//! | `metrics` | The output of [`JsonEncoder`](tachometer_export::JsonEncoder), with lossless histograms, or `null` |
//!
//! Times, and integers beyond ±2⁵³, are written as strings of digits.
//!
//! If the status is `running`, the run is either still in progress or was killed. `written_unix_ns`
//! is the time of the last write.

mod contents;
mod file;
mod panics;
mod read;
mod run;

pub use contents::{Fact, Status};
pub use read::{Event, Reading, Run};
pub use run::{Artifact, ArtifactBuilder};
