//! Type-checks dashboards against Grafana's published TypeScript types.

use serde_json::Value;
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use tachometer::declare::{Panel, PanelKind, PanelUnit};
use tachometer::generate::{self, Dashboard};

/// Returns the directory in which Grafana's types and the TypeScript compiler are installed.
fn tools_dir() -> std::path::PathBuf {
    test_support::folders::tool("grafana-types")
}

/// An edit that makes a dashboard invalid.
type Mutation = fn(&mut Value);

/// Returns a TypeScript program that declares the dashboards as typed constants. Each panel and its
/// type-specific parts get separate constants, because the compiler would otherwise not report
/// their unknown keys. `types.ts` imports or defines the types of the constants.
fn program(dashboards: &[Value]) -> String {
    let mut program = include_str!("types.ts").to_owned();
    let mut declare = |name: &str, type_name: &str, value: &Value| {
        writeln!(program, "export const {name}: {type_name} = {value};").unwrap();
    };
    for (nth, dashboard) in dashboards.iter().enumerate() {
        declare(&format!("dashboard{nth}"), "Plain<Dashboard>", dashboard);
        let rows = dashboard["panels"].as_array().unwrap();
        let nested_panels = rows.iter().filter_map(|row| row["panels"].as_array()).flatten();
        for (index, panel) in rows.iter().chain(nested_panels).enumerate() {
            let kind = &panel["type"];
            let name = format!("dashboard{nth}panel{index}");
            if kind == "row" {
                declare(&name, "Plain<RowPanel>", panel);
                continue;
            }
            declare(&name, "Plain<Panel>", panel);
            declare(&format!("{name}options"), &format!("Options[{kind}]"), &panel["options"]);
            let custom = &panel["fieldConfig"]["defaults"]["custom"];
            declare(&format!("{name}custom"), &format!("Custom[{kind}]"), custom);
            declare(&format!("{name}targets"), "Array<Plain<Query>>", &panel["targets"]);
        }
    }
    program
}

/// Returns the compiler's errors for `program`. Each line is truncated to keep failures readable.
fn type_errors(dir: &Path, name: &str, program: &str) -> Vec<String> {
    let file = dir.join(format!("{name}.ts"));
    std::fs::write(&file, program).unwrap();
    let options = [
        "--noEmit",
        "--strict",
        "--skipLibCheck",
        "--module",
        "esnext",
        "--moduleResolution",
        "bundler",
    ];
    let output = Command::new("node")
        .arg(dir.join("node_modules/typescript/lib/tsc.js"))
        .args(options)
        .arg(&file)
        .current_dir(dir)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success() || text.contains("error TS"),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.lines().map(|line| line.chars().take(600).collect()).collect()
}

#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn dashboards_match_the_grafana_types() {
    let dir = &tools_dir();
    let mut dashboards = generate::grafana(&tachometer::catalogue::declarations());
    // Add a custom dashboard with the features that the built-in ones do not use.
    let figure = Panel::new("Clients", PanelKind::Figure)
        .asks("How many?")
        .plots("sum(up)", "")
        .shown_in(PanelUnit::Number);
    dashboards.push(Dashboard::new("Custom").row("A row", [figure]).closed_row("Another", []));
    let json: Vec<_> = dashboards.iter().map(Dashboard::to_json).collect();
    let errors = type_errors(dir, "dashboards", &program(&json));
    assert!(errors.is_empty(), "{errors:#?}");
}

/// Proves that the type check detects misspelt keys, invalid enum values and wrong types.
#[test]
#[ignore = "needs TypeScript and Grafana's types"]
fn invalid_dashboards_fail_the_type_check() {
    let dir = &tools_dir();
    let panel = Panel::new("Clients", PanelKind::Lines).plots("sum(up)", "");
    let valid = Dashboard::new("Custom").row("A row", [panel]).to_json();
    // Each mutation is paired with text that the compiler's error must contain. Panel 0 is the
    // row's header, so the mutations change panel 1.
    let mutations: [(&str, Mutation); 5] = [
        ("titel", |json| json["panels"][1]["titel"] = Value::from("x")),
        ("\"dotted\"", |json| {
            json["panels"][1]["fieldConfig"]["defaults"]["custom"]["thresholdsStyle"]["mode"] =
                Value::from("dotted");
        }),
        ("Type '7'", |json| json["graphTooltip"] = Value::from(7)),
        ("Type 'string' is not assignable to type 'number'", |json| {
            json["schemaVersion"] = Value::from("39")
        }),
        ("Type 'null'", |json| json["panels"][1]["targets"][0]["expr"] = Value::Null),
    ];
    let mut invalid = Vec::new();
    for (_, mutate) in &mutations {
        let mut dashboard = valid.clone();
        mutate(&mut dashboard);
        invalid.push(dashboard);
    }
    let errors = type_errors(dir, "wrong", &program(&invalid)).concat();
    for (text, _) in &mutations {
        assert!(errors.contains(text), "{text} is not reported: {errors}");
    }
}
