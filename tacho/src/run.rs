//! Runs a cluster under load, injects faults and shows a status line.

use std::pin::{Pin, pin};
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
use tokio::time::{Instant, MissedTickBehavior};

use crate::alerts;
use crate::load::{Load, Totals};
use crate::monitor::Monitor;
use crate::report;
use crate::settings;
use crate::status_line::{Reading, StatusPrinter, format_line};
use crate::summary::Summary;
use crate::system::{Flags, RunContext, System, Tasks};
use crate::terminal;
use crate::text::rate;
use crate::timeline::Timeline;

/// The interval between status lines.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// A timer that is later than this shows that the process was paused.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// Builds the runtime for the clients and the cluster.
pub fn runtime(workers: u16) -> anyhow::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let builder = builder.worker_threads(usize::from(workers)).thread_name("tacho-worker");
    builder.enable_all().build().context("cannot start the cluster's threads")
}

/// Runs `future` to its end on this thread.
///
/// `Runtime::block_on` is large, and is compiled again for each type of future. Through this
/// function, it sees only one type.
pub(crate) fn block_on<T>(runtime: &Runtime, future: impl Future<Output = T>) -> T {
    fn block_on_erased(runtime: &Runtime, future: Pin<&mut dyn Future<Output = ()>>) {
        runtime.block_on(future);
    }

    // The box keeps a large future from being copied on the stack.
    let future = Box::pin(future);
    let mut output = None;
    block_on_erased(runtime, pin!(async { output = Some(future.await) }));
    output.expect("the future has ended")
}

/// Runs until `--for` has elapsed or the process is interrupted, and returns the summary.
pub async fn run<S: System>(args: &S::Args) -> anyhow::Result<Summary> {
    let flags = args.run_args();
    let has_metrics = !flags.no_metrics;
    // Start the monitor first, so that a busy port is reported before the cluster starts. A run
    // without metrics needs no monitor.
    let mut config = settings::load(flags.config.as_deref())?;
    let rules = alerts::configure_rules(&mut config, &flags.rules)?;
    let monitor = if has_metrics {
        let listen = flags.listen.clone();
        let built_in_rules = args.setup().descriptor.built_in_rules;
        let monitor = Monitor::start_configured(&config, listen, rules, built_in_rules)?;
        Some(monitor.following_promotions(S::DESCRIPTOR.summary_rows))
    } else {
        None
    };
    if let Some(location) = monitor.as_ref().and_then(Monitor::dashboard_location) {
        terminal::log_line(format_args!("dashboard at {location}"));
    }
    if let Some(location) = monitor.as_ref().and_then(Monitor::metrics_location) {
        terminal::log_line(format_args!("metrics at {location}"));
    }

    let registry = monitor.as_ref().map(Monitor::registry);
    let system = Arc::new(S::start(args, registry, config.recording.sample_every).await?);
    let timeline = Arc::new(Timeline::begin());
    let (stop, stopped) = watch::channel(false);
    let mut tasks = system.start_faults(args, &RunContext { timeline: timeline.clone(), stopped });
    let load = Load::start_with_rate(&*system, flags.clients, flags.rate);

    let line = StatusLine::new(monitor.as_ref());
    let watch_result =
        watch_run(flags.duration, line, &*system, &load, &timeline, &mut tasks).await;

    let (totals, duration) = (load.totals(), timeline.elapsed());
    // Any later, the diagnosis would report that the nodes are down.
    collect_alerts(monitor.as_ref(), &timeline);
    load.stop().await;
    // Sending only fails if all tasks have already exited.
    let _ = stop.send(true);
    let shutdown_result = shut_down(system, tasks).await;
    watch_result.and(shutdown_result)?;
    if totals.acknowledged == 0 {
        let operation = S::DESCRIPTOR.operation;
        bail!("no {operation} was acknowledged in {duration:.1?}; increase --for");
    }

    let mut measurements =
        monitor.map(|monitor| monitor.finish(S::DESCRIPTOR.summary_rows)).unwrap_or_default();
    // Record the sampling rate in each row whose latency is timed for only some operations.
    let sampled = args.sampled(S::sampled_latencies(config.recording.sample_every));
    for row in &mut measurements.distributions {
        if let Some(latency) = sampled.iter().find(|latency| latency.row == Some(row.name.as_str()))
        {
            row.one_in = latency.one_in;
        }
    }
    Ok(Summary {
        metrics: has_metrics,
        distributions: measurements.distributions,
        engine: measurements.engine,
        events: timeline.events_from(0),
        dropped_events: timeline.dropped(),
        ..Summary::new(args.setup(), duration, totals)
    })
}

/// Shows the status line until the run ends, or returns the first error of the cluster or a task.
async fn watch_run<S: System>(
    duration: Option<Duration>,
    mut line: StatusLine<'_>,
    system: &S,
    load: &Load,
    timeline: &Timeline,
    tasks: &mut Tasks,
) -> anyhow::Result<()> {
    let printer = StatusPrinter::stderr();
    let end = wait_for_stop(duration);
    tokio::pin!(end);
    let mut ticks = tokio::time::interval(REFRESH_INTERVAL);
    // After a late status line, wait a full interval before the next one.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick completes immediately.
    ticks.tick().await;
    let result = loop {
        tokio::select! {
            stop_reason = &mut end => break stop_reason.map(drop),
            Some(task) = tasks.join_next() => break task_result(task),
            _ = ticks.tick() => {
                if let Err(error) = system.check().await {
                    break Err(error);
                }
                line.refresh(&printer, system, load, timeline).await;
            }
        }
    };
    printer.finish();
    result
}

