// @ts-check
// Lists the slowest operations in the span selected on a latency heat map, each with a stacked bar of its stages.

import { ask } from "./api.js";
import { failure, make, tableOf } from "./dom.js";
import { counted, inUnit, moment, named, telling } from "./format.js";
import { REPORTERS, groupLabels, nodesOf } from "./nodes.js";
import { matchers } from "./promql.js";
import { change, state } from "./state.js";

/** @typedef {{ name: string, duration: number }} Stage */
/** @typedef {{ from: number, to: number }} Span */
/**
 * An entry of `/api/v1/slowest`. Times and durations are in seconds.
 * @typedef {{ metric: string, labels: Record<string, string>, id: string, start: number, duration: number, stages: Stage[],
 *   note?: string }} Operation
 */

/** The number of operations that are listed initially (`FEW`) and after "Show more" (`MOST`). */
const FEW = 10;
const MOST = 500;
/** The number of operations that a panel in the overview lists while no time is selected. */
const PREVIEWED = 3;
/** The time between searches for the first operation, and between updates of a preview, in milliseconds. */
const SEARCH_INTERVAL = 3000;
/** The number of series colours in the style sheet. */
const COLOURS = 8;

/** @param {number} duration */
const seconds = (duration) => inUnit(duration, "seconds");
/** @param {string} name */
const stageName = (name) => name.replaceAll("_", " ");
/** @param {Operation} operation */
const longestStage = ({ stages }) => stages.toSorted((a, b) => b.duration - a.duration).at(0);

/** @param {number} time */
function withMilliseconds(time) {
  const milliseconds = Math.round(time * 1000);
  return `${moment(milliseconds / 1000)}.${String(milliseconds % 1000).padStart(3, "0")}`;
}

/**
 * @param {Operation} operation
 * @param {number} longest The duration of a bar that fills its cell.
 * @param {(stage: string) => string} colourOf
 * @returns {HTMLElement}
 */
function bar({ stages }, longest, colourOf) {
  /** @param {Stage} stage */
  const describe = ({ name, duration }) => `${stageName(name)} ${seconds(duration)}`;
  const parts = stages.map((stage) => {
    const part = make("span", { colour: colourOf(stage.name), title: describe(stage), "data-stage": stage.name });
    part.style.width = `${100 * stage.duration / (longest || 1)}%`;
    return part;
  });
  return make("div", { class: "stages", role: "img", "aria-label": stages.map(describe).join(", ") }, ...parts);
}

/**
 * The legend of the stages, and the table of operations.
 * @param {Operation[]} operations Slowest first.
 * @returns {HTMLElement[]}
 */
function table(operations) {
  const stages = [...new Set(operations.flatMap((operation) => operation.stages.map(({ name }) => name)))];
  /** @param {string} stage */
  const colourOf = (stage) => `var(--series-${stages.indexOf(stage) % COLOURS})`;
  /** @param {string} stage */
  const swatch = (stage) => make("span", { class: "swatch", colour: colourOf(stage) });
  // The group and the node are named even if all operations share them.
  const different = telling(operations.map(({ labels }) => labels)).filter((name) => ![...REPORTERS, "instance"].includes(name));
  const names = [...new Set([...groupLabels(), ...different])];
  const hasSeveralMetrics = operations.some(({ metric }) => metric !== operations[0].metric);
  const rows = operations.map((operation) => {
    const { metric, labels, id, start, duration, note: remark } = operation;
    const place = [hasSeveralMetrics && metric, named(labels, "", names, "")].filter(Boolean).join(" · ");
    const [node, stage] = [nodesOf(labels).reporter, longestStage(operation)];
    return make("tr", {},
      make("td", { class: "start" }, withMilliseconds(start)),
      make("td", { class: "place" }, make("div", { title: `${node} ${place}`.trim() }, make("strong", { class: "node" }, node), " ", place)),
      make("td", { class: "id number" }, id),
      make("td", { class: "duration number" }, seconds(duration)),
      make("td", { class: "timing" }, bar(operation, operations[0].duration, colourOf), remark ? make("p", { class: "remark" }, remark) : null),
      make("td", { class: "longest" }, ...stage ? [swatch(stage.name), make("bdi", {}, stageName(stage.name)), ` ${seconds(stage.duration)}`] : []));
  });
  const headings = [["Started"], ["Where"], ["ID", "number"], ["Duration", "number"], ["Stages"], ["Longest stage"]];
  return [
    make("ul", { class: "legend", "aria-label": "Stages" }, ...stages.map((stage) => {
      return make("li", {}, make("span", {}, swatch(stage), make("span", { class: "name" }, stageName(stage))));
    })),
    tableOf(headings, make("tbody", {}, ...rows)),
  ];
}

