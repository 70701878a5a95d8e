//! Tests against a real Alertmanager, which must accept alerts, list them and forward them to a
//! mock webhook, including after an outage.

use super::changes::parse_time_ms;
use super::node::{Node, node_with};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tachometer::notify::{Alertmanager, Notifier, Webhook};
use tachometer::query::Labels;
use tachometer::rules::RuleSettings;
use test_support::loopback::{WAIT_TIMEOUT, free_address, wait, wait_until};
use test_support::push::fake::FakeServer;
use test_support::push::real::{RealServer, get};

const MS: Duration = Duration::from_millis(1);

/// Starts an Alertmanager that immediately forwards every alert to `hook`. It keeps no state across
/// restarts.
fn alertmanager(name: &str, address: SocketAddr, hook: &FakeServer) -> RealServer {
    alertmanager_with(name, address, hook, &[], "/am/-/ready")
}

/// Like [`alertmanager`], with extra arguments. If `ready_path` is not empty, waits until the
/// server responds to a request for that path.
pub fn alertmanager_with(
    name: &str,
    address: SocketAddr,
    hook: &FakeServer,
    extra_args: &[&str],
    ready_path: &str,
) -> RealServer {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("alertmanager-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    let config = format!(
        "route: {{receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 100ms, repeat_interval: 1h}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: '{}', send_resolved: true}}]}}]\n",
        hook.url()
    );
    let file = folder.join("alertmanager.yml");
    std::fs::write(&file, config).unwrap();
    let arguments = [
        format!("--config.file={}", file.display()),
        format!("--storage.path={}", folder.join("data").display()),
        format!("--web.listen-address={address}"),
        "--cluster.listen-address=".to_owned(),
        "--web.route-prefix=/am".to_owned(),
    ];
    let arguments = arguments.iter().map(String::as_str).chain(extra_args.iter().copied());
    let arguments: Vec<&str> = arguments.collect();
    RealServer::start("prometheus-alertmanager", &arguments, address, ready_path)
}

fn settings() -> RuleSettings {
    RuleSettings {
        external_labels: Labels::new([("node", "n1")]),
        external_url: "http://node:9464".to_owned(),
        ..RuleSettings::default()
    }
}

fn handler_for(address: SocketAddr) -> Alertmanager {
    Alertmanager::new([format!("http://{address}/am")]).retry(10 * MS, 100 * MS)
}

/// Waits until `hook` has received a message whose first alert has the given `group` label and
/// `status`, and returns that message.
pub fn wait_for_message(hook: &FakeServer, group: &str, status: &str) -> Value {
    wait(|| {
        let requests = hook.requests();
        let mut bodies =
            requests.iter().map(|request| serde_json::from_str::<Value>(&request.body).unwrap());
        let is_match = |body: &Value| {
            body["alerts"][0]["labels"]["group"] == group && body["alerts"][0]["status"] == status
        };
        bodies.find(is_match).ok_or_else(|| format!("no {group} {status} among {}", requests.len()))
    })
}

/// Returns the `group` labels of the alerts that Alertmanager lists as active.
fn active_groups(address: SocketAddr) -> Vec<String> {
    let alerts: Vec<Value> = serde_json::from_str(&get(address, "/am/api/v2/alerts")).unwrap();
    let group = |alert: &Value| alert["labels"]["group"].as_str().unwrap().to_owned();
    let mut groups: Vec<_> = alerts.iter().map(group).collect();
    groups.sort();
    groups
}

/// Evaluates the rules at the wall-clock time, which is the time that Alertmanager uses.
pub fn step_to_now(node: &mut Node, notifier: &Notifier, without_leader: &[&str]) {
    // No rule group is due until at least a second has passed.
    test_support::loopback::wait_until("the next second", || {
        crate::notify::node::wall_ms() - node.now_ms >= 1_000
    });
    let elapsed_ms = crate::notify::node::wall_ms() - node.now_ms;
    node.step_by(elapsed_ms, notifier, without_leader);
}

