//! An alert has one identity through reloads, restarts and downtime, as its receivers see it.

mod edits;

use super::{advance, config_file};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::declare::{Alert, Bound};
use tachometer::limits::RULE_OUTAGE_TOLERANCE;
use tachometer::notify::Callback;
use tachometer::rules::AlertState::{Firing, Inactive, Resolved};
use tachometer::rules::RuleFile;
use tachometer::{Gauge, ManualClock, Monitor, MonitorBuilder, Registry};
use test_support::http::tools;
use test_support::push::fake::{FakeServer, send_text};
use test_support::random::Random;

/// Writes a configuration with a state file, a webhook and `settings`.
fn config_with_webhook(test: &str, hook: &FakeServer, settings: &str) -> PathBuf {
    let config = config_file(test, "");
    let (state, url) = (config.with_file_name("state.json"), hook.url());
    let text = format!(
        "push.flush_within = '2m'\n[rules]\nstate_file = {state:?}\n{settings}\n\
         [notify.hook]\ntype = 'webhook'\nurls = ['{url}']"
    );
    fs::write(&config, text).unwrap();
    config
}

fn new_clock() -> ManualClock {
    ManualClock::at(Duration::from_secs(1_700_000_000))
}

/// Returns the builder for one run of a program. Like a process ID, `instance` differs in each run.
fn builder(config: &Path, clock: &ManualClock, run: u32) -> MonitorBuilder {
    let builder = Monitor::builder().registry(&Registry::new()).process_metrics(false);
    let mut config = Config::load(Some(config)).unwrap();
    config.rules.external_labels.insert("instance".to_owned(), format!("run-{run}"));
    builder.manual(clock).config(config)
}

/// Replays the webhook's messages. Returns the statuses that each alert went through, by its name,
/// severity and device. Panics if a message reports nothing new, or changes an incident's identity.
fn incidents(hook: &FakeServer) -> BTreeMap<String, Vec<String>> {
    incidents_by(hook, &["alertname", "severity", "dev"])
}

fn incidents_by(hook: &FakeServer, label_names: &[&str]) -> BTreeMap<String, Vec<String>> {
    let mut statuses = BTreeMap::<_, Vec<_>>::new();
    let mut open = BTreeMap::new();
    for request in hook.requests() {
        let body: Value = serde_json::from_str(&request.body).unwrap();
        let mut has_news = false;
        for alert in body["alerts"].as_array().unwrap() {
            let label = |name: &str| alert["labels"][name].as_str().unwrap_or_default();
            let name = String::from_iter(label_names.iter().map(|name| label(name)));
            let identity =
                [&alert["fingerprint"], &alert["startsAt"], &body["groupKey"]].map(Value::clone);
            let status = alert["status"].as_str().unwrap();
            if status == "resolved" {
                assert_eq!(open.remove(&name), Some(identity), "{body}");
            } else if let Some(known) = open.insert(name.clone(), identity.clone()) {
                assert_eq!(known, identity, "{body}");
                continue;
            }
            has_news = true;
            statuses.entry(name).or_default().push(status.to_owned());
        }
        assert!(has_news, "a message is repeated: {body}");
    }
    statuses
}

#[test]
fn a_history_directory_keeps_incidents_through_a_restart() {
    let (hook, clock) = (FakeServer::always_ok("127.0.0.1:0"), new_clock());
    let directory = tools::folder("monitor-identity-default-history");
    let settings = format!(
        "push.flush_within = '2m'\nhistory.directory = {directory:?}\n\
         notify.hook = {{ type = 'webhook', urls = ['{}'] }}",
        hook.url()
    );
    let config = config_file("identity-default-state", &settings);
    let rules = "groups: [{name: g, rules: [{alert: Load, expr: load > 1}]}]";
    for (run, level) in [(1, 2.0), (2, 2.0), (3, 0.0)] {
        let builder = builder(&config, &clock, run).rules(RuleFile::parse("a.yml", rules).unwrap());
        let monitor = builder.start_without_listener().unwrap();
        monitor.engine().registry().gauge("load", "A.").unwrap().set(level);
        advance(&monitor, &clock, 5);
        assert!(monitor.stop());
        drop(monitor);
        // The state does not make the directory unusable once the history's own files are deleted.
        for entry in fs::read_dir(&directory).unwrap().map(Result::unwrap) {
            if run == 2 && entry.file_name().to_str().unwrap().contains("history") {
                fs::remove_file(entry.path()).unwrap();
            }
        }
    }
    assert_eq!(incidents(&hook)["Load"], ["firing", "resolved"]);
}

