//! The rule that decides whether the clients of a service are served. It is the same for a Raft
//! group, an HTTP route and a canary, and it knows no cause. This module is only for the other
//! tachometer crates.
//!
//! A request *suffers* if it fails, is late or hangs. A cancelled request suffers too if nearly all
//! requests are cancelled. For each operation, recording rules take the share of such requests over
//! all nodes. A large share pages, and a small one that lasts warns.

use crate::labels::{ALERT_LABELS, PROCESS_LABELS, REPLICA_LABELS};
use crate::thresholds::FAILED_SHARE;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Series, Severity};

pub use crate::raft::clients::{
    CLIENT_ALERTS, LATE_REQUESTS, groups_and_canaries, portable_late_rules,
};
pub use crate::raft::counts::{
    PROMOTED_REPLICAS, raft_group_bundles, requests_elsewhere, unserved_groups,
};

/// A service pages if over this share of the requests of the last 15 s suffer. The one-minute share
/// can miss an outage: waiting clients send little, so most of the minute's requests may be the
/// good ones from before it.
pub const OUTAGE_SHARE: f64 = 0.5;
/// A service warns if over this share of the requests of the last minute suffer.
pub(crate) const WARNING_SHARE: f64 = 0.01;

/// Up to this many cancellations in a window never count as suffering.
const FEW_CANCELLED: u32 = 5;
/// This many further cancellations are tolerated for each answered request. A client that hedges
/// sends several copies of a request, and cancels the others when one is answered.
pub const CANCELLED_PER_ANSWER: u32 = 20;

/// How long the page's condition must hold. The condition needs suffering both in the last 15 s and
/// before them. A single interruption satisfies both only for as long as it lasted, so one that is
/// shorter than this hold does not page, whatever its share.
const PAGE_HOLD: Duration = Duration::from_secs(8);
/// How long the page outlasts its condition. Together with the window of 15 s, this keeps a fault
/// that returns within a minute from paging twice.
const PAGE_KEEP_FIRING: Duration = Duration::from_secs(45);
/// How long the warning's condition must hold. A single interruption has left the windows of 15 s
/// and one minute by then, unless rare samples have widened them.
const WARNING_HOLD: Duration = Duration::from_secs(90);

/// The series in which a service counts its requests. Each field but `outcome` is PromQL.
///
/// A selector of counters may have the form `a or b or c`. Each part is then used for the operations
/// of a node that lacks the parts before it.
#[derive(Clone, Debug)]
pub struct RequestSeries {
    /// The names of the labels that say how a request ended.
    pub(crate) outcome: &'static str,
    /// Selects the counters of the requests that have ended, without redirects and the mistakes of
    /// clients.
    pub(crate) ended: &'static str,
    /// A fallback expression for the number of requests in the last 15 s. It is used for each
    /// operation of a node that lacks the counters in `ended`.
    pub(crate) stand_in: Option<&'static str>,
    /// The name of the counters of the streams that were `opened` and `closed`. An open stream has
    /// been answered, but is not yet in `ended`.
    pub(crate) streams: Option<&'static str>,
    /// Selects the counters of the requests that have failed.
    pub(crate) failed: &'static str,
    pub(crate) late: Late,
    pub(crate) hanging: Hanging,
    pub(crate) cancelled: Option<Cancelled>,
}

/// Selects the counters that tell whether the clients give up on an operation.
#[derive(Clone, Debug)]
pub(crate) struct Cancelled {
    pub requests: &'static str,
    /// Whether [`RequestSeries::ended`] includes the cancelled requests. If not, they are added to
    /// the total of all requests only while they count as suffering.
    pub are_ended: bool,
    /// Selects the counters of the answered requests: those that were served, or refused as a
    /// client's mistake. A redirect is not an answer.
    pub answered: &'static str,
}

/// Where the late requests are counted.
#[derive(Clone, Debug)]
pub(crate) enum Late {
    /// The counters of the late requests, for a service that knows its expected latency.
    Counters(&'static str),
    /// An expression that returns the number of late requests in the window.
    Expression(String),
}

/// Where the requests that hang are counted.
#[derive(Clone, Debug)]
pub(crate) enum Hanging {
    /// Counters that keep rising during a hang. [`RequestSeries::ended`] includes them.
    Counters(&'static str),
    /// An expression for gauges of the requests that hang now. The gauges have no label for the
    /// outcome.
    Gauges(String),
}

impl RequestSeries {
    fn increase(&self, counters: &str, window: &str) -> String {
        let increases = counters.split(" or ").map(|one| format!("increase({one}[{window}])"));
        match &Vec::from_iter(increases)[..] {
            [only] => only.clone(),
            several => format!("({})", several.join(&format!(" or ignoring ({}) ", self.outcome))),
        }
    }

