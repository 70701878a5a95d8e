//! One run: a system, its load, what is done to it, and what is shown of it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tachometer::Snapshot;
use tokio::runtime::Runtime;
#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::alerts;
use crate::live::{Display, Reading};
use crate::load::{Load, Totals};
use crate::monitor::Monitor;
use crate::report;
use crate::settings;
use crate::summary::Summary;
use crate::system::{Course, Flags, System, Tasks};
use crate::terminal;
use crate::text::rate;
use crate::timeline::Timeline;

/// How often the line is refreshed.
const REFRESH: Duration = Duration::from_secs(1);

/// The threads that run clients, and clusters.
pub fn runtime(workers: u16) -> anyhow::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let builder = builder.worker_threads(usize::from(workers)).thread_name("tacho-worker");
    builder.enable_all().build().context("cannot start the cluster's threads")
}

/// Runs until `--for` is over or the process is asked to end, and returns what it came to.
pub async fn run<S: System>(args: &S::Args) -> anyhow::Result<Summary> {
    let flags = args.run();
    let metrics = !flags.no_metrics;
    // First, so that a busy port is told before a cluster is started. Nothing is measured without
    // metrics, so there is nothing to serve either.
    let mut config = settings::load(flags.config.as_deref())?;
    let rules = alerts::configure_rules(&mut config, &flags.rules)?;
    let start = || Monitor::configured(&config, flags.listen.clone(), rules, S::WORDS.rules);
    let monitor = metrics.then(start).transpose()?;
    if let Some(page) = monitor.as_ref().and_then(Monitor::page) {
        terminal::note_line(format_args!("dashboard at {page}"));
    }
    if let Some(metrics) = monitor.as_ref().and_then(Monitor::metrics) {
        terminal::note_line(format_args!("metrics at {metrics}"));
    }
    let registry = monitor.as_ref().map(Monitor::registry);
    let system = Arc::new(S::start(args, registry, config.recording.sample_every).await?);
    let timeline = Arc::new(Timeline::begin());
    let (stop, stopped) = watch::channel(false);
    let mut tasks = system.disturb(args, &Course { timeline: timeline.clone(), stopped });
    let load = Load::paced(&*system, flags.clients, flags.rate);

    let line = Line::new(monitor.as_ref());
    let watched = watch_run(flags.duration, line, &*system, &load, &timeline, &mut tasks).await;

    let (totals, duration) = (load.totals(), timeline.elapsed());
    load.stop().await;
    // An error means that no task is left to hear of it.
    let _ = stop.send(true);
    let ended = end(system, tasks).await;
    watched.and(ended)?;
    if totals.acknowledged == 0 {
        let operation = S::WORDS.operation;
        bail!("no {operation} was acknowledged in {duration:.1?}; increase --for");
    }
    tell_alerts(monitor.as_ref(), &timeline);
    let measured = monitor.map(|monitor| monitor.finish(S::WORDS.rows)).unwrap_or_default();
    let (events, events_not_kept) = (timeline.since(0), timeline.not_kept());
    Ok(Summary {
        metrics,
        distributions: measured.distributions,
        engine: measured.engine,
        events,
        events_not_kept,
        ..Summary::new(args.setup(), duration, totals)
    })
}

/// Shows the run until it is to end, or ends it early with the error that broke it.
async fn watch_run<S: System>(
    duration: Option<Duration>,
    mut line: Line<'_>,
    system: &S,
    load: &Load,
    timeline: &Timeline,
    tasks: &mut Tasks,
) -> anyhow::Result<()> {
    let display = Display::on_standard_error();
    let end = ended(duration);
    tokio::pin!(end);
    let mut ticks = tokio::time::interval(REFRESH);
    // After a late line the next one has a whole second, too.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    let result = loop {
        tokio::select! {
            ended = &mut end => break ended.map(drop),
            Some(task) = tasks.join_next() => break flatten(task),
            _ = ticks.tick() => {
                if let Err(error) = system.check().await {
                    break Err(error);
                }
                line.refresh(&display, system, load, timeline).await;
            }
        }
    };
    display.finish();
    result
}