/// The name, severity and input of each alert, and the level of the input from which it holds.
/// Three alerts share a name. `disk` and `load` are gauges. At each level, the rate of `errors` is
/// one higher, and that of `work` one lower.
const ALERTS: [(&str, &str, &str, u64); 6] = [
    ("Disk", "warning", "disk", 1),
    ("Disk", "critical", "disk", 2),
    ("Disk", "", "disk", 1),
    ("Load", "", "load", 1),
    ("Errors", "", "errors", 2),
    ("Slow", "", "work", 1),
];
const INPUTS: [&str; 4] = ["disk", "load", "errors", "work"];
/// The seconds in which a new level fills the window of the rates, and then outlasts every `for`.
const SETTLING_SECONDS: u32 = 38;

/// One of the rules for an entry of [`ALERTS`]. The other fields do not change what it means.
#[derive(Clone, Copy)]
struct Definition {
    alert: usize,
    file: u64,
    group: u64,
    spelling: u64,
    /// A regular expression for the devices that the rule covers.
    devices: &'static str,
    /// If set, the rule reads a copy of its input, which the next rule records under this number.
    copy: Option<u64>,
}

fn write_rules(config: &Path, definitions: &[Definition]) {
    for file in 0..3 {
        let mut text = "groups:\n".to_owned();
        for group in 0..2 {
            let rules = definitions.iter().filter(|rule| (rule.file, rule.group) == (file, group));
            let rules = rules.map(|&Definition { alert, spelling, devices, copy, .. }| {
                let (name, severity, metric, threshold) = ALERTS[alert];
                let read = |selector: &str| match metric {
                    "errors" | "work" => format!("rate({metric}_total{selector}[20s])"),
                    _ => format!("{metric}{selector}"),
                };
                let selector = format!("{{dev=~\"{devices}\"}}");
                let copy = copy.map(|number| format!("{metric}:{number}"));
                let input = copy.as_ref().map_or(read(&selector), |copy| format!("{copy}{selector}"));
                let recording = copy.map(|copy| format!(", {{record: '{copy}', expr: '{}'}}", read("")));
                let recording = recording.unwrap_or_default();
                let (operator, whole) = if metric == "work" { ('<', 1) } else { ('>', threshold - 1) };
                let expr = format!("max by (dev) ({input} {operator} {whole}.{})", 5 + spelling % 3);
                let hold = 5 + 5 * (spelling % 2);
                let labels = if severity.is_empty() {
                    String::new()
                } else {
                    format!("severity: {severity}")
                };
                format!(
                    "{{alert: {name}, expr: '{expr}', for: {hold}s, labels: {{{labels}}}}}{recording}"
                )
            });
            text +=
                &format!("- {{name: g{group}, rules: [{}]}}\n", Vec::from_iter(rules).join(","));
        }
        fs::write(config.with_file_name(format!("{file}.yml")), text).unwrap();
    }
}

/// Edits, reorders, duplicates, moves, splits or merges a rule, or removes a duplicate.
fn rearrange(definitions: &mut Vec<Definition>, random: &mut Random) {
    let index = random.below(definitions.len() as u64) as usize;
    let old = definitions[index];
    let moved = Definition { file: random.below(3), group: random.below(2), ..old };
    let covers_old =
        |other: &&Definition| other.alert == old.alert && other.devices.contains(old.devices);
    match random.below(9) {
        0 => definitions[index].spelling = random.below(6),
        1 => definitions.swap(0, index),
        2 => definitions[index] = moved,
        3 => definitions.insert(0, moved),
        4 => definitions.push(Definition { spelling: random.below(6), ..moved }),
        5 if old.devices == "a|b" => {
            definitions[index].devices = "b";
            definitions.insert(index, Definition { devices: "a", copy: None, ..moved });
        }
        5 | 6 => {
            definitions.retain(|other| other.alert != old.alert);
            definitions.push(Definition { devices: "a|b", ..moved });
        }
        7 => definitions[index].copy = Some(random.below(1 << 32)),
        _ if definitions.iter().filter(covers_old).count() > 1 => {
            definitions.remove(index);
        }
        _ => definitions.reverse(),
    }
}

/// Registers the gauge `name` for the devices `a` and `b`.
fn device_gauges(monitor: &Monitor, name: &str) -> [Gauge; 2] {
    let scope = |device| monitor.engine().registry().scope([("dev", device)]).unwrap();
    ["a", "b"].map(|device| scope(device).gauge(name, "A.").unwrap())
}

