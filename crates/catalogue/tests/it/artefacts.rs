//! Compares a bundle's declaration with the five artefacts that are generated from it: handles,
//! exported series, panels (built-in dashboard and Grafana), rules and documentation.

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tachometer::declare::{Bundle, Condition, Panel, PanelKind, PanelUnit};
use tachometer::query::{Query, Settings};
use tachometer::rules::RuleFile;
use tachometer::{History, Kind, Listener, Registry, generate};
use tachometer_query::syntax::{Inspect as _, Node, Op};
use test_support::http::client::get;
use test_support::{manual_engine, text_format};

/// The artefacts of a bundle.
#[derive(Clone)]
pub struct Artefacts {
    /// The metric name of each handle in the bundle's struct, without the prefix.
    pub handles: Vec<String>,
    /// The `/metrics` response after every series has been updated.
    pub scrape_text: String,
    /// The Grafana dashboards, as one JSON object per line.
    pub dashboards: String,
    /// The built-in dashboard's panel definitions, as JSON.
    pub builtin_dashboard: String,
    /// The rule files, as YAML.
    pub rules: String,
    /// The bundle's documentation, as Markdown.
    pub documentation: String,
}

impl Artefacts {
    /// Generates the dashboards and rules of `bundle`. The caller provides the other artefacts.
    pub fn new(
        bundle: &Bundle,
        handles: &[&str],
        scrape_text: &str,
        documentation: &str,
    ) -> Artefacts {
        let bundles = [bundle.clone()];
        let dashboards: Vec<_> = generate::grafana(&bundles)
            .iter()
            .map(|dashboard| dashboard.to_json().to_string())
            .collect();
        Artefacts {
            handles: handles.iter().map(|&name| name.to_owned()).collect(),
            scrape_text: scrape_text.to_owned(),
            dashboards: dashboards.join("\n"),
            builtin_dashboard: fetch_builtin_dashboard(bundle),
            rules: generate::rules(&bundles).unwrap().iter().map(RuleFile::to_yaml).collect(),
            documentation: documentation.to_owned(),
        }
    }

    /// Describes each difference from the declaration of `bundle`.
    pub fn mismatches(&self, bundle: &Bundle) -> Vec<String> {
        let mut mismatches = Vec::new();
        let mut require = |holds: bool, message: String| {
            if !holds {
                mismatches.push(message);
            }
        };
        let recorded: Vec<_> =
            bundle.series().iter().filter(|series| series.expression().is_none()).collect();
        let names: Vec<_> = recorded.iter().map(|series| series.name().to_owned()).collect();
        require(names == self.handles, format!("handles: {:?}, declared: {names:?}", self.handles));

        // The scrape response has each recorded series, with its declared help, type and labels.
        for series in &recorded {
            let name = series.full_name();
            let kind = match series.kind() {
                Kind::Counter => "counter",
                Kind::Histogram => "histogram",
                _ => "gauge",
            };
            for line in
                [format!("# HELP {name} {}", series.help()), format!("# TYPE {name} {kind}")]
            {
                require(
                    self.scrape_text.lines().any(|actual| actual == line),
                    format!("/metrics lacks {line:?}"),
                );
            }
            let samples = self.scrape_text.lines().filter(|line| {
                let sample = line.split(['{', ' ']).next().unwrap_or_default();
                let stem = ["_bucket", "_count", "_sum"]
                    .iter()
                    .find_map(|suffix| sample.strip_suffix(suffix));
                sample == name || (kind == "histogram" && stem == Some(name))
            });
            let declared: BTreeSet<_> =
                series.labels().iter().map(|label| label.name.clone()).collect();
            let mut sample_count = 0;
            for line in samples {
                sample_count += 1;
                let labels = BTreeMap::from_iter(text_format::read_sample(line).unwrap().labels);
                let actual: BTreeSet<_> =
                    labels.keys().filter(|label| *label != "le").cloned().collect();
                require(
                    actual == declared,
                    format!("{line:?} does not have the labels {declared:?}"),
                );
                for label in series.labels() {
                    let is_allowed = |value: &String| {
                        label.values.is_none_or(|all| all.contains(&value.as_str()))
                    };
                    require(
                        labels.get(&label.name).is_none_or(is_allowed),
                        format!("{line:?}: not in {label:?}"),
                    );
                }
            }
            require(sample_count > 0, format!("/metrics has no sample of {name}"));
        }
        let is_declared =
            |name: &str| bundle.series().iter().any(|series| series.full_name() == name);
        for line in self.scrape_text.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
            let name = line.split(' ').next().unwrap_or_default();
            require(
                !name.starts_with(bundle.prefix()) || is_declared(name),
                format!("/metrics has {name}, which is not declared"),
            );
        }

