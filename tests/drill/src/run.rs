//! One run: starts a cluster, applies the plan, and records what clients and operators see.

use crate::clients::Client;
use crate::cluster::{Addresses, Cluster};
use crate::fault::{Answer, Fault, Truth};
use crate::inject::{self, Injection};
use crate::operator::{self, View};
use crate::plan::{DEFAULT_LATENCY, LEADER, Plan};
use crate::process::sleep;
use crate::record::{Identity, Pace, Record, Sample};
use crate::score::Score;
use crate::{Setup, monitor, routine};
use anyhow::ensure;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Instant, SystemTime};

/// The seconds for which the faults of a long run last.
const LONG_WATCH: f64 = 180.0;
/// The seconds for which a cluster is watched after it has recovered.
const RECOVERY_WATCH: f64 = 30.0;

/// Collects the [`Record`] of a run from its threads.
pub struct Recorder {
    start: Instant,
    record: Mutex<Record>,
    outsider: Mutex<Option<usize>>,
    notes: Mutex<Vec<(f64, String)>>,
    is_over: AtomicBool,
}

impl Recorder {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            start: Instant::now(),
            record: Mutex::default(),
            outsider: Mutex::default(),
            notes: Mutex::default(),
            is_over: AtomicBool::new(false),
        })
    }

    pub fn now(&self) -> f64 {
        self.start.elapsed().as_secs_f64()
    }

    pub fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    /// Adds a line to the timeline.
    pub fn note(&self, text: String) {
        self.notes.lock().unwrap().push((self.now(), text));
    }

    /// Records something that is true from now on.
    pub fn add_truth(&self, cause: &'static str, nodes: Vec<usize>, answer: Answer) {
        self.record().truths.push(Truth::new(cause, nodes, answer, self.now()));
    }

    /// Sets the node that runs outside the membership.
    pub fn set_outsider(&self, node: Option<usize>) {
        *self.outsider.lock().unwrap() = node;
    }

    /// Returns the notes, with their seconds since the first fault.
    pub fn timeline(&self) -> String {
        let began = self.record().began;
        let notes = self.notes.lock().unwrap();
        notes.iter().map(|(at, text)| format!("    {:+6.1} {text}\n", at - began)).collect()
    }

    /// Calls `step` every `period` seconds, or as often as it can, until the run is over.
    fn repeat(&self, period: f64, mut step: impl FnMut()) {
        while !self.is_over.load(Ordering::Relaxed) {
            let next = self.now() + period;
            step();
            if sleep((next - self.now()).max(0.0)).is_err() {
                break;
            }
        }
    }

    /// Polls the dashboard of `node`, or the view of the whole cluster.
    fn watch(
        &self,
        node: Option<usize>,
        name: &str,
        period: f64,
        read: impl Fn() -> anyhow::Result<View>,
    ) {
        let mut last_outline = "healthy".to_owned();
        self.repeat(period, || {
            let outsider = *self.outsider.lock().unwrap();
            let view = read();
            let outline = view.as_ref().map_or_else(|error| format!("({error})"), View::outline);
            if outline != last_outline {
                let rows = view.iter().flat_map(|view| &view.rows);
                let sentences = rows.flat_map(|row| &row.diagnosis);
                let text: String =
                    sentences.map(|sentence| format!(" {}", sentence.text)).collect();
                self.note(format!("{name}: {outline}{text}"));
                last_outline = outline;
            }
            if let Ok(view) = view {
                self.record().samples.push(Sample { at: self.now(), node, outsider, view });
            }
        });
    }

    fn write(&self, mut client: Client, period: f64, expected_latency: f64) {
        self.repeat(period, || {
            let start = self.now();
            let leader = client.write();
            let (end, mut record) = (self.now(), self.record());
            if leader.is_none() || end - start > expected_latency {
                record.bad_writes.push((start, end));
            }
            let last = record.leaders.last().map(|(_, leader)| *leader);
            record.leaders.extend(leader.filter(|_| leader != last).map(|leader| (end, leader)));
        });
    }
}

/// Ends the threads of a run when it is dropped.
struct Finish<'a>(&'a Recorder);

impl Drop for Finish<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

