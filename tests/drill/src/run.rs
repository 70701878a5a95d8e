//! One run: starts a cluster, applies the plan, and records what clients and operators see.

use crate::clients::Client;
use crate::cluster::{Addresses, Cluster};
use crate::operator::{self, View};
use crate::plan::{Fault, LEADER, Plan};
use crate::process::sleep;
use crate::score::{Identity, Record, Sample, Score};
use crate::{Programs, routine};
use anyhow::ensure;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Instant;

/// A write that takes longer than this many seconds is slow.
const SLOW_WRITE: f64 = 0.25;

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

    fn now(&self) -> f64 {
        self.start.elapsed().as_secs_f64()
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    /// Adds a line to the timeline.
    pub fn note(&self, text: String) {
        self.notes.lock().unwrap().push((self.now(), text));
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

    /// Polls the dashboard of `node`, or of the fleet.
    fn watch(&self, node: Option<usize>, name: &str, address: SocketAddr) {
        let mut last_outline = "healthy".to_owned();
        self.repeat(1.0, || {
            let outsider = *self.outsider.lock().unwrap();
            let view = View::read(address);
            let outline = view.as_ref().map_or_else(|error| format!("({error})"), View::outline);
            if outline != last_outline {
                let first = view.iter().flat_map(|view| view.rows.first()?.diagnosis.as_ref());
                let text: String = first.map(|diagnosis| format!(" {}", diagnosis.text)).collect();
                self.note(format!("{name}: {outline}{text}"));
                last_outline = outline;
            }
            if let Ok(view) = view {
                self.record().samples.push(Sample { at: self.now(), node, outsider, view });
            }
        });
    }

    fn write(&self, mut client: Client, period: f64) {
        self.repeat(period, || {
            let start = self.now();
            if !client.write() || self.now() - start > SLOW_WRITE {
                self.record().bad_writes.push((start, self.now()));
            }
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
/// process serves at the end.
pub fn run(
    plan: &Plan,
    programs: &Programs,
    addresses: Addresses,
    directory: &Path,
    recorder: &Arc<Recorder>,
    save_metrics: bool,
) -> anyhow::Result<Score> {
    let receiver = recorder.clone();
    let _webhook = operator::webhook(addresses.webhook(), move |alert| {
        let diagnosis = alert.annotations.get("diagnosis").map_or("", String::as_str);
        receiver.note(format!("webhook: {} {} {diagnosis}", alert.label("severity"), alert.name()));
        receiver.record().notifications.push((receiver.now(), alert));
    })?;
    let nodes = 0..plan.nodes.len();
    let name = |node: usize| format!("node-{}", plan.nodes[node].id);
    let dashboards = nodes.clone().map(|node| (Some(node), name(node), addresses.metrics(node)));
    let dashboards: Vec<_> =
        dashboards.chain([(None, "fleet".to_owned(), addresses.fleet())]).collect();
    thread::scope(|scope| {
        let mut cluster = Cluster::start(plan, programs, addresses, directory)?;
        let _finish = Finish(recorder);
        cluster.start_fleet()?;
        let identity =
            |node| Identity { id: cluster.id(node).to_string(), instance: cluster.instance(node) };
        recorder.record().nodes = nodes.clone().map(identity).collect();
        recorder.set_outsider(plan.newcomer);
        for (node, name, address) in &dashboards {
            scope.spawn(|| recorder.watch(*node, name, *address));
        }
        let clients = plan.writes_per_second.min(4);
        for _ in 0..clients {
            let client = Client::new(nodes.clone().map(|node| addresses.service(node)).collect());
            let period = f64::from(clients) / f64::from(plan.writes_per_second);
            scope.spawn(move || recorder.write(client, period));
            sleep(period / f64::from(clients))?;
        }

        let score = perform(&mut cluster, recorder)?;
        cluster.check_processes()?;
        for (_, name, address) in dashboards.iter().filter(|_| save_metrics) {
            // A faulty node may not answer.
            if let Ok(metrics) = operator::get(*address, "/metrics") {
                fs::write(directory.join(format!("{name}.metrics")), metrics)?;
                fs::write(directory.join(format!("{name}.json")), operator::update(*address)?)?;
            }
        }
        Ok(score)
    })
}

fn perform(cluster: &mut Cluster<'_>, recorder: &Recorder) -> anyhow::Result<Score> {
    let plan = cluster.plan;
    let mut random = plan.random.clone().fork();
    // The fault can begin at any point between two scrapes.
    sleep(10.0 + 5.0 * random.f64())?;
    if cluster.status(LEADER, "leader") != Some(cluster.id(LEADER)) {
        recorder.note("the leader has changed by itself".to_owned());
        cluster.make_leader(LEADER)?;
    }
    let began = recorder.now();
    recorder.record().began = began;
    let has_samples = |node| recorder.record().samples.iter().any(|sample| sample.node == node);
    let mut dashboards = (0..plan.nodes.len()).map(Some).chain([None]);
    ensure!(dashboards.all(has_samples), "cannot read a dashboard:\n{}", recorder.timeline());
    let score = || Score::new(&recorder.record(), recorder.now());

    if plan.faults.is_empty() {
        recorder.note(format!("{} begins", plan.kind));
        let seconds = routine::perform(cluster, recorder)?;
        recorder.note(format!("{} ends", plan.kind));
        sleep(seconds)?;
        return Ok(score());
    }
    for (index, (node, fault)) in plan.faults.iter().enumerate() {
        if index > 0 && plan.variant {
            sleep(2.0 * random.f64())?;
        }
        recorder.note(format!("{fault:?} on {}", plan.describe(*node)));
        cluster.inject(*node, *fault)?;
        recorder.record().faults.push((*node, fault.cause()));
    }
    recorder.record().quorum_lost = plan.loses_quorum().then(|| recorder.now());
    let limit = if plan.faults[0].1 == Fault::HungSnapshot { 90.0 } else { 60.0 };
    loop {
        sleep(1.0)?;
        let score = score();
        if score.is_settled || recorder.now() - began >= limit {
            return Ok(score);
        }
    }
}
