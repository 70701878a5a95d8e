//! Parses artifact files, the JSON reports of test runs. No input causes a panic, and errors
//! include the position in the file.

use super::contents::{FORMAT, Fact, Status};
use super::file::io_error;
use crate::{ProcessMemory, SoakWindow};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_export::JsonSnapshot;
use tachometer_export::json::node::{self, Node};
use tachometer_export::json::{LATEST_VERSION, read_snapshot};
use tachometer_export::limits::MAX_JSON_BYTES;
use tachometer_support::input::{json::Document, read_at_most, text::utf8};

/// What error messages call the file.
const FILE_KIND: &str = "run artifact";

/// The report of a run, read from an artifact file.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Run {
    /// The name of the run.
    pub name: String,
    /// The unique ID of the run.
    pub run_id: String,
    /// The run's random seed.
    pub seed: Option<u64>,
    /// The status of the run.
    pub status: Status,
    /// The reason why the run failed.
    pub error: Option<String>,
    /// The start time, since the Unix epoch.
    pub started: Duration,
    /// The time at which the file was written, since the Unix epoch.
    pub written: Duration,
    /// The duration of the run when the file was written.
    pub duration: Duration,
    /// The number of panics.
    pub panics: u64,
    /// The run's settings and measurements.
    pub facts: BTreeMap<String, Fact>,
    /// The memory readings, in chronological order.
    pub memory: Vec<Reading>,
    /// The events, in chronological order.
    pub events: Vec<Event>,
    /// The number of events dropped from the middle of `events` because there were too many.
    pub dropped_events: u64,
    /// The number of facts that were dropped because there were too many.
    pub dropped_facts: u64,
    /// The number of failed writes.
    pub failed_writes: u64,
    /// Whether metrics are missing because they were too large.
    pub metrics_left_out: bool,
    /// The most recent metrics.
    pub metrics: Option<JsonSnapshot>,
}

/// The process's memory at one moment of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reading {
    /// The time since the run started.
    pub at: Duration,
    /// The memory usage and thread count.
    pub memory: ProcessMemory,
}

/// Something that happened in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The time since the run started.
    pub at: Duration,
    /// A machine-readable name.
    pub name: String,
    /// A human-readable description.
    pub text: String,
}

impl Run {
    /// Reads an artifact file.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or [`Run::parse`] fails. The error includes the
    /// path.
    pub fn read(path: impl AsRef<Path>) -> Result<Run, Error> {
        read_file(path.as_ref(), Run::parse)
    }

    /// Like [`Run::read`], but also returns the windows of a soak test. The list is empty if the
    /// run [stored](super::Artifact::windows) none.
    ///
    /// # Errors
    /// See [`Run::read`]. Also returns an error if a window is malformed.
    pub fn read_with_windows(path: impl AsRef<Path>) -> Result<(Run, Vec<SoakWindow>), Error> {
        read_file(path.as_ref(), |bytes| {
            let document = parse_json(bytes)?;
            let root = Node::root(&document, FILE_KIND);
            Ok((parse_run(&root)?, parse_windows(&root)?))
        })
    }

    /// Parses the contents of an artifact file. Unknown fields are ignored, and a byte order mark
    /// is accepted.
    ///
    /// # Errors
    /// Returns [`Error::Unreadable`] if the input is not JSON, is not an artifact, or has a newer
    /// version. The error gives a line and column, or the JSON path of the bad value. Also returns
    /// an error if the input is longer than [`MAX_JSON_BYTES`] or its metrics are too large for
    /// [`JsonSnapshot::parse`].
    pub fn parse(bytes: &[u8]) -> Result<Run, Error> {
        parse_run(&Node::root(&parse_json(bytes)?, FILE_KIND))
    }
}

/// Reads the file at `path` and parses it. Errors include the path.
fn read_file<T>(path: &Path, parse: impl FnOnce(&[u8]) -> Result<T, Error>) -> Result<T, Error> {
    let bytes = File::open(path).and_then(|file| read_at_most(file, MAX_JSON_BYTES));
    let bytes = bytes.map_err(|error| io_error("read", path, &error))?;
    let bytes = bytes.ok_or_else(|| Error::Unreadable {
        what: FILE_KIND,
        at: format!("{}, its end", path.display()),
        reason: format!("the file is too large; the limit is {MAX_JSON_BYTES} bytes"),
    })?;
    parse(&bytes).map_err(|error| match error {
        Error::Unreadable { what, at, reason } => {
            Error::Unreadable { what, at: format!("{}, {at}", path.display()), reason }
        }
        other => other,
    })
}

