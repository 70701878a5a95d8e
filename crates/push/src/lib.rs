//! Pushes tachometer's snapshots to targets in the background.
//!
//! Applications use `tachometer::push`, which has the overview. That module does not re-export
//! these items:
//!
//! - [`check_target`], which is for `tachometer-config`;
//! - [`self_monitoring_declarations`], which is for the metrics reference;
//! - [`response`] and [`spool_format`], which parse untrusted input and have fuzz targets.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod datagrams;
mod filter;
mod final_values;
mod formats;
mod gap;
#[cfg(feature = "grpc")]
mod grpc;
mod gzip;
mod ledger;
pub mod limits;
mod lines;
mod metrics;
mod otlp;
mod protocol;
mod pushgateway;
#[cfg(feature = "remote-write")]
mod remote_write;
pub mod response;
mod route;
mod scheduler;
mod second_chance;
mod sender;
mod spool;
mod status;
mod target;
mod target_state;
mod transport;
mod unix_datagrams;
mod validated;

pub use metrics::self_monitoring_declarations;
pub use otlp::OtlpProtocol;
pub use protocol::{Answer, Page, Part, Payload, Protocol, Verdict};
pub use spool::record as spool_format;
pub use status::{Flush, TargetStatus};
pub use target::{Method, Target};
pub use validated::check_target;

use crate::limits::{DEFAULT_PUSH_FLUSH_LIMIT, MAX_PUSH_GONE_SERIES, MAX_PUSH_TARGETS};
use ledger::Ledger;
use scheduler::{Event, FlushRequest, LatestSnapshot, Removals, Scheduler, Shared};
use sender::Sender;
use spool::Spool;
use status::is_drained;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};
use tachometer_engine::columns::{Filter, SumOver, SumTracker};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::runtime::{
    EngineExt as _, EngineHandle, Subscriber, register_self_metrics, spawn_error,
};
use tachometer_engine::{Engine, Error, Snapshot};
use tachometer_net::client::{Deadline, Lookup};
use tachometer_net::settings::check_names;
use tachometer_support::sync::Mutex;
use tachometer_support::worker::{Mailbox, Worker};
use target::invalid;
use target_state::{StartContext, TargetState};

/// Pushes an engine's snapshots to targets in the background. Requires the `push` feature.
///
/// The pusher encodes each snapshot as messages, called *payloads*. Each [`Target`] has a bounded
/// queue of payloads, called its *spool*, and its own interval, timeout and retry backoff.
///
/// A target cannot delay another target, the engine's snapshots or a thread that records metrics.
///
/// At each of a target's intervals, the pusher sends the engine's latest snapshot. If the engine
/// has taken no new snapshot since the previous push, the push is normally skipped.
///
/// # Shutdown
///
/// Calling [`Pusher::stop`] or dropping the pusher sends one final snapshot to every target, and
/// waits for delivery up to the timeout set with [`flush_within`](PusherBuilder::flush_within). If
/// the engine has already stopped, the final snapshot is the one that [`Engine::stop`] took.
/// Otherwise, the pusher takes a new snapshot. Either way, the final snapshot includes every update
/// that happened-before the call, except updates made after the engine stopped. The pusher does not
/// keep the engine running.
///
/// The same happens if the process exits or dies of a panic while the pusher is running, unless the
/// engine has a manual clock. [`Pusher::flush`] delivers without stopping.
///
/// # Replacing a pusher
///
/// The registry remembers what was sent to each destination of deltas, such as StatsD. A later
/// pusher continues from there, even with another engine, and first sends what its predecessor left
/// unsent. While two pushers run with the same such target, only the older one sends to it.
///
/// A destination is an address and its headers other than `Authorization`. The new target must also
/// have the old one's name, or its filter and labels. The last updates of a series that is removed
/// while no pusher runs are sent too, unless only a later engine has seen them.
///
/// # Metrics
///
/// If the engine records its own metrics, the pusher adds the following metrics to the same
/// registry, labeled with the target's name:
///
/// - `tachometer_push_sent_total`
/// - `tachometer_push_failures_total`, by `reason`
/// - `tachometer_push_dropped_total`, by `reason`
/// - `tachometer_push_rejected_points_total`
/// - `tachometer_push_spool_entries`
/// - `tachometer_push_spool_bytes`
/// - `tachometer_push_last_success_timestamp_seconds`
/// - `tachometer_push_duration_seconds`
///
/// # Performance
///
/// Pushing adds no cost to recording threads. The pusher's thread encodes the snapshots. Each
/// target's thread opens one connection per payload.
///
/// # Examples
///
/// ```
/// use std::io::{Read, Write};
/// use std::time::Duration;
/// use tachometer::{Engine, Pusher, Registry, Target};
/// let registry = Registry::new();
/// registry.counter("requests_total", "Requests.")?.add(3);
/// let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
///
/// let server = std::net::TcpListener::bind("127.0.0.1:0")?;
/// let url = format!("http://{}/api/v1/import/prometheus", server.local_addr()?);
/// let target = Target::http(url, tachometer::TextEncoder::new())
///     .header("Authorization", "Bearer secret")
///     .every(Duration::from_secs(10));
/// let pusher = Pusher::builder(&engine).target("store", target).start()?;
///
/// let served = std::thread::spawn(move || {
///     let mut request = String::new();
///     let (mut connection, _) = server.accept()?;
///     while !request.ends_with("requests_total 3\n") {
///         let mut piece = [0; 1024];
///         let len = connection.read(&mut piece)?;
///         request += std::str::from_utf8(&piece[..len]).expect("text");
///     }
///     connection.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
///     std::io::Result::Ok(request)
/// });
/// engine.stop();
/// let flush = pusher.stop(); // the last snapshot
/// assert!(flush.is_complete());
/// assert!(served.join().unwrap()?.starts_with("POST /api/v1/import/prometheus HTTP/1.1\r\n"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "pushing stops when the pusher is dropped"]
pub struct Pusher(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    engine: EngineHandle,
    events: mpsc::Sender<Event>,
    shared: Arc<Shared>,
    flush_timeout: Duration,
    thread: Worker<(), Flush>,
    /// The result of the final flush. The first call to `stop` sets it.
    flush: OnceLock<Flush>,
}

