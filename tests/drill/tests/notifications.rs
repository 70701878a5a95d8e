//! Counts the messages about the recordings: at a webhook, and through a real Alertmanager with the
//! generated configuration.

use serde::Deserialize as _;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};
use tacho::generate::{self, AlertmanagerFile, GenerateCommand};
use test_support::loopback::{wait, wait_until};
use test_support::push::fake::FakeServer;
use test_support::servers::Server;

const RECORDINGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/recordings");
/// How much faster than real time the recordings and Alertmanager's timers run.
const SPEED: u32 = 20;
/// A critical alert must page if it fires for this many seconds.
const TIME_TO_PAGE: usize = 10;
/// The seconds from the first page of a group to its first message.
const GROUP_WAIT: usize = 5;
/// The seconds between the messages of a group of pages.
const GROUP_INTERVAL: usize = 60;
/// With a silenced node, the last state of a recording lasts for this many more seconds.
const TIME_TO_PAGE_BESIDE_SILENCE: usize = 120;

type Labels = BTreeMap<String, String>;

/// What the receivers have got about one namespace.
#[derive(Debug, Default)]
struct Inbox {
    messages: usize,
    pages: usize,
    open_groups: BTreeSet<String>,
    alert_names: BTreeSet<String>,
}

struct Alertmanager {
    server: Server,
    webhook: FakeServer,
}

fn speed_up(config: &str) -> String {
    let mut text = String::new();
    for line in config.lines() {
        text += &match line.split_once(": ") {
            Some((key, time)) if ["group_wait", "group_interval"].contains(&key.trim()) => {
                let time = humantime::parse_duration(time).unwrap() / SPEED;
                format!("{key}: {}ms\n", time.as_millis())
            }
            _ => format!("{line}\n"),
        };
    }
    text
}

impl Alertmanager {
    fn start() -> Self {
        let webhook = FakeServer::always_ok("127.0.0.1:0");
        let server = Server::start_with_ready_path("alertmanager", 1, "/-/ready", |folder, at| {
            let label_roles = vec![("owner".to_owned(), "cluster".to_owned())];
            let args = AlertmanagerFile { out: folder.into(), webhook: webhook.url(), label_roles };
            generate::run(&GenerateCommand::Alertmanager(args)).unwrap();
            let file = folder.join("alertmanager.yml");
            fs::write(&file, speed_up(&fs::read_to_string(&file).unwrap())).unwrap();
            let mut command = Command::new("prometheus-alertmanager");
            command.current_dir(folder).arg(format!("--web.listen-address={}", at[0]));
            command.args(["--config.file=alertmanager.yml", "--storage.path=data"]);
            command.arg("--cluster.listen-address=");
            command
        });
        Self { server, webhook }
    }

    fn send(&self, path: &str, body: &Value) {
        let (headers, body) = ("Content-Type: application/json\r\n", body.to_string());
        let (status, answer) = self.server.http_request("POST", path, headers, body.as_bytes());
        assert_eq!(status, 200, "{answer}");
    }

    fn post(&self, alert: &Value) {
        self.send("/api/v2/alerts", &json!([alert]));
    }

    /// Silences the node with the label `name` and `value`.
    fn silence(&self, namespace: &str, (name, value): (&str, &str)) {
        let time = |time| humantime::format_rfc3339_millis(time).to_string();
        let matcher = |name, value| json!({"name": name, "value": value, "isRegex": false});
        let now = SystemTime::now();
        let silence = json!({
            "matchers": [matcher("namespace", namespace), matcher(name, value)],
            "startsAt": time(now), "endsAt": time(now + Duration::from_secs(3_600)),
            "createdBy": "operator", "comment": "repair",
        });
        self.send("/api/v2/silences", &silence);
    }

    fn post_at_once(&self, namespace: &str, alerts: &[&Labels]) {
        let mut body = Vec::new();
        for labels in alerts {
            let mut alert = json!({"labels": labels});
            alert["labels"]["namespace"] = namespace.into();
            body.push(alert);
        }
        self.send("/api/v2/alerts", &body.into());
    }

    fn inbox(&self, namespace: &str) -> Inbox {
        let mut inbox = Inbox::default();
        for request in self.webhook.requests() {
            let message: Value = serde_json::from_str(&request.body).unwrap();
            if message["groupLabels"]["namespace"] != namespace {
                continue;
            }
            inbox.messages += 1;
            let group = message["groupKey"].to_string();
            if message["status"] == "resolved" {
                inbox.open_groups.remove(&group);
            } else if inbox.open_groups.insert(group) && message["receiver"] == "pages" {
                inbox.pages += 1;
            }
            for alert in message["alerts"].as_array().unwrap() {
                inbox.alert_names.insert(alert["labels"]["alertname"].as_str().unwrap().into());
            }
        }
        inbox
    }