        // The dashboards, rules and documentation have each declared panel, series and alert.
        let file = RuleFile::parse("rules.yml", &self.rules).unwrap();
        let rules: Vec<_> = file.groups().iter().flat_map(|group| group.rules()).collect();
        let grafana = grafana_panels(&self.dashboards);
        let builtin = builtin_panels(&self.builtin_dashboard);
        for series in bundle.series() {
            let served: Vec<_> =
                builtin.iter().filter(|panel| panel["metric"] == series.full_name()).collect();
            let panels = tachometer_catalogue::charts::panels(series);
            require(
                served.len() == panels.len(),
                format!("the dashboard has {} panels of {}", served.len(), series.full_name()),
            );
            for (nth, panel) in panels.iter().enumerate() {
                for message in grafana_mismatches(panel, &grafana) {
                    require(false, message);
                }
                for message in builtin_mismatches(panel, served.get(nth).copied()) {
                    require(false, message);
                }
                let description = format!("*{}*: {}", panel.title, describe(panel));
                require(
                    self.documentation.contains(&description),
                    format!("the documentation has no {description:?}"),
                );
            }
            let derived = series.expression().map(|expression| (series.full_name(), expression));
            for (name, expression) in derived.into_iter().chain(series.steps()) {
                let exists = rules.iter().any(|rule| {
                    !rule.is_alert() && rule.name() == name && rule.query().text() == expression
                });
                require(exists, format!("no rule records {name}"));
            }
            for (name, expression) in series.steps() {
                let is_printed = self.documentation.contains(expression);
                require(is_printed, format!("the documentation lacks {name}"));
            }
            require(
                self.documentation.contains(&format!("| `{}` ", series.full_name())),
                format!("the documentation lacks {}", series.full_name()),
            );
        }
        for alert in bundle.alerts() {
            let declared = match &alert.condition {
                Condition::Beyond { expression, bound } => format!("({expression}) {bound}"),
                Condition::Any { expression } => expression.clone(),
                other => panic!("{other:?}"),
            };
            let declared = without_guards(&Query::parse(&declared).unwrap());
            let exists = rules.iter().any(|rule| {
                rule.is_alert()
                    && rule.name() == alert.name
                    && without_guards(rule.query()) == declared
                    && rule.hold() == alert.hold
                    && rule.keep_firing() == alert.keep_firing
                    && rule.labels().any(|label| label == ("severity", alert.severity.as_str()))
                    && rule.annotations().any(|text| text == ("action", alert.action))
            });
            require(exists, format!("no rule matches the alert {}", alert.name));
            require(
                self.documentation.contains(&format!("### {}\n", alert.name))
                    && self.documentation.contains(alert.action),
                format!("the documentation lacks {}", alert.name),
            );
        }
        let alerts = bundle.alerts().count();
        let steps = bundle.series().iter().flat_map(|series| series.steps()).count();
        let derived = bundle.series().len() - recorded.len() + steps;
        require(
            rules.len() == alerts + derived,
            format!("{} rules, not {alerts} + {derived}", rules.len()),
        );
        mismatches
    }
}

/// Returns the text of `query` without parentheses around its operands, and without the guards against
/// interpolation that a rule adds to a limit on latency.
fn without_guards(query: &Query) -> String {
    fn strip(node: &mut Node) {
        *node = node.unwrap_parens().clone();
        if let Node::Binary(binary) = node
            && binary.op == Op::Unless
            && binary.rhs.to_string().contains("and ignoring (le) histogram_quantile(")
        {
            *node = binary.lhs.clone();
        }
        node.children_mut().into_iter().for_each(strip);
    }
    let mut root = query.root().clone();
    strip(&mut root);
    root.to_string()
}

/// Starts an HTTP listener for `bundle`, and fetches the JSON from which the built-in dashboard
/// draws the bundle's panels.
fn fetch_builtin_dashboard(bundle: &Bundle) -> String {
    let engine = manual_engine(&Registry::new());
    let history = History::builder().start(&engine).unwrap();
    let listener = Listener::builder().query(Arc::new(history), Settings::default());
    let listener = listener.bundles([bundle.clone()]).bind(&engine, "127.0.0.1:0").unwrap();
    get(listener.local_addr(), "/api/v1/bundles").body
}

/// Returns the panels of the built-in dashboard.
fn builtin_panels(builtin_dashboard: &str) -> Vec<Value> {
    let mut response: Value = serde_json::from_str(builtin_dashboard).unwrap();
    let sections = response["data"][0]["sections"].take();
    let sections = sections.as_array().unwrap().iter();
    sections.flat_map(|section| section["panels"].as_array().unwrap().clone()).collect()
}

