//! `tacho top` for a process with many Raft groups, and for a process that declares no bundles of
//! panels.

use tachometer::rules::RuleFile;
use tachometer::{Registry, Unit};

use crate::common::broker::{Broker, Process};
use crate::common::command::{output, tacho};

fn screen(process: &Process) -> String {
    let (output, out, err) = output(tacho("top --once --range 1m").arg(process.url()));
    assert!(output.status.success(), "{err}");
    out
}

/// Returns the screen row below the title of a panel, including the part in a neighbouring panel.
fn first_row<'a>(screen: &'a str, title: &str) -> &'a str {
    let mut rows = screen.lines().skip_while(|row| !row.contains(&format!("╭ {title} ─")));
    rows.nth(1).unwrap_or_else(|| panic!("{title} is missing in\n{screen}"))
}

#[test]
#[ignore = "slow"]
fn a_stopped_node_has_one_row_and_the_worst_series_come_first() {
    let mut broker = Broker::start(120);
    broker.stop_node_3();
    broker.run(3);
    let text = screen(&broker.process);
    assert!(text.lines().next().is_some_and(|row| row.contains(" pending ")), "{text}");

    broker.run(6);
    let text = screen(&broker.process);
    // The process leads a third of the 120 groups, and has two followers in each of them.
    let rows: Vec<&str> = text.lines().filter(|row| row.starts_with("firing")).collect();
    assert!(matches!(rows[..], [row] if row.contains("node 3 (40 groups)")), "{text}");
    let lag = first_row(&text, "Follower lag");
    assert!(lag.contains(Broker::WORST_GROUP) && lag.contains("9.00 s"), "{text}");
    // The panel shows 4 of those 80 followers.
    assert!(text.contains("… and 76 more"), "{text}");
    assert!(first_row(&text, "Role").contains("none"), "{text}");
    assert!(!text.contains("replica"), "{text}");
}

#[test]
fn a_service_without_bundles_has_panels() {
    let registry = Registry::new();
    let orders = registry.counter("orders_total", "Orders placed.").expect("a counter");
    let wait = registry.metric("wait_seconds", "The wait.").unit(Unit::Seconds);
    let wait = wait.peak_gauge().expect("a gauge");
    let file = "groups: [{name: g, rules: [{alert: Always, expr: vector(1)}]}]";
    let rules = RuleFile::parse("rules.yml", file).expect("rules");
    let has_health = true;
    let mut process = Process::start(&registry, rules, has_health);
    for _ in 0..10 {
        orders.add(7);
        wait.set(9.0);
        wait.set(2.0);
        process.advance(1);
    }
    let text = screen(&process);
    assert!(first_row(&text, "orders_total").contains("7/s"), "{text}");
    // The peak gauge is one panel, and the alerts' own series have none.
    assert_eq!(text.matches('╭').count(), 2, "{text}");
    let peak = first_row(&text, "wait_seconds");
    assert!(peak.contains("│max ") && peak.contains("9.00 s"), "{text}");
}