/// Puts on the timeline what alerts became since the last time.
fn tell_alerts(monitor: Option<&Monitor>, timeline: &Timeline) {
    let happenings = monitor.map(|monitor| monitor.alerts().take()).unwrap_or_default();
    happenings.into_iter().for_each(|happening| timeline.add(happening));
}

/// What has been shown so far.
struct Line<'a> {
    monitor: Option<&'a Monitor>,
    snapshot: Option<Arc<Snapshot>>,
    p99: Option<Duration>,
    moments: usize,
    totals: Totals,
    elapsed: Duration,
}

impl<'a> Line<'a> {
    fn new(monitor: Option<&'a Monitor>) -> Self {
        let snapshot = monitor.map(Monitor::snapshot);
        let (totals, elapsed) = (Totals::default(), Duration::ZERO);
        Self { monitor, snapshot, p99: None, moments: 0, totals, elapsed }
    }

    /// The 99th percentile of what `histogram` got between the last two snapshots.
    fn p99(&mut self, histogram: &str) -> Option<Duration> {
        let latest = self.monitor?.snapshot();
        let shown = self.snapshot.replace(latest.clone())?;
        // The engine's seconds are not the line's: at times there is no new snapshot yet.
        if shown.generation() < latest.generation() {
            self.p99 = report::p99(&shown, &latest, histogram);
        }
        self.p99
    }

    async fn refresh<S: System>(
        &mut self,
        display: &Display,
        system: &S,
        load: &Load,
        timeline: &Timeline,
    ) {
        let (totals, elapsed) = (load.totals(), timeline.elapsed());
        tell_alerts(self.monitor, timeline);
        let moments = timeline.since(self.moments);
        let done = totals.acknowledged - self.totals.acknowledged;
        let reading = Reading {
            elapsed,
            per_second: rate(done, elapsed - self.elapsed),
            p99: self.p99(S::WORDS.latency.1),
            standing: system.standing().await,
            retried: totals.retried - self.totals.retried,
            failed: totals.failed - self.totals.failed,
        };
        display.show(&S::WORDS, &moments, &reading);
        self.moments += moments.len();
        (self.totals, self.elapsed) = (totals, elapsed);
    }
}

/// Why a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Its time is over.
    Over,
    /// Ctrl-C, or a request to terminate.
    Asked,
}

/// Requests to end the process: Ctrl-C, or to terminate. None is missed, whenever it comes.
#[derive(Debug)]
pub struct Requests {
    #[cfg(unix)]
    signals: (Signal, Signal),
    #[cfg(windows)]
    signals: (CtrlC, CtrlBreak),
}

impl Requests {
    /// Listens from now on; the process does not end by itself any more.
    pub fn listen() -> anyhow::Result<Self> {
        #[cfg(unix)]
        let (interrupt, terminate) =
            (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
        #[cfg(windows)]
        let (interrupt, terminate) = (ctrl_c(), ctrl_break());
        let signals = interrupt.and_then(|interrupt| Ok((interrupt, terminate?)));
        Ok(Self { signals: signals.context("cannot install signal handlers")? })
    }

    /// Waits until `duration` is over, if one is given, or there is a request.
    pub async fn ended(&mut self, duration: Option<Duration>) -> End {
        let over = async {
            match duration {
                Some(duration) => tokio::time::sleep(duration).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = over => End::Over,
            _ = self.signals.0.recv() => End::Asked,
            _ = self.signals.1.recv() => End::Asked,
        }
    }
}

/// Waits until `duration` is over, if one is given, or the process is asked to end.
pub async fn ended(duration: Option<Duration>) -> anyhow::Result<End> {
    Ok(Requests::listen()?.ended(duration).await)
}

/// Stops `system` once `tasks`, which know that the run is over, have ended.
pub(crate) async fn end<S: System>(system: Arc<S>, mut tasks: Tasks) -> anyhow::Result<()> {
    let mut result = Ok(());
    while let Some(task) = tasks.join_next().await {
        result = result.and(flatten(task));
    }
    let system = Arc::into_inner(system).context("the cluster is still in use")?;
    result.and(system.shutdown().await)
}

pub(crate) fn flatten(
    task: Result<anyhow::Result<()>, tokio::task::JoinError>,
) -> anyhow::Result<()> {
    task.context("a task of the run panicked")?
}
