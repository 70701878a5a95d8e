//! The summary of a run, as a table or JSON.

use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use tachometer::Unit;

use crate::load::{LATE_AFTER, Totals};
use crate::raft::config::LogKind;
use crate::report::format_value;
use crate::system::Descriptor;
use crate::text::{format_duration, format_integer, rate};
use crate::timeline::{TimedEvent, as_seconds};

/// One distribution over the whole run, with values in the recorded unit.
#[derive(Clone, Debug, PartialEq)]
pub struct Distribution {
    pub name: String,
    /// One operation in `one_in` is timed, and each timed operation is counted `one_in` times.
    pub one_in: NonZeroU32,
    pub unit: Unit,
    pub count: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p999: u64,
    pub max: u64,
}

impl Distribution {
    /// Returns the row's title in the table. The title can differ from `name`, which must stay
    /// stable because programs use it to select rows in the JSON.
    fn title(&self) -> &str {
        match self.name.as_str() {
            "commands a commit" => "commands per commit",
            "transactions a block" => "transactions per block",
            name if self.one_in == NonZeroU32::MIN => name.trim_end_matches(", sampled"),
            name => name,
        }
    }
}

impl Serialize for Distribution {
    /// Serializes values in base units: seconds, bytes or counts.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value = |value| value as f64 / self.unit.divisor() as f64;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("name", &self.name)?;
        map.serialize_entry("one_in", &self.one_in)?;
        map.serialize_entry("unit", self.unit.suffix().unwrap_or("count"))?;
        map.serialize_entry("count", &self.count)?;
        let values = [self.p50, self.p90, self.p99, self.p999, self.max];
        for (name, recorded) in ["p50", "p90", "p99", "p999", "max"].into_iter().zip(values) {
            map.serialize_entry(name, &value(recorded))?;
        }
        map.end()
    }
}

/// A named, formatted figure about the metrics engine itself, such as its number of series.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Fact {
    pub name: String,
    pub value: String,
}

impl Fact {
    /// Returns the label for the text summary. Scripts look up `name` in the JSON summary, so the
    /// name itself must not be reworded.
    fn label(&self) -> &str {
        match self.name.as_str() {
            "cuts" => "snapshots",
            "incomplete cuts" => "incomplete snapshots",
            "cut wait, p99" => "wait for writers, p99",
            "generation, p99" => "snapshot duration, p99",
            "processor time" => "CPU time",
            "overflow records" => "updates in shared storage",
            name => name,
        }
    }
}

/// The configuration of a run.
#[derive(Clone, Debug, Serialize)]
pub struct Setup {
    /// A description of the cluster.
    #[serde(rename = "setup")]
    pub text: String,
    /// Where Raft keeps its log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogKind>,
    pub clients: usize,
    /// The target rate, in operations per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<NonZeroU32>,
    #[serde(skip)]
    pub descriptor: Descriptor,
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} clients, {}", format_integer(self.clients as u64), self.text)?;
        let Some(rate) = self.rate else { return Ok(()) };
        write!(f, ", target {} {}/s", format_integer(rate.get().into()), self.descriptor.operations)
    }
}

/// A run's result.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    #[serde(flatten)]
    pub setup: Setup,
    /// Whether metrics were recorded.
    pub metrics: bool,
    #[serde(serialize_with = "as_seconds", rename = "seconds")]
    pub duration: Duration,
    pub acknowledged: u64,
    pub failed: u64,
    pub retried: u64,
    /// The acknowledged operations that were [late](LATE_AFTER), if the load had a fixed rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late: Option<u64>,
    /// Acknowledged operations per second.
    pub per_second: f64,
    pub distributions: Vec<Distribution>,
    /// The engine's self-monitoring figures, such as its CPU time. Empty without metrics.
    pub engine: Vec<Fact>,
    pub events: Vec<TimedEvent>,
    /// The number of events dropped because the timeline was full.
    #[serde(rename = "events_not_kept")]
    pub dropped_events: u64,
}

