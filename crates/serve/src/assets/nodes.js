// @ts-check
// The labels that identify a node, and the word that the dashboard uses for one.

/** @typedef {Record<string, string>} Labels */

/** Labels that name the node that recorded a series. `cause.rs` in the rules crate has the same lists. */
export const REPORTERS = ["replica", "node", "node_id"];
/** Labels that name the peer that a series is about. */
export const PEERS = ["peer", "follower", "validator"];
// A test compares this list and those in `labelRoles` with the catalogue's `labels.rs`, which defines them.
const CLUSTERS = ["cluster", "job", "namespace", "region", "env", "environment"];
/** The roles of labels. These are the usual ones, until the listener has inferred others. */
export const labelRoles = {
  /** Labels that together identify a cluster. */
  clusters: CLUSTERS,
  /** Labels that together identify a consensus group. */
  groups: [...CLUSTERS, "group", "shard", "partition"],
  /** Those of `groups` in which the groups of a cluster are known to differ. @type {string[]} */
  names: [],
  /** Labels in which the replicas of a group can differ. */
  places: ["instance", "exported_instance", "pod", "host", "rack", "zone", "replica", "node_id"],
};

/** The labels that name a group within its cluster. */
export const groupLabels = () => labelRoles.groups.filter((name) => !labelRoles.clusters.includes(name));

/**
 * The labels among `labels` that name a group.
 * @param {Labels} labels
 * @returns {Labels}
 */
export const groupOf = (labels) => Object.fromEntries(groupLabels().filter((name) => labels[name]).map((name) => [name, labels[name]]));

/**
 * The name of the group in `labels`, or "" if there is none. `naming.rs` in the diagnosis writes the same.
 * @param {Labels} labels
 * @returns {string}
 */
export function groupName(labels) {
  const names = Object.keys(groupOf(labels));
  if (names.length === 1 && names[0] === "group") return labels.group;
  return names.map((name) => `${name}=${labels[name]}`).join(", ");
}

/**
 * Restores a series' own label `node`, which a target's label of that name displaces on Kubernetes.
 * @param {Labels} labels
 * @returns {Labels}
 */
export const withOwnNode = ({ exported_node: node, ...labels }) => node ? { ...labels, node } : labels;

let isReplicaCalledNode = false;
/** The ID of the node on each instance that runs only one. @type {Map<string, string>} */
const ids = new Map();

/**
 * Remembers which node runs on each instance, and returns whether any of that is new.
 * @param {{ id: string, instance: string }[]} nodes
 */
export function learnIds(nodes) {
  const alone = nodes.filter(({ id, instance }) => id && instance && nodes.filter((other) => other.instance === instance).length === 1);
  const changed = alone.filter(({ id, instance }) => ids.get(instance) !== id);
  for (const { id, instance } of changed) ids.set(instance, id);
  return changed.length > 0;
}

/**
 * The ID of the node that recorded a series, if it is known.
 * @param {Labels} labels
 * @returns {string | undefined}
 */
export const reporterId = ({ replica, instance }) => replica ?? ids.get(instance);

/**
 * Shows `replica` as "node" if any panel has a `node` label, as in the Raft bundle.
 * @param {{ labels: { name: string }[] }[]} panels
 */
export function chooseNodeWord(panels) {
  isReplicaCalledNode = panels.some(({ labels }) => labels.some(({ name }) => name === "node"));
}

/**
 * The name to show for a label. Next to a `node` label, `replica` is shown as "reporting node".
 * @param {string} name
 * @param {string[]} [shown] The names of all labels that are shown with it.
 * @returns {string}
 */
export function labelName(name, shown = []) {
  if (name !== "replica" || !isReplicaCalledNode) return name;
  return shown.includes("node") ? "reporting node" : "node";
}

/**
 * The name to show for the node of an alert's cause, such as `replica 3`.
 * @param {string} node
 * @returns {string}
 */
export const causeName = (node) => node.replace(/^replica(?= )/, labelName("replica"));

/**
 * The node that recorded a series and the peer that the series is about. Each is "" if the labels do not name it.
 * @param {Labels} labels
 * @returns {{ reporter: string, peer: string }}
 */
export function nodesOf(labels) {
  const [own, other] = [REPORTERS, PEERS].map((names) => names.find((name) => labels[name]));
  const word = own === "replica" ? labelName(own) : "node";
  // On Kubernetes, a target's label `node` names its machine.
  const isMachine = own === "node" && ids.has(labels.instance) && ![...ids.values()].includes(labels.node);
  const id = own && !isMachine ? labels[own] : reporterId(labels);
  const reporter = [id && `${word} ${id}`, labels.instance].filter(Boolean).join(" on ");
  return { reporter, peer: other ? `${word} ${labels[other]}` : "" };
}