    /// Like [`increase`](Self::increase), and adds the growth of the open streams in `window`. Without
    /// those, a few errors among thousands of new streams would look like an outage.
    fn increase_with_streams(&self, counters: &str, window: &str) -> String {
        let ended = self.increase(counters, window);
        let Some(streams) = self.streams else { return ended };
        let [opened, closed] = ["opened", "closed"]
            .map(|event| format!(r#"increase({streams}{{event="{event}"}}[{window}])"#));
        format!(
            r#"{ended} or label_replace({opened} - ignoring (event) {closed} > 0, "result", "open", "", "")"#
        )
    }

    /// Returns PromQL for the cancellations in `window`, with the label `how`, if there are so many
    /// that they count as suffering.
    fn given_up(&self, nodes: &str, window: &str) -> Option<String> {
        let Cancelled { requests, answered, .. } = self.cancelled.as_ref()?;
        // Sum over the nodes before comparing, because a hedged request is cancelled on one node
        // and answered by another.
        let counts =
            [self.increase(requests, window), self.increase_with_streams(answered, window)];
        let [requests, answered] =
            counts.map(|count| format!("sum without ({}, {nodes}) ({count})", self.outcome));
        Some(format!(
            r#"label_replace({requests} > {FEW_CANCELLED} + {CANCELLED_PER_ANSWER} * {answered}, "how", "cancelled", "", "")"#
        ))
    }

    /// Returns PromQL for the number of requests in `window` that failed, were late, hang, or were
    /// cancelled in bulk. The label `how` says which. Healthy operations have no result, so the
    /// rules that read this one cost nothing for them. `nodes` lists the labels to sum over.
    pub fn suffering(&self, nodes: &str, window: &str) -> String {
        self.suffering_with(self.given_up(nodes, window).as_deref(), nodes, window)
    }

    fn suffering_with(&self, given_up: Option<&str>, nodes: &str, window: &str) -> String {
        let increase = |counters: &str| self.increase(counters, window);
        let late = match &self.late {
            Late::Counters(counters) => increase(counters),
            Late::Expression(late) => late.clone(),
        };
        let hanging = match &self.hanging {
            Hanging::Counters(counters) => increase(counters),
            Hanging::Gauges(gauges) => format!("({gauges})"),
        };
        let ways = [("failing", increase(self.failed)), ("late", late), ("hanging", hanging)];
        // Ignore counts below half a request, which come from rounding or extrapolation.
        let ways = ways
            .map(|(how, count)| format!(r#"label_replace({count} > 0.5, "how", "{how}", "", "")"#));
        let mut ways = ways.join(" or ");
        if let Some(given_up) = given_up {
            ways += &format!(" or {given_up}");
        }
        format!("sum without ({}, {nodes}) ({ways})", self.outcome)
    }

    /// Returns PromQL for the number of requests that ended in `window`, began to stream or still
    /// hang, summed over the labels in `nodes`. It includes those that are counted `elsewhere`.
    pub fn all(&self, elsewhere: Option<String>, nodes: &str, window: &str) -> String {
        let hanging = match &self.hanging {
            Hanging::Counters(_) => None,
            Hanging::Gauges(gauges) => Some(format!("({gauges})")),
        };
        let others = hanging.into_iter().chain(self.not_ended(self.given_up(nodes, window)));
        self.all_with(others.chain(elsewhere), nodes, window)
    }

    /// Returns `given_up`, unless those requests are among the ended ones.
    fn not_ended(&self, given_up: Option<String>) -> Option<String> {
        given_up.filter(|_| self.cancelled.as_ref().is_some_and(|it| !it.are_ended))
    }

    /// Returns PromQL for the sum of the requests that ended or began to stream, and the `others`.
    fn all_with(&self, others: impl Iterator<Item = String>, nodes: &str, window: &str) -> String {
        let mut requests = self.increase_with_streams(self.ended, window);
        if let Some(stand_in) = self.stand_in {
            requests += &format!(" or ignoring ({}) {stand_in}", self.outcome);
        }
        for other in others {
            requests += &format!(" or {other}");
        }
        format!("sum without ({}, how, {nodes}) ({requests})", self.outcome)
    }
}

/// Returns PromQL for the share of `all` requests that are `suffering`, capped at 1. The quotient
/// can be larger: a slow redirect is late but not among the ended requests, and one request can be
/// both late and cancelled.
pub fn share(suffering: &str, all: &str) -> String {
    format!("clamp_max(sum without (how) ({suffering}) / {all}, 1)")
}

/// The request series of a service, and the texts of its alerts for clients that are not served.
pub(crate) struct Service {
    /// The beginning of the names of its recording rules, such as `raft:requests`. It ends with
    /// `requests`.
    pub recorded_as: &'static str,
    pub requests: RequestSeries,
    /// The name of a recorded series with the number of further requests in the last 15 s that may
    /// be the service's, although they are counted under other labels.
    pub elsewhere: Option<&'static str>,
    /// The name and the summary of the critical alert.
    pub page: (&'static str, &'static str),
    /// The name and the summary of the warning.
    pub warning: (&'static str, &'static str),
    pub component: &'static str,
    /// The template of both alerts' description, built with the macro [`description`].
    pub description: &'static str,
    pub action: &'static str,
}

/// Builds the template of a sentence such as "35% of the recent writes were failing or late." The
/// arguments are [`Service::recorded_as`], and a template for the requests of the alert's
/// operation. That template can use `$of`, which has the matchers for the alert's labels.
///
/// The way in which the requests suffer is not a label of the alert, because a change of label
/// would begin a new alert.
macro_rules! description {
    ($recorded_as:literal, $requests:expr) => {
        concat!(
            r#"{{ $of := "" }}{{ range $name, $text := $labels }}{{ if ne $name "__name__" }}"#,
            r#"{{ $of = printf "%s%s=%q," $of $name $text }}{{ end }}{{ end }}"#,
            "{{ $value | humanizePercentage }} of the recent ",
            $requests,
            " were ",
            r#"{{ range $nth, $way := printf "sort_desc(sum by (how) (sum_over_time("#,
            $recorded_as,
            r#"_suffering:increase15s{%s}[1m])))" $of | query }}"#,
            r#"{{ if $nth }} or {{ end }}{{ $way | label "how" }}{{ else }}not served{{ end }}."#,
        )
    };
}
pub(crate) use description;

/// Lets a declaration in `bundle!` say `judges(service)`.
pub(crate) trait Judges {
    /// Adds the recording rules, the page and the warning of `service`.
    fn judges(self, service: Service) -> Self;
}

/// Ends the name of the recording rule that counts all requests of a service.
const ALL_REQUESTS: &str = "requests:increase15s";

/// If `rule` is the name of the rule that counts all requests of a service, returns that service's
/// [`Service::recorded_as`].
pub fn counted_by(rule: &str) -> Option<&str> {
    let (service, _) = rule.rsplit_once(':')?;
    rule.ends_with(ALL_REQUESTS).then_some(service)
}

impl Judges for Series {
    fn judges(self, service: Service) -> Series {
        let all = format!("{}:increase15s", service.recorded_as);
        debug_assert_eq!(counted_by(&all), Some(service.recorded_as));
        let suffering = format!("{}_suffering:increase15s", service.recorded_as);
        let lately = format!("{}_suffering:ratio15s", service.recorded_as);
        let minute = format!("{}_suffering:ratio1m", service.recorded_as);
        let over_minute = |counts: &str| format!("sum_over_time({counts}[1m])");

        let is_large = format!(
            "(max_over_time({lately}[15s]) > {OUTAGE_SHARE} or {minute} > {FAILED_SHARE}) \
             and {lately} and last_over_time({lately}[2m] offset 15s)"
        );
        let is_small = format!(
            "{minute} > {WARNING_SHARE} unless ignoring ({ALERT_LABELS}) \
             ALERTS{{alertname=\"{}\", alertstate=\"firing\"}}",
            service.page.0
        );
        let alert = |(name, summary), condition| {
            Alert::when(name, condition)
                .component(service.component)
                .summary(summary)
                .description(service.description)
                .action(service.action)
        };
        let page = alert(service.page, is_large)
            .hold(PAGE_HOLD)
            .keep_firing(PAGE_KEEP_FIRING)
            .severity(Severity::Critical);

        let nodes = node_labels();
        // Record the cancellations in a rule of their own. Their expression has two lists of node
        // labels, which can be long, and a rule has a size limit.
        let cancelled = format!("{}_cancelled:increase15s", service.recorded_as);
        let (series, given_up) = match service.requests.given_up(&nodes, "15s") {
            Some(expression) => (self.step(&cancelled, expression), Some(cancelled.as_str())),
            None => (self, None),
        };
        let requests = &service.requests;
        let hanging = matches!(requests.hanging, Hanging::Gauges(_))
            .then(|| format!(r#"{suffering}{{how="hanging"}}"#));
        let elsewhere = service.elsewhere.map(str::to_owned);
        let others = [hanging, requests.not_ended(given_up.map(str::to_owned)), elsewhere]
            .into_iter()
            .flatten();
        series
            .step(&suffering, requests.suffering_with(given_up, &nodes, "15s"))
            .step(&all, requests.all_with(others, &nodes, "15s"))
            .step(&lately, share(&suffering, &all))
            .step(&minute, share(&over_minute(&suffering), &over_minute(&all)))
            .alert(page)
            .alert(alert(service.warning, is_small).hold(WARNING_HOLD))
    }
}

/// Returns the default list of the labels that tell the replicas of one group apart. The list in a
/// rule is adjusted later if the operator or the diagnosis finds that other labels do so.
pub(crate) fn node_labels() -> String {
    [&PROCESS_LABELS[..], &REPLICA_LABELS, &["node"]].concat().join(", ")
}
