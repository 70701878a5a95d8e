//! The file that keeps the inputs of a run. README.md describes its format.

use crate::clients::Request;
use crate::fault::Truth;
use crate::plan::Title;
use crate::record::{Identity, Record, Span};
use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

pub const EXTENSION: &str = "zst";
const MAGIC: &str = "drill recording ";
const VERSION: &str = "1";
/// A higher level would take CPU time from the runs that are still in progress.
const COMPRESSION_LEVEL: i32 = 9;

/// What the drill did, and what the clients saw. Times are in seconds since `start`, and most fields
/// are those of a [`Record`].
#[derive(Debug, Deserialize, Serialize)]
pub struct Header {
    pub title: Title,
    /// The Unix time.
    pub start: Duration,
    pub length: f64,
    pub expected_latency: f64,
    pub nodes: Vec<Identity>,
    pub began: f64,
    pub ended: Option<f64>,
    pub quorum_lost: Option<f64>,
    pub truths: Vec<Truth>,
    pub outsiders: Vec<(f64, Option<usize>)>,
    pub requests: Vec<Request>,
    #[serde(default)]
    pub neighbour: Vec<Request>,
    #[serde(default)]
    pub watched: f64,
    #[serde(default)]
    pub quorum_gaps: Vec<Span>,
    #[serde(default)]
    pub canary: Vec<Request>,
    #[serde(default)]
    pub hands_over: bool,
}

impl Header {
    pub fn new(title: Title, start: Duration, length: f64, record: &Record) -> Self {
        Self {
            title,
            start,
            length,
            expected_latency: record.expected_latency,
            nodes: record.nodes.clone(),
            began: record.began,
            ended: record.ended,
            quorum_lost: record.quorum_lost,
            truths: record.truths.clone(),
            outsiders: record.outsiders.clone(),
            requests: record.requests.clone(),
            neighbour: record.neighbour.clone(),
            watched: record.watched,
            quorum_gaps: record.quorum_gaps.clone(),
            canary: record.canary.clone(),
            hands_over: record.hands_over,
        }
    }

    /// Returns a record in which the monitoring has said nothing yet.
    pub fn to_record(&self) -> Record {
        Record {
            is_replay: true,
            kind: Some(self.title.kind),
            expected_latency: self.expected_latency,
            nodes: self.nodes.clone(),
            began: self.began,
            ended: self.ended,
            quorum_lost: self.quorum_lost,
            truths: self.truths.clone(),
            outsiders: self.outsiders.clone(),
            requests: self.requests.clone(),
            neighbour: self.neighbour.clone(),
            watched: self.watched,
            quorum_gaps: self.quorum_gaps.clone(),
            canary: self.canary.clone(),
            hands_over: self.hands_over,
            ..Record::default()
        }
    }
}

/// The labels of each target, by its name.
pub type Targets = BTreeMap<String, BTreeMap<String, String>>;

/// An input of the fleet.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    Start,
    Kill,
    Targets(Targets),
    /// A scrape begins. A response or a failure ends it.
    Scrape {
        target: String,
    },
    Response {
        target: String,
        content_type: String,
    },
    Failure {
        target: String,
        failure: Failure,
    },
}

/// Why a scrape got no metrics.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    Timeout,
    Unreachable(String),
    Status(u16),
    TooLarge,
    Malformed(String),
}

#[derive(Debug, PartialEq)]
pub struct Event {
    pub at: Duration,
    pub input: Input,
    /// Empty except for a response.
    pub body: Vec<u8>,
}

impl Event {
    pub fn new(at: Duration, input: Input) -> Self {
        Self { at, input, body: Vec::new() }
    }

    pub fn encode(&self) -> anyhow::Result<Vec<u8>> {
        let line = serde_json::to_vec(&(self.at.as_micros() as u64, &self.input, self.body.len()))?;
        Ok([&line[..], b"\n", &self.body, b"\n"].concat())
    }