/// Runs the devices `a` and `b` at `levels` for `seconds`.
fn run_at(levels: &BTreeMap<&str, u64>, monitor: &Monitor, clock: &ManualClock, seconds: u32) {
    for name in ["disk", "load"] {
        device_gauges(monitor, name).iter().for_each(|gauge| gauge.set(levels[name] as f64));
    }
    let rates = [("errors_total", levels["errors"]), ("work_total", 2 - levels["work"])];
    let counters = ["a", "b"].map(|device| {
        let scope = monitor.engine().registry().scope([("dev", device)]).unwrap();
        rates.map(|(name, rate)| (scope.counter(name, "A.").unwrap(), rate))
    });
    for _ in 0..seconds {
        counters.iter().flatten().for_each(|(counter, rate)| counter.add(*rate));
        advance(monitor, clock, 1);
    }
}

/// Returns a downtime that is shorter than the window of the rates, than the lookback period, or than
/// the hour for which saved alerts are restored, or longer than all of them.
fn downtime(random: &mut Random) -> Duration {
    let longest = [20, 20, 300, 3_600, 20_000][random.below(5) as usize];
    Duration::from_secs(3 + random.below(longest))
}

#[test]
#[ignore = "slow"]
fn each_incident_has_one_page_and_one_resolution() {
    let mut resolution_count = 0;
    for seed in 0..12 {
        eprintln!("seed {seed}");
        let mut random = Random::new(seed);
        let hook = FakeServer::always_ok("127.0.0.1:0");
        // Every other program keeps its history through restarts.
        let directory = tools::folder("monitor-identity-history");
        let history = format!("[history]\ndirectory = {directory:?}");
        let settings = format!("files = ['0.yml', '*.yml']\n{}", ["", &history][seed as usize % 2]);
        let config = config_with_webhook("identity", &hook, &settings);
        let definition = |alert| Definition {
            alert,
            file: 0,
            group: 0,
            spelling: 1,
            devices: "a|b",
            copy: None,
        };
        let mut definitions = Vec::from_iter((0..ALERTS.len()).map(definition));
        let mut levels = BTreeMap::from(INPUTS.map(|name| (name, 0)));
        let mut has_lost_alerts = false;
        let mut expected = BTreeMap::<_, Vec<_>>::new();
        let clock = new_clock();
        for run in 0..5 {
            write_rules(&config, &definitions);
            let monitor = builder(&config, &clock, run).start_without_listener().unwrap();
            if has_lost_alerts {
                // Only the incidents are left, until their alerts have fired again.
                run_at(&levels, &monitor, &clock, SETTLING_SECONDS);
            }
            for _ in 0..8 {
                let changes_level = random.below(3) == 0;
                if changes_level {
                    for _ in 0..2 {
                        levels.insert(INPUTS[random.below(4) as usize], random.below(3));
                    }
                } else {
                    for _ in 0..=random.below(3) {
                        rearrange(&mut definitions, &mut random);
                    }
                    write_rules(&config, &definitions);
                }
                // A reload does not outlast a `for`, so duplicates stay pending.
                run_at(&levels, &monitor, &clock, if changes_level { SETTLING_SECONDS } else { 3 });
                if changes_level && random.below(3) == 0 {
                    // The machine is suspended.
                    clock.advance(downtime(&mut random));
                }
                let alerts = ALERTS.into_iter().flat_map(|alert| [(alert, "a"), (alert, "b")]);
                for ((name, severity, input, threshold), device) in alerts {
                    let statuses = expected.entry(format!("{name}{severity}{device}")).or_default();
                    let holds = levels[input] >= threshold;
                    if holds != (statuses.len() % 2 == 1) {
                        statuses.push(if holds { "firing" } else { "resolved" }.to_owned());
                        resolution_count += u32::from(!holds);
                    }
                }
            }
            assert!(monitor.stop());
            let downtime = downtime(&mut random);
            has_lost_alerts = downtime > RULE_OUTAGE_TOLERANCE;
            clock.advance(downtime);
            for _ in 0..random.below(4) {
                rearrange(&mut definitions, &mut random);
            }
        }
        expected.retain(|_, statuses| !statuses.is_empty());
        assert_eq!(incidents(&hook), expected);
    }
    assert!(resolution_count > 60, "only {resolution_count} incidents ended");
}

tachometer::bundle! {
    /// A log.
    pub struct Wal("wal_", "Log") {
        /// Entries that are not on disk.
        pub unsynced: Gauge = "unsynced_entries" => asks("How much would a crash lose?"),
            titled("Unsynced"),
            alert(Alert::when_beyond("WalBacklog", "wal_unsynced_entries", Bound::Above(1000.0))
                .hold(Duration::from_secs(60)).component("storage")
                .summary("The log is behind").description("It is behind.").action("Check the disk."));
    }
}

