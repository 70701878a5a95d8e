//! An incident of many groups is explained by a few of them.

use super::{Activity, Fixture, Group, Watched, compare, raft_rules, with_bindings};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::notify::{Log, Notifier};
use tachometer::query::Settings;
use tachometer::rules::{Alert, RuleFile, RuleManager};

const GROUPS: usize = 60;

fn groups(fixture: &Fixture, activity: Activity) -> Vec<Group> {
    let register = |number: usize| {
        Group::register(&fixture.registry, [("group", &number.to_string()), ("zone", "z")])
    };
    (0..GROUPS).map(|number| Group { activity, ..register(number) }).collect()
}

fn run(fixture: &mut Fixture, groups: &mut [Group], seconds: usize) {
    for _ in 0..seconds {
        groups
            .iter_mut()
            .for_each(|group| group.run_one_second(fixture.now_ms, &mut fixture.random));
        fixture.snapshot();
    }
}

fn alerts(manager: &RuleManager) -> Vec<Alert> {
    manager.read(|rules| rules.alerts().map(|(.., alert)| alert.clone()).collect())
}

/// Counts the alerts of `rule` by the node and the cause that they name.
fn blamed(manager: &RuleManager, rule: &str) -> Vec<(String, usize)> {
    let mut counts = BTreeMap::new();
    for alert in alerts(manager).iter().filter(|it| it.labels.get("alertname") == Some(rule)) {
        let parts = ["diagnosis_node", "diagnosis_cause"]
            .map(|it| alert.annotations.get(it).unwrap_or("-"));
        *counts.entry(parts.join(" ")).or_default() += 1;
    }
    Vec::from_iter(counts)
}

/// Evaluates `file`. The function ends the log of its alerts, and returns it.
fn logging(fixture: &Fixture, file: RuleFile) -> (RuleManager, impl FnOnce() -> String + use<>) {
    let (mut reader, writer) = std::io::pipe().unwrap();
    let log = std::thread::spawn(move || {
        let mut text = String::new();
        reader.read_to_string(&mut text).map(|_| text)
    });
    let notifier = Arc::new(
        Notifier::builder(&fixture.engine).handler("log", Log::to(writer)).start().unwrap(),
    );
    let manager = RuleManager::builder().file(file).observer(notifier.clone());
    let manager = manager.start(&fixture.engine, &fixture.history).unwrap();
    (manager, move || {
        notifier.shutdown(Duration::from_secs(600));
        log.join().unwrap().unwrap()
    })
}

#[test]
fn raft_alerts_without_a_diagnosis_share_a_line_and_others_do_not() {
    let mut fixture = Fixture::new(1);
    let rules =
        ["RaftDataStale", "Own"].map(|name| format!("{{alert: {name}, expr: age}}")).join(", ");
    let file = RuleFile::parse("rules.yml", &format!("groups: [{{name: g, rules: [{rules}]}}]"));
    let (_manager, read_log) = logging(&fixture, file.unwrap());
    for group in 0..GROUPS {
        let scope = fixture.registry.scope([("group", group.to_string())]).unwrap();
        scope.gauge("age", "Test.").unwrap().set(11.0);
    }
    run(&mut fixture, &mut [], 2);
    let log = read_log();
    let counts = [" alert=RaftDataStale", "similar_alerts=59", " alert=Own"]
        .map(|it| log.matches(it).count());
    assert_eq!(counts, [1, 1, GROUPS], "{log}");
}

#[test]
#[ignore = "slow"]
fn one_cause_is_one_line_and_second_faults_are_still_named() {
    let mut fixture = Fixture::new(1);
    let (manager, read_log) = logging(&fixture, raft_rules());
    let mut groups = groups(&fixture, Activity::Busy);
    run(&mut fixture, &mut groups, 15);
    groups.iter_mut().for_each(|group| group.activity = Activity::SlowDisk);
    groups[37].activity = Activity::SilentFollower;
    groups[48].activity = Activity::Busy;
    let apply = groups[48].operations.oldest_age.member(["apply"]);
    apply.set(8.0);
    run(&mut fixture, &mut groups, 35);

    assert_eq!(blamed(&manager, "RaftWritesSlow"), [("1 disk".to_owned(), GROUPS - 2)]);
    assert_eq!(blamed(&manager, "RaftFollowerSilent"), [("2 unknown".to_owned(), 1)]);
    assert_eq!(blamed(&manager, "RaftOperationStalled"), [("1 state_machine".to_owned(), 1)]);
    let log = read_log();
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains("alert=RaftWritesSlow")));
    assert!(matches!(lines[..], [line] if line.contains("similar_alerts=57")), "{log}");
    assert!(log.contains("labels.group=37") && log.contains("labels.group=48"), "{log}");
}

