// @ts-check
// The overview of a Raft cluster: a table with a row for each node, and a panel of the total throughput. A chain's table has the same base.
//
// While a disk is diagnosed as faulty, the table also shows the median of the appends, because the diagnosis may compare the nodes'
// medians.

import { failure, make, tableOf } from "./dom.js";
import { inUnit, usualSeverity, written } from "./format.js";
import { Reading, instant } from "./instant.js";
import { factsQuery, membersOf, replicasOf } from "./members.js";
import { labelRoles, learnIds } from "./nodes.js";
import { state } from "./state.js";
import { MANY, RELOAD } from "./worst.js";

/** @typedef {import("./members.js").Member} Member */
/** @typedef {{ node: string | null, instance: string | null, cause: string, text: string }} Diagnosis */
/** @typedef {{ state: string, severity: string | null, diagnosis: Diagnosis | null }} Cause A row of alerts. */

/** The approximate period over which the disk's latency is measured if the last 15 s have too few samples, in seconds. */
const DISK_WINDOW = 120;
/** A log write that has been in progress for this many seconds is shown instead of the latency of finished writes. */
const STUCK = 1;
const HEADINGS = [
  ["Node"], ["State"], ["Leads", "number", "The number of groups that the node leads"],
  ["Lag", "number", "The age of the oldest entry that the node is missing"], ["Disk max", "number", "The longest recent append to the log"],
];

/**
 * The panel of the cluster's total throughput.
 * @param {string} prefix The prefix of the Raft bundle's metrics.
 * @param {boolean} hasRows Whether groups share their series, in which the entries of several replicas cannot be told apart.
 */
export function throughput(prefix, hasRows) {
  /** @param {string} matcher */
  const writes = (matcher) => `sum(rate(${prefix}proposals_total{${matcher}}[$window]))`;
  const committed = `${prefix}entries_committed_total`;
  const groups = labelRoles.groups.join(", ");
  // Leaders keep the labels without a role, which may be all that tells their groups apart.
  const ofLeaders = `max without (${labelRoles.places.join(", ")}, node) (rate(${committed}[$window]) and ${prefix}isr_size > 0)`;
  const ofAnyNode = `max by (${groups}) (rate(${committed}[$window]))`;
  return {
    metric: "throughput", title: "Throughput", question: "How much is written, and do writes fail?",
    kind: "lines", unit: "per_second", thresholds: [], states: [], labels: [], histogram: null, sumOf: committed,
    targets: [
      { expression: writes('result="ok"'), legend: "writes", tone: "series-0" },
      { expression: writes('result!="ok"'), legend: "failed writes", tone: "bad" },
      // Every node of a group commits the same entries, but a follower that catches up does so faster. Only a leader has
      // replicas in sync.
      ...hasRows ? [] : [{ expression: `sum(${ofLeaders} or on (${groups}) ${ofAnyNode})`, legend: "entries", tone: "series-7" }],
    ],
  };
}

/**
 * The most important cause whose diagnosis names a node. An ID without an instance names a node only if no other has that ID.
 * @param {Member} member
 * @param {Member[]} members
 * @param {Cause[]} causes
 */
function causeOf(member, members, causes) {
  return causes.find(({ diagnosis }) => {
    if (!diagnosis?.node) return false;
    const named = members.filter(({ id, instance }) => {
      return diagnosis.instance ? instance === diagnosis.instance && [diagnosis.node, ""].includes(id) : id === diagnosis.node;
    });
    return named.length === 1 && named[0] === member;
  });
}

/**
 * The mark of a node that a diagnosis names, in the colour of the diagnosis's row.
 * @param {Cause} [cause]
 */
function mark(cause) {
  if (!cause?.diagnosis) return null;
  const { cause: name, text } = cause.diagnosis;
  const tone = cause.state === "firing" ? usualSeverity(cause.severity) : "pending";
  return make("span", { class: `badge fault ${tone}`, title: text }, name === "unknown" ? "at fault" : `at fault: ${name.replaceAll("_", " ")}`);
}

/**
 * @param {Member} member
 * @param {boolean} hasSeveralClusters
 * @param {Cause} [cause] The cause that names the node.
 * @returns {HTMLElement}
 */