#[test]
fn saved_alerts_wait_for_a_bundle_that_is_registered_late() {
    let hook = FakeServer::always_ok("127.0.0.1:0");
    let config = config_with_webhook("late-bundle-state", &hook, "");
    let clock = new_clock();
    // Each run has the gauge's value (or no bundle), its length, and what a callback is told.
    let runs = [
        (Some(2_000.0), 70, &[Firing][..]),
        (None, 5, &[]),
        (Some(2_000.0), 5, &[Firing]),
        (Some(0.0), 5, &[Resolved]),
        (Some(0.0), 5, &[]),
    ];
    for (run, (unsynced, seconds, expected)) in (0..).zip(runs) {
        let (sender, notices) = channel();
        let callback = Callback::new(move |notice| sender.send(notice.to).unwrap());
        let builder = builder(&config, &clock, run).notify("callback", callback);
        let monitor = builder.start_without_listener().unwrap();
        advance(&monitor, &clock, 3);
        if let Some(unsynced) = unsynced {
            Wal::register(monitor.engine().registry()).unwrap().unsynced.set(unsynced);
        }
        advance(&monitor, &clock, seconds);
        assert!(monitor.stop());
        assert_eq!(Vec::from_iter(notices.try_iter()), expected, "run {run}");
    }
    assert_eq!(Vec::from_iter(incidents(&hook).into_values()), [["firing", "resolved"]]);
}

fn write_rule(config: &Path, rule: &str) {
    let text = format!("groups: [{{name: g, rules: [{rule}]}}]");
    fs::write(config.with_file_name("a.yml"), text).unwrap();
}

#[test]
fn a_restart_sends_what_the_webhook_has_not_accepted() {
    // The server refuses the first page and the first resolution, and their repeats at the stop.
    let hook = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(
            stream,
            &format!("HTTP/1.1 {} X\r\n\r\n", [404, 404, 200, 404, 404, 200][number]),
        );
    });
    let config = config_with_webhook("unaccepted", &hook, "files = ['a.yml']");
    write_rule(&config, "{alert: A, expr: level > 0}");
    let clock = new_clock();
    // The level in each run, whether it delivers everything, and the number of requests so far.
    let runs =
        [(1, false, 2), (1, true, 3), (1, true, 3), (0, false, 5), (0, true, 6), (0, true, 6)];
    for (run, (level, is_delivered, request_count)) in (0..).zip(runs) {
        let monitor = builder(&config, &clock, run).start_without_listener().unwrap();
        monitor.engine().registry().gauge("level", "A.").unwrap().set(f64::from(level));
        advance(&monitor, &clock, 3);
        if !is_delivered {
            // A first attempt that the stop overtakes is not repeated.
            hook.wait_for(request_count - 1);
        }
        assert_eq!((monitor.stop(), hook.requests().len()), (is_delivered, request_count), "{run}");
    }
    assert!(hook.requests().iter().all(|request| request.body.contains("run-0")));
}

#[test]
fn an_incident_ends_when_an_edit_stops_its_alert() {
    let edits = ["", "{alert: A, expr: vector(1), for: 1h}"];
    for (edit, is_running) in edits.into_iter().flat_map(|edit| [(edit, true), (edit, false)]) {
        let hook = FakeServer::always_ok("127.0.0.1:0");
        let config = config_with_webhook("stopping-edit", &hook, "files = ['a.yml']");
        write_rule(&config, "{alert: A, expr: vector(1), for: 2s}");
        let clock = new_clock();
        let (sender, notices) = channel();
        let start = |run| {
            let sender = sender.clone();
            let callback = Callback::new(move |notice| sender.send(notice.to).unwrap());
            builder(&config, &clock, run).notify("own", callback).start_without_listener().unwrap()
        };
        let mut monitor = start(0);
        advance(&monitor, &clock, 5);
        write_rule(&config, edit);
        if !is_running {
            drop(monitor);
            monitor = start(1);
        }
        advance(&monitor, &clock, 5);
        assert_eq!(monitor.rules().unwrap().read(|rules| rules.count(Firing)), 0);
        if !is_running && edit.is_empty() {
            // The saved alert waits for its rule for an hour.
            clock.advance(Duration::from_secs(3_600));
        }
        assert!(monitor.stop());
        assert_eq!(incidents(&hook)["A"], ["firing", "resolved"], "{edit:?} {is_running}");
        assert_eq!(Vec::from_iter(notices.try_iter()), [Firing, Inactive], "{edit:?} {is_running}");
    }
}
