//! Prometheus and the history count all errors of a group that is being promoted.

use super::{Host, Leader};
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::time::Duration;
use tachometer::facade::consensus::{Groups, Reply};
use tachometer::query::{Answer, Query};
use tachometer::{Clock as _, Engine, History, ManualClock, Registry, Snapshot, Value};
use tachometer_engine::columns::{LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::{folders, run_isolated};

const INTERVAL: usize = 15;
const SECONDS: usize = 210;

/// The value of each series of errors, by its labels.
type Scrape = BTreeMap<String, u64>;

fn errors(snapshot: &Snapshot) -> Scrape {
    let mut scrape = Scrape::new();
    for series in snapshot.series().filter(|it| it.definition.name == "raft_requests_total") {
        if let (Some("error"), Value::Counter(count)) = (series.label("result"), &series.value) {
            let labels = series.labels.iter().map(|(name, value)| format!("{name}={value:?}"));
            scrape.insert(Vec::from_iter(labels).join(","), *count);
        }
    }
    scrape
}

/// Returns the scrapes in each phase, while a group fails 1,000 writes in ten seconds, is promoted and returns.
fn scrapes() -> Vec<Vec<Scrape>> {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let new_export = |_| LabelSums::new(&engine.handle(), &SumOver::new());
    let mut exports = Vec::from_iter((0..INTERVAL).map(new_export));
    let mut phases = vec![Vec::new(); INTERVAL];
    clock.drive_timers(|| {
        let groups = Groups::register(&registry).unwrap();
        let mut leader = Leader::start(&groups.group("orders/7"));
        for second in 0..SECONDS {
            leader.beat(&[2, 3]);
            let reply = if (30..40).contains(&second) { Reply::Failed } else { Reply::Served };
            for _ in 0..100 {
                leader.requests.start_write().reply(reply);
            }
            clock.advance(Duration::from_secs(1));
            let phase = second % INTERVAL;
            phases[phase].push(errors(&exports[phase].combine(&engine.refresh())));
        }
    });
    phases
}

#[test]
fn the_exported_total_never_falls() {
    run_isolated(|| {
        for scrapes in scrapes() {
            assert!(scrapes.iter().flat_map(Scrape::keys).any(|it| it.contains("orders/7")));
            let totals = Vec::from_iter(scrapes.iter().map(|it| it.values().sum::<u64>()));
            assert!(totals.is_sorted() && totals.last() == Some(&1_000), "{scrapes:?}");
        }
    });
}

#[test]
fn each_error_is_an_increase_between_two_scrapes() {
    run_isolated(|| {
        for scrapes in scrapes() {
            let mut increase = 0;
            for (before, after) in scrapes.iter().zip(&scrapes[1..]) {
                for (labels, count) in after {
                    increase += before.get(labels).map_or(0, |earlier| count - earlier);
                }
            }
            assert_eq!(increase, 1_000, "{scrapes:?}");
        }
    });
}

#[test]
fn each_error_is_an_increase_in_the_history() {
    Host::with(1, |host| {
        let history = History::builder().start(&host.engine).unwrap();
        for (seconds, reply) in [(5, Reply::Served), (10, Reply::Failed), (100, Reply::Served)] {
            host.run(seconds, |_, leader| (0..20).for_each(|_| leader.write(reply)));
            assert_eq!(host.count(["promoted"]), [u64::from(reply == Reply::Failed)]);
        }
        let query = Query::parse(r#"sum(increase(raft_requests_total{result="error"}[1h]))"#);
        let now_ms = host.clock.now().unix.as_millis() as i64;
        let answer = query.unwrap().instant(&history, now_ms, &Default::default()).unwrap();
        let Answer::Vector(sums) = answer else { panic!("{answer:?}") };
        // `increase` extrapolates beyond the ends of a series, here by up to a second at each.
        let increase = sums[0].value.as_float().unwrap();
        assert!((1_000.0..1_200.0).contains(&increase), "{increase}");
    });
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_sees_each_error_at_every_phase_of_a_scrape() {
    run_isolated(|| {
        let mut test = "tests:\n".to_owned();
        for (phase, scrapes) in scrapes().iter().enumerate() {
            test += &format!("- name: phase {phase}\n  interval: {INTERVAL}s\n  input_series:\n");
            for labels in BTreeSet::from_iter(scrapes.iter().flat_map(Scrape::keys)) {
                let value = |it: &Scrape| it.get(labels).map_or("stale".to_owned(), u64::to_string);
                let values = Vec::from_iter(scrapes.iter().map(value)).join(" ");
                test += &format!("  - {{series: 'errors{{{labels}}}', values: '{values}'}}\n");
            }
            // `increase` extrapolates beyond the ends of a series, so only the first of these is exact.
            test += "  promql_expr_test:\n";
            for (expression, value) in [
                ("sum(max_over_time(errors[1h]) - min_over_time(errors[1h]))", 1_000),
                ("sum(increase(errors[1h])) >= bool 1000", 1),
            ] {
                test += &format!(
                    "  - {{expr: '{expression}', eval_time: {SECONDS}s, \
                     exp_samples: [{{labels: '{{}}', value: {value}}}]}}\n"
                );
            }
        }
        let file = folders::scratch().join(format!("promotion-{}.yml", std::process::id()));
        std::fs::write(&file, test).unwrap();
        let output = Command::new("promtool").args(["test", "rules"]).arg(&file).output().unwrap();
        std::fs::remove_file(file).unwrap();
        let text = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
    });
}
