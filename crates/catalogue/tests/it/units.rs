//! What every panel plots is in the panel's unit, by the dimensions of what it is computed from; and it is computed so that a
//! restart, or what never happened, does not show as something else.

use std::collections::BTreeMap;
use tachometer::declare::{Bundle, Panel, PanelUnit, Series};
use tachometer::query::Query;
use tachometer::{Kind, Unit};
use tachometer_query::syntax::Inspect;
use tachometer_query::syntax::{Node, Op, Selector};

/// Powers of what a value counts: things, bytes, seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dimension {
    things: i32,
    bytes: i32,
    seconds: i32,
}

const THINGS: Dimension = Dimension { things: 1, bytes: 0, seconds: 0 };
const BYTES: Dimension = Dimension { things: 0, bytes: 1, seconds: 0 };
const SECONDS: Dimension = Dimension { things: 0, bytes: 0, seconds: 1 };
const PART: Dimension = Dimension { things: 0, bytes: 0, seconds: 0 };

/// What a series is in, where its definition does not say: the originals' names leave no room for a unit's suffix.
const UNSAID: [(&str, Dimension); 9] = [
    ("allsource_compaction_bytes_saved", BYTES),
    ("hotstuff_bandwidth_limit_bytes", Dimension { things: 0, bytes: 1, seconds: -1 }),
    ("hotstuff_bytes_received_total", BYTES),
    ("hotstuff_bytes_sent_total", BYTES),
    ("node_cpu_usage", PART),
    ("node_disk_usage", PART),
    ("node_memory_usage", PART),
    // Prometheus's own.
    ("scrape_duration_seconds", SECONDS),
    ("up", THINGS),
];

/// Expressions with a number in them that has a unit.
const WITH_A_UNIT: [(&str, &str); 1] = [("/ 300", "five minutes, in seconds")];

/// Gauges that fall for no other reason than that there is less of it: only of such is a slope drawn. An index begins anew when
/// its process restarts, or when another node leads.
const WITH_A_SLOPE: [&str; 2] = ["allsource_storage_size_bytes", "hotstuff_storage_size_bytes"];

/// Times that are known from the first sample on. All others are 0 until what they are the time of happens.
const KNOWN_TIMES: [&str; 1] = ["process_start_time_seconds"];

/// All declared series, by name.
pub struct Units<'a>(BTreeMap<String, &'a Series>);