fn parse_json(bytes: &[u8]) -> Result<Document, Error> {
    if utf8(bytes).iter().all(u8::is_ascii_whitespace) {
        let reason = "it is empty".to_owned();
        let at = "its beginning".to_owned();
        return Err(Error::Unreadable { what: FILE_KIND, at, reason });
    }
    node::parse(bytes, FILE_KIND)
}

fn parse_run(root: &Node<'_>) -> Result<Run, Error> {
    if root.field("format")?.text()? != FORMAT {
        return Err(root.error(format!("the format is not {FORMAT:?}")));
    }
    let version = root.field("version")?;
    if !(1..=LATEST_VERSION).contains(&version.unsigned()?) {
        return Err(version.error(format!(
            "expected version 1 to {LATEST_VERSION}; upgrade this program to read the file"
        )));
    }

    let count = |name: &str| root.field(name)?.unsigned();
    Ok(Run {
        name: root.field("name")?.text()?.to_owned(),
        run_id: root.field("run_id")?.text()?.to_owned(),
        seed: root.optional("seed").map(|seed| seed.unsigned()).transpose()?,
        status: parse_status(&root.field("status")?)?,
        error: root.optional("error").map(|e| e.text().map(str::to_owned)).transpose()?,
        started: root.field("started_unix_ns")?.time()?,
        written: root.field("written_unix_ns")?.time()?,
        duration: root.field("duration_ns")?.time()?,
        panics: count("panics")?,
        facts: root.field("facts")?.entries(|node| parse_fact(&node))?,
        memory: root.field("memory")?.read_items(|node| parse_reading(&node))?,
        events: root.field("events")?.read_items(|node| parse_event(&node))?,
        dropped_events: count("dropped_events")?,
        dropped_facts: count("dropped_facts")?,
        failed_writes: count("failed_writes")?,
        metrics_left_out: root.field("metrics_left_out")?.boolean()?,
        metrics: root.optional("metrics").map(|node| read_snapshot(&node)).transpose()?,
    })
}

fn parse_windows(root: &Node<'_>) -> Result<Vec<SoakWindow>, Error> {
    let Some(windows) = root.optional("windows") else { return Ok(Vec::new()) };
    windows.read_items(|node| parse_window(&node))
}

fn parse_window(node: &Node<'_>) -> Result<SoakWindow, Error> {
    Ok(SoakWindow {
        start: node.field("start_ns")?.time()?,
        end: node.field("end_ns")?.time()?,
        succeeded: node.field("succeeded")?.unsigned()?,
        failed: node.field("failed")?.unsigned()?,
        p99: node.optional("p99_ns").map(|p99| p99.time()).transpose()?,
        resident_bytes: node.optional("resident_bytes").map(|size| size.unsigned()).transpose()?,
    })
}

fn parse_status(node: &Node<'_>) -> Result<Status, Error> {
    let text = node.text()?;
    let found = Status::ALL.into_iter().find(|status| status.name() == text);
    found.ok_or_else(|| node.error("expected running, passed, failed or stopped"))
}

fn parse_fact(node: &Node<'_>) -> Result<Fact, Error> {
    node.text()
        .map(|text| Fact::Text(text.to_owned()))
        .or_else(|_| node.boolean().map(Fact::Flag))
        .or_else(|_| node.float().map(Fact::Number))
        .map_err(|_| node.expected("a string, a number, true or false"))
}

fn parse_reading(node: &Node<'_>) -> Result<Reading, Error> {
    let memory = ProcessMemory {
        resident_bytes: node.field("resident_bytes")?.unsigned()?,
        virtual_bytes: node.field("virtual_bytes")?.unsigned()?,
        threads: node.field("threads")?.unsigned()?,
    };
    Ok(Reading { at: node.field("at_ns")?.time()?, memory })
}

fn parse_event(node: &Node<'_>) -> Result<Event, Error> {
    Ok(Event {
        at: node.field("at_ns")?.time()?,
        name: node.field("name")?.text()?.to_owned(),
        text: node.field("text")?.text()?.to_owned(),
    })
}
