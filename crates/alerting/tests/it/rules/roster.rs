//! Who should be there, with the labels that scrapers attach.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::query::{Matcher, QueryError, STALE, Series, Settings, Source};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer::{catalogue, declare::Bundle};
use tachometer_alerting::built_in::{Scraper, fix_roles, record_roles, roster_rules};
use tachometer_diagnosis::{Layout, Survey, survey};
use test_support::promql::memory::MemorySource;

const INTERVAL: i64 = 5;
const START: i64 = 1 << 30;
/// The seconds at which the replicas meet their fates, and at which the data ends.
const CHANGE: i64 = 60;
const END: i64 = 150;
const SCRAPERS: [Scraper; 2] = [Scraper::Prometheus, Scraper::Fleet];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Runs,
    /// It loses its leader.
    IsCutOff,
    Dies,
    /// Its process restarts, and never registers the probe.
    HangsAtStart,
    /// Its probe is dropped.
    Stops,
    Unregisters,
    /// Its target is removed.
    Leaves,
    /// It begins to lead a membership of its own.
    Secedes,
    /// Its node runs without a membership, as in a replay of its log.
    Recovers,
    IsRemoved,
    BecomesLearner,
}
use Fate::*;

/// The samples of each series, by its labels in the form `a=b c=d`.
struct World(Scraper, BTreeMap<String, BTreeMap<i64, f64>>);

impl World {
    fn new(scraper: Scraper) -> World {
        World(scraper, BTreeMap::new())
    }

    /// Adds a group that node 1 leads. In the labels of its `targets`, `#` stands for the ID.
    fn group(mut self, targets: &str, own: &str, fates: [Fate; 3]) -> World {
        for (id, time) in
            (1..=3).flat_map(|id| (0..=END / INTERVAL).map(move |n| (id, n * INTERVAL)))
        {
            let fates = if time < CHANGE { [Runs; 3] } else { fates };
            let (fate, target) = (fates[id - 1], targets.replace('#', &id.to_string()));
            let mut add = |series: String, value: f64| {
                self.1.entry(format!("__name__={series}")).or_default().insert(time, value);
            };
            let (is_up, instance) = (fate != Dies, target.split(' ').next().unwrap());
            match (fate, self.0) {
                (Leaves, _) => continue,
                (_, Scraper::Prometheus) => {
                    add(format!("up {target}"), is_up.into());
                    add(format!("scrape_duration_seconds {target}"), 0.01);
                }
                (_, Scraper::Fleet) => {
                    add(format!("fleet_target_up {instance}"), is_up.into());
                    add(format!("fleet_target_failure {instance}"), (!is_up).into());
                }
            }
            if is_up {
                let started = if fate == HangsAtStart { CHANGE } else { -1_000 };
                add(format!("process_start_time_seconds {target}"), (START + started) as f64);
            }
            if matches!(fate, Dies | HangsAtStart | Unregisters) {
                continue;
            }
            let mut add = |series: &str, value| add(format!("raft_{series} {target} {own}"), value);
            let (serves, since) =
                (id == 1 && fate == Runs || fate == Secedes, (time - CHANGE) as f64);
            add(&format!("node_info node={id}"), 1.0);
            add("member", (!matches!(fate, Recovers | IsRemoved)).into());
            for name in
                ["commit_index", "current_term", "log_append_duration_seconds_bucket le=+Inf"]
            {
                add(name, 1.0);
            }
            add(
                "cluster_size",
                match fate {
                    Recovers => 0.0,
                    Secedes => 1.0,
                    _ => 3.0,
                },
            );
            add("running", (fate != Stops).into());
            add("serving", serves.into());
            add("serving_seconds_total", if serves { time as f64 } else { 0.0 });
            add("quorum_absent_seconds", if fate == IsCutOff { since } else { 0.0 });
            for member in (1..=3).filter(|member| fate != Secedes || *member == id) {
                add(
                    &format!("node_state node={member}"),
                    if fates[member - 1] == BecomesLearner { 4.0 } else { 3.0 },
                );
                if serves && member != id {
                    let silence = if fates[member - 1] == Runs { 0.0 } else { since };
                    add(&format!("follower_silence_seconds follower={member}"), silence);
                    add(
                        &format!("follower_last_heartbeat_timestamp_seconds follower={member}"),
                        1.0,
                    );
                }
            }
        }
        self
    }