/// A builder for a [`Pusher`].
#[must_use = "nothing is pushed until `start`"]
pub struct PusherBuilder {
    engine: EngineHandle,
    registry: tachometer_engine::Registry,
    is_engine_running: bool,
    targets: Vec<(String, Target)>,
    flush_timeout: Duration,
    lookup: Option<Arc<Lookup>>,
}

impl Pusher {
    /// Returns a builder for a pusher that sends `engine`'s snapshots.
    pub fn builder(engine: &Engine) -> PusherBuilder {
        PusherBuilder {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            is_engine_running: engine.is_running(),
            targets: Vec::new(),
            flush_timeout: DEFAULT_PUSH_FLUSH_LIMIT,
            lookup: None,
        }
    }

    /// Returns the status of each target, in the order in which the targets were added.
    pub fn status(&self) -> Vec<TargetStatus> {
        self.0.shared.status.lock().clone()
    }

    /// Takes a snapshot, and sends it and any queued payloads to every target. The pusher keeps
    /// running. Call this before the process is frozen, as a serverless function is between
    /// invocations.
    ///
    /// Blocks like [`stop`](Pusher::stop). What is not delivered by then stays queued, and is
    /// retried as usual. If the pusher has stopped, this returns the result of `stop`.
    ///
    /// ```
    /// use tachometer::{Engine, Pusher, Registry, Target};
    /// # let agent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    /// # let address = agent.local_addr()?.to_string();
    /// let registry = Registry::new();
    /// let jobs = registry.counter("jobs_total", "Jobs done.")?;
    /// let engine = Engine::builder().registry(&registry).start()?;
    /// let pusher = Pusher::builder(&engine).target("agent", Target::statsd(address)).start()?;
    /// for _invocation in 0..3 {
    ///     jobs.inc();
    ///     assert!(pusher.flush().is_complete());
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn flush(&self) -> Flush {
        self.0.flush()
    }

    /// Sends any queued payloads and the final snapshot to every target, then stops the pusher's
    /// thread.
    ///
    /// Blocks until delivery finishes or the [`flush_within`](PusherBuilder::flush_within) timeout
    /// expires. A backoff in progress is cut short, but a delay that the server requested is not.
    /// A target that refuses the connection is not waited for.
    ///
    /// Later calls return the same result. In a forked child process this method does nothing,
    /// because the thread and the queued payloads belong to the parent.
    pub fn stop(&self) -> Flush {
        self.0.stop()
    }
}