impl<'a> Units<'a> {
    pub fn of(bundles: &'a [Bundle]) -> Units<'a> {
        let series = bundles.iter().flat_map(Bundle::series);
        Units(series.map(|series| (series.full_name().to_owned(), series)).collect())
    }

    /// What is wrong with the panel.
    pub fn complaints(&self, panel: &Panel) -> Vec<String> {
        let check = |text: String| {
            let query = Query::parse(&text).map_err(|error| format!("{text}: {error}"))?;
            self.check(query.root()).map_err(|why| format!("{text}: {why}"))?;
            let dimension = self.dimension(query.root()).map_err(|why| format!("{text}: {why}"))?;
            let mut dimension = dimension.unwrap_or(PART);
            if WITH_A_UNIT.iter().any(|(number, _)| text.ends_with(number)) {
                dimension.seconds -= 1;
            }
            match fits(panel.unit, dimension) {
                true => Ok(()),
                false => Err(format!("{text} is in {dimension:?}, the panel in {:?}", panel.unit)),
            }
        };
        let of = panel.targets.iter().map(|target| target.expression("1m"));
        let wrong = of.filter_map(|text| check(text).err());
        wrong.map(|why| format!("{}: {why}", panel.title)).collect()
    }

    /// The series that a name stands for, and what a page added to it.
    fn series(&self, name: &str) -> Option<(&'a Series, &'static str)> {
        if let Some(series) = self.0.get(name) {
            return Some((series, ""));
        }
        ["_bucket", "_count", "_sum"].into_iter().find_map(|suffix| {
            let series = *self.0.get(name.strip_suffix(suffix)?)?;
            (series.kind() == Kind::Histogram).then_some((series, suffix))
        })
    }

    fn of_metric(&self, selector: &Selector) -> Result<Option<Dimension>, String> {
        let name = name_of(selector);
        if name == "ALERTS" {
            return Ok(Some(THINGS));
        }
        if let Some((_, dimension)) = UNSAID.iter().find(|(unsaid, _)| *unsaid == name) {
            return Ok(Some(*dimension));
        }
        let (series, suffix) = self.series(name).ok_or(format!("nobody declares {name}"))?;
        if let Some(expression) = series.expression() {
            let query = Query::parse(expression).map_err(|error| error.to_string())?;
            return self.dimension(query.root());
        }
        Ok(Some(match series.recorded_unit() {
            _ if suffix == "_count" => THINGS,
            Unit::None => THINGS,
            Unit::Bytes => BYTES,
            Unit::Nanoseconds | Unit::Seconds => SECONDS,
            Unit::Ratio => PART,
            other => return Err(format!("what is {other:?}?")),
        }))
    }

    /// What an expression is in; nothing for a number, which fits anything.
    fn dimension(&self, expression: &Node) -> Result<Option<Dimension>, String> {
        match expression {
            Node::Number(_) => Ok(None),
            Node::Paren(inner) | Node::Negate(inner) => self.dimension(inner),
            Node::Subquery(inner) => self.dimension(&inner.inner),
            Node::Selector(selector) | Node::Matrix(selector, _) => self.of_metric(selector),
            Node::Aggregate(inner) => match inner.op.name() {
                "count" | "count_values" | "group" => Ok(Some(THINGS)),
                _ => self.dimension(&inner.inner),
            },
            Node::Call(name, _, arguments) => self.of_call(name, arguments),
            Node::Binary(both) => {
                let (left, right) = (self.dimension(&both.lhs)?, self.dimension(&both.rhs)?);
                let (l, r) = (left.unwrap_or_default(), right.unwrap_or_default());
                let joined = |sign| Dimension {
                    things: l.things + sign * r.things,
                    bytes: l.bytes + sign * r.bytes,
                    seconds: l.seconds + sign * r.seconds,
                };
                match both.op.name() {
                    "*" => Ok(left.or(right).map(|_| joined(1))),
                    "/" => Ok(left.or(right).map(|_| joined(-1))),
                    "and" | "unless" => Ok(left),
                    "+" | "-" | "or" | ">" | ">=" | "<" | "<=" | "==" | "!=" => match (left, right)
                    {
                        (Some(l), Some(r)) if l != r => Err(format!("{l:?} and {r:?} in one")),
                        (left, right) => Ok(left.or(right)),
                    },
                    other => Err(format!("what is it to {other}?")),
                }
            }
            Node::Text(_) => Err("no value".to_owned()),
        }
    }

    fn of_call(&self, name: &str, arguments: &[Node]) -> Result<Option<Dimension>, String> {
        let of = |nth: usize| self.dimension(&arguments[nth]);
        let a_second = |dimension: Option<Dimension>| {
            dimension.map(|of| Dimension { seconds: of.seconds - 1, ..of })
        };
        match name {
            "time" | "timestamp" => Ok(Some(SECONDS)),
            "rate" | "irate" | "deriv" => Ok(a_second(of(0)?)),
            "increase" | "delta" | "round" | "clamp_min" | "label_replace" => of(0),
            "changes" | "resets" | "absent" => Ok(Some(THINGS)),
            // Of the rate of a histogram: what is recorded in it.
            "histogram_quantile" => {
                let rate = of(1)?.ok_or("no histogram")?;
                Ok(Some(Dimension { seconds: rate.seconds + 1, ..rate }))
            }
            name if name.ends_with("_over_time") => of(0),
            other => Err(format!("what is {other} of it in?")),
        }
    }

    /// Rates are those of counters, slopes those of gauges that have one, and a time that is not yet known is left out.
    fn check(&self, expression: &Node) -> Result<(), String> {
        match expression {
            Node::Paren(inner) | Node::Negate(inner) => self.check(inner),
            Node::Subquery(inner) => self.check(&inner.inner),
            Node::Aggregate(inner) => self.check(&inner.inner),
            Node::Binary(both) => {
                if both.op == Op::Sub && is_call_of("time", &both.lhs) {
                    self.check_time(&both.rhs)?;
                }
                self.check(&both.lhs)?;
                self.check(&both.rhs)
            }
            Node::Call(name, _, arguments) => {
                if let Some(Node::Matrix(selector, _)) = arguments.first() {
                    self.check_window(name, selector)?;
                }
                arguments.iter().try_for_each(|argument| self.check(argument))
            }
            _ => Ok(()),
        }
    }

    fn check_window(&self, function: &str, selector: &Selector) -> Result<(), String> {
        let name = name_of(selector);
        let kind = self.series(name).map(|(series, _)| series.kind());
        let is_counted = matches!(kind, Some(Kind::Counter | Kind::Histogram));
        match function {
            "rate" | "irate" | "increase" if !is_counted => Err(format!("{name} is no counter")),
            "deriv" | "delta" | "idelta" | "predict_linear" if !WITH_A_SLOPE.contains(&name) => {
                Err(format!("{name} may begin anew, which is no slope"))
            }
            _ => Ok(()),
        }
    }

    fn check_time(&self, since: &Node) -> Result<(), String> {
        match since.bare() {
            call if is_call_of("timestamp", call) => Ok(()),
            Node::Binary(both) if both.op == Op::Greater => Ok(()),
            Node::Selector(selector) if KNOWN_TIMES.contains(&name_of(selector)) => Ok(()),
            other => Err(format!("{other} is 0 until it happens: since 1970")),
        }
    }
}

fn name_of(selector: &Selector) -> &str {
    selector.matchers.first().filter(|_| selector.is_named).map_or("", |name| name.value())
}

fn is_call_of(function: &str, expression: &Node) -> bool {
    matches!(expression, Node::Call(name, ..) if name == function)
}

fn fits(unit: PanelUnit, dimension: Dimension) -> bool {
    let Dimension { things, bytes, seconds } = dimension;
    match unit {
        // Seconds a second are a number: of processors, say.
        PanelUnit::Number => (bytes, seconds) == (0, 0),
        PanelUnit::PerSecond => (bytes, seconds) == (0, -1),
        PanelUnit::Seconds => (bytes, seconds) == (0, 1),
        PanelUnit::Bytes => (bytes, seconds) == (1, 0),
        PanelUnit::BytesPerSecond => (bytes, seconds) == (1, -1),
        PanelUnit::Ratio => (things, bytes, seconds) == (0, 0, 0),
        other => panic!("{other:?}"),
    }
}

/// What every panel plots is in its unit, on the dashboards too, which have panels of their own.
#[test]
fn every_panel_plots_what_is_in_its_unit() {
    let bundles = tachometer::catalogue::declarations();
    let units = Units::of(&bundles);
    let of_series = bundles.iter().flat_map(Bundle::series).flat_map(Series::panels);
    let dashboards = tachometer::generate::grafana(&bundles);
    let drawn = dashboards.iter().flat_map(|dashboard| dashboard.panels().cloned());
    let wrong: Vec<_> = of_series.chain(drawn).flat_map(|panel| units.complaints(&panel)).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
    // What is let pass by name must be there.
    for name in WITH_A_SLOPE.iter().chain(&KNOWN_TIMES) {
        assert!(units.series(name).is_some(), "{name} is declared no more");
    }
    for (name, _) in
        UNSAID.iter().filter(|(name, _)| !["up", "scrape_duration_seconds"].contains(name))
    {
        assert!(units.series(name).is_some(), "{name} is declared no more");
    }
}

/// The check is one.
#[test]
fn what_is_in_another_unit_is_found_out() {
    use tachometer::declare::PanelKind;
    let bundles = tachometer::catalogue::declarations();
    let units = Units::of(&bundles);
    let plots = |expression: &str, unit| {
        let panel = Panel::new("A", PanelKind::Lines).plots(expression, "").shown_in(unit);
        units.complaints(&panel).concat()
    };
    for (expression, unit, wrong) in [
        ("time() - timestamp(raft_commit_index)", PanelUnit::PerSecond, "the panel in PerSecond"),
        ("rate(betanet_packets_dropped_total[$window])", PanelUnit::Ratio, "the panel in Ratio"),
        ("process_open_fds", PanelUnit::Ratio, "the panel in Ratio"),
        ("raft_commit_index + process_open_fds * raft_log_bytes", PanelUnit::Number, "in one"),
        ("deriv(raft_commit_index[$window])", PanelUnit::PerSecond, "may begin anew"),
        ("rate(raft_commit_index[$window])", PanelUnit::PerSecond, "is no counter"),
        (
            "time() - raft_follower_last_heartbeat_timestamp_seconds",
            PanelUnit::Seconds,
            "since 1970",
        ),
        ("nobody_knows", PanelUnit::Number, "nobody declares"),
    ] {
        let told = plots(expression, unit);
        assert!(told.contains(wrong), "{expression}: {told:?}");
    }
    assert_eq!(plots("1 / rate(hotstuff_blocks_committed_total[1m])", PanelUnit::Seconds), "");
}
