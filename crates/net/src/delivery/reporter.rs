//! Reports how delivery to one endpoint is going: in a [`Status`], in [`Metrics`], and through
//! [`Condition`]s, which log problems and mark monitoring as degraded.

use super::{Outcome, Reason};
use std::fmt::Display;
use std::time::Duration;
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_engine::{Counter, EnumFamily, Gauge, LabelEnum};

/// The delivery status of an endpoint.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The number of queued items.
    pub waiting: usize,
    /// The number of delivered items.
    pub sent: u64,
    /// The number of dropped items.
    pub dropped: u64,
    /// The time of the last delivery, since the Unix epoch.
    pub last_success: Option<Duration>,
    /// The most recent error, if nothing has been delivered since.
    pub last_error: Option<String>,
}

/// The metrics of an endpoint.
///
/// `F` is the `reason` label of failures, and `D` is the `reason` label of dropped items.
#[derive(Debug)]
pub struct Metrics<F: LabelEnum, D: LabelEnum> {
    /// Queued items.
    pub queue_length: Gauge,
    /// Delivered items.
    pub sent: Counter,
    /// Failures, by reason.
    pub failures: EnumFamily<Counter, F>,
    /// Dropped items, by reason.
    pub dropped: EnumFamily<Counter, D>,
    /// The Unix time of the last delivery.
    pub last_success: Gauge,
}

/// The phrases from which a [`Reporter`] builds its log messages.
#[derive(Debug)]
pub struct LogPhrases {
    /// The text after the endpoint's name in the message about a failed attempt:
    /// `{endpoint}{failing}: {error}; {retrying}`. It must be empty or begin with a space.
    pub failing: &'static str,
    /// Ends the message about a failed attempt, and explains that the items will be retried.
    pub retrying: &'static str,
    /// Follows the endpoint's name in the message that is logged when an attempt succeeds again.
    pub recovered: &'static str,
    /// The subject and verb for dropped items, such as "data is".
    pub items_are: &'static str,
}

/// Reports the deliveries to one endpoint.
#[derive(Debug)]
pub struct Reporter<F: LabelEnum, D: LabelEnum> {
    /// The current status.
    pub status: Status,
    /// `None` if self-monitoring metrics are turned off.
    metrics: Option<Metrics<F, D>>,
    /// The name of the endpoint, which starts each log message.
    endpoint: String,
    phrases: &'static LogPhrases,
    /// Raised while attempts fail.
    failure_condition: Condition,
    /// Raised when items are dropped.
    loss_condition: Condition,
    /// The message of a refusal that the endpoint has not made up for. While there is one,
    /// `loss_condition` does not end by itself, because silence does not show a recovery.
    refusal: Option<String>,
    /// Whether the endpoint has accepted a batch since `refusal`.
    has_accepted: bool,
    /// Whether dropped items wait to be sent again.
    is_behind: bool,
    /// The latest error after which a batch was [overtaken](Outcome::Overtaken).
    overtaken_error: String,
}

impl<F: LabelEnum + From<Reason>, D: LabelEnum> Reporter<F, D> {
    /// Creates a reporter. `endpoint` is the endpoint's name in log messages, and `part` is the
    /// part of tachometer that is marked as degraded when delivery fails.
    pub fn new(
        engine: &EngineHandle,
        part: Part,
        endpoint: String,
        phrases: &'static LogPhrases,
        metrics: Option<Metrics<F, D>>,
    ) -> Self {
        let LogPhrases { recovered, items_are, .. } = phrases;
        let failure_condition = engine.condition(part, format!("{endpoint} {recovered}"));
        let loss_condition =
            engine.condition(part, format!("{endpoint}: {items_are} no longer dropped"));
        Reporter {
            status: Status::default(),
            metrics,
            endpoint,
            phrases,
            failure_condition,
            loss_condition,
            refusal: None,
            has_accepted: false,
            is_behind: false,
            overtaken_error: String::new(),
        }
    }

