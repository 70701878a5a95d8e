// @ts-check
// The overview of a BFT chain: a table of its validators, worst first. `tacho top` has the same.

import { QueriedTable } from "./cluster.js";
import { withExactCounts } from "./counts.js";
import { make } from "./dom.js";
import { counted, inUnit, written } from "./format.js";
import { instant } from "./instant.js";
import { labelRoles } from "./nodes.js";

/** @typedef {{ name: string, chain: string, facts: Record<string, number> }} Validator */

/** The metric whose panel has the names of the states. */
export const VALIDATOR_STATE = "hotstuff_validator_state";
/** The value of `hotstuff_own_state` on a node that has stopped. */
const STOPPED = 6;
/** Each node, with its own ID in the label `validator`. On Kubernetes, that ID is in `exported_node`. */
const NODES = 'label_replace(label_replace(raft_node_info == 1, "validator", "$1", "node", "(.+)"), "validator", "$1", "exported_node", "(.+)")';

const identity = () => ["validator", ...labelRoles.groups].join(", ");

/** The states that peers report, and "stopped" for a validator whose nodes all say so. Peers need some views to miss it. */
function statesQuery() {
  const own = `${NODES} * ignoring (validator, node, exported_node) group_left () max without (node) (hotstuff_own_state)`;
  return `min by (${identity()}) (${own}) == ${STOPPED} and on (${identity()}) ${VALIDATOR_STATE} or ${VALIDATOR_STATE}`;
}

/** The columns, in the order in which they rank the validators. */
const factQueries = () => ({
  state: statesQuery(),
  proposals: withExactCounts("increase(hotstuff_validator_missed_proposals_total[5m])"),
  votes: withExactCounts("increase(hotstuff_validator_missed_votes_total[5m])"),
  power: "hotstuff_validator_power_ratio",
});
/** Each fact is the worst that any node reports. */
const factsQuery = () => Object.entries(factQueries())
  .map(([name, text]) => `label_replace(max by (${identity()}) (${text}), "fact", "${name}", "", "")`).join(" or ");
const HEADINGS = [
  ["Validator"], ["State"], ["Power", "number", "Its share of the voting power"], ["Missed proposals", "number", "In 5 minutes"],
  ["Missed votes", "number", "In 5 minutes, of those that a visible node would have received"],
];

/** @param {{ metric: Record<string, string>, value: [number, string] }[]} result */
function worstFirst(result) {
  /** @type {Map<string, Validator>} */
  const all = new Map();
  for (const { metric, value } of result) {
    const chain = labelRoles.groups.map((label) => metric[label]).filter(Boolean).join(" · ");
    const key = JSON.stringify([chain, metric.validator]);
    const validator = all.get(key) ?? { name: metric.validator ?? "", chain, facts: {} };
    validator.facts[metric.fact] = Number(value[1]);
    all.set(key, validator);
  }
  const columns = Object.keys(factQueries());
  // One that has left the set has misses, but no state.
  return [...all.values()].filter(({ facts }) => "state" in facts).sort((a, b) => {
    return columns.map((fact) => (b.facts[fact] ?? 0) - (a.facts[fact] ?? 0)).find(Boolean) ?? a.name.localeCompare(b.name);
  });
}

export class ValidatorTable extends QueriedTable {
  /** @param {[number, string][]} states The values of `VALIDATOR_STATE`, with their names. */
  constructor(states) {
    super("Validators", HEADINGS, (result) => this.show(worstFirst(result)), 0);
    this.states = new Map(states);
  }

  /**
   * Shows the validators at the end of the time range.
   * @param {number} now The time of the newest data.
   */
  update(now) {
    this.reading.update(instant(factsQuery(), now));
  }

  /** @param {Validator[]} validators */
  show(validators) {
    const hasSeveralChains = validators.some(({ chain }) => chain !== validators[0].chain);
    this.title.textContent = validators.length ? `${counted(validators.length, "validator")}, worst first` : "Validators";
    this.rows.replaceChildren(...validators.map(({ name, chain, facts }) => make("tr", { "data-validator": name },
      make("th", { scope: "row" }, make("bdi", { title: name }, name), hasSeveralChains ? make("bdi", { class: "quiet" }, ` ${chain}`) : null),
      make("td", {}, make("span", { class: `badge ${facts.state ? "warning" : "good"}` }, this.states.get(facts.state) ?? "unknown")),
      make("td", { class: "number" }, inUnit(facts.power, "ratio")),
      ...[facts.proposals, facts.votes].map((count) => make("td", { class: "number" }, written(count))))));
    this.problem.replaceChildren(validators.length ? "" : make("p", { class: "empty" }, "No validator has data at this time"));
  }
}
