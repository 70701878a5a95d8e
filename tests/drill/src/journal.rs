//! The fleet of a recorded run: `tacho fleet`, with sources that also write each scrape to a journal.
//!
//! A proxy could not record them, because it would change how a connection fails.

use crate::process::uptime;
use crate::recording::{Event, Failure, Input};
use anyhow::Context as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{process, thread};
use tacho::fleet::FleetArgs;
use tacho::fleet::replay::{Scraper, start_with};
use tacho::fleet::targets::TargetConfigs;
use tachometer::config::SourceConfig;
use tachometer::source::{PageSource, Source, SourceError, from_fn};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_source::steps;

/// The journal's name in the directory of a run. Its times are [`uptime`]s.
const FILE: &str = "fleet.journal";

/// Runs a fleet until the process is killed.
pub fn run_fleet(args: &FleetArgs, directory: &Path) -> anyhow::Result<()> {
    let journal = Journal(Arc::new(Mutex::new(File::create(directory.join(FILE))?)));
    let fleet = start_with(args, Arc::new(journal.clone()))?;
    let age = fleet.engine().handle().now().elapsed;
    journal.write(&Event::new(uptime() - age, Input::Start));
    loop {
        thread::park();
    }
}

/// Returns the events of a fleet that has just been killed, with their times since `origin`.
pub fn read(directory: &Path, origin: Duration) -> anyhow::Result<Vec<Event>> {
    let kill = Event::new(uptime(), Input::Kill);
    // The fleet may not have finished writing its last event.
    let mut events = Event::decode_all(&mut &fs::read(directory.join(FILE))?[..])?;
    events.push(kill);
    events.sort_by_key(|event| event.at);
    Ok(events.into_iter().map(|event| Event { at: event.at - origin, ..event }).collect())
}

#[derive(Clone)]
struct Journal(Arc<Mutex<File>>);

impl Journal {
    fn write(&self, event: &Event) {
        let write = || anyhow::Ok(self.0.lock().unwrap().write_all(&event.encode()?)?);
        if let Err(error) = write() {
            // This fails the run, whose recording would have a gap.
            eprintln!("drill: cannot write {FILE}: {error}");
            process::exit(1);
        }
    }
}

impl Scraper for Journal {
    fn source(&self, name: &str, config: &SourceConfig) -> anyhow::Result<Box<dyn Source>> {
        let url = config.url.as_ref().context("it has no URL")?;
        let page = PageSource::new(name, url.to_string())?;
        let journal = self.clone();
        Ok(Box::new(from_fn(name, move |limits| {
            let target = page.name().to_owned();
            journal.write(&Event::new(uptime(), Input::Scrape { target: target.clone() }));
            let response = steps::fetch(&page, limits);
            let (input, body) = match &response {
                Ok(steps::Response { content_type, body }) => {
                    (Input::Response { target, content_type: content_type.clone() }, body.clone())
                }
                Err(error) => (Input::Failure { target, failure: failure_of(error) }, Vec::new()),
            };
            let samples = response.and_then(|response| steps::parse_response(&response, limits));
            journal.write(&Event { at: uptime(), input, body });
            samples
        })))
    }

    fn note_targets(&self, targets: &TargetConfigs) {
        let targets = targets.iter().map(|(name, target)| (name.clone(), target.labels.clone()));
        self.write(&Event::new(uptime(), Input::Targets(targets.collect())));
    }
}

fn failure_of(error: &SourceError) -> Failure {
    match error {
        SourceError::TimedOut { .. } => Failure::Timeout,
        SourceError::Unreachable { reason } => Failure::Unreachable(reason.clone()),
        SourceError::Denied { status, .. } => Failure::Status(*status),
        SourceError::TooLarge { .. } => Failure::TooLarge,
        error => Failure::Malformed(error.to_string()),
    }
}
