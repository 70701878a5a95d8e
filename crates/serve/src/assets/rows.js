// @ts-check
// The Raft groups that share their series: their counts by condition, and a search among their rows.
//
// The counts are series, so a fleet has them too. Only the process that runs a group has its row.

import { ask } from "./api.js";
import { make, say, tableOf } from "./dom.js";
import { counted, inUnit, written } from "./format.js";
import { showGroup } from "./groups.js";

/**
 * @typedef {object} Row An entry of `/api/v1/groups`.
 * @property {string} group
 * @property {Record<string, string>} labels
 * @property {string | null} node
 * @property {string} role
 * @property {number} term
 * @property {string | null} leader
 * @property {number} last_index
 * @property {number | null} commit_index
 * @property {number} last_applied
 * @property {string[]} conditions
 * @property {{ node: string, matched_index: number, silence: number }[]} followers
 */

const GROUP_COUNTS = "raft_groups";
/** `unlisted` is for the rules, and is not a condition of a row. */
const QUERY = `sum by (condition) (${GROUP_COUNTS}{condition!="unlisted"})`;
/** The conditions that are no trouble. */
const STATES = ["all", "leading", "serving", "idle", "stopped", "promoted"];
/** The conditions that come first, and are shown even if no group is in them. */
const TOTALS = ["all", "troubled"];
const HEADINGS = [
  ["Group"], ["Condition"], ["Node"], ["Role"], ["Leader"], ["Followers"],
  ["Term", "number"], ["Last index", "number"], ["Committed", "number"], ["Applied", "number"],
];
const LIMIT = 50;
/** A search reads every row, so it is repeated only after this many milliseconds. */
const REST = 3000;
/** A search waits this many milliseconds for the next key. */
const TYPING = 200;
/** A follower's silence is shown from this many seconds on, as a row's condition is. That of an idle link rests at 1 s. */
const SILENT = 1.5;

/**
 * Whether any groups share their series. A program may have a `raft_groups` of its own.
 * @param {{ names: string[] }} inventory
 */
export const sharesSeries = ({ names }) => names.includes(GROUP_COUNTS) && names.includes(`${GROUP_COUNTS}_shares`);

/** @param {string} condition */
const spoken = (condition) => condition.replaceAll("_", " ");

/** @param {string} condition */
function rank(condition) {
  if (TOTALS.includes(condition)) return TOTALS.indexOf(condition) - TOTALS.length;
  return STATES.indexOf(condition) + 1;
}

/** @param {Row} row */
function followersOf({ followers, last_index: last }) {
  return followers.map(({ node, matched_index: matched, silence }) => {
    if (silence >= SILENT) return `${node}: silent for ${inUnit(silence, "seconds")}`;
    if (matched === 0 && last > 0) return `${node}: unknown`;
    return matched < last ? `${node}: ${written(last - matched)} behind` : `${node}: in sync`;
  }).join(" · ");
}

/** @param {Row} row @returns {HTMLElement} */
function line(row) {
  const { group, conditions } = row;
  let name = make("bdi", { title: group }, group);
  if (conditions.includes("promoted")) {
    name = make("button", { type: "button", class: "link", "aria-label": `Show the charts of ${group}`, onclick: () => showGroup(group) }, name);
  }
  const badges = conditions.filter((condition) => condition !== "leading").map((condition) => {
    return make("span", { class: STATES.includes(condition) ? "badge" : "badge warning" }, spoken(condition));
  });
  const scope = Object.entries(row.labels).filter(([, value]) => value !== row.node).map((pair) => pair.join(" "));
  const numbers = [row.term, row.last_index, row.commit_index, row.last_applied];
  return make("tr", {}, make("th", { scope: "row" }, name), make("td", {}, ...badges),
    ...[[row.node ?? "–", ...scope].join(" · "), row.role, row.leader ?? "–", followersOf(row)].map((text) => make("td", {}, text)),
    ...numbers.map((number) => make("td", { class: "number" }, written(number))));
}

