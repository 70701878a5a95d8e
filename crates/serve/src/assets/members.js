// @ts-check
// Queries the facts about a Raft cluster, and joins them into one record for each node.
//
// A series is recorded by a *process*, which the labels in `labelRoles.places` identify. Any of them can be missing. Its label
// `node` or `follower` names the node that it is about. The queries aggregate over groups, so the size of the result depends only on
// the number of nodes.

import { labelRoles, withOwnNode } from "./nodes.js";

/** @typedef {{ labels: Record<string, string>, value: number }} Fact */
/**
 * @typedef {object} Member
 * @property {string | null} cluster The values of the labels that identify its cluster, or null if they are unknown.
 * @property {string} id Its Raft ID, or "" if that is unknown.
 * @property {string} instance
 * @property {string} state
 * @property {"good" | "warning" | "critical" | ""} tone
 * @property {string} [note] A detail of its state.
 * @property {number} [leads] The number of groups that it leads.
 * @property {number} [lag] The age of the oldest entry that it is missing, in seconds.
 * @property {number} [disk] Its longest recent log append, in seconds.
 * @property {number} [median] The median of its recent log appends, in seconds.
 * @property {number} [writing] The age of its oldest unfinished log write, in seconds.
 */

/** The values of `raft_node_state`. */
const ROLES = ["none", "leader", "candidate", "follower", "learner"];
/** The label that tells the results of the combined query apart. */
const FACT = "fact";

/**
 * One query for all facts.
 * @param {string} prefix The prefix of the Raft bundle's metrics.
 * @param {boolean} hasMedian Whether to read the median of the appends too.
 */
export function factsQuery(prefix, hasMedian) {
  const process = [...labelRoles.clusters, ...labelRoles.places].join(", ");
  const appends = `${prefix}log_append_duration_seconds`;
  /** A quantile of the appends, over the windows of the diagnosis. @param {number} quantile */
  const recent = (quantile) => ["15s", "$window"].map((window) => {
    return `histogram_quantile(${quantile}, sum by (${process}) (rate(${appends}[${window}]))) >= 0 `
      + `or histogram_quantile(${quantile}, sum by (le, ${process}) (rate(${appends}_bucket[${window}]))) >= 0`;
  }).join(" or ");
  const unflushed = `${prefix}unflushed_age_seconds`;
  const leading = `${prefix}isr_size > 0`;
  // The node decides when its loop is stuck, and reports 0 until then.
  const stalled = `${prefix}loop_stalled_seconds > 0`;
  // Only the terms of leaders count, because a candidate that is cut off raises its term without deposing anyone.
  const terms = `(${prefix}current_term and ${leading})`;
  const node = "node, exported_node";
  const places = [...labelRoles.places, "node"].join(", ");
  const facts = {
    id: `count by (${process}, ${node}) (${prefix}node_info)`,
    replicas: `count(${prefix}running)`,
    groups: `count by (${process}) (${prefix}running)`,
    running: `max by (${process}) (${prefix}running)`,
    failed: `max by (${process}) (${prefix}failed)`,
    // A node that is starting or has stopped reports that no node has a role, which says nothing about the others.
    roles: `count_values by (${process}, ${node}) ("role", ${prefix}node_state{remainder=""} unless `
      + `(${prefix}node_state == 0 and ignoring (${node}) ${prefix}current_leader < 0))`,
    // A remainder names the nodes of its groups, but not their roles.
    listed: `count by (${process}, ${node}) (${prefix}node_state{remainder!=""})`,
    rows: `sum by (${process}, condition) (${prefix}groups{remainder!="",condition=~"all|loop_stalled"})`,
    // An export of only the worst groups has the roles of those groups, but counts the leaders of all.
    leads: `sum by (${process}, ${node}) (${prefix}leader_partitions)`,
    leading: `count by (${process}) (${leading})`,
    deposed: `count by (${process}) (${terms} < ignoring (${places}) group_left () max without (${places}) ${terms} `
      + `or (${stalled} and ${leading}))`,
    stalled: `count by (${process}) (${stalled})`,
    lag: `max by (${[...labelRoles.clusters, "follower"].join(", ")}) (${prefix}follower_lag_seconds)`,
    disk: recent(1),
    ...hasMedian ? { median: recent(0.5) } : {},
    // A log that flushes in the background reports the wait as an age.
    flush: `max by (${process}) (max_over_time(${unflushed}[15s]) > 0)`,
    writing: `max by (${process}) (${prefix}operations_oldest_age_seconds{operation="log_write"} or ${unflushed})`,
    target: "max by (instance, node) (fleet_target_node)",
    up: "max by (instance) (fleet_target_up)",
    known: `count by (${labelRoles.clusters.join(", ")}, instance, replica) (raft:node_known:timestamp_seconds and on (instance) fleet_target_up == 0)`,
  };
  return Object.entries(facts).map(([name, text]) => `label_replace(${text}, "${FACT}", "${name}", "", "")`).join(" or ");
}

