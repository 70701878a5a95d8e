//! Makes the windows of the diagnosis follow the measured scrape interval.
//!
//! Its queries are written for intervals of up to [`WRITTEN_FOR`]. For a longer one, their ranges
//! and offsets are stretched, so that they hold as many samples as they would at that interval.

use crate::roster::Roster;
use tachometer_query::bound::Reading;
use tachometer_query::syntax::{Inspect, Node};
use tachometer_query::{Answer, Query, QueryError, interval};

/// The shortest scrape interval that can be measured, in seconds. Shorter ones are reported as
/// this.
pub const SHORTEST_INTERVAL: f64 = 5.0;
/// The longest scrape interval, in seconds, for which the ranges in the diagnosis's queries hold
/// enough samples. For a longer interval, they are stretched.
const WRITTEN_FOR: f64 = 15.0;
/// The longest range that is stretched in proportion to the scrape interval. A longer range
/// searches the past rather than computing a rate, so it grows only if it would otherwise be
/// shorter than this one after stretching.
const LONGEST_WINDOW_MS: i64 = 120_000;
/// With more replicas than this, the scrape interval is measured on only one group or process.
const MAX_MEASURED_REPLICAS: usize = 100;

/// Ends each query of the diagnosis. It also identifies them in a server's query log.
const COMMENT: &str = " # diagnosis\n";

/// Whether `query` comes from the diagnosis, which marks its queries with a trailing comment. Such
/// a query needs only the series of the nodes, and none of other scrape targets.
pub fn is_of_diagnosis(query: &Query) -> bool {
    query.text().trim_end().ends_with(COMMENT.trim_end())
}

/// How often the nodes are scraped.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Interval {
    /// The interval in whole seconds, or 0 if it is unknown. See also [`SHORTEST_INTERVAL`].
    pub seconds: f64,
}

impl Interval {
    /// Returns the interval of the slowest node, unless none has had two scrapes in a row lately.
    pub fn measure(roster: &Roster, reading: &Reading<'_>) -> Result<Option<Interval>, QueryError> {
        let mut series = "raft_node_info".to_owned();
        if let Some(labels) = roster.identities.get(MAX_MEASURED_REPLICAS) {
            let name = roster.dividing_label.as_ref().map_or("instance", |(name, _)| name);
            let value = Node::Text(labels.get(name).unwrap_or_default().to_owned());
            series += &format!("{{{name}={value}}}");
        }
        let gaps = format!("timestamp({series}) - timestamp({series} offset 5s) > 0");
        // While a node is down, its series is marked stale and yields no gap. So a node that is
        // often down does not seem to be scraped rarely.
        let query = Interval::default().parse(&format!("({gaps})[5m:5s]"))?;
        let answer = query.instant(reading.source, reading.now_ms, reading.settings)?;
        let Answer::Matrix(nodes) = answer else { return Ok(None) };
        let mut longest_ms = None;
        for node in nodes {
            let gaps_ms = node.floats.iter().map(|(_, seconds)| (seconds * 1e3).round() as i64);
            longest_ms = longest_ms.max(interval::usual_gap_ms(gaps_ms.collect()));
        }
        Ok(longest_ms.map(|ms| Interval { seconds: interval::round(ms).as_secs_f64().round() }))
    }

    /// Returns the factor by which windows are stretched.
    fn stretch(self) -> f64 {
        (self.seconds / WRITTEN_FOR).max(1.0)
    }

    /// Returns "minute" or "N minutes" for a query's window of `count` minutes, after it has been
    /// stretched for this scrape interval. The words complete a phrase such as "in the last
    /// minute".
    pub fn minutes(self, count: u8) -> String {
        match (f64::from(count) * self.stretch()).round() {
            1.0 => "minute".to_owned(),
            minutes => format!("{minutes} minutes"),
        }
    }

    /// Parses a query of the diagnosis, and stretches its windows.
    pub fn parse(self, text: &str) -> Result<Query, QueryError> {
        if self.seconds <= WRITTEN_FOR {
            return Query::parse(&format!("{text}{COMMENT}"));
        }
        let mut root = Query::parse(text)?.root().clone();
        self.apply(&mut root);
        Query::parse(&format!("{root}{COMMENT}"))
    }

    fn apply(self, node: &mut Node) {
        let stretch = |ms: &mut i64| {
            *ms = (*ms).max(((*ms).min(LONGEST_WINDOW_MS) as f64 * self.stretch()).round() as i64);
        };
        match node {
            Node::Selector(selector) => stretch(&mut selector.time_modifiers.offset_ms),
            Node::Matrix(selector, range_ms) => {
                stretch(range_ms);
                stretch(&mut selector.time_modifiers.offset_ms);
            }
            Node::Subquery(subquery) => stretch(&mut subquery.range_ms),
            _ => {}
        }
        node.children_mut().into_iter().for_each(|child| self.apply(child));
    }
}