impl Inner {
    /// Takes a snapshot for the next push, and returns its generation.
    fn take_snapshot(&self) -> u64 {
        let snapshot = self.engine.refresh();
        let generation = snapshot.generation();
        self.shared.record_snapshot(snapshot);
        generation
    }

    /// See [`Pusher::flush`].
    fn flush(&self) -> Flush {
        if self.thread.is_forked() || self.thread.is_current() {
            return Flush::default();
        }
        let deadline = Deadline::after(self.flush_timeout).0;
        let generation = self.take_snapshot();
        let flush_once = || {
            let (reply, replies) = mpsc::channel();
            self.events.send(Event::Flush(FlushRequest { generation, deadline, reply })).ok()?;
            replies.recv().ok()
        };
        let reply = match flush_once() {
            // A series that replaces a removed one is sent only after that one's final value.
            Some(reply) if reply.has_withheld_series && is_drained(&reply.flush.targets) => {
                self.take_snapshot();
                flush_once()
            }
            reply => reply,
        };
        // A thread that is stopping does not reply.
        reply.map_or_else(|| self.stop(), |reply| reply.flush)
    }

    /// See [`Pusher::stop`].
    fn stop(&self) -> Flush {
        if self.thread.is_forked() || self.thread.is_current() {
            // The pusher's thread cannot be joined: either this is a forked child, which has no
            // such thread, or a `Protocol` has called `stop` on that very thread.
            return Flush::default();
        }
        let stop = || {
            // Take the snapshot here, so that a slow snapshot delays the caller and not the
            // targets.
            let generation = self.take_snapshot();
            // This fails only if the thread has already exited.
            let _ = self.events.send(Event::Stop(generation));
            self.thread.join().unwrap_or_default()
        };
        self.flush.get_or_init(stop).clone()
    }
}

impl Subscriber for Inner {
    fn published(&self, _: &Snapshot) {
        self.shared.record_snapshot(self.engine.latest());
    }

    fn finish(&self, _: Duration) -> bool {
        self.stop().is_delivered
    }
}

impl Drop for Pusher {
    fn drop(&mut self) {
        self.stop();
    }
}

impl PusherBuilder {
    /// Adds a target. `name` identifies it in the `target` label of the pusher's own metrics, and
    /// in log and error messages.
    pub fn target(mut self, name: impl Into<String>, target: Target) -> Self {
        self.targets.push((name.into(), target));
        self
    }

    /// Sets the timeout for a flush, across all targets. The default is 5 s.
    pub fn flush_within(mut self, timeout: Duration) -> Self {
        self.flush_timeout = timeout;
        self
    }

