//! Judges the pages by the clients' own log. README.md states the rule.

use super::{BLIP, Check, OUTAGE, Score, require};
use crate::clients::Request;
use crate::generated::NEIGHBOUR;
use crate::operator::Alert;
use crate::plan::Kind;
use crate::record::{Record, Sample, Span, bad_periods};
use serde::{Deserialize, Serialize};

const MINUTE: f64 = 60.0;
/// How long after a bad minute its page may come.
const GRACE: f64 = 30.0;
/// A minute with fewer requests needs no page.
const MIN_REQUESTS: usize = 30;
/// The time between the minutes that are judged.
const STEP: f64 = 0.25;

/// A case in which the rule contradicts itself or another check, or says nothing. Reports count them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Remark {
    /// A single election or a rolling restart cost over a tenth of a minute's requests.
    CostlyElection,
    /// A page was firing after a good minute, for no longer than [`GRACE`].
    LingeringPage,
    /// The run ended before the page for a bad minute was due, and none had come.
    EndedEarly,
    /// A bad minute needed a page that `Warns` or `Quiet` would forbid.
    Overruled,
    /// Some minutes allowed a page, and none needed one.
    Undecided,
}

#[derive(Clone, Copy, PartialEq)]
enum Need {
    Page,
    Silence,
    Either,
}

struct Minute {
    end: f64,
    sent: usize,
    bad: usize,
    /// Whether over a tenth of its requests were bad.
    is_bad: bool,
    need: Need,
}

fn overlap(a: Span, b: Span) -> bool {
    a.0 <= b.1 && b.0 <= a.1
}

/// Returns the time for which clients suffered from each change of the node that serves them.
fn elections(sorted: &[Request], latency: f64) -> Vec<Span> {
    let periods = bad_periods(sorted, latency, (0.0, f64::INFINITY));
    let good = Vec::from_iter(sorted.iter().filter(|request| !request.is_bad(latency)));
    let changes = good.windows(2).filter(|pair| pair[0].node() != pair[1].node());
    let cost = |gap: Span| {
        let periods = periods.iter().copied().filter(|period| overlap(*period, gap));
        periods.reduce(|first, last| (first.0, last.1)).unwrap_or((gap.1, gap.1))
    };
    changes.map(|pair| cost((pair[0].start(), pair[1].start()))).collect()
}

/// Returns the minutes that end before `now`. A request belongs to those in which it was sent.
fn minutes(record: &Record, log: &[Request], no_quorum: &[Span], now: f64) -> Vec<Minute> {
    let mut log = log.to_vec();
    log.sort_by(|a, b| a.start().total_cmp(&b.start()));
    let elections = elections(&log, record.expected_latency);
    log.retain(|request| request.start() >= record.watched);
    let bad_log = Vec::from_iter(log.iter().copied().filter(|r| r.is_bad(record.expected_latency)));
    let count = |log: &[Request], (from, to): Span| {
        log.partition_point(|r| r.start() <= to) - log.partition_point(|r| r.start() < from)
    };
    let minute = |end: f64| {
        let span = (end - MINUTE, end);
        let (sent, bad) = (count(&log, span), count(&bad_log, span));
        let elections = Vec::from_iter(elections.iter().filter(|it| overlap(**it, span)));
        let (excused, is_short) = match elections[..] {
            _ if record.kind == Some(Kind::RollingRestart) => (bad, true),
            [&(from, to)] if to - from < OUTAGE => {
                (count(&bad_log, (from.max(span.0), to.min(end))), to - from < BLIP)
            }
            _ => (0, true),
        };
        let has_quorum = !no_quorum.iter().any(|gap| overlap(*gap, span));
        // The part of a minute before the log begins counts as served, at the same rate.
        let logged = (end - log.first().map_or(0.0, |first| first.start())).clamp(STEP, MINUTE);
        let is_bad = sent >= MIN_REQUESTS && 10 * bad > (sent as f64 * MINUTE / logged) as usize;
        let need = if has_quorum && 100 * (bad - excused) < sent.max(1) {
            // While it lasts, a long election looks like the beginning of an outage.
            if is_short || 100 * bad < sent { Need::Silence } else { Need::Either }
        } else if is_bad {
            Need::Page
        } else {
            Need::Either
        };
        Minute { end, sent, bad, is_bad, need }
    };
    (0..=(now / STEP) as u32).map(|step| minute(STEP * f64::from(step))).collect()
}

