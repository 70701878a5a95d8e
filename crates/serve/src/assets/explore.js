// @ts-check
// The query box: an expression, a chart of it over the time range, and a table of its values at the end of that range.

import { completes } from "./complete.js";
import { byId, failure, make, notes, onShortcut, say, tableOf } from "./dom.js";
import { clock, counted, inUnit, named, telling, written } from "./format.js";
import { Reading, instant } from "./instant.js";
import { view } from "./plan.js";
import { QUERY, change, state } from "./state.js";

/** @typedef {[number, string]} Sample */
/** @typedef {[number, { count: string }]} HistogramSample */
/**
 * @typedef {object} Series
 * @property {Record<string, string>} metric
 * @property {Sample} [value]
 * @property {HistogramSample} [histogram]
 * @property {Sample[]} [values]
 * @property {HistogramSample[]} [histograms]
 */
/** @typedef {{ resultType: "vector" | "matrix", result: Series[] } | { resultType: "scalar" | "string", result: Sample }} Result */

/** The maximum number of rows of the table, and of samples in a row. */
const ROWS = 50;
const SAMPLES = 60;

const input = /** @type {HTMLInputElement} */ (byId("query"));

/**
 * Shows a query of one of the `panels` as the placeholder, so that it has a result.
 * @param {{ metric: string, type: string, headline: boolean }[]} panels
 * @param {string[]} names The metrics that have series.
 */
export function suggestQuery(panels, names) {
  const recorded = panels.filter(({ metric, type }) => ["counter", "gauge"].includes(type) && names.includes(metric));
  const headlines = recorded.filter(({ headline }) => headline);
  const { metric = "time()", type } = headlines.find((panel) => panel.type === "counter") ?? headlines[0] ?? recorded[0] ?? {};
  input.placeholder = type === "counter" ? `rate(${metric}[1m])` : metric;
}

/** @param {Series} series @returns {HTMLElement} */
function valueCell({ value, histogram }) {
  const text = value ? inUnit(Number(value[1]), "number") : `${inUnit(Number(histogram?.[1].count), "number")} values`;
  return make("td", { class: "number", title: value?.[1] }, text);
}

/** The samples of a range selector, newest first. @param {Series} series @returns {HTMLElement} */
function samplesCell({ values = [], histograms = [] }) {
  const counts = histograms.map(([time, { count }]) => /** @type {Sample} */ ([time, `${count} values`]));
  const all = [...values, ...counts].sort(([a], [b]) => b - a);
  const items = all.slice(0, SAMPLES).map(([time, text]) => make("li", {}, text, make("span", { class: "quiet" }, ` at ${clock(time)}`)));
  const rest = all.length > SAMPLES ? make("li", { class: "quiet" }, `and ${counted(all.length - SAMPLES, "earlier sample")}`) : null;
  return make("td", {}, make("ol", { class: "samples" }, ...items, rest));
}

/** @param {Series[]} result @param {boolean} hasSamples @returns {HTMLElement} */
function seriesTable(result, hasSamples) {
  if (result.length === 0) {
    const when = state.to === null ? "now" : "at the end of this time range";
    const what = Object.keys(state.filter).length ? "the filter, " : "";
    return make("p", { class: "table quiet" }, `No series matches ${when}. Check ${what}the names and labels, or widen the window of a rate.`);
  }
  /** @type {string[]} */
  const names = telling(result.map(({ metric }) => metric));
  // A table that is cut short keeps the highest values, unless the query defines an order.
  const isOrdered = result.length <= ROWS || /^\s*(sort|topk|bottomk)/.test(state.query);
  const size = (/** @type {Series} */ { value }) => Number.isNaN(Number(value?.[1])) ? -Infinity : Number(value?.[1]);
  const sorted = isOrdered ? result : result.toSorted((a, b) => size(b) - size(a) || 0);
  const rows = sorted.slice(0, ROWS).map((series) => {
    const cells = names.length ? names.map((name) => series.metric[name] ?? "") : [named(series.metric, "", [], "value")];
    return make("tr", {}, ...cells.map((cell) => make("td", {}, cell)), hasSamples ? samplesCell(series) : valueCell(series));
  });
  const headings = [...(names.length ? names : ["series"]).map((name) => [name]), hasSamples ? ["samples"] : ["value", "number"]];
  const note = result.length > ROWS ? make("p", { class: "quiet" }, `${result.length - ROWS} more series`) : null;
  return make("div", { class: "table", tabindex: "0", role: "region", "aria-label": "Values" }, tableOf(headings, make("tbody", {}, ...rows)), note);
}

