//! One run: starts a cluster, applies the plan, and records what clients and operators see.

use crate::clients::{Client, Outcome, Request};
use crate::cluster::{Addresses, Cluster};
use crate::fault::{Answer, Fault, Truth};
use crate::inject::{self, Injection};
use crate::operator::{self, View};
use crate::plan::{LEADER, Plan};
use crate::process::{sleep, uptime, wait_until};
use crate::record::{Identity, Pace, Record, Sample};
use crate::recording::{Header, Recording};
use crate::score::{Score, is_outage_unfinished};
use crate::{Setup, canary, generated, monitor, routine};
use anyhow::Context as _;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The seconds for which the faults of a long run last.
const LONG_WATCH: f64 = 180.0;
/// The seconds for which a cluster is watched after it has recovered.
const RECOVERY_WATCH: f64 = 30.0;

/// Selects one of the logs of writes.
type Log = fn(&mut Record) -> &mut Vec<Request>;

/// Collects the [`Record`] of a run from its threads.
pub struct Recorder {
    /// The [`uptime`] at which the run started.
    pub origin: Duration,
    started: SystemTime,
    record: Mutex<Record>,
    is_over: AtomicBool,
}

impl Recorder {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            origin: uptime(),
            started: SystemTime::now(),
            record: Mutex::default(),
            is_over: AtomicBool::new(false),
        })
    }

    pub fn now(&self) -> f64 {
        (uptime() - self.origin).as_secs_f64()
    }

    pub fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    /// Adds a line to the timeline.
    pub fn note(&self, text: String) {
        self.record().notes.push((self.now(), text));
    }

    /// Records something that is true from now on.
    pub fn add_truth(&self, cause: &'static str, nodes: Vec<usize>, answer: Answer) {
        self.record().truths.push(Truth::new(cause, nodes, answer, self.now()));
    }

    /// Sets the node that runs outside the membership.
    pub fn set_outsider(&self, node: Option<usize>) {
        self.record().outsiders.push((self.now(), node));
    }

    pub fn note_stopped(&self, node: usize, is_stopped: bool) {
        self.record().note_stopped(node, self.now(), is_stopped);
    }

    /// Adds a write that has just ended to `log`.
    pub fn log(&self, log: Log, start: f64, outcome: Outcome) {
        let end = self.now();
        let mut record = self.record();
        let request = record.request((start, end), outcome);
        log(&mut record).push(request);
    }

    pub fn is_outage_unfinished(&self) -> bool {
        is_outage_unfinished(&self.record(), self.now())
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
    fn watch(&self, node: Option<usize>, period: f64, read: impl Fn() -> anyhow::Result<View>) {
        let (name, mut last_error) = (self.record().viewer(node), None);
        self.repeat(period, || {
            let outsider = self.record().outsider(self.now());
            let view = read();
            let error = view.as_ref().err().map(ToString::to_string);
            if error != last_error {
                self.note(format!("{name}: ({})", error.as_deref().unwrap_or("answers again")));
                last_error = error;
            }
            if let Ok(view) = view {
                self.record().samples.push(Sample { at: self.now(), node, outsider, view });
            }
        });
    }

    /// Starts the clients of `cluster`, evenly spaced. They add their writes to `log`.
    fn start_clients<'a>(
        &'a self,
        scope: &'a thread::Scope<'a, '_>,
        cluster: &Cluster<'_>,
        log: Log,
    ) -> anyhow::Result<()> {
        let Plan { clients, writes_per_second, .. } = *cluster.plan;
        let period = f64::from(clients) / f64::from(writes_per_second);
        for _ in 0..clients {
            let mut client = Client::new(cluster);
            let write = move || {
                let start = self.now();
                self.log(log, start, client.write());
            };
            scope.spawn(move || self.repeat(period, write));
            sleep(period / f64::from(clients))?;
        }
        Ok(())
    }

    /// Measures [`Record::delay`]. Both a pause and a lack of CPU time make sleeps end late.
    fn watch_machine(&self) {
        const PERIOD: f64 = 0.05;
        const SLEEPS: usize = 100;
        let mut wakes = Vec::new();
        self.repeat(PERIOD, || {
            let (now, sleeps) = (self.now(), wakes.len().min(SLEEPS));
            wakes.push(now);
            let took = now - wakes[wakes.len() - 1 - sleeps];
            let mut record = self.record();
            record.delay = record.delay.max(took - PERIOD * sleeps as f64);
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
        receiver.record().notifications.push((receiver.now(), alert));
    })?;
    let nodes = 0..plan.nodes.len();
    let name = |node: usize| format!("node-{}", plan.nodes[node].id);
    let watches_nodes = plan.watches_nodes();
    let pace = match &plan.scenario {
        // The fleet evaluates its rules only once per scrape.
        Some(scenario) => {
            Pace { warm_up: scenario.warm_up, poll: Pace::FLEET.scrape, ..Pace::FLEET }
        }
        None if setup.prometheus => Pace::PROMETHEUS,
        None => Pace::FLEET,
    };
    let neighbour = plan.neighbour().map(|plan| (plan, directory.join("neighbour")));
    recorder.record().kind = Some(plan.kind);
    recorder.record().pace = pace;
    recorder.record().expected_latency = plan.expected_latency();
    let (length, events) = thread::scope(|scope| {
        let _finish = Finish(recorder);
        if setup.smoke {
            scope.spawn(|| recorder.watch_machine());
        }
        let mut cluster = Cluster::start(plan, setup, recorder, addresses, directory)?;
        if let Some((plan, directory)) = &neighbour {
            fs::create_dir(directory)?;
            let other = Cluster::start(plan, setup, recorder, addresses.neighbour(), directory)?;
            recorder.start_clients(scope, &other, |record| &mut record.neighbour)?;
            cluster.neighbour = Some(Box::new(other));
        }
        let _canary = plan.has_canary.then(|| canary::start(&cluster)).transpose()?;
        if plan.scenario.as_ref().is_none_or(|scenario| scenario.fleet_start.is_none()) {
            cluster.start_monitors()?;
            recorder.record().watched = recorder.now();
        }
        recorder.record().nodes = identities(&cluster, "");
        recorder.set_outsider(plan.newcomer);
        let read_cluster = move || match setup.prometheus {
            true => monitor::diagnose(setup, addresses.monitor(), None),
            false => View::read(addresses.monitor()),
        };
        scope.spawn(move || recorder.watch(None, pace.poll, read_cluster));
        for node in nodes.clone().filter(|_| watches_nodes) {
            let read = move || View::read(addresses.metrics(node));
            scope.spawn(move || recorder.watch(Some(node), 1.0, read));
        }
        recorder.start_clients(scope, &cluster, |record| &mut record.requests)?;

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
        if let Some(scenario) = &plan.scenario {
            generated::play(scenario, &mut cluster, save)?;
        } else if plan.faults.is_empty() {
            recorder.note(format!("{} begins", plan.kind));
            let seconds = routine::perform(&mut cluster, recorder)?;
            recorder.note(format!("{} ends", plan.kind));
            sleep(seconds + pace.extra_watch)?;
            save()?;
        } else {
            endure(&mut cluster, save)?;
        }
        cluster.check_processes()?;
        cluster.kill_monitors()?;
        anyhow::Ok((recorder.now(), std::mem::take(&mut cluster.events)))
    })?;
    let mut record = recorder.record();
    // Leave out what was seen while the nodes were being stopped.
    record.requests.retain(|request| request.end() <= length);
    record.neighbour.retain(|request| request.end() <= length);
    record.canary.retain(|request| request.end() <= length);
    record.samples.retain(|sample| sample.at <= length);
    if let Some(directory) = &setup.record {
        let start = recorder.started.duration_since(UNIX_EPOCH)?;
        let header = Header::new(plan.title(), start, length, &record);
        Recording { header, events }.save(directory)?;
    }
    Ok(score(setup, &record, length))
}

