//! Runs the queries for the [evidence](super::evidence), at a cost that follows the number of groups
//! with alerts.
//!
//! The queries about replicas select only the series of those groups. Like rules, all queries stay
//! bound to their series from one evaluation to the next.

use super::evidence::{Evidence, Samples};
use super::relays::{RELAYS, Relays};
use super::topology::Topology;
use crate::rules::binding::{BindingBudget, BindingSlot};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_query::bound::{Bind, Inputs, Outcome, Selection, SeriesKey, any_of};
use tachometer_query::{
    Answer, Labels, Matcher, Query, QueryError, Settings, Source, forward_source,
};
use tachometer_support::thresholds::{EXPECTED_LATENCY_SERIES, Latencies};

/// A group stays selected for this many milliseconds after its last alert, so that an alert that
/// comes and goes does not bind the queries again each time.
const LINGER_MS: u64 = 300_000;

const IDENTITIES: &str = "raft_node_info == 1";

/// Returns the queries that a diagnosis runs on a process's own history.
#[cfg(feature = "history")]
pub(crate) fn all_queries() -> Result<Vec<Query>, QueryError> {
    let mut queries = vec![Query::parse(IDENTITIES)?];
    let run = &mut |text: &str| {
        queries.push(Query::parse(text)?);
        Ok(Vec::new())
    };
    let mut evidence = Evidence::new(Arc::default(), Relays::default(), Latencies::DEFAULT);
    evidence.read_targets(run)?;
    evidence.read_processes(run)?;
    evidence.read_replicas(run)?;
    Ok(queries)
}

/// The inputs of one diagnosis.
pub(crate) struct Reading<'a> {
    pub source: &'a dyn Source,
    /// Binds selectors to `source`, if it supports that.
    pub bind: Option<&'a dyn Bind>,
    pub budget: &'a mut BindingBudget,
    pub now_ms: i64,
    pub settings: &'a Settings,
}

/// What the diagnosis keeps between evaluations.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    last_read_ms: i64,
    topology: Arc<Topology>,
    /// Identifies the series from which `topology` was computed.
    identities: SeriesKey,
    /// The values of the [dividing label](Topology::dividing_label) in recent alerts, and when each
    /// was last seen.
    alerting: BTreeMap<String, i64>,
    /// The queries about processes, and about the identities of all replicas.
    of_all: Queries,
    /// The queries about the groups that have alerts.
    of_alerting: Queries,
}

impl Reader {
    /// Reads the evidence for the alerts with these labels, or for all groups if there are none.
    pub(super) fn read<'a>(
        &mut self,
        reading: &mut Reading<'_>,
        alerts: impl Iterator<Item = &'a Labels>,
        expected_latency: Option<f64>,
    ) -> Result<Evidence, QueryError> {
        let now_ms = reading.now_ms;
        self.last_read_ms = now_ms;
        let identities = self.of_all.evaluate(reading, IDENTITIES)?;
        if identities.values_of(&self.identities).is_none() {
            self.identities = identities.key();
            self.topology.update(finite_floats(identities));
        }
        let recorded = self.of_all.run(reading, &format!("max({EXPECTED_LATENCY_SERIES} > 0)"))?;
        let latency = expected_latency.or(recorded.first().map(|(_, seconds)| *seconds));
        let limits = latency.map_or(Latencies::DEFAULT, Latencies::expecting);
        let relays = Relays::new(&self.of_all.run(reading, RELAYS)?);
        let mut evidence = Evidence::new(self.topology.clone(), relays, limits);
        evidence.read_targets(&mut |text| self.of_all.run(reading, text))?;
        if evidence.processes.is_empty() {
            return Ok(evidence);
        }
        evidence.read_processes(&mut |text| self.of_all.run(reading, text))?;

        let mut selected = None;
        if let Some((name, value_count)) = &self.topology.dividing_label {
            for labels in alerts {
                self.alerting.insert(labels.get(name).unwrap_or_default().to_owned(), now_ms);
            }
            self.alerting.retain(|_, seen_ms| now_ms.abs_diff(*seen_ms) <= LINGER_MS);
            // Any group can show that a process that is not scraped still takes part. A source that
            // evaluates queries itself must get them as they are.
            let needs_all = evidence.processes.values().any(|process| process.failure.is_some())
                || reading.source.evaluates();
            if !needs_all && !self.alerting.is_empty() && 2 * self.alerting.len() <= *value_count {
                selected = Some(any_of(name, self.alerting.keys().cloned().collect()));
            }
        }
        self.of_alerting.restrict(selected);

        evidence.add_replicas(&self.of_alerting.run(reading, IDENTITIES)?);
        if !evidence.replicas.is_empty() {
            evidence.read_replicas(&mut |text| self.of_alerting.run(reading, text))?;
            evidence.read_batches(&mut |text| self.of_alerting.run(reading, text))?;
            evidence.find_partial_stops();
        }
        Ok(evidence)
    }

    /// Runs a query that is not part of the evidence.
    pub(super) fn run(
        &mut self,
        reading: &mut Reading<'_>,
        text: &str,
    ) -> Result<Samples, QueryError> {
        self.of_all.run(reading, text)
    }

    /// Frees everything if no evidence has been needed for a while.
    pub(super) fn release_if_unused(&mut self, now_ms: i64) {
        if now_ms.abs_diff(self.last_read_ms) > LINGER_MS {
            *self = Reader::default();
        }
    }

    pub(crate) fn bindings(&self) -> impl Iterator<Item = &BindingSlot> {
        let queries = self.of_all.by_text.values().chain(self.of_alerting.by_text.values());
        queries.map(|(_, bindings)| bindings)
    }
}

/// Parsed queries with their bindings.
#[derive(Debug, Default)]
struct Queries {
    by_text: HashMap<String, (Query, BindingSlot)>,
    /// A matcher that is added to every selector.
    restriction: Option<Matcher>,
}

impl Queries {
    fn restrict(&mut self, restriction: Option<Matcher>) {
        fn key(matcher: Option<&Matcher>) -> Option<(&str, &str)> {
            matcher.map(|matcher| (matcher.name(), matcher.value()))
        }
        if key(restriction.as_ref()) != key(self.restriction.as_ref()) {
            *self = Queries { by_text: HashMap::new(), restriction };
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
                let parsed = (Query::parse(text)?, BindingSlot::default());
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
