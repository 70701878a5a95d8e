//! Judges the pages by the clients' own log, with the [`oracle`]. README.md states the rule.

use super::{Check, Score, require, unless};
use crate::clients::Request;
use crate::generated::NEIGHBOUR;
use crate::operator::Alert;
use crate::plan::Kind;
use crate::record::{Record, Span, overlap};
use std::time::Duration;
use test_support::oracle::{self, GRACE, MEMORY};

const MINUTE: f64 = 60.0;
/// No fault is prolonged beyond this: the oracle's two minutes, after the latest onset or start of a fleet.
const LONGEST_FAULT: f64 = 135.0;
/// A lost quorum has at least as long to page as requests that all suffer.
const QUORUM_PAGE_DEADLINE: f64 = 45.0;

/// What the oracle is told about one cluster.
struct Service {
    /// The requests that the monitoring can know of: a log for the clients, and one for the canary.
    visible: [Vec<oracle::Request>; 2],
    /// All requests that have suffered.
    suffered: Vec<oracle::Request>,
    no_quorum: Vec<Span>,
    watched: Duration,
}

impl Service {
    fn new(record: &Record, clients: &[Request], canary: &[Request]) -> Self {
        let (mut visible, mut suffered) = ([Vec::new(), Vec::new()], Vec::new());
        for (writes, log) in [clients, canary].into_iter().zip(&mut visible) {
            for write in writes {
                let request = oracle::Request {
                    sent: Duration::from_secs_f64(write.start()),
                    ended: Duration::from_secs_f64(write.end()),
                    has_suffered: write.is_bad(record.expected_latency),
                };
                if write.has_reached_handler() || !canary.is_empty() {
                    log.push(request);
                }
                if request.has_suffered {
                    suffered.push(request);
                }
            }
            log.sort_by_key(|request| request.sent);
        }
        let watched = Duration::from_secs_f64(record.watched);
        Self { visible, suffered, no_quorum: Vec::new(), watched }
    }

    /// The cluster that has the faults.
    fn drilled(record: &Record) -> Self {
        let mut no_quorum = record.quorum_gaps.clone();
        no_quorum.extend(record.quorum_lost.map(|at| (at, record.ended.unwrap_or(f64::INFINITY))));
        Self { no_quorum, ..Self::new(record, &record.requests, &record.canary) }
    }

    /// Returns the spans until `now` in each of which a page must be firing at some time.
    fn must_page(&self, now: f64) -> Vec<Span> {
        let watched = self.watched..Duration::from_secs_f64(now);
        let spans = self.visible.iter().flat_map(|log| oracle::must_page(log, watched.clone()));
        spans.map(|span| (span.start.as_secs_f64(), span.end.as_secs_f64())).collect()
    }

    fn may_page(&self, at: f64) -> bool {
        let remembered = (at - MEMORY.as_secs_f64(), at);
        self.no_quorum.iter().any(|gap| overlap(*gap, remembered))
            || oracle::may_page(&self.suffered, Duration::from_secs_f64(at))
    }
}

/// Whether the faults must go on, because the clients suffer enough for a page but not yet for long enough.
/// This does not depend on what the monitoring has said.
pub fn is_outage_unfinished(record: &Record, now: f64) -> bool {
    let service = Service::drilled(record);
    let since = Duration::from_secs_f64(record.began.max(now - MINUTE));
    let suffers = |log: &Vec<oracle::Request>| {
        let recent = &log[log.partition_point(|request| request.sent < since)..];
        5 * recent.iter().filter(|request| request.has_suffered).count() > recent.len()
    };
    now - record.began < LONGEST_FAULT
        && service.visible.iter().any(suffers)
        && service.must_page(now + GRACE.as_secs_f64()).is_empty()
}