/// The IDs of a second cluster are marked, so that its nodes are recognized only by their instances.
fn identities(cluster: &Cluster<'_>, mark: &str) -> Vec<Identity> {
    let identity = |node| Identity {
        id: format!("{}{mark}", cluster.id(node)),
        instance: cluster.instance(node),
    };
    let others = cluster.neighbour.iter().flat_map(|it| identities(it, " of the second cluster"));
    (0..cluster.nodes.len()).map(identity).chain(others).collect()
}

fn score(setup: &Setup, record: &Record, now: f64) -> Score {
    if setup.smoke { Score::smoke(record, now) } else { Score::new(record, now) }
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
    let has_samples = |node| recorder.record().samples.iter().any(|sample| sample.node == node);
    let views = || (0..plan.nodes.len()).filter(|_| watches_nodes).map(Some).chain([None]);
    wait_until("each view can be read", || cluster.monitors.is_empty() || views().all(has_samples))
        .with_context(|| recorder.record().timeline())?;
    recorder.record().began = recorder.now();
    Ok(())
}

/// Injects the plan's faults, watches them, calls `at_worst`, heals them, and watches the recovery.
fn endure(
    cluster: &mut Cluster<'_>,
    at_worst: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (plan, recorder) = (cluster.plan, cluster.recorder);
    let setup = cluster.setup;
    let mut injection = Injection::begin(cluster)?;
    recorder.record().quorum_lost = plan.loses_quorum().then(|| recorder.now());
    let (start, longest) = (recorder.now(), recorder.record().pace.longest_watch);
    let limit = match plan.faults[0].1 {
        _ if plan.is_long || setup.smoke => LONG_WATCH,
        // A snapshot may take 30 s.
        Fault::HungSnapshot => longest + 30.0,
        _ => longest,
    };
    // A recording must not depend on how soon this fleet finds the fault.
    let may_end_early = setup.smoke || !(plan.is_long || setup.record.is_some());
    let is_settled =
        || may_end_early && score(setup, &recorder.record(), recorder.now()).is_settled;
    let awaits_oracle = || !setup.smoke && recorder.is_outage_unfinished();
    while (recorder.now() - start < limit && !is_settled()) || awaits_oracle() {
        injection.sustain(cluster)?;
    }
    let incident = SystemTime::now();
    recorder.record().ended = Some(recorder.now());
    inject::check_effect(cluster)?;
    at_worst()?;
    injection.heal(cluster)?;
    recorder.note("recovered".to_owned());
    if !setup.smoke {
        sleep(RECOVERY_WATCH)?;
    }
    if cluster.setup.prometheus {
        let view = monitor::diagnose(cluster.setup, cluster.addresses.monitor(), Some(incident))?;
        recorder.note(format!("afterwards: {}", view.outline()));
        recorder.record().hindsight = Some(view);
    }
    Ok(())
}