/// Runs `plan` with its files in `directory`. With `save_metrics`, also saves there what each
/// process serves at the end of the fault or the operation.
pub fn run(
    plan: &Plan,
    setup: &Setup,
    addresses: Addresses,
    directory: &Path,
    recorder: &Arc<Recorder>,
    save_metrics: bool,
) -> anyhow::Result<Score> {
    let receiver = recorder.clone();
    let _webhook = operator::webhook(addresses.webhook(), move |alert| {
        let diagnosis = alert.annotations.get("diagnosis").map_or("", String::as_str);
        let level = if alert.is_firing() { alert.label("severity") } else { "resolved" };
        receiver.note(format!("webhook: {level} {} {diagnosis}", alert.name()));
        receiver.record().notifications.push((receiver.now(), alert));
    })?;
    let nodes = 0..plan.nodes.len();
    let name = |node: usize| format!("node-{}", plan.nodes[node].id);
    // Reading a node's own dashboard takes much of a run's CPU time, and few checks need it. Only
    // the monitoring is told an expected latency.
    let watches_nodes = plan.loses_quorum()
        || (plan.faults.is_empty() && plan.expected_latency() == DEFAULT_LATENCY);
    let pace = if setup.prometheus { Pace::PROMETHEUS } else { Pace::FLEET };
    recorder.record().pace = pace;
    thread::scope(|scope| {
        let mut cluster = Cluster::start(plan, setup, recorder, addresses, directory)?;
        let _finish = Finish(recorder);
        cluster.start_monitors()?;
        let identity =
            |node| Identity { id: cluster.id(node).to_string(), instance: cluster.instance(node) };
        recorder.record().nodes = nodes.clone().map(identity).collect();
        recorder.set_outsider(plan.newcomer);
        let read_cluster = move || match setup.prometheus {
            true => monitor::diagnose(setup, addresses.monitor(), None),
            false => View::read(addresses.monitor()),
        };
        scope.spawn(move || recorder.watch(None, "cluster", pace.poll, read_cluster));
        for node in nodes.clone().filter(|_| watches_nodes) {
            let read = move || View::read(addresses.metrics(node));
            scope.spawn(move || recorder.watch(Some(node), &name(node), 1.0, read));
        }
        let clients = plan.writes_per_second.min(4);
        for _ in 0..clients {
            let client = Client::new(nodes.clone().map(|node| addresses.service(node)).collect());
            let period = f64::from(clients) / f64::from(plan.writes_per_second);
            scope.spawn(move || recorder.write(client, period, plan.expected_latency()));
            sleep(period / f64::from(clients))?;
        }

        warm_up(&cluster, watches_nodes)?;
        let save = || {
            let dashboards = nodes.clone().map(|node| (name(node), addresses.metrics(node)));
            let fleet = (!setup.prometheus).then(|| ("fleet".to_owned(), addresses.monitor()));
            for (name, address) in dashboards.chain(fleet).filter(|_| save_metrics) {
                // A faulty node may not answer.
                if let Ok(metrics) = operator::get(address, "/metrics") {
                    let update = operator::update(address).unwrap_or_default();
                    fs::write(directory.join(format!("{name}.metrics")), metrics)?;
                    fs::write(directory.join(format!("{name}.json")), update)?;
                }
            }
            Ok(())
        };
        if plan.faults.is_empty() {
            recorder.note(format!("{} begins", plan.kind));
            let seconds = routine::perform(&mut cluster, recorder)?;
            recorder.note(format!("{} ends", plan.kind));
            sleep(seconds + pace.extra_watch)?;
            save()?;
        } else {
            endure(&mut cluster, save)?;
        }
        cluster.check_processes()?;
        Ok(Score::new(&recorder.record(), recorder.now()))
    })
}

/// Lets the monitoring see a healthy cluster, and marks the beginning of the run.
fn warm_up(cluster: &Cluster<'_>, watches_nodes: bool) -> anyhow::Result<()> {
    let (plan, recorder) = (cluster.plan, cluster.recorder);
    let pace = recorder.record().pace;
    // The fault can begin at any point between two scrapes.
    sleep(pace.warm_up + pace.scrape * plan.random.clone().fork().f64())?;
    if cluster.status(LEADER, "leader") != Some(cluster.id(LEADER)) {
        recorder.note("the leader has changed by itself".to_owned());
        cluster.make_leader(LEADER)?;
    }
    recorder.record().began = recorder.now();
    let has_samples = |node| recorder.record().samples.iter().any(|sample| sample.node == node);
    let mut views = (0..plan.nodes.len()).filter(|_| watches_nodes).map(Some).chain([None]);
    ensure!(views.all(has_samples), "cannot read a view:\n{}", recorder.timeline());
    Ok(())
}

/// Injects the plan's faults, watches them, calls `at_worst`, heals them, and watches the recovery.
fn endure(
    cluster: &mut Cluster<'_>,
    at_worst: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (plan, recorder) = (cluster.plan, cluster.recorder);
    let mut injection = Injection::begin(cluster)?;
    recorder.record().quorum_lost = plan.loses_quorum().then(|| recorder.now());
    let (start, longest) = (recorder.now(), recorder.record().pace.longest_watch);
    let limit = match plan.faults[0].1 {
        _ if plan.is_long => LONG_WATCH,
        // A snapshot may take 30 s.
        Fault::HungSnapshot => longest + 30.0,
        _ => longest,
    };
    let is_settled = || !plan.is_long && Score::new(&recorder.record(), recorder.now()).is_settled;
    while recorder.now() - start < limit && !is_settled() {
        injection.sustain(cluster)?;
    }
    let incident = SystemTime::now();
    recorder.record().ended = Some(recorder.now());
    inject::check_effect(cluster)?;
    at_worst()?;
    recorder.note("healing".to_owned());
    injection.heal(cluster)?;
    recorder.note("recovered".to_owned());
    sleep(RECOVERY_WATCH)?;
    if cluster.setup.prometheus {
        let view = monitor::diagnose(cluster.setup, cluster.addresses.monitor(), Some(incident))?;
        recorder.note(format!("afterwards: {}", view.outline()));
        recorder.record().hindsight = Some(view);
    }
    Ok(())
}
