//! The five things that come of one declaration: handles, series on the page, panels (of the live page and of Grafana), rules, a
//! page of documentation. Each is held against the declaration; what does not fit is told.

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer::declare::{Bundle, Condition, Panel, PanelKind, PanelUnit};
use tachometer::query::Settings;
use tachometer::rules::RuleFile;
use tachometer::{History, Kind, Listener, Registry, generate};
use test_support::by_hand;
use test_support::http::client::get;

/// The artefacts of a bundle.
#[derive(Clone)]
pub struct Artefacts {
    /// The names of the handles, without prefix.
    pub handles: Vec<String>,
    /// `/metrics`, after something was recorded in every series.
    pub page: String,
    /// The dashboards, as text.
    pub dashboards: String,
    /// What the live page is told of panels, as text.
    pub live: String,
    pub rules: String,
    pub documentation: String,
}

impl Artefacts {
    pub fn of(bundle: &Bundle, handles: &[&str], page: &str, documentation: &str) -> Artefacts {
        let bundles = [bundle.clone()];
        let dashboards: Vec<_> =
            generate::grafana(&bundles).iter().map(|one| one.to_json().to_string()).collect();
        Artefacts {
            handles: handles.iter().map(|&name| name.to_owned()).collect(),
            page: page.to_owned(),
            dashboards: dashboards.join("\n"),
            live: live(bundle),
            rules: generate::rules(&bundles).unwrap().iter().map(RuleFile::to_yaml).collect(),
            documentation: documentation.to_owned(),
        }
    }

    /// Where they are not what `bundle` says.
    pub fn drifts(&self, bundle: &Bundle) -> Vec<String> {
        let mut drifts = Vec::new();
        let mut demand = |is_so: bool, what: String| {
            if !is_so {
                drifts.push(what);
            }
        };
        let recorded: Vec<_> =
            bundle.series().iter().filter(|series| series.expression().is_none()).collect();
        let names: Vec<_> = recorded.iter().map(|series| series.name().to_owned()).collect();
        demand(names == self.handles, format!("handles: {:?}, declared: {names:?}", self.handles));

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
                demand(
                    self.page.lines().any(|own| own == line),
                    format!("/metrics lacks {line:?}"),
                );
            }
            let samples = self.page.lines().filter(|line| {
                let sample = line.split(['{', ' ']).next().unwrap_or_default();
                let stem = ["_bucket", "_count", "_sum"]
                    .iter()
                    .find_map(|suffix| sample.strip_suffix(suffix));
                sample == name || (kind == "histogram" && stem == Some(name))
            });
            let declared: BTreeSet<_> =
                series.labels().iter().map(|label| label.name.clone()).collect();
            let mut found = 0;
            for line in samples {
                found += 1;
                let labels = crate::page::labels(line);
                let own: BTreeSet<_> =
                    labels.keys().filter(|label| *label != "le").cloned().collect();
                demand(own == declared, format!("{line:?} has not the labels {declared:?}"));
                for label in series.labels() {
                    let is_known = |value: &String| {
                        label.values.is_none_or(|all| all.contains(&value.as_str()))
                    };
                    demand(
                        labels.get(&label.name).is_none_or(is_known),
                        format!("{line:?}: not in {label:?}"),
                    );
                }
            }
            demand(found > 0, format!("/metrics has no sample of {name}"));
        }
        let own = |name: &str| bundle.series().iter().any(|series| series.full_name() == name);
        for line in self.page.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
            let name = line.split(' ').next().unwrap_or_default();
            demand(
                !name.starts_with(bundle.prefix()) || own(name),
                format!("/metrics has {name}, which is not declared"),
            );
        }

        let file = RuleFile::parse("rules.yml", &self.rules).unwrap();
        let rules: Vec<_> = file.groups().iter().flat_map(|group| group.rules()).collect();
        let drawn = drawn(&self.dashboards);
        let live = shown(&self.live);
        for series in bundle.series() {
            let live: Vec<_> =
                live.iter().filter(|panel| panel["metric"] == series.full_name()).collect();
            let panels = series.panels();
            demand(
                live.len() == panels.len(),
                format!("the live page has {} panels of {}", live.len(), series.full_name()),
            );
            for (nth, panel) in panels.iter().enumerate() {
                for what in in_grafana(panel, &drawn) {
                    demand(false, what);
                }
                for what in on_the_live_page(panel, live.get(nth).copied()) {
                    demand(false, what);
                }
                let words = format!("*{}*: {}", panel.title, in_words(panel));
                demand(
                    self.documentation.contains(&words),
                    format!("the documentation has no {words:?}"),
                );
            }
            if let Some(expression) = series.expression() {
                let is_there = rules.iter().any(|rule| {
                    !rule.is_alert()
                        && rule.name() == series.full_name()
                        && rule.query().text() == expression
                });
                demand(is_there, format!("no rule records {}", series.full_name()));
            }
            demand(
                self.documentation.contains(&format!("| `{}` ", series.full_name())),
                format!("the documentation lacks {}", series.full_name()),
            );
        }
        for alert in bundle.alerts() {
            let is_there = rules.iter().any(|rule| {
                let expression = match &alert.condition {
                    Condition::Beyond { expression, bound } => {
                        let text = rule.query().text();
                        text.contains(expression.as_str()) && text.ends_with(&bound.to_string())
                    }
                    Condition::Any { expression } => rule.query().text() == expression,
                    other => panic!("{other:?}"),
                };
                rule.is_alert()
                    && rule.name() == alert.name
                    && expression
                    && rule.hold() == alert.hold
                    && rule.keep_firing() == alert.keep_firing
                    && rule.labels().any(|label| label == ("severity", alert.severity.as_str()))
                    && rule.annotations().any(|text| text == ("action", alert.action))
            });
            demand(is_there, format!("no rule is the alert {}", alert.name));
            demand(
                self.documentation.contains(&format!("### {}\n", alert.name))
                    && self.documentation.contains(alert.action),
                format!("the documentation lacks {}", alert.name),
            );
        }
        let (alerts, derived) = (bundle.alerts().count(), bundle.series().len() - recorded.len());
        demand(
            rules.len() == alerts + derived,
            format!("{} rules, not {alerts} + {derived}", rules.len()),
        );
        drifts
    }
}