/// Returns each page, from its notification until that of its end, or until the dashboard has no critical
/// alert. A webhook hears of the end only with the warnings of the same fault.
fn pages(record: &Record) -> impl Iterator<Item = (Span, &Alert)> {
    let all = record.notifications.iter().enumerate();
    all.filter(|(_, (_, it))| it.is_firing() && it.is_critical()).map(|(index, (at, alert))| {
        let mut later = record.notifications[index..].iter();
        let end = later.find(|(_, other)| other.labels == alert.labels && !other.is_firing());
        let has_page = |sample: &&Sample| sample.view.alerts().any(Alert::is_critical);
        let shown = record.fleet().skip_while(|it| it.at < *at || !has_page(it));
        let hidden = shown.filter(|it| !has_page(it)).map(|it| it.at).next();
        (
            (*at, end.map(|(at, _)| *at).into_iter().chain(hidden).fold(f64::INFINITY, f64::min)),
            alert,
        )
    })
}

impl Score {
    /// Judges each cluster by its own clients and its own pages.
    pub(super) fn judge_paging(&mut self, record: &Record, now: f64) {
        let is_neighbour = |value: &String| value == NEIGHBOUR;
        let (others, own): (Vec<_>, Vec<_>) =
            pages(record).partition(|(_, alert)| alert.labels.values().any(is_neighbour));
        let mut no_quorum = record.quorum_gaps.clone();
        no_quorum.extend(record.quorum_lost.map(|at| (at, record.ended.unwrap_or(now))));
        let own_minutes = minutes(record, &record.requests, &no_quorum, now);
        self.judge_minutes(record, &own_minutes, &own, now);
        self.judge_minutes(record, &minutes(record, &record.neighbour, &[], now), &others, now);

        let has = |need| own_minutes.iter().any(|minute| minute.need == need);
        // Short pauses can hit many requests without an unbroken period of suffering, which `Warns` needs.
        if has(Need::Page) || record.kind == Some(Kind::ShortPauses) && has(Need::Either) {
            for check in [Check::Warns, Check::Quiet] {
                self.remarks.extend(self.verdicts.remove(&check).map(|_| Remark::Overruled));
            }
        } else if has(Need::Either) && !self.verdicts.contains_key(&Check::Pages) {
            self.remarks.insert(Remark::Undecided);
        }
    }

    fn judge_minutes(
        &mut self,
        record: &Record,
        minutes: &[Minute],
        pages: &[(Span, &Alert)],
        now: f64,
    ) {
        let grace = GRACE + record.pace.extra_watch;
        let firing = |span: Span| {
            pages.iter().filter(move |page| overlap(page.0, span)).map(|page| page.1.name())
        };
        // No other run loses data, and none violates safety.
        let is_exempt = |name: &str| record.kind == Some(Kind::Wipe) && name == "RaftLogsLost";
        let mut allowed_until = f64::NEG_INFINITY;
        for &Minute { end, sent, bad, is_bad, need } in minutes {
            let evidence = || format!("{bad} of {sent} bad at {:+.0} s", end - record.began);
            if need != Need::Page && is_bad {
                self.remarks.insert(Remark::CostlyElection);
            }
            if need == Need::Silence {
                match firing((end - STEP, end)).find(|name| !is_exempt(name)) {
                    None => self.add(Check::Served, Ok(())),
                    Some(_) if end <= allowed_until => self.remarks.extend([Remark::LingeringPage]),
                    Some(name) => self.add(Check::Served, Err(format!("{name}: {}", evidence()))),
                }
                continue;
            }
            allowed_until = end + grace;
            if need == Need::Page {
                let has_paged = firing((end - MINUTE, end + grace)).next().is_some();
                if has_paged || end + grace <= now {
                    self.add(Check::Unserved, require(has_paged, &evidence()));
                } else {
                    self.remarks.insert(Remark::EndedEarly);
                }
            }
        }
    }

    /// Keeps the first failure of a check.
    fn add(&mut self, check: Check, verdict: Result<(), String>) {
        if self.verdicts.get(&check).is_none_or(Result::is_ok) {
            self.verdicts.insert(check, verdict);
        }
    }
}