/**
 * The number of replicas that the query has read, in all groups.
 * @param {{ metric: Record<string, string>, value: [number, string] }[]} result The result of `factsQuery`.
 */
export const replicasOf = (result) => Number(result.find(({ metric }) => metric[FACT] === "replicas")?.value[1] ?? 0);

/** @param {Fact} fact */
const clusterOf = ({ labels }) => labelRoles.clusters.map((name) => labels[name]).filter(Boolean).join(" ");
/** @param {Fact} fact */
const processOf = (fact) => JSON.stringify([clusterOf(fact), ...labelRoles.places.map((name) => fact.labels[name])]);
/** @param {Fact} fact */
const roleOf = ({ labels }) => ROLES[Number(labels.role)];
/** @param {Fact[]} facts */
const highest = (facts) => facts.length ? Math.max(...facts.map(({ value }) => value)) : undefined;

/**
 * Returns a function that finds the facts of a name.
 * @param {{ metric: Record<string, string>, value: [number, string] }[]} result The result of `factsQuery`.
 * @returns {(name: string) => Fact[]}
 */
function factsOf(result) {
  const facts = result.map(({ metric, value }) => ({ labels: withOwnNode(metric), value: Number(value[1]) }))
    .filter(({ value }) => !Number.isNaN(value));
  return (name) => facts.filter(({ labels }) => labels[FACT] === name);
}

/**
 * The state of a node that has `roles` in its groups.
 * @param {Fact[]} roles
 * @returns {Pick<Member, "state" | "tone" | "note">}
 */
function stateOfRoles(roles) {
  const names = new Set(roles.map(roleOf).filter((name) => name !== "none"));
  if (names.size === 0) return { state: "running", tone: "" };
  if (names.size === 1) return { state: [...names][0], tone: names.has("candidate") ? "warning" : "good" };
  const elections = highest(roles.filter((fact) => roleOf(fact) === "candidate"));
  return { state: "running", tone: "good", note: elections ? `candidate in ${elections.toLocaleString("en")} of its groups` : undefined };
}

/**
 * Returns the nodes, ordered by cluster and ID.
 * @param {{ metric: Record<string, string>, value: [number, string] }[]} result The result of `factsQuery`.
 * @returns {Member[]}
 */