    /// Sends the changes of each second, and then calls `on_second`. The alerts that remain are resolved at the end.
    /// Returns the most seconds of the recording by which a change was late.
    fn play(
        &self,
        namespace: &str,
        firing: &[BTreeSet<Labels>],
        mut on_second: impl FnMut(&BTreeSet<Labels>),
    ) -> usize {
        let (start, none) = (Instant::now(), BTreeSet::new());
        let (mut before, mut delay) = (&none, 0);
        for (second, now) in (0..).zip(firing.iter().chain([&none])) {
            thread::sleep((Duration::from_secs(second) / SPEED).saturating_sub(start.elapsed()));
            let mut changes = Vec::new();
            for labels in now.difference(before).chain(before.difference(now)) {
                let mut alert = json!({"labels": labels});
                alert["labels"]["namespace"] = namespace.into();
                if !now.contains(labels) {
                    let time = humantime::format_rfc3339_millis(SystemTime::now());
                    alert["endsAt"] = time.to_string().into();
                }
                changes.push(alert);
            }
            if !changes.is_empty() {
                self.send("/api/v2/alerts", &changes.into());
                delay = delay.max((start.elapsed() * SPEED).as_secs().saturating_sub(second));
            }
            before = now;
            on_second(now);
        }
        delay as usize
    }

    /// Plays a recording, and waits for a page whenever one is due. Returns the delay of [`Self::play`].
    fn play_expecting_pages(&self, namespace: &str, firing: &[BTreeSet<Labels>]) -> usize {
        let mut critical_seconds = 0;
        self.play(namespace, firing, |alerts| {
            critical_seconds = if alerts.iter().any(is_page) { critical_seconds + 1 } else { 0 };
            if critical_seconds == TIME_TO_PAGE {
                wait_until(&format!("a page for {namespace}"), || self.inbox(namespace).pages > 0);
            }
        })
    }
}

fn is_page(labels: &Labels) -> bool {
    labels["severity"] == "critical"
}

/// Returns the second in which each page of a recording begins, and the number of seconds for which it fires.
fn pages_of(firing: &[BTreeSet<Labels>]) -> BTreeMap<&Labels, (usize, usize)> {
    let mut pages = BTreeMap::new();
    for (second, alerts) in firing.iter().enumerate() {
        for labels in alerts.iter().filter(|labels| is_page(labels)) {
            pages.entry(labels).or_insert((second, 0)).1 += 1;
        }
    }
    pages
}

/// Whether a page begins after the first message, and is not about a node of that message. It must then be sent
/// too, because that node may be silenced.
fn has_later_page(firing: &[BTreeSet<Labels>]) -> bool {
    let pages = pages_of(firing);
    let Some((first, (began, _))) = pages.iter().min_by_key(|(_, (began, _))| *began) else {
        return false;
    };
    pages.iter().any(|(labels, (second, _))| {
        *second > began + GROUP_WAIT && labels.get("instance") != first.get("instance")
    })
}

fn score(recording: &Path) -> Value {
    let mut drill = Command::new(env!("CARGO_BIN_EXE_drill"));
    let output = drill.env_clear().arg("replay-one").arg(recording).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["score"].take()
}