/// What the listener tells the live page of a bundle.
fn live(bundle: &Bundle) -> String {
    let engine = by_hand(&Registry::new());
    let history = History::builder().start(&engine).unwrap();
    let listener = Listener::builder().query(Arc::new(history), Settings::default());
    let listener = listener.bundles([bundle.clone()]).bind(&engine, "127.0.0.1:0").unwrap();
    get(listener.local_addr(), "/api/v1/bundles").body
}

/// The panels that the live page is told of.
fn shown(live: &str) -> Vec<Value> {
    let mut answer: Value = serde_json::from_str(live).unwrap();
    let sections = answer["data"][0]["sections"].take();
    let sections = sections.as_array().unwrap().iter();
    sections.flat_map(|section| section["panels"].as_array().unwrap().clone()).collect()
}

/// The panels of all dashboards, those in closed rows included.
fn drawn(dashboards: &str) -> Vec<Value> {
    let mut drawn = Vec::new();
    for line in dashboards.lines() {
        let dashboard: Value = serde_json::from_str(line).unwrap();
        for row in dashboard["panels"].as_array().unwrap() {
            drawn.extend(row["panels"].as_array().cloned().unwrap_or_default());
            drawn.push(row.clone());
        }
    }
    drawn
}

/// What of a panel Grafana does not have: its unit, its lines, its bounds.
fn in_grafana(panel: &Panel, drawn: &[Value]) -> Vec<String> {
    let title = &panel.title;
    let mut own = drawn.iter().filter(|one| {
        one["title"] == title.as_str() && one["description"] == panel.question.as_str()
    });
    let Some(own) = own.next() else { return vec![format!("no panel {title:?}")] };
    let unit = match panel.unit {
        PanelUnit::Number => "short",
        PanelUnit::PerSecond => "cps",
        PanelUnit::Seconds => "s",
        PanelUnit::Bytes => "bytes",
        PanelUnit::BytesPerSecond => "binBps",
        PanelUnit::Ratio => "percentunit",
        other => panic!("{other:?}"),
    };
    let field = &own["fieldConfig"]["defaults"];
    let mut wrong = Vec::new();
    if field["unit"] != unit {
        wrong.push(format!("Grafana's {title:?} is in {}, not {unit}", field["unit"]));
    }
    let targets = own["targets"].as_array().map_or(0, Vec::len);
    if targets != panel.targets.len() {
        wrong.push(format!("Grafana's {title:?} has {targets} lines"));
    }
    for threshold in &panel.thresholds {
        let steps = field["thresholds"]["steps"].as_array().into_iter().flatten();
        if steps.filter(|step| step["value"] == threshold.bound.value()).count() == 0 {
            wrong.push(format!("no threshold of {}", threshold.alert));
        }
    }
    wrong
}

/// What of a panel the live page is not told.
fn on_the_live_page(panel: &Panel, told: Option<&Value>) -> Vec<String> {
    let Some(told) = told else { return vec![format!("the live page lacks {:?}", panel.title)] };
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
    let bounds: Vec<_> = panel.thresholds.iter().map(|one| json!(one.bound.value())).collect();
    let of = |list: &str, key: &str| -> Vec<Value> {
        told[list].as_array().into_iter().flatten().map(|one| one[key].clone()).collect()
    };
    let pairs = [
        (told["title"].clone(), json!(panel.title)),
        (told["question"].clone(), json!(panel.question)),
        (told["unit"].clone(), json!(unit)),
        (json!(of("targets", "expression")), json!(expressions)),
        (json!(of("thresholds", "value")), json!(bounds)),
    ];
    let wrong = pairs.into_iter().filter(|(told, declared)| told != declared);
    wrong.map(|(told, declared)| format!("the live page has {told}, not {declared}")).collect()
}

/// Kind and unit of a panel, as the documentation has them.
fn in_words(panel: &Panel) -> String {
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