/** @param {string} text */
const note = (text) => make("p", { class: "note quiet" }, text);

/**
 * The first few operations, with a button for the others.
 * @param {Operation[]} operations Slowest first.
 * @returns {HTMLElement}
 */
function listing(operations) {
  const element = make("div", { tabindex: "-1" }, ...table(operations.slice(0, FEW)));
  const onclick = () => {
    const limit = operations.length > MOST ? note(`Only the ${MOST} slowest are listed. Select a shorter time to see others.`) : "";
    element.replaceChildren(...table(operations.slice(0, MOST)), limit);
    element.focus({ preventScroll: true });
  };
  const more = Math.min(operations.length, MOST) - FEW;
  if (more > 0) element.append(make("button", { type: "button", class: "link more", onclick }, `Show ${more} more`));
  return element;
}

/**
 * The parameters that select the operations in a span.
 * @param {Span} span
 * @param {number} limit
 */
function selectionOf({ from, to }, limit) {
  const filter = matchers(state.filter);
  // A selector needs a matcher that rejects the empty string.
  return { start: from, end: to, limit, "match[]": filter ? [`{__name__=~".+",${filter}}`] : [] };
}

/**
 * Queries the operations, and returns the elements that show them or say why there are none.
 * @param {string} metric
 * @param {Span} span
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement[]>}
 */
async function load(metric, span, signal) {
  const selection = selectionOf(span, MOST + 1);
  try {
    /** @type {Operation[]} */
    const own = await ask("slowest", { ...selection, metric }, signal);
    if (own.length) return [listing(own)];
    /** @type {Operation[]} */
    const others = await ask("slowest", selection, signal);
    const metrics = [...new Set(others.map((operation) => operation.metric))];
    const origin = metrics.length === 1 ? metrics[0] : counted(metrics.length, "other metric");
    if (others.length) return [note(`This histogram has no operations at this time. These are from ${origin}.`), listing(others)];
    return [note(matchers(state.filter)
      ? "None of the slowest operations at this time match the filter."
      : "No operations were kept for this time. Only a process that times them in stages has any, and a backend has none.")];
  } catch (caught) {
    const error = /** @type {Error & { query: string, status?: number }} */ (caught);
    if (error.status !== 404) return [failure(error)];
    return [note("This server does not keep the slowest operations. Open the dashboard of the process that records them.")];
  }
}

let hasOperations = false;
let searchedAt = -Infinity;

/**
 * Looks for any operation in `span`, until one is found. Until then, panels do not offer to list them.
 * @param {Span} span
 * @returns {Promise<boolean>} Whether this call found the first one.
 */
export async function findOperations({ from, to }) {
  if (hasOperations || performance.now() - searchedAt < SEARCH_INTERVAL) return false;
  searchedAt = Infinity;
  hasOperations = await ask("slowest", { start: from, end: to, limit: 1 }).then((found) => found.length > 0, () => false);
  searchedAt = performance.now();
  return hasOperations;
}