export function membersOf(result) {
  const all = factsOf(result);
  const targets = new Map(all("target").map(({ labels }) => [labels.instance, labels.node]));
  const ids = new Map(all("id").map((fact) => [processOf(fact), fact.labels.node]));
  /** The ID of the node that recorded a fact. @param {Fact} fact */
  const idOf = (fact) => ids.get(processOf(fact)) ?? fact.labels.replica ?? targets.get(fact.labels.instance) ?? "";
  const down = new Set(all("up").filter(({ value }) => value === 0).map(({ labels }) => labels.instance));

  // A node that reports on itself.
  /** @type {Member[]} */
  const members = all("running").filter(({ labels }) => !down.has(labels.instance)).map((running) => {
    /** @param {string} name */
    const own = (name) => all(name).filter((fact) => processOf(fact) === processOf(running));
    const id = idOf(running);
    const roles = own("roles").filter(({ labels }) => labels.node === id);
    const leads = [...own("leads").filter(({ labels }) => labels.node === id), ...roles.filter((fact) => roleOf(fact) === "leader")];
    let state = stateOfRoles(roles);
    if (ids.has(processOf(running)) && roles.every((fact) => roleOf(fact) === "none")) state = { state: "not a member", tone: "" };
    // The few groups that have their own series do not speak for the others.
    if (own("listed").length) state = { state: "running", tone: "good" };
    /** The number of its rows in a condition. @param {string} condition */
    const rows = (condition) => highest(own("rows").filter(({ labels }) => labels.condition === condition));
    const claimed = highest(id ? leads : own("leading")) ?? 0;
    const deposed = Math.min(highest(own("deposed")) ?? 0, claimed);
    if (deposed && deposed === claimed && state.state === "leader") state = { state: "former leader", tone: "warning" };
    const stalled = rows("loop_stalled") || highest(own("stalled"));
    if (stalled) state = { ...state, tone: "warning", note: `stuck in ${stalled.toLocaleString("en")} of its groups` };
    if (stalled && stalled === (rows("all") ?? highest(own("groups")))) state = { state: "stuck", tone: "critical" };
    if (running.value === 0) state = { state: "stopped", tone: "critical" };
    if (highest(own("failed"))) state = { state: "failed", tone: "critical" };
    return {
      cluster: clusterOf(running), id, instance: running.labels.instance ?? "", ...state,
      leads: claimed - deposed, disk: highest([...own("disk"), ...own("flush")]),
      median: highest(own("median")), writing: highest(own("writing")),
    };
  });

  // A target that the fleet cannot scrape. If the fleet knows no IDs, any of its targets may be a node.
  const live = [...members];
  for (const instance of down) {
    const known = all("known").filter(({ labels }) => labels.instance === instance);
    const cluster = known.length === 1 ? clusterOf(known[0]) : null;
    const nodes = all("target").filter(({ labels }) => labels.instance === instance).map(({ labels }) => labels.node);
    for (const id of targets.size ? nodes : [""]) members.push({ cluster, id, instance, state: "down", tone: "critical" });
  }

  /** A member whose cluster is unknown may be in any that has no other node with its ID. @param {Member} member @param {string} cluster */
  const mayBeIn = ({ id, cluster: own }, cluster) => {
    return own === null ? !live.some((other) => id && other.id === id && other.cluster === cluster) : own === cluster;
  };
  /** @param {Fact} fact @param {string} id @returns {(member: Member) => boolean} */
  const matches = (fact, id) => (member) => member.id === id && mayBeIn(member, clusterOf(fact));
  /** @param {string} name @param {string} label @param {Member} member */
  const about = (name, label, member) => all(name).filter((fact) => matches(fact, fact.labels[label])(member));
  /** The leaders' reports that a node does not respond. @param {Member} member */
  const silences = (member) => about("roles", "node", member).filter((fact) => roleOf(fact) === "none" && idOf(fact) !== member.id);
  for (const member of members.filter(({ tone }) => tone !== "critical")) {
    const reporters = silences(member).map(idOf).filter(Boolean).sort();
    if (reporters.length) Object.assign(member, { tone: "warning", note: `no response to node ${reporters.join(", ")}` });
  }

  // A node that only its peers report on. It could be any node whose ID is unknown, so it gets no row beside such a node.
  for (const fact of members.every(({ id }) => id) ? [...all("roles"), ...all("listed")] : []) {
    if (members.some(matches(fact, fact.labels.node))) continue;
    /** @type {Member} */
    const member = { cluster: clusterOf(fact), id: fact.labels.node, instance: "", state: "unreachable", tone: "critical" };
    const roles = about("roles", "node", member);
    member.leads = highest([...about("leads", "node", member), ...roles.filter((one) => roleOf(one) === "leader")]) ?? 0;
    if (about("listed", "node", member).length) {
      // Rows count only the groups that their own node leads.
      if (all("rows").length) member.leads = undefined;
      const state = silences(member).length ? "silent in some groups" : "member";
      members.push({ ...member, state, tone: silences(member).length ? "warning" : "" });
      continue;
    }
    // Only a leader hears from its followers, so the role is all that is known.
    members.push(silences(member).length ? member : { ...member, ...stateOfRoles(roles), tone: "" });
  }

  for (const member of members) member.lag = highest(about("lag", "follower", member));
  const { compare } = new Intl.Collator("en", { numeric: true });
  const clusters = [...new Set(members.map(({ cluster }) => cluster).filter((cluster) => cluster !== null))];
  // A dead target's series have ended, and with them its labels.
  if (clusters.length === 1) for (const member of members.filter((one) => mayBeIn(one, clusters[0]))) member.cluster = clusters[0];
  return members.sort((a, b) => compare(a.cluster ?? "", b.cluster ?? "") || compare(a.id, b.id) || compare(a.instance, b.instance));
}