export class GroupTable {
  /** @param {HTMLElement} element Nothing is loaded while it is hidden. */
  constructor(element) {
    this.element = element;
    this.condition = "all";
    /** The time of the newest data. */
    this.now = 0;
    /** The next update starts no earlier than this time of `performance.now()`. */
    this.restsUntil = 0;
    this.timer = 0;
    this.controller = new AbortController();
    /** @type {HTMLInputElement} */
    this.input = make("input", {
      type: "search", spellcheck: "false", autocapitalize: "off", placeholder: "Name, or a part of it", "aria-label": "Search all groups",
      oninput: () => {
        clearTimeout(this.timer);
        this.timer = setTimeout(() => this.load(), TYPING);
      },
    });
    /** @type {HTMLElement} */
    this.counts = make("div", { class: "chips", role: "group", "aria-label": "Replicas by condition" });
    /** @type {HTMLElement} */
    this.rows = make("tbody");
    /** @type {HTMLElement} */
    this.note = make("p");
    /** @type {HTMLElement} */
    this.table = make("div", { class: "table" }, tableOf(HEADINGS, this.rows));
    const header = make("header", {}, make("h4", {}, "Groups now"), this.counts, make("div", { class: "search" }, this.input));
    element.append(header, this.table, this.note);
  }

  /**
   * Rows have no past, so the table ignores the time range, as health does.
   * @param {number} now The time of the newest data.
   */
  update(now) {
    this.now = now;
    if (!this.element.hidden && !document.hidden && performance.now() >= this.restsUntil) this.load();
  }

  async load() {
    this.controller.abort();
    this.controller = new AbortController();
    const { signal } = this.controller;
    this.restsUntil = Infinity;
    try {
      const search = { name: this.input.value.trim(), condition: this.condition, limit: LIMIT };
      const [{ result }, found] = await Promise.all([ask("query", { query: QUERY, time: this.now }, signal), ask("groups", search, signal)]);
      const buttons = () => [...this.element.querySelectorAll("button")];
      const focused = buttons().find((button) => button === document.activeElement);
      this.showCounts(result, found.total > 0);
      this.showRows(found);
      // The buttons have been replaced.
      const successor = buttons().find(({ value, ariaLabel }) => value === focused?.value && ariaLabel === focused.ariaLabel);
      successor?.focus({ preventScroll: true });
    } catch (error) {
      if (signal.aborted) return;
      this.counts.replaceChildren();
      this.table.hidden = true;
      this.note.className = "error";
      say(this.note, `The groups cannot be read: ${/** @type {Error} */ (error).message}`);
    }
    this.restsUntil = performance.now() + REST;
  }

  /**
   * @param {{ metric: Record<string, string>, value: [number, string] }[]} result
   * @param {boolean} hasRows
   */
  showCounts(result, hasRows) {
    const counts = result.map(({ metric, value }) => ({ condition: metric.condition ?? "", count: Number(value[1]) }));
    const shown = counts.filter(({ condition, count }) => count > 0 || TOTALS.includes(condition) || condition === this.condition);
    shown.sort((a, b) => rank(a.condition) - rank(b.condition) || a.condition.localeCompare(b.condition));
    this.counts.replaceChildren(...shown.map(({ condition, count }) => {
      const text = condition === "all" ? counted(count, "replica") : `${written(count)} ${spoken(condition)}`;
      const look = count > 0 && !STATES.includes(condition) ? "chip warning" : "chip";
      if (!hasRows) return make("span", { class: look }, text);
      const onclick = () => { this.condition = condition; this.load(); };
      return make("button", { type: "button", class: look, value: condition, "aria-pressed": `${condition === this.condition}`, onclick }, text);
    }));
  }

  /** @param {{ total: number, matches: number, rows: Row[] }} found */
  showRows({ total, matches, rows }) {
    this.rows.replaceChildren(...rows.map(line));
    this.table.hidden = rows.length === 0;
    this.input.hidden = total === 0;
    let text = "Only a promoted group has charts of its own. The others add up to (other).";
    if (matches > rows.length) text = `The first ${rows.length} of ${written(matches)} matches. ${text}`;
    if (matches === 0) text = "No group matches.";
    if (total === 0) text = "To look up a group, open the dashboard of a node that runs it.";
    this.note.className = "quiet";
    say(this.note, text);
  }
}