    /// Resolves hostnames with `lookup` instead of the system resolver, for example to use the
    /// application's service discovery.
    ///
    /// `lookup` may block. It runs on a separate thread, with at most one call in progress per
    /// target. `lookup` is called again after a push fails, or when its result is 30 s old. Proxy
    /// environment variables are ignored if a resolver is set.
    pub fn resolver(
        mut self,
        lookup: impl Fn(&str, u16) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Self {
        self.lookup = Some(Arc::new(lookup));
        self
    }

    /// Starts the pusher.
    ///
    /// The first push to each target happens after one interval, or immediately if its spool file
    /// contains payloads. Only snapshots taken after this call are pushed. The existing snapshot is
    /// skipped, because a previous pusher may have sent it.
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - the engine is not running;
    /// - there are no targets, or more than [`MAX_PUSH_TARGETS`];
    /// - a target's name is empty or is used twice;
    /// - a target has an invalid setting, or its spool file belongs to another program;
    /// - the operating system cannot provide a thread or a file descriptor;
    /// - one of the pusher's own metrics is already registered with a different definition.
    pub fn start(self) -> Result<Pusher, Error> {
        if !self.is_engine_running {
            return Err(Error::NotRunning(
                "a pusher would have nothing to send; start an engine, then the pusher",
            ));
        }
        if self.targets.is_empty() {
            return Err(invalid("targets", "the pusher has no target; add one with `target`"));
        }
        if self.targets.len() > MAX_PUSH_TARGETS {
            return Err(Error::TooMany {
                what: "targets of one pusher".to_owned(),
                limit: MAX_PUSH_TARGETS,
                advice: "push to a local agent that forwards the metrics, or start a second pusher",
            });
        }
        check_names("target", &self.targets).map_err(|reason| invalid("target's name", reason))?;

        let latest = self.engine.latest();
        let labels = self.engine.labels();
        let part = tachometer_engine::diagnostics::Part::Push;
        let new_tracker =
            |filter| SumTracker::new(&self.engine, latest.clone(), &SumOver::new(), filter, part);
        // The targets without a filter share a tracker.
        let shared_tracker = new_tracker(Filter::new());
        let start = StartContext {
            engine: &self.engine,
            registry: &self.registry,
            labels: &labels,
            ledger: &Ledger::of(&self.registry),
            pusher: ledger::new_pusher_id(),
            generation: latest.generation(),
            now: Instant::now(),
        };

        let (events, event_receiver) = mpsc::channel();
        let mut targets = Vec::new();
        let mut senders = Vec::new();
        let mut removals = Vec::new();
        for (name, target) in self.targets {
            if let Some(cause) = target.environment.disabled_by {
                log_message(Level::Info, format!("push target {name:?} is turned off by {cause}"));
                continue;
            }
            if target.group_lacks_instance(&labels) {
                let message = format!(
                    "push target {name:?}: the engine's `instance` label is not in the Pushgateway's \
                     grouping key, so the processes of this job overwrite each other; set `instance` \
                     in the target's `grouping` too, and delete the job's old group"
                );
                log_message(Level::Warn, message);
            }
            let target = target.validate(&name)?;
            let transport = target.create_transport(self.lookup.clone())?;
            let mut spool = Spool::new(target.settings.spool);
            if let Some(path) = &target.settings.spool_file {
                spool.use_file(path, &self.engine).map_err(|error| {
                    let reason = format!("push target {name:?}: {}: {error}", path.display());
                    invalid("spool_file", reason)
                })?;
            }
            let metrics = register_self_metrics(&self.registry, |registry| {
                metrics::TargetMetrics::register(&registry.scope([("target", &*name)])?)
            })?;

            let index = targets.len();
            let events = events.clone();
            // Sending fails only once the pusher has stopped.
            let on_finished = move |attempt| drop(events.send(Event::Finished(index, attempt)));
            senders.push(Sender::start(transport, &target.settings, on_finished)?);
            let tracker =
                target.filter(&labels).map_or_else(|| shared_tracker.clone(), new_tracker);
            targets.push(TargetState::new(target, spool, metrics, tracker.clone(), start));
            removals.push(Removals { series: Default::default(), tracker });
        }

        let status = targets.iter_mut().map(TargetState::update_status).collect();
        let latest_snapshot =
            Mutex::new(LatestSnapshot { latest, removals, max_removed: MAX_PUSH_GONE_SERIES });
        let shared = Arc::new(Shared { status: Mutex::new(status), latest_snapshot });
        let mut scheduler = Scheduler {
            engine: self.engine.clone(),
            events: event_receiver,
            targets,
            senders,
            shared: shared.clone(),
            flush_timeout: self.flush_timeout,
            flush_started_at: None,
            flush_requests: Vec::new(),
            is_stopping: false,
        };
        let (resuming, resumed) = mpsc::channel::<()>();
        let run = move |_: &Mailbox| {
            scheduler.resume_targets();
            drop(resuming);
            scheduler.run()
        };
        let thread = Worker::spawn("tachometer-push", "start the pusher", Mailbox::default(), run)
            .map_err(spawn_error)?;
        // A target that resumes gets a new tracker, which must see all snapshots after this call.
        let _ = resumed.recv();

        let PusherBuilder { engine, flush_timeout, .. } = self;
        let flush = OnceLock::new();
        let inner = Arc::new(Inner { engine, events, shared, flush_timeout, thread, flush });
        let subscriber = Arc::downgrade(&inner);
        inner.engine.finish_at_exit(subscriber.clone(), flush_timeout);
        // The engine can precompute each histogram's increase, but the pusher does not need that.
        inner.engine.subscribe_without_increases(subscriber);
        // Pick up any snapshot that was published between reading `latest` and subscribing.
        inner.shared.record_snapshot(inner.engine.latest());
        Ok(Pusher(inner))
    }
}

tachometer_engine::debug! { PusherBuilder { targets, flush_timeout } }