/** The part of a heat map's panel that lists the operations. */
export class Slowest {
  /**
   * @param {string} panel The panel's ID.
   * @param {{ histogram: string, isInOverview?: boolean }} spec
   * @param {() => Span} range Returns the time range that the panel shows.
   */
  constructor(panel, { histogram, isInOverview = false }, range) {
    this.panel = panel;
    this.metric = histogram;
    this.range = range;
    /** The next preview is queried no earlier than this time of `performance.now()`. */
    this.restsUntil = isInOverview ? 0 : Infinity;
    /** The operations of the preview, as JSON. */
    this.previewed = "";
    /** @type {HTMLElement} */
    this.preview = make("section", { class: "slowest preview", "aria-label": "Slowest operations", hidden: true });
    /** Identifies the query whose results are listed. */
    this.signature = "";
    this.controller = new AbortController();
    /** @type {HTMLButtonElement} */
    this.button = make("button", { type: "button", "data-tool": "slowest", onclick: () => this.select(this.span ? null : range()) }, "Slowest");
    const close = () => {
      this.button.focus({ preventScroll: true });
      this.select(null);
    };
    /** @type {HTMLElement} */
    this.heading = make("h5", { role: "status" });
    /** @type {HTMLElement} */
    this.list = make("div");
    /** @type {HTMLElement} */
    this.element = make("section", { class: "slowest", "aria-label": "Slowest operations", hidden: true },
      make("div", { class: "head" }, this.heading, make("div", { class: "actions" },
        make("button", { type: "button", onclick: () => this.select(range()) }, "Whole range"),
        make("button", { type: "button", onclick: close }, "Close"))),
      this.list);
  }

  /** @returns {Span | null} The time that is selected on this panel. */
  get span() { return state.selected?.panel === this.panel ? state.selected : null; }

  /** Whether the panel has its button, and a click on its chart selects a time. */
  get isOffered() { return hasOperations || this.span !== null; }

  /** @param {Span | null} span */
  select(span) {
    change({ selected: span && { panel: this.panel, from: Math.floor(span.from), to: Math.ceil(span.to) } });
  }

  /** Updates the preview, which has the few slowest operations of the panel's time range, or retries a list that has failed. */
  async update() {
    if (this.span && this.hasFailed) this.fill(this.span);
    const started = performance.now();
    if (!hasOperations || this.span || started < this.restsUntil) return;
    this.restsUntil = Infinity;
    /** @type {Operation[] | Error & { query: string }} */
    const found = await ask("slowest", { ...selectionOf(this.range(), PREVIEWED), metric: this.metric }).catch((error) => error);
    // A long range is slow to search, so rest for longer.
    this.restsUntil = performance.now() + Math.max(SEARCH_INTERVAL, 10 * (performance.now() - started));
    const signature = found instanceof Error ? found.message : JSON.stringify(found);
    if (signature === this.previewed) return;
    this.previewed = signature;
    const content = found instanceof Error ? [failure(found)] : found.length ? table(found) : [];
    this.preview.replaceChildren(...content.length ? [make("h5", {}, "Slowest operations"), ...content] : []);
    this.preview.hidden = !content.length;
  }

  /** Updates the list to match the state. */
  async show() {
    const { span } = this;
    this.button.hidden = !this.isOffered;
    const signature = JSON.stringify(span && [span, state.filter]);
    if (signature === this.signature) return;
    this.signature = signature;
    this.controller.abort();
    this.controller = new AbortController();
    this.hasFailed = false;
    this.element.hidden = !span;
    this.button.ariaExpanded = String(Boolean(span));
    this.list.replaceChildren();
    if (!span) return;
    this.heading.textContent = `Slowest operations from ${moment(span.from)} to ${moment(span.to)}`;
    this.list.append(make("p", { class: "quiet" }, "Loading…"));
    if (await this.fill(span)) this.element.scrollIntoView({ block: "nearest" });
  }

  /**
   * Lists the operations of a span. Returns false if another span has been selected meanwhile.
   * @param {Span} span
   */
  async fill(span) {
    const { signal } = this.controller;
    this.hasFailed = false;
    const content = await load(this.metric, span, signal);
    if (signal.aborted) return false;
    this.list.replaceChildren(...content);
    this.hasFailed = content[0].matches(".error");
    return true;
  }
}
