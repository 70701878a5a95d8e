//! The rules that page when a server's samples of a service are too late or too few to judge it.
//!
//! A rate needs two samples in its window. If they arrive late, or their nodes push and have died, the
//! other rules have no result, which looks like health. These rules count the samples in the shortest
//! window. An idle service is heard, because its counters have samples although they do not rise.
//!
//! A process that takes its own samples, and a fleet that scrapes, do not need them.

use std::time::Duration;

use tachometer::declare::{Alert, Bundle, Series, Severity};
use tachometer::rules::RuleFile;
use tachometer_alerting::rules::status::Layout;

const RAFT: &str = "raft";

/// The ID of each bundle that judges clients, and the series of which each of its nodes has one.
const SERVICES: [(&str, &[&str]); 5] = [
    (RAFT, &["raft_commit_index"]),
    ("http", &["http_route_outcomes_total"]),
    ("canary", &[r#"canary_requests_total{canary!=""}"#]),
    ("event_store", &["allsource_events_ingested_total", "allsource_http_requests_total"]),
    ("event_store_control_plane", &["allsource_control_plane_http_requests_total"]),
];

/// Is 2 for a node that is heard, 1 for one that is not, and 0 for one that has left. That 0 ends
/// before the lookback of five minutes, so a node that falls silent never has it.
const STATE: &str = "service:node_heard:state";
/// The last time at which a service was seen to be unheard, or 0. It outlasts the series of the nodes.
const UNHEARD: &str = "service:unheard:timestamp_seconds";

/// How long the page outlasts those series. The service may have been removed on purpose.
const MEMORY_SECONDS: u64 = 24 * 3_600;
/// An alert needs a lack of samples both now and in this range. Unlike `for`, that also finds a delay
/// which empties the window only before each new sample.
const EARLIER: &str = "[30s] offset 30s";
const KEEP_FIRING: Duration = Duration::from_secs(45);

/// Returns `unheard.yml` for the services among `bundles`, which have a sample every `interval`.
pub(crate) fn rules(bundles: &[Bundle], interval: Duration) -> Option<RuleFile> {
    let cluster = Layout::default().clusters().join(", ");
    let mut series = Series::recorded("unheard", "");
    let mut states = Vec::new();
    let mut exception = String::new();
    for (id, selectors) in SERVICES {
        if bundles.iter().any(|bundle| bundle.id() == id) {
            let name = format!("service:{id}_node_heard:state");
            series = series.step(&name, node_states(id, selectors, &cluster, &exception));
            if id == RAFT {
                // A lost Raft node is judged with its cluster, even if it alone had a route or a canary.
                exception = format!(" unless {name} < 2");
            }
            states.push(format!(r#"label_replace({name}, "bundle", "{id}", "", "")"#));
        }
    }
    if states.is_empty() {
        return None;
    }
    // Targets that return have no series of a route until its first request. The range bridges a
    // restart of the server.
    let unheard = format!(
        "time() * (max by ({cluster}, bundle) ({STATE}) == bool 1) \
         or 0 * ({UNHEARD} > 0) and on ({cluster}) min by ({cluster}) (up) == 1 \
         or last_over_time({UNHEARD}[1h]) > time() - {MEMORY_SECONDS}"
    );
    series = series.step(STATE, states.join(" or ")).step(UNHEARD, unheard);
    series = series.alert(page()).alert(warning());
    // As the rules of a bundle, they follow the roles of labels.
    let bundle = Bundle::new(("Unheard", "Unheard", ""), ("", "", &[]), vec![series]);
    let file = RuleFile::of_bundles("unheard.yml", [&bundle]).expect("the rules are valid");
    Some(file.sampled_every(interval))
}

/// Returns the [`STATE`] of one bundle's nodes. It does not call `time`, so a cluster whose delay the
/// [mirror](crate::mirror) makes up for is heard.
fn node_states(id: &str, selectors: &[&str], cluster: &str, exception: &str) -> String {
    let (mut heard, mut expected, mut recent) = (Vec::new(), Vec::new(), Vec::new());
    for selector in selectors {
        let was_present = format!("present_over_time({selector}[4m])");
        heard.push(format!("count_over_time({selector}[15s]) > 1"));
        expected.push((*selector).to_owned());
        // `raft_targets.yml` watches the Raft nodes that are scraped.
        if id == RAFT {
            heard.push(format!("{selector} and on (job, instance) up"));
        } else {
            expected.push(format!("{was_present} and on (job, instance) up == 0"));
        }
        recent.push(was_present);
    }
    let nodes = format!("group by ({cluster}, instance)");
    format!(
        "2 * {nodes} ({}) or {nodes} ({}){exception} or 0 * {nodes} ({})",
        heard.join(" or "),
        expected.join(" or "),
        recent.join(" or ")
    )
}

fn page() -> Alert {
    let condition = format!("{UNHEARD} > 0 and max_over_time({UNHEARD}{EARLIER}) > 0");
    Alert::when("ServiceUnheard", condition)
        .keep_firing(KEEP_FIRING)
        .severity(Severity::Critical)
        .component("metrics")
        .summary("No node has recent {{ $labels.bundle }} metrics")
        .description("The nodes have died, or their samples are too late or too rare to be judged.")
        .action(
            "Check that the nodes run, their clocks, and the delay of scrapes and pushes. If the \
             service was removed on purpose, silence this alert for 25 hours.",
        )
}

/// A Raft node has `RaftDataStale` instead.
fn warning() -> Alert {
    let condition =
        format!(r#"{STATE}{{bundle!="{RAFT}"}} == 1 and min_over_time({STATE}{EARLIER}) == 1"#);
    Alert::when("ServiceDataStale", condition)
        .keep_firing(KEEP_FIRING)
        .component("metrics")
        .summary("{{ $labels.instance }} has no recent {{ $labels.bundle }} metrics")
        .description("The requests of this node are not judged.")
        .action("Check that it runs, its clock, and the delay of its scrapes or pushes.")
}