impl Summary {
    /// Creates a summary without the engine's measurements.
    pub fn new(setup: Setup, duration: Duration, totals: Totals) -> Self {
        Self {
            late: setup.rate.map(|_| totals.late),
            setup,
            metrics: false,
            duration,
            acknowledged: totals.acknowledged,
            failed: totals.failed,
            retried: totals.retried,
            per_second: rate(totals.acknowledged, duration),
            distributions: Vec::new(),
            engine: Vec::new(),
            events: Vec::new(),
            dropped_events: 0,
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let metrics = if self.metrics { "with metrics" } else { "without metrics" };
        writeln!(f, "{}, {metrics}", self.setup)?;
        let operations = self.setup.descriptor.operations;
        let rows = [
            ("duration".to_owned(), format_duration(self.duration)),
            (format!("{operations} acknowledged"), format_integer(self.acknowledged)),
            (format!("{operations} per second"), format_integer(self.per_second as u64)),
            (format!("{operations} failed"), format_integer(self.failed)),
            ("retries".to_owned(), format_integer(self.retried)),
        ];
        write_facts(f, rows)?;
        if let Some(late) = self.late {
            write_facts(f, [(format!("{operations} over {LATE_AFTER:?}"), format_integer(late))])?;
        }
        write_distributions(f, &self.distributions)?;
        if !self.engine.is_empty() {
            writeln!(f, "\nthe engine")?;
        }
        write_facts(f, self.engine.iter().map(|fact| (fact.label(), &fact.value)))?;
        write_events(f, &self.events, self.dropped_events)
    }
}

/// Writes one named figure per line.
pub fn write_facts(
    f: &mut fmt::Formatter<'_>,
    facts: impl IntoIterator<Item = (impl fmt::Display, impl fmt::Display)>,
) -> fmt::Result {
    for (name, value) in facts {
        writeln!(f, "  {name:<28}{value:>14}")?;
    }
    Ok(())
}

/// Writes the events, if any, and the number that were dropped.
pub fn write_events(
    f: &mut fmt::Formatter<'_>,
    events: &[TimedEvent],
    dropped: u64,
) -> fmt::Result {
    if !events.is_empty() {
        writeln!(f, "\nevents")?;
    }
    for entry in events {
        writeln!(f, "{entry}")?;
    }
    match dropped {
        0 => Ok(()),
        more => writeln!(f, "  and {} more", format_integer(more)),
    }
}

/// Writes the table of distributions, if there are any.
pub fn write_distributions(f: &mut fmt::Formatter<'_>, rows: &[Distribution]) -> fmt::Result {
    if rows.is_empty() {
        return Ok(());
    }
    write!(f, "\n{:<30}", "distribution")?;
    for name in ["count", "p50", "p90", "p99", "p99.9", "max"] {
        write!(f, "{name:>11}")?;
    }
    writeln!(f)?;
    for row in rows {
        write!(f, "  {:<28}{:>11}", row.title(), format_integer(row.count))?;
        for quantile in [row.p50, row.p90, row.p99, row.p999, row.max] {
            write!(f, "{:>11}", format_value(quantile, row.unit))?;
        }
        writeln!(f)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;
    use crate::system::Flags;
    use crate::timeline::Event;

    fn summary() -> Summary {
        let totals = Totals { acknowledged: 1_234_567, failed: 0, retried: 12, late: 0 };
        let row = Distribution {
            name: "proposal to commit".to_owned(),
            one_in: NonZeroU32::MIN,
            unit: Unit::Nanoseconds,
            count: 1_234_000,
            p50: 101_000,
            p90: 202_000,
            p99: 303_000,
            p999: 1_500_000,
            max: 612_000_000,
        };
        let killed =
            TimedEvent { at: Duration::from_millis(1_500), event: Event::LeaderKilled { node: 2 } };
        let setup = Flags::setup(&Cli::parse_from(["tacho"]).raft);
        Summary {
            metrics: true,
            distributions: vec![row],
            engine: vec![Fact { name: "processor".to_owned(), value: "0.1 %".to_owned() }],
            events: vec![killed],
            ..Summary::new(setup, Duration::from_secs(10), totals)
        }
    }

    #[test]
    fn the_table_has_every_row() {
        let expected = "\
64 clients, log on disk, with metrics
  duration                            10.0 s
  writes acknowledged              1,234,567
  writes per second                  123,456
  writes failed                            0
  retries                                 12

distribution                        count        p50        p90        p99      p99.9        max
  proposal to commit            1,234,000     101 µs     202 µs     303 µs    1.50 ms     612 ms

the engine
  processor                            0.1 %

events
    1.5s  node 2, the leader, was shut down
";
        assert_eq!(summary().to_string(), expected);
    }

    #[test]
    fn only_a_run_with_a_fixed_rate_has_late_operations() {
        assert_eq!(summary().late, None);
        let setup = Flags::setup(&Cli::parse_from(["tacho", "--rate", "5"]).raft);
        let totals = Totals { late: 7, ..Totals::default() };
        let text = Summary::new(setup, Duration::from_secs(1), totals).to_string();
        assert!(text.ends_with("  writes over 250ms                        7\n"), "{text}");
    }

    #[test]
    fn json_keeps_a_rows_name_when_its_title_differs() {
        let mut summary = summary();
        summary.distributions[0].name = "commands a commit".to_owned();
        assert!(summary.to_string().contains("commands per commit"), "{summary}");
        let json = serde_json::to_value(summary).unwrap();
        assert_eq!(json["distributions"][0]["name"], "commands a commit");
    }

    #[test]
    fn only_sampled_rows_are_titled_as_sampled() {
        let mut summary = summary();
        summary.distributions[0].name = "apply, sampled".to_owned();
        assert!(!summary.to_string().contains("sampled"), "{summary}");
        summary.distributions[0].one_in = NonZeroU32::new(32).unwrap();
        assert!(summary.to_string().contains("apply, sampled"), "{summary}");
    }

    #[test]
    fn json_has_seconds_and_plain_numbers() {
        let json = serde_json::to_value(summary()).unwrap();
        assert_eq!(json["seconds"], 10.0);
        assert_eq!((&json["acknowledged"], &json["clients"]), (&1_234_567.into(), &64.into()));
        assert_eq!((&json["log"], &json["setup"]), (&"disk".into(), &"log on disk".into()));
        assert_eq!(json["distributions"][0]["p99"], 303e-6);
        assert_eq!(json["distributions"][0]["unit"], "seconds");
        assert_eq!(json["events"][0]["event"], "leader_killed");
    }
}