/// Returns the panels of all Grafana dashboards, including those in collapsed rows.
fn grafana_panels(dashboards: &str) -> Vec<Value> {
    let mut panels_json = Vec::new();
    for line in dashboards.lines() {
        let dashboard: Value = serde_json::from_str(line).unwrap();
        for row in dashboard["panels"].as_array().unwrap() {
            panels_json.extend(row["panels"].as_array().cloned().unwrap_or_default());
            panels_json.push(row.clone());
        }
    }
    panels_json
}

/// Describes how Grafana's unit, queries and thresholds differ from `panel`.
fn grafana_mismatches(panel: &Panel, panels_json: &[Value]) -> Vec<String> {
    let title = &panel.title;
    let mut matching = panels_json.iter().filter(|candidate| {
        candidate["title"] == title.as_str() && candidate["description"] == panel.question.as_str()
    });
    let Some(matching) = matching.next() else { return vec![format!("no panel {title:?}")] };
    let unit = match panel.unit {
        PanelUnit::Number => "short",
        PanelUnit::PerSecond => "cps",
        PanelUnit::Seconds => "s",
        PanelUnit::Bytes => "bytes",
        PanelUnit::BytesPerSecond => "binBps",
        PanelUnit::Ratio => "percentunit",
        other => panic!("{other:?}"),
    };
    let field = &matching["fieldConfig"]["defaults"];
    let mut differences = Vec::new();
    if field["unit"] != unit {
        differences.push(format!("Grafana's {title:?} is in {}, not {unit}", field["unit"]));
    }
    let targets = matching["targets"].as_array().map_or(0, Vec::len);
    if targets != panel.targets.len() {
        differences.push(format!("Grafana's {title:?} has {targets} lines"));
    }
    for threshold in &panel.thresholds {
        let steps = field["thresholds"]["steps"].as_array().into_iter().flatten();
        if steps.filter(|step| step["value"] == threshold.bound.value()).count() == 0 {
            differences.push(format!("no threshold of {}", threshold.alert));
        }
    }
    differences
}

/// Describes how the built-in dashboard's panel differs from `panel`.
fn builtin_mismatches(panel: &Panel, served: Option<&Value>) -> Vec<String> {
    let Some(served) = served else {
        return vec![format!("the dashboard lacks {:?}", panel.title)];
    };
    let unit = match panel.unit {
        PanelUnit::Number => "number",
        PanelUnit::PerSecond => "per_second",
        PanelUnit::Seconds => "seconds",
        PanelUnit::Bytes => "bytes",
        PanelUnit::BytesPerSecond => "bytes_per_second",
        PanelUnit::Ratio => "ratio",
        other => panic!("{other:?}"),
    };
    let expressions: Vec<_> =
        panel.targets.iter().map(|target| json!(target.expression("$window"))).collect();
    let bounds: Vec<_> = panel.thresholds.iter().map(|item| json!(item.bound.value())).collect();
    let field_of_each = |list: &str, key: &str| -> Vec<Value> {
        served[list].as_array().into_iter().flatten().map(|item| item[key].clone()).collect()
    };
    let pairs = [
        (served["title"].clone(), json!(panel.title)),
        (served["question"].clone(), json!(panel.question)),
        (served["unit"].clone(), json!(unit)),
        (json!(field_of_each("targets", "expression")), json!(expressions)),
        (json!(field_of_each("thresholds", "value")), json!(bounds)),
    ];
    let differences = pairs.into_iter().filter(|(served, declared)| served != declared);
    differences
        .map(|(served, declared)| format!("the dashboard has {served}, not {declared}"))
        .collect()
}

/// Returns a panel's kind and unit as they appear in the documentation.
fn describe(panel: &Panel) -> String {
    let kind = match panel.kind {
        PanelKind::Lines => "lines",
        PanelKind::Heatmap => "heat map",
        PanelKind::Timeline => "timeline",
        PanelKind::Figure => "figure",
        other => panic!("{other:?}"),
    };
    let unit = match panel.unit {
        PanelUnit::Number => "",
        PanelUnit::PerSecond => ", per second",
        PanelUnit::Seconds => ", in seconds",
        PanelUnit::Bytes => ", in bytes",
        PanelUnit::BytesPerSecond => ", in bytes per second",
        PanelUnit::Ratio => ", a ratio",
        other => panic!("{other:?}"),
    };
    format!("{kind}{unit}, from ")
}
