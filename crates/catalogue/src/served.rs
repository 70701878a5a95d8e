//! The rule that decides whether the clients of a service are served. It is the same for a Raft group, an
//! HTTP route and a canary, and it knows no cause. This module is only for the other tachometer crates.
//!
//! A request *suffers* if it fails, is late or hangs, or if it is cancelled like nearly all others. For each
//! operation by itself, recording rules take the share of such requests on all nodes. A large share pages, and
//! a small one that lasts warns.

use crate::labels::{ALERT_LABELS, PROCESS_LABELS, REPLICA_LABELS};
use crate::thresholds::FAILED_SHARE;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Series, Severity};

pub use crate::raft::clients::{LATE_REQUESTS, groups_and_canaries, portable_late_requests};
pub use crate::raft::counts::{PROMOTED_REPLICAS, raft_group_bundles, unserved_groups};

/// The share of the last 15 s that pages. Clients that wait send little, so an outage can be a small share
/// of a minute that began with full traffic.
pub const OUTAGE_SHARE: f64 = 0.5;
/// The share of the last minute that warns.
const WARNING_SHARE: f64 = 0.01;

/// The cancellations in a window that are too few to be steady.
const FEW_CANCELLED: u32 = 5;
/// The cancellations that one answer explains. A client that hedges cancels a few requests for each.
pub const CANCELLED_PER_ANSWER: u32 = 20;

/// The page needs suffering both in the last 15 s and before them. One interruption is in both windows for
/// as long as it lasted, so one that is shorter than this does not page, whatever its share.
const PAGE_HOLD: Duration = Duration::from_secs(8);
/// With the window of 15 s, this makes a fault that returns within a minute one page.
const PAGE_KEEP_FIRING: Duration = Duration::from_secs(45);
/// One interruption has left both windows by then, unless rare samples have widened them.
const WARNING_HOLD: Duration = Duration::from_secs(90);

/// The series in which a service counts its requests. Each field but `outcome` is PromQL.
///
/// Counters may be selected as `a or b`. Then `b` counts for the operations of a node that lacks `a`.
#[derive(Clone, Debug)]
pub struct RequestSeries {
    /// The names of the labels that say how a request ended.
    pub(crate) outcome: &'static str,
    /// Selects the counters of the requests that have ended, without redirects and the mistakes of clients.
    pub(crate) ended: &'static str,
    /// Selects the counters of those that have failed.
    pub(crate) failed: &'static str,
    pub(crate) late: Late,
    pub(crate) hanging: Hanging,
    pub(crate) cancelled: Option<Cancelled>,
}

/// Selects the counters that tell whether the clients give up on an operation.
#[derive(Clone, Debug)]
pub(crate) struct Cancelled {
    pub requests: &'static str,
    /// Whether they are among the ended requests. If not, they are part of all requests only while they suffer.
    pub are_ended: bool,
    /// The requests that were served or refused as a mistake. A redirect is no answer.
    pub answered: &'static str,
}

/// Where the late requests are counted.
#[derive(Clone, Debug)]
pub(crate) enum Late {
    /// In these counters, because the service knows its latency.
    Counters(&'static str),
    /// In this expression, which returns those of the window.
    Expression(String),
}

/// Where the requests that hang are counted.
#[derive(Clone, Debug)]
pub(crate) enum Hanging {
    /// In these counters, which keep rising during a hang, and are among those of the ended requests.
    Counters(&'static str),
    /// In the gauges that this expression returns. They have no label for the outcome.
    Gauges(String),
}

impl RequestSeries {
    fn increase(&self, counters: &str, window: &str) -> String {
        match counters.split_once(" or ") {
            Some((preferred, fallback)) => format!(
                "(increase({preferred}[{window}]) or ignoring ({}) increase({fallback}[{window}]))",
                self.outcome
            ),
            None => format!("increase({counters}[{window}])"),
        }
    }

    /// Returns the cancellations of `window` with the label `how`, if they suffer.
    fn given_up(&self, nodes: &str, window: &str) -> Option<String> {
        let Cancelled { requests, answered, .. } = self.cancelled.as_ref()?;
        // These are summed first, because the node that serves a hedged request is another one.
        let [requests, answered] = [requests, answered].map(|counters| {
            format!("sum without ({}, {nodes}) ({})", self.outcome, self.increase(counters, window))
        });
        Some(format!(
            r#"label_replace({requests} > {FEW_CANCELLED} + {CANCELLED_PER_ANSWER} * {answered}, "how", "cancelled", "", "")"#
        ))
    }