/// Moves new alert events to the timeline.
fn collect_alerts(monitor: Option<&Monitor>, timeline: &Timeline) {
    let Some(monitor) = monitor else { return };
    for event in monitor.alerts().take_events() {
        timeline.add(event);
    }
}

/// The state as of the previous status line, so that the next line can show what has changed.
struct StatusLine<'a> {
    monitor: Option<&'a Monitor>,
    snapshot: Option<Arc<Snapshot>>,
    p99: Option<Duration>,
    /// The number of timeline events that have been printed.
    printed_events: usize,
    totals: Totals,
    elapsed: Duration,
}

impl<'a> StatusLine<'a> {
    fn new(monitor: Option<&'a Monitor>) -> Self {
        let snapshot = monitor.map(Monitor::snapshot);
        let (totals, elapsed) = (Totals::default(), Duration::ZERO);
        Self { monitor, snapshot, p99: None, printed_events: 0, totals, elapsed }
    }

    /// Moves on to the latest snapshot, and returns the 99th percentile of the values that
    /// `histogram` recorded since the previous status line.
    fn update_p99(&mut self, histogram: &str) -> Option<Duration> {
        let latest = self.monitor?.snapshot();
        let previous = self.snapshot.replace(latest.clone())?;
        // The engine takes snapshots on its own timer, so there may be no new snapshot yet. In that
        // case, keep the previous value.
        if previous.generation() < latest.generation() {
            self.p99 = report::p99(&previous, &latest, histogram);
        }
        self.p99
    }

    /// Prints the new timeline events and the next status line.
    async fn refresh<S: System>(
        &mut self,
        printer: &StatusPrinter,
        system: &S,
        load: &Load,
        timeline: &Timeline,
    ) {
        let (totals, elapsed) = (load.totals(), timeline.elapsed());
        collect_alerts(self.monitor, timeline);
        let events = timeline.events_from(self.printed_events);
        let newly_acknowledged = totals.acknowledged - self.totals.acknowledged;
        let reading = Reading {
            elapsed,
            per_second: rate(newly_acknowledged, elapsed - self.elapsed),
            p99: self.update_p99(S::DESCRIPTOR.latency_histogram),
            cluster_state: system.cluster_state().await,
            retried: totals.retried - self.totals.retried,
            failed: totals.failed - self.totals.failed,
        };
        printer.show(&events, &format_line(&S::DESCRIPTOR, &reading));
        self.printed_events += events.len();
        self.totals = totals;
        self.elapsed = elapsed;
    }
}

/// Why a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// Its duration has elapsed.
    Elapsed,
    /// Ctrl-C, or a request to terminate.
    Interrupted,
}

/// Receives Ctrl-C and termination signals, including those that arrive between waits.
#[derive(Debug)]
pub struct StopSignals {
    #[cfg(unix)]
    signals: (Signal, Signal),
    #[cfg(windows)]
    signals: (CtrlC, CtrlBreak),
}

impl StopSignals {
    /// Installs the signal handlers. From now on, these signals no longer end the process.
    pub fn listen() -> anyhow::Result<Self> {
        #[cfg(unix)]
        let (interrupt, terminate) =
            (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
        #[cfg(windows)]
        let (interrupt, terminate) = (ctrl_c(), ctrl_break());
        let signals = interrupt.and_then(|interrupt| Ok((interrupt, terminate?)));
        Ok(Self { signals: signals.context("cannot install signal handlers")? })
    }

    /// Waits for a signal, or until the process has run for `duration` if one is given.
    pub async fn wait(&mut self, duration: Option<Duration>) -> StopReason {
        let timeout_elapsed = async {
            match duration {
                Some(duration) => sleep_excluding_pauses(duration).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = timeout_elapsed => StopReason::Elapsed,
            _ = self.signals.0.recv() => StopReason::Interrupted,
            _ = self.signals.1.recv() => StopReason::Interrupted,
        }
    }
}

/// Sleeps for `duration` plus the time in which the process is paused, so that a pause cannot use
/// up a run.
pub(crate) async fn sleep_excluding_pauses(duration: Duration) {
    let mut now = Instant::now();
    let mut end = now + duration;
    while now < end {
        let due = end.min(now + MIN_PAUSE);
        tokio::time::sleep_until(due).await;
        now = Instant::now();
        if now - due > MIN_PAUSE {
            end += now - due;
        }
    }
}

/// Installs the signal handlers and calls [`StopSignals::wait`].
pub async fn wait_for_stop(duration: Option<Duration>) -> anyhow::Result<StopReason> {
    Ok(StopSignals::listen()?.wait(duration).await)
}

/// Waits for `tasks`, which must already have been signalled to stop, and then stops `system`.
pub(crate) async fn shut_down<S: System>(system: Arc<S>, mut tasks: Tasks) -> anyhow::Result<()> {
    let mut result = Ok(());
    while let Some(task) = tasks.join_next().await {
        result = result.and(task_result(task));
    }
    let system = Arc::into_inner(system).context("the cluster is still in use")?;
    result.and(system.shutdown().await)
}

/// Returns the result of a joined task, or an error if the task panicked.
pub(crate) fn task_result(
    task: Result<anyhow::Result<()>, tokio::task::JoinError>,
) -> anyhow::Result<()> {
    task.context("a task of the run panicked")?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_does_not_count_towards_the_duration() {
        let start = Instant::now();
        sleep_excluding_pauses(Duration::from_millis(1_250)).await;
        assert_eq!(start.elapsed(), Duration::from_millis(1_250));

        let (start, pause) = (Instant::now(), Duration::from_secs(60));
        tokio::join!(sleep_excluding_pauses(Duration::from_secs(2)), tokio::time::advance(pause));
        assert_eq!(start.elapsed(), Duration::from_secs(62) - MIN_PAUSE);
    }
}
