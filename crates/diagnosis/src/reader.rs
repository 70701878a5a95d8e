//! Runs the queries for the [evidence](crate::evidence), at a cost that follows the number of
//! groups with alerts.
//!
//! The queries about replicas select only the series of those groups. Like rules, all queries stay
//! bound to their series from one evaluation to the next.

use crate::evidence::Evidence;
use crate::examples::{self, AlertClass};
use crate::interval::Interval;
use crate::roster::roles::{ROLE_SERIES, Roles};
use crate::roster::{RELAYS, Relays, Roster, absent};
use crate::{Samples, unchecked};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_catalogue::labels::check_label_role;
use tachometer_catalogue::thresholds::{EXPECTED_LATENCY_SERIES, Latencies};
use tachometer_query::bound::{
    Bind, BindingSlot, Inputs, Laziness, Outcome, Reading, Selection, SeriesKey, any_of,
};
use tachometer_query::{Answer, Labels, Matcher, Query, QueryError, Source, forward_source};

/// How often the roster of expected nodes is reread while no alert needs a diagnosis.
pub(crate) const REVIEW_MS: u64 = 10_000;

/// The queries keep selecting a group's series for this many milliseconds after its last alert.
/// Otherwise an alert that comes and goes would make them look up their series again each time.
const LINGER_MS: u64 = 300_000;

/// How long the scrape interval, and a server's memory of absent replicas, are taken to be
/// unchanged.
const RECHECK_MS: u64 = 60_000;

pub(crate) const IDENTITIES: &str = "raft_node_info == 1";
const RUNNING: &str = "raft_node_info == 1 unless ignoring (node, exported_node) raft_running == 0";

/// Returns the queries that a diagnosis runs on a process's own history.
pub fn evidence_queries() -> Result<Vec<Query>, QueryError> {
    let mut queries = vec![Query::parse(IDENTITIES)?];
    let run = &mut |text: &str| {
        queries.push(Query::parse(text)?);
        Ok(Vec::new())
    };
    let mut evidence = Evidence::new(Arc::default(), Relays::default(), Latencies::DEFAULT);
    evidence.read_targets(&[], run)?;
    evidence.read_processes(run)?;
    evidence.read_replicas(run)?;
    Ok(queries)
}

/// Runs a query without remembering which series it matched. That suits a query that is rarely run.
pub(crate) fn run_once(reading: &Reading<'_>, text: &str) -> Result<Samples, QueryError> {
    let query = Interval::default().parse(text)?;
    Ok(finite_floats(query.instant(reading.source, reading.now_ms, reading.settings)?.into()))
}

/// What the diagnosis keeps between evaluations.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    last_read_ms: i64,
    pub roster: Arc<Roster>,
    /// The roles of labels that the operator has configured.
    pub given: Roles,
    /// The identities of the replicas that should be there, and are not.
    absent: Vec<Labels>,
    /// When the `absent` replicas were last searched for.
    absent_ms: Option<i64>,
    /// The request latency that the alert rules expect, in seconds. The rules also record it as a
    /// series, but a remote source does not have that series.
    pub expected_latency: Option<f64>,
    /// Whether the history has no room for some series that the diagnosis reads.
    pub lacks_series: bool,
    /// When the scrape interval was measured.
    interval_ms: Option<i64>,
    /// When `roster` was computed.
    roster_ms: Option<i64>,
    /// Identifies the series from which `roster` was computed.
    identities: SeriesKey,
    /// The groups that had alerts recently, and when each last had one. A group is given by its
    /// value of the [label that tells groups apart](Roster::dividing_label).
    alerting: HashMap<String, i64>,
    /// The queries about processes, and about the identities of all replicas.
    of_all: Queries,
    /// The queries about the groups that have alerts.
    of_alerting: Queries,
    /// The queries that find out which checks lack the series that they need.
    of_review: Queries,
    /// The roles and the expected latency for which the queries in `of_review` were written.
    reviewed_for: (Roles, f64),
}