#[test]
#[ignore = "needs Alertmanager"]
fn alertmanager_forwards_alerts_to_a_webhook() {
    // Alertmanager posts to `hook`, and our webhook handler posts to `direct_hook`.
    let hook = FakeServer::always_ok("127.0.0.1:0");
    let direct_hook = FakeServer::always_ok("127.0.0.1:0");
    let address = free_address();
    let _real = alertmanager("forwarding", address, &hook);
    let mut node = node_with(crate::notify::node::RULES, settings());
    node.now_ms -= 1_000;
    let notifier = node.notifier().handler("am", handler_for(address));
    let notifier = notifier.handler("hook", Webhook::new(direct_hook.url())).start().unwrap();
    step_to_now(&mut node, &notifier, &["a \"b\"\nc"]);
    let fired = wait_for_message(&hook, "a \"b\"\nc", "firing");

    let url = format!("--alertmanager.url=http://{address}/am");
    let listed = Command::new("amtool").args([&url, "alert", "query", "-o", "json"]).output();
    let listed = listed.unwrap();
    let listed: Vec<Value> = serde_json::from_slice(&listed.stdout).unwrap();
    assert_eq!(listed.len(), 1, "{listed:?}");
    assert_eq!(listed[0]["labels"]["alertname"], "NoLeader");
    assert_eq!(listed[0]["labels"]["node"], "n1");
    assert_eq!(listed[0]["status"]["state"], "active");
    let ends = parse_time_ms(listed[0]["endsAt"].as_str().unwrap());
    // A firing alert expires after four resend delays of one minute.
    assert_eq!(ends - node.now_ms, 240_000);

    step_to_now(&mut node, &notifier, &[]);
    let resolved = wait_for_message(&hook, "a \"b\"\nc", "resolved");
    assert_eq!(parse_time_ms(resolved["alerts"][0]["endsAt"].as_str().unwrap()), node.now_ms);
    wait_until("the alert to resolve", || active_groups(address).is_empty());

    // Our webhook handler sends the same messages.
    let ours = [
        wait_for_message(&direct_hook, "a \"b\"\nc", "firing"),
        wait_for_message(&direct_hook, "a \"b\"\nc", "resolved"),
    ];
    for (theirs, ours) in [fired, resolved].iter().zip(&ours) {
        let names = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
        let mut our_names = names(ours);
        our_names.retain(|name| name != "text");
        assert_eq!(names(theirs), our_names);
        assert_eq!(names(&theirs["alerts"][0]), names(&ours["alerts"][0]));
        for field in ["status", "version", "truncatedAlerts", "commonLabels", "commonAnnotations"] {
            assert_eq!(theirs[field], ours[field], "{field}");
        }
        for field in ["status", "labels", "annotations", "generatorURL", "fingerprint"] {
            assert_eq!(theirs["alerts"][0][field], ours["alerts"][0][field], "{field}");
        }
        for field in ["startsAt", "endsAt"] {
            let [theirs, ours] =
                [theirs, ours].map(|body| body["alerts"][0][field].as_str().unwrap().to_owned());
            // The year 1 stands for an unknown time, which `parse_time_ms` cannot parse.
            if theirs.starts_with("0001") {
                assert_eq!(theirs, ours);
            } else {
                assert_eq!(parse_time_ms(&theirs), parse_time_ms(&ours), "{field}");
            }
        }
    }
}

#[test]
#[ignore = "needs Alertmanager"]
fn no_alert_is_lost_during_an_alertmanager_outage() {
    let hook = FakeServer::always_ok("127.0.0.1:0");
    let addresses = test_support::loopback::free_addresses(2);
    let running = alertmanager("first", addresses[0], &hook);
    let mut node = node_with(crate::notify::node::RULES, settings());
    node.now_ms -= 1_000;
    let both = addresses.iter().map(|address| format!("http://{address}/am"));
    let both = Alertmanager::new(both).retry(10 * MS, 100 * MS);
    let notifier = node.notifier().handler("am", both).start().unwrap();
    // The second Alertmanager is down, which does not delay delivery to the first.
    step_to_now(&mut node, &notifier, &["a", "b"]);
    wait_for_message(&hook, "a", "firing");
    drop(running);
    step_to_now(&mut node, &notifier, &["b", "c"]);
    wait_until("both endpoints to fail", || {
        notifier.status().iter().all(|status| status.last_error.is_some() && status.waiting > 0)
    });
    let queued: BTreeMap<_, _> =
        notifier.status().iter().map(|s| (s.endpoint.clone(), s.waiting)).collect();
    assert_eq!(queued[&format!("http://{}", addresses[0])], 2, "a resolved, c fires");
    assert_eq!(queued[&format!("http://{}", addresses[1])], 4, "a and b fire, too");
    let hook_after_outage = FakeServer::always_ok("127.0.0.1:0");
    let _both = [("first-restarted", addresses[0]), ("second", addresses[1])]
        .map(|(name, address)| alertmanager(name, address, &hook_after_outage));
    // The first Alertmanager lost alert b in the restart, and b is not yet due to be resent.
    wait_until("c to reach the first Alertmanager", || active_groups(addresses[0]) == ["c"]);
    wait_until("b and c to reach the second Alertmanager", || {
        active_groups(addresses[1]) == ["b", "c"]
    });
    wait_for_message(&hook_after_outage, "c", "firing");
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    // Each endpoint received four notifications: `a`, `b` and `c` fired, and `a` resolved.
    assert!(notifier.status().iter().all(|status| status.dropped == 0 && status.sent == 4));
}
