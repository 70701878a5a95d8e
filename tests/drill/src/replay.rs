//! Feeds a recording to a real fleet on a manual clock, and reads its API and its webhook as a live
//! run does.

#[cfg(test)]
mod manual;

use crate::cluster::Addresses;
use crate::operator::{self, Alert, View};
use crate::plan::{DEFAULT_LATENCY, Title};
use crate::proxy::Acceptor;
use crate::record::{Record, Sample};
use crate::recording::{self, Event, Failure, Header, Input, Recording, Targets};
use crate::score::Score;
use anyhow::{Context as _, bail, ensure};
use clap::{Args as _, FromArgMatches as _};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use std::{env, fs};
use tacho::fleet::FleetArgs;
use tacho::fleet::replay::{ManualFleet, Scraper};
use tachometer::config::SourceConfig;
use tachometer::source::{Source, SourceError, from_fn};
use tachometer::{Clock as _, ManualClock};
use tachometer_source::steps::{Response, parse_response};
use tempfile::NamedTempFile;

/// Each replay has its own process, and so its own addresses.
const ADDRESSES: Addresses = Addresses::new(0);

#[derive(Deserialize, Serialize)]
pub struct Outcome {
    pub title: Title,
    pub score: Score,
    pub timeline: String,
}

/// Returns `paths`, with each directory replaced by its recordings.
pub fn find(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let (directories, mut files): (Vec<_>, Vec<_>) =
        paths.iter().cloned().partition(|path| path.is_dir());
    for directory in directories {
        let (name, count) = (directory.display(), files.len());
        for entry in fs::read_dir(&directory).with_context(|| format!("cannot list {name}"))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == recording::EXTENSION) {
                files.push(path);
            }
        }
        ensure!(files.len() > count, "{name} has no recordings; make some with --record");
    }
    files.sort();
    Ok(files)
}

/// Replays `path` in a new process, because the fleets of one process would share its budgets.
pub fn in_child(path: &Path) -> anyhow::Result<Outcome> {
    let mut child = Command::new(env::current_exe()?);
    let output = child.env_clear().args(["replay-one", "--"]).arg(path).output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} ({})", log.trim(), output.status);
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// The other side of [`in_child`].
pub fn print_outcome(path: &Path) -> anyhow::Result<()> {
    let Recording { header, events } = Recording::decode(&fs::read(path)?)?;
    let record = replay(&header, events)?;
    let (score, timeline) = (Score::new(&record, header.length), record.timeline());
    println!("{}", serde_json::to_string(&Outcome { title: header.title, score, timeline })?);
    Ok(())
}

fn replay(header: &Header, events: Vec<Event>) -> anyhow::Result<Record> {
    let (mut record, mut events) = (header.to_record(), events.into_iter());
    while let Some(Event { at, input, .. }) = events.next() {
        ensure!(input == Input::Start, "at {at:?}, no fleet runs to receive {input:?}");
        Fleet::start(header, at, "")?.run(&mut events, &mut record)?;
    }
    Ok(record)
}

/// The result of the scrape that ends next.
#[derive(Clone, Default)]
struct NextScrape(Arc<Mutex<Option<Result<Response, Failure>>>>);

impl Scraper for NextScrape {
    fn source(&self, name: &str, _: &SourceConfig) -> anyhow::Result<Box<dyn Source>> {
        let next = self.0.clone();
        Ok(Box::new(from_fn(name, move |limits| {
            let result = next.lock().unwrap().take().expect("only the replay polls");
            let response = result.map_err(|failure| match failure {
                Failure::Timeout => SourceError::TimedOut { limit: limits.time },
                Failure::Unreachable(reason) => SourceError::Unreachable { reason },
                Failure::Status(status) => SourceError::Denied { status, advice: "recorded" },
                Failure::TooLarge => SourceError::TooLarge { limit: limits.bytes },
                Failure::Malformed(reason) => SourceError::malformed(reason),
            });
            parse_response(&response?, limits)
        })))
    }
}

/// A fleet, from its start until it is killed.
struct Fleet {
    fleet: ManualFleet,
    started: Duration,
    next_scrape: NextScrape,
    config: NamedTempFile,
    /// Further sections of the configuration.
    settings: String,
    notifications: mpsc::Receiver<(f64, Alert)>,
    _webhook: Acceptor,
}