impl Reader {
    /// Creates a reader that knows which labels separate clusters and which separate nodes. It
    /// reads these roles from the source. Those in `given`, such as `("region", "node")`, take
    /// precedence.
    pub fn with_recorded_roles(
        reading: &Reading<'_>,
        given: &[(String, String)],
    ) -> Result<Reader, QueryError> {
        let recorded = run_once(reading, ROLE_SERIES)?;
        let recorded =
            recorded.iter().filter_map(|(labels, _)| labels.get("label").zip(labels.get("role")));
        let recorded = recorded.filter(|(name, role)| check_label_role(name, role).is_ok());
        let given = given.iter().map(|(name, role)| (&**name, &**role));
        Ok(Reader { given: Roles::default().with(recorded.chain(given)), ..Reader::default() })
    }

    pub fn configure(&mut self, given: Roles) {
        if given != self.given {
            *self = Reader { given, ..Reader::default() };
        }
    }

    /// Whether the roster is empty although the source now has nodes. This is always false for a
    /// remote server, to spare it the query.
    pub fn sees_first_nodes(&mut self, reading: &mut Reading<'_>) -> bool {
        self.roster.identities.is_empty()
            && !reading.source.evaluates()
            && self.of_all.run(reading, IDENTITIES).is_ok_and(|found| !found.is_empty())
    }

    /// Brings the roster up to date.
    pub fn read_roster(&mut self, reading: &mut Reading<'_>) -> Result<Arc<Roster>, QueryError> {
        let outcome = self.of_all.evaluate(reading, IDENTITIES)?;
        let key = outcome.key();
        let may_differ = outcome.values_of(&self.identities).is_none();
        let identities = may_differ
            .then(|| Vec::from_iter(finite_floats(outcome).into_iter().map(|(labels, _)| labels)));
        let identities = identities.filter(|identities| *identities != self.roster.identities);
        // Reuse the last search for absent replicas if the source is a server. The search reads a
        // whole day, which is too costly to repeat at each evaluation.
        let is_known = reading.source.evaluates()
            && identities.is_none()
            && self.absent_ms.is_some_and(|ms| reading.now_ms.abs_diff(ms) < RECHECK_MS);
        let mut absent = self.absent.clone();
        if !is_known {
            absent = absent::replicas(&mut |text| self.of_all.run(reading, text))?;
            self.absent_ms = Some(reading.now_ms);
        }
        let is_due = self.roster_ms.is_none_or(|ms| {
            self.roster.needs_memberships && reading.now_ms.abs_diff(ms) >= REVIEW_MS
        });
        if is_due || identities.is_some() || absent != self.absent {
            let identities = identities.unwrap_or_else(|| self.roster.identities.clone());
            let roster = self
                .roster
                .next(&self.given, identities, &absent, &mut |text| run_once(reading, text))?;
            (self.roster, self.absent, self.roster_ms) =
                (Arc::new(roster), absent, Some(reading.now_ms));
        }
        self.identities = key;
        Ok(self.roster.clone())
    }

    /// Updates the roster of expected nodes, and returns a sentence for each check that lacks its
    /// data.
    pub fn read_unchecked(&mut self, reading: &mut Reading<'_>) -> Result<Vec<String>, QueryError> {
        let roster = self.read_roster(reading)?;
        let latency = self.limits(reading)?.request;
        if self.reviewed_for.0 != roster.roles || self.reviewed_for.1 != latency {
            self.of_review = Queries::default();
            self.reviewed_for = (roster.roles.clone(), latency);
        }
        let ages = unchecked::late::ages(&mut |text| self.of_review.run(reading, text))?;
        let interval = if ages.is_empty() { Interval::default() } else { self.interval(reading)? };
        let late = unchecked::late::sentence(&ages, interval);
        unchecked::all(&roster, latency, late, &mut |text| self.of_review.run(reading, text))
    }

    /// Returns the time of each replica's newest sample, in Unix seconds.
    pub fn sample_times(&mut self, reading: &mut Reading<'_>) -> Result<Samples, QueryError> {
        self.of_all.run(reading, "timestamp(raft_commit_index)")
    }