export class Explorer {
  /**
   * @param {(spec: object) => HTMLElement} place Makes the element of a panel.
   * @param {(element: Element) => void} remove Destroys the panel of an element.
   * @param {() => { now: number, least: number }} clockOf Returns the time of the newest data, and the shortest step.
   */
  constructor(place, remove, clockOf) {
    this.place = place;
    this.remove = remove;
    this.clockOf = clockOf;
    /** @type {Reading | null} */
    this.reading = null;
    /** @type {HTMLElement} */
    this.count = make("span", { role: "status" });
    /** @type {HTMLElement} */
    this.notes = make("div");
    /** @type {HTMLElement} */
    this.chart = make("div", { class: "grid one" });
    /** @type {HTMLElement} */
    this.values = make("div");
    const close = make("button", { type: "button", class: "close", onclick: () => change({ query: "" }) }, "Close");
    byId("answer").append(make("p", { class: "found" }, this.count, close), this.notes, this.chart, this.values);
    const closeCompletions = completes(input);
    byId("ask").addEventListener("submit", (event) => {
      event.preventDefault();
      closeCompletions();
      change({ query: input.value, place: QUERY });
    });
    onShortcut("/", input);
  }

  /** Shows the state's query in the box. */
  show() {
    if (input.value !== state.query) input.value = state.query;
  }

  /** Runs the state's query from the start. */
  run() {
    this.reading?.stop();
    for (const panel of this.chart.children) this.remove(panel);
    for (const part of [this.notes, this.chart, this.values]) part.replaceChildren();
    const text = state.query.trim();
    byId("answer").hidden = !text;
    say(this.count, "Loading…");
    this.reading = text ? new Reading((found) => this.showAnswer(text, found), (error) => this.showFailure(error)) : null;
    this.update();
  }

  /** Brings the table up to date with the filter and the time. */
  update() {
    const { now, least } = this.clockOf();
    // The range and the step give `$window` the duration that it has in the chart.
    const { from, to, step } = view(now, least);
    this.reading?.update({ ...instant(state.query.trim(), now), range: to - from, step });
  }

  /** @param {string} text @param {{ data: Result }} found */
  showAnswer(text, found) {
    const { data } = found;
    const series = data.resultType === "vector" || data.resultType === "matrix" ? data.result : null;
    const isHistogram = Boolean(series?.[0]?.histogram);
    const hint = isHistogram ? "The result is a histogram; use histogram_quantile(0.99, …) for a quantile. " : "";
    say(this.count, `${hint}${written(series?.length ?? 1)} series`);
    const remarks = notes([found]);
    if ((remarks?.textContent ?? "") !== this.notes.textContent) this.notes.replaceChildren(...remarks ? [remarks] : []);
    // An empty result gets a chart too, because series that have ended still have a past.
    if (["scalar", "vector"].includes(data.resultType) && !isHistogram && !this.chart.firstChild) {
      this.chart.append(this.place({
        metric: text, title: text, question: "", kind: "lines", unit: "number", targets: [{ expression: text, legend: "" }],
        thresholds: [], states: [], histogram: null, isUnranked: true, isQuery: true, labelName: (/** @type {string} */ name) => name,
      }));
    }
    const old = this.values.firstElementChild;
    const [left, top, hadFocus] = [old?.scrollLeft ?? 0, old?.scrollTop ?? 0, old === document.activeElement];
    const next = series ? seriesTable(series, data.resultType === "matrix") : make("p", { class: "result" }, String(data.result[1]));
    this.values.replaceChildren(next);
    next.scrollTo(left, top);
    if (hadFocus) next.focus({ preventScroll: true });
  }

  /** @param {import("./instant.js").Failure} error */
  showFailure(error) {
    say(this.count, "No result");
    this.notes.replaceChildren();
    const next = failure(error);
    // A screen reader would announce each retry.
    if (next.textContent !== this.values.textContent) this.values.replaceChildren(next);
  }
}