impl Fleet {
    fn start(header: &Header, started: Duration, settings: &str) -> anyhow::Result<Self> {
        let clock = ManualClock::at(header.start + started);
        let ((sender, notifications), time) = (mpsc::channel(), clock.clone());
        let _webhook = operator::webhook(ADDRESSES.webhook(), move |alert| {
            // Nobody reads what a killed fleet would not have sent.
            let _ = sender.send(((started + time.elapsed()).as_secs_f64(), alert));
        })?;
        let config = NamedTempFile::new()?;
        fs::write(&config, configuration(&Targets::new(), settings))?;
        let command = FleetArgs::augment_args(clap::Command::new("fleet"));
        let mut args =
            FleetArgs::from_arg_matches(&command.try_get_matches_from(["fleet", "--listen=off"])?)?;
        args.config = Some(config.path().to_owned());
        if header.expected_latency != DEFAULT_LATENCY {
            args.expected_latency = Some(Duration::try_from_secs_f64(header.expected_latency)?);
        }
        let next_scrape = NextScrape::default();
        let fleet = ManualFleet::start(&args, Arc::new(next_scrape.clone()), &clock)?;
        Ok(Self {
            fleet,
            started,
            next_scrape,
            config,
            settings: settings.to_owned(),
            notifications,
            _webhook,
        })
    }

    /// Applies `events` until one kills the fleet, and adds what the fleet says to `record`.
    fn run(
        mut self,
        events: impl Iterator<Item = Event>,
        record: &mut Record,
    ) -> anyhow::Result<()> {
        let period = Duration::from_secs_f64(record.pace.poll);
        let mut next_view = self.started + period;
        for Event { at, input, body } in events {
            while next_view <= at {
                self.fleet.advance_to(next_view - self.started)?;
                let answer = self.fleet.responder().respond("GET", operator::LIVE, []);
                let view = View::parse(&String::from_utf8_lossy(answer.body()))?;
                let at = next_view.as_secs_f64();
                record.samples.push(Sample { at, node: None, outsider: record.outsider(at), view });
                next_view += period;
            }
            self.fleet.advance_to(at - self.started)?;
            match input {
                Input::Start => bail!("at {at:?}, a second fleet starts"),
                Input::Kill => break,
                Input::Targets(targets) => {
                    fs::write(&self.config, configuration(&targets, &self.settings))?;
                    self.fleet.update()?;
                    let mut names = self.fleet.targets();
                    names.retain(|name| !self.settings.contains(&format!("[sources.{name}]")));
                    names.sort();
                    ensure!(names.iter().eq(targets.keys()), "the fleet refused its targets");
                }
                Input::Scrape { target } => self.fleet.begin_scrape(&target)?,
                Input::Response { target, content_type } => {
                    self.finish_scrape(&target, Ok(Response { content_type, body }));
                }
                Input::Failure { target, failure } => self.finish_scrape(&target, Err(failure)),
            }
        }
        record.notifications.extend(self.notifications.try_iter());
        Ok(())
    }

    fn finish_scrape(&self, target: &str, result: Result<Response, Failure>) {
        *self.next_scrape.0.lock().unwrap() = Some(result);
        self.fleet.finish_scrape(target);
    }
}

/// Returns `settings` with the targets, the webhook, and no timeouts that run on the system's clock.
fn configuration(targets: &Targets, settings: &str) -> String {
    // The fleet does not connect to the targets, so any URL will do for them.
    let url = format!("http://{}/", ADDRESSES.webhook());
    let mut text = format!(
        "engine.cut_timeout = '1h'\n\
         notify.pager = {{ type = 'webhook', urls = ['{url}'], time_limit = '1h' }}\n"
    );
    text += settings;
    if !settings.contains("[queries]\n") {
        text += "[queries]\n";
    }
    text = text.replace("[queries]\n", "[queries]\ntime_limit = '1h'\n");
    for (name, labels) in targets {
        text += &format!("[sources.{name:?}]\ntype = 'page'\nurl = '{url}'\n");
        text.extend(labels.iter().map(|(name, value)| format!("labels.{name:?} = {value:?}\n")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    /// No kind of run changes the targets, so the recordings do not show this.
    #[test]
    fn a_target_is_down_only_while_it_is_configured() {
        let event = |second, input| Event::new(Duration::from_secs(second), input);
        let target = || "a.b:1".to_owned();
        let targets = Targets::from([(target(), [("zone".to_owned(), "z".to_owned())].into())]);
        let mut events = vec![event(0, Input::Start), event(7, Input::Targets(targets))];
        for second in (7..47).step_by(5) {
            events.push(event(second, Input::Scrape { target: target() }));
            let failure = Failure::Status(503);
            events.push(event(second + 1, Input::Failure { target: target(), failure }));
        }
        events.extend([event(47, Input::Targets(Targets::new())), event(90, Input::Kill)]);
        let record = Record { expected_latency: DEFAULT_LATENCY, ..Record::default() };
        let header = Header::new(Plan::new(0).title(), Duration::from_secs(1 << 30), 90.0, &record);

        let record = replay(&header, events).unwrap();
        let is_down = |alert: &Alert| alert.name() == "FleetTargetDown";
        let shown = [5, 45, 89].map(|second| record.samples[second].view.alerts().any(is_down));
        assert_eq!(shown, [false, true, false], "{}", record.timeline());
        assert!(record.notifications.iter().any(|(at, alert)| *at < 47.0 && is_down(alert)));
    }
}