    /// Returns how often the nodes are scraped, and measures that if it is due.
    pub fn interval(&mut self, reading: &Reading<'_>) -> Result<Interval, QueryError> {
        let now_ms = reading.now_ms;
        if self.interval_ms.is_none_or(|ms| now_ms.abs_diff(ms) >= RECHECK_MS)
            && let Some(interval) = Interval::measure(&self.roster, reading)?
        {
            self.interval_ms = Some(now_ms);
            self.of_all.set_interval(interval);
            self.of_alerting.set_interval(interval);
        }
        Ok(self.of_all.interval)
    }

    /// If many groups have `alerts`, chooses a few whose diagnosis stands for that of similar
    /// groups. Returns `None` if all are to be diagnosed. The [roster](Self::read_roster) must be
    /// up to date.
    pub(crate) fn classify(&self, alerts: &[&Labels]) -> Option<Vec<AlertClass>> {
        let (name, _) = self.roster.dividing_label.as_ref()?;
        examples::classify(alerts, name, |group| self.alerting.contains_key(group))
    }

    /// Returns the limits for the latency that the rules expect.
    fn limits(&mut self, reading: &mut Reading<'_>) -> Result<Latencies, QueryError> {
        if let Some(latency) = self.expected_latency {
            return Ok(Latencies::expecting(latency));
        }
        let recorded = self.of_all.run(reading, &format!("max({EXPECTED_LATENCY_SERIES} > 0)"))?;
        Ok(recorded
            .first()
            .map_or(Latencies::DEFAULT, |(_, latency)| Latencies::expecting(*latency)))
    }

    /// Reads the evidence for the alerts with these labels, or for all groups if there are none.
    /// The roster must be up to date. `are_examples` is set if the alerts stand for many others.
    pub(crate) fn read(
        &mut self,
        reading: &mut Reading<'_>,
        alerts: &[&Labels],
        are_examples: bool,
        expected_latency: Option<f64>,
    ) -> Result<Evidence, QueryError> {
        let now_ms = reading.now_ms;
        self.last_read_ms = now_ms;
        let interval = self.interval(reading)?;
        let limits = match expected_latency {
            Some(latency) => Latencies::expecting(latency),
            None => self.limits(reading)?,
        };
        let relays = Relays::new(&self.of_all.run(reading, RELAYS)?);
        let mut evidence = Evidence::new(self.roster.clone(), relays, limits);
        evidence.interval = interval;
        evidence.read_targets(&self.absent, &mut |text| self.of_all.run(reading, text))?;
        if evidence.processes.is_empty() {
            return Ok(evidence);
        }
        evidence.read_processes(&mut |text| self.of_all.run(reading, text))?;

        let mut selected = None;
        if let Some((name, value_count)) = &self.roster.dividing_label {
            for labels in alerts {
                self.alerting.insert(labels.get(name).unwrap_or_default().to_owned(), now_ms);
            }
            self.alerting.retain(|_, seen_ms| now_ms.abs_diff(*seen_ms) <= LINGER_MS);
            // If a process cannot be scraped, read all groups: any of them can show that it still
            // takes part.
            let needs_peers =
                !are_examples && evidence.processes.values().any(|it| it.failure.is_some());
            // Also read all groups if the source is a remote server, whose queries cannot be
            // restricted. Do the same where groups share their series, since only a few of them
            // have their own.
            let needs_all =
                needs_peers || reading.source.evaluates() || self.roster.has_remainder();
            if !needs_all && !self.alerting.is_empty() && 2 * self.alerting.len() <= *value_count {
                selected = Some(any_of(name, self.alerting.keys().cloned().collect()));
            }
        }
        self.of_alerting.restrict(selected);

        evidence.add_replicas(&self.of_alerting.run(reading, IDENTITIES)?);
        if !evidence.replicas.is_empty() {
            evidence.read_replicas(&mut |text| self.of_alerting.run(reading, text))?;
            evidence.read_batches(&mut |text| self.of_alerting.run(reading, text))?;
            if evidence.replicas.iter().any(|replica| replica.is_stopped) {
                evidence.find_partial_stops(&self.of_all.run(reading, RUNNING)?);
            }
        }
        Ok(evidence)
    }

