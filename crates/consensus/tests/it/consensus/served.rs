//! The page and the warning for clients, on a sound group whose application reports its requests.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tachometer::catalogue::raft::RaftConditionMetrics;
use tachometer::facade::consensus::{PendingRequest, Probe, Reply, Requests};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer::{Clock as _, History, ManualClock, Registry};
use tachometer_alerting::built_in::{expect_latency, make_portable};
use test_support::{manual_engine_with_clock, run_isolated};

const PAGE: &str = "RaftClientsUnserved";
const WARNING: &str = "RaftClientsDegraded";

/// The requests of one node.
struct Clients {
    second: u64,
    requests: Requests,
    /// The open requests, each with the second and the way in which it ends.
    open: VecDeque<(u64, Reply, PendingRequest)>,
}

impl Clients {
    /// Starts `count` writes, which end with `reply` after `seconds`.
    fn write(&mut self, count: usize, reply: Reply, seconds: u64) {
        for _ in 0..count {
            let request = self.requests.start_write();
            if seconds == 0 {
                request.reply(reply);
            } else {
                self.open.push_back((self.second + seconds, reply, request));
            }
        }
    }
}

/// The seconds in which an alert fired, and its last description.
#[derive(Debug, Default)]
struct Fired {
    seconds: Vec<u64>,
    description: String,
}

fn shipped() -> Vec<RuleFile> {
    vec![RuleFile::of_bundles("raft.yml", [&RaftConditionMetrics::declaration()]).unwrap()]
}

/// Calls `act` once a second for three minutes, beside 300 served reads a second.
fn run(files: Vec<RuleFile>, act: impl Fn(&mut Clients)) -> BTreeMap<String, Fired> {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let mut rules = Rules::new(files, RuleSettings::default());
    let mut fired = BTreeMap::<String, Fired>::new();
    clock.drive_timers(|| {
        let requests = Probe::register(&registry).unwrap().requests();
        let mut clients = Clients { second: 0, requests, open: VecDeque::new() };
        while clients.second < 180 {
            while clients.open.front().is_some_and(|(end, ..)| *end <= clients.second) {
                let (_, reply, request) = clients.open.pop_front().unwrap();
                request.reply(reply);
            }
            (0..300).for_each(|_| clients.requests.start_read().reply(Reply::Served));
            act(&mut clients);
            clients.second += 1;
            clock.advance(Duration::from_secs(1));
            engine.refresh();
            assert_eq!(rules.evaluate(clock.now().unix.as_millis() as i64, &history).failures, 0);
            for (_, name, alert) in rules.alerts() {
                if alert.state == AlertState::Firing {
                    let fired = fired.entry(name.to_owned()).or_default();
                    fired.seconds.push(clients.second);
                    fired.description = alert.annotations.get("description").unwrap().to_owned();
                }
            }
        }
    });
    fired
}

/// Returns each alert that has fired, with its description.
fn sentences(fired: &BTreeMap<String, Fired>) -> Vec<(&str, &str)> {
    fired.iter().map(|(name, fired)| (name.as_str(), fired.description.as_str())).collect()
}