/// The alerts about a fleet's targets do not have the label.
#[test]
fn a_lost_quorum_is_one_page_in_a_cluster_with_a_label() {
    let recording = fs::File::open(format!("{RECORDINGS}/kill-majority-41.zst")).unwrap();
    let mut labelled = Vec::new();
    for line in zstd::decode_all(recording).unwrap().split_inclusive(|byte| *byte == b'\n') {
        match str::from_utf8(line) {
            Ok(text) if text.contains(r#"{"targets":"#) => {
                let text = text.replace(r#"{"instance""#, r#"{"cluster":"blue","instance""#);
                labelled.extend(text.bytes());
            }
            _ => labelled.extend(line),
        }
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, zstd::encode_all(&labelled[..], 1).unwrap()).unwrap();
    let score = score(file.path());
    assert!(score["firing"].to_string().contains("blue") && score["paged"].is_number());
    assert_eq!(score["verdicts"]["OnePage"], json!({"Ok": null}));
}

/// Returns the alerts that fire in each second of each recording.
fn replay_recordings() -> BTreeMap<String, Vec<BTreeSet<Labels>>> {
    let mut runs = BTreeMap::new();
    for entry in fs::read_dir(RECORDINGS).unwrap() {
        let path = entry.unwrap().path();
        let firing = Vec::<BTreeSet<Labels>>::deserialize(&score(&path)["firing"]).unwrap();
        runs.insert(path.file_stem().unwrap().to_str().unwrap().to_owned(), firing);
    }
    runs
}

#[test]
#[ignore = "needs Alertmanager"]
fn each_recording_is_at_most_one_page_and_few_messages() {
    let runs = replay_recordings();
    // They run at once, so each must page during the outages of the others.
    let alertmanager = Alertmanager::start();
    let delays: Vec<_> = thread::scope(|scope| {
        let mut players = Vec::new();
        for (name, firing) in &runs {
            players.push(scope.spawn(|| alertmanager.play_expecting_pages(name, firing)));
        }
        players.into_iter().map(|player| player.join().unwrap()).collect()
    });
    for ((name, firing), delay) in runs.iter().zip(delays) {
        let inbox = wait(|| {
            let inbox = alertmanager.inbox(name);
            if inbox.open_groups.is_empty() { Ok(inbox) } else { Err(format!("{name}: {inbox:?}")) }
        });
        println!("{name}: {inbox:?}, up to {delay} s late");
        // Alertmanager's timers do not wait for a replay that has fallen behind. It then sees a longer
        // fault, which can cost a message for each interval.
        let late_intervals = delay.saturating_sub(GROUP_WAIT).div_ceil(GROUP_INTERVAL);
        let updates = usize::from(has_later_page(firing)) + late_intervals;
        assert!(inbox.pages <= 1 && inbox.messages <= 4 + updates, "{name}: {inbox:?}");
    }
    assert_eq!(alertmanager.inbox("kill-majority-41").pages, 1);
}

#[test]
#[ignore = "needs Alertmanager"]
fn an_outage_hides_its_symptoms_but_no_other_fault() {
    let alertmanager = Alertmanager::start();
    let mut expected = BTreeSet::new();
    for (name, severity, owner, group, is_sent) in [
        ("RaftNoQuorum", "critical", "a", "1", true),
        ("RaftWritesFailing", "critical", "a", "1", false),
        ("RaftRpcErrors", "warning", "a", "1", false),
        ("RaftDiskSlow", "warning", "a", "1", true),
        ("RaftWritesSlow", "critical", "a", "2", true),
        ("RaftSplitBrain", "critical", "a", "1", true),
        ("OwnAlert", "critical", "a", "1", true),
        ("HotStuffChainHalted", "critical", "b", "", true),
        ("HotStuffCommitsStalled", "critical", "b", "", false),
        ("HotStuffLivenessTimeouts", "warning", "b", "", false),
        ("HotStuffValidatorAbsent", "warning", "b", "", true),
    ] {
        alertmanager.post(&json!({"labels": {
            "alertname": name, "severity": severity, "component": "consensus",
            "namespace": "n", "owner": owner, "group": group,
        }}));
        if is_sent {
            expected.insert(name.to_owned());
        }
    }
    wait_until("each fault", || alertmanager.inbox("n").alert_names.is_superset(&expected));
    let inbox = alertmanager.inbox("n");
    // The two clusters, the split brain and the unrelated alert.
    assert_eq!((inbox.pages, inbox.alert_names), (4, expected));
}

#[test]
#[ignore = "needs Alertmanager"]
fn a_silenced_node_hides_no_page_of_another_node_or_of_the_clients() {
    let alertmanager = Alertmanager::start();
    for label in ["instance", "replica", "pod_name"] {
        let page = |name: &str, node: Option<&str>| {
            let shared =
                [("alertname", name), ("severity", "critical"), ("component", "consensus")];
            let labels = shared.into_iter().chain(node.map(|node| (label, node)));
            Labels::from_iter(labels.map(|(name, value)| (name.to_owned(), value.to_owned())))
        };
        let alerts = [
            &page("RaftNoQuorum", Some("3")),
            &page("RaftNoLeader", Some("3")),
            &page("RaftWritesFailing", Some("1")),
            &page("RaftClientsUnserved", None),
        ];
        alertmanager.silence(label, (label, "3"));
        alertmanager.post_at_once(label, &alerts);
        let expected =
            BTreeSet::from(["RaftClientsUnserved", "RaftWritesFailing"].map(String::from));
        wait_until("both pages", || alertmanager.inbox(label).alert_names == expected);
    }
}

#[test]
#[ignore = "needs Alertmanager"]
fn each_recording_of_an_outage_pages_with_any_one_node_silenced() {
    let (runs, alertmanager) = (replay_recordings(), Alertmanager::start());
    let (mut silenced, mut hidden) = (Vec::new(), Vec::new());
    for (name, firing) in &runs {
        let mut pages = pages_of(firing);
        pages.retain(|_, (_, seconds)| *seconds >= TIME_TO_PAGE);
        for node in BTreeSet::from_iter(firing.iter().flatten().filter_map(|it| it.get("instance")))
        {
            if pages.keys().any(|labels| labels.get("instance") != Some(node)) {
                let last = firing.last().cloned().unwrap_or_default();
                let longer = [firing.clone(), vec![last; TIME_TO_PAGE_BESIDE_SILENCE]].concat();
                silenced.push((format!("{name} {node}"), node, longer));
            } else if !pages.is_empty() {
                hidden.push(name);
            }
        }
    }
    // This run reports no request and has no canary. So only the leader knows that its writes are slow.
    assert_eq!(hidden, ["all-disks-slow-65"]);
    assert!(silenced.iter().any(|(name, ..)| name == "kill-majority-41 ash"));

    thread::scope(|scope| {
        for (name, node, firing) in &silenced {
            alertmanager.silence(name, ("instance", node));
            scope.spawn(|| alertmanager.play(name, firing, |_| {}));
        }
    });
    for (name, ..) in &silenced {
        wait_until(&format!("a page for {name}"), || alertmanager.inbox(name).pages > 0);
    }
}