    fn source(&self) -> MemorySource {
        self.1.iter().fold(MemorySource(Vec::new()), |source, (labels, samples)| {
            let labels: Vec<_> = labels.split(' ').filter_map(|it| it.split_once('=')).collect();
            let end = (samples.keys().last().unwrap() + INTERVAL, STALE);
            let samples = samples.clone().into_iter().chain([end]);
            source.with(
                &labels,
                &Vec::from_iter(samples.map(|(at, value)| ((START + at) * 1_000, value))),
            )
        })
    }

    /// Returns each page with its last diagnosis. All of them must last.
    fn pages_with(&self, adapt: impl Fn(&mut Vec<RuleFile>)) -> Vec<String> {
        let interval = Duration::from_secs(INTERVAL as u64);
        let bundles: Vec<_> =
            catalogue::declarations().into_iter().take(3).map(Bundle::where_present).collect();
        let file = RuleFile::of_bundles("raft.yml", &bundles).unwrap().sampled_every(interval);
        let mut files = vec![file, roster_rules(self.0, interval)];
        adapt(&mut files);
        let (mut rules, source) = (Rules::new(files, RuleSettings::default()), self.source());
        for time in (0..=END).step_by(INTERVAL as usize) {
            let evaluation = rules.evaluate((START + time) * 1_000, &source);
            assert_eq!(
                evaluation.failures,
                0,
                "{:?}",
                Vec::from_iter(rules.status().map(|it| it.2))
            );
        }
        let pages = rules.alerts().filter(|(.., alert)| {
            alert.fired_at_ms.is_some() && alert.labels.get("severity") == Some("critical")
        });
        let pages = pages.map(|(_, name, alert)| {
            assert_eq!(alert.state, AlertState::Firing, "{alert:?}");
            let text = alert.annotations.get("diagnosis").unwrap_or_default();
            let is_running = |(series, samples): (&String, &BTreeMap<i64, f64>)| {
                series.contains("=raft_running instance=n") && samples.get(&END) == Some(&1.0)
            };
            let is_of_all = text.contains("its Raft node is not") && !self.1.iter().any(is_running);
            assert!(!is_of_all || text.starts_with("All 3"), "{text}");
            let is_prod = alert.labels.iter().any(|(_, value)| value == "prod");
            let cause = alert.annotations.get("diagnosis_cause").unwrap_or("-");
            format!("{name}{} {cause}", if is_prod { " prod" } else { "" })
        });
        BTreeSet::from_iter(pages).into_iter().collect()
    }

    fn pages(&self) -> Vec<String> {
        self.pages_with(|_| {})
    }

    /// Like `pages`, for generated files, in which no role can be inferred.
    fn generated_pages(&self, roles: &[(&str, &str)]) -> Vec<String> {
        self.pages_with(|files| {
            fix_roles(files, &setting(roles));
            for file in files {
                *file = RuleFile::parse(file.name(), &file.to_yaml()).unwrap();
            }
        })
    }

    fn survey(&self, time: i64) -> Survey {
        survey(&self.source(), (START + time) * 1_000, &Settings::default(), None, &[]).unwrap()
    }

    fn faults(&self) -> Vec<String> {
        let faults = self.survey(END).faults;
        let diagnoses = faults.iter().map(|fault| fault.diagnosis());
        diagnoses.map(|it| format!("{} {}", it.node.unwrap_or("all"), it.cause)).collect()
    }
}

fn setting(roles: &[(&str, &str)]) -> BTreeMap<String, String> {
    roles.iter().map(|(name, role)| ((*name).to_owned(), (*role).to_owned())).collect()
}

const NONE: [&str; 0] = [];