#[test]
fn the_diagnosis_reads_three_examples_and_passes_on_only_what_they_agree_on() {
    let mut fixture = Fixture::new(2);
    let mut groups = groups(&fixture, Activity::Stuck);
    let text = "groups: [{name: g, rules: [{alert: RaftStuck, expr: max without (node) (raft_node_info)}]}]";
    let source = Arc::new(Watched(fixture.history.clone(), Mutex::default()));
    let manager = RuleManager::builder().file(RuleFile::parse("rules.yml", text).unwrap());
    let manager = manager.start_over(&fixture.engine, source.clone()).unwrap();
    run(&mut fixture, &mut groups, 3);
    assert_eq!(blamed(&manager, "RaftStuck"), [("1 disk".to_owned(), GROUPS)]);
    assert_eq!(*source.1.lock().unwrap(), BTreeSet::from(["0", "1", "10"].map(str::to_owned)));

    groups[0].activity = Activity::Idle;
    let apply = groups[0].operations.oldest_age.member(["apply"]);
    apply.set(8.0);
    run(&mut fixture, &mut groups, 1);
    let expected = [("- -", GROUPS - 3), ("1 disk", 2), ("1 state_machine", 1)];
    assert_eq!(
        blamed(&manager, "RaftStuck"),
        expected.map(|(text, count)| (text.to_owned(), count))
    );
}

/// The same rules as an operator's file have no shortcuts: they skip no fallible operand and keep no text.
#[test]
#[ignore = "slow"]
fn many_alerts_have_the_states_and_values_of_a_full_evaluation() {
    use Activity::*;
    let mut fixture = Fixture::new(3);
    let files = [RuleFile::parse("raft.yml", &raft_rules().to_yaml()).unwrap(), raft_rules()];
    let managers = files.map(|file| {
        RuleManager::builder().file(file).start(&fixture.engine, &fixture.history).unwrap()
    });
    let mut groups = groups(&fixture, Busy);
    let (mut most, mut lags) = (0, 0);
    for second in 0..100 {
        let common = [Busy, SlowDisk, SlowDisk, Leaderless, Idle][second / 20];
        for group in &mut groups {
            group.peers[0].lag_seconds.set(second as f64 / 2.0);
            match fixture.random.below(200) {
                0 => group.activity = Uncommitted,
                1 => group.activity = FailingRequests,
                2..50 => group.activity = common,
                _ => {}
            }
        }
        run(&mut fixture, &mut groups, 1);
        let [full, short] = managers.each_ref().map(alerts);
        most = most.max(short.len());
        for alert in short.iter().filter(|it| it.labels.get("alertname") == Some("RaftFollowerLag"))
        {
            let text = alert.annotations.get("description").unwrap();
            let shown: f64 =
                text.rsplit(' ').next().unwrap().trim_end_matches("s.").parse().unwrap();
            assert!((shown..=shown * 1.125).contains(&alert.value), "{alert:?}");
            lags += 1;
        }
        let bare = |alert| Alert { annotations: Default::default(), ..alert };
        // The file has the same rules in smaller groups, and so in another order.
        let [full, short] = [full, short].map(|mut all| {
            all.sort_by(|a, b| a.labels.cmp(&b.labels));
            Vec::from_iter(all.into_iter().map(bare))
        });
        assert_eq!(short, full, "at {second}");
    }
    assert!(most > 3 * GROUPS && lags > 0, "{most}");
}

#[test]
fn quantiles_of_sums_match_the_general_evaluator() {
    let mut fixture = Fixture::new(4);
    let mut queries = ["without (c)", "without (b)", "by ()"].map(|grouping| {
        let rates = "rate(wait{a='1'}[2s]) or rate(wait[4s])";
        with_bindings(&format!("histogram_quantile(0.9, sum {grouping} ({rates}))"))
    });
    let mut bound = [0; 3];
    for _ in 0..200 {
        for index in 0..4 {
            let labels = [("a", (index / 2).to_string()), ("b", (index % 2).to_string())];
            let wait = fixture.registry.scope(labels).unwrap().histogram("wait", "Test.").unwrap();
            if fixture.random.below(12) == 0 {
                (0..5).for_each(|_| wait.record(fixture.random.magnitude(20)));
            }
        }
        fixture.snapshot();
        for (query, bound) in queries.iter_mut().zip(&mut bound) {
            *bound += usize::from(compare(&fixture, query, &Settings::default()).is_some());
        }
    }
    assert!(bound[0] > 190 && (1..200).contains(&bound[2]), "{bound:?}");
}