#[test]
#[ignore = "slow"]
fn the_alert_says_which_share_of_which_operation_suffers_and_how() {
    run_isolated(|| {
        let cases = [
            ([0, 1, 0], (PAGE, "100% of the recent writes were failing.")),
            ([65, 10, 25], (PAGE, "35% of the recent writes were late or failing.")),
            ([91, 5, 4], (WARNING, "9% of the recent writes were failing or late.")),
        ];
        for ([served, failed, late], expected) in cases {
            let fired = run(shipped(), |clients| {
                clients.write(served, Reply::Served, 0);
                clients.write(failed, Reply::Failed, 0);
                clients.write(late, Reply::Served, 1);
            });
            assert_eq!(sentences(&fired), [expected]);
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_portable_rule_decides_each_threshold_as_the_exact_one_does() {
    run_isolated(|| {
        for late in [1, 3, 19, 21, 99, 101] {
            let [exact, portable] = [false, true].map(|is_portable| {
                let mut files = shipped();
                if is_portable {
                    make_portable(&mut files);
                }
                // After so many good requests, only `OUTAGE_SHARE` can page early.
                let fired = run(files, |clients| match clients.second {
                    0..30 if late > 50 => clients.write(3_000, Reply::Served, 0),
                    _ => {
                        clients.write(200 - late, Reply::Served, 0);
                        clients.write(late, Reply::Served, 1);
                    }
                });
                let is_outage = |fired: &Fired| late > 50 && fired.seconds[0] < 60;
                Vec::from_iter(fired.into_iter().map(|(name, fired)| (name, is_outage(&fired))))
            });
            assert_eq!(exact.is_empty(), late == 1);
            assert_eq!(portable, exact, "{late} of 200");
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_portable_rule_rounds_the_late_share_of_a_native_histogram_down() {
    run_isolated(|| {
        let mut files = shipped();
        make_portable(&mut files);
        expect_latency(&mut files, Duration::from_millis(1_500));
        let fired = run(files, |clients| {
            clients.write(60, Reply::Served, 1);
            clients.write(40, Reply::Served, 2);
        });
        assert_eq!(sentences(&fired), [(PAGE, "At least 30% of the recent writes were late.")]);
    });
}

#[test]
#[ignore = "slow"]
fn a_request_is_late_or_hangs_only_beyond_the_expected_latency() {
    run_isolated(|| {
        let cases = [
            (Reply::Served, 9, None),
            (Reply::Cancelled, 9, Some("cancelled")),
            (Reply::Cancelled, 11, Some("late")),
            (Reply::Served, 1_000, Some("hanging")),
        ];
        for (reply, seconds, how) in cases {
            let mut files = shipped();
            expect_latency(&mut files, Duration::from_secs(10));
            let fired = run(files, |clients| clients.write(2, reply, seconds));
            match how {
                Some(how) => assert!(fired[PAGE].description.contains(how), "{fired:?}"),
                None => assert_eq!(sentences(&fired), []),
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn early_cancellations_page_only_if_hardly_any_request_is_answered() {
    run_isolated(|| {
        for (other, pages) in
            [(Reply::Redirected, true), (Reply::Served, false), (Reply::Ignored, false)]
        {
            let fired = run(shipped(), |clients| {
                clients.write(
                    10,
                    if clients.second < 30 { Reply::Served } else { Reply::Cancelled },
                    0,
                );
                clients.write(1, other, 0);
            });
            let page = (PAGE, "100% of the recent writes were cancelled.");
            assert_eq!(sentences(&fired), Vec::from_iter(pages.then_some(page)), "{other:?}");
            assert!(!pages || fired[PAGE].seconds[0] <= 30 + 45, "{fired:?}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_few_requests_that_hang_for_good_warn() {
    run_isolated(|| {
        let fired = run(shipped(), |clients| {
            clients.write(38, Reply::Served, 0);
            if clients.second == 30 {
                clients.write(30, Reply::Served, 1_000);
            }
        });
        assert_eq!(sentences(&fired), [(WARNING, "5% of the recent writes were hanging.")]);
    });
}

#[test]
#[ignore = "slow"]
fn one_interruption_is_quiet_even_with_a_storm_of_retries() {
    run_isolated(|| {
        let fired = run(shipped(), |clients| match clients.second {
            30..=35 => clients.write(1_000, Reply::Failed, 0),
            _ => clients.write(1, Reply::Served, 0),
        });
        assert_eq!(sentences(&fired), []);
    });
}

#[test]
#[ignore = "slow"]
fn an_outage_pages_although_waiting_clients_send_little() {
    run_isolated(|| {
        let fired = run(shipped(), |clients| match clients.second {
            30..60 => clients.write(1, Reply::Failed, 0),
            _ => clients.write(500, Reply::Served, 0),
        });
        assert_eq!(Vec::from_iter(fired.keys()), [PAGE]);
        assert_eq!(fired[PAGE].seconds, Vec::from_iter(54..119));
    });
}

#[test]
#[ignore = "slow"]
fn a_fault_that_keeps_returning_is_one_page() {
    run_isolated(|| {
        let fired = run(shipped(), |clients| {
            let reply = if clients.second % 50 < 8 { Reply::Failed } else { Reply::Served };
            clients.write(10, reply, 0);
        });
        let seconds = &fired[PAGE].seconds;
        assert!(seconds[0] < 70, "{seconds:?}");
        assert_eq!(*seconds, Vec::from_iter(seconds[0]..=180));
    });
}

#[test]
fn the_manual_prints_the_whole_rule_and_it_is_short() {
    let manual = include_str!("../../../../../docs/consensus/paging.md");
    let (_, rest) = manual.split_once("```yaml").unwrap();
    let (rules, _) = rest.split_once("```").unwrap();
    let nodes = "instance, exported_instance, pod, host, rack, zone, replica, node_id, node";
    let rules = rules.replace("NODES", nodes).replace('\n', "\n  ");
    let printed =
        RuleFile::parse("clients.md", &format!("groups:\n- name: manual\n  rules:{rules}"))
            .unwrap();

    let of_clients = |file: &RuleFile| {
        let mut rules = Vec::new();
        for rule in file.groups()[0].rules() {
            if rule.name().starts_with("raft:requests") || rule.name().starts_with("RaftClients") {
                let text: String = rule.query().text().split_whitespace().collect();
                rules.push((rule.name().to_owned(), text, rule.hold(), rule.keep_firing()));
            }
        }
        rules
    };
    let mut files = shipped();
    assert_eq!(of_clients(&printed), of_clients(&files[0]));

    // This is the longer form. Each selector but that of `ALERTS` begins with the prefix.
    make_portable(&mut files);
    let selectors =
        of_clients(&files[0]).into_iter().map(|(_, text, ..)| text.matches("raft").count());
    assert!(selectors.sum::<usize>() <= 36);
}