#[test]
#[ignore = "slow"]
fn one_lost_follower_does_not_page_whichever_labels_the_nodes_have() {
    let labels = ["region=r#", "job=j#", "dc=d# shelf=s#", "pod=p# apps_kubernetes_io_pod_index=#"];
    for (labels, scraper) in labels.into_iter().zip(SCRAPERS.into_iter().cycle()) {
        for fate in [IsCutOff, Dies, HangsAtStart] {
            let world =
                World::new(scraper).group(&format!("instance=n# {labels}"), "", [Runs, Runs, fate]);
            let before = world.survey(CHANGE - 1);
            assert_eq!(
                (before.groups, before.faults.len(), before.doubts),
                (1, 0, vec![]),
                "{labels}"
            );
            assert_eq!(world.pages(), NONE, "{labels} {fate:?}");
            assert_eq!(
                world.faults(),
                [if fate == IsCutOff { "3 network" } else { "3 down" }],
                "{labels} {fate:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_live_cluster_hides_no_dead_one() {
    let labels = ["env=@", "site=@", "zone=@", "site=@ region=r#"];
    for (index, labels) in labels.into_iter().enumerate() {
        for (fate, scraper) in
            [Dies, HangsAtStart, Stops].into_iter().zip(SCRAPERS.into_iter().cycle().skip(index))
        {
            let targets = |name| format!("instance=@# {labels}").replace('@', name);
            let world = World::new(scraper).group(&targets("prod"), "", [fate; 3]).group(
                &targets("test"),
                "",
                [Runs; 3],
            );
            assert_eq!(world.survey(CHANGE - 1).groups, 2, "{labels}");
            assert_eq!(
                world.pages(),
                ["RaftClusterDown prod down"],
                "{labels} {fate:?} {scraper:?}"
            );
            assert_eq!(world.faults(), ["all down"], "{labels} {fate:?} {scraper:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn nodes_without_a_vote_hide_no_outage() {
    for scraper in SCRAPERS {
        let pages = |fates| World::new(scraper).group("instance=n#", "", fates).pages().concat();
        for bystander in [Recovers, IsRemoved, BecomesLearner] {
            for fate in [HangsAtStart, Stops, Recovers] {
                let fates = [fate, fate, bystander];
                let page =
                    if fate == Recovers { "RaftClusterDown" } else { "RaftClusterDown down" };
                assert!(pages(fates).contains(page), "{fates:?} {scraper:?}");
            }
            assert_eq!(pages([Runs, Runs, bystander]), "");
        }
        assert!(!pages([IsRemoved; 3]).contains("RaftClusterDown"));
    }
}

#[test]
#[ignore = "slow"]
fn a_spare_does_not_keep_a_removed_group_expected() {
    for (fate, page) in [(Unregisters, ""), (Leaves, ""), (HangsAtStart, "RaftClusterDown down")] {
        let mut world =
            World::new(Scraper::Fleet).group("instance=n#", "group=g", [fate, fate, Recovers]);
        world
            .1
            .iter_mut()
            .filter(|it| it.0.contains("=n3"))
            .for_each(|it| *it.1 = it.1.split_off(&CHANGE));
        assert_eq!(world.pages().concat(), page, "{fate:?}");
    }
}

#[test]
fn targets_that_replace_a_cluster_must_run_raft() {
    for (cluster, pages) in [("prod", &["RaftClusterDown prod -"][..]), ("other", &[])] {
        let world = World::new(Scraper::Fleet).group("instance=old# cluster=prod", "", [Leaves; 3]);
        let mut world =
            world.group(&format!("instance=new# cluster={cluster}"), "", [HangsAtStart; 3]);
        world.1.retain(|series, _| !series.contains("=new") || !series.contains("=raft_"));
        assert_eq!(world.pages(), pages);
    }
}

#[test]
#[ignore = "slow"]
fn only_evidence_removes_a_group() {
    for scraper in SCRAPERS {
        let world = |others, fates| {
            World::new(scraper).group("instance=n#", "group=other", others).group(
                "instance=n#",
                "group=prod",
                fates,
            )
        };
        assert_eq!(world([Runs; 3], [Unregisters; 3]).pages(), NONE);
        assert_eq!(world([Runs, Runs, Dies], [Unregisters, Unregisters, Dies]).pages(), NONE);
        assert_eq!(world([Runs; 3], [HangsAtStart; 3]).pages(), ["RaftClusterDown prod -"]);
    }
    for fate in [Unregisters, Leaves] {
        assert_eq!(World::new(Scraper::Fleet).group("instance=n#", "", [fate; 3]).pages(), NONE);
    }
    // Service discovery also loses targets that nobody meant to remove.
    let world = World::new(Scraper::Prometheus).group("instance=a# site=prod", "", [Leaves; 3]);
    let world = world.group("instance=b# site=test", "", [Runs; 3]);
    assert_eq!(world.pages(), ["RaftClusterDown prod -"]);
    assert!(world.survey(END).doubts.concat().contains("site=\"prod\""));
}

#[test]
fn a_group_that_has_stopped_beside_a_running_one_is_listed() {
    for (last, expected) in [(Stops, [true, false]), (Runs, [false, true])] {
        let world = World::new(Scraper::Prometheus).group("instance=n#", "group=other", [Runs; 3]);
        let world = world.group("instance=n#", "group=prod", [Stops, Stops, last]);
        let unchecked = world.survey(END).unchecked.concat();
        let gaps = ["In 1 group, no visible replica is running", "Scrape the leader"];
        assert_eq!(gaps.map(|gap| unchecked.contains(gap)), expected, "{unchecked}");
    }
}

#[test]
#[ignore = "slow"]
fn generated_rules_know_the_usual_labels_and_follow_the_setting() {
    let world = |targets, fates| World::new(Scraper::Prometheus).group(targets, "", fates);
    let pods = world("instance=n# statefulset_kubernetes_io_pod_name=p#", [Runs, Runs, IsCutOff]);
    assert_eq!(pods.generated_pages(&[]), NONE);
    let regions = world("instance=n# region=r#", [Runs, Runs, Dies]);
    assert_eq!(regions.generated_pages(&[]).len(), 1);
    assert_eq!(regions.generated_pages(&[("region", "node")]), NONE);
    let sites =
        world("instance=a# site=prod", [Dies; 3]).group("instance=b# site=test", "", [Runs; 3]);
    for roles in [&[][..], &[("site", "cluster")]] {
        assert_eq!(sites.generated_pages(roles), ["RaftClusterDown prod down"]);
    }
}

#[test]
fn a_label_that_the_ids_leave_open_is_named_with_the_setting() {
    let world =
        World::new(Scraper::Prometheus).group("instance=a# shelf=a#", "", [Runs, Runs, IsCutOff]);
    let unchecked =
        world.group("instance=b# shelf=b#", "", [Runs; 3]).survey(END).unchecked.concat();
    assert!(
        unchecked.contains("whether shelf separates") && unchecked.contains("--label-role"),
        "{unchecked}"
    );

    let world =
        World::new(Scraper::Fleet).group("instance=n# shelf=s#", "", [Runs, Runs, IsCutOff]);
    assert!(!world.survey(END).unchecked.concat().contains("shelf"));
    let pages = world.pages_with(|files| record_roles(files, &setting(&[("shelf", "cluster")])));
    assert_eq!(pages, ["RaftNoQuorum unknown"], "the operator's word comes first");
}

#[test]
#[ignore = "slow"]
fn a_split_brain_pages_and_two_clusters_with_the_same_labels_do_not() {
    let world = World::new(Scraper::Fleet).group("instance=n#", "", [Runs, Runs, Secedes]);
    assert_eq!(world.pages(), ["RaftSplitBrain split_brain"]);
    let world = World::new(Scraper::Fleet).group("instance=a#", "", [Runs, Runs, Dies]);
    assert_eq!(world.group("instance=b#", "", [Runs; 3]).pages(), NONE);
}

#[test]
fn a_layout_outlasts_its_replicas_and_follows_the_operator() {
    let targets = "instance=n# job=db region=r# team=x";
    let world = World::new(Scraper::Prometheus).group(targets, "range=1", [Leaves; 3]);
    let source = world.group(targets, "range=2", [Leaves; 3]).source();
    let (mut layout, set) = (Layout::default(), [("region".to_owned(), "cluster".to_owned())]);
    for (time, given) in [(CHANGE / 2, &[][..]), (7 * 86_400, &[]), (CHANGE / 2, &set)] {
        layout = layout.next(&source, (START + time) * 1_000, &Settings::default(), given).unwrap();
        let separates = |name: &str| layout.groups().contains(&name.to_owned());
        assert_eq!(["range", "team", "instance"].map(separates), [true, false, false], "{time}");
        assert_eq!(separates("region"), !given.is_empty(), "{time}");
        assert_eq!(layout.places().contains(&"region"), given.is_empty(), "{time}");
    }
}

#[test]
fn viewers_share_the_search_for_absent_nodes_until_something_changes() {
    /// Notes whether more than an hour was read.
    struct Watched(MemorySource, AtomicBool);

    impl Source for Watched {
        fn select(
            &self,
            matchers: &[Matcher],
            from_ms: i64,
            to_ms: i64,
        ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
            self.1.fetch_or(to_ms - from_ms > 3_600_000, Ordering::Relaxed);
            self.0.select(matchers, from_ms, to_ms)
        }
    }

    let world = World::new(Scraper::Prometheus).group("instance=n#", "", [Runs, Runs, Dies]);
    let source = Watched(world.source(), AtomicBool::new(false));
    let mut layout = Layout::default();
    let mut searches = |time: i64, given: &[(String, String)]| {
        let time_ms = (START + time) * 1_000;
        layout = layout.clone().next(&source, time_ms, &Settings::default(), given).unwrap();
        source.1.swap(false, Ordering::Relaxed)
    };
    assert!(!searches(CHANGE - 1, &[]), "no node is absent");
    assert!(searches(CHANGE + 5, &[]), "a node has died");
    assert!(!searches(CHANGE + 5, &[]));
    assert!(!searches(CHANGE + 14, &[]));
    assert!(searches(CHANGE + 15, &[]), "the answer is old");
    assert!(searches(CHANGE + 15, &[("site".into(), "node".into())]), "the setting has changed");
}

#[test]
fn a_layout_doubts_a_label_that_may_have_either_role() {
    let doubt = |world: &World, given: &[(String, String)]| {
        let (source, settings) = (world.source(), Settings::default());
        let layout = Layout::default().next(&source, START * 1_000, &settings, given).unwrap();
        layout.doubt().map(str::to_owned)
    };
    let mixed = World::new(Scraper::Prometheus)
        .group("instance=g# cluster=global region=r#", "", [Runs; 3])
        .group("instance=a# cluster=local region=a", "", [Runs; 3])
        .group("instance=b# cluster=local region=b", "", [Runs; 3]);
    assert!(doubt(&mixed, &[]).unwrap().contains("whether region separates"));

    // A node in each of two regions, with its ID and a validator that it reports.
    for (nodes, is_doubtful) in
        [([(1, 9), (2, 9)], true), ([(1, 9), (1, 9)], false), ([(1, 8), (2, 9)], false)]
    {
        let mut world = World::new(Scraper::Prometheus);
        for (at, (id, validator)) in nodes.into_iter().enumerate() {
            for series in [
                format!("raft_node_info node={id}"),
                format!("hotstuff_validator_state validator={validator}"),
            ] {
                world.1.insert(
                    format!("__name__={series} instance={at} region={at}"),
                    [(0, 1.0)].into(),
                );
            }
        }
        assert_eq!(doubt(&world, &[]).is_some(), is_doubtful, "{nodes:?}");
        let unchecked = world.survey(0).unchecked.concat();
        assert_eq!(unchecked.contains("differ in region"), is_doubtful, "{unchecked}");
        for role in ["node", "cluster"] {
            assert_eq!(doubt(&world, &[("region".into(), role.into())]), None);
        }
    }
}

#[test]
fn a_target_that_is_gone_is_a_validator_only_in_the_cluster_of_a_chain() {
    let is_failing = |roles: &[(&str, &str)], job: &str, site: &str| {
        let gone = [("instance", "a"), ("job", job), ("site", site)];
        let validator = [("instance", "b"), ("job", "bft"), ("site", "east")];
        let mut source = MemorySource(Vec::new());
        for (name, labels, value) in [
            ("up", gone, 0.0),
            ("raft:node_known:timestamp_seconds", gone, 1.0),
            ("hotstuff_own_state", validator, 0.0),
        ] {
            let samples = Vec::from_iter((0..10).map(|second| (second * 1_000, value)));
            source = source.with(&[&[("__name__", name)], &labels[..]].concat(), &samples);
        }
        let bundles = [catalogue::hotstuff2::ParticipationMetrics::declaration()];
        let mut files = vec![RuleFile::of_bundles("bft.yml", &bundles).unwrap()];
        fix_roles(&mut files, &setting(roles));
        let file = RuleFile::parse("bft.yml", &files[0].to_yaml()).unwrap();
        let mut rules = Rules::new([file], RuleSettings::default());
        for second in 0..10 {
            assert_eq!(rules.evaluate(second * 1_000, &source).failures, 0);
        }
        rules.alerts().any(|(_, name, _)| name == "HotStuffOwnValidatorFailing")
    };
    assert!(is_failing(&[("site", "cluster")], "bft", "east"));
    assert!(!is_failing(&[("site", "cluster")], "bft", "west"));
    assert!(is_failing(&[("job", "node")], "other", "east"));
}