    /// Removes the complete events from the front of `bytes`.
    pub fn decode_all(bytes: &mut &[u8]) -> anyhow::Result<Vec<Self>> {
        let mut events = Vec::new();
        while let Some((line, rest)) = split_line(bytes) {
            let (micros, input, length) = serde_json::from_slice(line)
                .with_context(|| format!("event {} is invalid", events.len() + 1))?;
            let Some((body, [b'\n', rest @ ..])) = rest.split_at_checked(length) else { break };
            events.push(Self { at: Duration::from_micros(micros), input, body: body.to_vec() });
            *bytes = rest;
        }
        Ok(events)
    }
}

fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

#[derive(Debug)]
pub struct Recording {
    pub header: Header,
    /// In the order of their times.
    pub events: Vec<Event>,
}

impl Recording {
    pub fn save(&self, directory: &Path) -> anyhow::Result<()> {
        let path = directory.join(self.header.title.name()).with_extension(EXTENSION);
        fs::write(&path, self.encode()?).with_context(|| format!("cannot write {}", path.display()))
    }

    pub fn encode(&self) -> anyhow::Result<Vec<u8>> {
        let mut file = zstd::Encoder::new(Vec::new(), COMPRESSION_LEVEL)?;
        file.include_checksum(true)?;
        writeln!(file, "{MAGIC}{VERSION}\n{}", serde_json::to_string(&self.header)?)?;
        for event in &self.events {
            file.write_all(&event.encode()?)?;
        }
        Ok(file.finish()?)
    }

    pub fn decode(file: &[u8]) -> anyhow::Result<Self> {
        const DAMAGED: &str = "the file is damaged, or was not written by --record";
        let bytes = zstd::decode_all(file).context(DAMAGED)?;
        let first_line = bytes.strip_prefix(MAGIC.as_bytes()).and_then(split_line);
        let (version, rest) = first_line.context(DAMAGED)?;
        ensure!(
            version == VERSION.as_bytes(),
            "the recording has version {}, but this drill reads version {VERSION}; record it again",
            version.escape_ascii()
        );
        Self::parse(rest).context(DAMAGED)
    }

    fn parse(bytes: &[u8]) -> anyhow::Result<Self> {
        let (header, mut rest) = split_line(bytes).context("it has no header")?;
        let header = serde_json::from_slice(header).context("its header is invalid")?;
        let events = Event::decode_all(&mut rest)?;
        ensure!(rest.is_empty(), "event {} is incomplete", events.len() + 1);
        ensure!(events.is_sorted_by_key(|event| event.at), "its events are out of order");
        ensure!(events.last().is_some_and(|last| last.input == Input::Kill), "its end is missing");
        Ok(Self { header, events })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Answer;
    use crate::plan::Plan;

    fn recording() -> Recording {
        let truths = vec![Truth::new("down", vec![0], Answer::Node, 1.0)];
        let record = Record { truths, ..Record::default() };
        let input = Input::Response { target: "a".to_owned(), content_type: String::new() };
        let response = Event { at: Duration::from_micros(7), input, body: b"\n\xff\n".to_vec() };
        Recording {
            header: Header::new(Plan::new(0).title(), Duration::ZERO, 2.0, &record),
            events: vec![response, Event::new(Duration::from_secs(2), Input::Kill)],
        }
    }

    #[test]
    fn a_recording_keeps_any_body_and_a_truth_without_an_end() {
        let read = Recording::decode(&recording().encode().unwrap()).unwrap();
        assert_eq!(read.events, recording().events);
        assert_eq!(read.header.to_record().truths[0].until, f64::INFINITY);
    }

    #[test]
    fn a_damaged_or_newer_recording_is_refused() {
        let error = |file: &[u8]| Recording::decode(file).unwrap_err().to_string();
        let compress = |bytes: &[u8]| zstd::bulk::compress(bytes, 1).unwrap();
        let mut file = recording().encode().unwrap();
        let content = zstd::decode_all(&file[..]).unwrap();
        for end in 0..content.len() {
            assert!(error(&compress(&content[..end])).contains("damaged"), "{end}");
        }
        assert!(error(&file[..file.len() - 1]).contains("damaged"));
        *file.last_mut().unwrap() ^= 1;
        assert!(error(&file).contains("damaged"));
        assert!(error(&compress(b"drill recording 2\n")).contains("version 2"));
    }
}