function row({ cluster, id, instance, state: own, tone, note, leads, lag, disk, median, writing = 0 }, hasSeveralClusters, cause) {
  const name = id ? `node ${id}` : instance || "this node";
  const place = [id && instance, hasSeveralClusters && cluster].filter(Boolean).join(" · ");
  // The diagnosis knows better why a target cannot be scraped.
  const word = own === "down" && cause && cause.diagnosis?.cause !== "down" ? "not scraped" : own;
  const isStuck = writing >= STUCK;
  return make("tr", { "data-node": name },
    make("th", { scope: "row" }, make("bdi", {}, name), place ? make("bdi", { class: "quiet" }, ` ${place}`) : null),
    make("td", {}, make("span", { class: `badge ${cause && tone === "good" ? "" : tone}` }, word), mark(cause),
      note ? make("span", { class: "quiet" }, ` ${note}`) : null),
    make("td", { class: "number" }, written(leads)),
    make("td", { class: "number" }, inUnit(lag, "seconds")),
    make("td", { class: isStuck ? "number error" : "number" }, isStuck ? `stuck ${inUnit(writing, "seconds")}` : inUnit(disk, "seconds"),
      median === undefined ? null : make("span", { class: "quiet" }, `median ${inUnit(median, "seconds")}`)));
}

/** A table whose rows come from one query. */
export class QueriedTable {
  /**
   * @param {string} title
   * @param {string[][]} headings
   * @param {(result: any[]) => number | void} show Shows the query's result. May return the seconds for which that is recent enough.
   * @param {number} [tabindex] 0 if the rows can scroll.
   */
  constructor(title, headings, show, tabindex) {
    this.reading = new Reading(({ data }) => show(data.result), (error) => {
      // The rows may be those of another time or filter.
      show([]);
      this.problem.replaceChildren(failure(error));
    });
    /** @type {HTMLElement} */
    this.title = make("h4", {}, title);
    /** @type {HTMLElement} */
    this.rows = make("tbody");
    /** @type {HTMLElement} */
    this.problem = make("div");
    /** @type {HTMLElement} */
    this.element = make("article", { id: title.toLowerCase(), "aria-label": title }, this.title,
      make("div", { class: "table", tabindex }, tableOf(headings, this.rows)), this.problem);
  }
}

export class NodeTable extends QueriedTable {
  /**
   * @param {string} prefix The prefix of the Raft bundle's metrics.
   * @param {() => void} onNewIds Called when the table has learned which node runs on an instance.
   */
  constructor(prefix, onNewIds) {
    super("Nodes", HEADINGS, (result) => this.show(result));
    this.prefix = prefix;
    this.onNewIds = onNewIds;
    /** @type {Member[]} */
    this.members = [];
    /** The causes to mark. @type {Cause[]} */
    this.causes = [];
  }

  /**
   * Shows the nodes at the end of the time range.
   * @param {number} now The time of the newest data.
   * @param {Cause[]} causes The current causes.
   */
  update(now, causes) {
    // The marks change with the rows of alerts, even while the table rests.
    this.causes = state.to === null ? causes : [];
    this.draw();
    // A filter for one node would hide what its peers report about it.
    const filter = Object.fromEntries(Object.entries(state.filter).filter(([name]) => labelRoles.groups.includes(name)));
    // The diagnosis of a disk may compare the nodes' medians.
    const hasMedian = this.causes.some(({ diagnosis }) => diagnosis?.cause === "disk");
    this.reading.update({ ...instant(factsQuery(this.prefix, hasMedian), now, filter), step: DISK_WINDOW });
  }

  /** @param {Parameters<typeof membersOf>[0]} result */
  show(result) {
    const members = this.members = membersOf(result);
    this.draw();
    this.problem.replaceChildren(members.length ? "" : make("p", { class: "empty" }, "No node has data at this time"));
    if (learnIds(members)) this.onNewIds();
    return replicasOf(result) > MANY ? RELOAD : 0;
  }

  draw() {
    const { members, causes } = this;
    const hasSeveralClusters = members.some(({ cluster }) => cluster !== members[0].cluster);
    this.rows.replaceChildren(...members.map((member) => row(member, hasSeveralClusters, causeOf(member, members, causes))));
  }
}