/// Returns each page, from its notification until that of its end, without the times at which the dashboard
/// has no critical alert any more. A webhook hears of the end late, and nothing of a relapse before that.
fn pages(record: &Record) -> Vec<(Span, &Alert)> {
    let mut pages = Vec::new();
    for (index, (sent, alert)) in record.notifications.iter().enumerate() {
        if !alert.is_firing() || !alert.is_critical() {
            continue;
        }
        let mut later = record.notifications[index..].iter();
        let end = later.find(|(_, other)| other.labels == alert.labels && !other.is_firing());
        let end = end.map_or(f64::INFINITY, |(at, _)| *at);
        let (mut since, mut was_shown) = (Some(*sent), false);
        for sample in record.fleet().filter(|sample| (*sent..end).contains(&sample.at)) {
            if sample.view.alerts().any(Alert::is_critical) {
                was_shown = true;
                since.get_or_insert(sample.at);
            } else if was_shown && let Some(start) = since.take() {
                pages.push(((start, sample.at), alert));
            }
        }
        pages.extend(since.map(|start| ((start, end), alert)));
    }
    pages
}

impl Score {
    /// Judges each cluster by its own clients and its own pages.
    pub(super) fn judge_paging(&mut self, record: &Record, now: f64) {
        let is_neighbour = |value: &String| value == NEIGHBOUR;
        let (others, own): (Vec<_>, Vec<_>) = pages(record)
            .into_iter()
            .partition(|(_, alert)| alert.labels.values().any(is_neighbour));
        let service = Service::drilled(record);
        self.judge_service(record, &service, &own, now);
        if !record.neighbour.is_empty() {
            self.judge_service(record, &Service::new(record, &record.neighbour, &[]), &others, now);
        }
        if let Some(lost) = record.quorum_lost {
            let due = lost.max(record.watched) + QUORUM_PAGE_DEADLINE;
            let span = (lost, due.max(record.ended.unwrap_or(now)));
            let has_paged = own.iter().any(|(firing, _)| overlap(*firing, span));
            self.add(Check::Pages, require(has_paged, "no page"));
        }
        if record.faults().next().is_none() {
            self.judge_routine(record, &service);
        }
    }

    fn judge_service(
        &mut self,
        record: &Record,
        service: &Service,
        pages: &[(Span, &Alert)],
        now: f64,
    ) {
        let firing = |span: Span| {
            pages.iter().filter(move |page| overlap(page.0, span)).map(|page| page.1.name())
        };
        let time = |at: f64| format!("{:+.0} s", at - record.began);
        for (start, end) in service.must_page(now) {
            let due = end + record.pace.extra_watch;
            let has_paged = firing((start, due)).next().is_some();
            if has_paged || due <= now {
                let evidence = format!("no page from {} to {}", time(start), time(due));
                self.add(Check::Unserved, require(has_paged, &evidence));
            }
        }

        // No other run loses data, and none violates safety.
        let is_exempt = |name: &str| record.kind == Some(Kind::Wipe) && name == "RaftLogsLost";
        let seconds = (record.began.ceil() as u32..=now as u32).map(f64::from);
        for at in pages.iter().map(|((start, _), _)| *start).chain(seconds) {
            if at <= now && !service.may_page(at) {
                let names = firing((at, at)).filter(|name| !is_exempt(name));
                self.add(
                    Check::Served,
                    unless(names.map(|name| format!("{name} at {}", time(at)))),
                );
            }
        }
    }

    /// Unlike `Served`, this also reads the nodes' own dashboards.
    fn judge_routine(&mut self, record: &Record, service: &Service) {
        let mut alerts =
            Vec::from_iter(record.notifications.iter().map(|(at, alert)| (*at, alert)));
        for sample in &record.samples {
            if record.unaware.is_some() && sample.node == record.unaware {
                continue;
            }
            alerts.extend(sample.view.alerts().map(|alert| (sample.at, alert)));
        }
        alerts
            .retain(|(at, alert)| *at >= record.began && alert.is_firing() && alert.is_critical());
        if !record.hands_over {
            alerts.retain(|(at, _)| !service.may_page(*at));
        }
        self.add(Check::Quiet, unless(alerts.iter().map(|(_, alert)| alert.name())));
    }

    /// Keeps the first failure of a check.
    fn add(&mut self, check: Check, verdict: Result<(), String>) {
        if self.verdicts.get(&check).is_none_or(Result::is_ok) {
            self.verdicts.insert(check, verdict);
        }
    }
}
