//! Reads what an operator can see: the HTTP APIs of the fleet and the nodes, the output of
//! `tacho diagnose`, and a webhook.

use crate::proxy::Acceptor;
use anyhow::{Context as _, ensure};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The path of a dashboard's updates.
pub const LIVE: &str = "/api/v1/live";

/// An alert in the API or in a notification.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Alert {
    #[serde(alias = "status")]
    pub state: String,
    pub labels: BTreeMap<String, String>,
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    /// In a notification, a number that identifies its message.
    #[serde(skip)]
    pub message: usize,
    /// That message's `groupKey`.
    #[serde(skip)]
    pub group_key: String,
}

impl Alert {
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    pub fn name(&self) -> &str {
        self.label("alertname")
    }

    pub fn is_critical(&self) -> bool {
        self.label("severity") == "critical"
    }

    pub fn is_firing(&self) -> bool {
        self.state == "firing"
    }

    pub fn diagnosis(&self) -> Option<Diagnosis> {
        let part = |name: &str| self.annotations.get(name).cloned();
        Some(Diagnosis {
            node: part("diagnosis_node"),
            instance: part("diagnosis_instance"),
            cause: part("diagnosis_cause")?,
            text: part("diagnosis")?,
        })
    }
}

#[derive(Clone, Debug, Deserialize)]
pub struct Diagnosis {
    pub node: Option<String>,
    pub instance: Option<String>,
    pub cause: String,
    pub text: String,
}

/// A firing row of `causes`, with its firing alerts.
#[derive(Clone, Debug)]
pub struct Row {
    pub node: Option<String>,
    pub diagnosis: Option<Diagnosis>,
    pub alerts: Vec<Alert>,
}

/// What one dashboard shows.
#[derive(Clone, Debug)]
pub struct View {
    pub health: String,
    pub rows: Vec<Row>,
}

impl View {
    pub fn read(address: SocketAddr) -> anyhow::Result<Self> {
        Self::parse(&update(address)?)
    }

    pub fn parse(text: &str) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Response {
            data: Update,
        }
        #[derive(Deserialize)]
        struct Update {
            health: Health,
            alerts: Vec<Alert>,
            causes: Vec<Cause>,
        }
        #[derive(Deserialize)]
        struct Health {
            status: String,
        }
        #[derive(Deserialize)]
        struct Cause {
            node: Option<String>,
            state: String,
            diagnosis: Option<Diagnosis>,
            alerts: Vec<usize>,
        }
        let Update { health, alerts, causes } = serde_json::from_str::<Response>(text)?.data;
        let rows = causes.into_iter().filter(|cause| cause.state == "firing").map(|cause| {
            let alerts = cause.alerts.iter().filter_map(|index| alerts.get(*index));
            let alerts = alerts.filter(|alert| alert.is_firing()).cloned().collect();
            Row { node: cause.node, diagnosis: cause.diagnosis, alerts }
        });
        Ok(Self { health: health.status, rows: rows.collect() })
    }

    /// Reads the output and the exit code of `tacho diagnose --json`. Each fault is a row.
    pub fn of_diagnose(json: &[u8], code: Option<i32>) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Report {
            status: String,
            faults: Vec<Diagnosis>,
        }
        let Report { status, faults } = serde_json::from_slice(json)?;
        let expected = ["healthy", "faulty", "unknown"].iter().position(|name| *name == status);
        ensure!(expected.map(|code| code as i32) == code, "{status} has the exit code {code:?}");
        let row = |fault| Row { node: None, diagnosis: Some(fault), alerts: Vec::new() };
        Ok(Self { health: status, rows: faults.into_iter().map(row).collect() })
    }

    pub fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.rows.iter().flat_map(|row| &row.alerts)
    }

    /// Describes the view without its sentences, whose figures keep changing.
    pub fn outline(&self) -> String {
        let rows = self.rows.iter().map(|row| {
            let mark = |alert: &Alert| if alert.is_critical() { "!" } else { "" };
            let mut names: Vec<_> =
                row.alerts.iter().map(|a| a.name().to_owned() + mark(a)).collect();
            names.dedup();
            let cause = row.diagnosis.as_ref().map(|diagnosis| format!(" {}", diagnosis.cause));
            let diagnosed = row.diagnosis.as_ref().map(|diagnosis| &diagnosis.node);
            let node = diagnosed.unwrap_or(&row.node).as_deref().unwrap_or("-");
            format!(" [{node}{}: {}]", cause.unwrap_or_default(), names.join(" "))
        });
        self.health.clone() + &rows.collect::<String>()
    }
}

fn request(address: SocketAddr, path: &str) -> io::Result<TcpStream> {
    let timeout = Duration::from_secs(3);
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;
    Ok(stream)
}

/// Returns the body of the response, whatever its status.
pub fn get(address: SocketAddr, path: &str) -> anyhow::Result<String> {
    let response = io::read_to_string(request(address, path)?)?;
    Ok(response.split_once("\r\n\r\n").context("the response has no body")?.1.to_owned())
}

/// Returns the JSON of the first event in the dashboard's stream.
pub fn update(address: SocketAddr) -> anyhow::Result<String> {
    for line in BufReader::new(request(address, LIVE)?).lines() {
        if let Some(json) = line?.strip_prefix("data: ") {
            return Ok(json.to_owned());
        }
    }
    anyhow::bail!("the dashboard sent no update")
}

/// Starts a webhook that calls `receive` for each alert, firing or resolved.
pub fn webhook(
    address: SocketAddr,
    receive: impl Fn(Alert) + Clone + Send + 'static,
) -> anyhow::Result<Acceptor> {
    static MESSAGES: AtomicUsize = AtomicUsize::new(0);
    #[derive(Deserialize)]
    struct Message {
        #[serde(rename = "groupKey")]
        group_key: String,
        alerts: Vec<Alert>,
    }
    Acceptor::start(address, move |mut stream| {
        let message: Message = serde_json::from_slice(&read_body(BufReader::new(&stream))?)?;
        // Relaxed, because the number only has to be unique.
        let number = MESSAGES.fetch_add(1, Ordering::Relaxed);
        for alert in message.alerts {
            receive(Alert { message: number, group_key: message.group_key.clone(), ..alert });
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
    })
}

fn read_body(mut request: impl BufRead) -> io::Result<Vec<u8>> {
    let mut length = 0;
    for line in request.by_ref().lines() {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        } else if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; length];
    request.read_exact(&mut body)?;
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_firing_rows_and_alerts_are_read() {
        let text = r#"{"data": {"health": {"status": "failing"},
            "alerts": [{"state": "pending", "labels": {"alertname": "A"}},
                       {"state": "firing", "labels": {"alertname": "B", "severity": "critical"}}],
            "causes": [{"node": "n1", "state": "pending", "alerts": [0]},
                       {"node": "n2", "state": "firing", "alerts": [1, 0],
                        "diagnosis": {"node": "2", "instance": null, "cause": "disk", "text": ""}}]}}"#;
        assert_eq!(View::parse(text).unwrap().outline(), "failing [2 disk: B!]");
    }

    #[test]
    fn the_exit_code_of_a_diagnosis_must_agree_with_its_status() {
        let json =
            br#"{"status": "faulty", "faults": [{"node": "2", "cause": "cpu", "text": ""}]}"#;
        assert_eq!(View::of_diagnose(json, Some(1)).unwrap().outline(), "faulty [2 cpu: ]");
        assert!(View::of_diagnose(json, Some(0)).is_err());
    }
}