    /// Returns the requests that have suffered in `window`, with the label `how`. Healthy operations have no
    /// result, so the rules that follow cost nothing for them. `nodes` are the labels to sum over.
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
        // Less than half a request is an error of rounding or extrapolation.
        let ways = ways
            .map(|(how, count)| format!(r#"label_replace({count} > 0.5, "how", "{how}", "", "")"#));
        let mut ways = ways.join(" or ");
        if let Some(given_up) = given_up {
            ways += &format!(" or {given_up}");
        }
        format!("sum without ({}, {nodes}) ({ways})", self.outcome)
    }

    /// Returns the requests that have ended in `window`, or hang.
    pub fn all(&self, nodes: &str, window: &str) -> String {
        self.all_with(self.given_up(nodes, window).as_deref(), nodes, window)
    }

    fn all_with(&self, given_up: Option<&str>, nodes: &str, window: &str) -> String {
        let mut requests = self.increase(self.ended, window);
        if let Hanging::Gauges(gauges) = &self.hanging {
            requests += &format!(" or ({gauges})");
        }
        let mut labels = self.outcome.to_owned();
        if let (Some(given_up), Some(Cancelled { are_ended: false, .. })) =
            (given_up, &self.cancelled)
        {
            requests += &format!(" or {given_up}");
            labels += ", how";
        }
        format!("sum without ({labels}, {nodes}) ({requests})")
    }
}

/// Returns the share of `all` requests that are `suffering`. A slow redirect is late without having ended, and
/// a request can be both late and cancelled, so the quotient can exceed 1.
pub fn share(suffering: &str, all: &str) -> String {
    format!("clamp_max(sum without (how) ({suffering}) / {all}, 1)")
}

/// A service whose requests are judged.
pub(crate) struct Service {
    /// The beginning of the names of its recording rules, such as `raft:requests`. It ends with `requests`.
    pub recorded_as: &'static str,
    pub requests: RequestSeries,
    /// The name and the summary of the critical alert.
    pub page: (&'static str, &'static str),
    /// The name and the summary of the warning.
    pub warning: (&'static str, &'static str),
    pub component: &'static str,
    /// Built with [`description`].
    pub description: &'static str,
    pub action: &'static str,
}

/// Builds the template of a sentence such as "35% of the recent writes were failing or late." The arguments
/// are [`Service::recorded_as`], and a template for the requests of the alert's operation.
///
/// How they suffer is not a label of the alert, because a change of label would begin a new alert.
macro_rules! description {
    ($recorded_as:literal, $requests:literal) => {
        concat!(
            "{{ $value | humanizePercentage }} of the recent ",
            $requests,
            r#" were {{ $of := "" }}{{ range $name, $text := $labels }}{{ if ne $name "__name__" }}"#,
            r#"{{ $of = printf "%s%s=%q," $of $name $text }}{{ end }}{{ end }}"#,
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

/// Returns how the recorded series of a service begin, if the rule named `rule` counts all of its requests.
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
        // The cancellations have a rule of their own, because each list of nodes can be long.
        let cancelled = format!("{}_cancelled:increase15s", service.recorded_as);
        let (series, given_up) = match service.requests.given_up(&nodes, "15s") {
            Some(expression) => (self.step(&cancelled, expression), Some(cancelled.as_str())),
            None => (self, None),
        };
        series
            .step(&all, service.requests.all_with(given_up, &nodes, "15s"))
            .step(&suffering, service.requests.suffering_with(given_up, &nodes, "15s"))
            .step(&lately, share(&suffering, &all))
            .step(&minute, share(&over_minute(&suffering), &over_minute(&all)))
            .alert(page)
            .alert(alert(service.warning, is_small).hold(WARNING_HOLD))
    }
}

/// Returns the labels that tell the replicas of one group apart, unless the roster knows better.
pub(crate) fn node_labels() -> String {
    [&PROCESS_LABELS[..], &REPLICA_LABELS, &["node"]].concat().join(", ")
}