    /// Reports the outcome of sending `item_count` items. If the items are dropped, the caller must
    /// also call [`count_dropped`](Self::count_dropped).
    pub fn report(&mut self, outcome: &Outcome, item_count: u64) {
        match outcome {
            Outcome::Delivered => {
                let now = unix_now();
                self.failure_condition.clear();
                self.has_accepted = true;
                self.end_refusal();
                self.status.sent += item_count;
                self.status.last_success = Some(now);
                self.status.last_error = None;
                if let Some(metrics) = &self.metrics {
                    metrics.sent.add(item_count);
                    metrics.last_success.set(now.as_secs_f64());
                }
            }
            Outcome::Failed { reason, message, .. } => self.report_retry(*reason, message),
            Outcome::Overtaken { message, .. } => {
                self.overtaken_error.clone_from(message);
                self.report_retry(Reason::ServerError, message);
            }
            Outcome::Resend { message } => self.count_failure(F::from(Reason::Refused), message),
            Outcome::Dropped { reason, message } => {
                if *reason != Reason::Panic {
                    (self.refusal, self.has_accepted) = (Some(message.clone()), false);
                }
                self.log_rejection(message);
                self.count_failure(F::from(*reason), message);
            }
        }
    }

    fn report_retry(&mut self, reason: Reason, message: &str) {
        let LogPhrases { failing, retrying, .. } = self.phrases;
        let warning = format!("{}{failing}: {message}; {retrying}", self.endpoint);
        let kind = F::VALUES[F::from(reason).index()];
        let description =
            format!("{}{failing}: an attempt failed ({kind}); {retrying}", self.endpoint);
        self.failure_condition.raise_with_log(Level::Warn, description, warning);
        self.count_failure(F::from(reason), message);
    }

    /// Logs that an [overtaken](Outcome::Overtaken) batch is dropped. The caller must also call
    /// [`count_dropped`](Self::count_dropped).
    pub fn report_overtaken(&mut self) {
        let cause = format!("{}; it has accepted a later request", self.overtaken_error);
        self.refusal = Some(cause.clone());
        self.log_rejection(cause);
        self.end_refusal();
    }

    /// Sets whether dropped items wait to be sent again. A refusal stays reported while they do.
    pub fn set_behind(&mut self, is_behind: bool) {
        self.is_behind = is_behind;
        self.end_refusal();
    }

    /// Lets the report of a refusal end after the usual quiet period, if it is made up for.
    fn end_refusal(&mut self) {
        let is_over = self.has_accepted && !self.is_behind;
        if let Some(refusal) = self.refusal.take_if(|_| is_over) {
            self.log_rejection(refusal);
        }
    }

    /// Counts a failure and makes it the last error, without logging it.
    pub fn count_failure(&mut self, reason: F, message: &str) {
        self.status.last_error = Some(message.to_owned());
        if let Some(metrics) = &self.metrics {
            metrics.failures.at(reason).inc();
        }
    }

    /// Counts dropped items, without logging them.
    pub fn count_dropped(&mut self, reason: D, item_count: u64) {
        self.status.dropped += item_count;
        if let Some(metrics) = &self.metrics {
            metrics.dropped.at(reason).add(item_count);
        }
    }

    /// Logs that items are dropped, with a `message` that may quote the endpoint or an error. Health
    /// reports omit it.
    pub fn log_rejection(&self, message: impl Display) {
        let loss = format!("{}: {} dropped", self.endpoint, self.phrases.items_are);
        let description = format!("{loss}: an attempt failed for good; see the log");
        self.report_loss(description, format!("{loss}: {message}"));
    }

    /// Logs that items are dropped because of `cause`. Health reports show it, so it must quote
    /// neither the endpoint nor an error.
    pub fn log_data_loss(&self, cause: impl Display) {
        let message = format!("{}: {} dropped: {cause}", self.endpoint, self.phrases.items_are);
        self.report_loss(message.clone(), message);
    }

    fn report_loss(&self, description: String, message: String) {
        if self.refusal.is_some() {
            self.loss_condition.raise_with_log(Level::Error, description, message);
        } else {
            self.loss_condition.occurred_with_log(Level::Error, description, message);
        }
    }

    /// Sets the number of queued items.
    pub fn set_queue_length(&mut self, item_count: usize) {
        self.status.waiting = item_count;
        if let Some(metrics) = &self.metrics {
            metrics.queue_length.set(item_count as f64);
        }
    }
}