    /// Frees the queries for the evidence if none has been needed for a while.
    pub(crate) fn release_if_unused(&mut self, now_ms: i64) {
        if now_ms.abs_diff(self.last_read_ms) > LINGER_MS {
            (self.alerting, self.of_all, self.of_alerting) = Default::default();
            self.interval_ms = None;
            self.last_read_ms = now_ms;
        }
    }

    pub(crate) fn bindings(&self) -> impl Iterator<Item = &BindingSlot> {
        let queries = [&self.of_all, &self.of_alerting, &self.of_review];
        queries.into_iter().flat_map(|queries| queries.by_text.values()).map(|(_, slot)| slot)
    }
}

/// A cache of parsed queries, each with the series that it matched when it last ran.
#[derive(Debug, Default)]
struct Queries {
    by_text: HashMap<String, (Query, BindingSlot)>,
    /// A matcher that is added to every selector.
    restriction: Option<Matcher>,
    interval: Interval,
}

impl Queries {
    fn set_interval(&mut self, interval: Interval) {
        if std::mem::replace(&mut self.interval, interval) != interval {
            self.by_text.clear();
        }
    }

    fn restrict(&mut self, restriction: Option<Matcher>) {
        fn key(matcher: Option<&Matcher>) -> Option<(&str, &str)> {
            matcher.map(|matcher| (matcher.name(), matcher.value()))
        }
        if key(restriction.as_ref()) != key(self.restriction.as_ref()) {
            *self = Queries { by_text: HashMap::new(), restriction, interval: self.interval };
        }
    }

    /// Returns the finite floats in the result of the query `text`.
    fn run(&mut self, reading: &mut Reading<'_>, text: &str) -> Result<Samples, QueryError> {
        self.evaluate(reading, text).map(finite_floats)
    }

    fn evaluate(&mut self, reading: &mut Reading<'_>, text: &str) -> Result<Outcome, QueryError> {
        let Reading { now_ms, settings, .. } = *reading;
        let (query, slot) = match self.by_text.get_mut(text) {
            Some(known) => known,
            None => {
                let parsed = (self.interval.parse(text)?, BindingSlot::default());
                self.by_text.entry(text.to_owned()).or_insert(parsed)
            }
        };
        let restriction = self.restriction.as_slice();
        let restricted = Restricted(reading.source, restriction);
        let source: &dyn Source = if restriction.is_empty() { reading.source } else { &restricted };
        match reading.bind {
            Some(bind) => reading.budget.with_bindings(slot, |bindings| {
                let inputs =
                    Inputs { source, bind: &Restricted(bind, restriction), on_read: &|_| {} };
                bindings.set_laziness(Laziness::Always);
                bindings.evaluate(query, inputs, now_ms, settings)
            }),
            None => query.instant(source, now_ms, settings).map(Outcome::from),
        }
    }
}

fn finite_floats(outcome: Outcome) -> Samples {
    let Answer::Vector(samples) = outcome.into_answer() else { return Vec::new() };
    let floats =
        samples.into_iter().filter_map(|sample| Some((sample.labels, sample.value.as_float()?)));
    floats.filter(|(_, value)| value.is_finite()).collect()
}

/// Adds matchers to each selector that reads a source.
struct Restricted<'a, S>(S, &'a [Matcher]);

impl Bind for Restricted<'_, &dyn Bind> {
    fn bind(&self, matchers: &Arc<[Matcher]>) -> Box<dyn Selection> {
        self.0.bind(&[&matchers[..], self.1].concat().into())
    }
}

impl Source for Restricted<'_, &dyn Source> {
    forward_source!(self => self.0, given => &[given, self.1].concat(); select, latest, ends);
}
