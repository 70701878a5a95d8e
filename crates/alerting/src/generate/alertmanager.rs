//! An Alertmanager configuration that makes the trouble of one cluster one page.
//!
//! Pages and warnings are separate groups, because a page that joined a group of warnings would wait for
//! that group's interval. An alert is inhibited only if its [`Role`] in the catalogue says so.
//!
//! A silenced alert still inhibits. A node's page therefore inhibits only the pages of that node, or else
//! silencing one node for repair would hide the outage of its cluster. A silenced alert also opens its group,
//! after which the first page that is not silenced waits for the group's interval. So that interval is short.

use tachometer_catalogue::labels::GROUP_LABELS;
use tachometer_catalogue::meaning::{CLUSTER_ALERTS, Role, names};
use tachometer_diagnosis::Roles;

/// Returns `alertmanager.yml` for the [checked](crate::check_label_role) `roles` of labels. Its receivers
/// post to the URL `webhook`.
///
/// A role may also be `group`. Rules take each label without a role to separate groups, but Alertmanager
/// compares only the labels that it is told.
pub fn alertmanager_config(roles: &[(String, String)], webhook: &str) -> String {
    let (of_groups, others): (Vec<_>, Vec<_>) = roles.iter().partition(|(_, role)| role == "group");
    let roles = Roles::usual().with(others.iter().map(|(name, role)| (&**name, &**role)));
    let mut group = roles.clusters();
    for name in of_groups.iter().map(|(name, _)| &**name).chain(GROUP_LABELS) {
        if !group.iter().any(|known| known == name) {
            group.push(name.to_owned());
        }
    }
    format!(
        r#"route:
  receiver: warnings
  group_by: [alertname, {cluster}]
  routes:
  - matchers: ['severity =~ "(?i)page|failing|critical|error"']
    receiver: pages
    group_wait: 5s
    # A page waits this long at most if a silenced node has opened its group.
    group_interval: 1m
    routes:
    # One page for each cluster. Lost or diverging data pages separately.
    - matchers: ['alertname =~ "{CLUSTER_ALERTS}"', 'alertname !~ "{damage}"']
      group_by: [{cluster}]
  - matchers: ['alertname =~ "{CLUSTER_ALERTS}"']
    group_by: [{cluster}]
    group_wait: 30s
    # Some warnings outlast their fault by five minutes.
    group_interval: 10m
inhibit_rules:
# An outage stands for the pages that follow from it, but a node speaks only for itself.
- source_matchers: ['alertname =~ "{outages}"']
  target_matchers: ['alertname =~ "{consequences}"']
  equal: [{group}, {node}]
# A page stands for the warnings that point to no cause.
- source_matchers: ['alertname =~ "(Raft|HotStuff).*"', 'severity = "critical"', 'component = "consensus"']
  target_matchers: ['alertname =~ "{symptoms}"', 'severity = "warning"']
  equal: [{group}]
receivers:
- name: pages
  webhook_configs: [{{url: {url}}}]
- name: warnings
  webhook_configs: [{{url: {url}}}]
"#,
        cluster = roles.clusters().join(", "),
        group = group.join(", "),
        node = roles.nodes(),
        damage = names(Role::Damage).join("|"),
        outages = names(Role::Outage).join("|"),
        consequences = names(Role::Consequence).join("|"),
        symptoms = names(Role::Symptom).join("|"),
        url = serde_json::Value::from(webhook),
    )
}
